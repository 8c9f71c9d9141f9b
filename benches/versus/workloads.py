"""The named workloads.

To add one, put a latte script into `benches/workloads` and an entry into `WORKLOADS`.
The script needs `schema`, and takes the parameter `replication_factor`. Its `schema` and `load`
run before the first workload that uses it, and again after a flush unless it is `flushed`.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path

from harness.cargo import ROOT


@dataclass(frozen=True)
class Script:
    file: str
    # Parameters that shrink the data set for `--quick`.
    quick_parameters: Mapping[str, int] = field(default_factory=dict)
    parameters: Mapping[str, int] = field(default_factory=dict)
    # Whether its keyspace is strongly consistent on Messina. Cassandra has no such keyspace.
    strong: bool = False
    # Whether each of its workloads starts with empty memtables and no compaction running.
    flushed: bool = False
    # In place of the script's own table, which another data set uses.
    table: str | None = None
    # Whether its reads take many seconds to fill Messina's caches.
    large: bool = False

    @property
    def name(self) -> str:
        return self.table or self.file

    @property
    def path(self) -> Path:
        return ROOT / "benches/workloads" / self.file


@dataclass(frozen=True)
class Workload:
    script: Script
    function: str
    # In place of `--in-flight`.
    in_flight: int | None = None
    # Conditional writes that compete: their timeouts are counted, and do not end the run.
    contended: bool = False
    # Reads that need freshly loaded rows, which no flush has reached.
    in_memtable: bool = False
    # The rows that each operation must return: latte does not report a failed write of a load.
    rows_per_op: int | None = None
    # Nothing that it causes comes in bursts, so the median of a few short runs measures it.
    read_only: bool = False
    # Its writes fill the memtable. Whether a flush falls into a short run is chance, so the run
    # starts after one, and its CPU time includes another and the compactions that follow.
    with_flush: bool = False
    # It numbers new rows by the cycle, so its cycles count from the load of its script.
    numbers_rows: bool = False


def flushed_rows(rows: int) -> Script:
    """Each size has a table of its own."""
    # Cassandra logs a warning for a batch of more partitions.
    parameters = {"rows": rows, "batch": 10}
    table = f"flushed_{rows}"
    return Script("rows.rn", parameters=parameters, flushed=True, table=table, large=True)


ROWS = Script("rows.rn", {"rows": 5_000})
FLUSHED_ROWS = replace(flushed_rows(2_000_000), quick_parameters={"rows": 20_000})
SERIES = Script("series.rn", {"series": 10})
EMPTY_SERIES = replace(SERIES, parameters={"points": 0}, table="appended")
LWT = Script("lwt.rn", {"rows": 2_000})
COUNTERS = Script("counters.rn", {"rows": 2_000})
STRONG_ROWS, STRONG_LWT = replace(ROWS, strong=True), replace(LWT, strong=True)
YCSB = Script("ycsb.rn", {"records": 2_000}, {"records": 250_000}, flushed=True)

ROWS_READ = Workload(ROWS, "read", in_memtable=True, rows_per_op=1, read_only=True)

WORKLOADS = {
    "rows-write": Workload(ROWS, "write"),
    "rows-write-2": Workload(ROWS, "write", in_flight=2),
    "rows-read": ROWS_READ,
    "rows-read-16": replace(ROWS_READ, in_flight=16),
    "rows-read-2": replace(ROWS_READ, in_flight=2),
    "rows-mixed": Workload(ROWS, "mixed"),
    "series-write": Workload(SERIES, "write"),
    "series-append": Workload(EMPTY_SERIES, "append", with_flush=True),
    "series-slice": Workload(SERIES, "slice", read_only=True),
    "series-unprepared": Workload(SERIES, "unprepared"),
    "plain-insert": Workload(LWT, "plain_insert"),
    "lwt-insert": Workload(LWT, "insert"),
    "lwt-update": Workload(LWT, "update"),
    "lwt-hot": Workload(LWT, "hot", in_flight=64, contended=True),
    "counter-update": Workload(COUNTERS, "update"),
    "strong-write": Workload(STRONG_ROWS, "write"),
    "strong-read": replace(ROWS_READ, script=STRONG_ROWS),
    "strong-lwt-insert": Workload(STRONG_LWT, "insert"),
    "strong-lwt-update": Workload(STRONG_LWT, "update"),
    "strong-lwt-hot": Workload(STRONG_LWT, "hot", in_flight=64, contended=True),
    "flushed-read": Workload(FLUSHED_ROWS, "read", rows_per_op=1, read_only=True),
    "flushed-mixed": Workload(FLUSHED_ROWS, "mixed", with_flush=True),
    # In the order that YCSB recommends, with those last that add records.
    "ycsb-a": Workload(YCSB, "a", with_flush=True),
    "ycsb-b": Workload(YCSB, "b"),
    "ycsb-c": Workload(YCSB, "c", rows_per_op=1, read_only=True),
    "ycsb-f": Workload(YCSB, "f", rows_per_op=1, with_flush=True),
    "ycsb-d": Workload(YCSB, "d", numbers_rows=True),
    "ycsb-e": Workload(YCSB, "e", numbers_rows=True),
}

# The command line takes each of these names in place of its workloads.
GROUPS = {
    "headline": (
        *("rows-write", "rows-read", "series-append", "series-slice"),
        *("flushed-read", "flushed-mixed"),
    ),
    "ycsb": tuple(name for name, each in WORKLOADS.items() if each.script == YCSB),
}
