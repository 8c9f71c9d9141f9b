#!/usr/bin/env python3
"""Server CPU per request of one build of messina, relative to that of another.

Both builds run at once and get their requests in turn, so that a noisy machine slows both alike.
Each node has a periodic commit log and, unless its case says otherwise, one shard. The client knows
neither shards nor tablets. The nodes use the addresses 127.0.47.x.
"""

import argparse
import contextlib
import os
import random
import socket
import ssl
import struct
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from harness import machine, markdown
from harness.process import BenchmarkError, Child, exit_with, progress, spawn_node
from messina import Node
from messina.node import start_all
from versus import procfs
from versus.cql import ERROR, HEADER, QUERY, QUORUM, STARTUP

PREPARE, EXECUTE = 0x09, 0x0A
VALUES_AND_SKIP_METADATA = 0x03
IN_FLIGHT = 256
KEYS = 100_000
TIMEOUT_S = 60
TESTDATA = Path(__file__).resolve().parent / "testdata"
TLS = f"{{enabled: true, certificate: '{TESTDATA}/node.pem', keyfile: '{TESTDATA}/node.key'}}"


@dataclass(frozen=True)
class Case:
    name: str
    nodes: int = 1
    shards: int = 1
    options: Mapping[str, object] = field(default_factory=dict)
    keyspace_options: str = ""
    has_tls: bool = False
    is_flushed: bool = False


CASES = [
    Case("plain"),
    # Half of the requests belong to the other shard.
    Case("two shards", shards=2),
    Case("TLS", options={"client_encryption_options": TLS}, has_tls=True),
    Case("strongly consistent", nodes=3, keyspace_options=" AND consistency = 'global'"),
    # Little memory and a flush before the reads, so that the engine does its part.
    Case("fjall", options={"backend": "fjall", "memory": "128MB"}, is_flushed=True),
]


class Connection:
    """Protocol v4, with many requests in flight."""

    def __init__(self, address: str, has_tls: bool) -> None:
        self.socket = socket.create_connection((address, 9042), TIMEOUT_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if has_tls:
            context = ssl.create_default_context(cafile=TESTDATA / "authority.pem")
            context.check_hostname = False
            self.socket = context.wrap_socket(self.socket)
        self.responses = self.socket.makefile("rb", 1 << 20)
        self.call(STARTUP, [b"\0\x01\0\x0bCQL_VERSION\0\x053.0.0"])

    def call(self, opcode: int, bodies: Sequence[bytes]) -> bytes:
        """Sends all requests at once, and returns the body of the last response."""
        frames = (HEADER.pack(4, 0, at, opcode, len(one)) + one for at, one in enumerate(bodies))
        self.socket.sendall(b"".join(frames))
        for _ in bodies:
            header = self.responses.read(HEADER.size)
            if len(header) < HEADER.size:
                raise BenchmarkError("a node has closed its connection")
            *_, received, length = HEADER.unpack(header)
            body = self.responses.read(length)
            if received == ERROR:
                raise BenchmarkError(f"a request failed: {body[6:].decode(errors='replace')}")
        return body

    def query(self, text: str) -> None:
        self.call(QUERY, [sized(text.encode()) + struct.pack(">HB", QUORUM, 0)])

    def prepare(self, text: str) -> bytes:
        """Returns the start of the body of an EXECUTE request, which the values follow."""
        statement_id = self.call(PREPARE, [sized(text.encode())])[4:22]
        return statement_id + struct.pack(">HBH", QUORUM, VALUES_AND_SKIP_METADATA, text.count("?"))


def sized(value: bytes) -> bytes:
    return struct.pack(">I", len(value)) + value


@dataclass(frozen=True)
class Cluster:
    first: Node
    children: list[Child]
    connection: Connection

    def cpu_s(self) -> float:
        return procfs.usage([child.process.pid for child in self.children]).cpu_s


@contextlib.contextmanager
def start(binary: Path, case: Case, first: int) -> Iterator[Cluster]:
    addresses = [f"127.0.47.{first + node}" for node in range(case.nodes)]
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="messina-bench-")))
        options = {"smp": case.shards, "commitlog_sync": "periodic", "seeds": addresses[0], **case.options}
        nodes = [Node(binary, folder, each, {"prometheus_port": 0}, options) for each in addresses]
        children = [stack.enter_context(spawn_node("messina", node)) for node in nodes]
        start_all(nodes, TIMEOUT_S)
        connection = Connection(addresses[0], case.has_tls)
        connection.query(
            "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', "
            f"'replication_factor': {case.nodes}}}{case.keyspace_options}"
        )
        connection.query(
            "CREATE TABLE k.t (key blob PRIMARY KEY, c0 blob, c1 blob, c2 blob, c3 blob, c4 blob)"
        )
        yield Cluster(nodes[0], children, connection)


