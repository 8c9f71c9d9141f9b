"""The plots of the page: what they show, their Markdown, and the call that draws them."""

import json
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from harness.cargo import ROOT
from harness.process import run
from versus import install
from versus.report import number, times

from performance import plan
from performance.figures import CPU, SERVERS, Figures

DRAW_TIMEOUT_S = 300


@dataclass(frozen=True)
class Point:
    value: float
    label: str


@dataclass(frozen=True)
class Chart:
    # Beside the page.
    file: str
    title: str
    workloads: Sequence[str]
    # By server, with one bar for each workload.
    bars: Mapping[str, Sequence[Point]]

    def markdown(self) -> str:
        """The alternative text has every figure."""
        sentences = [
            f"{server}: "
            + "; ".join(
                f"{workload} {bar.label}"
                for workload, bar in zip(self.workloads, bars, strict=True)
            )
            + "."
            for server, bars in self.bars.items()
        ]
        return f"![Bar chart. {self.title}. {' '.join(sentences)}]({self.file})"


@dataclass(frozen=True)
class LineChart:
    # Beside the page.
    file: str
    title: str
    x_title: str
    # By server, and then by a percentage on the horizontal axis.
    lines: Mapping[str, Mapping[int, Point]]
    is_logarithmic: bool

    def markdown(self) -> str:
        """The alternative text has every figure."""
        sentences = [
            f"{server}: " + "; ".join(f"{point.label} at {x} %" for x, point in points.items()) + "."
            for server, points in self.lines.items()
        ]
        return f"![Line chart. {self.title}. {' '.join(sentences)}]({self.file})"


def headline(figures: Figures, release: str | None) -> Chart:
    ratios: dict[str, list[float]] = defaultdict(list)
    for workload in plan.HEADLINE:
        messina, cassandra = figures.compared("one-node", workload, CPU)
        ratios["Messina"].append(cassandra / messina)
        if release:
            ratios[f"Messina {release}"].append(cassandra / figures.beside_baseline("one-node", workload)[1])
    return Chart(
        "performance-cpu.svg",
        "Cassandra's CPU time for an operation, divided by Messina's",
        plan.HEADLINE,
        {name: [Point(each, times(each)) for each in values] for name, values in ratios.items()},
    )


def ycsb(figures: Figures) -> Chart:
    bars: dict[str, list[Point]] = {server: [] for server in SERVERS}
    for workload in plan.YCSB:
        for server, cpu in zip(SERVERS, figures.compared("one-node", workload, CPU), strict=True):
            bars[server].append(Point(1e6 / cpu, number(1e6 / cpu)))
    title = "YCSB operations for each second of the server's CPU time"
    return Chart("performance-ycsb.svg", title, plan.YCSB, bars)


def draw(charts: Sequence[Chart | LineChart], directory: Path) -> None:
    document = json.dumps([asdict(each) for each in charts])
    command = [str(install.matplotlib()), "-m", "performance.plot", str(directory), document]
    run("the plots", command, ROOT / "benches", DRAW_TIMEOUT_S)
