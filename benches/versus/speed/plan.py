"""The options, cases and goals of `speed`."""

from collections.abc import Iterator
from dataclasses import dataclass, field, replace

from harness.process import BenchmarkError, progress

from versus.bench import Bench, start
from versus.figures import CASSANDRA, CPU_S, CPU_US, P99_MS, RATE, SECONDS, Goal
from versus.latte import OPEN_LOOP_IN_FLIGHT
from versus.options import flag, port
from versus.report import number
from versus.runner import Benchmark, Run, Step
from versus.speed import device, scan, slow_disk
from versus.speed.scan import Scan
from versus.speed.slow_disk import UncachedOptions
from versus.tables import Tables
from versus.workloads import WORKLOADS, Script, Workload, flushed_rows

TABLE_CASES = ("scan", "space", "compression", "tail")
COMPARED_CASES = (*TABLE_CASES, "uncached")
COMPRESSORS = ("LZ4", "Zstandard")
SHARD_WORKLOADS = ("rows-write", "rows-read")
SHARDS = 2
GROWTH_FACTOR = 10
# Requests in flight at which the best throughput is sought, besides the usual number.
OTHER_IN_FLIGHT = (64, 1024)
# latte drops the requests that it is too late for, and their latency with them.
RATE_KEPT_MIN = 0.99
MB, P999_MS = "MB on disk", "p99.9 ms"

DESCRIPTION = """\
Measures one node. Beside Apache Cassandra: scan: a paged full scan and count(*) of flushed rows.
space: the data files of those rows and of a time series after a major compaction. compression: the
same of JSON documents with LZ4 and with Zstandard, and a scan of each. uncached: uniform
reads of ten times --small-memory; Cassandra keeps the heap of --memory. tail: p99.9 of half reads
and half overwrites in an open loop, at half of Cassandra's best throughput. Messina only: growth:
the CPU of a read at ten times the rows, all of them cached. shards: two shards against one, both on
--server-cpus. slow-disk: the reads of uncached on a disk with a read latency and without the page
cache, then reversed slices and indexed reads, and reads of a few hot rows beside each; it needs
root, FUSE, a loop device and a C compiler."""

GOALS = [
    *(Goal(name, SECONDS, 0.1, over_server=CASSANDRA) for name in ("full scan", "count(*)")),
    *(Goal(name, MB, 1, over_server=CASSANDRA) for name in ("small rows", "time series", *COMPRESSORS)),
    Goal("uncached", CPU_US, 0.2, over_server=CASSANDRA),
    Goal("tail", P999_MS, 0.2, over_server=CASSANDRA),
    Goal("growth, all rows", CPU_US, 1.3, "growth, a tenth"),
    *(Goal(f"{name}, --smp {SHARDS}", CPU_US, 1.1, f"{name}, --smp 1") for name in SHARD_WORKLOADS),
    *slow_disk.GOALS,
]


@dataclass(frozen=True)
class SpeedOptions(UncachedOptions):
    rows: int = flag(2_000_000, "of scan, space and tail", quick=20_000)
    series: int = flag(1_000, "partitions of 1,000 points in space", quick=10, metavar="COUNT")
    documents: int = flag(300_000, "of compression", quick=5_000, metavar="ROWS")
    cached_rows: int = flag(1_000_000, "the larger table of growth", quick=20_000, metavar="ROWS")
    tail_duration: int = flag(20 * 60, "length of the open loop of tail", quick=3, metavar="SECONDS")
    rate: int | None = flag(None, "operations per second of tail (half of Cassandra's best)")
    shard_aware_port: int = flag(19142, "of shards", type=port, metavar="PORT")

    def is_default(self, case: str) -> bool:
        return case not in ("tail", "slow-disk")

    def problems(self) -> Iterator[str]:
        yield from super().problems()
        if len(self.server_cpus) > SHARDS:
            yield "--server-cpus takes one CPU, or two for shards"
        if self.cached_rows < GROWTH_FACTOR:
            yield f"--cached-rows must be at least {GROWTH_FACTOR}"
        if self.wants("tail") and self.messina_only and not self.rate:
            yield "tail takes its rate from Cassandra; with --messina-only, give --rate"


