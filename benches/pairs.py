#!/usr/bin/env python3
"""Compares the CPU that two builds of the node spend on the workloads beside this file.

    benches/pairs.py OLD_BINARY NEW_BINARY [PAIRS]

Every run has a fresh node and a fixed number of operations, so that both builds flush and
compact the same bytes. The node has the first processor, and latte, from PATH, the second.
"""

import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

ADDRESS = "127.0.9.1"
OPERATIONS = {
    "rows": {"write": 400_000, "read": 400_000, "mixed": 400_000},
    "series": {"write": 600_000, "slice": 50_000},
}


def cpu_micros(node):
    threads = Path(f"/proc/{node.pid}/task").glob("*/schedstat")
    return sum(int(thread.read_text().split()[0]) for thread in threads) / 1000


def measure(binary, workload):
    """Microseconds of the node's CPU for one operation, by function."""
    script = Path(__file__).resolve().parent / "workloads" / f"{workload}.rn"
    with tempfile.TemporaryDirectory() as folder:

        def latte(verb, *options):
            command = ["taskset", "-c", "1", "latte", verb, script, *options, ADDRESS]
            subprocess.run(command, cwd=folder, check=True, capture_output=True)

        options = ["--workdir", f"{folder}/node", "--smp", "1", "--memory", "1GB"]
        options += ["--listen-address", ADDRESS, "--rpc-address", ADDRESS]
        command = ["taskset", "-c", "0", binary, *options]
        with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as node:
            try:
                next(line for line in node.stderr if f"{ADDRESS}:9042" in line)
                latte("schema")
                costs = {}
                for function, count in OPERATIONS[workload].items():
                    before = cpu_micros(node)
                    latte("run", "-q", "-f", function, "-p", "256", "-w", "0s", "-d", str(count))
                    costs[function] = (cpu_micros(node) - before) / count
                return costs
            finally:
                node.kill()


def main(old, new, pairs=7):
    for workload, functions in OPERATIONS.items():
        olds, news = [], []
        for pair in range(int(pairs)):
            for binary, runs in [(old, olds), (new, news)][:: -1 if pair % 2 else 1]:
                runs.append(measure(binary, workload))
        for function in functions:
            before, after = ([run[function] for run in runs] for runs in (olds, news))
            ratio = statistics.median(a / b for a, b in zip(after, before))
            noise = [a / b for a, b in zip(before[1:], before)]
            print(
                f"{workload} {function}: {statistics.median(after):.1f} µs, {ratio:.2f} of old;"
                f" old to old {min(noise):.2f} to {max(noise):.2f}",
                flush=True,
            )


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) in (3, 4) else __doc__)
