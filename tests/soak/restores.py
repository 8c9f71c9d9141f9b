"""The procedures that bring data back, with the checks of what they have brought."""

import functools
import itertools
import re
import time
from datetime import datetime

from soak import checkers
from soak.checkers import Outcome, Read, Write
from soak.client import PATIENT_TIMEOUT
from soak.journal import NotYet, Violation, utc
from soak.nodes import (
    AUTO_SNAPSHOT_TTL,
)
from soak.turn import Turn
from soak.workloads.base import KEYSPACE, REPLICATION, SKEW, STRONG


def restore(turn: Turn, at: str, read: Read) -> None:
    """Restores the keyspace under another name, and checks the copy. A restore that says it is partial is not checked."""
    copy = f"copy{turn.number}"
    turn.journal.event(f"restoring {at} as {copy}")

    def is_whole() -> bool:
        code, output = turn.nodes.command(turn.member, "restore", KEYSPACE, "--at", at, "--as", copy, codes=(0, 1, 2))
        # Beside an outage, the command does not wait for the builds of views.
        if code == 1 and "all else is restored" not in output:
            raise NotYet(output)
        return code != 2

    if turn.journal.until(f"the restore of {copy}", is_whole, 3):
        for workload in turn.workloads:
            workload.check_copy(copy, read)
    else:
        turn.journal.event(f"{copy} is partial, so it is not checked")
    turn.client.insist(f"DROP KEYSPACE IF EXISTS {copy}")


def backup(turn: Turn) -> None:
    """Takes a backup, and restores it."""
    start = time.time()
    _, output = turn.nodes.insist(turn.slot, "backup", "now", codes=(0, 2))
    saved = re.search(r"Saved backup (\S+)", output)
    assert saved, output
    restore(turn, saved[1], Read(start, time.time()))


def restore_to_time(turn: Turn) -> None:
    def choose() -> float:
        _, status = turn.nodes.command(turn.member, "backup", "status")
        span = re.findall(r"^Restorable (?:from|until) +(\d{4}-[\dT:.-]+Z)", status, re.MULTILINE)
        if len(span) != 2:
            raise NotYet(status)
        first, last = (datetime.fromisoformat(text).timestamp() for text in span)
        at = round(turn.rng.uniform(max(first, last - 60), last), 3)
        # The span can have gaps.
        turn.nodes.command(turn.member, "restore", KEYSPACE, "--at", utc(at), "--as", "unused", "--dry-run")
        return at

    at = turn.journal.until("a restorable time", choose, 3)
    restore(turn, utc(at), Read(at - 2 * SKEW, at + 2 * SKEW))


def undo(turn: Turn) -> None:
    """Truncates one table and drops another, and brings each back from its automatic snapshot."""
    keyspace, numbers = f"undone{turn.number}", itertools.count(1)
    turn.client.insist(f"CREATE KEYSPACE IF NOT EXISTS {keyspace} WITH {REPLICATION}")

    def attempt(statement: str, options: str) -> None:
        # A TRUNCATE that has failed may still happen, so each attempt has its own table.
        table = f"{keyspace}.t{next(numbers)}"
        turn.client.insist(f"CREATE TABLE IF NOT EXISTS {table} (k int PRIMARY KEY, v int) {options}")
        try:
            lose_and_undo(turn, statement, table)
        except NotYet:
            turn.client.insist(f"DROP TABLE IF EXISTS {table}")
            raise

    for statement in turn.rng.sample(["TRUNCATE", "DROP TABLE"], 2):
        options = turn.rng.choice(["", f"WITH {STRONG}"])
        turn.journal.until(f"the undo of {statement}", functools.partial(attempt, statement, options), 5)
    turn.client.insist(f"DROP KEYSPACE IF EXISTS {keyspace}")


def lose_and_undo(turn: Turn, statement: str, table: str) -> None:
    writes: dict[int, list[Write]] = {}

    def write(key: int, value: int | None) -> None:
        start, insert = time.time(), f"INSERT INTO {table} (k, v) VALUES ({key}, {value})"
        turn.client.execute(f"DELETE FROM {table} WHERE k = {key}" if value is None else insert, timeout=PATIENT_TIMEOUT)
        writes.setdefault(key, []).append(Write(value, start, time.time(), Outcome.ACKNOWLEDGED))

    for value in range(24):
        write(value % 16, None if value >= 20 else value)
    expiry = time.time() + AUTO_SNAPSHOT_TTL - 1 - 2 * SKEW
    turn.client.execute(f"{statement} {table}", timeout=PATIENT_TIMEOUT)
    if statement == "TRUNCATE":
        write(16, 16)

    refusals = [""]

    def bring_back() -> None:
        # The snapshot before a merge would last for days, and so look like a leak of disk space.
        code, output = turn.nodes.command(turn.member, "restore", "--undo", table, "--no-snapshot", codes=(0, 1))
        # An earlier run may have failed only after its last step.
        if code != 0 and "already undone" not in output and time.time() < expiry:
            refusals.append(output)
            raise NotYet(output, "undo")

    turn.journal.until(f"the undo of {statement} {table}", bring_back, 3)
    if time.time() >= expiry:
        if "no node has an automatic snapshot" in refusals[-1]:
            raise Violation("undo", f"{statement} {table}: {refusals[-1]}")
        turn.journal.event(f"the snapshot of {table} may have expired before its undo, so that is not checked")
        raise NotYet(f"no undo has ended within the {AUTO_SNAPSHOT_TTL} s of its snapshot", "undo")
    start = time.time()
    rows = turn.client.insist(f"SELECT k, v FROM {table}")
    anomaly = checkers.rows(writes, [(k, v) for k, v in rows], Read(start, time.time()))
    turn.journal.check("undo", f"{statement} {table}", anomaly)
