"""The named workloads.

To add one, put a latte script into `benches/workloads` and an entry into `WORKLOADS`.
The script needs `schema`, and takes the parameter `replication_factor`. Its `schema` and `load`
run once per server, before the first workload that uses it.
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


ROWS = Script("rows.rn", {"rows": 5_000})
SERIES = Script("series.rn", {"series": 10})
LWT = Script("lwt.rn", {"rows": 2_000})
COUNTERS = Script("counters.rn", {"rows": 2_000})
STRONG_ROWS, STRONG_LWT = replace(ROWS, strong=True), replace(LWT, strong=True)

WORKLOADS = {
    "rows-write": Workload(ROWS, "write"),
    "rows-read": Workload(ROWS, "read"),
    "rows-mixed": Workload(ROWS, "mixed"),
    "series-write": Workload(SERIES, "write"),
    "series-slice": Workload(SERIES, "slice"),
    "plain-insert": Workload(LWT, "plain_insert"),
    "lwt-insert": Workload(LWT, "insert"),
    "lwt-update": Workload(LWT, "update"),
    "lwt-hot": Workload(LWT, "hot", in_flight=64, contended=True),
    "counter-update": Workload(COUNTERS, "update"),
    "strong-write": Workload(STRONG_ROWS, "write"),
    "strong-read": Workload(STRONG_ROWS, "read"),
    "strong-lwt-insert": Workload(STRONG_LWT, "insert"),
    "strong-lwt-update": Workload(STRONG_LWT, "update"),
    "strong-lwt-hot": Workload(STRONG_LWT, "hot", in_flight=64, contended=True),
}
