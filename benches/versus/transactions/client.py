"""Keeps prepared statements in flight, and routes them as a driver does that knows tablets.

Unlike latte, it can send everything through one node, and be cut off with its requests in flight.
"""

import contextlib
import itertools
import select
import socket
import struct
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field

from harness.process import BenchmarkError

from versus import cql
from versus.cluster import Cluster
from versus.transactions.routing import Leaders

PREPARE, EXECUTE = 0x09, 0x0A
# A flag of a frame, and two of a query.
CUSTOM_PAYLOAD = 0x04
VALUES, SKIP_METADATA = 0x01, 0x02
STARTUP_OPTIONS = b"\0\x02\0\x0bCQL_VERSION\0\x053.0.0\0\x12TABLETS_ROUTING_V1\0\0"
READ_BYTES = 1 << 16
POLL_PERIOD_S = 0.1

Values = Sequence[bytes]


@dataclass(frozen=True)
class Statement:
    # The table of its routing key, which is a bigint.
    table: str
    text: str
    # The bound values of the request with this number.
    bind: Callable[[int], Values]


@dataclass
class Run:
    seconds: float = 0
    # Of the requests that have succeeded.
    latencies_s: list[float] = field(default_factory=list)
    errors: list[str] = field(default_factory=list)
    longest_s: float = 0


def succeeded(result: Run) -> int:
    if result.errors:
        raise BenchmarkError(f"{len(result.errors)} requests have failed: {result.errors[0]}")
    return len(result.latencies_s)


class Connection:
    """A connection to one node, with one prepared statement."""

    def __init__(self, peer: socket.socket, text: str) -> None:
        self.peer, self.input, self.output = peer, b"", bytearray()
        peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._call(cql.STARTUP, STARTUP_OPTIONS)
        prepared = self._call(PREPARE, len(text).to_bytes(4) + text.encode())
        end = 6 + int.from_bytes(prepared[4:6])
        _flags, markers, keys, first = struct.unpack_from(">IIIH", prepared, end)
        # The position of the bound value by which a driver routes the statement.
        self.key_position: int | None = first if keys else None
        parameters = struct.pack(">HBH", cql.QUORUM, VALUES | SKIP_METADATA, markers)
        # With its length, as EXECUTE takes it.
        self.statement_id = prepared[4:end]
        self.prefix = self.statement_id + parameters

    def fileno(self) -> int:
        return self.peer.fileno()

    def queue(self, stream: int, values: Values) -> None:
        body = self.prefix + b"".join([len(value).to_bytes(4) + value for value in values])
        self.output += cql.HEADER.pack(4, 0, stream, EXECUTE, len(body)) + body

    def queue_page(self, stream: int, values: Values, rows: int, state: bytes | None = None) -> None:
        """Asks for the page that follows `state`."""
        flags = VALUES | SKIP_METADATA | cql.PAGE_SIZE | (0 if state is None else cql.PAGING_STATE)
        body = self.statement_id + struct.pack(">HBH", cql.QUORUM, flags, len(values))
        body += b"".join([len(value).to_bytes(4) + value for value in values]) + rows.to_bytes(4)
        if state is not None:
            body += len(state).to_bytes(4) + state
        self.output += cql.HEADER.pack(4, 0, stream, EXECUTE, len(body)) + body

    def flush(self) -> None:
        if self.output:
            self.peer.sendall(self.output)
            self.output.clear()

    def receive(self) -> list[tuple[int, int, int, bytes]]:
        """Reads once, and returns the flags, stream, opcode and body of each complete frame."""
        if not (received := self.peer.recv(READ_BYTES)):
            raise BenchmarkError("a node has closed its connection")
        data, start, frames = self.input + received, 0, []
        while (body := start + cql.HEADER.size) <= len(data):
            _, flags, stream, opcode, length = cql.HEADER.unpack_from(data, start)
            if body + length > len(data):
                break
            start = body + length
            if flags & cql.WARNINGS:
                body = _skip_strings(data, body)
            frames.append((flags, stream, opcode, data[body:start]))
        self.input = data[start:]
        return frames

    def results(self) -> Iterator[tuple[int, bytes]]:
        """Reads once, and yields the stream and the body of each response. An error is raised."""
        for flags, stream, opcode, body in self.receive():
            result = _without_payload(body) if flags & CUSTOM_PAYLOAD else body
            if opcode == cql.ERROR:
                raise cql.CqlError(_message(result))
            yield stream, result

    def execute(self, values: Values) -> bytes:
        """Sends the only request in flight, and returns the body of its response."""
        self.queue(0, values)
        self.flush()
        return self._response()

    def _call(self, opcode: int, body: bytes) -> bytes:
        self.peer.sendall(cql.HEADER.pack(4, 0, 0, opcode, len(body)) + body)
        return self._response()

    def _response(self) -> bytes:
        while not (frames := self.receive()):
            pass
        _, _, received, response = frames[0]
        if received == cql.ERROR:
            raise cql.CqlError(_message(response))
        return response


