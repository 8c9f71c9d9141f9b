"""The tables, their rows and the operations on them.

Each case is a function of a table's name and a size. No write makes its table larger, so that a fast
server, which executes more of them, is measured on the same data as a slow one.
"""

import random
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field

from versus.transactions.cases import bigint
from versus.transactions.client import Statement, Values

# The larger size is this multiple of the smaller one.
FACTOR = 10
# The default of drivers.
PAGE_ROWS = 5_000
SERIES = "p bigint, c bigint, v bigint, PRIMARY KEY (p, c)"


@dataclass(frozen=True)
class Operation:
    title: str
    text: str
    # Of all its pages; a write has none.
    rows: int = 0
    # Whether it touches more at the larger size, so that its cost may grow.
    is_linear: bool = False
    # The bound values of the request with this number.
    bind: Callable[[int], Values] = lambda _: ()
    page_rows: int = PAGE_ROWS


@dataclass(frozen=True)
class Load:
    """A flush follows it."""

    statement: Statement
    count: int


@dataclass(frozen=True)
class Table:
    columns: str
    loads: Sequence[Load]
    # The reads come first, because the writes leave rows in the memtable.
    operations: Sequence[Operation]
    # The target of each attached index, by the end of its name.
    indexes: Mapping[str, str] = field(default_factory=dict)
    # Whether it is loaded again before each write, without a flush. The cost of a write to a collection can follow
    # the elements in the memtable, which would otherwise depend on how many writes a server has managed so far.
    writes_in_memtable: bool = False


