"""Real nodes, and clients for them."""

import json
import os
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from urllib.request import Request, urlopen

import messina
from cassandra.cluster import EXEC_PROFILE_DEFAULT, Cluster, ExecutionProfile
from cassandra.policies import RetryPolicy, WhiteListRoundRobinPolicy

# Seconds. No test measures time, so this only has to outlast an overloaded machine.
TIMEOUT = 180
OPTIONS = {
    "commitlog_sync": "periodic",
    "commitlog_segment_size_in_mb": 4,
    **{f"{kind}_request_timeout_in_ms": TIMEOUT * 1000 for kind in ("read", "write", "range")},
}


def start(nodes, program=None, **options):
    return messina.Cluster(nodes, OPTIONS | options, TIMEOUT, binary=program or Path(os.environ["NODE_BINARY"]))


class RetryUnavailable(RetryPolicy):
    """A node that gets no CPU for two seconds counts as down."""

    def on_unavailable(self, query, consistency, required_replicas, alive_replicas, retry_num):
        return self.RETRY, None


@contextmanager
def connect(node, **arguments):
    """A session whose requests `node` coordinates."""
    profile = ExecutionProfile(WhiteListRoundRobinPolicy([node.address]), RetryUnavailable(), request_timeout=TIMEOUT)
    with Cluster(
        [node.address],
        node.port,
        protocol_version=4,
        execution_profiles={EXEC_PROFILE_DEFAULT: profile},
        connect_timeout=TIMEOUT,
        control_connection_timeout=TIMEOUT,
        schema_metadata_enabled=False,
        **arguments,
    ) as driver:
        yield driver.connect()


def create_keyspace(session, factor=1):
    session.execute(
        "CREATE KEYSPACE shop "
        f"WITH replication = {{'class': 'NetworkTopologyStrategy', 'replication_factor': {factor}}}"
    )


def url(node, path="/"):
    return f"http://{node.address}:{node.api_port}{path}"


def rest(node, method, path):
    with urlopen(Request(url(node, path), method=method), timeout=2 * TIMEOUT) as response:
        return json.loads(response.read() or "null")


@contextmanager
def load(session, statement, values):
    """Repeats a statement up to 400 times a second, in bursts, so that the rate hardly depends on latency."""
    prepared = session.prepare(statement)
    done = threading.Event()

    def repeat():
        while not done.is_set():
            burst = [session.execute_async(prepared, values) for _ in range(200)]
            done.wait(0.5)
            for request in burst:
                request.result()

    with ThreadPoolExecutor() as pool:
        running = pool.submit(repeat)
        try:
            yield
        finally:
            done.set()
            running.result()