def _skip_strings(data: bytes, start: int) -> int:
    end = start + 2
    for _ in range(int.from_bytes(data[start:end])):
        end += 2 + int.from_bytes(data[end : end + 2])
    return end


def _without_payload(body: bytes) -> bytes:
    end = 2
    for _ in range(int.from_bytes(body[:2])):
        end += 2 + int.from_bytes(body[end : end + 2])
        end += 4 + int.from_bytes(body[end : end + 4])
    return body[end:]


def _message(error: bytes) -> str:
    return error[6 : 6 + int.from_bytes(error[4:6])].decode(errors="replace")


def after(seconds: float) -> Callable[[], bool]:
    deadline = time.monotonic() + seconds
    return lambda: time.monotonic() > deadline


class Client:
    def __init__(self, nodes: Cluster) -> None:
        self.nodes = nodes
        self.numbers = itertools.count()
        self.leaders: defaultdict[str, Leaders] = defaultdict(Leaders)
        select_id = "SELECT host_id FROM system.local"
        self.host_ids = {nodes.query(node, select_id)[-16:]: node for node in nodes.nodes}

    def run_each(self, statement: Statement, count: int, in_flight: int) -> Run:
        """Sends the requests with the first `count` numbers."""
        with self._connect(statement, list(self.nodes.nodes)) as connections:
            return self._pump(connections, statement, iter(range(count)), in_flight, lambda: False)

    def run_until(self, statement: Statement, is_over: Callable[[], bool], in_flight: int) -> Run:
        """Waits for the last responses."""
        numbers = itertools.takewhile(lambda _: not is_over(), self.numbers)
        with self._connect(statement, list(self.nodes.nodes)) as connections:
            return self._pump(connections, statement, numbers, in_flight, lambda: False)

    @contextlib.contextmanager
    def interrupt(
        self, statement: Statement, seconds: float, in_flight: int, node: int
    ) -> Iterator[Run]:
        """Sends everything to one node, and yields while the last requests are in flight."""
        with self._connect(statement, [node]) as connections:
            yield self._pump(connections, statement, self.numbers, in_flight, after(seconds))

    @contextlib.contextmanager
    def _connect(self, statement: Statement, nodes: list[int]) -> Iterator[dict[int, Connection]]:
        options, connections = self.nodes.options, {}
        with contextlib.ExitStack() as stack:
            for node in nodes:
                address = options.address_of(node), options.cql_port
                peer = stack.enter_context(socket.create_connection(address, cql.TIMEOUT_S))
                connections[node] = Connection(peer, statement.text)
            yield connections

    def _pump(
        self,
        connections: dict[int, Connection],
        statement: Statement,
        numbers: Iterator[int],
        in_flight: int,
        is_interrupted: Callable[[], bool],
    ) -> Run:
        run, free, sent_at = Run(), list(range(in_flight)), [0.0] * in_flight
        peers = list(connections.values())
        position, leaders = peers[0].key_position, self.leaders[statement.table]
        by_host = {host_id: connections.get(node) for host_id, node in self.host_ids.items()}
        started = received_at = time.monotonic()
        while True:
            while free and (number := next(numbers, None)) is not None:
                values, stream = statement.bind(number), free.pop()
                leader = None if position is None else by_host.get(leaders.find(values[position]))
                (leader or peers[number % len(peers)]).queue(stream, values)
                sent_at[stream] = time.monotonic()
            for peer in peers:
                peer.flush()
            if len(free) == in_flight or is_interrupted():
                run.seconds = time.monotonic() - started
                return run
            if time.monotonic() > received_at + cql.TIMEOUT_S:
                raise BenchmarkError(f"no response to `{statement.text}` in {cql.TIMEOUT_S} s")
            for peer in select.select(peers, [], [], POLL_PERIOD_S)[0]:
                received_at = time.monotonic()
                for flags, stream, opcode, body in peer.receive():
                    free.append(stream)
                    run.longest_s = max(run.longest_s, received_at - sent_at[stream])
                    if opcode == cql.ERROR:
                        run.errors.append(_message(body))
                    else:
                        run.latencies_s.append(received_at - sent_at[stream])
                    if flags & CUSTOM_PAYLOAD:
                        leaders.learn(body)
