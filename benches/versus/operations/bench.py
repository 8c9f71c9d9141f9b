"""Loads a table, and measures an operation on it."""

import itertools
import socket
from collections.abc import Callable, Iterator

from harness.process import BenchmarkError

from versus import cql
from versus.bench import Bench
from versus.operations.cases import Load, Operation, Table
from versus.results import Cost
from versus.transactions.client import Client, Connection, after, succeeded

# Few, because a cold JVM must meet its timeouts.
LOAD_IN_FLIGHT = 32
# Cassandra's first warm-up and measurement of an operation. All operations together must take minutes.
SHORT_WINDOW_S, SHORT_WINDOWS_MAX, SHORT_DURATION_S = 0.5, 6, 1


def load(bench: Bench, name: str, table: Table) -> None:
    nodes = bench.nodes
    with bench.unmeasured(f"loading {name}"):
        nodes.query(0, f"CREATE TABLE {name} ({table.columns})")
        indexes = {f"{name.partition('.')[2]}_{suffix}_idx": target for suffix, target in table.indexes.items()}
        for index, target in indexes.items():
            nodes.query(0, f"CREATE INDEX {index} ON {name} ({target}) USING 'sai'")
        nodes.wait_for_indexes(*indexes)
        for each in table.loads:
            write(bench, each)
            bench.admin.flush()
        bench.settle()


def write(bench: Bench, rows: Load) -> None:
    succeeded(Client(bench.nodes).run_each(rows.statement, rows.count, LOAD_IN_FLIGHT))


def measure(bench: Bench, table: Table, operation: Operation, is_close: Callable[[Cost], bool]) -> tuple[Cost, bool]:
    """Also returns whether the server was steady."""
    if table.writes_in_memtable and operation.rows == 0:
        for each in table.loads:
            write(bench, each)
    options, numbers = bench.nodes.options, itertools.count()
    # Several long operations at a time would overrun a window of the warm-up.
    in_flight = 1 if operation.is_linear else options.in_flight
    with socket.create_connection((options.address_of(0), options.cql_port), cql.TIMEOUT_S) as peer:
        connection = Connection(peer, operation.text)

        def work(seconds: float) -> int:
            return repeat(connection, operation, numbers, in_flight, after(seconds))

        return warm_up_and_measure(bench, work, is_close)


def warm_up_and_measure(bench: Bench, work: Callable[[float], int], is_close: Callable[[Cost], bool]) -> tuple[Cost, bool]:
    """A JVM gets the long warm-up only if a short run `is_close`. Also returns whether the server was steady."""
    if bench.is_jvm:
        is_steady = bench.run_until_steady(work, SHORT_WINDOW_S, 1 if bench.nodes.options.quick else SHORT_WINDOWS_MAX)
        cost = bench.cost(lambda: work(SHORT_DURATION_S))
        if not is_close(cost):
            return cost, is_steady
        is_steady = bench.run_until_steady(work)
    else:
        is_steady = bench.run_until_steady(work, SHORT_WINDOW_S)
    return bench.cost(lambda: work(bench.scaled(bench.nodes.options.duration))), is_steady


def repeat(
    connection: Connection, operation: Operation, numbers: Iterator[int], in_flight: int, is_over: Callable[[], bool]
) -> int:
    """Reads all pages of each execution, and checks its number of rows. Returns the number of executions."""
    values = {stream: operation.bind(next(numbers)) for stream in range(in_flight)}
    rows, count = [0] * in_flight, 0
    for stream, bound in values.items():
        connection.queue_page(stream, bound, operation.page_rows)
    while values:
        connection.flush()
        for stream, body in connection.results():
            found, state = cql.parse_metadata(body)
            rows[stream] += found
            if state is None:
                if rows[stream] != operation.rows:
                    raise BenchmarkError(f"it has returned {rows[stream]:,} rows in place of {operation.rows:,}")
                rows[stream], count = 0, count + 1
                if is_over():
                    del values[stream]
                    continue
                values[stream] = operation.bind(next(numbers))
            connection.queue_page(stream, values[stream], operation.page_rows, state)
    return count
