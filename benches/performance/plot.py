"""Draws a JSON list of `charts.Chart` into a directory. Runs in matplotlib's venv."""

import json
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import matplotlib
from matplotlib.figure import Figure

COLORS = {"Messina": "#0072b2", "Cassandra": "#e69f00"}
RELEASE_COLOR = "#b0b0b0"
# The part of a workload's row that its bars fill.
BARS_HEIGHT = 0.8
# Text stays text, which keeps a file small, and equal figures give equal files.
SETTINGS = {"svg.fonttype": "none", "svg.hashsalt": "messina"}


def draw(chart: Mapping[str, Any], directory: Path) -> None:
    workloads, servers = chart["workloads"], chart["bars"]
    # An opaque background keeps the text readable in a dark theme.
    figure = Figure(figsize=(7.5, 4), layout="constrained", facecolor="white")
    axes = figure.subplots()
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
    figure.legend(loc="outside lower center", ncols=len(servers), frameon=False)
    with matplotlib.rc_context(SETTINGS):
        figure.savefig(directory / chart["file"], metadata={"Date": None, "Creator": None})


if __name__ == "__main__":
    for each in json.loads(sys.argv[2]):
        draw(each, Path(sys.argv[1]))
