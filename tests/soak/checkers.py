"""Compares what was read with what was written. Each checker returns the anomaly that it finds, or `None`."""

import math
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from statistics import median

REPLICAS = 3
QUORUM = 2


class Outcome(Enum):
    ACKNOWLEDGED = "acknowledged"
    REFUSED = "refused"
    UNKNOWN = "unknown"


@dataclass
class Write:
    """Its `value` is unique, or `None` for a delete. After its `end`, it cannot overwrite a write that begins."""

    value: int | None
    start: float
    end: float = math.inf
    outcome: Outcome = Outcome.UNKNOWN
    replicas: int = QUORUM


@dataclass(frozen=True)
class Read:
    start: float
    end: float
    replicas: int = QUORUM
    # See `Journal.last_loss`.
    last_loss: float = 0.0
    # Whether a write with an unknown outcome may show although it was overwritten.
    shows_unknown: bool = False

    def must_see(self, write: Write) -> bool:
        overlaps = write.replicas + self.replicas > REPLICAS
        is_kept = write.replicas >= QUORUM or write.start > self.last_loss
        return write.outcome is Outcome.ACKNOWLEDGED and write.end < self.start and overlaps and is_kept


# The writes of each key, in the order in which its only writer has made them.
Writes = Mapping[int, Sequence[Write]]


def possible(writes: Sequence[Write], read: Read) -> set[int | None]:
    """The values that a read may return for one key."""
    floor = next((write.start for write in reversed(writes) if read.must_see(write)), -math.inf)
    values = {
        write.value
        for write in writes
        if write.outcome is not Outcome.REFUSED
        and write.start <= read.end
        and (write.end > floor or write.start >= floor or (read.shows_unknown and write.outcome is Outcome.UNKNOWN))
    }
    return values | {None} if floor == -math.inf else values


def rows(
    writes: Writes,
    found: Sequence[tuple[int, int]],
    read: Read,
    matches: Callable[[int], bool] = lambda _: True,
) -> str | None:
    """Checks the keys and values that a read has found, which has asked for all rows whose value `matches`."""
    values = dict(found)
    if len(values) < len(found):
        return f"a row is returned twice in {found}"
    if strangers := values.keys() - writes.keys():
        return f"the rows {strangers} were never written, or not asked for"
    for key, history in writes.items():
        allowed = {value if value is not None and matches(value) else None for value in possible(history, read)}
        if values.get(key) not in allowed:
            return f"row {key} is {values.get(key)}, and not one of {allowed}, in {read}; last writes: {history[-4:]}"
    return None


def unique(names: Sequence[int]) -> str | None:
    """Checks the values that the rows had at one instant."""
    twice = [name for name, count in Counter(names).items() if count > 1]
    return f"several rows have the values {twice}" if twice else None


def refusal(writes: Writes, key: int, read: Read, matches: Callable[[int], bool]) -> str | None:
    """Checks that a row other than `key` can have had the value that a unique index has refused."""
    others = (value for other in writes if other != key for value in possible(writes[other], read))
    if any(value is not None and matches(value) for value in others):
        return None
    return f"row {key} was refused a value that no other row had, in {read}"


def counter(increments: Sequence[Write], value: int, read: Read) -> str | None:
    least = sum(read.must_see(one) for one in increments)
    most = sum(one.outcome is not Outcome.REFUSED and one.start <= read.end for one in increments)
    return None if least <= value <= most else f"the counter is {value}, and not from {least} to {most}, in {read}"


def balances(found: Sequence[int], accounts: int, total: int) -> str | None:
    is_right = len(found) == accounts and sum(found) == total and min(found) >= 0
    return None if is_right else f"{accounts} accounts with {total} in all have the balances {found}"


def in_step(found: Sequence[int], offsets: Sequence[int], most: int) -> str | None:
    """Checks values that began as `offsets`, that each statement changes alike, and that must stay from 0 to `most`."""
    if len(found) != len(offsets) or len({value - offset for value, offset in zip(found, offsets)}) > 1:
        return f"the values {found} no longer differ as {offsets} do"
    return None if min(found) >= 0 and max(found) <= most else f"the values {found} are not all from 0 to {most}"


