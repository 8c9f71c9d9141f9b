"""The Raft groups of strongly consistent tables: how soon writes resume, and what idle ones cost."""

import argparse
import contextlib
import functools
import os
import threading
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from harness import cargo, machine
from harness.process import BenchmarkError, require

from versus import cluster, cql
from versus import options as common
from versus.servers import Messina

NODES = 3
WRITERS = 16
TABLETS_PER_TABLE = 1024
# Until leaders are on their preferred nodes, and idle groups are silent.
SETTLE_S = 6

DESCRIPTION = """\
Three nodes with RF 3 on --server-cpus and --client-cpu, every write synced. kill, stop: the longest
time without a successful write that any client of the other nodes sees when a node gets SIGKILL or
SIGTERM. idle: the CPU and memory that each node takes for its idle groups."""


def create_keyspace(nodes: cluster.Cluster, tablets: int) -> None:
    replication = f"{{'class': 'NetworkTopologyStrategy', 'replication_factor': {NODES}}}"
    options = f"tablets = {{'initial': {tablets}}} AND consistency = 'global'"
    nodes.query(0, f"CREATE KEYSPACE k WITH replication = {replication} AND {options}")


def write_until(nodes: cluster.Cluster, done: threading.Event, key: int) -> tuple[float, int]:
    """The longest time between two successful writes, and how many failed."""
    longest, failures, last = 0.0, 0, time.monotonic()
    while not done.wait(0.01):
        try:
            nodes.query(key % (NODES - 1), f"INSERT INTO k.t (p) VALUES ({key})")
        except BenchmarkError:
            failures += 1
        else:
            longest, last = max(longest, time.monotonic() - last), time.monotonic()
    return max(longest, time.monotonic() - last), failures


def outage(nodes: cluster.Cluster, end_node: Callable[[], None]) -> str:
    create_keyspace(nodes, 16)
    nodes.query(0, "CREATE TABLE k.t (p int PRIMARY KEY)")
    time.sleep(SETTLE_S)
    done = threading.Event()
    with ThreadPoolExecutor(WRITERS) as pool, contextlib.ExitStack() as stack:
        stack.callback(done.set)
        results = pool.map(functools.partial(write_until, nodes, done), range(WRITERS))
        time.sleep(1)
        end_node()
        time.sleep(SETTLE_S)
    pauses, failures = zip(*results, strict=True)
    return f"writes paused for {max(pauses):.2f} s at most; {sum(failures)} failed"


def kill(nodes: cluster.Cluster) -> str:
    return outage(nodes, lambda: nodes.kill(NODES - 1))


def stop(nodes: cluster.Cluster) -> str:
    return outage(nodes, lambda: nodes.nodes.pop(NODES - 1).process.terminate())


def idle(nodes: cluster.Cluster, wanted: int) -> str:
    def measure() -> tuple[float, float]:
        """The part of a CPU, and the resident bytes, of one node."""
        time.sleep(SETTLE_S)
        nodes.wait_until_idle()
        before, seconds = nodes.usage(), nodes.options.duration
        time.sleep(seconds)
        after = nodes.usage()
        return (after.cpu_s - before.cpu_s) / seconds / NODES, after.resident_bytes / NODES

    create_keyspace(nodes, TABLETS_PER_TABLE)
    (empty_cpu, empty_bytes), groups, tables = measure(), 0, 0
    while groups < wanted:
        nodes.query(0, f"CREATE TABLE k.t{tables} (p int PRIMARY KEY)")
        # A scan passes a read barrier in each group, so each has a leader.
        cql.query(nodes.options.address_of(0), nodes.options.cql_port, f"SELECT * FROM k.t{tables}", cql.QUORUM)
        groups = cql.bigint(nodes.query(0, "SELECT count(*) FROM system.raft_groups_snapshots"))
        tables += 1
    cpu, resident = measure()
    return (
        f"{groups:,} groups on each node: {cpu:.2%} of a CPU ({empty_cpu:.2%} without them),"
        f" {(resident - empty_bytes) / groups / 1000:.1f} KB resident for each, with its tablet"
    )


def main(arguments: Sequence[str], cpus: Sequence[int]) -> int:
    parser = argparse.ArgumentParser(
        prog="benches/versus/run raft-groups", description=DESCRIPTION, allow_abbrev=False
    )
    option = functools.partial(common.add_option, parser, type=common.positive)
    option("--only", "one case", type=str, choices=["kill", "stop", "idle"])
    option("--groups", "idle groups, at least", default=10_000)
    option("--memory", "MiB per node", default=1024)
    option("--duration", "seconds over which idle CPU time is measured", default=20)
    common.add_placement(parser, cpus)
    given = vars(parser.parse_args(arguments))
    only, groups = given.pop("only"), given.pop("groups")
    options = replace(common.parse([], cpus), workloads=[], nodes=NODES, sync="batch", **given)
    common.check_placement(parser, options, cpus)
    require("taskset", "util-linux")
    binary = cargo.executable(options.binary, "messina", "messina")
    server = Messina(binary, {"write-request-timeout-in-ms": None})
    os.sched_setaffinity(0, [options.client_cpu])

    print(f"{server.version()}; {machine.hardware()}.", flush=True)
    cases: dict[str, Callable[[cluster.Cluster], str]] = {"kill": kill, "stop": stop, "idle": functools.partial(idle, wanted=groups)}
    for name in [only] if only else cases:
        with cluster.start(server, options, sorted({*options.server_cpus, options.client_cpu})) as nodes:
            print(f"{name}: {cases[name](nodes)}", flush=True)
    return 0
