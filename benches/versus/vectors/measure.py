"""Loads one server, and measures its searches."""

import itertools
import struct
import time
from dataclasses import dataclass, field

from harness.process import progress

from versus.bench import Bench
from versus.cql import CqlError
from versus.scale_out.data import KEYSPACE
from versus.vectors import client
from versus.vectors.data import DIMENSION, Data, Truth

TABLE = f"{KEYSPACE}.glosses"
LIMIT = 10
# Cassandra has no option for recall, but finds more of the ten nearest among more rows.
LARGER_LIMITS = (20, 40, 100)
OTHER_WIDTHS = (0.25, 0.5, 2)


@dataclass(frozen=True)
class Point:
    setting: str
    # Of the rows that pass the filter.
    share: float
    recall: float
    cpu_us: float
    per_s: float
    condition: str = ""


@dataclass
class Results:
    insert_cpu_us: float | None = None
    points: list[Point] = field(default_factory=list)


@dataclass(frozen=True)
class Searches:
    bench: Bench
    data: Data
    results: Results

    @property
    def address(self) -> tuple[str, int]:
        options = self.bench.nodes.options
        return options.address_of(0), options.cql_port

    def prepare(self) -> None:
        self.load()
        # Cassandra would build the same graph again, which takes longer than the inserts.
        if sum(path.name.endswith("-Data.db") for path in self.bench.data_files()) != 1:
            self.bench.compact()

    def measure(self) -> None:
        options, (unfiltered, *filters) = self.bench.nodes.options, self.data.truths
        with self.bench.unmeasured("warming up"):
            for truth in self.data.truths:
                self.search(truth, LIMIT, options.max_warmup / (8 if truth.condition else 2))
        for truth in unfiltered, *filters:
            self.record("default", truth, LIMIT)
        if self.bench.is_jvm:
            for limit in LARGER_LIMITS:
                self.record(f"LIMIT {limit}", unfiltered, limit)
            return
        for width in OTHER_WIDTHS:
            self.bench.nodes.query(0, f"DROP INDEX {TABLE}_v_idx")
            self.create_index(f"WITH OPTIONS = {{'search_width': '{width}'}}")
            self.bench.nodes.wait_until(0, "build the index", lambda _: self.is_built())
            self.bench.compact()
            self.record(f"search_width {width}", unfiltered, LIMIT)

    def create_index(self, options: str = "") -> None:
        self.bench.nodes.query(0, f"CREATE INDEX ON {TABLE} (v) USING 'sai' {options}")

    def is_built(self) -> bool:
        built = self.bench.nodes.query(0, 'SELECT index_name FROM system."IndexInfo"')
        return b"glosses_v_idx" in built and b"glosses_category_idx" in built

    def load(self) -> None:
        """The cost of an insert includes its flush, and the compactions that start by themselves."""
        nodes = self.bench.nodes
        replication = "{'class': 'SimpleStrategy', 'replication_factor': 1}"
        columns = f"id int PRIMARY KEY, category int, v vector<float, {DIMENSION}>"
        nodes.query(0, f"CREATE KEYSPACE {KEYSPACE} WITH replication = {replication}")
        nodes.query(0, f"CREATE TABLE {TABLE} ({columns})")
        nodes.query(0, f"CREATE INDEX ON {TABLE} (category) USING 'sai'")
        self.create_index()
        nodes.wait_until(0, "build the indexes", lambda _: self.is_built())
        nodes.wait_until_idle()
        rows = (
            (struct.pack(">i", row), struct.pack(">i", category), self.data.row(row))
            for row, category in enumerate(self.data.categories)
        )
        insert = f"INSERT INTO {TABLE} (id, category, v) VALUES (?, ?, ?)"
        progress(f"{self.bench.server.name}: inserting")
        before = nodes.usage().cpu_s
        count = sum(1 for _ in client.execute(self.address, insert, rows, nodes.options.in_flight))
        self.bench.settle()
        self.results.insert_cpu_us = (nodes.usage().cpu_s - before) * 1e6 / count
        progress(f"{self.bench.server.name}: {self.results.insert_cpu_us:.0f} µs an insert")

    def search(self, truth: Truth, limit: int, seconds: float) -> tuple[int, float]:
        """How many searches ran, and the recall of the first round of the queries."""
        where = f"WHERE {truth.condition}" if truth.condition else ""
        select = f"SELECT id FROM {TABLE} {where} ORDER BY v ANN OF ? LIMIT {limit}"
        end, queries = time.monotonic() + seconds, self.data.queries
        numbers = itertools.takewhile(lambda _: time.monotonic() < end, itertools.count())
        values = ([self.data.query(number % queries)] for number in numbers)
        count = hits = wanted = 0
        in_flight = self.bench.nodes.options.in_flight
        for number, result in client.execute(self.address, select, values, in_flight):
            count += 1
            if number < queries:
                found = client.integers(result, "id")[:LIMIT]
                hits += len({*found} & {*truth.nearest[number]})
                wanted += min(LIMIT, len(truth.nearest[number]))
        if count == 0:
            raise CqlError(f"no `{select}` was sent in {seconds} s")
        return count, hits / wanted if wanted else 1.0

    def record(self, setting: str, truth: Truth, limit: int) -> None:
        nodes = self.bench.nodes
        self.search(truth, limit, nodes.options.window)
        before, started = nodes.usage().cpu_s, time.monotonic()
        count, recall = self.search(truth, limit, nodes.options.duration)
        cpu_us = (nodes.usage().cpu_s - before) * 1e6 / count
        per_s = count / (time.monotonic() - started)
        point = Point(setting, truth.share, recall, cpu_us, per_s, truth.condition)
        self.results.points.append(point)
        progress(f"{self.bench.server.name}: {point}")
