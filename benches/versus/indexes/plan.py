"""The cases and goals of `indexes`."""

import time
from dataclasses import replace

from harness.process import BenchmarkError

from versus import procfs, warmup
from versus.figures import CASSANDRA, CPU_US, P99_MS, RATE, SECONDS, Figures, Goal
from versus.indexes import build
from versus.indexes.bench import ROWS_UNIT, Bench, IndexOptions, start
from versus.indexes.schema import (
    GLOBAL,
    INTERSECTED,
    MATCHES,
    SAI,
    VIEW,
    WRITTEN,
    loaded_table,
)
from versus.results import Sample
from versus.runner import Benchmark, Run, Step
from versus.workloads import Script, Workload

REPLICAS = 3
MEMORY_MIB = 256
# A query takes milliseconds, and a run ends only when those in flight have.
QUERIES_IN_FLIGHT = 16
CPU_US_WITHOUT_JIT, PEAK_MIB = "CPU µs without JIT", "peak resident MiB"

DESCRIPTION = """\
Measures indexes and materialized views beside Apache Cassandra. builds: of SAI, a plain index and
a view, while a light client reads by key. reads: 100 rows by SAI and by a plain index, and the AND
of two SAI conditions of 1 % each. writes: to a plain table, and with SAI, a plain index or a view.
These three share one node, and the first two one table. quorum: the SAI read on three nodes.
memory: Messina's peak while it builds SAI and a view at once; it needs no quiet machine, and runs
only if named. Cassandra may use --client-cpu too while it starts, loads and warms up."""

# The highest part of Cassandra's CPU time. A short warm-up flatters Messina, so its JIT compiler is left out.
CASSANDRA_SHARES = {
    "write-sai": 0.2,
    "write-global": 0.25,
    "write-view": 0.25,
    **dict.fromkeys(["read-sai", "read-global", "read-sai-and", "read-sai-quorum"], 0.33),
}
GOALS = [
    Goal("write-sai", CPU_US, 1.5, "write-plain"),
    Goal("write-global", CPU_US, 3.5, "write-plain"),
    Goal("write-view", CPU_US, 3.5, "write-plain"),
    Goal("read-sai", CPU_US, 600),
    Goal("read-global", CPU_US, 600),
    Goal("read-sai-and", CPU_US, 2000),
    *(Goal(name, CPU_US_WITHOUT_JIT, share, over_server=CASSANDRA) for name, share in CASSANDRA_SHARES.items()),
    Goal("build-sai", SECONDS, 3),
    Goal("build-view", SECONDS, 15),
    *(Goal(name, build.P99_RATIO, 2) for name in ("build-sai", "build-view")),
    *(Goal(name, build.CPU_S_WITHOUT_JIT, 0.5, over_server=CASSANDRA) for name in ("build-sai", "build-view")),
    Goal("memory", PEAK_MIB, MEMORY_MIB + 64),
]


def one_node(run: Run[IndexOptions]) -> None:
    options, figures = run.options, run.figures
    for server in run.servers():
        with run.attempt(f"{server.name}, one node"), start(server, run.latte, options) as bench:
            if options.wants("builds", "reads"):
                figures.note(f"Builds and reads are of {options.rows:,} flushed and compacted rows.")
                bench.load(loaded_table(options.rows))
                bench.compact()
                with run.attempt(f"{server.name}, indexes"):
                    _build_indexes(bench, figures)
                    if options.wants("reads"):
                        _reads(bench, figures)
            # After the reads, so that the view and the written tables take none of their cache.
            if options.wants("builds"):
                figures.note(f"During a build, a client reads {options.rate:,} rows a second; its CPU time is left out.")
                with run.attempt(f"{server.name}, view"):
                    figures.add("build-view", build.measure(bench, "build-view", VIEW), server.name)
            if options.wants("writes"):
                writes = f"overwrite {options.overwrite:,} rows" if options.overwrite else "insert new rows"
                figures.note(f"Writes {writes}; their CPU time includes the flush.")
                _writes(bench, figures)


def quorum(run: Run[IndexOptions]) -> None:
    options = replace(run.options, nodes=REPLICAS)
    run.figures.note(f"Reads at QUORUM are of {options.quorum_rows:,} rows.")
    for server in run.servers():
        with run.attempt(f"{server.name}, quorum"), start(server, run.latte, options) as bench:
            _quorum(bench, run.figures)


def memory(run: Run[IndexOptions]) -> None:
    rows = run.options.memory_rows
    run.figures.note(f"`memory` builds SAI and a view of {rows:,} rows with `--memory {MEMORY_MIB}MB`.")
    with start(run.messina, run.latte, replace(run.options, memory=MEMORY_MIB)) as bench:
        run.figures.add("memory", _memory(bench))


