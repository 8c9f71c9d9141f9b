#!/usr/bin/env python3
"""Server CPU of a view build, relative to that of loading its base table, on three replicas.

The base is loaded at ALL with one prepared INSERT for each row, and ten rows share a view partition.
Both figures include the flush and the compactions that follow. The status is 1 above the goal.
"""

import argparse
import random
import socket
import struct
import time
from collections.abc import Callable, Sequence
from pathlib import Path

from harness import markdown
from harness.process import BenchmarkError, exit_with, progress
from messina import Cluster, Node
from versus import cql, procfs
from versus.cql import ERROR, HEADER, STARTUP, TIMEOUT_S

RATIO_MAX = 1.5
PREPARE, EXECUTE = 0x09, 0x0A
ALL, HAS_VALUES = 0x05, 0x01
IN_FLIGHT, VALUE_BYTES = 256, 100
BUILD_TIMEOUT_S = 1_800
# Three idle nodes need far less CPU than this in a second.
IDLE_CPU_S = 0.05
OPTIONS = {"memory": "512MB", "commitlog_sync": "periodic", "auto_repair_enabled": False}
SCHEMA = (
    "CREATE KEYSPACE bench WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3}",
    "CREATE TABLE bench.base (key bigint PRIMARY KEY, owner bigint, value blob)",
)
INSERT = b"INSERT INTO bench.base (key, owner, value) VALUES (?, ?, ?)"
VIEW = (
    "CREATE MATERIALIZED VIEW bench.by_owner AS SELECT * FROM bench.base "
    "WHERE owner IS NOT NULL AND key IS NOT NULL PRIMARY KEY (owner, key)"
)


def counted(value: bytes) -> bytes:
    return struct.pack(">I", len(value)) + value


def load(node: Node, rows: int, seed: int = 1) -> None:
    def request(opcode: int, bodies: Sequence[bytes]) -> bytes:
        """Sends all at once, and returns the last response."""
        frames = (HEADER.pack(4, 0, at, opcode, len(body)) + body for at, body in enumerate(bodies))
        peer.sendall(b"".join(frames))
        response = b""
        for _ in bodies:
            *_, received, length = HEADER.unpack(stream.read(HEADER.size))
            response = stream.read(length)
            if received == ERROR:
                raise BenchmarkError(f"{node.address} refused the load: {response[6:]!r}")
        return response

    def insert(key: int) -> bytes:
        values = (key.to_bytes(8), (key // 10).to_bytes(8), rng.randbytes(VALUE_BYTES))
        return statement + struct.pack(">HBH", ALL, HAS_VALUES, 3) + b"".join(map(counted, values))

    rng = random.Random(seed)
    peer = socket.create_connection((node.address, node.port), TIMEOUT_S)
    with peer, peer.makefile("rb") as stream:
        request(STARTUP, [b"\0\x01\0\x0bCQL_VERSION\0\x053.0.0"])
        prepared = request(PREPARE, [counted(INSERT)])
        statement = prepared[4 : 6 + int.from_bytes(prepared[4:6])]
        for first in range(0, rows, IN_FLIGHT):
            request(EXECUTE, [insert(key) for key in range(first, min(first + IN_FLIGHT, rows))])


def count(node: Node, table: str) -> int:
    return cql.bigint(cql.query(node.address, node.port, f"SELECT count(*) FROM {table}"))


def build(node: Node) -> None:
    end = time.monotonic() + BUILD_TIMEOUT_S
    cql.query(node.address, node.port, VIEW)
    while not count(node, "system.built_views"):
        if time.monotonic() > end:
            raise BenchmarkError(f"the view was not built within {BUILD_TIMEOUT_S} s")
        time.sleep(0.2)


def cpu_s(nodes: Sequence[Node], work: Callable[[], None]) -> float:
    """The CPU time of all nodes, from their rest before the work until their rest after it."""

    def at_rest() -> float:
        used, end = procfs.usage(pids).cpu_s, time.monotonic() + TIMEOUT_S
        while time.monotonic() < end:
            time.sleep(1)
            before, used = used, procfs.usage(pids).cpu_s
            if used - before < IDLE_CPU_S:
                return used
        raise BenchmarkError(f"the nodes did not become idle within {TIMEOUT_S} s")

    pids = [node.spawn().pid for node in nodes]
    start = at_rest()
    work()
    for node in nodes:
        node.nodetool("flush")
    return at_rest() - start


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="an optimised build")
    parser.add_argument("--rows", type=int, default=300_000, help="of the base table")
    options = parser.parse_args()
    with Cluster(3, OPTIONS, binary=options.binary) as cluster:
        first = cluster.nodes[0]
        for statement in SCHEMA:
            cql.query(first.address, first.port, statement)
        progress("load")
        loading = cpu_s(cluster.nodes, lambda: load(first, options.rows))
        progress("view build")
        building = cpu_s(cluster.nodes, lambda: build(first))
        scan = cql.pages(first.address, first.port, "SELECT key FROM bench.by_owner", 5_000)
        if (found := sum(page.rows for page in scan)) != options.rows:
            raise BenchmarkError(f"the view has {found:,} of {options.rows:,} rows")
    rows = [
        [name, f"{seconds:.2f} s", f"{seconds / options.rows * 1e6:.1f} µs", f"{seconds / loading:.2f}"]
        for name, seconds in (("Load", loading), ("View build", building))
    ]
    print(markdown.table(["Work", "Server CPU", "For each row", "Ratio"], rows))
    return int(building > RATIO_MAX * loading)


if __name__ == "__main__":
    exit_with(main)
