"""The options, cases and goals of `cdc`."""

# `flag` returns a field, and no shared default.
# ruff: noqa: RUF009

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path

from versus import cluster
from versus.cdc import cassandra
from versus.cdc.bench import IDLE_TABLETS, KEYSPACES, STREAM_ROWS, WRITES, Bench
from versus.figures import BASELINE, CASSANDRA, CPU_US, MESSINA, P99_MS, Goal
from versus.options import Options, Profiled, flag
from versus.runner import Benchmark, Run, Step

# The ring of a cluster cuts streams unevenly.
ONE_NODE_CASES = ("stream", "cassandra")
CASES = ("writes", "feed", "idle", "latency", *ONE_NODE_CASES)
SIZES = {1: "1 node", 3: "3 nodes"}
CPU_PERCENT = "% of a core"

DESCRIPTION = f"""\
Measures change data capture on eventually and strongly consistent tables, and prints the figures
beside their goals. It runs one node, and then three with RF 3 and QUORUM that share --server-cpus.
writes: overwrites of five columns without CDC, with deltas, and with both images. feed: the writes with
deltas while a reader follows them. stream: reads of a stream with {STREAM_ROWS} rows in one partition and in
four, on one node only. idle: a reader of {IDLE_TABLETS} tablets without writes. latency: from commit to feed,
with up to 100 writes a second. cassandra: the writes with deltas beside those with cdc = true on Cassandra,
on one node only; it needs JDK 17 and Maven, and --quick leaves it out unless it is named."""

# A table, the one that it is compared with, and the highest ratio of their CPU times.
CPU_RATIOS = [
    ("eventual-deltas", "eventual-plain", 1.7),
    ("eventual-images", "eventual-plain", 3),
    ("strong-deltas", "strong-plain", 1.4),
    ("strong-images", "strong-plain", 2),
    # A reader of the feed adds at most half.
    ("eventual-followed", "eventual-deltas", 1.5),
    ("strong-followed", "strong-deltas", 1.5),
    ("stream-4", "stream-1", 1.5),
]
GOALS = [
    goal
    for size in SIZES.values()
    for goal in [
        *(Goal(f"{kind}-plain, {size}", CPU_US, 1.01, over_server=BASELINE) for kind in KEYSPACES),
        *(Goal(f"{name}, {size}", CPU_US, limit, f"{other}, {size}") for name, other, limit in CPU_RATIOS),
        Goal(f"eventual-deltas, {size}", CPU_US, None, over_server=CASSANDRA),
        *(Goal(f"{kind}-idle, {size}", CPU_PERCENT, 1) for kind in KEYSPACES),
        Goal(f"strong-latency, {size}", P99_MS, 250),
    ]
]


@dataclass(frozen=True)
class CdcOptions(Profiled, Options):
    nodes: int = 3
    quick: bool = flag(False, "take about four minutes")
    only_size: int | None = flag(None, "only the cluster of this size", name="--nodes", choices=[*SIZES])
    baseline: Path | None = flag(None, "another built messina, which runs the writes without CDC", type=Path)
    rows: int = flag(10_000, "in each table that is overwritten")
    in_flight: int = flag(256, "concurrent writes")
    window: int = flag(1, "seconds of warm-up before each case")
    max_warmup: int = flag(60, "seconds of warm-up for Cassandra's JIT compiler")
    duration: int = flag(30, "seconds of each case", quick=4)

    @property
    def sizes(self) -> list[int]:
        if self.only_size:
            return [self.only_size]
        return [1] if {*self.cases} <= {*ONE_NODE_CASES} else [*SIZES]

    def is_default(self, case: str) -> bool:
        return case != "cassandra" or not (self.quick or self.only_size == 3)

    def problems(self) -> Iterator[str]:
        yield from super().problems()
        if self.baseline and not self.wants("writes"):
            yield "--baseline needs the case writes"
        if self.only_size == 3 and {*self.cases} <= {*ONE_NODE_CASES}:
            yield f"{self.cases[0]} needs --nodes 1"


def measure(run: Run[CdcOptions]) -> None:
    for size in run.options.sizes:
        measure_cluster(run, replace(run.options, nodes=size))


def measure_cluster(run: Run[CdcOptions], options: CdcOptions) -> None:
    def add(name: str, figures: Mapping[str, float], server: str = MESSINA) -> None:
        run.figures.add(f"{name}, {SIZES[options.nodes]}", figures, server)

    peer = run.administered_cassandra if options.nodes == 1 else None
    if run.baseline:
        with cluster.start(run.baseline, replace(options, profile=None)) as nodes:
            bench = Bench(nodes, run.baseline.binary, options.rows)
            for kind in KEYSPACES:
                add(f"{kind}-plain", bench.write(kind, "plain"), BASELINE)
    with cluster.start(run.messina, options) as nodes:
        bench = Bench(nodes, run.messina.binary, options.rows)
        for case in WRITES:
            if options.wants("writes") or (options.wants("feed") and case == "deltas"):
                for kind in KEYSPACES:
                    add(f"{kind}-{case}", bench.write(kind, case))
        if options.wants("feed"):
            for kind in KEYSPACES:
                add(f"{kind}-followed", bench.write_and_follow(kind))
        if options.wants("stream") and options.nodes == 1:
            for partitions in 1, 4:
                add(f"stream-{partitions}", bench.read_stream(partitions))
        if options.wants("idle"):
            for kind in KEYSPACES:
                add(f"{kind}-idle", {CPU_PERCENT: bench.idle_percent(kind)})
        if options.wants("latency"):
            add("strong-latency", {P99_MS: bench.latency_p99_ms()})
        if peer and not options.wants("writes", "feed"):
            add("eventual-deltas", bench.write("eventual", "deltas"))
    if peer:
        add("eventual-deltas", cassandra.write(peer, options, options.rows), CASSANDRA)


BENCHMARK = Benchmark(
    "cdc",
    DESCRIPTION,
    CdcOptions,
    [Step(CASES, measure)],
    GOALS,
    needs_latte=False,
    # The timeouts say how often an idle reader asks again.
    messina_overrides={"read-request-timeout-in-ms": None, "range-request-timeout-in-ms": None, "auto-snapshot": "false"},
    compared=["cassandra"],
    # No consumer deletes the segments, so Cassandra has to.
    cassandra_overrides={"cdc_enabled": True, "cdc_block_writes": False},
)
