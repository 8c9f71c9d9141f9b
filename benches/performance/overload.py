"""The section on overload, which can be measured and written without the rest of the page."""

from collections.abc import Iterator, Mapping

from harness import markdown
from versus.figures import P99_MS, RATE, SECONDS
from versus.open_loop import generator, summary, workload
from versus.open_loop import plan as open_loop
from versus.open_loop.summary import (
    ERRORS,
    LATE,
    OFFERED,
    P50_MS,
    UNSENT,
    USEFUL,
    USEFUL_PERCENT,
)
from versus.report import number

from performance.charts import LineChart, Point
from performance.figures import SERVERS, Figures
from performance.plan import OPEN_LOOP

HEADING = "## Overload"
COLUMNS = {
    OFFERED: "Offered/s",
    USEFUL: "Useful/s",
    LATE: "Late/s",
    ERRORS: "Errors/s",
    UNSENT: "Unsent/s",
    P50_MS: "p50, ms",
    P99_MS: "p99, ms",
}


def plots(figures: Figures) -> list[LineChart]:
    def plot(file: str, title: str, metric: str, *, is_logarithmic: bool) -> LineChart:
        lines = {}
        for server in SERVERS:
            values = {each: figures.open_loop(server, open_loop.at(each))[metric] for each in open_loop.PERCENTS}
            lines[server] = {each: Point(value, _cell(value)) for each, value in values.items() if value is not None}
        return LineChart(file, title, "Offered load, % of the server's own peak", lines, is_logarithmic)

    useful = "Useful throughput, % of the server's own peak; higher is better"
    return [
        plot("performance-useful.svg", useful, USEFUL_PERCENT, is_logarithmic=False),
        plot("performance-p99.svg", "p99 latency, ms; lower is better", P99_MS, is_logarithmic=True),
    ]


def values(figures: Figures) -> dict[str, object]:
    """For the section's placeholders in the template."""
    options = figures.document(OPEN_LOOP["Cassandra"])["options"]
    useful, p99 = plots(figures)
    return {
        "overload_mix": workload.MIX,
        "overload_rows": f"{options['rows']:,}",
        "overload_partitions": f"{options['partitions']:,}",
        "overload_memory": f"{figures.document(OPEN_LOOP['Messina'])['options']['memory']:,}",
        "overload_connections": workload.CONNECTIONS,
        "overload_in_flight": options["in_flight"],
        "overload_warmup": options["max_warmup"],
        "overload_seconds": options["duration"],
        "overload_peaks": " and ".join(_peak(figures, server) for server in SERVERS),
        "tick_ms": f"{generator.TICK_S * 1e3:g}",
        "useful_s": summary.USEFUL_S,
        "lag_ms": summary.LAG_MAX_MS,
        "lag_percent": f"{summary.LAG_SHARE_MAX * 100:g}",
        "useful_chart": useful.markdown(),
        "p99_chart": p99.markdown(),
        "overload_rates": _table(figures, {open_loop.at(each): open_loop.at(each) for each in open_loop.PERCENTS}),
        "scans": open_loop.SCANS,
        "scan_connections": workload.SCAN_CONNECTIONS,
        "beside_scans": _table(figures, {open_loop.BESIDE_SCANS: open_loop.at(open_loop.LIGHT_PERCENT)}),
        "overload_percent": open_loop.OVERLOAD_PERCENT,
        "after_overload": _table(figures, {open_loop.AFTER_OVERLOAD: open_loop.at(open_loop.RECOVERY_PERCENT)}),
        "tally_ms": f"{generator.TALLY_S * 1e3:g}",
        "recovered_ms": f"{summary.RECOVERED_S * 1e3:g}",
        "recoveries": ", and ".join(_recoveries(figures, options["duration"])),
    }


def _cell(value: float | None) -> str:
    return "-" if value is None else number(value) if value else "0"


def _peak(figures: Figures, server: str) -> str:
    row = figures.open_loop_row(server, open_loop.PEAK)
    return f"{number(row['figures'][RATE])} requests a second for {server}" + ("" if row["steady"] else " †")


def _table(figures: Figures, labels: Mapping[str, str]) -> str:
    return markdown.table(
        ["Load", "Server", *COLUMNS.values()],
        (
            [label, server, *(_cell(figures.open_loop(server, case)[metric]) for metric in COLUMNS)]
            for case, label in labels.items()
            for server in SERVERS
        ),
    )


def _recoveries(figures: Figures, duration: int) -> Iterator[str]:
    for server in SERVERS:
        seconds = figures.open_loop(server, open_loop.RECOVERY)[SECONDS]
        yield f"{server} took " + (f"more than {duration} s" if seconds is None else f"{seconds:g} s")
