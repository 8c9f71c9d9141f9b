"""Loads one server, and measures its searches."""

import itertools
import struct
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field

from harness.process import progress

from versus.bench import Bench
from versus.scale_out.data import KEYSPACE
from versus.vectors import client
from versus.vectors.data import DIMENSION, Data, Truth

TABLE = f"{KEYSPACE}.glosses"
INDEXES = ("glosses_v_idx", "glosses_category_idx")
LIMIT = 10
# Servers are compared at their cheapest setting that reaches this.
EQUAL_RECALL = 0.97
# Cassandra has no option for recall, but finds more of the ten nearest among more rows.
LARGER_LIMITS = (15, 20, 30, 40, 60, 100)
OTHER_WIDTHS = (0.5, 0.25, 2)


@dataclass(frozen=True)
class Point:
    setting: str
    # Of the rows that pass the filter.
    share: float
    recall: float
    cpu_us: float
    per_s: float
    condition: str = ""
    steady: bool = True


@dataclass
class Results:
    insert_cpu_us: float | None = None
    points: list[Point] = field(default_factory=list)

    def at_equal_recall(self) -> dict[str, Point]:
        """The cheapest point of each condition that reaches `EQUAL_RECALL`, if one does."""
        cheapest: dict[str, Point] = {}
        for point in self.points:
            if point.recall >= EQUAL_RECALL and point.cpu_us <= cheapest.get(point.condition, point).cpu_us:
                cheapest[point.condition] = point
        return cheapest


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
        for truth in self.data.truths:
            self.record("default", truth, LIMIT)
        if self.bench.is_jvm:
            for limit in LARGER_LIMITS:
                for truth in self.unfinished():
                    self.record(f"LIMIT {limit}", truth, limit)
                # A larger limit only costs more, and each takes a warm-up.
                if len(self.results.at_equal_recall()) == len(self.data.truths):
                    break
            return
        for width in OTHER_WIDTHS:
            self.bench.nodes.query(0, f"DROP INDEX {TABLE}_v_idx")
            self.create_index(f"WITH OPTIONS = {{'search_width': '{width}'}}")
            self.bench.nodes.wait_for_indexes(*INDEXES)
            self.bench.compact()
            for truth in self.unfinished() if width > 1 else self.with_recall_to_spare():
                self.record(f"search_width {width}", truth, LIMIT)

    def unfinished(self) -> list[Truth]:
        """The searches without a filter, whose whole curve is drawn, and those that still lack recall."""
        reached = self.results.at_equal_recall()
        return [truth for truth in self.data.truths if not truth.condition or truth.condition not in reached]

    def with_recall_to_spare(self) -> list[Truth]:
        """The searches without a filter, and those whose last setting had enough recall, so that a cheaper one may too."""
        last = {point.condition: point.recall for point in self.results.points}
        return [truth for truth in self.data.truths if not truth.condition or last[truth.condition] >= EQUAL_RECALL]

    def create_index(self, options: str) -> None:
        self.bench.nodes.query(0, f"CREATE INDEX ON {TABLE} (v) USING 'sai' {options}")

    def load(self) -> None:
        """The cost of an insert includes its flush, and the compactions that start by themselves."""
        nodes = self.bench.nodes
        replication = "{'class': 'SimpleStrategy', 'replication_factor': 1}"
        columns = f"id int PRIMARY KEY, category int, v vector<float, {DIMENSION}>"
        nodes.query(0, f"CREATE KEYSPACE {KEYSPACE} WITH replication = {replication}")
        nodes.query(0, f"CREATE TABLE {TABLE} ({columns})")
        nodes.query(0, f"CREATE INDEX ON {TABLE} (category) USING 'sai'")
        # The vectors have unit length, and Cassandra computes a cosine at twice the cost of a dot product.
        self.create_index("WITH OPTIONS = {'similarity_function': 'dot_product'}" if self.bench.is_jvm else "")
        nodes.wait_for_indexes(*INDEXES)
        nodes.wait_until_idle()
        rows = (
            (struct.pack(">i", row), struct.pack(">i", category), self.data.row(row))
            for row, category in enumerate(self.data.categories)
        )
        insert = f"INSERT INTO {TABLE} (id, category, v) VALUES (?, ?, ?)"
        progress(f"{self.bench.server.name}: inserting")
        before = nodes.usage()
        count = sum(1 for _ in client.execute(self.address, insert, rows, nodes.options.in_flight))
        self.bench.settle()
        self.results.insert_cpu_us = nodes.usage().cpu_s_since(before) * 1e6 / count
        progress(f"{self.bench.server.name}: {self.results.insert_cpu_us:.0f} µs an insert")

    def search(self, truth: Truth, limit: int, numbers: Iterable[int]) -> Iterator[tuple[int, bytes]]:
        """Runs the queries with these numbers, which wrap around."""
        where = f"WHERE {truth.condition}" if truth.condition else ""
        select = f"SELECT id FROM {TABLE} {where} ORDER BY v ANN OF ? LIMIT {limit}"
        values = ([self.data.query(number % len(truth.nearest))] for number in numbers)
        return client.execute(self.address, select, values, self.bench.nodes.options.in_flight)

    def record(self, setting: str, truth: Truth, limit: int) -> None:
        """Runs each query equally often, so that the recall and the cost of all servers are of the same ones."""
        queries = len(truth.nearest)
        found: dict[int, bytes] = {}

        def window(seconds: float) -> int:
            return sum(1 for _ in self.search(truth, limit, _rounds(1, seconds)))

        def measured() -> int:
            numbers = _rounds(queries, self.bench.scaled(self.bench.nodes.options.duration))
            found.update(self.search(truth, limit, numbers))
            return len(found)

        is_steady, cost = self.bench.run_until_steady(window), self.bench.cost(measured)
        hits = sum(len({*client.integers(found[n], "id")[:LIMIT]} & {*truth.nearest[n]}) for n in range(queries))
        wanted = sum(min(LIMIT, len(nearest)) for nearest in truth.nearest)
        recall = hits / wanted if wanted else 1.0
        point = Point(setting, truth.share, recall, cost.cpu_us_without_jit, cost.ops_per_s, truth.condition, is_steady)
        self.results.points.append(point)
        progress(f"{self.bench.server.name}: {point}")


def _rounds(size: int, seconds: float) -> Iterator[int]:
    """Counts in rounds of this size, and ends with the first that ends after so many seconds."""
    end = time.monotonic() + seconds
    for first in itertools.count(0, size):
        yield from range(first, first + size)
        if time.monotonic() > end:
            return