def isolated(values: Sequence[int], parts: int) -> str | None:
    """Checks the rows of a partition, all of which each batch sets to its own value."""
    is_right = not values or (len(values) == parts and len(set(values)) == 1)
    return None if is_right else f"batches of {parts} rows have left the values {values}"


def finished(write: Write, found: int, parts: int, last_loss: float) -> str | None:
    """Checks how many parts of a logged batch or of a write at ANY exist, once the cluster has delivered all it has."""
    is_acknowledged = write.outcome is Outcome.ACKNOWLEDGED
    # Its hint or its batchlog entry may have gone with a node.
    if write.start <= last_loss and not (is_acknowledged and write.replicas >= QUORUM):
        return None
    return None if found == parts or not (found or is_acknowledged) else f"{found} of {parts} parts exist of {write}"


class Right(Enum):
    NONE = "no right"
    MASKED = "SELECT without UNMASK"
    CLEAR = "SELECT and UNMASK"


def access(right: Right, found: Sequence[object], error: str, secret: str) -> str | None:
    """Checks the response to a request for a row that exists, and that has `secret` in a masked column."""
    is_right = bool(found) == (right is not Right.NONE) and (secret in f"{found} {error}") == (right is Right.CLEAR)
    return None if is_right else f"a role with {right.value} got {error or found}"


def poll(right: Right, found: Sequence[object], error: str, secret: str) -> str | None:
    """Checks what a poll has returned of the changes that were made after its role was left with `right`."""
    return access(right if found else Right.NONE, found, error, secret)


def expiry(write: Write, ttl: int, error: float, read: Read, is_alive: bool) -> str | None:
    """Checks a read that follows an acknowledged write. Clocks and their rounding are off by at most `error`."""
    if not is_alive and read.end < write.start + ttl - error:
        return f"{write} with a TTL of {ttl} s is gone in {read}"
    if is_alive and read.start > write.end + ttl + error:
        return f"{write} with a TTL of {ttl} s is alive in {read}"
    return None


def stays_expired(sightings: Sequence[bool]) -> str | None:
    """Checks whether each of consecutive linearizable reads has seen a value."""
    is_right = list(sightings) == sorted(sightings, reverse=True)
    return None if is_right else f"an expired value has come back; the reads have seen {sightings}"


def feed(writes: Sequence[Write], changes: Sequence[int | None], is_strong: bool) -> str | None:
    """Checks the changes of one key, from a feed that has caught up with its writes."""
    delivered = Counter(changes)
    made = Counter(write.value for write in writes if write.outcome is not Outcome.REFUSED)
    due = [write.value for write in writes if write.outcome is Outcome.ACKNOWLEDGED and write.replicas >= QUORUM]
    if missing := Counter(due) - delivered:
        return f"it lacks {[write for write in writes if write.value in missing][-4:]}"
    if strangers := delivered.keys() - made.keys():
        return f"it has {strangers}, which were refused or never written"
    if is_strong:
        if repeated := delivered - made:
            return f"it repeats {list(repeated)}"
        rest = iter(changes)
        if not all(value in rest for value in due):
            return f"it has {changes}, which is not in the order {due}"
    return None


def levels_off(samples: Sequence[float], slack: float, budget: float = 0) -> str | None:
    """Rejects a use that grows by more than `slack` in both the second and the last third, and ends above `budget`."""
    ninth = len(samples) // 9
    early, middle, late = (median(samples[end - ninth : end]) for end in (3 * ninth, 6 * ninth, len(samples)))
    # What fills a cache or a log slows down, and a leak does not.
    if late > budget and middle - early > slack and late - middle > max(slack, (middle - early) / 2):
        return f"it has grown from {early:.0f} over {middle:.0f} to {late:.0f}"
    return None
