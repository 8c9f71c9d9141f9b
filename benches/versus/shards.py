"""Finds out from a node's metrics how many requests had to cross shards."""

from collections.abc import Sequence
from dataclasses import dataclass

from harness.process import BenchmarkError

from versus.scale_out.admin import Admin

# One connection and tablets that are spread evenly give (shards - 1) / shards.
UNAWARE_CROSSED_MIN = 0.25


@dataclass(frozen=True)
class Counts:
    """The counters of one shard."""

    # The requests of the clients that are connected to it.
    received: int
    # The reads and writes of the tablets that it owns.
    executed: int


def counts(admin: Admin) -> list[Counts]:
    shards = [each["metrics"] for each in admin.get(0, "/messina/status")["shards"]]
    return [
        Counts(
            each["messina_requests_total"],
            each["messina_reads_total"] + each["messina_writes_total"],
        )
        for each in shards
    ]


def crossed_share(before: Sequence[Counts], after: Sequence[Counts]) -> float:
    """The share that shards executed beyond the share that they received.

    It is a lower bound, because requests that cross in opposite directions cancel out.
    """
    received = [new.received - old.received for old, new in zip(before, after, strict=True)]
    executed = [new.executed - old.executed for old, new in zip(before, after, strict=True)]
    if not sum(received) or not sum(executed):
        raise BenchmarkError("the node's metrics show no request during the measurement")
    return sum(
        max(0, own / sum(executed) - asked / sum(received))
        for asked, own in zip(received, executed, strict=True)
    )


def check_unaware(share: float) -> None:
    if share < UNAWARE_CROSSED_MIN:
        raise BenchmarkError(
            f"the node's metrics show that only {share:.0%} of the requests crossed shards, so this"
            " is no measurement of an unaware driver; choose a workload with many partitions"
        )
