"""Files that the real cqlsh exports with random options are imported as the same rows."""

import os
import random
import subprocess
import sys
from pathlib import Path

from conftest import TIMEOUT

SEED = int(os.environ.get("SEED", "1"))
EXPORTS = 8
COLUMNS = """(k text, c int, b boolean, d double, day date, l list<double>, m map<time, int>, s set<text>, t text,
    ts timestamp, tup tuple<date, text, bigint>, u frozen<place>, PRIMARY KEY (k, c))"""
PIECES = [*",;|\t\n\r\"'\\ #^§é東an", "\n\\.\n", "\\n", "None", "\x01", "k", "t"]
OPTIONS = [
    ["HEADER = true"],
    ["DELIMITER = ';'", "DELIMITER = '|'", "DELIMITER = '\t'", "DELIMITER = '§'"],
    ["QUOTE = ''''"],
    ["ESCAPE = '\\'", "ESCAPE = '\"'", "ESCAPE = '^'"],
    ["NULL = 'NULL'", "NULL = '\\N'", "NULL = 'N/A'"],
    ["DECIMALSEP = ','", "THOUSANDSSEP = ','", "DECIMALSEP = ',' AND THOUSANDSSEP = '.'", "THOUSANDSSEP = ' '"],
    ["BOOLSTYLE = 'ja,nein'", "BOOLSTYLE = '0,1'"],
    ["DATETIMEFORMAT = '%d/%m/%Y %H:%M:%S.%f'", "DATETIMEFORMAT = '%b %d, %Y %I:%M:%S %p %f %Z'"],
]


def random_row(rng):
    """The values of COLUMNS. They have no more digits than cqlsh writes, and no empty text, which it writes as null."""

    def text():
        return "'" + "".join(rng.choices(PIECES, k=rng.randint(1, 4))).replace("'", "''") + "'"

    def number():
        return rng.randint(-(10**7), 10**7) // 10 ** rng.randint(0, 6)

    def maybe(value):
        return value if rng.random() < 0.8 else "null"

    def some(element):
        return ", ".join(element() for _ in range(rng.randint(1, 3)))

    day = f"'2026-{rng.randint(1, 12):02}-{rng.randint(1, 28):02}'"
    values = [
        rng.choice(["true", "false"]),
        number() / 8,
        day,
        f"[{some(lambda: str(rng.randint(-20000, 20000) / 8))}]",
        "{" + some(lambda: f"{rng.randrange(86400 * 10**9)}: {number()}") + "}",
        "{" + some(text) + "}",
        text(),
        rng.randint(-(10**12), 4 * 10**12),
        f"({maybe(day)}, {text()}, {number()})",
        f"{{name: {maybe(text())}, zip: {maybe(number())}}}",
    ]
    return ", ".join(map(str, [text(), number(), *map(maybe, values)]))


def test_exports_of_cqlsh_are_imported_as_the_same_rows(binary, node, address, session, keyspace, tmp_path):
    def run(*command):
        environment = {"HOME": str(tmp_path), "LANG": "C.UTF-8"}
        done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, timeout=TIMEOUT, check=False)
        assert done.returncode == 0, (command[-1], done.stderr.decode())

    def rows(table):
        return [row[0] for row in session.execute(f"SELECT JSON * FROM {keyspace}.{table}")]

    rng = random.Random(SEED)
    session.execute(f"CREATE TYPE {keyspace}.place (name text, zip int)")
    for table in ("source", "target"):
        session.execute(f"CREATE TABLE {keyspace}.{table} {COLUMNS}")
    names = "k, c, b, d, day, l, m, s, t, ts, tup, u"
    for _ in range(40):
        session.execute(f"INSERT INTO {keyspace}.source ({names}) VALUES ({random_row(rng)})")
    choices = [[rng.choice(values) for values in OPTIONS if rng.random() < 0.4] for _ in range(EXPORTS)]
    choices = [" AND ".join(["NUMPROCESSES = 1", *options]) for options in choices]
    exports = [f"COPY {keyspace}.source TO '{at}.csv' WITH {options};\n" for at, options in enumerate(choices)]
    (tmp_path / "export.cql").write_text("".join(exports))
    cqlsh = Path(sys.executable).with_name("cqlsh")
    timeouts = f"--connect-timeout={TIMEOUT}", f"--request-timeout={TIMEOUT}"
    run(cqlsh, node.address, str(node.port), *timeouts, "-f", "export.cql")

    for at, options in enumerate(choices):
        # With ESCAPE, backslashes stay as cqlsh's own import leaves them; and `[1,5]` has two readings.
        settled = " AND FORMAT = 'cqlsh'" if "ESCAPE" in options or "SEP = ','" in options else ""
        session.execute(f"TRUNCATE {keyspace}.target")
        run(binary, "cql", address, "-e", f"COPY {keyspace}.target FROM '{at}.csv' WITH {options}{settled}")
        assert rows("target") == rows("source"), options
