"""The tables of the page that show workloads of latte."""

from collections.abc import Iterable, Sequence

from harness import markdown
from versus.report import CROSSED, number, times
from versus.results import METRICS

from performance import plan
from performance.figures import CPU, SERVERS, THROUGHPUT, Figures, figure, ratio

TIMES = "Cassandra / Messina"
# The metrics of the tables that have a row for each server, and their headings.
DETAILS = {CPU: "CPU, µs", THROUGHPUT: "ops/s", "p50_ms": "p50, ms", "p99_ms": "p99, ms"}
NODES = {"one-node": "1", "three-nodes": "3"}
DRIVERS = {"aware-driver": "Messina, aware driver", "unaware-driver": "Messina, unaware driver"}


def compared(figures: Figures, name: str, workloads: Iterable[str]) -> str:
    rows = []
    for workload in workloads:
        is_steady = all(each["steady"] for each in figures.comparison(name, workload))
        cpu, throughput = (figures.compared(name, workload, each) for each in (CPU, THROUGHPUT))
        title = marked(f"`{workload}`", is_steady=is_steady)
        rows.append([title, *map(number, cpu), times(cpu[1] / cpu[0]), *map(number, throughput)])
    return markdown.table(_heading(SERVERS, TIMES), rows)


def strong(figures: Figures) -> str:
    rows = []
    for workload in plan.STRONG:
        cpu, throughput = (figures.strong(workload, each) for each in (CPU, THROUGHPUT))
        title = marked(f"`{workload}`", is_steady=figures.is_strong_steady(workload))
        rows.append([title, *map(number, cpu), f"{ratio(cpu):.2f}", *map(number, throughput)])
    return markdown.table(_heading(["Strong", "Eventual"], "Strong / eventual"), rows)


def baseline(figures: Figures, release: str) -> str:
    rows = []
    for name, workloads in plan.BASELINE_WORKLOADS.items():
        for workload in workloads:
            cpu = figures.beside_baseline(name, workload)
            title = marked(f"`{workload}`", is_steady=figures.is_baseline_steady(name, workload))
            rows.append([title, NODES[name], *map(number, cpu), f"{ratio(cpu):.2f}"])
    heading = ["Workload", "Nodes", "This build, CPU µs", f"{release}, CPU µs", f"This build / {release}"]
    return markdown.table(heading, rows)


def few_in_flight(figures: Figures) -> str:
    rows = []
    for name, nodes in NODES.items():
        for workload in plan.FEW_IN_FLIGHT:
            messina, cassandra = figures.compared(name, workload, CPU)
            for server in SERVERS:
                cheaper = times(cassandra / messina) if server == "Messina" else ""
                cells = _details(figures, name, workload, server)
                rows.append([f"`{workload}`", nodes, *cells, cheaper])
    return markdown.table(["Workload", "Nodes", "Server", *DETAILS.values(), f"CPU, {TIMES}"], rows)


def drivers(figures: Figures) -> str:
    rows = []
    for workload in "rows-write", "rows-read", *plan.FEW_IN_FLIGHT:
        _, cassandra = figures.compared("one-node", workload, CPU)
        for name, server in DRIVERS.items():
            values = {each: figures.cell(name, METRICS[each], workload) for each in DETAILS}
            rows.append(
                [
                    f"`{workload}`",
                    marked(server, is_steady=figures.is_steady_alone(name, workload)),
                    *map(number, values.values()),
                    times(cassandra / values[CPU]),
                    f"{figures.cell(name, CROSSED, workload):.0f}",
                ]
            )
        rows.append(
            [f"`{workload}`", *_details(figures, "one-node", workload, "Cassandra"), "", ""]
        )
    heading = ["Workload", "Server", *DETAILS.values(), f"CPU, {TIMES}", "Crossed shards, %"]
    return markdown.table(heading, rows)


def _details(figures: Figures, name: str, workload: str, server: str) -> list[str]:
    measurement = figures.comparison(name, workload)[SERVERS.index(server)]
    cells = [number(figure(measurement, metric)) for metric in DETAILS]
    return [marked(server, is_steady=measurement["steady"]), *cells]


def _heading(columns: Sequence[str], ratio_title: str) -> list[str]:
    cpu, throughput = ([f"{each}, {unit}" for each in columns] for unit in ("CPU µs", "ops/s"))
    return ["Workload", *cpu, ratio_title, *throughput]


def marked(title: str, *, is_steady: bool) -> str:
    return title if is_steady else f"{title} †"
