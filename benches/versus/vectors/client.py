"""Executes one prepared statement many times, with several requests in flight."""

import socket
import struct
from collections.abc import Iterable, Iterator, Sequence

from versus.cql import ERROR, HEADER, ONE, STARTUP, TIMEOUT_S, CqlError

PREPARE, EXECUTE = 0x09, 0x0A
VALUES = 0x01


def execute(
    address: tuple[str, int], statement: str, values: Iterable[Sequence[bytes]], in_flight: int
) -> Iterator[tuple[int, bytes]]:
    """The number of each execution and the body of its result, as they complete."""
    with socket.create_connection(address, TIMEOUT_S) as peer, peer.makefile("rb") as responses:
        peer.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)

        def send(stream: int, opcode: int, body: bytes) -> None:
            peer.sendall(HEADER.pack(4, 0, stream, opcode, len(body)) + body)

        def receive() -> tuple[int, bytes]:
            _, _, stream, opcode, length = HEADER.unpack(responses.read(HEADER.size))
            body = responses.read(length)
            if opcode == ERROR:
                raise CqlError(f"`{statement}` failed: {body[6:300].decode(errors='replace')}")
            return stream, body

        send(0, STARTUP, b"\0\x01\0\x0bCQL_VERSION\0\x053.0.0")
        receive()
        send(0, PREPARE, struct.pack(">I", len(statement)) + statement.encode())
        prepared = receive()[1]
        identifier = prepared[4 : 6 + int.from_bytes(prepared[4:6])]
        pending: dict[int, int] = {}
        for number, row in enumerate(values):
            stream = len(pending)
            if stream == in_flight:
                stream, body = receive()
                yield pending[stream], body
            pending[stream] = number
            cells = b"".join(struct.pack(">I", len(cell)) + cell for cell in row)
            send(stream, EXECUTE, identifier + struct.pack(">HBH", ONE, VALUES, len(row)) + cells)
        for _ in pending:
            stream, body = receive()
            yield pending[stream], body


def integers(result: bytes, column: str) -> list[int]:
    """The rows of a result whose only column is this `int`."""
    metadata_end = struct.pack(">H", len(column)) + column.encode() + b"\0\x09"
    rows = result[result.index(metadata_end) + len(metadata_end) + 4 :]
    return [value for _, value in struct.iter_unpack(">ii", rows)]
