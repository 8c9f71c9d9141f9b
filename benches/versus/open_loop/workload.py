"""The tables, and the mix of requests."""

import contextlib
import itertools
import random
import socket
import struct
from collections.abc import Iterator

from versus import cql
from versus.cluster import Cluster
from versus.open_loop.generator import Generator, Link
from versus.scale_out.data import KEYSPACE
from versus.transactions.client import (
    EXECUTE,
    SKIP_METADATA,
    VALUES,
    Client,
    Connection,
    Statement,
    Values,
    succeeded,
)

ROW_BYTES = 200
POINTS = 100
FEW_POINTS = 5
PAGE_ROWS = 5000
CONNECTIONS = 16
SCAN_CONNECTIONS = 8
# The generator repeats these, because it has no time to encode requests.
REQUESTS_PER_ROW = 3
# Few, because a cold JVM must meet its default timeouts.
LOAD_IN_FLIGHT = 32

SCHEMA = [
    f"CREATE KEYSPACE {KEYSPACE} WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': 1}}",
    f"CREATE TABLE {KEYSPACE}.blobs (p bigint PRIMARY KEY, b blob)",
    f"CREATE TABLE {KEYSPACE}.points (p bigint, c int, v int, PRIMARY KEY (p, c))",
]
READ = f"SELECT b FROM {KEYSPACE}.blobs WHERE p = ?"
WRITE = f"INSERT INTO {KEYSPACE}.blobs (p, b) VALUES (?, ?)"
SLICE = f"SELECT c, v FROM {KEYSPACE}.points WHERE p = ?"
TWO_SLICES = f"SELECT c, v FROM {KEYSPACE}.points WHERE p IN (?, ?) AND c < {FEW_POINTS}"
SCAN = f"SELECT c FROM {KEYSPACE}.points WHERE v = -1 ALLOW FILTERING"
PERCENT = {READ: 40, WRITE: 30, SLICE: 25, TWO_SLICES: 5}

MIX = (
    f"{PERCENT[READ]} % reads and {PERCENT[WRITE]} % overwrites of a row of {ROW_BYTES} bytes,"
    f" {PERCENT[SLICE]} % reads of a partition of {POINTS} points, and {PERCENT[TWO_SLICES]} % reads of"
    f" {FEW_POINTS} points from each of two partitions"
)


def load(nodes: Cluster, rows: int, partitions: int) -> None:
    for statement in SCHEMA:
        nodes.query(0, statement)
    client, chance = Client(nodes), random.Random(0)
    row = Statement("blobs", WRITE, lambda key: [key.to_bytes(8), chance.randbytes(ROW_BYTES)])
    succeeded(client.run_each(row, rows, LOAD_IN_FLIGHT))
    inserts = (f"INSERT INTO {KEYSPACE}.points (p, c, v) VALUES (?, {point}, {point});" for point in range(POINTS))
    batch = f"BEGIN UNLOGGED BATCH {' '.join(inserts)} APPLY BATCH"
    partition = Statement("points", batch, lambda key: [key.to_bytes(8)] * POINTS)
    succeeded(client.run_each(partition, partitions, LOAD_IN_FLIGHT))


def encode(statement_id: bytes, values: Values) -> bytes:
    """An EXECUTE frame from its opcode on."""
    parameters = struct.pack(">HBH", cql.ONE, VALUES | SKIP_METADATA | cql.PAGE_SIZE, len(values))
    cells = b"".join([len(value).to_bytes(4) + value for value in values])
    body = statement_id + parameters + cells + PAGE_ROWS.to_bytes(4)
    return struct.pack(">BI", EXECUTE, len(body)) + body


@contextlib.contextmanager
def connect(nodes: Cluster, rows: int, partitions: int) -> Iterator[Generator]:
    """Each server gets the same requests in the same order."""
    address, chance = (nodes.options.address_of(0), nodes.options.cql_port), random.Random(1)

    def prepare(text: str) -> Connection:
        return Connection(stack.enter_context(socket.create_connection(address, cql.TIMEOUT_S)), text)

    def bind(text: str) -> Values:
        keys = rows if text in (READ, WRITE) else partitions
        values = [chance.randrange(keys).to_bytes(8) for _ in range(2 if text == TWO_SLICES else 1)]
        return [*values, chance.randbytes(ROW_BYTES)] if text == WRITE else values

    with contextlib.ExitStack() as stack:
        ids = {text: prepare(text).statement_id for text in [*PERCENT, SCAN]}
        texts = chance.choices([*PERCENT], [*PERCENT.values()], k=rows * REQUESTS_PER_ROW)
        requests = itertools.cycle([encode(ids[text], bind(text)) for text in texts])
        links = [Link(prepare(READ).peer) for _ in range(CONNECTIONS)]
        scan_links = [Link(prepare(SCAN).peer) for _ in range(SCAN_CONNECTIONS)]
        yield Generator(links, requests, scan_links, itertools.repeat(encode(ids[SCAN], [])))
