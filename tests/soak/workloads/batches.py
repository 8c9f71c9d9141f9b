"""Batches and writes at ANY in eventually consistent tables."""

import itertools
import time
from collections import Counter
from collections.abc import Iterable
from random import Random

from soak import checkers
from soak.checkers import Read, Write
from soak.client import Client, Row
from soak.journal import Journal, NotYet
from soak.workloads.base import LEVELS, Workload


class LateWrites(Workload):
    """Writes that the cluster may have to finish. Each has new partitions, so that no later one covers up its loss."""

    pause = 1.5
    kind: str
    level: str
    parts: int

    def __init__(self, journal: Journal, client: Client, name: str, is_strong: bool) -> None:
        super().__init__(journal, client, name, is_strong)
        # The index of a write is its value.
        self._writes: list[Write] = []

    def create(self) -> None:
        self.create_table("w int, part int, v int, PRIMARY KEY ((w, part))")

    def step(self, rng: Random, thread: int) -> None:
        write = Write(len(self._writes), time.time(), replicas=LEVELS[self.level])
        self._writes.append(write)
        inserts = [f"INSERT INTO {self.table} (w, part, v) VALUES (:w, {part}, :w)" for part in range(self.parts)]
        text = f"BEGIN BATCH {'; '.join(inserts)}; APPLY BATCH" if self.parts > 1 else inserts[0]
        self.write(write, text, {"w": write.value}, self.level)

    def audit(self) -> None:
        rows, read = self.read(f"SELECT w, part, v FROM {self.table}", [], "ALL")
        self._check(self.kind, self.table, range(len(self._writes)), rows, read)
        found = Counter(number for number, *_ in rows)
        for number, write in enumerate(self._writes):
            if anomaly := checkers.finished(write, found[number], self.parts, read.last_loss):
                raise NotYet(f"{self.table}: {anomaly}", self.kind)

    def _check(self, kind: str, table: str, numbers: Iterable[int], rows: list[Row], read: Read) -> None:
        writes = {number * self.parts + part: [self._writes[number]] for number in numbers for part in range(self.parts)}
        anomaly = checkers.rows(writes, [(number * self.parts + part, v) for number, part, v in rows], read)
        self.journal.check(kind, table, anomaly, len(rows) // self.parts)


class WritesAtAny(LateWrites):
    kind = "writes at any"
    level = "ANY"
    parts = 1


class LoggedBatches(LateWrites):
    kind = "logged batches"
    level = "QUORUM"
    parts = 3

    def step(self, rng: Random, thread: int) -> None:
        super().step(rng, thread)
        # A read repairs its rows, so most are left to the audit.
        if rng.random() < 0.3:
            number = len(self._writes) - 1
            query = f"SELECT w, part, v FROM {self.table} WHERE w = ? AND part IN ?"
            self._check(self.kind, self.table, [number], *self.read(query, [number, list(range(self.parts))]))

    def check_copy(self, keyspace: str, read: Read) -> None:
        table = f"{keyspace}.{self.name}"
        rows = self.client.insist(f"SELECT w, part, v FROM {table}")
        self._check("restore", table, range(len(self._writes)), rows, read)


class PartitionBatches(Workload):
    """One thread overwrites all rows of a partition in a batch, logged or not, and the other reads them."""

    threads = 2
    pause = 0.7
    parts = 4
    levels = ("ONE", "QUORUM", "ALL")

    def __init__(self, journal: Journal, client: Client, name: str, is_strong: bool) -> None:
        super().__init__(journal, client, name, is_strong)
        self._writes: dict[int, list[Write]] = {key: [] for key in range(2)}
        self._values = itertools.count(1)

    def create(self) -> None:
        self.create_table("k int, c int, v int, PRIMARY KEY (k, c)")

    def step(self, rng: Random, thread: int) -> None:
        key, level = rng.randrange(len(self._writes)), rng.choice(self.levels)
        if thread:
            self._check(key, level)
            return
        write = Write(next(self._values), time.time(), replicas=LEVELS[level])
        self._writes[key].append(write)
        inserts = "".join(f"INSERT INTO {self.table} (k, c, v) VALUES (:k, {part}, :v); " for part in range(self.parts))
        text = f"BEGIN {rng.choice(['', 'UNLOGGED '])}BATCH {inserts}APPLY BATCH"
        self.write(write, text, {"k": key, "v": write.value}, level)

    def audit(self) -> None:
        for key in self._writes:
            self._check(key, "ALL")

    def _check(self, key: int, level: str) -> None:
        rows, read = self.read(f"SELECT k, v FROM {self.table} WHERE k = ?", [key], level)
        where = f"partition {key} of {self.table}"
        self.journal.check("partition batches", where, checkers.isolated([v for _, v in rows], self.parts), bool(rows))
        anomaly = checkers.rows({key: self._writes[key]}, [(k, v) for k, v in rows[:1]], read)
        self.journal.check("consistency levels", where, anomaly)
