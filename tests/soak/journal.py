"""The record of a run: its requests, its timeline, and the checks that it has made."""

import threading
import time
from collections import Counter
from collections.abc import Callable
from datetime import UTC, datetime
from pathlib import Path

# Seconds. Nothing is checked by its speed, so this only has to outlast an overloaded machine.
HANG_TIMEOUT = 600

# A run fails unless it has checked each of these.
GUARANTEES = {
    "acknowledged writes": "after faults, a table has each write that was acknowledged at QUORUM",
    "consistency levels": "a read sees each acknowledged write whose replicas overlap its own",
    "strong reads": "a read of a strongly consistent table sees each acknowledged write, and no refused one",
    "lwt": "conditional writes and SERIAL reads are linearizable",
    "transactions": "transactions and plain statements on the same rows are strictly serializable",
    "transfers": "a transaction is applied wholly or not at all",
    "constraints": "a statement on several partitions changes all or none, also if one of them violates a constraint",
    "logged batches": "a logged batch is whole once it is acknowledged, and any other ends up whole or absent",
    "partition batches": "no read sees a part of a batch for one partition",
    "writes at any": "a write at ANY arrives unless a node loses its data",
    "counters": "a counter has each acknowledged increment once",
    "ttl": "a value lives until its TTL ends, and then stays gone",
    "unique index": "no two rows have the same value, and only a taken value is refused",
    "view": "a view has the rows of its table",
    "strong view": "the view of a strongly consistent table is never stale",
    "global index": "a global index finds the rows of its table",
    "attached index": "an attached index finds the rows of its table",
    "feed": "the feed has each write that was acknowledged at QUORUM",
    "strong feed": "the feed of a strongly consistent table has each committed write once, in order",
    "restore": "a restore has the writes that were acknowledged before its time, and none that began after it",
    "undo": "the undo of a DROP or TRUNCATE brings back the rows, and keeps those that were written since",
    "permissions": "a grant and a revocation apply to the next request on each node that has them",
    "masks": "a role without UNMASK finds no masked value",
    "recreated role": "the session of a dropped role gets no right of a new role with its name",
    "waiting poll": "a poll of the feed returns nothing that its role has lost the right to see while it waited",
    "encryption": "no file of a node or of a backup has a value in the clear",
    "memory": "the memory of a node levels off",
    "open files": "the open files of a node level off",
    "disk space": "the disk space of the nodes levels off",
    "progress": "each procedure ends, and the cluster heals and serves every kind of request",
    "no crash": "no node exits by itself, panics, or takes a valid request for an invalid one",
}


class Violation(Exception):
    """The cluster has broken one of the `GUARANTEES`."""

    def __init__(self, kind: str, evidence: str) -> None:
        super().__init__(f"{kind}: {GUARANTEES[kind]}\n  {evidence}")
        self.kind = kind


class NotYet(Exception):
    """An attempt has failed in a way that a fault explains. If that lasts, it violates the guarantee `kind`."""

    def __init__(self, cause: str, kind: str = "progress") -> None:
        super().__init__(cause)
        self.kind = kind


class Stopped(Exception):
    """The run is over, so this thread is to end."""


def utc(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")


class Journal:
    """All threads share it. Its times are those of the wall clock, as in the nodes' logs."""

    def __init__(self, directory: Path) -> None:
        self.checks: Counter[str] = Counter()
        self.requests: Counter[str] = Counter()
        self.timeline: list[str] = []
        self.failure: BaseException | None = None
        self.stopped = threading.Event()
        # Writes at ONE from before this time may have gone with their only replica.
        self.last_loss = 0.0
        self._lock = threading.Lock()
        self._file = (directory / "journal.log").open("w", buffering=1)

    def record(self, line: str) -> None:
        with self._lock:
            self._file.write(f"{utc(time.time())} {line}\n")

    def request(self, result: str, line: str) -> None:
        with self._lock:
            self.requests[result] += 1
        self.record(line)

    def event(self, text: str) -> None:
        self.record(f"== {text}")
        with self._lock:
            self.timeline.append(f"{utc(time.time())} {text}")
            print(self.timeline[-1], flush=True)

    def check(self, kind: str, where: str, anomaly: str | None, count: int = 1) -> None:
        """Takes the verdict of a checker on `count` observations."""
        if anomaly is not None:
            raise Violation(kind, f"{where}: {anomaly}")
        with self._lock:
            self.checks[kind] += count

    def unchecked(self) -> list[str]:
        return [kind for kind in GUARANTEES if not self.checks[kind]]

    def guard(self, work: Callable[[], object]) -> None:
        """Runs the work of a thread. The first failure stops all threads."""
        try:
            work()
        except Stopped:
            pass
        except BaseException as error:  # noqa: BLE001
            with self._lock:
                if not self.stopped.is_set():
                    self.failure = error
                    self.stopped.set()

    def sleep(self, seconds: float) -> None:
        if self.stopped.wait(seconds):
            raise Stopped

    def until[T](self, what: str, attempt: Callable[[], T], pause: float = 1.0) -> T:
        """Repeats an attempt while it raises `NotYet`."""
        deadline, last = time.monotonic() + HANG_TIMEOUT, ""
        while True:
            try:
                return attempt()
            except NotYet as error:
                if str(error) != last:
                    last = str(error)
                    self.record(f"waiting for {what}: {last}")
                if time.monotonic() > deadline:
                    raise Violation(error.kind, f"waited {HANG_TIMEOUT} s for {what}: {error}") from None
            self.sleep(pause)
