"""A consumer of `CHANGES` that decodes so little that it keeps up with any writer."""

import contextlib
import socket
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from harness.process import BenchmarkError

from versus import cql
from versus.cluster import Cluster
from versus.transactions.client import Connection, after

# What `*` selects, but with the operation and the position at the end of each row.
COLUMNS = [
    *("cdc$stream_id", "cdc$time", "cdc$batch_seq_no", "cdc$ttl", "cdc$end_of_batch", "id"),
    *(prefix + name for name in "abcde" for prefix in ("", "cdc$deleted_")),
    *("cdc$operation", "position"),
]
# The default of most drivers.
PAGE_ROWS = 5000
# In a result without metadata, the number of rows follows its kind, flags and number of columns.
ROW_COUNT = slice(12, 16)
NULL = b"\xff" * 4


def parse_page(body: bytes, position_bytes: int) -> tuple[int, bytes]:
    """Returns the number of changes, and the last position."""
    has_no_operation = body.endswith(NULL, 0, -position_bytes - 4)
    return int.from_bytes(body[ROW_COUNT]) - has_no_operation, body[-position_bytes:]


class Feed:
    """It begins at the present position."""

    def __init__(self, nodes: Cluster, table: str) -> None:
        self.address = nodes.options.address_of(0), nodes.options.cql_port
        source = f"FROM CHANGES({table}) WHERE position >"
        selection = ", ".join(f'"{name}"' for name in COLUMNS)
        self.select = f"SELECT {selection} {source} ? LIMIT {PAGE_ROWS}"
        with socket.create_connection(self.address, cql.TIMEOUT_S) as peer:
            body = Connection(peer, f"SELECT position {source} now()").execute([])
        self.position = body[ROW_COUNT.stop + 4 :]
        self.changes = 0
        # When each page came, and its number of changes.
        self.pages: list[tuple[float, int]] = []
        self.has_ended = threading.Event()

    @contextlib.contextmanager
    def following(self) -> Iterator[None]:
        """Reads in a thread. The end of the block waits for the last poll, so measure before it."""
        with ThreadPoolExecutor(1) as thread:
            reading = thread.submit(self._follow)
            reading.add_done_callback(lambda _: self.has_ended.set())
            try:
                yield
            finally:
                self.has_ended.set()
                reading.result()

    def wait_for(self, changes: int) -> None:
        seen, is_stuck = self.changes, after(cql.TIMEOUT_S)
        while self.changes < changes:
            if self.changes > seen:
                seen, is_stuck = self.changes, after(cql.TIMEOUT_S)
            if self.has_ended.wait(0.02) or is_stuck():
                raise BenchmarkError(f"the feed has delivered {self.changes} of {changes} writes")

    def _follow(self) -> None:
        with socket.create_connection(self.address, cql.TIMEOUT_S) as peer:
            connection = Connection(peer, self.select)
            while not self.has_ended.is_set():
                body = connection.execute([self.position])
                count, self.position = parse_page(body, len(self.position))
                self.pages.append((time.monotonic(), count))
                self.changes += count
