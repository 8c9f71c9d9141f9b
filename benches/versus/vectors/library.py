"""Runs FAISS on the rows and queries of the servers. It is a library, so it pays for no protocol and no storage."""

import json
import operator
import tempfile
from dataclasses import asdict
from pathlib import Path

from harness.process import progress, run

from versus import install
from versus.options import Options
from versus.vectors.data import DIMENSION, SCRIPTS, TIMEOUT_S, Data
from versus.vectors.measure import EQUAL_RECALL, LIMIT, Point, Results

NAME = "FAISS"
VERSION = "1.16.1"
OPERATORS = {"=": operator.eq, "<=": operator.le}


def python() -> Path:
    return install.python(f"faiss-{VERSION}", f"faiss-cpu=={VERSION}")


def passes(condition: str, categories: list[int]) -> list[bool]:
    """For each row, whether the condition of a `Truth` holds."""
    if not condition:
        return [True] * len(categories)
    _, symbol, value = condition.split()
    return [OPERATORS[symbol](category, int(value)) for category in categories]


def measure(data: Data, options: Options) -> Results:
    progress(f"{NAME}: building and searching")
    request = {
        "dimension": DIMENSION,
        "queries": data.queries,
        "limit": LIMIT,
        "recall": EQUAL_RECALL,
        "seconds": options.duration / 4,
        "truths": [asdict(truth) | {"passes": passes(truth.condition, data.categories)} for truth in data.truths],
    }
    with tempfile.TemporaryDirectory(prefix="messina-versus-") as name:
        files = [Path(name, file) for file in ("vectors", "request", "results")]
        files[0].write_bytes(data.vectors)
        files[1].write_text(json.dumps(request))
        taskset = ["taskset", "--cpu-list", str(options.cpu_of(0))]
        run(NAME, [*taskset, python(), SCRIPTS / "hnsw.py", *files], Path(name), TIMEOUT_S)
        results = json.loads(files[2].read_text())
    return Results(results["insert_cpu_us"], [Point(**point) for point in results["points"]])
