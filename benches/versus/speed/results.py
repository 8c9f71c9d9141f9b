"""What is measured."""

from dataclasses import dataclass, field

from versus.latte import Report
from versus.results import Measurement


@dataclass(frozen=True)
class Scan:
    duration_s: float
    cpu_s: float


@dataclass(frozen=True)
class Tail:
    rate: int
    report: Report


@dataclass(frozen=True)
class BesideHotRows:
    cold: Report
    hot: Report


@dataclass(frozen=True)
class SlowDisk:
    # Of direct reads of the device, before the server starts.
    probe_latency_ms: float
    probe_reads_per_s: float
    hot_at_rest: Report
    hot: Report
    uniform: Report
    # Of the device during the uniform reads.
    disk_reads_per_op: float
    disk_latency_ms: float
    disk_queue_depth: float
    # The part of a CPU that the server used meanwhile.
    server_utilization: float
    # The other kinds of reads, by name.
    others: dict[str, BesideHotRows]


@dataclass
class Results:
    """Of one server. Filled step by step, so that a failure keeps the earlier figures."""

    scans: dict[str, Scan] = field(default_factory=dict)
    space_bytes: dict[str, int] = field(default_factory=dict)
    # By compressor: the bytes on disk, and a full scan.
    compression: dict[str, tuple[int, Scan]] = field(default_factory=dict)
    uncached: Measurement | None = None
    # The closed loop that the rate of `tail` is taken from.
    best_ops_per_s: float | None = None
    tail: Tail | None = None
    # By rows.
    growth: dict[int, Measurement] = field(default_factory=dict)
    # By workload, then by shards.
    shards: dict[str, dict[int, Measurement]] = field(default_factory=dict)
    slow_disk: SlowDisk | None = None
