"""The options, cases and goals of `open-loop`."""

import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from harness.process import BenchmarkError, progress

from versus import cluster, procfs, warmup
from versus.cluster import Cluster
from versus.figures import P99_MS, RATE, SECONDS, Goal
from versus.open_loop import summary, workload
from versus.open_loop.generator import Generator, Phase
from versus.open_loop.summary import ERRORS, USEFUL_PERCENT, USEFUL_S
from versus.options import Compared, Options, flag
from versus.report import number
from versus.results import Sample
from versus.runner import Benchmark, Run, Step
from versus.scale_out.admin import Admin
from versus.servers import Messina, Server

# Rates are in percent of the server's own peak.
PERCENTS = (20, 50, 80, 100, 150, 200)
LIGHT_PERCENT, RECOVERY_PERCENT, OVERLOAD_PERCENT = 20, 50, 200
SCANS = 32
# Below this use of its CPU in the closed loop, something other than the server has set the peak.
PEAK_UTILIZATION_MIN = 0.8
# How often a case runs while the generator lags.
ATTEMPTS = 3
MESSINA_WINDOWS, MESSINA_WINDOW_S = 4, 2

# The rows of the report, besides those of `at`.
PEAK, BESIDE_SCANS, AFTER_OVERLOAD = "peak", f"{LIGHT_PERCENT} % beside scans", f"{RECOVERY_PERCENT} % after overload"
SCANNED, RECOVERY, MEMORY = "scans", "recovery", "memory"
CPU_PERCENT, RESIDENT_MIB = "CPU %", "peak resident MiB"

DESCRIPTION = f"""\
Finds the peak rate of one node in a closed loop, and then offers fixed parts of it, whatever the node does. Latency
counts from when a request was due, and an answer is useful if it is no error and comes within {USEFUL_S} s. rates:
{", ".join(map(str, PERCENTS[:-1]))} percent of the peak. scans: {LIGHT_PERCENT} percent beside {SCANS} filtering scans.
overload: {OVERLOAD_PERCENT} percent, and {RECOVERY_PERCENT} right after it. The servers have their default timeouts. A
run is void, and its status is 2, if the generator lags in {ATTEMPTS} attempts at a case, or if the server has CPU to
spare at its peak. Messina takes two minutes. Cassandra takes six, and needs JDK 17 and Maven."""


def at(percent: int) -> str:
    return f"{percent} %"


GOALS = [
    Goal(at(80), ERRORS, 0),
    Goal(BESIDE_SCANS, P99_MS, 20),
    Goal(at(OVERLOAD_PERCENT), USEFUL_PERCENT, 70, at_least=True),
]


@dataclass(frozen=True)
class OpenLoopOptions(Compared, Options):
    quick: bool = flag(False, "little data and cold servers, to try the set-up; no run is void")
    cassandra_only: bool = flag(False, "leave Messina out")
    rows: int = flag(100_000, "rows that are read and overwritten", quick=5000)
    partitions: int = flag(3000, f"partitions of {workload.POINTS} points", quick=100)
    window: int = flag(10, "seconds of a window of Cassandra's warm-up", quick=1)
    max_warmup: int = flag(180, "seconds of Cassandra's warm-up", quick=2)
    duration: int = flag(10, "seconds at the peak, and at each rate", quick=1)

    def problems(self) -> Iterator[str]:
        yield from super().problems()
        if self.messina_only and self.cassandra_only:
            yield "--messina-only excludes --cassandra-only"


