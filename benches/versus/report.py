"""The comparison as Markdown and as JSON, with what a reader must know to judge it."""

import json
import math
from collections.abc import Mapping
from dataclasses import asdict, dataclass

from harness import markdown

from versus import warmup
from versus.options import Options
from versus.results import METRICS, Comparison, Measurement
from versus.workloads import WORKLOADS

CLIENT_UTILIZATION_MAX = 0.9
BACKGROUND_UTILIZATION_MAX = 0.2
ROWS_TOLERANCE = 0.05
TRIAL = "A trial run (--quick): the servers are cold. Do not quote these figures."
CROSSED = "crossed shards, at least"
MORE_MEMORY = "raise --memory to read them all from the memtable"


def number(value: float) -> str:
    """Three significant digits, without an exponent."""
    decimals = 2 - math.floor(math.log10(value)) if value > 0 else 0
    return f"{round(value, decimals):,.{max(decimals, 0)}f}"


def times(ratio: float) -> str:
    """Two significant digits, rounded down so that it never claims more than was measured."""
    decimals = max(1 - math.floor(math.log10(ratio)), 0)
    # The inner rounding keeps an error of the division from costing a whole digit.
    return f"{math.floor(round(ratio * 10**decimals, 6)) / 10**decimals:.{decimals}f} times"


@dataclass(frozen=True)
class Report:
    options: Options
    hardware: str
    versions: list[str]
    # The most that other programs used of the chosen CPUs, just before a server started.
    background_utilization: float
    comparisons: list[Comparison]

    def setup(self) -> str:
        options = self.options
        nodes = "One node" if options.nodes == 1 else "Three nodes, RF 3, QUORUM,"
        cpus = ", ".join(map(str, options.server_cpus))
        driver = "knows neither shards nor tablets" if options.unaware_driver else "knows them"
        shards = f" Messina has {options.shards} shards, and the driver {driver}."
        return (
            f"{nodes} on CPU {cpus}, {options.memory} MiB per node, commit log {options.sync},"
            f" {options.in_flight} requests in flight for {options.duration} s."
            + (shards if options.shards > 1 else "")
        )

    def by_server(self) -> dict[str, dict[str, Measurement]]:
        """Each server's measurements by workload, with Messina's first."""
        results: dict[str, dict[str, Measurement]] = {}
        for each in self.comparisons:
            for server, measurement in each.by_server().items():
                results.setdefault(server, {})[each.workload] = measurement
        return results

    def caveats(self) -> list[str]:
        options, notes = self.options, []
        if options.quick:
            notes.append(TRIAL)
        if self.background_utilization > BACKGROUND_UTILIZATION_MAX:
            percent = self.background_utilization * 100
            notes.append(f"Other programs used {percent:.0f} % of the CPUs; repeat when idle.")
        for server, results in self.by_server().items():
            if cold := [name for name, result in results.items() if not result.steady]:
                effect = " A cold JVM flatters Messina." if server == "Cassandra" else ""
                notes.append(
                    f"† {server} was not steady after {options.max_warmup // options.window}"
                    f" windows of warm-up in {', '.join(cold)}.{effect}"
                )
            if flushed := [name for name, result in results.items() if result.left_memtable]:
                notes.append(f"{server} flushed rows of {', '.join(flushed)}; {MORE_MEMORY}.")
            if limited := [
                name
                for name, result in results.items()
                if result.sample.client_utilization > CLIENT_UTILIZATION_MAX
            ]:
                notes.append(
                    f"latte's CPU, not {server}, limited throughput and latency in"
                    f" {', '.join(limited)}."
                )
        if len(set(options.server_cpus)) < options.nodes:
            jit = max(each.cassandra.sample.jit_share for each in self.comparisons) * 100
            notes.append(
                "Three JVMs on a shared CPU flatter Messina in every column but memory: each"
                f" compiles the same code (up to {jit:.0f} % of the measured CPU time), and"
                " their threads and garbage collectors delay each other."
            )
        for each in self.comparisons:
            workload = WORKLOADS[each.workload]
            if (crossed := each.messina.crossed_share) is not None:
                notes.append(f"At least {crossed * 100:.0f} % of {each.workload} crossed shards.")
            if workload.in_flight and not workload.contended:
                notes.append(f"{each.workload} has {workload.in_flight} requests in flight.")
            if workload.contended:
                messina, cassandra = each.pair("timeouts")
                notes.append(
                    f"{each.workload} has {workload.in_flight} requests in flight and counts"
                    f" applied writes. Timeouts and unknown outcomes, with a contention timeout of"
                    f" {options.cas_timeout} ms: Messina {messina:,}, Cassandra {cassandra:,}."
                )
            messina, cassandra = each.pair("rows_per_op")
            if not math.isclose(messina, cassandra, rel_tol=ROWS_TOLERANCE):
                notes.append(
                    f"{each.workload} is not comparable: an operation returned {number(messina)}"
                    f" rows from Messina and {number(cassandra)} from Cassandra."
                )
        return notes

    def to_markdown(self) -> str:
        heading = ["Messina / Cassandra (ratio)", *METRICS.values()]
        parts = [
            f"{self.setup()}\n{', '.join(self.versions)}; {self.hardware}.",
            cpu_table(self.by_server()),
            markdown.table(heading, map(_row, self.comparisons)),
            "\n".join(f"- {note}" for note in self.caveats()),
        ]
        return "\n\n".join(filter(None, parts)) + "\n"

    def to_json(self) -> str:
        document = asdict(self)
        for entry, comparison in zip(document["comparisons"], self.comparisons, strict=True):
            entry["ratios"] = {metric: comparison.ratio(metric) for metric in METRICS}
        document.update(setup=self.setup(), steady_when=warmup.RULE, caveats=self.caveats())
        return json.dumps(document, indent=2, ensure_ascii=False, default=str) + "\n"