@dataclass(frozen=True)
class Case:
    table: Callable[[str, int], Table]
    # The smaller of its two sizes.
    size: int
    unit: str

    def sizes(self, divisor: int = 1) -> tuple[int, int]:
        size = max(self.size // divisor, min(self.size, 100))
        return size, FACTOR * size


def collection(numbers: Iterable[int], per_element: int = 1) -> bytes:
    """A list or a set of bigints. With two for each element, it maps each number to itself."""
    elements = [((8).to_bytes(4) + bigint(number)) * per_element for number in numbers]
    return len(elements).to_bytes(4) + b"".join(elements)


def bigints(*numbers: int) -> Values:
    return [bigint(number) for number in numbers]


def constant(*values: bytes) -> Callable[[int], Values]:
    return lambda _: values


def insert(table: str, columns: str, count: int, bind: Callable[[int], Values]) -> Load:
    markers = ", ".join("?" for _ in columns.split(","))
    return Load(Statement(table, f"INSERT INTO {table} ({columns}) VALUES ({markers})", bind), count)


def series(table: str, partitions: int, rows: int) -> Load:
    return insert(table, "p, c, v", partitions * rows, lambda n: bigints(n // rows, n % rows, n % rows))


def collections(t: str, size: int) -> Table:
    """Each kind is in a row of its own."""
    elements, entries = collection(range(size)), collection(range(size), 2)
    return Table(
        "p bigint PRIMARY KEY, v bigint, m map<bigint, bigint>, s set<bigint>, l list<bigint>",
        [
            insert(t, "p, v, m", 1, constant(*bigints(0, 0), entries)),
            insert(t, "p, s", 1, constant(bigint(1), elements)),
            insert(t, "p, l", 1, constant(bigint(2), elements)),
        ],
        [
            Operation("Read a column beside a map", f"SELECT v FROM {t} WHERE p = 0", 1),
            Operation("Read one element of a map", f"SELECT m[{size // 2}] FROM {t} WHERE p = 0", 1),
            Operation("Read a whole map", f"SELECT m FROM {t} WHERE p = 0", 1, is_linear=True),
            Operation("Write a column beside a map", f"UPDATE {t} SET v = ? WHERE p = 0", bind=bigints),
            Operation(
                "Write one element of a map",
                f"UPDATE {t} SET m[?] = ? WHERE p = 0",
                bind=lambda n: bigints(n % size, n),
            ),
            Operation(
                "Add to a set", f"UPDATE {t} SET s = s + ? WHERE p = 1", bind=lambda n: [collection([n % size])]
            ),
            Operation(
                "Write a list element by its position",
                f"UPDATE {t} SET l[{size // 2}] = ? WHERE p = 2",
                is_linear=True,
                bind=bigints,
            ),
        ],
        writes_in_memtable=True,
    )


def indexed_map(t: str, size: int) -> Table:
    write = f"UPDATE {t} SET m[?] = ? WHERE p = 0"
    return Table(
        "p bigint PRIMARY KEY, m map<bigint, bigint>",
        [insert(t, "p, m", 1, constant(bigint(0), collection(range(size), 2)))],
        [Operation("Write one element of an indexed map", write, bind=lambda n: bigints(n % size, n % (size + 1)))],
        {"m": "VALUES(m)"},
        writes_in_memtable=True,
    )


def static_map(t: str, size: int) -> Table:
    read = f"SELECT c, m[{size // 2}] FROM {t} WHERE p = 0"
    return Table(
        "p bigint, c bigint, v bigint, m map<bigint, bigint> STATIC, PRIMARY KEY (p, c)",
        [series(t, 1, 100), insert(t, "p, m", 1, constant(bigint(0), collection(range(size), 2)))],
        [Operation("Read 100 rows with one element of a static map", read, 100)],
    )


def blobs(t: str, size: int) -> Table:
    value = random.Random(0).randbytes(size)
    return Table(
        "p bigint PRIMARY KEY, v bigint, b blob",
        [insert(t, "p, v, b", 1, constant(*bigints(0, 0), value))],
        [
            Operation("Read a column beside a blob", f"SELECT v FROM {t} WHERE p = 0", 1),
            Operation("Read a blob", f"SELECT b FROM {t} WHERE p = 0", 1, is_linear=True),
            Operation("Write a blob", f"UPDATE {t} SET b = ? WHERE p = 0", is_linear=True, bind=constant(value)),
        ],
    )


def in_lists(t: str, size: int) -> Table:
    """Partition 0 has twice as many rows as there are keys, and so many others have one row."""
    keys, select = constant(collection(range(1, 2 * size, 2))), f"SELECT c, v FROM {t} WHERE"
    return Table(
        SERIES,
        [series(t, 1, 2 * size), insert(t, "p, c, v", 2 * size, lambda n: bigints(n + 1, 0, 0))],
        [
            Operation("Read partitions with `IN`", f"{select} p IN ?", size, is_linear=True, bind=keys),
            Operation("Read rows with `IN`", f"{select} p = 0 AND c IN ?", size, is_linear=True, bind=keys),
            Operation(
                "Filter rows with `IN`", f"{select} p = 0 AND v IN ? ALLOW FILTERING", size, is_linear=True, bind=keys
            ),
            Operation("Delete partitions with `IN`", f"DELETE FROM {t} WHERE p IN ?", is_linear=True, bind=keys),
        ],
    )


def aggregates(t: str, size: int) -> Table:
    partitions, groups = size // 25, f"SELECT p, max(v) FROM {t} GROUP BY p"
    return Table(
        SERIES,
        [series(t, partitions, 25)],
        [
            Operation("Count the rows of a table", f"SELECT count(*) FROM {t}", 1, is_linear=True),
            Operation("Sum a column of a table", f"SELECT sum(v) FROM {t}", 1, is_linear=True),
            Operation("Group a table by partition", groups, partitions, is_linear=True),
            Operation("Read the first 4 groups", f"{groups} LIMIT 4", 4),
            Operation(
                "Filter a table", f"SELECT p FROM {t} WHERE v = 7 ALLOW FILTERING", partitions, is_linear=True
            ),
        ],
    )


def wide_partitions(t: str, size: int) -> Table:
    one = f"SELECT c, v FROM {t} WHERE p = 0"
    return Table(
        SERIES,
        [series(t, 8, size)],
        [
            Operation("Read 20 rows from the middle of a partition", f"{one} AND c >= {size // 2} LIMIT 20", 20),
            Operation("Read the last 20 rows of a partition", f"{one} ORDER BY c DESC LIMIT 20", 20),
            Operation("Read the first row of each of 8 partitions", f"SELECT * FROM {t} PER PARTITION LIMIT 1", 8),
            Operation("List the keys of 8 partitions", f"SELECT DISTINCT p FROM {t}", 8),
            Operation("Average a partition", f"SELECT avg(v) FROM {t} WHERE p = 0", 1, is_linear=True),
            Operation(
                "Read a partition backwards in pages of 100",
                f"{one} ORDER BY c DESC",
                size,
                is_linear=True,
                page_rows=100,
            ),
        ],
    )


def deletions(t: str, size: int) -> Table:
    """Three partitions have lost all rows but their last, each in another way."""

    def delete(where: str, count: int = 1, bind: Callable[[int], Values] = lambda _: ()) -> Load:
        return Load(Statement(t, f"DELETE FROM {t} WHERE {where}", bind), count)

    first = f"SELECT c, v FROM {t} WHERE p = ? LIMIT 5"
    return Table(
        SERIES,
        [
            series(t, 3, size + 1),
            delete(f"p = 0 AND c < {size}"),
            delete("p = 1"),
            insert(t, "p, c, v", 1, constant(*bigints(1, size, 0))),
            delete("p = 2 AND c = ?", size, bigints),
        ],
        [
            Operation("Read the row after a deleted range", first, 1, bind=constant(bigint(0))),
            Operation("Read a new row of a deleted partition", first, 1, bind=constant(bigint(1))),
            Operation("Read the row after rows deleted one by one", first, 1, is_linear=True, bind=constant(bigint(2))),
        ],
    )


def range_tombstones(t: str, size: int) -> Table:
    """Each tombstone covers two rows, and one row lies between it and the next."""

    def bounds(number: int) -> Values:
        return bigints(number % size * 3, number % size * 3 + 3)

    delete, select = f"DELETE FROM {t} WHERE p = 0 AND c > ? AND c < ?", f"SELECT c, v FROM {t} WHERE p = 0"
    return Table(
        SERIES,
        [series(t, 1, 3 * size), Load(Statement(t, delete, bounds), size)],
        [
            Operation("Read 20 rows between range tombstones", f"{select} AND c >= {size} LIMIT 20", 20),
            Operation("Read all rows between range tombstones", select, size, is_linear=True),
            Operation("Delete a range among range tombstones", delete, bind=bounds),
        ],
    )


def indexes(t: str, size: int) -> Table:
    """`a` and `b` have five independent values each, and `at` is unique."""
    select = f"SELECT p FROM {t} WHERE"
    return Table(
        "p bigint PRIMARY KEY, a bigint, b bigint, at bigint",
        [insert(t, "p, a, b, at", size, lambda n: bigints(n, n % 5, n // 5 % 5, n))],
        [
            Operation("Find one row by an index", f"{select} at = ?", 1, bind=lambda n: bigints(n % size)),
            Operation("Find 4 rows by two indexes", f"{select} a = 2 AND b = 3 LIMIT 4", 4),
            Operation("Find 100 rows by an indexed range", f"{select} at < 100", 100),
            Operation("Find 20 rows by an indexed value and range", f"{select} a = 2 AND at < 100", 20),
            Operation(
                "Find a tenth of the rows by an index, in pages of 100",
                f"{select} at < {size // 10}",
                size // 10,
                is_linear=True,
                page_rows=100,
            ),
            Operation(
                "Update an indexed column", f"UPDATE {t} SET a = ? WHERE p = ?", bind=lambda n: bigints(n % 7, n % size)
            ),
        ],
        {column: column for column in ("a", "b", "at")},
    )


def batches(t: str, size: int) -> Table:
    def batch(title: str, kind: str, keys: Sequence[tuple[int, int]]) -> Operation:
        text = f"BEGIN {kind} {f'INSERT INTO {t} (p, c, v) VALUES (?, ?, ?); ' * size}APPLY BATCH"
        values = [value for key in keys for value in bigints(*key, 0)]
        return Operation(title, text, is_linear=True, bind=constant(*values))

    return Table(
        SERIES,
        [],
        [
            batch("Write a batch to one partition", "UNLOGGED BATCH", [(0, row) for row in range(size)]),
            batch("Write a logged batch to many partitions", "BATCH", [(row, 0) for row in range(size)]),
        ],
    )


CASES = {
    "collections": Case(collections, 1_000, "elements"),
    "indexed-map": Case(indexed_map, 1_000, "elements"),
    "static-map": Case(static_map, 1_000, "elements"),
    "blobs": Case(blobs, 100_000, "bytes"),
    "in": Case(in_lists, 500, "keys"),
    "aggregates": Case(aggregates, 20_000, "rows"),
    "wide-partitions": Case(wide_partitions, 2_000, "rows"),
    "deletions": Case(deletions, 5_000, "deleted rows"),
    "range-tombstones": Case(range_tombstones, 1_000, "tombstones"),
    "indexed-rows": Case(indexes, 10_000, "rows"),
    "batches": Case(batches, 10, "rows"),
}
