"""Draws `results.json` as `plot.svg` and `plot.png` beside it. Runs in matplotlib's venv."""

import json
import sys
import textwrap
from pathlib import Path

from matplotlib.figure import Figure
from matplotlib.patches import Patch

from versus.report import number
from versus.results import METRICS

COLORS = {"messina": "#0072b2", "cassandra": "#e69f00"}
BAR_HEIGHT = 0.38
NOT_STEADY = "///"


def draw(path: Path) -> None:
    results = json.loads(path.read_text())
    comparisons = results["comparisons"]
    rows = range(len(comparisons))
    notes = [f"{', '.join(results['versions'])}; {results['hardware']}.", *results["caveats"]]
    footer = [line for note in notes for line in textwrap.wrap(note, 190)]
    height = 1.8 + 0.7 * len(comparisons) + 0.16 * len(footer)
    figure = Figure(figsize=(14, height), layout="constrained")
    figure.suptitle(results["setup"], x=0.01, ha="left")
    figure.supxlabel("\n".join(footer), x=0.01, ha="left", fontsize=9)

    panels = figure.subplots(1, len(METRICS), sharey=True)
    for axes, (metric, title) in zip(panels, METRICS.items(), strict=True):
        for offset, (server, color) in zip((-0.5, 0.5), COLORS.items(), strict=True):
            values = [each[server]["sample"][metric] for each in comparisons]
            hatches = ["" if each[server]["steady"] else NOT_STEADY for each in comparisons]
            labels = [number(value) for value in values]
            if server == "messina":
                for row, each in enumerate(comparisons):
                    labels[row] += f" ({each['ratios'][metric]:.2f}×)"
            positions = [row + offset * BAR_HEIGHT for row in rows]
            bars = axes.barh(positions, values, BAR_HEIGHT, color=color, hatch=hatches)
            axes.bar_label(bars, labels, padding=3, fontsize=8)
        better = "higher" if metric == "ops_per_s" else "lower"
        axes.set_title(f"{title}\n{better} is better", fontsize=10, loc="left")
        axes.margins(x=0.7)  # for the labels
        axes.set_xticks([])
        axes.spines[["top", "right", "bottom"]].set_visible(False)
    panels[0].set_yticks(rows, [each["workload"] for each in comparisons])
    panels[0].invert_yaxis()

    legend = [Patch(color=color, label=server.title()) for server, color in COLORS.items()]
    legend.append(Patch(facecolor="white", hatch=NOT_STEADY, label="not steady"))
    figure.legend(handles=legend, loc="upper right", ncols=3, frameon=False)
    for name in "plot.svg", "plot.png":
        figure.savefig(path.with_name(name))


if __name__ == "__main__":
    draw(Path(sys.argv[1]))