def measure(clusters: Sequence[Cluster], text: str, requests: int, in_flight: int) -> list[float]:
    """Returns the µs of CPU that each cluster takes for a request."""
    rng = random.Random(1)
    statements = [cluster.connection.prepare(text) for cluster in clusters]
    keys = rng.sample(range(KEYS), KEYS)
    batches = max(1, requests // in_flight)
    before = [cluster.cpu_s() for cluster in clusters]
    for batch in range(batches):
        values = [
            sized(keys[number % KEYS].to_bytes(16))
            + b"".join(sized(rng.randbytes(34)) for _ in range(text.count("?") - 1))
            for number in range(batch * in_flight, (batch + 1) * in_flight)
        ]
        # The build that goes first finds the CPU caches colder.
        for at in rng.sample(range(len(clusters)), len(clusters)):
            clusters[at].connection.call(EXECUTE, [statements[at] + one for one in values])
    spent = (cluster.cpu_s() - cpu_s for cluster, cpu_s in zip(clusters, before, strict=True))
    return [cpu_s / (batches * in_flight) * 1e6 for cpu_s in spent]


def compare(case: Case, baseline: Path, binary: Path, requests: int, in_flight: int) -> list[str]:
    progress(f"measuring: {case.name}")
    with start(baseline, case, 1) as first, start(binary, case, 11) as second:
        clusters, requests = [first, second], requests // case.nodes**2
        insert = "INSERT INTO k.t (key, c0, c1, c2, c3, c4) VALUES (?, ?, ?, ?, ?, ?)"
        writes = measure(clusters, insert, requests, in_flight)
        if case.is_flushed:
            for cluster in clusters:
                cluster.first.nodetool("flush")
        reads = measure(clusters, "SELECT * FROM k.t WHERE key = ?", requests, in_flight)
    return [case.name, *(f"{new:.2f} / {old:.2f}: {new / old:.2f}" for old, new in (writes, reads))]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="such as target/release/messina")
    parser.add_argument("baseline", type=Path, help="such as target/dist/messina")
    text = "writes and reads in each case; three nodes get a ninth (%(default)s)"
    parser.add_argument("--requests", type=int, default=1_000_000, help=text)
    text = "requests that the client sends at once (%(default)s)"
    parser.add_argument("--in-flight", type=int, default=IN_FLIGHT, help=text)
    options = parser.parse_args()
    if not 1 <= options.in_flight <= IN_FLIGHT:
        parser.error(f"--in-flight must be from 1 to {IN_FLIGHT}")
    if options.requests < KEYS:
        parser.error(f"--requests must be at least {KEYS}, or the CPU time is too short to measure")
    for path in (options.binary, options.baseline):
        if not os.access(path, os.X_OK):
            parser.error(f"{path} is not a program; build it with cargo first")
    binaries = options.baseline.resolve(), options.binary.resolve()
    rows = [compare(case, *binaries, options.requests, options.in_flight) for case in CASES]
    print(machine.hardware(), end="\n\n")
    print(markdown.table(["case", "write, µs: ratio", "read, µs: ratio"], rows))
    return 0


if __name__ == "__main__":
    exit_with(main)
