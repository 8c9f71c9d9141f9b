"""Draws a JSON list of `charts.Chart` and `charts.LineChart` into a directory. Runs in matplotlib's venv."""

import json
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import matplotlib
from matplotlib.axes import Axes
from matplotlib.figure import Figure
from matplotlib.ticker import FuncFormatter, NullFormatter

COLORS = {"Messina": "#0072b2", "Cassandra": "#e69f00"}
MARKERS = {"Messina": "o", "Cassandra": "s"}
RELEASE_COLOR = "#b0b0b0"
# The part of a workload's row that its bars fill.
BARS_HEIGHT = 0.8
# Text stays text, which keeps a file small, and equal figures give equal files.
SETTINGS = {"svg.fonttype": "none", "svg.hashsalt": "messina"}


def draw(chart: Mapping[str, Any], directory: Path) -> None:
    # An opaque background keeps the text readable in a dark theme.
    figure = Figure(figsize=(7.5, 4), layout="constrained", facecolor="white")
    axes = figure.subplots()
    (draw_lines if "lines" in chart else draw_bars)(chart, axes)
    servers = chart.get("lines") or chart["bars"]
    figure.legend(loc="outside lower center", ncols=len(servers), frameon=False)
    with matplotlib.rc_context(SETTINGS):
        figure.savefig(directory / chart["file"], metadata={"Date": None, "Creator": None})


def draw_bars(chart: Mapping[str, Any], axes: Axes) -> None:
    workloads, servers = chart["workloads"], chart["bars"]
    height = BARS_HEIGHT / len(servers)
    for index, (server, bars) in enumerate(servers.items()):
        offset = (index + 0.5) * height - BARS_HEIGHT / 2
        positions = [row + offset for row in range(len(workloads))]
        color = COLORS.get(server, RELEASE_COLOR)
        drawn = axes.barh(
            positions, [bar["value"] for bar in bars], height, color=color, label=server
        )
        axes.bar_label(drawn, [bar["label"] for bar in bars], padding=3, fontsize=9)
    axes.set_yticks(range(len(workloads)), workloads)
    axes.invert_yaxis()
    axes.set_xticks([])
    axes.margins(x=0.14, y=0.02)
    axes.spines[["top", "right", "bottom"]].set_visible(False)
    axes.set_title(f"{chart['title']}; higher is better", loc="left", fontsize=10)


def draw_lines(chart: Mapping[str, Any], axes: Axes) -> None:
    for server, points in chart["lines"].items():
        values = [point["value"] for point in points.values()]
        axes.plot([*map(int, points)], values, marker=MARKERS[server], color=COLORS[server], label=server)
    if chart["is_logarithmic"]:
        axes.set_yscale("log")
        axes.yaxis.set_minor_formatter(NullFormatter())
    else:
        axes.set_ylim(bottom=0)
    axes.yaxis.set_major_formatter(FuncFormatter(lambda value, _: f"{value:,g}"))
    axes.set_xticks(sorted({int(x) for points in chart["lines"].values() for x in points}))
    axes.set_xlabel(chart["x_title"])
    axes.grid(color="#e0e0e0")
    axes.spines[["top", "right"]].set_visible(False)
    axes.set_title(chart["title"], loc="left", fontsize=10)


if __name__ == "__main__":
    for each in json.loads(sys.argv[2]):
        draw(each, Path(sys.argv[1]))