def _build_indexes(bench: Bench, figures: Figures) -> None:
    # These come first, as the warm-up of the timed SAI build.
    bench.create(*INTERSECTED)
    if "builds" not in bench.options.cases:
        bench.create(SAI, GLOBAL)
        return
    by_key = Workload(loaded_table(bench.options.rows), "read")
    bench.warm_up(by_key, bench.nodes.options.max_warmup // 3)
    for name, definition in ("build-sai", SAI), ("build-global", GLOBAL):
        figures.add(name, build.measure(bench, name, definition), bench.server.name)


def _reads(bench: Bench, figures: Figures) -> None:
    rows = bench.options.rows
    mixed = Workload(loaded_table(rows, queries=3), "mixed", QUERIES_IN_FLIGHT)
    bench.compact()
    windows = bench.warm_up(mixed, bench.nodes.options.max_warmup)
    for function, matches in ("sai", MATCHES), ("global", MATCHES), ("sai_and", rows // ROWS_UNIT):
        name = f"read-{function.replace('_', '-')}"
        sample = _query(bench, replace(mixed, function=function), matches)
        _record(bench, figures, name, sample, windows)


def _writes(bench: Bench, figures: Figures) -> None:
    script = Script("index_writes.rn", parameters={"rows": bench.options.overwrite})
    latte, nodes = bench.latte, bench.nodes
    latte.create_schema(script)
    bench.create(*WRITTEN)
    if bench.options.overwrite:
        bench.load(script)
    windows = bench.warm_up(Workload(script, "mixed"), nodes.options.max_warmup, flush=True)
    for function in "plain", "sai", "global", "view":
        # Or this workload may pay for compacting what the others have written.
        bench.compact()
        before, first_cycle = nodes.usage(), latte.next_cycle
        sample = latte.run(Workload(script, function), nodes.options.duration)
        # Much of an index's cost falls to the flush, which a short run may never reach.
        bench.settle()
        after = nodes.usage()
        cpu_s = after.cpu_s - before.cpu_s
        sample = replace(
            sample,
            cpu_us_per_op=cpu_s * 1e6 / (latte.next_cycle - first_cycle),
            jit_share=(after.jit_cpu_s - before.jit_cpu_s) / cpu_s,
        )
        _record(bench, figures, f"write-{function}", sample, windows)


def _quorum(bench: Bench, figures: Figures) -> None:
    script = loaded_table(bench.options.quorum_rows, queries=1)
    bench.latte.create_schema(script)
    # Before the load: Cassandra refuses queries until gossip has spread that the index is built.
    bench.create(SAI)
    bench.load(script)
    bench.compact()
    workload = Workload(script, "sai", QUERIES_IN_FLIGHT)
    windows = bench.warm_up(workload, bench.nodes.options.max_warmup)
    _record(bench, figures, "read-sai-quorum", _query(bench, workload, MATCHES), windows)


def _memory(bench: Bench) -> dict[str, float]:
    pid = bench.nodes.nodes[0].process.pid
    bench.load(loaded_table(bench.options.memory_rows))
    bench.settle()
    load_peak_bytes = procfs.peak_resident_bytes(pid)
    procfs.reset_peak_resident(pid)
    started = time.monotonic()
    bench.create(SAI, VIEW)
    duration_s = time.monotonic() - started
    bench.settle()
    for definition in SAI, VIEW:
        definition.check(bench.nodes)
    peak_bytes = procfs.peak_resident_bytes(pid)
    return {SECONDS: duration_s, PEAK_MIB: peak_bytes / 2**20, "while loading": load_peak_bytes / 2**20}


def _query(bench: Bench, workload: Workload, matches: int) -> Sample:
    sample = bench.latte.run(workload, bench.nodes.options.duration)
    if sample.rows_per_op != matches:
        raise BenchmarkError(
            f"a query of {workload.function} returned {sample.rows_per_op} rows, not {matches}"
        )
    return sample


def _record(
    bench: Bench, figures: Figures, name: str, sample: Sample, windows: list[Sample]
) -> None:
    bench.log(name, sample)
    # The warm-up is shared, and may have left this workload's own code cold.
    steady = warmup.is_steady(windows) and sample.jit_share < warmup.JIT_SHARE_MAX
    cpu = {CPU_US: sample.cpu_us_per_op, CPU_US_WITHOUT_JIT: sample.cpu_us_without_jit}
    figures.add(name, {RATE: sample.ops_per_s, P99_MS: sample.p99_ms, **cpu}, bench.server.name, steady=steady)


BENCHMARK = Benchmark(
    "indexes",
    DESCRIPTION,
    IndexOptions,
    [Step(["builds", "reads", "writes"], one_node), Step(["quorum"], quorum), Step(["memory"], memory)],
    GOALS,
    addresses=REPLICAS,
    compared=["builds", "reads", "writes", "quorum"],
)
