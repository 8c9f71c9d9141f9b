"""The measurements on one running cluster. Each has a table of its own."""

import contextlib
import itertools
import socket
import statistics
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from harness.process import BenchmarkError, progress, run

from versus import cql, perf
from versus.cdc.feed import Feed
from versus.cluster import WAIT_TIMEOUT_S, Cluster
from versus.figures import CPU_US, RATE
from versus.transactions.cases import TABLES, bigint, columns
from versus.transactions.client import Client, Connection, Statement, after, succeeded
from versus.transactions.routing import token

KEYSPACES = {"eventual": "", "strong": "AND consistency = 'global'"}
DELTAS = "WITH cdc = {'enabled': true}"
WRITES = {
    "plain": "",
    "deltas": DELTAS,
    "images": "WITH cdc = {'enabled': true, 'preimage': 'full', 'postimage': true}",
}
STREAMS = 64
STREAM_ROWS = 100
STREAM_IN_FLIGHT = 16
IDLE_TABLETS = 64
LATENCY_PAUSE_S = 0.01
FLUSH_US = "of that, the last flush"


def with_tablets(count: int) -> str:
    return f"{DELTAS} AND tablets = {{'min_tablet_count': {count}}}"


def insert(table: str, key: Callable[[int], int]) -> Statement:
    text = f"INSERT INTO {table} (id, a, b, c, d, e) VALUES (?, ?, ?, ?, ?, ?)"
    return Statement(table, text, lambda number: [bigint(key(number)), *columns(number)])


class Bench:
    def __init__(self, nodes: Cluster, binary: Path, rows: int) -> None:
        self.nodes, self.options, self.binary, self.rows = nodes, nodes.options, binary, rows
        self.client = Client(nodes)
        factor = f"'class': 'SimpleStrategy', 'replication_factor': {self.options.nodes}"
        for name, options in KEYSPACES.items():
            nodes.query(0, f"CREATE KEYSPACE {name} WITH replication = {{{factor}}} {options}")

    def write(self, keyspace: str, case: str) -> dict[str, float]:
        with self._table(f"{keyspace}.{case}", WRITES[case]) as table:
            statement, _ = self._warm_up(table)
            return self._sample(statement, self.options.in_flight)

    def write_and_follow(self, keyspace: str) -> dict[str, float]:
        with self._table(f"{keyspace}.followed", DELTAS) as table:
            feed = Feed(self.nodes, table)
            with feed.following():
                statement, earlier = self._warm_up(table)
                feed.wait_for(earlier)
                in_flight = self.options.in_flight
                return self._sample(statement, in_flight, lambda n: feed.wait_for(earlier + n))

    def read_stream(self, partitions: int) -> dict[str, float]:
        """Equal tablets cut each stream into that many partitions."""
        options = with_tablets(STREAMS * partitions)
        with self._table(f"eventual.stream_{partitions}", options) as table:
            keys = (key for key in itertools.count() if 0 < token(bigint(key)) < 2**64 // STREAMS)
            succeeded(self.client.run_each(insert(table, lambda _: next(keys)), STREAM_ROWS, 1))
            log = f"{table}_scylla_cdc_log"
            stream = self.nodes.query(0, f'SELECT "cdc$stream_id" FROM {log} LIMIT 1')[-16:]
            source = f'FROM {log} WHERE "cdc$stream_id" = 0x{stream.hex()}'
            rows = cql.bigint(self.nodes.query(0, f"SELECT count(*) {source}"))
            if rows != STREAM_ROWS:
                raise BenchmarkError(f"a stream of {log} has {rows} of {STREAM_ROWS} rows")
            select = Statement(log, f"SELECT * {source}", lambda _: [])
            self.client.run_until(select, after(self.options.window), STREAM_IN_FLIGHT)
            sample = self._sample(select, STREAM_IN_FLIGHT)
            return sample | {CPU_US: sample[CPU_US] - sample[FLUSH_US], FLUSH_US: 0}

    def idle_percent(self, keyspace: str) -> float:
        """The part of a core that a reader adds to all nodes together."""

        def percent() -> float:
            time.sleep(self.options.window)
            before = self.nodes.usage().cpu_s
            time.sleep(self.options.duration)
            return 100 * (self.nodes.usage().cpu_s - before) / self.options.duration

        with self._table(f"{keyspace}.idle", with_tablets(IDLE_TABLETS)) as table:
            succeeded(self.client.run_each(insert(table, int), 10 * IDLE_TABLETS, 16))
            self.nodes.wait_until_idle()
            alone = percent()
            with Feed(self.nodes, table).following(), self._profile(table):
                return max(0, percent() - alone)

    def latency_p99_ms(self) -> float:
        """From the response to a write until its row. The writes take turns, and so keep their order."""
        with self._table("strong.latency", DELTAS) as table:
            feed, statement = Feed(self.nodes, table), insert(table, int)
            committed: list[float] = []
            with feed.following(), socket.create_connection(feed.address, cql.TIMEOUT_S) as peer:
                connection, is_over = Connection(peer, statement.text), after(self.options.duration)
                while not is_over() or len(committed) < 100:
                    connection.execute(statement.bind(len(committed)))
                    committed.append(time.monotonic())
                    time.sleep(LATENCY_PAUSE_S)
                feed.wait_for(len(committed))
        arrived = [at for at, changes in feed.pages for _ in range(changes)]
        delays = [end - start for start, end in zip(committed, arrived, strict=True)]
        return statistics.quantiles(delays, n=100)[-1] * 1e3

    @contextlib.contextmanager
    def _table(self, name: str, options: str) -> Iterator[str]:
        progress(f"measuring {name}")
        self.nodes.query(0, f"CREATE TABLE {name} ({TABLES['k.rows']}) {options}")
        self.nodes.wait_until_idle()
        yield name
        self.nodes.query(0, f"DROP TABLE {name}")

    def _warm_up(self, table: str) -> tuple[Statement, int]:
        """Returns the statement that overwrites the rows, and how often it has run."""
        statement, options = insert(table, lambda number: number % self.rows), self.options
        load = self.client.run_each(statement, self.rows, options.in_flight)
        more = self.client.run_until(statement, after(options.window), options.in_flight)
        self._flush()
        return statement, succeeded(load) + succeeded(more)

    def _flush(self) -> None:
        for address in self.options.addresses:
            command = [str(self.binary), "nodetool", f"--host={address}"]
            command += [f"--port={self.options.api_port}", "flush"]
            run("nodetool flush", command, self.nodes.directory, WAIT_TIMEOUT_S)

    def _profile(self, table: str) -> contextlib.AbstractContextManager[None]:
        if not self.options.profile:
            return contextlib.nullcontext()
        pids = [child.process.pid for child in self.nodes.nodes.values()]
        path = self.options.profile / f"{table}-{self.options.nodes}-nodes.data"
        return perf.record(pids, path, self.options.call_graph)

    def _sample(
        self, statement: Statement, in_flight: int, finish: Callable[[int], None] = lambda _: None
    ) -> dict[str, float]:
        """Ends with a flush, because a short run would otherwise not pay for storing its log."""
        with self._profile(statement.table):
            began = self.nodes.usage().cpu_s
            result = self.client.run_until(statement, after(self.options.duration), in_flight)
            finish(count := succeeded(result))
            served = self.nodes.usage().cpu_s
            self._flush()
            ended = self.nodes.usage().cpu_s
        cpu_us, flush_us = ((ended - since) / count * 1e6 for since in (began, served))
        return {RATE: count / result.seconds, CPU_US: cpu_us, FLUSH_US: flush_us}
