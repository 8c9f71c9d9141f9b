#!/usr/bin/env python3
"""How long background jobs take while clients saturate the CPUs.

replication: four nodes change the replication factor of 50 MB from 3 to 4 and back, until their
tablets are at rest. backup: three nodes back up 1 MiB beside transactions that transfer money.
Each node has one shard, and all share two CPUs. The exit code is 1 if a target is missed.
"""

import argparse
import contextlib
import http.client
import os
import random
import socket
import struct
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from harness import markdown, process
from harness.process import BenchmarkError, exit_with, progress
from messina import Cluster, Node
from versus.cql import ERROR, HEADER, QUERY, QUORUM, STARTUP, query

CPUS = 2
IN_FLIGHT = 64
CONNECTIONS_PER_NODE = 2
WARM_UP_S = 2
ROW_BYTES = 1_000
REPLICATED_ROWS = 50_000
ACCOUNTS = 1_050


def frame(opcode: int, body: bytes, stream: int = 0) -> bytes:
    return HEADER.pack(4, 0, stream, opcode, len(body)) + body


class Connection(contextlib.ExitStack):
    def __init__(self, node: Node, timeout_s: float) -> None:
        super().__init__()
        self.peer = self.enter_context(socket.create_connection((node.address, node.port), timeout_s))
        self.input = self.enter_context(self.peer.makefile("rb"))
        self.peer.sendall(frame(STARTUP, b"\0\x01\0\x0bCQL_VERSION\0\x053.0.0"))
        self.has_succeeded()

    def __enter__(self) -> Self:
        return self

    def has_succeeded(self) -> bool:
        head = self.input.read(HEADER.size)
        if len(head) < HEADER.size:
            raise BenchmarkError("a node has closed a connection")
        *_, opcode, length = HEADER.unpack(head)
        self.input.read(length)
        return bool(opcode != ERROR)

    def run(self, statements: Sequence[str]) -> int:
        """Sends all at once at QUORUM, and returns how many succeed."""
        texts = (statement.encode() for statement in statements)
        bodies = (struct.pack(">I", len(text)) + text + struct.pack(">HB", QUORUM, 0) for text in texts)
        self.peer.sendall(b"".join(frame(QUERY, body, stream) for stream, body in enumerate(bodies)))
        return sum(self.has_succeeded() for _ in statements)


@dataclass(frozen=True)
class Result:
    seconds: float
    served: int
    failed: int


@dataclass(frozen=True)
class Bench:
    binary: Path
    nodes: Sequence[Node]
    timeout_s: float

    def execute(self, statement: str) -> None:
        with Connection(self.nodes[0], self.timeout_s) as connection:
            if not connection.run([statement]):
                raise BenchmarkError(f"`{statement}` has failed")

    def fill(self, rows: int, table_options: str = "") -> None:
        first = self.nodes[0]
        query(first.address, first.port, f"CREATE KEYSPACE k WITH {replication(3)}")
        table = "CREATE TABLE k.t (p int PRIMARY KEY, balance int, filler blob)"
        query(first.address, first.port, f"{table} {table_options}")
        self.await_rest()
        with Connection(first, self.timeout_s) as connection:
            for start in range(0, rows, IN_FLIGHT):
                inserts = [
                    f"INSERT INTO k.t (p, balance, filler) VALUES ({p}, 100, 0x{os.urandom(ROW_BYTES).hex()})"
                    for p in range(start, min(start + IN_FLIGHT, rows))
                ]
                if connection.run(inserts) < len(inserts):
                    raise BenchmarkError("a row could not be loaded")

    def await_rest(self) -> None:
        """Returns when the tablets are balanced and none is in transition."""
        node, end = self.nodes[0], time.monotonic() + self.timeout_s
        while (left := end - time.monotonic()) > 0:
            with contextlib.closing(http.client.HTTPConnection(node.address, node.api_port, left)) as api:
                api.request("POST", "/storage_service/quiesce_topology")
                if api.getresponse().status == http.HTTPStatus.OK:
                    return
            time.sleep(0.1)
        raise BenchmarkError(f"the tablets are not at rest after {self.timeout_s:.0f} s")

    def under_load(self, statement: Callable[[], str], job: Callable[[], None]) -> Result:
        """Times `job`, and counts the requests that are answered meanwhile."""
        began, ended = threading.Event(), threading.Event()

        def client(node: Node) -> tuple[int, int]:
            served = sent = 0
            with Connection(node, self.timeout_s) as connection:
                while not ended.is_set():
                    good = connection.run([statement() for _ in range(IN_FLIGHT)])
                    if began.is_set():
                        served, sent = served + good, sent + IN_FLIGHT
            return served, sent - served

        nodes = [*self.nodes] * CONNECTIONS_PER_NODE
        with ThreadPoolExecutor(len(nodes)) as pool:
            clients = [pool.submit(client, node) for node in nodes]
            try:
                time.sleep(WARM_UP_S)
                began.set()
                start = time.monotonic()
                job()
                seconds = time.monotonic() - start
            finally:
                ended.set()
        served, failed = map(sum, zip(*(one.result() for one in clients), strict=True))
        if not served:
            raise BenchmarkError("no request of the load has succeeded")
        return Result(seconds, served, failed)


