"""The parts, grouped by the nodes that they share."""

from dataclasses import replace
from pathlib import Path

from harness.process import progress

from versus.bench import Bench, start
from versus.results import Measurement
from versus.servers import Messina, Server
from versus.speed import scan, slow_disk
from versus.speed.options import COMPARED_PARTS, FACTOR, SHARDS, SpeedOptions
from versus.speed.results import Results, Tail
from versus.tables import Tables
from versus.workloads import WORKLOADS, Script, Workload, flushed_rows

# Requests in flight at which the best throughput is sought, besides the usual number.
OTHER_IN_FLIGHT = (64, 1024)
TABLE_PARTS = {"scan", "space", "compression", "tail"}


def measure_cassandra(server: Server, latte: Path, options: SpeedOptions, results: Results) -> None:
    """On one node, so that the JVM stays warm."""
    if COMPARED_PARTS & {*options.parts}:
        with start(server, latte, options.cluster) as bench:
            if TABLE_PARTS & {*options.parts}:
                _table_parts(bench, options, results)
            if "uncached" in options.parts:
                results.uncached = _uncached(bench, options)


def measure_messina(server: Messina, latte: Path, options: SpeedOptions, results: Results) -> None:
    common = options.cluster
    small = replace(common, memory=options.small_memory)
    if TABLE_PARTS & {*options.parts}:
        with start(server, latte, common) as bench:
            _table_parts(bench, options, results)
    if "growth" in options.parts:
        for rows in options.cached_rows // FACTOR, options.cached_rows:
            with start(server, latte, common) as bench:
                results.growth[rows] = _cached(bench, rows)
    if "uncached" in options.parts:
        with start(server, latte, small) as bench:
            results.uncached = _uncached(bench, options)
    if "shards" in options.parts:
        for shards in 1, SHARDS:
            flags = {"smp": shards, "native-shard-aware-transport-port": options.shard_aware_port}
            sharded = replace(server, overrides={**server.overrides, **flags})
            with start(sharded, latte, common, common.server_cpus[:shards]) as bench:
                _shards(bench, shards, results)
    if "slow-disk" in options.parts:
        results.slow_disk = slow_disk.measure(server, latte, replace(options, cluster=small))


def _table_parts(bench: Bench, options: SpeedOptions, results: Results) -> None:
    script = flushed_rows(options.rows)
    empty_bytes = sum(bench.data_files().values())
    if {"scan", "space", "tail"} & {*options.parts}:
        bench.load(script)
    bench.settle()
    if "scan" in options.parts:
        results.scans = scan.measure(bench, script)
    if "space" in options.parts:
        rows_bytes = _compacted_bytes(bench)
        results.space_bytes["small rows"] = rows_bytes - empty_bytes
        bench.load(Script("series.rn", parameters={"series": options.series}))
        results.space_bytes["time series"] = _compacted_bytes(bench) - rows_bytes
    if "compression" in options.parts:
        _compression(bench, options.documents, results)
    if "tail" in options.parts:
        _tail(bench, Workload(script, "mixed"), options, results)


def _compacted_bytes(bench: Bench) -> int:
    bench.settle()
    bench.compact()
    return sum(bench.data_files().values())


def _compression(bench: Bench, rows: int, results: Results) -> None:
    for zstd, name in enumerate(["LZ4", "Zstandard"]):
        parameters = {"rows": rows, "zstd": zstd}
        script = Script("documents.rn", parameters=parameters, table=f"documents_{name.lower()}")
        bench.latte.create_schema(script)  # Cassandra cannot compact before the keyspace exists.
        before = _compacted_bytes(bench)
        bench.load(script)
        size = _compacted_bytes(bench) - before
        results.compression[name] = size, scan.fastest(bench, script, "*")


def _tail(bench: Bench, workload: Workload, options: SpeedOptions, results: Results) -> None:
    best = bench.measure("tail, closed loop", workload).sample.ops_per_s
    if not (rate := options.rate):
        for in_flight in OTHER_IN_FLIGHT:
            sample = bench.latte.run(
                replace(workload, in_flight=in_flight), options.cluster.duration
            )
            bench.log(f"tail, {in_flight} in flight", sample)
            best = max(best, sample.ops_per_s)
        results.best_ops_per_s, rate = best, max(round(best / 2), 1)
    bench.settle()  # The closed loop has left a backlog that this rate would not.
    progress(f"{bench.server.name}: tail: {rate:,} ops/s for {options.tail_duration} s")
    results.tail = Tail(rate, bench.latte.run_at(workload, rate, options.tail_duration))


def _cached(bench: Bench, rows: int) -> Measurement:
    script = flushed_rows(rows)
    bench.load(script)
    bench.settle()
    # Uniform reads would take many times as long to fill the caches.
    bench.latte.check_rows(script, rows, "ONE", function="sweep")
    return bench.measure(f"growth, {rows:,} rows", Workload(script, "read", rows_per_op=1))


def _uncached(bench: Bench, options: SpeedOptions) -> Measurement:
    script = flushed_rows(options.uncached_rows)
    bench.load(script)
    bench.settle()
    return bench.measure("uncached", Workload(script, "read", rows_per_op=1))


def _shards(bench: Bench, shards: int, results: Results) -> None:
    tables = Tables(bench)
    for name in "rows-write", "rows-read":
        tables.prepare(WORKLOADS[name])
        measurement = bench.measure(f"{name}, --smp {shards}", WORKLOADS[name])
        results.shards.setdefault(name, {})[shards] = measurement
