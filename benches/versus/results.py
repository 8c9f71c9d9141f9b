"""What is measured."""

from dataclasses import dataclass


@dataclass(frozen=True, kw_only=True)
class Cost:
    """One run of a client. CPU time is the sum over all nodes."""

    ops_per_s: float
    cpu_us_per_op: float
    # The part of the server's CPU time that JIT compilers took.
    jit_share: float

    @property
    def cpu_us_without_jit(self) -> float:
        """A JVM that has run for hours compiles next to nothing, so comparisons use this."""
        return self.cpu_us_per_op * (1 - self.jit_share)


@dataclass(frozen=True, kw_only=True)
class Sample(Cost):
    """One run of latte. Memory is the sum over all nodes."""

    p50_ms: float
    p99_ms: float
    resident_mib: float
    rows_per_op: float
    # The part of the run in which latte kept its CPU busy.
    client_utilization: float
    # Timeouts and unknown outcomes. Latency includes them; the figures per operation do not.
    timeouts: int = 0


@dataclass(frozen=True)
class Measurement:
    """One workload on one server."""

    sample: Sample
    steady: bool
    warmup: list[Sample]
    # The server flushed rows that the workload was to read from the memtable.
    left_memtable: bool = False
    # The least share of the requests that crossed shards, on one Messina node with several.
    crossed_share: float | None = None


@dataclass(frozen=True)
class Comparison:
    workload: str
    messina: Measurement
    cassandra: Measurement
    baseline: Measurement | None = None

    def pair(self, metric: str) -> tuple[float, float]:
        return getattr(self.messina.sample, metric), getattr(self.cassandra.sample, metric)

    def ratio(self, metric: str) -> float:
        """Messina's figure divided by Cassandra's."""
        messina, cassandra = self.pair(metric)
        return messina / cassandra

    def by_server(self) -> dict[str, Measurement]:
        baseline = {"Baseline": self.baseline} if self.baseline else {}
        return {"Messina": self.messina, **baseline, "Cassandra": self.cassandra}


# The fields of `Sample` that the table and the plot compare, with their headings.
METRICS = {
    "ops_per_s": "throughput, ops/s",
    "p50_ms": "p50, ms",
    "p99_ms": "p99, ms",
    "cpu_us_per_op": "server CPU, µs/op",
    "resident_mib": "resident, MiB",
}
