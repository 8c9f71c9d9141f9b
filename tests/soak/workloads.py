"""The tables of the soak, each with its load and with the checks of its reads."""

import hashlib
import itertools
import math
import time
from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from random import Random

from soak import checkers, list_append
from soak.checkers import Outcome, Read, Write
from soak.client import Client, Failed, Row, Values
from soak.journal import Journal, NotYet
from soak.list_append import Transaction

KEYSPACE = "soak"
REPLICATION = "replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3} AND tablets = {'initial': 2}"
STRONG = "transactional_mode = 'full'"
LEVELS = {"ONE": 1, "QUORUM": 2, "ALL": 3}
# Seconds by which a fault sets a clock wrong. The feed assumes that clocks agree within 2 s.
SKEW = 0.9
GROUPS = 8
# Each row has these bytes, which no file may show.
SECRET = b"soak-in-the-clear"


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


class Lists(Workload):
    """Clients read lists and append to them: with Paxos, or in a strongly consistent table also in transactions."""

    threads = 2
    pause = 0.7

    def __init__(self, journal: Journal, client: Client, name: str, is_strong: bool) -> None:
        super().__init__(journal, client, name, is_strong)
        self._history: list[Transaction] = []
        self._values = itertools.count(1)
        self._first_key = 0

    def create(self) -> None:
        self.create_table("k int PRIMARY KEY, l list<int>, last int")

    def step(self, rng: Random, thread: int) -> None:
        # The busy lists move on, so that none grows long.
        one, other = (self._first_key + len(self._history) // 30 + offset for offset in rng.sample(range(3), 2))
        value = next(self._values)
        if self.is_strong and rng.random() < 0.7:
            self._transact(one, other, value)
            return
        seen = self._read(one)
        append = Transaction(time.time(), appends={one: value})
        update = f"UPDATE {self.table} SET l = l + ?, last = ? WHERE k = ? IF last = ?"
        rows = self._run(append, update, [[value], value, one, seen[-1] if seen else None])
        if rows[0][0]:
            append.reads = {one: seen}
        else:
            append.outcome = Outcome.REFUSED

    def audit(self) -> None:
        keys = {key for one in self._history for key in one.appends}
        for key in keys:
            self._read(key)
        history, self._history = self._history, []
        self._first_key += len(history) // 30 + 3
        commits = sum(one.outcome is Outcome.ACKNOWLEDGED and bool(one.appends) for one in history)
        self.journal.check("transactions" if self.is_strong else "lwt", self.table, list_append.check(history), commits)
        for key in keys:
            self.client.insist(f"DELETE FROM {self.table} WHERE k = ? IF EXISTS", [key])

    def _transact(self, one: int, other: int, value: int) -> None:
        append = f"UPDATE {self.table} SET l += :l, last = :v WHERE k ="
        text = (
            f"BEGIN TRANSACTION LET a = (SELECT l FROM {self.table} WHERE k = :a); "
            f"LET b = (SELECT l FROM {self.table} WHERE k = :b); SELECT a.l, b.l; {append} :a; "
        )
        transaction = Transaction(time.time(), appends={one: value})
        if value % 2:
            text += f"{append} :b; "
            transaction.appends[other] = value
        values = {"a": one, "b": other, "l": [value], "v": value}
        ((first, second),) = self._run(transaction, f"{text}COMMIT TRANSACTION", values)
        transaction.reads = {one: first or [], other: second or []}

    def _read(self, key: int) -> list[int]:
        read = Transaction(time.time())
        rows = self._run(read, f"SELECT l FROM {self.table} WHERE k = ?", [key], "SERIAL")
        read.reads = {key: rows[0][0] or [] if rows else []}
        return read.reads[key]

    def _run(self, one: Transaction, text: str, values: Values, level: str = "QUORUM") -> list[Row]:
        self._history.append(one)
        try:
            rows = self.client.execute(text, values, level)
        except Failed as failure:
            one.outcome = failure.outcome(self.is_strong)
            raise
        one.end, one.outcome = time.time(), Outcome.ACKNOWLEDGED
        return rows


class Accounts(Workload):
    """Transfers, which keep the sum of the balances."""

    threads = 2
    pause = 1.2
    accounts = 6
    balance = 100

    def create(self) -> None:
        self.create_table("k int PRIMARY KEY, balance int")
        for key in range(self.accounts):
            self.client.insist(f"INSERT INTO {self.table} (k, balance) VALUES ({key}, {self.balance}) IF NOT EXISTS")

    def step(self, rng: Random, thread: int) -> None:
        if rng.random() < 0.3:
            self.audit()
            return
        payer, payee = rng.sample(range(self.accounts), 2)
        self.client.execute(
            f"BEGIN TRANSACTION LET payer = (SELECT balance FROM {self.table} WHERE k = :payer); "
            f"IF payer.balance >= :amount THEN UPDATE {self.table} SET balance -= :amount WHERE k = :payer; "
            f"UPDATE {self.table} SET balance += :amount WHERE k = :payee; END IF COMMIT TRANSACTION",
            {"payer": payer, "payee": payee, "amount": rng.randint(1, self.balance)},
        )

    def audit(self) -> None:
        query = f"BEGIN TRANSACTION SELECT balance FROM {self.table} WHERE k IN ?; COMMIT TRANSACTION"
        self._check("transfers", self.table, self.client.execute(query, [list(range(self.accounts))]))

    def check_copy(self, keyspace: str, read: Read) -> None:
        table = f"{keyspace}.{self.name}"
        self._check("restore", table, self.client.insist(f"SELECT balance FROM {table}"))

    def _check(self, kind: str, table: str, rows: list[Row]) -> None:
        found = [balance for (balance,) in rows]
        self.journal.check(kind, table, checkers.balances(found, self.accounts, self.accounts * self.balance))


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


def create_all(journal: Journal, client: Client) -> list[Workload]:
    client.insist(f"CREATE KEYSPACE IF NOT EXISTS {KEYSPACE} WITH {REPLICATION}")
    plain, strong = Captured(journal, client, "plain", False), Captured(journal, client, "strong", True)
    workloads = [
        plain,
        strong,
        Indexed(journal, client, "indexed", False),
        Users(journal, client, "users", True),
        Lists(journal, client, "paxos_lists", False),
        Lists(journal, client, "lists", True),
        Accounts(journal, client, "accounts", True),
        Counters(journal, client, "counters", False),
        Counters(journal, client, "strong_counters", True),
        Expiring(journal, client, "expiring", False),
        Expiring(journal, client, "strong_expiring", True),
        Feed(plain),
        Feed(strong),
    ]
    for workload in workloads:
        workload.create()
    return workloads
