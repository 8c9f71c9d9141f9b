"""Rows that are overwritten, with their views, indexes and feeds."""

import hashlib
import itertools
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from random import Random

from soak import checkers
from soak.checkers import Read, Write
from soak.client import Client, Failed, Row
from soak.journal import Journal, NotYet
from soak.workloads.base import KEYSPACE, LEVELS, SKEW, Workload

GROUPS = 8
# Each row has these bytes, which no file may show.
SECRET = b"soak-in-the-clear"


def padding(value: int) -> bytes:
    return SECRET + hashlib.shake_128(str(value).encode()).digest(500)


def in_group(group: int) -> Callable[[int], bool]:
    return lambda value: value % GROUPS == group


@dataclass(frozen=True)
class Lookup:
    """A way to find the rows of a group, and the guarantee that it checks."""

    kind: str
    table: str
    column: str


class Registers(Workload):
    """Rows that are overwritten and deleted. The columns `g` and `h` have the group of the value `v`."""

    keys = 256
    pause = 0.4
    has_feed = False
    levels: Sequence[str] = ("QUORUM",)

    def __init__(self, journal: Journal, client: Client, name: str, is_strong: bool) -> None:
        super().__init__(journal, client, name, is_strong)
        self.writes: dict[int, list[Write]] = {key: [] for key in range(self.keys)}
        self.lookups: list[Lookup] = []
        self._serials = itertools.count(1)

    def create(self) -> None:
        options = ["cdc = {'enabled': true, 'ttl': 900}"] if self.has_feed else []
        self.create_table("k int PRIMARY KEY, v bigint, g int, h int, pad blob", *options)

    def create_view(self, name: str, column: str) -> Lookup:
        self.client.insist(
            f"CREATE MATERIALIZED VIEW IF NOT EXISTS {KEYSPACE}.{name} AS SELECT {column}, k, v FROM {self.table} "
            f"WHERE {column} IS NOT NULL AND k IS NOT NULL PRIMARY KEY ({column}, k)"
        )
        return Lookup("strong view" if self.is_strong else "view", name, column)

    def create_index(self, kind: str, column: str) -> Lookup:
        unique, using = "UNIQUE " * (kind == "unique index"), " USING 'sai'" * (kind == "attached index")
        self.client.insist(f"CREATE {unique}INDEX IF NOT EXISTS ON {self.table} ({column}){using}")
        return Lookup(kind, self.name, column)

    def step(self, rng: Random, thread: int) -> None:
        # Most keys are seldom written, so that a lost write is not covered up before an audit.
        key = rng.randrange(rng.choice([min(8, self.keys), self.keys]))
        choice = rng.random()
        if choice < 0.5:
            self.change(rng, key - key % self.threads + thread)
        elif choice < 0.75 and self.lookups:
            self.look_up(rng.choice(self.lookups), rng.randrange(GROUPS))
        else:
            query = f"SELECT k, v, g, h, pad FROM {self.table} WHERE k = ?"
            rows, read = self.read(query, [key], rng.choice(self.levels))
            kind = "strong reads" if self.is_strong else "consistency levels"
            self._check(kind, self.table, {key: self.writes[key]}, rows, read)

    def change(self, rng: Random, key: int) -> None:
        level, group = rng.choice(self.levels), rng.randrange(GROUPS)
        value = None if rng.random() < 0.15 else next(self._serials) * GROUPS + group
        write = Write(value, time.time(), replicas=2 if self.is_strong else LEVELS[level])
        self.writes[key].append(write)
        if value is None:
            self.write(write, f"DELETE FROM {self.table} WHERE k = ?", [key], level)
            return
        try:
            insert = f"INSERT INTO {self.table} (k, v, g, h, pad) VALUES (?, ?, ?, ?, ?)"
            self.write(write, insert, [key, value, group, group, padding(value)], level)
        except Failed as failure:
            if not failure.is_duplicate:
                raise
            anomaly = checkers.refusal(self.writes, key, Read(write.start, time.time()), in_group(group))
            self.journal.check("unique index", self.table, anomaly)

    def look_up(self, lookup: Lookup, group: int) -> list[Row]:
        rows, read = self.read(f"SELECT k, v FROM {KEYSPACE}.{lookup.table} WHERE {lookup.column} = ?", [group])
        # A write that only one replica has stays in the view until that replica gets the next one.
        read = replace(read, shows_unknown=lookup.kind == "view")
        anomaly = checkers.rows(self.writes, [(k, v) for k, v in rows], read, in_group(group))
        self.journal.check(lookup.kind, f"{lookup.table} with {lookup.column} = {group}", anomaly)
        return rows

    def audit(self) -> None:
        rows, read = self.read(f"SELECT k, v, g, h, pad FROM {self.table}", [], "ALL")
        self._check("acknowledged writes", self.table, self.writes, rows, read)
        self._compare(rows, self.look_up)
        for write in itertools.chain(*self.writes.values()):
            write.end = min(write.end, time.time())

    def check_copy(self, keyspace: str, read: Read) -> None:
        rows = self.client.insist(f"SELECT k, v, g, h, pad FROM {keyspace}.{self.name}")
        self._check("restore", f"{keyspace}.{self.name}", self.writes, rows, read)

        def look_up(lookup: Lookup, group: int) -> list[Row]:
            return self.client.insist(f"SELECT k, v FROM {keyspace}.{lookup.table} WHERE {lookup.column} = {group}")

        self.journal.until(f"the views of {keyspace}.{self.name}", lambda: self._compare(rows, look_up))

    def _compare(self, rows: list[Row], look_up: Callable[[Lookup, int], list[Row]]) -> None:
        """Requires that the views and indexes have exactly the rows of a table that nobody writes."""
        for lookup, group in itertools.product(self.lookups, range(GROUPS)):
            expected = {(k, v) for k, v, g, *_ in rows if g == group}
            if differences := expected ^ set(look_up(lookup, group)):
                raise NotYet(f"{lookup} and its table differ in the rows {differences}", lookup.kind)

    def _check(self, kind: str, table: str, writes: checkers.Writes, rows: list[Row], read: Read) -> None:
        torn = [k for k, v, *rest in rows if v is None or rest != [v % GROUPS, v % GROUPS, padding(v)]]
        anomaly = f"the rows {torn} have cells of no single write" if torn else None
        anomaly = anomaly or checkers.rows(writes, [(k, v) for k, v, *_ in rows], read)
        self.journal.check(kind, table, anomaly, sum(bool(history) for history in writes.values()))


