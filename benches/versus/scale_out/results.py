"""What the cases measure. CPU time is the sum over all nodes."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Growth:
    # From the start of the fourth node until it has its data.
    join_s: float
    cleanup_s: float
    # The part of `join_s` that is not counted.
    subtracted_s: float
    join_cpu_s: float
    cleanup_cpu_s: float
    # The part of the rows that the fourth node has.
    share: float
    # The part of `join_cpu_s` that Messina spends on threads that exist once for each node.
    join_serial_cpu_s: float = 0

    @property
    def total_s(self) -> float:
        return self.join_s + self.cleanup_s - self.subtracted_s


@dataclass(frozen=True)
class MessinaGrowth:
    growth: Growth
    # Keys and values, of all replicas.
    loaded_bytes: int
    streamed_bytes: int
    # What the nodes count as received.
    wire_bytes: int
    # Until the rows are flushed and compaction has ended.
    load_cpu_s: float


@dataclass(frozen=True)
class Grow:
    messina: MessinaGrowth
    cassandra_default: Growth | None
    cassandra_unthrottled: Growth | None


@dataclass(frozen=True)
class Phase:
    name: str
    duration_s: float
    ops_per_s: float
    # `None` if no request ended.
    p99_ms: float | None
    failed: int
    errors: list[str]


@dataclass(frozen=True)
class Clients:
    peak_ops_per_s: float
    load_percent: int
    peak_client_utilization: float
    # The first is at rest.
    phases: list[Phase]


@dataclass(frozen=True)
class LargePartition:
    move_s: float
    wire_bytes: int
    load_peak_bytes: int
    source_peak_bytes: int
    receiver_peak_bytes: int
