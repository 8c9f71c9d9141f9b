"""Just enough of CQL's protocol v4 for single statements."""

import contextlib
import io
import socket
import struct
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from harness.process import BenchmarkError

ERROR, STARTUP, QUERY = 0x00, 0x01, 0x07
ONE, QUORUM = 0x01, 0x04
# Flags of a frame, of a query, and of the metadata of rows.
WARNINGS = 0x08
PAGE_SIZE, PAGING_STATE = 0x04, 0x08
GLOBAL_TABLE, MORE_PAGES, NO_METADATA = 0x01, 0x02, 0x04
# The kind of a result.
ROWS = 0x02
HEADER = struct.Struct(">BBhBI")
FRAME_BYTES_MAX = 1 << 24
TIMEOUT_S = 120


class CqlError(BenchmarkError):
    """An error response."""


@dataclass(frozen=True)
class Page:
    rows: int
    body: bytes


def query(address: str, port: int, statement: str, consistency: int = ONE) -> bytes:
    """The body of the result."""
    with _connect(address, port, statement) as execute:
        return execute(struct.pack(">HB", consistency, 0))


def pages(address: str, port: int, statement: str, size: int) -> Iterator[Page]:
    """The pages that have rows, without decoding them. The columns must have native types."""
    with _connect(address, port, statement) as execute:
        parameters = struct.pack(">HBI", ONE, PAGE_SIZE, size)
        while True:
            body = execute(parameters)
            rows, state = parse_metadata(body)
            if rows:
                yield Page(rows, body)
            if state is None:
                return
            parameters = (
                struct.pack(">HBII", ONE, PAGE_SIZE | PAGING_STATE, size, len(state)) + state
            )


def bigint(result: bytes) -> int:
    """The only cell of a result, which ends it."""
    return int.from_bytes(result[-8:], signed=True)


@contextlib.contextmanager
def _connect(address: str, port: int, statement: str) -> Iterator[Callable[[bytes], bytes]]:
    """Yields a function from the parameters of the statement to the body of its result."""

    def request(opcode: int, body: bytes) -> bytes:
        peer.sendall(HEADER.pack(4, 0, 0, opcode, len(body)) + body)
        _, flags, _, received, length = HEADER.unpack(stream.read(HEADER.size))
        response = io.BytesIO(stream.read(min(length, FRAME_BYTES_MAX)))
        for _ in range(_integer(response, 2) if flags & WARNINGS else 0):
            _string(response)
        if received == ERROR:
            _integer(response, 4)  # The code.
            raise CqlError(f"{address} answered `{statement}` with: {_string(response)}")
        return response.read()

    text = struct.pack(">I", len(statement.encode())) + statement.encode()
    try:
        peer = socket.create_connection((address, port), TIMEOUT_S)
        with peer, peer.makefile("rb") as stream:
            request(STARTUP, b"\0\x01\0\x0bCQL_VERSION\0\x053.0.0")
            yield lambda parameters: request(QUERY, text + parameters)
    except (OSError, struct.error) as error:
        raise BenchmarkError(f"{address} did not answer `{statement}`: {error}") from None


def parse_metadata(result: bytes) -> tuple[int, bytes | None]:
    """The number of rows, and the paging state."""
    stream = io.BytesIO(result)
    if _integer(stream, 4) != ROWS:
        return 0, None
    flags, columns = _integer(stream, 4), _integer(stream, 4)
    state = stream.read(_integer(stream, 4)) if flags & MORE_PAGES else None
    for column in range(0 if flags & NO_METADATA else columns):
        has_table = column == 0 or not flags & GLOBAL_TABLE
        for _ in range(3 if has_table else 1):  # Keyspace, table, column.
            _string(stream)
        _integer(stream, 2)  # The type.
    return _integer(stream, 4), state


def _integer(stream: io.BytesIO, size: int) -> int:
    return int.from_bytes(stream.read(size))


def _string(stream: io.BytesIO) -> str:
    return stream.read(_integer(stream, 2)).decode(errors="replace")
