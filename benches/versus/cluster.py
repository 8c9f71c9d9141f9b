"""Starts the nodes of one server, watches them, and removes them."""

import contextlib
import socket
import struct
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from harness.process import BenchmarkError, Child, spawn

from versus import procfs
from versus.options import Options
from versus.servers import Server

START_TIMEOUT_S = 600

STARTUP, READY, QUERY, RESULT = 0x01, 0x02, 0x07, 0x08
HEADER = struct.Struct(">BBhBI")


@dataclass(frozen=True)
class Cluster:
    nodes: list[Child]
    directory: Path

    def check_alive(self) -> None:
        for node in self.nodes:
            node.check_alive()

    def usage(self) -> procfs.Usage:
        self.check_alive()
        return procfs.usage([node.process.pid for node in self.nodes])


@contextlib.contextmanager
def start(server: Server, options: Options) -> Iterator[Cluster]:
    """Yields once every node serves CQL and knows all the others."""
    check_ports(options)
    with contextlib.ExitStack() as stack:
        root = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="messina-versus-")))
        cluster = Cluster([], root)
        for node, address in enumerate(options.addresses):
            directory = root / address
            directory.mkdir()
            pin = ["taskset", "--cpu-list", str(options.cpu_of(node))]
            command = [*pin, *server.configure(options, node, directory)]
            cluster.nodes.append(
                stack.enter_context(spawn(f"{server.name} at {address}", command, directory))
            )
            _wait_for_peers(cluster, options)
        yield cluster


def check_ports(options: Options) -> None:
    """Without this, the load could go to another server, and its figures into the report."""
    for address in options.addresses:
        for flag, port in (
            ("--cql-port", options.cql_port),
            ("--storage-port", options.storage_port),
        ):
            with socket.socket() as probe:
                probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                try:
                    probe.bind((address, port))
                except OSError as error:
                    raise BenchmarkError(
                        f"cannot listen on {address}:{port}: {error.strerror};"
                        f" choose another --address or {flag}"
                    ) from None


def _wait_for_peers(cluster: Cluster, options: Options) -> None:
    deadline = time.monotonic() + START_TIMEOUT_S
    peers = len(cluster.nodes) - 1
    for node, address in zip(cluster.nodes, options.addresses, strict=False):
        while _count_peers(address, options.cql_port) != peers:
            cluster.check_alive()
            if time.monotonic() > deadline:
                raise node.error(f"did not serve CQL with {peers} peers in {START_TIMEOUT_S} s")
            time.sleep(0.25)


def _count_peers(address: str, port: int) -> int | None:
    """The rows of `system.peers`, or `None` while the node does not serve CQL."""
    query = b"SELECT count(*) FROM system.peers"
    requests = [
        (STARTUP, b"\0\x01\0\x0bCQL_VERSION\0\x053.0.0", READY),
        (QUERY, struct.pack(">I", len(query)) + query + b"\0\x01\0", RESULT),  # ONE, no flags
    ]
    try:
        with socket.create_connection((address, port), 10) as peer, peer.makefile("rb") as stream:
            for opcode, body, expected in requests:
                peer.sendall(HEADER.pack(4, 0, 0, opcode, len(body)) + body)
                *_, received, length = HEADER.unpack(stream.read(HEADER.size))
                response = stream.read(min(length, 1 << 16))
                if received != expected:
                    return None
    except (OSError, struct.error):
        return None
    return int.from_bytes(response[-8:])  # The only cell, a bigint, ends the frame.