def replication(factor: int) -> str:
    return f"replication = {{'class': 'NetworkTopologyStrategy', 'datacenter1': {factor}}}"


def change_replication(bench: Bench) -> Result:
    def request() -> str:
        p = random.randrange(REPLICATED_ROWS)
        return random.choice([f"SELECT * FROM k.t WHERE p = {p}", f"UPDATE k.t SET balance = 1 WHERE p = {p}"])

    def job() -> None:
        for factor in (4, 3):
            progress(f"replication factor {factor}")
            bench.execute(f"ALTER KEYSPACE k WITH {replication(factor)}")
            bench.await_rest()

    bench.fill(REPLICATED_ROWS)
    return bench.under_load(request, job)


def back_up(bench: Bench) -> Result:
    def transfer() -> str:
        payer, payee = random.sample(range(ACCOUNTS), 2)
        return (
            f"BEGIN TRANSACTION UPDATE k.t SET balance -= 1 WHERE p = {payer}; "
            f"UPDATE k.t SET balance += 1 WHERE p = {payee}; COMMIT TRANSACTION"
        )

    def job() -> None:
        node = bench.nodes[0]
        with tempfile.TemporaryDirectory() as folder:
            command = [str(bench.binary), "backup", f"{folder}/backups"]
            command += [f"--host={node.address}", f"--port={node.api_port}"]
            progress(process.run("messina backup", command, Path(folder), bench.timeout_s).strip())

    bench.fill(ACCOUNTS, "WITH transactional_mode = 'full'")
    return bench.under_load(transfer, job)


@dataclass(frozen=True)
class Case:
    nodes: int
    measure: Callable[[Bench], Result]
    target_s: int


CASES = {"replication": Case(4, change_replication, 60), "backup": Case(3, back_up, 10)}


def results(options: argparse.Namespace) -> Iterator[tuple[str, Result]]:
    binary = options.binary.resolve()
    node_options = {"background_work_limit_percent": options.limit_percent}
    for name in options.case or CASES:
        progress(f"{name}: loading")
        with Cluster(CASES[name].nodes, node_options, binary=binary) as cluster:
            yield name, CASES[name].measure(Bench(binary, cluster.nodes, options.timeout))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("binary", type=Path, help="an optimised build")
    parser.add_argument("--case", action="append", choices=CASES, help="default: both")
    parser.add_argument("--limit-percent", type=int, default=25, help="background_work_limit_percent")
    parser.add_argument("--timeout", type=float, default=900, help="of each step, in seconds")
    options = parser.parse_args()
    # The nodes inherit this, so that one client process saturates a machine of any size.
    os.sched_setaffinity(0, sorted(os.sched_getaffinity(0))[:CPUS])
    measured = dict(results(options))
    rows = [
        [name, f"{one.seconds:.1f} s", f"{CASES[name].target_s} s", f"{one.served / one.seconds:,.0f}", f"{one.failed:,}"]
        for name, one in measured.items()
    ]
    print(markdown.table(["Case", "Time", "Target", "Requests a second", "Failed requests"], rows))
    return int(any(one.seconds > CASES[name].target_s for name, one in measured.items()))


if __name__ == "__main__":
    exit_with(main)
