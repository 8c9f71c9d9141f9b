"""Conditional writes, transactions, and the statements that run as one."""

import itertools
import time
from random import Random

from soak import checkers, list_append
from soak.checkers import Outcome, Read
from soak.client import Client, Failed, Row, Values
from soak.journal import Journal
from soak.list_append import Transaction
from soak.workloads.base import Workload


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


class Constrained(Workload):
    """Each statement adds the same amount to several partitions, which often takes only some of them out of bounds."""

    threads = 2
    pause = 2.0
    offsets = (0, 3, 6)
    most = 10

    def create(self) -> None:
        self.create_table(f"k int PRIMARY KEY, n int CHECK n >= 0 AND n <= {self.most}")
        for key in self.offsets:
            self.client.insist(f"INSERT INTO {self.table} (k, n) VALUES ({key}, {key}) IF NOT EXISTS")

    def step(self, rng: Random, thread: int) -> None:
        if rng.random() < 0.25:
            self._check_table(0)
        else:
            self._add(rng.choice([-3, -2, -1, 1, 2, 3]))

    def audit(self) -> None:
        # Wherever the values are, the second of these is too much for the last partition.
        for _ in range(2):
            self._add(3)

    def check_copy(self, keyspace: str, read: Read) -> None:
        table = f"{keyspace}.{self.name}"
        self._check("restore", table, self.client.insist(f"SELECT k, n FROM {table}"), 1)

    def _add(self, amount: int) -> None:
        try:
            self.client.execute(f"UPDATE {self.table} SET n = n + ? WHERE k IN ?", [amount, self.offsets])
        except Failed as failure:
            if not failure.violates_constraint:
                raise
            self._check_table(1)

    def _check_table(self, refusals: int) -> None:
        """Only refusals count as checks, so that a run fails without any."""
        query = f"BEGIN TRANSACTION SELECT k, n FROM {self.table} WHERE k IN ?; COMMIT TRANSACTION"
        self._check("constraints", self.table, self.client.execute(query, [self.offsets]), refusals)

    def _check(self, kind: str, table: str, rows: list[Row], count: int) -> None:
        self.journal.check(kind, table, checkers.in_step([n for _, n in sorted(rows)], self.offsets, self.most), count)
