"""Counters, which have each increment once."""

import time
from random import Random

from soak import checkers
from soak.checkers import Read, Write
from soak.client import Client
from soak.journal import Journal
from soak.workloads.base import Workload


class Counters(Workload):
    def __init__(self, journal: Journal, client: Client, name: str, is_strong: bool) -> None:
        super().__init__(journal, client, name, is_strong)
        self._increments: dict[int, list[Write]] = {key: [] for key in range(16)}

    def create(self) -> None:
        self.create_table("k int PRIMARY KEY, n counter")

    def step(self, rng: Random, thread: int) -> None:
        key = rng.randrange(len(self._increments))
        if rng.random() < 0.3:
            self._check(key)
            return
        self._increments[key].append(Write(1, time.time()))
        self.write(self._increments[key][-1], f"UPDATE {self.table} SET n = n + 1 WHERE k = ?", [key])

    def audit(self) -> None:
        for key in self._increments:
            self._check(key)

    def check_copy(self, keyspace: str, read: Read) -> None:
        found = {key: value for key, value in self.client.insist(f"SELECT k, n FROM {keyspace}.{self.name}")}
        for key, increments in self._increments.items():
            anomaly = checkers.counter(increments, found.get(key, 0), read)
            self.journal.check("restore", f"row {key} of {keyspace}.{self.name}", anomaly)

    def _check(self, key: int) -> None:
        rows, read = self.read(f"SELECT n FROM {self.table} WHERE k = ?", [key])
        anomaly = checkers.counter(self._increments[key], rows[0][0] if rows else 0, read)
        self.journal.check("counters", f"row {key} of {self.table}", anomaly)
