#!/usr/bin/env python3
"""Server CPU of converting a table to a strongly consistent one, relative to a full repair, on three replicas.

The table is loaded anew for each, so that neither profits from the other's repair. The status is 1 above the goal.
"""

import argparse
import time
from collections.abc import Callable
from pathlib import Path

from harness import markdown
from harness.process import BenchmarkError, exit_with, progress
from messina import Cluster, Node
from versus import cql
from view_build import OPTIONS, SCHEMA, count, cpu_s, load

RATIO_MAX = 2.0
CONVERSION_TIMEOUT_S = 1_800
DONE = "system.table_conversions WHERE state = 'done' ALLOW FILTERING"


def repair(node: Node) -> None:
    node.nodetool("repair", "-full", "bench")


def convert(node: Node) -> None:
    end = time.monotonic() + CONVERSION_TIMEOUT_S
    cql.query(node.address, node.port, "ALTER TABLE bench.base WITH transactional_mode = 'full'")
    while not count(node, DONE):
        if time.monotonic() > end:
            raise BenchmarkError(f"the table was not converted within {CONVERSION_TIMEOUT_S} s")
        time.sleep(0.2)


def measure(binary: Path, rows: int, work: Callable[[Node], None]) -> float:
    progress(work.__name__)
    with Cluster(3, OPTIONS, binary=binary) as cluster:
        first = cluster.nodes[0]
        for statement in SCHEMA:
            cql.query(first.address, first.port, statement)
        cpu_s(cluster.nodes, lambda: load(first, rows))
        seconds = cpu_s(cluster.nodes, lambda: work(first))
        if (found := count(first, "bench.base")) != rows:
            raise BenchmarkError(f"the table has {found:,} of {rows:,} rows")
        return seconds


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="an optimised build")
    parser.add_argument("--rows", type=int, default=1_000_000, help="of the table")
    options = parser.parse_args()
    repairing, converting = (measure(options.binary, options.rows, work) for work in (repair, convert))
    rows = [
        [name, f"{seconds:.2f} s", f"{seconds / options.rows * 1e6:.1f} µs", f"{seconds / repairing:.2f}"]
        for name, seconds in (("Full repair", repairing), ("Conversion", converting))
    ]
    print(markdown.table(["Work", "Server CPU", "For each row", "Ratio"], rows))
    return int(converting > RATIO_MAX * repairing)


if __name__ == "__main__":
    exit_with(main)
