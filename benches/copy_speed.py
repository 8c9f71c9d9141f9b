"""COPY FROM and COPY TO of `messina cql` beside those of cqlsh, on one running node."""

import argparse
import os
import random
import resource
import statistics
import subprocess
import sys
import tempfile
import time
import uuid
from datetime import UTC, datetime
from pathlib import Path

COLUMNS = "id bigint PRIMARY KEY, at timestamp, customer uuid, note text, paid boolean, price double, quantity int"
WORDS = ("red", "green", "large", "small", "parcel", "letter", "fragile,", "express")
TIMEOUT_S = 3600


def write_rows(path: Path, count: int) -> None:
    """Rows of about 140 bytes, the same on every run."""
    rng = random.Random(1)
    with path.open("w") as file:
        for key in range(count):
            at = datetime.fromtimestamp(1_700_000_000 + rng.randrange(10**8), UTC)
            customer = uuid.UUID(int=rng.getrandbits(128), version=4)
            note = " ".join(rng.choices(WORDS, k=8))
            rest = f"{rng.random() < 0.5},{rng.randrange(10**5) / 100},{rng.randrange(100)}"
            file.write(f'{key},{at:%Y-%m-%d %H:%M:%S}.000+0000,{customer},"{note}",{rest}\n')


def children_cpu() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def run(shell: list[str], statement: str, folder: Path) -> tuple[float, float]:
    """Seconds from start to exit, and seconds of the tool's CPU."""
    started, cpu = time.monotonic(), children_cpu()
    done = subprocess.run(
        [*shell, "-e", statement], cwd=folder, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
    )
    if done.returncode != 0:
        sys.exit(f"{shell[0]} failed on {statement}:\n{done.stderr[-2000:]}")
    return time.monotonic() - started, children_cpu() - cpu


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--messina", required=True, metavar="BINARY", help="an optimised build")
    parser.add_argument("--cqlsh", required=True, metavar="PATH")
    parser.add_argument("--host", required=True)
    parser.add_argument("--port", type=int, default=9042)
    parser.add_argument("--rows", type=int, default=500_000)
    parser.add_argument("--runs", type=int, default=3, help="the median is reported")
    options = parser.parse_args()
    messina, cqlsh = (os.path.abspath(p) if os.sep in p else p for p in (options.messina, options.cqlsh))
    shells = {
        "messina": [messina, "cql", "--host", options.host, "--port", str(options.port)],
        "cqlsh": [cqlsh, options.host, str(options.port)],
    }
    keyspace = f"copy_{uuid.uuid4().hex[:8]}"
    results: dict[tuple[str, str], list[tuple[float, float]]] = {}
    with tempfile.TemporaryDirectory() as name:
        folder, admin = Path(name), shells["messina"]
        write_rows(folder / "in.csv", options.rows)
        replication = "{'class': 'NetworkTopologyStrategy', 'replication_factor': 1}"
        run(admin, f"CREATE KEYSPACE {keyspace} WITH replication = {replication}", folder)
        try:
            for turn in range(options.runs):
                for tool, shell in shells.items():
                    table = f"{keyspace}.{tool}_{turn}"
                    run(admin, f"CREATE TABLE {table} ({COLUMNS})", folder)
                    for direction, file in (("FROM", "in.csv"), ("TO", "out.csv")):
                        result = run(shell, f"COPY {table} {direction} '{file}'", folder)
                        results.setdefault((direction, tool), []).append(result)
                    with (folder / "out.csv").open("rb") as out:
                        if (count := sum(1 for _ in out)) != options.rows:
                            sys.exit(f"{tool} brought back {count} of {options.rows} rows")
                    run(admin, f"DROP TABLE {table}", folder)
        finally:
            run(admin, f"DROP KEYSPACE {keyspace}", folder)

    print(f"{options.rows:,} rows, median of {options.runs}, default options, start of the tool included")
    print(f"{'':10}{'messina rows/s':>16}{'cqlsh rows/s':>16}{'ratio':>8}{'messina CPU s':>16}{'cqlsh CPU s':>14}")
    for direction in ("FROM", "TO"):
        ours, theirs = (options.rows / statistics.median(s for s, _ in results[direction, tool]) for tool in shells)
        our_cpu, their_cpu = (statistics.median(cpu for _, cpu in results[direction, tool]) for tool in shells)
        print(f"COPY {direction:5}{ours:16,.0f}{theirs:16,.0f}{ours / theirs:8.1f}{our_cpu:16.2f}{their_cpu:14.2f}")


if __name__ == "__main__":
    main()
