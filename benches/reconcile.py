#!/usr/bin/env python3
"""The rows that `messina copy --reconcile` mends for each second of CPU, that of the command and of both nodes together.

Source and target have one node each, and every row differs. The status is 1 below the goal.
"""

import argparse
import resource
import subprocess
import tempfile
import time
from pathlib import Path

from harness import markdown
from harness.process import BenchmarkError, exit_with, progress
from messina import Cluster
from versus import cql, procfs
from view_build import OPTIONS, SCHEMA, load

ROWS_PER_CPU_S_MIN = 5_000
TIMEOUT_S = 3_600
KEYSPACE = "CREATE KEYSPACE bench WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}"
MISSING, CHANGED, EXTRA = CASES = "Rows are missing", "Rows have other values", "Rows are only on the target"


def children_cpu_s() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def measure(binary: Path, rows: int, case: str) -> tuple[float, float, float]:
    """The seconds from start to exit, those of the command's CPU, and those of the nodes'."""
    progress(case)
    with Cluster(1, OPTIONS, binary=binary) as old, Cluster(1, OPTIONS, binary=binary) as new:
        source, target = old.nodes[0], new.nodes[0]
        for node in (source, target):
            for statement in (KEYSPACE, *SCHEMA[1:]):
                cql.query(node.address, node.port, statement)
        if case != MISSING:
            load(target, rows, seed=2)
        if case == EXTRA:
            # The command refuses if the target has the latest write.
            cql.query(source.address, source.port, "INSERT INTO bench.base (key, owner) VALUES (-1, 0)")
        else:
            load(source, rows)
        ends = ["--from", f"{source.address}:{source.port}", "--to", f"{target.address}:{target.port}"]
        command = [str(binary), "copy", "--reconcile", "--max-overwrites", str(rows), *ends, "bench"]
        pids = [source.spawn().pid, target.spawn().pid]
        with tempfile.TemporaryFile("w+") as output:
            started, own, nodes = time.monotonic(), children_cpu_s(), procfs.exact_cpu_s(pids)
            done = subprocess.run(command, stdout=output, stderr=output, timeout=TIMEOUT_S, check=False)
            used = time.monotonic() - started, children_cpu_s() - own, procfs.exact_cpu_s(pids) - nodes
            output.seek(0)
            text = output.read()
        if done.returncode != 0 or text.count(": reconciling ") < rows:
            raise BenchmarkError(f"not all rows were reconciled:\n{text[-2000:]}")
        return used


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="an optimised build")
    parser.add_argument("--rows", type=int, default=200_000, help="that differ")
    options = parser.parse_args()
    lines, rates = [], []
    for case in CASES:
        seconds, own, nodes = measure(options.binary.resolve(), options.rows, case)
        rates.append(options.rows / (own + nodes))
        lines.append([case, f"{seconds:.1f} s", f"{own:.2f} s", f"{nodes:.2f} s", f"{rates[-1]:,.0f}"])
    print(markdown.table(["Case", "Time", "CPU of the command", "CPU of the nodes", "Rows for each second of CPU"], lines))
    return int(min(rates) < ROWS_PER_CPU_S_MIN)


if __name__ == "__main__":
    exit_with(main)
