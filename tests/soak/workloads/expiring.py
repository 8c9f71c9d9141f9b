"""Values with a TTL."""

import itertools
import time
from random import Random

from soak import checkers
from soak.checkers import Write
from soak.client import Client
from soak.journal import Journal
from soak.workloads.base import SKEW, Workload


class Expiring(Workload):
    """Writes a value with a TTL, and reads it until it is surely gone."""

    ttl = 5
    # TTLs count in whole seconds, and the clocks of the write and the read can both be wrong.
    error = 1 + 2 * SKEW

    def __init__(self, journal: Journal, client: Client, name: str, is_strong: bool) -> None:
        super().__init__(journal, client, name, is_strong)
        self._keys = itertools.count()
        self._watched: Write | None = None
        self._sightings: list[bool] = []

    def create(self) -> None:
        self.create_table("k int PRIMARY KEY, v int")

    def step(self, rng: Random, thread: int) -> None:
        if self._watched is not None:
            self.audit()
            return
        write = Write(next(self._keys), time.time())
        self.write(write, f"INSERT INTO {self.table} (k, v) VALUES (?, 0) USING TTL {self.ttl}", [write.value])
        self._watched, self._sightings = write, []

    def audit(self) -> None:
        if (write := self._watched) is None:
            return
        rows, read = self.read(f"SELECT v FROM {self.table} WHERE k = ?", [write.value])
        self._sightings.append(bool(rows))
        anomaly = checkers.expiry(write, self.ttl, self.error, read, bool(rows))
        if self.is_strong:
            anomaly = anomaly or checkers.stays_expired(self._sightings)
        self.journal.check("ttl", f"row {write.value} of {self.table}", anomaly)
        if read.start > write.end + self.ttl + self.error:
            self._watched = None
