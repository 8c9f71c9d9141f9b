"""Sends requests on a schedule, whatever the server does, and times them from when they were due.

To offer twice Messina's peak from one CPU, requests are encoded beforehand and sent in batches, and
only the headers of responses are parsed.
"""

import contextlib
import gc
import math
import select
import socket
import struct
import time
from array import array
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain

from harness.process import BenchmarkError

from versus import cql

# The requests of one tick are due together, and go to one connection.
TICK_S = 0.0005
# The requests of so many ticks share a tally.
TALLY_TICKS = 500
TALLY_S = TALLY_TICKS * TICK_S
POLL_PERIOD_S = 0.01
DRAIN_TIMEOUT_S = 120
# Below the size from which malloc maps fresh pages for each read.
READ_BYTES = 120_000

# A frame up to its stream id, for each id of the protocol.
HEADS = [struct.pack(">BBh", 4, 0, stream) for stream in range(1 << 15)]
# The stream id, opcode and length of a frame.
RESPONSE = struct.Struct(">2xhBI")

# Endless, and each is a frame from its opcode on.
Requests = Iterator[bytes]


@dataclass(slots=True)
class Tally:
    offered: int = 0
    errors: int = 0
    # Of the requests that have succeeded. The garbage collector need not visit an array.
    latencies_s: array[float] = field(default_factory=lambda: array("d"))


@dataclass
class Phase:
    """Its tallies are complete once the generator has been drained."""

    seconds: float
    # By the time at which their requests were due.
    tallies: list[Tally] = field(default_factory=list)
    scans: Tally = field(default_factory=Tally)
    # For each tick, how long after its time the generator got to it.
    lags_s: list[float] = field(default_factory=list)


class Link:
    """A connection that has finished its handshake."""

    def __init__(self, peer: socket.socket) -> None:
        peer.setblocking(False)
        self.peer, self.input, self.output = peer, b"", bytearray()
        # In overload, Cassandra sends some errors on stream 0, whatever the stream of their request.
        self.free, self.misdirected = list(reversed(range(1, len(HEADS)))), 0
        # By stream id, when the request was due and where it counts.
        self.pending: dict[int, tuple[float, Tally]] = {}

    def offer(self, requests: Requests, count: int, due: float, tally: Tally) -> None:
        """A request that finds no free stream id is never sent, as with a driver."""
        if count <= 0:
            return
        tally.offered += count
        streams = self.free[-count:]
        del self.free[-count:]
        self.pending.update(dict.fromkeys(streams, (due, tally)))
        was_blocked = bool(self.output)
        self.output += b"".join(chain.from_iterable(zip(map(HEADS.__getitem__, streams), requests)))
        if not was_blocked:
            self.flush()

    def in_flight(self) -> int:
        return len(self.pending) - self.misdirected

    def count_misdirected(self) -> None:
        """Once nothing is in flight, the requests that are left are those of the errors on stream 0."""
        for stream, (_, tally) in self.pending.items():
            tally.errors += 1
            self.free.append(stream)
        self.pending, self.misdirected = {}, 0

    def flush(self) -> None:
        with contextlib.suppress(BlockingIOError):
            del self.output[: self.peer.send(self.output)]

    def receive(self) -> None:
        if not (received := self.peer.recv(READ_BYTES)):
            raise BenchmarkError("the server has closed a connection")
        now, data, start = time.monotonic(), self.input + received, 0
        # Local names save a third of the time of this loop.
        unpack, take, release = RESPONSE.unpack_from, self.pending.pop, self.free.append
        size, header, error = len(data), RESPONSE.size, cql.ERROR
        while start + header <= size:
            stream, opcode, length = unpack(data, start)
            if (end := start + header + length) > size:
                break
            start = end
            try:
                due, tally = take(stream)
            except KeyError:
                if stream == 0 and opcode == error:
                    self.misdirected += 1
                    continue
                raise BenchmarkError(f"the server has answered the unused stream {stream}") from None
            release(stream)
            if opcode == error:
                tally.errors += 1
            else:
                tally.latencies_s.append(now - due)
        self.input = data[start:]


class Generator:
    def __init__(self, links: Sequence[Link], requests: Requests, scan_links: Sequence[Link], scans: Requests) -> None:
        self.links, self.requests, self.scan_links, self.scans = links, requests, scan_links, scans
        self._by_number = {link.peer.fileno(): link for link in [*links, *scan_links]}

    def closed_loop(self, seconds: float, in_flight: int, scans: int = 0) -> Tally:
        """Keeps so many requests in flight, and waits for the last responses."""
        tally, scanned, end = Tally(), Tally(), time.monotonic() + seconds
        with _running():
            while time.monotonic() < end:
                _top_up(self.links, self.requests, in_flight, tally)
                _top_up(self.scan_links, self.scans, scans, scanned)
                self._exchange(POLL_PERIOD_S)
            self._drain()
        return tally

    def open_loop(self, seconds: float, rates: Sequence[float], scans: int = 0) -> list[Phase]:
        """Offers each rate for so long, with no pause between them, and waits for the last responses."""
        with _running():
            start = time.monotonic()
            phases = [self._offer(start + index * seconds, seconds, rate, scans) for index, rate in enumerate(rates)]
            self._drain()
        return phases

    def _offer(self, start: float, seconds: float, rate: float, scans: int) -> Phase:
        phase, offered = Phase(seconds), 0
        for tick in range(round(seconds / TICK_S)):
            due = start + tick * TICK_S
            # A late generator still reads in each tick, or it would hold up the server.
            self._exchange(due - time.monotonic())
            while (wait_s := due - time.monotonic()) > 0:
                self._exchange(wait_s)
            phase.lags_s.append(-wait_s)
            if tick % TALLY_TICKS == 0:
                phase.tallies.append(Tally())
            count = round((tick + 1) * TICK_S * rate) - offered
            self.links[tick % len(self.links)].offer(self.requests, count, due, phase.tallies[-1])
            offered += count
            _top_up(self.scan_links, self.scans, scans, phase.scans)
        return phase

    def _exchange(self, wait_s: float) -> None:
        links = self._by_number
        blocked = [number for number, link in links.items() if link.output]
        # Unlike poll and epoll, select can wait for less than a millisecond.
        readable, writable, _ = select.select(links, blocked, [], max(wait_s, 0))
        for number in writable:
            links[number].flush()
        for number in readable:
            links[number].receive()

    def _drain(self) -> None:
        deadline = time.monotonic() + DRAIN_TIMEOUT_S
        while pending := sum(link.in_flight() for link in self._by_number.values()):
            if time.monotonic() > deadline:
                raise BenchmarkError(f"{pending:,} requests had no response {DRAIN_TIMEOUT_S} s after the load ended")
            self._exchange(POLL_PERIOD_S)
        for link in self._by_number.values():
            link.count_misdirected()


def _top_up(links: Sequence[Link], requests: Requests, in_flight: int, tally: Tally) -> None:
    if in_flight:
        each, now = math.ceil(in_flight / len(links)), time.monotonic()
        for link in links:
            link.offer(requests, each - link.in_flight(), now, tally)


@contextlib.contextmanager
def _running() -> Iterator[None]:
    """Stops the garbage collector, whose pauses would count as the server's."""
    gc.disable()
    try:
        yield
    except ConnectionError as error:
        raise BenchmarkError(f"the server has closed a connection: {error.strerror}") from None
    finally:
        gc.enable()
