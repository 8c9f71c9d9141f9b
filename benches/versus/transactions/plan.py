"""The options, cases and goals of `transactions`."""

# `flag` returns a field, and no shared default.
# ruff: noqa: RUF009

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from harness.process import progress

from versus import cluster
from versus.figures import BASELINE, CASSANDRA, CPU_US, FAILED, RATE, Goal
from versus.options import Compared, Options, Profiled, flag
from versus.runner import Benchmark, Run, Step
from versus.servers import Messina
from versus.transactions.bench import MEDIAN_MS, Bench
from versus.transactions.cases import EXISTING, HOT_ACCOUNTS, cases

CASSANDRA_VERSION = "6.0-alpha2"
STATEMENTS = list(cases(HOT_ACCOUNTS))
TRANSFER, HOT_TRANSFER = "transfer, 1 node", "hot-transfer, 1 node"
SLOWEST_S, BLOCKED_S = "slowest transfer, s", "blocked, s"

DESCRIPTION = f"""\
Measures transactions on three nodes with RF 3 that share --server-cpus, with every write synced, and
prints the figures beside their goals. Cases that end in -1 have one request in flight, and
hot-transfer has {HOT_ACCOUNTS} accounts. backup: the slowest transfer during a backup. kill: how long
the accounts of a killed coordinator take no write. one-node, cassandra: transfer and hot-transfer on
one node of Messina, and of Cassandra {CASSANDRA_VERSION}, which needs JDK 17 and Maven.
Messina keeps its default timeouts for writes."""

GOALS = [
    *(Goal(name, CPU_US, 1.03, over_server=BASELINE) for name in EXISTING),
    Goal("one-partition", CPU_US, 1.15, "strong-lwt-update"),
    Goal("transfer", CPU_US, 4, "strong-lwt-update"),
    Goal("read-two", CPU_US, 2, "strong-lwt-update"),
    Goal("unique-insert", CPU_US, 1, "transfer"),
    Goal("unique-update", CPU_US, 1, "transfer"),
    Goal("transfer-1", MEDIAN_MS, 1.7, "strong-lwt-update-1"),
    Goal(TRANSFER, RATE, 10, over_server=CASSANDRA, at_least=True),
    Goal(HOT_TRANSFER, RATE, 5, over_server=CASSANDRA, at_least=True),
    Goal("kill", BLOCKED_S, 3),
    Goal("backup", SLOWEST_S, 1),
    *(Goal(name, FAILED, 0) for name in [*STATEMENTS, "backup", TRANSFER, HOT_TRANSFER]),
]


@dataclass(frozen=True)
class TransactionOptions(Compared, Profiled, Options):
    nodes: int = 3
    sync: str = "batch"
    baseline: Path | None = flag(None, f"another built messina, which runs {', '.join(EXISTING)}", type=Path)
    rows: int = flag(10_000, "in each table")
    in_flight: int = flag(256, "concurrent requests")
    window: int = flag(2, "seconds of warm-up before each case")
    max_warmup: int = flag(80, "seconds of warm-up for Cassandra's JIT compiler")
    duration: int = flag(5, "seconds of each case; Cassandra gets three times as many")

    def problems(self) -> Iterator[str]:
        yield from super().problems()
        if self.rows < max(2 * self.in_flight, 100):
            yield "--rows must be at least 100 and twice --in-flight, or all transfers contend"
        if self.baseline and not self.wants(*EXISTING):
            yield f"--baseline needs one of {', '.join(EXISTING)}"


def three_nodes(run: Run[TransactionOptions], server: Messina, chosen: Sequence[str]) -> None:
    names = [name for name in chosen if name in STATEMENTS]
    with cluster.start(server, run.options) as nodes:
        bench = Bench(nodes, run.options.rows)
        bench.load([*names, "transfer"])
        for name in names:
            run.figures.add(name, bench.measure(name), server.name)
        if "backup" in chosen:
            transfers = bench.run_during_backup(server.binary)
            run.figures.add("backup", {SLOWEST_S: transfers.longest_s, FAILED: len(transfers.errors)})
        bench.check_sum()
        if "kill" in chosen:
            run.figures.add("kill", {BLOCKED_S: bench.kill_coordinator()})


def own_build(run: Run[TransactionOptions]) -> None:
    three_nodes(run, run.messina, run.options.cases)


def baseline(run: Run[TransactionOptions]) -> None:
    if run.baseline:
        three_nodes(run, run.baseline, [name for name in run.options.cases if name in EXISTING])


def one_node(run: Run[TransactionOptions]) -> None:
    with cluster.start(run.messina, replace(run.options, nodes=1)) as nodes:
        bench = Bench(nodes, run.options.rows)
        bench.load(["transfer"])
        run.figures.add(TRANSFER, bench.measure("transfer"))
        run.figures.add(HOT_TRANSFER, bench.measure("hot-transfer"))
        bench.check_sum()


def cassandra(run: Run[TransactionOptions]) -> None:
    if not run.cassandra:
        return
    # Its responses come in bursts, which a short run would not average out.
    options = replace(run.options, nodes=1, profile=None, duration=3 * run.options.duration)
    # It starts and warms up on all CPUs, so that its JIT compiler is done sooner.
    with cluster.start(run.cassandra, options, options.all_cpus) as nodes:
        bench = Bench(nodes, options.rows)
        bench.load(["transfer"], is_cassandra=True)
        progress("warming up")
        bench.run("transfer", options.max_warmup)
        nodes.pin_jvms()
        run.figures.add(TRANSFER, bench.measure("transfer"), CASSANDRA)
        run.figures.add(HOT_TRANSFER, bench.measure_last("hot-transfer"), CASSANDRA)


BENCHMARK = Benchmark(
    "transactions",
    DESCRIPTION,
    TransactionOptions,
    [
        Step([*STATEMENTS, "backup", "kill"], own_build),
        Step(EXISTING, baseline),
        Step(["one-node"], one_node),
        Step(["cassandra"], cassandra),
    ],
    GOALS,
    needs_latte=False,
    messina_overrides=dict.fromkeys(["write-request-timeout-in-ms", "cas-contention-timeout-in-ms"]),
    compared=["cassandra"],
    cassandra_release=CASSANDRA_VERSION,
    cassandra_overrides={"accord": {"enabled": True}},
)
