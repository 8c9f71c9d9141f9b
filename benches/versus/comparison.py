"""The default benchmark: latte's workloads on each server in turn."""

# `flag` returns a field, and no shared default.
# ruff: noqa: RUF009

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from harness import cargo, machine, process
from harness.process import BenchmarkError, progress

from versus import bench, install, warmup
from versus.options import Options, Profiled, Steady, flag, port
from versus.report import Report, cpu_table, single_table
from versus.results import Comparison, Measurement
from versus.runner import Benchmark, Run, Step
from versus.servers import Baseline, Cassandra, Messina, Server
from versus.tables import Tables
from versus.workloads import GROUPS, WORKLOADS

PLOT_TIMEOUT_S = 300

DESCRIPTION = f"""\
Runs latte workloads against Messina and Apache Cassandra in turn, on the same CPU, and prints
the figures of both and their ratios. Each workload is repeated until it is steady: {warmup.RULE}.
The flushed- workloads share 2 million rows, and start when a flush and its compactions have ended.
The ycsb- workloads are the core workloads of YCSB. headline stands for the six workloads with which
the performance page begins, and ycsb for all of YCSB's.
Needs two CPUs, JDK 17, Maven and cargo; installs Cassandra, latte and matplotlib into
$XDG_CACHE_HOME/messina/versus. The data of the servers is kept below $TMPDIR and removed.
For scans, disk space, data beyond the caches and tail latency, see `benches/versus/run speed --help`.
For clusters that grow and shrink, see `benches/versus/run scale-out --help`; for indexes and views,
`benches/versus/run indexes --help`; for backup and restore, `benches/versus/run backup --help`;
for vector search, `benches/versus/run vectors --help`; for transactions, `benches/versus/run transactions --help`;
for change data capture, `benches/versus/run cdc --help`;
for collections, IN, aggregates and other operations, `benches/versus/run operations --help`;
for constraints and functions, `benches/versus/run language --help`;
for the failover and idle cost of strongly consistent tables, `benches/versus/run raft-groups --help`."""


@dataclass(frozen=True)
class WorkloadOptions(Steady, Profiled, Options):
    messina_only: bool = flag(False, "print its figures, and write no files")
    baseline: Path | None = flag(None, "another built messina to measure too", type=Path, metavar="BINARY")
    baseline_workloads: Sequence[str] = flag(
        (), "those of the workloads that --baseline runs (all)", type=str, nargs="+", metavar="WORKLOAD"
    )
    headline_warmup: int | None = flag(None, "seconds in place of --max-warmup for the headline workloads")
    shards: int = flag(1, "of each Messina node, all on its one CPU")
    unaware_driver: bool = flag(False, "hide shards and tablets from latte's driver, so that requests cross shards")
    nodes: int = flag(1, "3 means RF 3 and QUORUM", choices=[1, 3])
    sync: str = flag("periodic", "commitlog_sync of both", type=str, choices=["periodic", "batch"])
    in_flight: int = flag(256, "concurrent requests", metavar="COUNT")
    cas_timeout: int = flag(Options.cas_timeout, "cas_contention_timeout of both; their own is 1000", metavar="MS")
    shard_aware_port: int = flag(19142, "of --shards", type=port, metavar="PORT")

    @property
    def baseline_cases(self) -> list[str]:
        return BENCHMARK.expand(self.baseline_workloads or self.cases)

    def problems(self) -> Iterator[str]:
        yield from super().problems()
        if self.baseline_workloads and not self.baseline:
            yield "--baseline-workloads needs --baseline"
        if extra := [name for name in self.baseline_cases if name not in self.cases]:
            yield f"--baseline-workloads: {extra[0]!r} is not among the workloads of this run"
        if self.unaware_driver and self.shards == 1:
            yield "no request crosses shards with one shard, so give --unaware-driver --shards 2"
        if len(self.server_cpus) not in (1, self.nodes):
            yield "--server-cpus takes one CPU, or one for each node"


def prepare(options: WorkloadOptions) -> None:
    if not options.messina_only:
        options.output.mkdir(parents=True, exist_ok=True)
        install.matplotlib()


def measure_server(server: Server, latte: Path, options: WorkloadOptions) -> dict[str, Measurement]:
    measurements = {}
    names = options.baseline_cases if isinstance(server, Baseline) else options.cases
    with bench.start(server, latte, options) as running:
        tables = Tables(running)
        for name in names:
            workload = WORKLOADS[name]
            try:
                tables.prepare(workload)
                is_quoted = name in GROUPS["headline"]
                result = running.measure(name, workload, options.headline_warmup if is_quoted else None)
            except BenchmarkError as error:
                raise BenchmarkError(f"{server.name}, {name}: {error}") from None
            left_memtable = workload.in_memtable and tables.has_flushed()
            measurements[name] = replace(result, left_memtable=left_memtable)
    return measurements


def measure(run: Run[WorkloadOptions]) -> None:
    options, results = run.options, {}
    for server in run.servers():
        results[server.name] = measure_server(server, run.latte, options)
        if options.messina_only:
            print(server.version(), single_table(results[server.name]), sep="\n\n", end="\n\n", flush=True)
    if options.messina_only:
        if options.baseline:
            print(cpu_table(results))
        return

    messina, cassandra = results[Messina.name], results[Cassandra.name]
    baseline = results.get(Baseline.name, {})
    comparisons = [Comparison(name, messina[name], cassandra[name], baseline.get(name)) for name in options.cases]
    report = Report(options, machine.hardware(), run.versions, run.background_utilization, comparisons)
    print(report.to_markdown(), end="", flush=True)
    (options.output / "report.md").write_text(report.to_markdown())
    file = options.output.resolve() / "results.json"
    file.write_text(report.to_json())
    process.run("the plot", [install.matplotlib(), "-m", "versus.plot", file], cargo.ROOT / "benches", PLOT_TIMEOUT_S)
    progress(f"wrote report.md, results.json, plot.svg and plot.png to {options.output}")


BENCHMARK: Benchmark[WorkloadOptions] = Benchmark(
    "",
    DESCRIPTION,
    WorkloadOptions,
    [Step([*WORKLOADS], measure)],
    groups=GROUPS,
    compared=[*WORKLOADS],
    prepare=prepare,
    has_own_report=True,
)
