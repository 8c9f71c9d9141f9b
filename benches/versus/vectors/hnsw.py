"""Measures FAISS's HNSW index on one thread. Runs where faiss is.

Usage: hnsw.py VECTORS REQUEST RESULTS. The first is the file of `prepare.py`, and the others are JSON; see `library.py`.
"""

import json
import math
import sys
import time
from pathlib import Path
from typing import Any

import faiss
import numpy as np

# The defaults of Cassandra's graph.
CONNECTIONS, CONSTRUCTION_WIDTH = 16, 100
# It bounds the time for a filter with which the graph never reaches the recall.
WIDTH_MAX = 1 << 14
# The width that just reaches the recall is found to within this share.
WIDTH_PRECISION = 0.05


class Searches:
    """All queries of one filter. They are passed in one call, so that Python's time does not count."""

    def __init__(self, index: Any, queries: Any, truth: Any, passes: Any, limit: int) -> None:
        self.index, self.truth, self.limit = index, truth, limit
        self.queries = queries[: len(truth["nearest"])]
        # The selector does not own its bitmap.
        self.bitmap = np.packbits(passes, bitorder="little")
        self.selector = faiss.IDSelectorBitmap(self.bitmap) if truth["condition"] else None

    def point(self, width: int | None, seconds: float = 0) -> dict[str, Any]:
        """Without a width it scans the rows that pass the filter."""
        if width is None:
            index, parameters = faiss.downcast_index(self.index.storage), faiss.SearchParameters(sel=self.selector)
        else:
            index, parameters = self.index, faiss.SearchParametersHNSW(efSearch=width, sel=self.selector)
        count, cpu_s, started = 0, time.process_time(), time.monotonic()
        while count == 0 or time.monotonic() < started + seconds:
            _, found = index.search(self.queries, self.limit, params=parameters)
            count += len(self.queries)
        cpu_s, elapsed_s = time.process_time() - cpu_s, time.monotonic() - started
        nearest = self.truth["nearest"]
        hits = sum(len({*ids} & {*true}) for ids, true in zip(found.tolist(), nearest, strict=True))
        wanted = sum(min(self.limit, len(true)) for true in nearest)
        return {
            "setting": "scan" if width is None else f"efSearch {width}",
            "share": self.truth["share"],
            "recall": hits / wanted if wanted else 1.0,
            "cpu_us": cpu_s * 1e6 / count,
            "per_s": count / elapsed_s,
            "condition": self.truth["condition"],
        }

    def narrowest(self, recall: float, cpu_us_max: float) -> int:
        """The least width that reaches the recall, or else the first that costs too much."""
        short, enough = self.limit - 1, self.limit
        while (point := self.point(enough))["recall"] < recall:
            if enough == WIDTH_MAX or point["cpu_us"] > cpu_us_max:
                return enough
            short, enough = enough, min(2 * enough, WIDTH_MAX)
        while enough - short > max(1, enough * WIDTH_PRECISION):
            middle = (short + enough) // 2
            short, enough = (middle, enough) if self.point(middle)["recall"] < recall else (short, middle)
        return enough


def main(vectors_file: Path, request_file: Path, results_file: Path) -> None:
    request = json.loads(request_file.read_text())
    vectors = np.fromfile(vectors_file, ">f4").astype(np.float32).reshape(-1, request["dimension"])
    queries, rows = np.split(vectors, [request["queries"]])
    faiss.omp_set_num_threads(1)
    # The vectors have unit length, so this orders them as the cosine does.
    index = faiss.IndexHNSWFlat(request["dimension"], CONNECTIONS, faiss.METRIC_INNER_PRODUCT)
    index.hnsw.efConstruction = CONSTRUCTION_WIDTH
    cpu_s = time.process_time()
    index.add(rows)
    insert_cpu_us = (time.process_time() - cpu_s) * 1e6 / len(rows)

    points = []
    for truth in request["truths"]:
        searches = Searches(index, queries, truth, np.array(truth["passes"]), request["limit"])
        scans = [searches.point(None, request["seconds"])] if truth["condition"] else []
        points += scans
        width = searches.narrowest(request["recall"], scans[0]["cpu_us"] if scans else math.inf)
        # The plot has a curve of the searches without a filter.
        widths = [width] if truth["condition"] else sorted({max(width // 2, request["limit"]), width, 2 * width})
        points += [searches.point(each, request["seconds"]) for each in widths]
    results_file.write_text(json.dumps({"insert_cpu_us": insert_cpu_us, "points": points}))


if __name__ == "__main__":
    main(*map(Path, sys.argv[1:]))
