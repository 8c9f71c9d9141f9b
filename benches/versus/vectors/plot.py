"""Draws recall against throughput from `vectors.json`, as `vectors.png`. Runs where matplotlib is."""

import json
import sys
from pathlib import Path

from matplotlib.figure import Figure

COLORS = {"Messina": "#0072b2", "Cassandra": "#e69f00", "FAISS": "#009e73"}


def draw(path: Path) -> None:
    document = json.loads(path.read_text())
    figure = Figure(figsize=(8, 4.5), layout="constrained")
    axes = figure.subplots()
    for server, results in document["results"].items():
        unfiltered = [point for point in results["points"] if point["share"] == 1]
        points = sorted(unfiltered, key=lambda point: point["recall"])
        places = [(point["recall"], 1e6 / point["cpu_us"]) for point in points]
        axes.plot(*zip(*places, strict=True), "o-", color=COLORS[server], label=server)
        for point, place in zip(points, places, strict=True):
            axes.annotate(point["setting"], place, (3, 6), textcoords="offset points", fontsize=8)
    axes.set_title(f"Vector search in {document['rows']:,} embeddings", loc="left")
    axes.set(xlabel="recall@10", ylabel="searches per second of server CPU")
    axes.margins(0.12)
    axes.set_ylim(bottom=0)
    axes.spines[["top", "right"]].set_visible(False)
    axes.legend(frameon=False)
    figure.savefig(path.with_suffix(".png"))


if __name__ == "__main__":
    draw(Path(sys.argv[1]))
