"""Just enough of CQL's protocol v4 for single statements."""

import socket
import struct

from harness.process import BenchmarkError

ERROR, STARTUP, QUERY = 0x00, 0x01, 0x07
ONE, QUORUM = 0x01, 0x04
HEADER = struct.Struct(">BBhBI")
TIMEOUT_S = 120


class CqlError(BenchmarkError):
    """An error response."""


def query(address: str, port: int, statement: str, consistency: int = ONE) -> bytes:
    """The body of the result."""
    text = statement.encode()
    requests = [
        (STARTUP, b"\0\x01\0\x0bCQL_VERSION\0\x053.0.0"),
        (QUERY, struct.pack(">I", len(text)) + text + struct.pack(">HB", consistency, 0)),
    ]
    try:
        peer = socket.create_connection((address, port), TIMEOUT_S)
        with peer, peer.makefile("rb") as stream:
            for opcode, body in requests:
                peer.sendall(HEADER.pack(4, 0, 0, opcode, len(body)) + body)
                *_, received, length = HEADER.unpack(stream.read(HEADER.size))
                response = stream.read(min(length, 1 << 16))
                if received == ERROR:
                    _code, size = struct.unpack_from(">IH", response)
                    message = response[6 : 6 + size].decode(errors="replace")
                    raise CqlError(f"{address} answered `{statement}` with: {message}")
    except (OSError, struct.error) as error:
        raise BenchmarkError(f"{address} did not answer `{statement}`: {error}") from None
    return response


def bigint(result: bytes) -> int:
    """The only cell of a result, which ends it."""
    return int.from_bytes(result[-8:], signed=True)
