"""The Raft groups of strongly consistent tables: how soon writes resume, and what idle ones cost."""

import contextlib
import functools
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from harness.process import BenchmarkError

from versus import cluster, cql
from versus.figures import FAILED, Goal
from versus.options import Options, flag
from versus.runner import Benchmark, Run, Step

NODES = 3
WRITERS = 16
TABLETS_PER_TABLE = 1024
# Until leaders are on their preferred nodes, and idle groups are silent.
SETTLE_S = 6

DESCRIPTION = """\
Three nodes with RF 3 on --server-cpus and --client-cpu, every write synced. kill, stop: the longest
time without a successful write that any client of the other nodes sees when a node gets SIGKILL or
SIGTERM. idle: the CPU and memory that each node takes for its idle groups."""

PAUSE_S, CPU_PERCENT, GROUP_KB = "longest pause of writes, s", "% of a CPU", "resident KB for a group and its tablet"
GOALS = [Goal("kill", PAUSE_S, 2), Goal("stop", FAILED, 0), Goal("idle", CPU_PERCENT, 1), Goal("idle", GROUP_KB, 10)]


@dataclass(frozen=True)
class GroupOptions(Options):
    nodes: int = NODES
    sync: str = "batch"
    api_port: int = 0
    groups: int = flag(10_000, "idle groups, at least")
    duration: int = flag(20, "seconds over which idle CPU time is measured")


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


def outage(nodes: cluster.Cluster, end_node: Callable[[], None]) -> dict[str, float]:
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
    return {PAUSE_S: max(pauses), FAILED: sum(failures)}


def start(run: Run[GroupOptions]) -> contextlib.AbstractContextManager[cluster.Cluster]:
    return cluster.start(run.messina, run.options, run.options.all_cpus)


def kill(run: Run[GroupOptions]) -> None:
    with start(run) as nodes:
        run.figures.add("kill", outage(nodes, lambda: nodes.kill(NODES - 1)))


def stop(run: Run[GroupOptions]) -> None:
    with start(run) as nodes:
        run.figures.add("stop", outage(nodes, lambda: nodes.nodes.pop(NODES - 1).process.terminate()))


def idle(run: Run[GroupOptions]) -> None:
    with start(run) as nodes:
        run.figures.add("idle", idle_cost(nodes, run.options.groups))


def idle_cost(nodes: cluster.Cluster, wanted: int) -> dict[str, float]:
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
    return {
        "groups on each node": groups,
        CPU_PERCENT: 100 * cpu,
        "% without them": 100 * empty_cpu,
        GROUP_KB: (resident - empty_bytes) / groups / 1000,
    }


BENCHMARK = Benchmark(
    "raft-groups",
    DESCRIPTION,
    GroupOptions,
    [Step(["kill"], kill), Step(["stop"], stop), Step(["idle"], idle)],
    GOALS,
    needs_latte=False,
    messina_overrides={"write-request-timeout-in-ms": None},
)
