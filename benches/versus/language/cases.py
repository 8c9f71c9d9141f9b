"""The schema and the statements."""

from dataclasses import dataclass

from versus.transactions.cases import bigint
from versus.transactions.client import Statement

# The rows of a partition of `k.series`, which are also its key.
SLICE, SMALL, LARGE = 100, 10_000, 100_000
WRITTEN_ROWS = 10_000

SCHEMA = [
    "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
    "CREATE TABLE k.series (id bigint, c bigint, a bigint, b bigint, PRIMARY KEY (id, c))",
    "CREATE TABLE k.plain (id bigint PRIMARY KEY, a bigint, b bigint, c bigint)",
]
CONSTRAINED = """CREATE TABLE k.checked (id bigint PRIMARY KEY,
    a bigint CHECK a >= 0, b bigint CHECK b < 1000000000000, c bigint CHECK c != -1)"""


def function(signature: str, returns: str, body: str) -> str:
    modifiers = f"RETURNS NULL ON NULL INPUT RETURNS {returns} LANGUAGE java"
    return f"CREATE FUNCTION k.{signature} {modifiers} AS '{body}'"


PAIR, MAP = "tuple<int, bigint>", "map<bigint, bigint>"
FUNCTIONS = [
    function("plus(a bigint, b bigint)", "bigint", "return a + b;"),
    function("endless(a bigint, b bigint)", "bigint", "while (a >= 0) { b++; } return b;"),
    function(
        f"tally(s {PAIR}, a bigint)",
        PAIR,
        "s.setInt(0, s.getInt(0) + 1); s.setLong(1, s.getLong(1) + a); return s;",
    ),
    function(f"mean(s {PAIR})", "bigint", "return s.getLong(1) / s.getInt(0);"),
    f"CREATE AGGREGATE k.average(bigint) SFUNC tally STYPE {PAIR} FINALFUNC mean INITCOND (0, 0)",
    function(f"put(s {MAP}, a bigint)", MAP, "s.put(a, a); return s;"),
    function(f"size(s {MAP})", "bigint", "return s.size();"),
    f"CREATE AGGREGATE k.distincts(bigint) SFUNC put STYPE {MAP} FINALFUNC size INITCOND {{}}",
]


@dataclass(frozen=True)
class Case:
    statement: Statement
    in_flight: int
    # The last cell of the result, if it has rows.
    expected: int | None = None


def fill(rows: int) -> Statement:
    text = "INSERT INTO k.series (id, c, a, b) VALUES (?, ?, ?, ?)"
    return Statement("k.series", text, lambda number: [bigint(rows), *[bigint(number)] * 3])


def insert(table: str) -> Statement:
    text = f"INSERT INTO {table} (id, a, b, c) VALUES (?, ?, ?, ?)"
    return Statement(table, text, lambda n: [bigint(n % WRITTEN_ROWS), *[bigint(n)] * 3])


def select(selector: str, rows: int, more: str = "") -> Statement:
    text = f"SELECT {selector} FROM k.series WHERE id = ? {more}"
    return Statement("k.series", text, lambda _: [bigint(rows)])


ENDLESS = select("k.endless(a, b)", SLICE, "AND c = 1")
CASES = {
    "insert": Case(insert("k.plain"), 256),
    "checked-insert": Case(insert("k.checked"), 256),
    "point-read": Case(select("a, b", SLICE, "AND c = 1"), 256, 1),
    "operator": Case(select("a + b", SLICE), 16, 2 * (SLICE - 1)),
    "function": Case(select("k.plus(a, b)", SLICE), 16, 2 * (SLICE - 1)),
    "avg": Case(select("avg(a)", SMALL), 1, (SMALL - 1) // 2),
    "user-average": Case(select("k.average(a)", SMALL), 1, (SMALL - 1) // 2),
    "small-map": Case(select("k.distincts(a)", SMALL), 1, SMALL),
    "large-map": Case(select("k.distincts(a)", LARGE), 1, LARGE),
}
# A build without constraints and functions has these too.
EXISTING = ["point-read", "operator", "avg", "insert"]
