"""The programs under test, a shared node, and a driver session to check on them."""

import os
import uuid
from contextlib import contextmanager
from pathlib import Path

import messina
import pytest
from background import TIMEOUT, Background, BackgroundNode
from cassandra.cluster import EXEC_PROFILE_DEFAULT, Cluster, ExecutionProfile
from cassandra.policies import WhiteListRoundRobinPolicy

pytest_plugins = ["pairs"]

OPTIONS = {
    "commitlog_sync": "periodic",
    "commitlog_segment_size_in_mb": 4,
    **{f"{kind}_request_timeout_in_ms": TIMEOUT * 1000 for kind in ("read", "write", "range")},
}


@pytest.fixture(scope="session")
def binary():
    """The path of `messina`."""
    return Path(os.environ["NODE_BINARY"])


@pytest.fixture(scope="session")
def schema_dsl(binary):
    """The path of `schema-dsl`."""
    return binary.with_name("schema-dsl")


@pytest.fixture(scope="session")
def start(binary):
    """`with start(nodes, **options) as cluster` runs a cluster of the test's own, on free loopback ports."""

    def start(nodes=1, **options):
        return messina.Cluster(nodes, OPTIONS | options, TIMEOUT, binary=binary)

    return start


@pytest.fixture(scope="session")
def connect():
    """`with connect("host:port") as session` opens a session of the Python driver."""

    @contextmanager
    def connect(address, **arguments):
        host, port = address.rsplit(":", 1)
        profile = ExecutionProfile(WhiteListRoundRobinPolicy([host]), request_timeout=TIMEOUT)
        with Cluster(
            [host],
            int(port),
            protocol_version=4,
            execution_profiles={EXEC_PROFILE_DEFAULT: profile},
            connect_timeout=TIMEOUT,
            control_connection_timeout=TIMEOUT,
            schema_metadata_enabled=False,
            **arguments,
        ) as driver:
            yield driver.connect()

    return connect


@pytest.fixture(scope="session")
def node(start):
    """One node for the tests that leave it intact; it has `address` and `port`."""
    with start() as cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="session")
def address(node):
    """The shared node as `host:port`."""
    return f"{node.address}:{node.port}"


@pytest.fixture(scope="session")
def session(connect, address):
    with connect(address) as session:
        yield session


@pytest.fixture(scope="module")
def target_node(start):
    """The node of a second cluster, whose data center has another name."""
    with start(dc="elsewhere") as cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def target(target_node, connect):
    """The address and a session of that cluster."""
    address = f"{target_node.address}:{target_node.port}"
    with connect(address) as session:
        yield address, session


@pytest.fixture
def spawn(binary, tmp_path):
    """`spawn(*arguments)` starts `messina` in the test's folder. It is killed when the test ends."""
    started = []

    def spawn(*arguments):
        started.append(Background([binary, *arguments], tmp_path, len(started)))
        return started[-1]

    yield spawn
    for command in started:
        command.kill()


@pytest.fixture
def launch(binary, tmp_path):
    """`launch(address, ports, options)` starts a node without waiting for it. It is killed when the test ends."""
    started = []

    def launch(address, ports, options):
        # Each start has a log of its own, so that a test cannot find the lines of an earlier one.
        directory = tmp_path / f"start-{len(started)}"
        directory.mkdir()
        started.append(BackgroundNode(messina.Node(binary, directory, address, ports, options)))
        return started[-1]

    yield launch
    for node in started:
        node.kill()


@pytest.fixture
def keyspace(session):
    """The name of an empty keyspace on the shared node."""
    name = f"ks_{uuid.uuid4().hex[:8]}"
    session.execute(
        f"CREATE KEYSPACE {name} WITH replication = {{'class': 'NetworkTopologyStrategy', 'replication_factor': 1}}"
    )
    yield name
    session.execute(f"DROP KEYSPACE IF EXISTS {name}")


@pytest.fixture(scope="session")
def cassandra():
    """A real Cassandra as `host:port`."""
    if "CASSANDRA" not in os.environ:
        pytest.skip("set CASSANDRA=HOST:PORT")
    return os.environ["CASSANDRA"]
