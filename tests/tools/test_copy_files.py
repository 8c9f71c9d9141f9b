"""The files and scripts of COPY, against a real node: where rows end, compression, and cqlsh's options."""

import gzip
import json
import subprocess

import pytest
from conftest import TIMEOUT


@pytest.fixture
def shell(binary, address, session, keyspace, tmp_path):
    """Runs the shell in a keyspace with the tables `a` and `b`, and checks its exit status."""
    for name in "ab":
        session.execute(f"CREATE TABLE {keyspace}.{name} (k int PRIMARY KEY, v text)")

    def run(*arguments, status=0, stdin=b""):
        command = [binary, "cql", address, "-k", keyspace, *arguments]
        done = subprocess.run(command, cwd=tmp_path, input=stdin, capture_output=True, timeout=TIMEOUT, check=False)
        assert done.returncode == status, done.stderr
        return done.stdout, done.stderr.decode()

    return run


@pytest.fixture
def rows(session, keyspace):
    return lambda table: dict(session.execute(f"SELECT k, v FROM {keyspace}.{table}"))


def test_exported_text_cannot_end_the_rows(shell, rows, session, keyspace):
    text = "see\n\\.\nTRUNCATE a;\n\\.\n"
    session.execute(f"INSERT INTO {keyspace}.a (k, v) VALUES (1, %s)", [text])
    exported, _ = shell("-e", "COPY a TO STDOUT")
    script = b"COPY b FROM STDIN;\n" + exported + b"\\.\nINSERT INTO b (k) VALUES (2);\n"
    shell("--continue-on-error", stdin=script)
    assert (rows("a"), rows("b")) == ({1: text}, {1: text, 2: None})

    _, errors = shell("--continue-on-error", stdin=script[: script.index(b"TRUNCATE a;") + 12], status=2)
    assert "nothing behind it was run" in errors
    assert rows("a") == {1: text}

    piped = exported + b"3,unread\n\\.\n4,next\n"
    _, notes = shell("-e", "TRUNCATE b; COPY b FROM STDIN WITH MAXROWS = 1; COPY a FROM STDIN", stdin=piped)
    assert "line 7 is \\., which ends the rows" in notes
    assert (rows("a"), rows("b")) == ({1: text, 4: "next"}, {1: text})


@pytest.mark.parametrize("end", ["\n", "\r\n", "\r"])
def test_a_script_with_rows_has_any_line_ends(shell, rows, end):
    script = "-- It's a test.\nCOPY a FROM STDIN;\n1,\"x\ny\"\n\\.\nINSERT INTO a (k, v)\nVALUES (2, 'x\ny');\nnope;\n"
    assert ":9:" in shell(stdin=script.replace("\n", end).encode(), status=2)[1]
    assert rows("a") == {1: "x\ny", 2: "x\ny"}


def test_files_are_compressed_split_and_encoded(shell, rows, tmp_path):
    clean = "".join(f"{k},東京\n" for k in range(5))
    shell("-e", "COPY a FROM STDIN", stdin=gzip.compress(clean.encode()))
    split = "HEADER = true AND ENCODING = 'cp932'"
    shell("-e", f"COPY a TO 'a.csv.gz' WITH {split} AND MAXOUTPUTSIZE = 2 AND RATEFILE = 'rate'; COPY a TO 'a.jsonl.zst'")
    parts = [gzip.decompress(path.read_bytes()).decode("cp932").split() for path in sorted(tmp_path.glob("a.csv.gz*"))]
    assert [len(lines) for lines in parts] == [3, 2, 1]
    assert (tmp_path / "rate").read_text().splitlines()[-1].startswith("Processed: 5 rows; Rate:")
    assert (tmp_path / "a.jsonl.zst").read_bytes().startswith(b"\x28\xb5\x2f\xfd")
    for source in (f"'a.cs?.gz*' WITH {split}", "'a.jsonl.zst'"):
        shell("-e", f"TRUNCATE b; COPY b FROM {source}")
        assert rows("b") == dict.fromkeys(range(5), "東京")

    before = sorted(tmp_path.iterdir())
    assert "does not write .xlsx" in shell("-e", "COPY a TO 'a.xlsx'", status=2)[1]
    assert "has no character '東'" in shell("-e", "COPY a TO 'a.csv' WITH ENCODING = 'latin-1'", status=2)[1]
    assert sorted(tmp_path.iterdir()) == before


def test_a_numbered_file_may_repeat_the_header(shell, rows, tmp_path):
    for name, text in [("a.csv", "Id,Text\n1,a\n"), ("a.csv.1", "Id,Text\n2,b\n"), ("a.csv.2", "3,c\n")]:
        (tmp_path / name).write_text(text)
    shell("-e", "COPY a FROM 'a.csv*' WITH HEADER = true")
    assert rows("a") == {1: "a", 2: "b", 3: "c"}


def test_numbers_are_rounded_only_on_request(shell, session, keyspace):
    session.execute(f"CREATE TABLE {keyspace}.n (k double PRIMARY KEY, f list<float>)")
    session.execute(f"INSERT INTO {keyspace}.n (k, f) VALUES (12.34567, [1.2345678])")
    assert shell("-e", "COPY n TO STDOUT")[0] == b"12.34567,[1.2345678]\n"
    assert shell("-e", "COPY n TO STDOUT WITH DOUBLEPRECISION = 2 AND FLOATPRECISION = 3")[0] == b"12.35,[1.235]\n"
    assert json.loads(shell("--format", "json", "-e", "SELECT ttl(f) AS t FROM n")[0]) == {"t": [None]}
