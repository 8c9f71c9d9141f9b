"""The tables and statements. Keys are taken in turn, so only the hot cases contend."""

import random
from dataclasses import dataclass

from versus.transactions.client import Statement

OPENING_BALANCE = 10**12
HOT_ACCOUNTS = 10
COLUMN_BYTES = 34

# `k.rows` has the columns of `lwt.rn`.
TABLES = {
    "k.accounts": "id bigint PRIMARY KEY, balance bigint",
    "k.rows": "id bigint PRIMARY KEY, a blob, b blob, c blob, d blob, e blob",
    "k.users": "id bigint PRIMARY KEY, name bigint",
}
UNIQUE_INDEX = "CREATE UNIQUE INDEX ON k.users (name)"

UPDATE = "UPDATE k.rows SET a = ?, b = ?, c = ?, d = ?, e = ? WHERE id = ?"
ONE_PARTITION = f"""BEGIN TRANSACTION
    LET old = (SELECT a FROM k.rows WHERE id = ?);
    IF old.a >= 0x00 THEN {UPDATE}; END IF
COMMIT TRANSACTION"""
TRANSFER = """BEGIN TRANSACTION
    LET payer = (SELECT balance FROM k.accounts WHERE id = ?);
    SELECT payer.balance;
    IF payer.balance >= 1 THEN
        UPDATE k.accounts SET balance -= 1 WHERE id = ?;
        UPDATE k.accounts SET balance += 1 WHERE id = ?;
    END IF
COMMIT TRANSACTION"""
READ_TWO = """BEGIN TRANSACTION
    LET x = (SELECT balance FROM k.accounts WHERE id = ?);
    LET y = (SELECT balance FROM k.accounts WHERE id = ?);
    SELECT x.balance, y.balance;
COMMIT TRANSACTION"""

# The requests that a build without transactions has too.
EXISTING = ("strong-write", "strong-read", "strong-lwt-update")


@dataclass(frozen=True)
class Case:
    statement: Statement
    # In place of `--in-flight`.
    in_flight: int | None = None


def bigint(number: int) -> bytes:
    return number.to_bytes(8, signed=True)


def columns(number: int) -> list[bytes]:
    return [number.to_bytes(COLUMN_BYTES)] * 5


LOADS = {
    table: Statement(table, text, bind)
    for table, text, bind in [
        (
            "k.accounts",
            f"UPDATE k.accounts SET balance = {OPENING_BALANCE} WHERE id = ?",
            lambda n: [bigint(n)],
        ),
        ("k.rows", UPDATE, lambda n: [*columns(n), bigint(n)]),
        (
            "k.users",
            "UPDATE k.users SET name = ? WHERE id = ?",
            lambda n: [bigint(-1 - n), bigint(n)],
        ),
    ]
}


def cases(rows: int) -> dict[str, Case]:
    """The cases on tables that were loaded with so many rows."""

    def key(number: int) -> bytes:
        return bigint(number % rows)

    def row(number: int) -> list[bytes]:
        return [*columns(number), key(number)]

    def hot_pair(_: int) -> list[bytes]:
        payer, payee = map(bigint, random.sample(range(HOT_ACCOUNTS), 2))
        return [payer, payer, payee]

    conditional = Statement("k.rows", f"{UPDATE} IF a >= 0x00", row)
    transfer = Statement("k.accounts", TRANSFER, lambda n: [key(2 * n), key(2 * n), key(2 * n + 1)])
    select, rename = "SELECT * FROM k.rows WHERE id = ?", LOADS["k.users"].text
    return {
        "strong-write": Case(Statement("k.rows", UPDATE, row)),
        "strong-read": Case(Statement("k.rows", select, lambda n: [key(n)])),
        "strong-lwt-update": Case(conditional),
        "one-partition": Case(Statement("k.rows", ONE_PARTITION, lambda n: [key(n), *row(n)])),
        "transfer": Case(transfer),
        "read-two": Case(Statement("k.accounts", READ_TWO, lambda n: [key(2 * n), key(2 * n + 1)])),
        # A new user takes a name. Its key is beyond the loaded ones.
        "unique-insert": Case(Statement("k.users", rename, lambda n: [bigint(n), bigint(rows + n)])),
        # A user gives up one name for another, which makes three partitions.
        "unique-update": Case(Statement("k.users", rename, lambda n: [bigint(n), key(n)])),
        "strong-lwt-update-1": Case(conditional, in_flight=1),
        "transfer-1": Case(transfer, in_flight=1),
        "hot-transfer": Case(Statement("k.accounts", TRANSFER, hot_pair)),
    }