@dataclass
class Results:
    """What `benches/performance` reads of one server."""

    scans: dict[str, Scan] = field(default_factory=dict)
    space_bytes: dict[str, int] = field(default_factory=dict)
    # By compressor: the bytes on disk, and a full scan.
    compression: dict[str, tuple[int, Scan]] = field(default_factory=dict)


def cassandra(run: Run[SpeedOptions]) -> None:
    """All its cases share one node, so that the JVM stays warm."""
    if server := run.administered_cassandra:
        with start(server, run.latte, run.options) as bench:
            if run.options.wants(*TABLE_CASES):
                _table_cases(run, bench)
            if run.options.wants("uncached"):
                _uncached(run, bench)


def tables(run: Run[SpeedOptions]) -> None:
    with start(run.messina, run.latte, run.options) as bench:
        _table_cases(run, bench)


def growth(run: Run[SpeedOptions]) -> None:
    most = run.options.cached_rows
    run.figures.note(f"`growth` has {most:,} cached rows.")
    for name, rows in ("a tenth", most // GROWTH_FACTOR), ("all rows", most):
        with start(run.messina, run.latte, run.options) as bench:
            script = flushed_rows(rows)
            bench.load(script)
            bench.settle()
            # Uniform reads would take many times as long to fill the caches.
            bench.latte.check_rows(script, rows, "ONE", function="sweep")
            _measure(run, bench, f"growth, {name}", Workload(script, "read", rows_per_op=1))


def uncached(run: Run[SpeedOptions]) -> None:
    options = run.options
    run.figures.note(
        f"`uncached` reads {options.uncached_mib:,} MiB. Messina has {options.small_memory} MiB, and Cassandra a heap"
        f" of {options.memory} MiB. The page cache may hold the data."
    )
    with start(run.messina, run.latte, replace(options, memory=options.small_memory)) as bench:
        _uncached(run, bench)


def shards(run: Run[SpeedOptions]) -> None:
    options = run.options
    if len(options.server_cpus) == 1:
        run.figures.note("The two shards share one CPU; give each its own with --server-cpus.")
    for count in 1, SHARDS:
        flags = {"smp": count, "native-shard-aware-transport-port": options.shard_aware_port}
        with start(replace(run.messina, overrides=flags), run.latte, options, options.server_cpus[:count]) as bench:
            loaded = Tables(bench)
            for name in SHARD_WORKLOADS:
                loaded.prepare(WORKLOADS[name])
                _measure(run, bench, f"{name}, --smp {count}", WORKLOADS[name])


def prepare(options: SpeedOptions) -> None:
    if options.wants("slow-disk"):
        device.check_requirements()


def _table_cases(run: Run[SpeedOptions], bench: Bench) -> None:
    options, figures, server = run.options, run.figures, bench.server.name
    script, results = flushed_rows(options.rows), Results()
    run.details[server] = results
    empty_bytes = sum(bench.data_files().values())
    if options.wants("scan", "space", "tail"):
        figures.note(f"The table of small rows has {options.rows:,}.")
        bench.load(script)
    bench.settle()
    if options.wants("scan"):
        figures.note(f"A scan is the fastest of {scan.ROUNDS}, in pages of {scan.PAGE_ROWS:,} rows.")
        results.scans = scan.measure(bench, script)
        for name, each in results.scans.items():
            figures.add(name, {SECONDS: each.duration_s, CPU_S: each.cpu_s}, server)
    if options.wants("space"):
        figures.note(f"The time series has {options.series * 1000:,} rows.")
        figures.note("Tables have the default compression, which is LZ4 in Cassandra.")
        rows_bytes = _compacted_bytes(bench)
        results.space_bytes["small rows"] = rows_bytes - empty_bytes
        bench.load(Script("series.rn", parameters={"series": options.series}))
        results.space_bytes["time series"] = _compacted_bytes(bench) - rows_bytes
        for name, size in results.space_bytes.items():
            figures.add(name, {MB: size / 1e6}, server)
    if options.wants("compression"):
        figures.note(f"Each compressor has {options.documents:,} documents.")
        _compression(bench, options.documents, results)
        for name, (size, each) in results.compression.items():
            figures.add(name, {MB: size / 1e6, "CPU s of a scan": each.cpu_s}, server)
    if options.wants("tail"):
        _tail(run, bench, Workload(script, "mixed"))


def _compacted_bytes(bench: Bench) -> int:
    bench.settle()
    bench.compact()
    return sum(bench.data_files().values())


def _compression(bench: Bench, rows: int, results: Results) -> None:
    for zstd, name in enumerate(COMPRESSORS):
        parameters = {"rows": rows, "zstd": zstd}
        script = Script("documents.rn", parameters=parameters, table=f"documents_{name.lower()}")
        bench.latte.create_schema(script)  # Cassandra cannot compact before the keyspace exists.
        before = _compacted_bytes(bench)
        bench.load(script)
        size = _compacted_bytes(bench) - before
        results.compression[name] = size, scan.fastest(bench, script, "*")


def _tail(run: Run[SpeedOptions], bench: Bench, workload: Workload) -> None:
    options, figures, server = run.options, run.figures, bench.server.name
    best = bench.measure("tail, closed loop", workload).sample.ops_per_s
    if not (rate := int(options.rate or figures.of("tail", CASSANDRA).get("rate") or 0)):
        if not bench.is_jvm:
            raise BenchmarkError("Cassandra has failed to set the rate of tail; give --rate")
        for in_flight in OTHER_IN_FLIGHT:
            sample = bench.latte.run(replace(workload, in_flight=in_flight), options.duration)
            bench.log(f"tail, {in_flight} in flight", sample)
            best = max(best, sample.ops_per_s)
        rate = max(round(best / 2), 1)
        figures.note(f"The rate of the open loop is half of {server}'s {number(best)} ops/s.")
    bench.settle()  # The closed loop has left a backlog that this rate would not.
    progress(f"{server}: tail: {rate:,} ops/s for {options.tail_duration} s")
    report = bench.latte.run_at(workload, rate, options.tail_duration)
    latency = {"p50 ms": report.p50_ms, P99_MS: report.p99_ms, P999_MS: report.p999_ms}
    figures.add("tail", {SECONDS: options.tail_duration, "rate": rate, RATE: report.ops_per_s, **latency}, server)
    if (kept := report.ops_per_s / rate) < RATE_KEPT_MIN:
        figures.note(
            f"{server} got only {kept * 100:.1f} % of {rate:,} ops/s, so its latency is"
            f" understated: latte was late, or had {OPEN_LOOP_IN_FLIGHT:,} requests in flight."
        )


def _uncached(run: Run[SpeedOptions], bench: Bench) -> None:
    script = flushed_rows(run.options.uncached_rows)
    bench.load(script)
    bench.settle()
    _measure(run, bench, "uncached", Workload(script, "read", rows_per_op=1))


def _measure(run: Run[SpeedOptions], bench: Bench, name: str, workload: Workload) -> None:
    result = bench.measure(name, workload)
    figures = {RATE: result.sample.ops_per_s, CPU_US: result.sample.cpu_us_per_op}
    run.figures.add(name, figures, bench.server.name, steady=result.steady)


BENCHMARK = Benchmark(
    "speed",
    DESCRIPTION,
    SpeedOptions,
    [
        # It comes first, because it sets the rate of `tail`.
        Step(COMPARED_CASES, cassandra),
        Step(TABLE_CASES, tables),
        Step(["growth"], growth),
        Step(["uncached"], uncached),
        Step(["shards"], shards),
        Step(["slow-disk"], lambda run: slow_disk.measure(run.messina, run.latte, run.options, run.figures)),
    ],
    GOALS,
    compared=COMPARED_CASES,
    prepare=prepare,
)
