"""The indexes and the view of `index_reads.rn` and `index_writes.rn`."""

from dataclasses import dataclass

from harness.process import BenchmarkError

from versus import cql
from versus.cluster import Cluster
from versus.scale_out.data import KEYSPACE
from versus.workloads import Script

# The rows with one value of `a` or `b`.
MATCHES = 100
BUILD_TIMEOUT_S = 60 * 60


def loaded_table(rows: int, queries: int = 0) -> Script:
    return Script("index_reads.rn", parameters={"rows": rows, "queries": queries})


@dataclass(frozen=True)
class Definition:
    """An index or a view."""

    create: str
    # What follows FROM, to find the row that says it is built.
    status: str
    # What follows FROM, to find rows through it.
    lookup: str

    def is_built(self, nodes: Cluster, node: int = 0) -> bool:
        return _count(nodes, node, self.status) > 0

    def wait(self, nodes: Cluster) -> None:
        for node in nodes.nodes:
            what = f"finish `{self.create}`"
            nodes.wait_until(node, what, lambda node: self.is_built(nodes, node), BUILD_TIMEOUT_S)

    def check(self, nodes: Cluster) -> None:
        """A build that ends early must not pass for a fast one."""
        if (found := _count(nodes, 0, self.lookup)) != MATCHES:
            raise BenchmarkError(f"`{self.lookup}` has {found} rows, not {MATCHES}")


def _count(nodes: Cluster, node: int, source: str) -> int:
    return cql.bigint(nodes.query(node, f"SELECT count(*) FROM {source}"))


def _index(table: str, column: str, using: str = "") -> Definition:
    name = f"{table}_{column}"
    return Definition(
        f"CREATE INDEX {name} ON {KEYSPACE}.{table} ({column}){using}",
        f"""system."IndexInfo" WHERE table_name = '{KEYSPACE}' AND index_name = '{name}'""",
        f"{KEYSPACE}.{table} WHERE {column} = 0",
    )


def _sai(table: str, column: str) -> Definition:
    return _index(table, column, " USING 'sai'")


def _view(table: str) -> Definition:
    name = f"{table}_by_a"
    return Definition(
        f"CREATE MATERIALIZED VIEW {KEYSPACE}.{name} AS SELECT * FROM {KEYSPACE}.{table}"
        " WHERE a IS NOT NULL AND key IS NOT NULL PRIMARY KEY (a, key)",
        f"system.built_views WHERE keyspace_name = '{KEYSPACE}' AND view_name = '{name}'",
        f"{KEYSPACE}.{name} WHERE a = 0",
    )


SAI, GLOBAL, VIEW = _sai("loaded", "a"), _index("loaded", "b"), _view("loaded")
INTERSECTED = _sai("loaded", "c"), _sai("loaded", "d")
WRITTEN = _sai("write_sai", "a"), _index("write_global", "a"), _view("write_view")
