"""A full scan and `count(*)`, by one client that asks for one page at a time."""

import time
from dataclasses import dataclass

from harness.process import BenchmarkError, progress

from versus import cql
from versus.bench import Bench
from versus.scale_out.data import KEYSPACE
from versus.workloads import Script

# The default of the drivers.
PAGE_ROWS = 5000
# The fastest counts; the others warm up the JVM and the caches.
ROUNDS = 3


@dataclass(frozen=True)
class Scan:
    duration_s: float
    cpu_s: float


def measure(bench: Bench, script: Script) -> dict[str, Scan]:
    return {
        "full scan": fastest(bench, script, "*"),
        "count(*)": fastest(bench, script, "count(*)"),
    }


def fastest(bench: Bench, script: Script, selection: str) -> Scan:
    scans = [_scan(bench, script, selection) for _ in range(ROUNDS)]
    return min(scans, key=lambda scan: scan.duration_s)


def _scan(bench: Bench, script: Script, selection: str) -> Scan:
    options, statement = bench.nodes.options, f"SELECT {selection} FROM {KEYSPACE}.{script.table}"
    before, started = bench.nodes.usage(), time.monotonic()
    pages = cql.pages(options.address_of(0), options.cql_port, statement, PAGE_ROWS)
    rows = sum(page.rows if selection == "*" else cql.bigint(page.body) for page in pages)
    scan = Scan(time.monotonic() - started, bench.nodes.usage().cpu_s - before.cpu_s)
    if rows != script.parameters["rows"]:
        raise BenchmarkError(
            f"`{statement}` found {rows:,} rows, not {script.parameters['rows']:,}"
        )
    progress(f"{bench.server.name}: {statement}: {scan.duration_s:.2f} s, CPU {scan.cpu_s:.2f} s")
    return scan
