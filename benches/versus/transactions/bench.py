"""The measurements on one running cluster."""

import statistics
import time
from collections.abc import Callable, Collection
from pathlib import Path

from harness.process import BenchmarkError, progress, spawn

from versus import cql, perf
from versus.cluster import WAIT_TIMEOUT_S, Cluster
from versus.figures import CPU_US, FAILED, RATE
from versus.transactions.cases import (
    LOADS,
    OPENING_BALANCE,
    TABLES,
    UNIQUE_INDEX,
    cases,
)
from versus.transactions.client import Client, Run, after

# It is so low that a request waits for a backup or a lock, and not for the CPU.
LIGHT_IN_FLIGHT = 32
MEDIAN_MS = "median ms"


class Bench:
    def __init__(self, nodes: Cluster, rows: int) -> None:
        self.nodes, self.options, self.rows = nodes, nodes.options, rows
        self.client, self.cases = Client(nodes), cases(rows)

    def load(self, names: Collection[str], is_cassandra: bool = False) -> None:
        """Creates and fills the tables of these cases."""
        factor = f"'class': 'SimpleStrategy', 'replication_factor': {self.options.nodes}"
        strong = "" if is_cassandra else "AND consistency = 'global'"
        mode = "WITH transactional_mode = 'full'" if is_cassandra else ""
        self.nodes.query(0, f"CREATE KEYSPACE k WITH replication = {{{factor}}} {strong}")
        for table in sorted({self.cases[name].statement.table for name in names}):
            progress(f"loading {table}")
            self.nodes.query(0, f"CREATE TABLE {table} ({TABLES[table]}) {mode}")
            if table == "k.users":
                self.nodes.query(0, UNIQUE_INDEX)
            self._write_each(table, self.rows)

    def _write_each(self, table: str, rows: int) -> None:
        is_late, in_flight = after(cql.TIMEOUT_S), self.options.in_flight
        while errors := self.client.run_each(LOADS[table], rows, in_flight).errors:
            if is_late():
                raise BenchmarkError(f"writes to {table} keep failing: {errors[0]}")

    def run(self, name: str, seconds: float) -> Run:
        case = self.cases[name]
        in_flight = case.in_flight or self.options.in_flight
        return self.client.run_until(case.statement, after(seconds), in_flight)

    def measure(self, name: str) -> dict[str, float]:
        options = self.options
        self.run(name, options.window)
        if not options.profile:
            return self._sample(name, lambda: self.run(name, options.duration))
        pids = [child.process.pid for child in self.nodes.nodes.values()]
        path = options.profile / f"{name}-{options.nodes}-nodes.data"
        with perf.record(pids, path, options.call_graph):
            return self._sample(name, lambda: self.run(name, options.duration))

    def measure_last(self, name: str) -> dict[str, float]:
        """Does not wait for the last responses, which can take minutes under contention."""

        def run() -> Run:
            statement, options = self.cases[name].statement, self.options
            with self.client.interrupt(statement, options.duration, options.in_flight, 0) as result:
                return result

        return self._sample(name, run)

    def _sample(self, name: str, work: Callable[[], Run]) -> dict[str, float]:
        """The CPU time is that of all nodes, without the JIT compiler."""
        before, run, usage = self.nodes.usage(), work(), self.nodes.usage()
        if not (count := len(run.latencies_s)):
            why = run.errors[0] if run.errors else "raise --duration, or lower --in-flight"
            raise BenchmarkError(f"{name}: no request has succeeded: {why}")
        rate, cpu_us = count / run.seconds, usage.cpu_s_since(before) / count * 1e6
        median_ms = statistics.median(run.latencies_s) * 1e3
        errors = f"; {len(run.errors)} errors, such as: {run.errors[0]}" if run.errors else ""
        progress(f"{name}: {rate:,.0f} ops/s, {cpu_us:,.1f} µs/op{errors}")
        return {RATE: rate, CPU_US: cpu_us, MEDIAN_MS: median_ms, FAILED: len(run.errors)}

    def check_sum(self) -> None:
        options, select = self.options, "SELECT sum(balance) FROM k.accounts"
        total = cql.bigint(cql.query(options.address_of(0), options.cql_port, select, cql.QUORUM))
        if difference := total - self.rows * OPENING_BALANCE:
            raise BenchmarkError(f"the transfers have changed the sum by {difference}")

    def run_during_backup(self, binary: Path) -> Run:
        """Sends transfers for as long as `messina backup` runs."""
        options, directory = self.options, self.nodes.directory
        command = [str(binary), "backup", str(directory / "backups")]
        command += [f"--host={options.address_of(0)}", f"--port={options.api_port}"]
        transfer, is_late = self.cases["transfer"].statement, after(WAIT_TIMEOUT_S)
        in_flight = min(LIGHT_IN_FLIGHT, options.in_flight)
        with spawn("messina backup", command, directory) as backup:
            run = self.client.run_until(
                transfer, lambda: backup.process.poll() is not None or is_late(), in_flight
            )
            backup.wait(1)
            progress(backup.output().strip())
        if run.errors:
            progress(f"backup: {len(run.errors)} errors, such as: {run.errors[0]}")
        return run

    def kill_coordinator(self) -> float:
        """Returns the seconds until all accounts of its transfers have taken a write again."""
        victim, accounts = max(self.nodes.nodes), 2 * LIGHT_IN_FLIGHT
        transfer = cases(accounts)["transfer"].statement
        with self.client.interrupt(transfer, 1, LIGHT_IN_FLIGHT, victim):
            killed_at = time.monotonic()
            self.nodes.kill(victim)
        self._write_each("k.accounts", accounts)
        return time.monotonic() - killed_at
