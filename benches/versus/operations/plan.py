"""The options, cases and goals of `operations`."""

import math
from collections.abc import Iterator
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from harness.process import progress

from versus import bench, warmup
from versus.figures import CASSANDRA, CPU_US, Figures, Goal
from versus.operations import bench as operations
from versus.operations.cases import CASES, FACTOR, Operation, Table
from versus.options import Compared, Options, flag
from versus.report import number
from versus.results import Cost
from versus.runner import Benchmark, Run, Step
from versus.scale_out.data import KEYSPACE

# How much more CPU time an operation may take at the larger size, if it touches no more there, and if it does.
FLAT_GROWTH_MAX, LINEAR_GROWTH_MAX = 3, 3 * FACTOR
QUICK_DIVISOR = 20
# A ratio below this multiple of the lowest so far can become the lowest once Cassandra is warm.
CLOSE_FACTOR = 2
# Both servers would otherwise log a warning for each of some operations.
TOMBSTONES_WARN, BATCH_WARN_KIB = 100_000, 50

DESCRIPTION = f"""\
Measures the server CPU of ordinary operations on one node, beside Apache Cassandra: collections, blobs, IN,
aggregates, wide partitions, deletions, indexes and batches. Each runs on flushed data of two sizes, of which
the second is {FACTOR} times the first, and is repeated until it is steady: {warmup.RULE}.
Cassandra gets at most {operations.SHORT_WINDOWS_MAX} windows of {operations.SHORT_WINDOW_S} s. If the ratio of its
CPU to Messina's is then below {CLOSE_FACTOR} times the lowest so far, it gets the long warm-up and is measured again.
Cassandra needs JDK 17 and Maven."""


@dataclass(frozen=True)
class OperationOptions(Compared, Options):
    quick: bool = flag(False, "little data and cold servers, to try the set-up")
    in_flight: int = flag(16, "concurrent requests, but one if the cost follows the size", metavar="COUNT")
    window: int = flag(2, "seconds of a window of Cassandra's long warm-up", quick=1)
    max_warmup: int = flag(60, "seconds after which that warm-up ends", quick=1)
    duration: int = flag(2, "seconds of the measurement after it; Messina's is a quarter of it", quick=1)


def tables(case: str, *, quick: bool) -> Iterator[tuple[str, int, Table]]:
    """The name, the size and the contents of the smaller table, and then of the larger one."""
    for size in CASES[case].sizes(QUICK_DIVISOR if quick else 1):
        name = f"{KEYSPACE}.{case.replace('-', '_')}_{size}"
        yield name, size, CASES[case].table(name, size)


def label(case: str, operation: Operation, size: int) -> str:
    """The name of its figures, which the report sets as code."""
    return f"{operation.title.replace('`', '')}, {size:,} {CASES[case].unit}"


def goals(case: str, *, quick: bool) -> Iterator[Goal]:
    (_, small, table), (_, large, _) = tables(case, quick=quick)
    for operation in table.operations:
        first, second = (label(case, operation, size) for size in (small, large))
        yield Goal(second, CPU_US, LINEAR_GROWTH_MAX if operation.is_linear else FLAT_GROWTH_MAX, over_case=first)
        yield from (Goal(each, CPU_US, 1, over_server=CASSANDRA) for each in (first, second))


def is_close(figures: Figures, title: str, cassandra: Cost) -> bool:
    """Whether this may be the operation in which Messina does worst, which the README quotes."""

    def ratio(case: str, cassandra_us: float | None) -> float:
        messina_us = figures.of(case).get(CPU_US)
        return cassandra_us / messina_us if cassandra_us and messina_us else math.inf

    earlier = (ratio(row.case, row.figures[CPU_US]) for row in figures.rows if row.server == CASSANDRA)
    return ratio(title, cassandra.cpu_us_without_jit) < CLOSE_FACTOR * min(earlier, default=math.inf)


def measure_case(run: Run[OperationOptions], running: bench.Bench, case: str) -> None:
    server = running.server.name
    for name, size, table in tables(case, quick=run.options.quick):
        operations.load(running, name, table)
        for operation in table.operations:
            title = label(case, operation, size)
            with run.attempt(f"{server}, {title}"):
                cost, is_steady = operations.measure(running, table, operation, partial(is_close, run.figures, title))
                run.figures.add(title, {CPU_US: cost.cpu_us_without_jit}, server, steady=is_steady)
                progress(f"{server}: {title}: {number(cost.cpu_us_without_jit)} µs, JIT {cost.jit_share:.0%}")


def measure(run: Run[OperationOptions]) -> None:
    options = run.options
    run.figures.goals += [goal for case in options.cases for goal in goals(case, quick=options.quick)]
    for server in run.servers():
        # One JVM runs all cases, so that each finds most of its code compiled. None of them runs latte.
        with bench.start(server, Path("latte"), options) as running:
            replication = "{'class': 'SimpleStrategy', 'replication_factor': 1}"
            running.nodes.query(0, f"CREATE KEYSPACE {KEYSPACE} WITH replication = {replication}")
            for case in options.cases:
                with run.attempt(f"{server.name}, {case}"):
                    measure_case(run, running, case)


BENCHMARK = Benchmark(
    "operations",
    DESCRIPTION,
    OperationOptions,
    [Step([*CASES], measure)],
    needs_latte=False,
    messina_overrides={
        "tombstone-warn-threshold": TOMBSTONES_WARN,
        "batch-size-warn-threshold-in-kb": BATCH_WARN_KIB,
    },
    compared=[*CASES],
    cassandra_overrides={
        "tombstone_warn_threshold": TOMBSTONES_WARN,
        "batch_size_warn_threshold": f"{BATCH_WARN_KIB}KiB",
    },
)
