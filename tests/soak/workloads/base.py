"""What all workloads share."""

import math
import time
from abc import ABC, abstractmethod
from random import Random

from soak.checkers import Outcome, Read, Write
from soak.client import Client, Failed, Row, Values
from soak.journal import Journal

KEYSPACE = "soak"
REPLICATION = "replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3} AND tablets = {'initial': 2}"
STRONG = "transactional_mode = 'full'"
LEVELS = {"ANY": 0, "ONE": 1, "QUORUM": 2, "ALL": 3}
# Seconds by which a fault sets a clock wrong. The feed assumes that clocks agree within 2 s.
SKEW = 0.9


class Workload(ABC):
    """Several threads call `step`, each with its number. None does so during an `audit`."""

    threads = 1
    has_table = True
    # The mean seconds between two steps of a thread.
    pause = 1.0

    def __init__(self, journal: Journal, client: Client, name: str, is_strong: bool) -> None:
        self.journal, self.client, self.name, self.is_strong = journal, client, name, is_strong
        self.table = f"{KEYSPACE}.{name}"

    def create_table(self, columns: str, *options: str) -> None:
        options += (STRONG,) if self.is_strong else ()
        clause = f" WITH {' AND '.join(options)}" if options else ""
        self.client.insist(f"CREATE TABLE IF NOT EXISTS {self.table} ({columns}){clause}")

    def write(self, write: Write, text: str, values: Values, level: str = "QUORUM") -> None:
        try:
            self.client.execute(text, values, level)
        except Failed as failure:
            write.outcome = failure.outcome(self.is_strong)
            # Elsewhere the driver's timestamp orders the write, however late it arrives.
            write.end = math.inf if self.is_strong else time.time()
            raise
        write.end, write.outcome = time.time(), Outcome.ACKNOWLEDGED

    def read(self, text: str, values: Values, level: str = "QUORUM") -> tuple[list[Row], Read]:
        start = time.time()
        rows = self.client.execute(text, values, level)
        return rows, Read(start, time.time(), 2 if self.is_strong else LEVELS[level], self.journal.last_loss)

    @abstractmethod
    def create(self) -> None: ...

    @abstractmethod
    def step(self, rng: Random, thread: int) -> None: ...

    @abstractmethod
    def audit(self) -> None:
        """Checks all rows of a healthy, repaired cluster. It is repeated if a request fails."""

    def check_copy(self, keyspace: str, read: Read) -> None:
        """Checks a restore of some instant of `read`, if the journal can tell what the table had then."""