class Captured(Registers):
    """Rows at all consistency levels, with a feed."""

    has_feed = True
    levels = ("ONE", "QUORUM", "QUORUM", "ALL")

    def create(self) -> None:
        super().create()
        if self.is_strong:
            self.lookups = [self.create_index("attached index", "h")]


class Indexed(Registers):
    def create(self) -> None:
        super().create()
        indexes = [self.create_index("global index", "g"), self.create_index("attached index", "h")]
        self.lookups = [*indexes, self.create_view(f"{self.name}_by_g", "g")]


class Users(Registers):
    """Rows that compete for the values of a unique index."""

    keys = 6
    threads = 2
    pause = 0.8

    def create(self) -> None:
        super().create()
        self.lookups = [self.create_index("unique index", "g"), self.create_view(f"{self.name}_by_h", "h")]

    def step(self, rng: Random, thread: int) -> None:
        if rng.random() < 0.85:
            super().step(rng, thread)
            return
        query = f"BEGIN TRANSACTION SELECT g FROM {self.table} WHERE k IN ?; COMMIT TRANSACTION"
        rows = self.client.execute(query, [list(self.writes)])
        self.journal.check("unique index", self.table, checkers.unique([name for (name,) in rows]))


class Feed(Workload):
    """Follows the changes of a table through any node."""

    has_table = False

    def __init__(self, source: Registers) -> None:
        super().__init__(source.journal, source.client, f"{source.name}_feed", source.is_strong)
        self._source = source
        self._position = b""
        self._changes: dict[int, list[int | None]] = {key: [] for key in source.writes}
        self._checked = 0

    def create(self) -> None:
        self.journal.until("the feed", lambda: self._poll(1))

    def step(self, rng: Random, thread: int) -> None:
        self._poll(rng.choice([1, 10, 1000]))

    def audit(self) -> None:
        end = max((write.end for write in itertools.chain(*self._source.writes.values())), default=0)
        self._poll(1000)
        # The position of an idle, strongly consistent table can stand still for a minute, so only an anomaly waits for it.
        is_past_end = int.from_bytes(self._position[1:9]) / 1e6 > end + 2 * SKEW
        kind = "strong feed" if self.is_strong else "feed"
        for key, writes in self._source.writes.items():
            anomaly = checkers.feed(writes, self._changes[key], self.is_strong)
            if anomaly and not is_past_end:
                raise NotYet(f"row {key} of the feed: {anomaly}", kind)
            self.journal.check(kind, f"row {key} of {self._source.table}", anomaly, 0)
        delivered = sum(map(len, self._changes.values()))
        self.journal.check(kind, self._source.table, None, delivered - self._checked)
        self._checked = delivered

    def _poll(self, limit: int) -> None:
        query = f"SELECT position, k, v FROM CHANGES({self._source.table}) WHERE position > ? LIMIT ? USING TIMEOUT 3s"
        for position, key, value in self.client.execute(query, [self._position, limit]):
            self._position = position
            if key is not None:
                self._changes[key].append(value)
