"""Turns embeddings into rows, queries and their true neighbours. Runs where numpy is.

Usage: prepare.py DIRECTORY ROWS. Writes `ROWS.bin`, the vectors of the queries and then of the rows
as CQL has them, and `ROWS.json`.
"""

import json
import sys
from pathlib import Path

import numpy as np

QUERIES = 1_000
LIMIT = 10
# Of the rows, for filters by one lexical category.
SHARES = (0.001, 0.01, 0.1)
# Beyond the real vectors, each is mixed with one of the next so many in the dictionary.
MIX_DISTANCE = 64


def main(directory: Path, count: int) -> None:
    vectors, categories = (np.load(directory / name) for name in ("vectors.npy", "categories.npy"))
    random = np.random.default_rng(1)
    held = random.choice(len(vectors), QUERIES, replace=False)
    queries = vectors[held]
    vectors, categories = np.delete(vectors, held, axis=0), np.delete(categories, held)
    real = random.permutation(len(vectors))[:count]
    mixed = random.integers(len(vectors), size=count - len(real))
    others = (mixed + random.integers(1, MIX_DISTANCE + 1, size=len(mixed))) % len(vectors)
    rows = np.concatenate([vectors[real], vectors[mixed] + vectors[others]])
    rows /= np.linalg.norm(rows, axis=1, keepdims=True)
    categories = categories[np.concatenate([real, mixed])]

    shares = np.bincount(categories) / count
    filters = {"": np.full(count, True)}
    for share in SHARES:
        category = np.abs(shares - share).argmin()
        filters[f"category = {category}"] = categories == category
    last = np.abs(shares.cumsum() - 0.5).argmin()
    filters[f"category <= {last}"] = categories <= last
    truths = []
    for condition, passes in filters.items():
        ids = np.flatnonzero(passes)
        passing, nearest = rows[ids], []
        for batch in np.array_split(queries, 20):
            for scores in batch @ passing.T:
                # Rows that tie with the last one count too.
                nearest.append(ids[scores >= np.sort(scores)[-LIMIT:][0] - 1e-6].tolist())
        truths.append({"condition": condition, "share": passes.mean(), "nearest": nearest})
    np.concatenate([queries, rows]).astype(">f4").tofile(directory / f"{count}.bin")
    document = {"categories": categories.tolist(), "truths": truths}
    (directory / f"{count}.json").write_text(json.dumps(document))


if __name__ == "__main__":
    main(Path(sys.argv[1]), int(sys.argv[2]))