def cpu_table(servers: Mapping[str, Mapping[str, Measurement]]) -> str:
    """The CPU time of each server, and how many times the first one's the others take."""
    (first, own), *others = servers.items()
    heading = ["CPU without JIT, µs/op", *servers, *(f"{name} / {first}" for name, _ in others)]
    rows = []
    for workload, measurement in own.items():
        cpu = measurement.sample.cpu_us_without_jit
        theirs = [
            results[workload].sample.cpu_us_without_jit if workload in results else None
            for _, results in others
        ]
        figures = [number(each) if each else "" for each in theirs]
        ratios = [f"{each / cpu:.2f}" if each else "" for each in theirs]
        rows.append([workload, number(cpu), *figures, *ratios])
    return markdown.table(heading, rows)


def single_table(measurements: Mapping[str, Measurement]) -> str:
    """The figures of one server, by workload."""
    has_shards = any(each.crossed_share is not None for each in measurements.values())
    rows = [
        [
            name + ("" if each.steady else " †"),
            *(number(getattr(each.sample, metric)) for metric in METRICS),
            f"{each.sample.timeouts:,}",
            f"{each.sample.client_utilization:.0%}",
            *([f"{each.crossed_share:.0%}"] if has_shards else []),
        ]
        for name, each in measurements.items()
    ]
    heading = ["† not steady", *METRICS.values(), "timeouts", "client CPU"]
    table = markdown.table([*heading, *([CROSSED] if has_shards else [])], rows)
    if flushed := [name for name, each in measurements.items() if each.left_memtable]:
        table += f"\n\nRows of {', '.join(flushed)} were flushed; {MORE_MEMORY}."
    return table


def _row(comparison: Comparison) -> list[str]:
    steady = comparison.messina.steady and comparison.cassandra.steady
    cells = [comparison.workload + ("" if steady else " †")]
    for metric in METRICS:
        messina, cassandra = map(number, comparison.pair(metric))
        cells.append(f"{messina} / {cassandra} ({comparison.ratio(metric):.2f})")
    return cells
