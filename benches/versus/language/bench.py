"""The measurements on one running node."""

import contextlib
import socket
import statistics
import time
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from harness.process import BenchmarkError

from versus import cql, perf
from versus.cluster import Cluster
from versus.language.cases import CASES, ENDLESS, SCHEMA, fill
from versus.transactions.client import Client, Connection, Statement, after, succeeded

READ_PAUSE_S = 0.001


class Bench:
    def __init__(self, nodes: Cluster, definitions: Sequence[str], sizes: Sequence[int]) -> None:
        self.nodes, self.options, self.client = nodes, nodes.options, Client(nodes)
        for statement in [*SCHEMA, *definitions]:
            nodes.query(0, statement)
        for rows in sizes:
            succeeded(self.client.run_each(fill(rows), rows, self.options.in_flight))

    def warm_up(self, name: str, seconds: float) -> None:
        """Also checks the result."""
        case = CASES[name]
        with self._connect(case.statement) as connection:
            result = cql.bigint(connection.execute(case.statement.bind(0)))
        if case.expected not in (None, result):
            raise BenchmarkError(f"{name} has returned {result} in place of {case.expected}")
        self.cpu_us(name, seconds)

    def cpu_us(self, name: str, seconds: float) -> float:
        """Returns the CPU time of a request, without that of the JIT compiler."""
        case, before = CASES[name], self.nodes.usage()
        count = succeeded(self.client.run_until(case.statement, after(seconds), case.in_flight))
        return self.nodes.usage().cpu_s_since(before) / count * 1e6

    def profile(self, name: str) -> None:
        if directory := self.options.profile:
            pids = [self.nodes.nodes[0].process.pid]
            with perf.record(pids, directory / f"{name}.data", self.options.call_graph):
                self.cpu_us(name, self.options.duration)

    def read_p99_ms(self) -> float:
        """The reads pause, or most of them would fall between two calls of a function."""
        statement, is_over = CASES["point-read"].statement, after(self.options.duration)
        latencies_s: list[float] = []
        with self._connect(statement) as connection:
            while not is_over() or len(latencies_s) < 2:
                time.sleep(READ_PAUSE_S)
                sent_at = time.monotonic()
                connection.execute(statement.bind(0))
                latencies_s.append(time.monotonic() - sent_at)
        return statistics.quantiles(latencies_s, n=100, method="inclusive")[-1] * 1e3

    def read_p99_ms_beside_loops(self, in_flight: int) -> float:
        with ThreadPoolExecutor(1) as pool:
            reads = pool.submit(self.read_p99_ms)
            loops = self.client.run_until(ENDLESS, reads.done, in_flight)
        if others := [error for error in loops.errors if "endless loop" not in error]:
            raise BenchmarkError(f"an endless loop has not reached its limit: {others[0]}")
        if loops.latencies_s:
            raise BenchmarkError("an endless loop has returned a result")
        return reads.result()

    @contextlib.contextmanager
    def _connect(self, statement: Statement) -> Iterator[Connection]:
        address = self.options.address_of(0), self.options.cql_port
        with socket.create_connection(address, cql.TIMEOUT_S) as peer:
            yield Connection(peer, statement.text)