@dataclass
class Bench:
    """The measurements on one running node."""

    run: Run[OpenLoopOptions]
    server: Server
    nodes: Cluster
    generator: Generator

    def find_peak(self) -> float:
        options = self.run.options
        if isinstance(self.server, Messina):
            count, seconds = (1, 1) if options.quick else (MESSINA_WINDOWS, MESSINA_WINDOW_S)
        else:
            # A JVM's peak rises too slowly for the rule of steadiness to notice, so all windows run.
            count, seconds = options.max_warmup // options.window, options.window
            self.generator.closed_loop(seconds, options.in_flight, workload.SCAN_CONNECTIONS)
        windows = [self._sample("warm-up", seconds) for _ in range(count)]
        peak = self._sample(PEAK, options.duration)
        utilization = peak.ops_per_s * peak.cpu_us_without_jit / 1e6
        figures = {RATE: peak.ops_per_s, CPU_PERCENT: utilization * 100, P99_MS: peak.p99_ms}
        self.run.figures.add(PEAK, figures, self.server.name, steady=warmup.is_steady([*windows, peak]))
        if utilization < PEAK_UTILIZATION_MIN:
            self._void(PEAK, f"the server used only {utilization * 100:.0f} % of its CPU")
        return peak.ops_per_s

    def measure(self, peak: float) -> None:
        options, figures, name = self.run.options, self.run.figures, self.server.name
        # Overload comes last, so that what it leaves behind disturbs no light load.
        if options.wants("scans"):
            [phase] = self._offer(peak, {BESIDE_SCANS: LIGHT_PERCENT}, SCANS)
            figures.add(SCANNED, {"answered": len(phase.scans.latencies_s), "failed": phase.scans.errors}, name)
        if options.wants("rates"):
            for percent in PERCENTS[:-1]:
                self._offer(peak, {at(percent): percent})
        if options.wants("overload"):
            _, after = self._offer(peak, {at(OVERLOAD_PERCENT): OVERLOAD_PERCENT, AFTER_OVERLOAD: RECOVERY_PERCENT})
            figures.add(RECOVERY, {SECONDS: summary.recovery_s(after)}, name)
        figures.add(MEMORY, {RESIDENT_MIB: procfs.peak_resident_bytes(self.nodes.nodes[0].process.pid) / 2**20}, name)

    def _sample(self, what: str, seconds: int) -> Sample:
        before, started, own_cpu_s = self.nodes.usage(), time.monotonic(), time.process_time()
        tally = self.generator.closed_loop(seconds, self.run.options.in_flight)
        elapsed_s, own_cpu_s, after = time.monotonic() - started, time.process_time() - own_cpu_s, self.nodes.usage()
        # A cold JVM can miss a timeout, but a statement that always fails would raise the peak.
        if tally.errors * 100 >= tally.offered:
            raise BenchmarkError(f"{tally.errors:,} of {tally.offered:,} requests have failed in the closed loop")
        latencies_s, cpu_s = sorted(tally.latencies_s), max(after.cpu_s - before.cpu_s, 1 / procfs.TICKS_PER_S)
        sample = Sample(
            ops_per_s=len(latencies_s) / elapsed_s,
            p50_ms=summary.percentile_ms(latencies_s, 50) or 0,
            p99_ms=summary.percentile_ms(latencies_s, 99) or 0,
            cpu_us_per_op=cpu_s / len(latencies_s) * 1e6,
            resident_mib=after.resident_bytes / 2**20,
            rows_per_op=0,
            jit_share=(after.jit_cpu_s - before.jit_cpu_s) / cpu_s,
            client_utilization=own_cpu_s / elapsed_s,
        )
        progress(
            f"{self.server.name}: {what}: {number(sample.ops_per_s)} ops/s, JIT {sample.jit_share:.0%},"
            f" generator {sample.client_utilization:.0%} of a CPU"
        )
        return sample

    def _offer(self, peak: float, percents: Mapping[str, int], scans: int = 0) -> list[Phase]:
        """`percents` has the rows of the report whose rates follow each other without a pause."""
        options, rates = self.run.options, [peak * percent / 100 for percent in percents.values()]
        for _ in range(1 if options.quick else ATTEMPTS):
            self.nodes.wait_until_idle()
            progress(f"{self.server.name}: {', then '.join(percents)}")
            phases = self.generator.open_loop(options.duration, rates, scans)
            rows = {row: summary.summarize(phase, peak) for row, phase in zip(percents, phases, strict=True)}
            problems = {row: problem for row, each in rows.items() if (problem := summary.lag_problem(each))}
            if not problems:
                break
            progress(f"{self.server.name}: {'; '.join(problems.values())}")
        for row, figures in rows.items():
            self.run.figures.add(row, figures, self.server.name)
        for row, problem in problems.items():
            self._void(row, problem)
        return phases

    def _void(self, row: str, reason: str) -> None:
        text = f"{self.server.name}, `{row}` is void: {reason}. Repeat the run on an idle machine."
        if self.run.options.quick:
            self.run.figures.note(text)
        else:
            self.run.errors.append(text)


def measure_server(run: Run[OpenLoopOptions], server: Server) -> None:
    options, is_jvm = run.options, not isinstance(server, Messina)
    progress(f"{server.name}: starting and loading")
    with cluster.start(server, options, options.all_cpus if is_jvm else ()) as nodes:
        workload.load(nodes, options.rows, options.partitions)
        Admin(nodes, options.api_port).flush()
        if is_jvm:
            nodes.pin_jvms()
            # The compiler threads now share the generator's CPU, and must not make it lag.
            procfs.set_jit_idle_priority(nodes.nodes[0].process.pid)
        with workload.connect(nodes, options.rows, options.partitions) as generator:
            bench = Bench(run, server, nodes, generator)
            try:
                bench.measure(bench.find_peak())
            except BenchmarkError:
                nodes.check_alive()  # The log of a server that has exited says more.
                raise


def measure(run: Run[OpenLoopOptions]) -> None:
    run.details["date"] = time.strftime("%Y-%m-%d", time.gmtime())
    for server in run.servers():
        with run.attempt(server.name):
            measure_server(run, server)


CASES = ["rates", "scans", "overload"]

# The other benchmarks have long timeouts, but a server decides by these what to shed.
BENCHMARK = Benchmark(
    "open-loop",
    DESCRIPTION,
    OpenLoopOptions,
    [Step(CASES, measure)],
    GOALS,
    needs_latte=False,
    messina_overrides={f"{kind}-request-timeout-in-ms": None for kind in ("read", "range", "write", "counter-write")},
    compared=CASES,
    cassandra_overrides={
        "read_request_timeout": "5s",
        "range_request_timeout": "10s",
        "write_request_timeout": "2s",
        "counter_write_request_timeout": "5s",
        "native_transport_timeout": "12s",
    },
)
