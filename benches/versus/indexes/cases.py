"""The cases, grouped by the nodes that they share."""

import contextlib
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path

from harness.process import BenchmarkError, progress

from versus import procfs, warmup
from versus.indexes import build
from versus.indexes.bench import Bench, start
from versus.indexes.options import REPLICAS, ROWS_UNIT, IndexOptions
from versus.indexes.results import Memory, Results
from versus.indexes.schema import (
    GLOBAL,
    INTERSECTED,
    MATCHES,
    SAI,
    VIEW,
    WRITTEN,
    loaded_table,
)
from versus.results import Measurement, Sample
from versus.servers import Messina, Server
from versus.workloads import Script, Workload

MEMORY_MIB = 256
# A query takes milliseconds, and a run ends only when those in flight have.
QUERIES_IN_FLIGHT = 16


def measure(server: Server, latte: Path, options: IndexOptions, results: Results) -> None:
    cases, common = set(options.cases), options.cluster

    @contextlib.contextmanager
    def step(name: str) -> Iterator[None]:
        """The other steps take minutes, and may not depend on one that fails."""
        try:
            yield
        except BenchmarkError as error:
            results.errors.append(f"{server.name}, {name}: {error}")
            progress(f"error: {results.errors[-1]}")

    if cases & {"builds", "reads", "writes"}:
        with step("one node"), start(server, latte, options, common) as bench:
            if cases & {"builds", "reads"}:
                bench.load(loaded_table(options.rows))
                bench.compact()
                with step("indexes"):
                    _build_indexes(bench, results)
                    if "reads" in cases:
                        _reads(bench, results)
            # After the reads, so that the view and the written tables take none of their cache.
            if "builds" in cases:
                with step("view"):
                    results.builds["build-view"] = build.measure(bench, "build-view", VIEW)
            if "writes" in cases:
                _writes(bench, results)
    if "quorum" in cases:
        three = replace(common, nodes=REPLICAS)
        with step("quorum"), start(server, latte, options, three) as bench:
            _quorum(bench, results)
    if "memory" in cases and isinstance(server, Messina):
        small = replace(common, memory=MEMORY_MIB)
        with step("memory"), start(server, latte, options, small) as bench:
            results.memory = _memory(bench)


def _build_indexes(bench: Bench, results: Results) -> None:
    # These come first, as the warm-up of the timed SAI build.
    bench.create(*INTERSECTED)
    if "builds" not in bench.options.cases:
        bench.create(SAI, GLOBAL)
        return
    by_key = Workload(loaded_table(bench.options.rows), "read")
    bench.warm_up(by_key, bench.nodes.options.max_warmup // 3)
    for name, definition in ("build-sai", SAI), ("build-global", GLOBAL):
        results.builds[name] = build.measure(bench, name, definition)


def _reads(bench: Bench, results: Results) -> None:
    rows = bench.options.rows
    mixed = Workload(loaded_table(rows, queries=3), "mixed", QUERIES_IN_FLIGHT)
    bench.compact()
    windows = bench.warm_up(mixed, bench.nodes.options.max_warmup)
    for function, matches in ("sai", MATCHES), ("global", MATCHES), ("sai_and", rows // ROWS_UNIT):
        name = f"read-{function.replace('_', '-')}"
        sample = _query(bench, replace(mixed, function=function), matches)
        _record(bench, results, name, sample, windows)


def _writes(bench: Bench, results: Results) -> None:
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
        _record(bench, results, f"write-{function}", sample, windows)


def _quorum(bench: Bench, results: Results) -> None:
    script = loaded_table(bench.options.quorum_rows, queries=1)
    bench.latte.create_schema(script)
    # Before the load: Cassandra refuses queries until gossip has spread that the index is built.
    bench.create(SAI)
    bench.load(script)
    bench.compact()
    workload = Workload(script, "sai", QUERIES_IN_FLIGHT)
    windows = bench.warm_up(workload, bench.nodes.options.max_warmup)
    _record(bench, results, "read-sai-quorum", _query(bench, workload, MATCHES), windows)


def _memory(bench: Bench) -> Memory:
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
    return Memory(duration_s, load_peak_bytes, procfs.peak_resident_bytes(pid))


def _query(bench: Bench, workload: Workload, matches: int) -> Sample:
    sample = bench.latte.run(workload, bench.nodes.options.duration)
    if sample.rows_per_op != matches:
        raise BenchmarkError(
            f"a query of {workload.function} returned {sample.rows_per_op} rows, not {matches}"
        )
    return sample


def _record(
    bench: Bench, results: Results, name: str, sample: Sample, windows: list[Sample]
) -> None:
    bench.log(name, sample)
    # The warm-up is shared, and may have left this workload's own code cold.
    steady = warmup.is_steady(windows) and sample.jit_share < warmup.JIT_SHARE_MAX
    results.workloads[name] = Measurement(sample, steady, windows)
