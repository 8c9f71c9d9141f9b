"""COPY in the shell, and `messina copy`, against real nodes. Spellings of files are tested in `cql/tools/transfer`."""

import json
import socket
import struct
import subprocess
import sys
import threading
from contextlib import contextmanager, suppress

import pexpect
import pytest
from conftest import TIMEOUT

TYPES = """
CREATE TYPE {ks}.place (street text, "Zip" int, tags frozen<set<text>>);
CREATE TABLE {ks}.t (k int, c text, s text STATIC, "Text" text, big varint, bin blob, day date, dec decimal, f float,
  flag boolean, id uuid, ip inet, l list<text>, m map<int, timestamp>, span duration, tod time, ts timestamp,
  tup tuple<int, text>, u place, v vector<float, 2>, PRIMARY KEY (k, c)) WITH CLUSTERING ORDER BY (c DESC)"""
ROWS = r"""
INSERT INTO {ks}.t (k, c, s, "Text", big, bin, day, dec, f, flag, id, ip, l, m, span, tod, ts, tup, u, v) VALUES (
  1, 'a', 's', 'é "q", C:\new
line', -123456789012345678901234567890, 0xcafe, '2026-03-04', 1.50, 0.25, true, 00112233-4455-6677-8899-aabbccddeeff,
  '::1', ['it''s', 'a, b', 'x\y'], {{1: '2026-03-04 10:00:00.123'}}, 1mo2d3h, '01:02:03.000000004', '1969-07-20 20:17:40',
  (1, 'x'), {{street: 'x: y', "Zip": 5, tags: {{'t'}}}}, [1.5, -2]);
INSERT INTO {ks}.t (k, c) VALUES (2, 'only the key');
INSERT INTO {ks}.t (k, s) VALUES (3, 'only static')"""
HISTORY = """
CREATE TABLE {ks}.n (k int, c int, hits counter, misses counter, total counter STATIC, PRIMARY KEY (k, c));
CREATE TABLE {ks}.h (a int, b text, v text, w int, e set<int>, l list<int>, m map<text, int>, u place,
  PRIMARY KEY ((a, b))) WITH default_time_to_live = 90000 AND comment = 'it''s';
CREATE INDEX by_w ON {ks}.h (w);
UPDATE {ks}.n SET hits = hits + 5, total = total + 7 WHERE k = 1 AND c = 1;
UPDATE {ks}.n SET hits = hits + 0, misses = misses - 2 WHERE k = 1 AND c = 2;
INSERT INTO {ks}.h (a, b, v, e, l, m, u) VALUES (1, '', '', {{2}}, [1, 2], {{'b': 1}}, {{tags: {{'t'}}}})
  USING TIMESTAMP 1000 AND TTL 0;
UPDATE {ks}.h USING TIMESTAMP 2000 AND TTL 50000 SET w = 1, e = e + {{1, 3}}, l = l + [3], m['a'] = 2, u."Zip" = 9
  WHERE a = 1 AND b = '';
UPDATE {ks}.h USING TIMESTAMP 3000 SET l = [0] + l WHERE a = 1 AND b = ''"""


def execute(session, script, keyspace):
    for statement in script.format(ks=keyspace).split(";\n"):
        session.execute(statement)


def rows(session, table, selectors="*"):
    return [row[0] for row in session.execute(f"SELECT JSON {selectors} FROM {table}")]


@pytest.fixture
def messina(binary, tmp_path):
    """Runs the program in the test's folder, checks its exit status, and returns all that it printed."""

    def run(*arguments, status=0, stdin=""):
        done = subprocess.run(
            [binary, *arguments], cwd=tmp_path, input=stdin, capture_output=True, text=True, timeout=TIMEOUT, check=False
        )
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout + done.stderr

    return run


@pytest.fixture
def cql(messina, address, keyspace):
    return lambda statement, host=address, **more: messina("cql", "--host", host, "-k", keyspace, "-e", statement, **more)


@contextmanager
def faulty(address, fault, error=lambda _: None):
    """A proxy for a node. `fault(n)` is called when the node has applied the nth write; if true, the client sees a timeout.

    A schema batch is no write. If `error(bodies)` returns a code for a request and its result, the client sees that error.
    """
    host, port = address.rsplit(":", 1)
    timeout = struct.pack(">iH7sHiiH6s", 0x1100, 7, b"timeout", 1, 0, 1, 6, b"SIMPLE")
    writes = iter(range(1, sys.maxsize))

    def pump(source, sink, requests):
        with suppress(OSError), source.makefile("rb") as frames:
            while len(header := frames.read(9)) == 9:
                body = frames.read(int.from_bytes(header[5:]))
                if not header[0] & 0x80:
                    requests[header[2:4]] = body
                is_result = header[0] & 0x80 and header[4] == 8
                request = requests.pop(header[2:4]) if is_result else b""
                # Warnings and routing information come before the result.
                is_void = is_result and body[-4 if header[1] else 0 :] == b"\0\0\0\1"
                if is_void and b"BEGIN SCHEMA BATCH" not in request and fault(next(writes)):
                    header, body = struct.pack(">BB2sBi", header[0], 0, header[2:4], 0, len(timeout)), timeout
                elif is_result and (code := error(request + body)):
                    header, body = struct.pack(">BB2sBi", header[0], 0, header[2:4], 0, 8), struct.pack(">iH2s", code, 2, b"no")
                sink.sendall(header + body)
        with suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)
        source.close()

    def serve():
        with suppress(OSError):
            while True:
                ends, requests = (listener.accept()[0], socket.create_connection((host, int(port)))), {}
                for source, sink in (ends, ends[::-1]):
                    threading.Thread(target=pump, args=(source, sink, requests), daemon=True).start()

    with socket.create_server((host, 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield f"{host}:{listener.getsockname()[1]}"
        listener.shutdown(socket.SHUT_RDWR)


@pytest.mark.parametrize("file", ["t.csv", "t.jsonl"])
def test_all_types_survive_a_round_trip(cql, session, keyspace, file):
    execute(session, TYPES + ";" + ROWS, keyspace)
    session.execute(f"""INSERT INTO {keyspace}.t (k, c, "Text", bin, f, tup) VALUES (4, '', '', 0x, NaN, (1, null))""")
    before = rows(session, f"{keyspace}.t")
    assert "4 rows exported" in cql(f"COPY t TO '{file}'")
    session.execute(f"TRUNCATE {keyspace}.t")
    assert "4 rows imported" in cql(f"COPY t FROM '{file}'")
    assert rows(session, f"{keyspace}.t") == before


def test_an_export_of_cqlsh_is_imported(cql, session, keyspace, tmp_path):
    execute(session, TYPES + ";" + ROWS, keyspace)
    before = rows(session, f"{keyspace}.t")
    session.execute(f"TRUNCATE {keyspace}.t")
    (tmp_path / "t.csv").write_text(CQLSH_EXPORT, newline="\r\n")
    assert "the escapes of cqlsh" in cql("COPY t FROM 't.csv'")
    assert rows(session, f"{keyspace}.t") == before


# ROWS, as cqlsh 6.2.2 exports them.
CQLSH_EXPORT = r"""1,a,"é \"q\", C:\\\\new\\nline",-123456789012345678901234567890,0xcafe,2026-03-04,1.50,0.25,True,00112233-4455-6677-8899-aabbccddeeff,::1,"['it''s', 'a, b', 'x\\\\y']",{1: '2026-03-04 10:00:00.123+0000'},s,1mo2d3h,01:02:03.000000004,1969-07-20 20:17:40.000+0000,"(1, 'x')","{street: 'x: y', Zip: 5, tags: {'t'}}","[1.5, -2]"
2,only the key,,,,,,,,,,,,,,,,,,
3,,,,,,,,,,,,,only static,,,,,,
"""


def test_many_rows_go_both_ways_and_the_last_of_a_key_wins(cql, session, keyspace, tmp_path):
    session.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, v text)")
    lines = [f"{k},a" for k in range(600)]
    (tmp_path / "1.csv").write_text("\n".join(f"{k},z" for k in range(0, 600, 6)))
    (tmp_path / "2.csv").write_text("k,v\n" + "\n".join(lines))
    output = cql("COPY t FROM '*.csv' WITH CHUNKSIZE = 70 AND TTL = 5000")
    assert "700 rows imported" in output
    assert "100 rows had the primary key of an earlier row, first at line 2 of 2.csv" in output
    assert 4000 < session.execute(f"SELECT ttl(v) FROM {keyspace}.t LIMIT 1").one()[0] <= 5000
    cql("COPY t TO 'low' WITH PAGESIZE = 3 AND ENDTOKEN = 0")
    cql("COPY t TO 'high' WITH BEGINTOKEN = 0")
    assert sorted((tmp_path / "low").read_text().split() + (tmp_path / "high").read_text().split()) == sorted(lines)


def test_rejected_rows_are_kept_and_can_be_imported_again(cql, session, keyspace, tmp_path):
    session.execute(f"CREATE TABLE {keyspace}.t (k text PRIMARY KEY, day date)")
    output = cql("COPY t FROM STDIN", stdin='Day;K\n03/04/2026;a\n2026-01-01;b\n2026-01-01;""\n2026-01-01;c\n', status=2)
    assert "2 rows imported" in output
    assert "line 2, column 1 (day): '03/04/2026' is ambiguous: set DATEORDER" in output
    errors = tmp_path / f"import_{keyspace}_t.err"
    first = errors.read_text()
    assert "line 4: the row was not written" in first
    assert "1 row imported" in cql(f"COPY t FROM '{errors.name}' WITH DATEORDER = 'DMY'", status=2)
    assert errors.with_suffix(".err.1").read_text() == first
    assert '{"k": "a", "day": "2026-04-03"}' in rows(session, f"{keyspace}.t")
    output = cql("COPY t FROM STDIN WITH MAXPARSEERRORS = 0", stdin="x,2026-01-01\ny,?\nz,2026-01-01\n", status=2)
    assert "Stopped after line 2" in output
    assert len(rows(session, f"{keyspace}.t")) == 4


def test_transactions_counters_and_imports_take_the_clients_timestamps(cql, session, keyspace):
    session.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, v int)")
    session.execute(f"CREATE TABLE {keyspace}.n (k int PRIMARY KEY, n counter)")
    cql("INSERT INTO t (k, v) VALUES (1, 1) IF NOT EXISTS; UPDATE n SET n = n + 2 WHERE k = 1; DELETE FROM t WHERE k = 2")
    cql("COPY t FROM STDIN", stdin="2,2\n")
    assert rows(session, f"{keyspace}.t", "v") == ['{"v": 1}', '{"v": 2}']
    assert rows(session, f"{keyspace}.n", "n") == ['{"n": 2}']


def test_formulas_are_exported_as_text(cql, session, keyspace):
    session.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, v text)")
    session.execute(f"INSERT INTO {keyspace}.t (k, v) VALUES (-1, '=1+1')")
    assert cql("COPY t TO STDOUT WITH ESCAPEFORMULAS = true").startswith("-1,'=1+1\n")


def test_a_terminal_shows_progress(binary, address, session, keyspace, tmp_path):
    session.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY)")
    (tmp_path / "t.csv").write_text("1\n2\n")
    arguments = ["cql", "--host", address, "-e", f"COPY {keyspace}.t FROM 't.csv'"]
    with pexpect.spawn(str(binary), arguments, cwd=tmp_path, env={"TERM": "xterm"}, timeout=TIMEOUT) as terminal:
        terminal.expect(r"\] \d+% .*2 rows imported")


def test_a_timeout_repeats_a_row_but_never_an_increment(cql, address, session, keyspace):
    session.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, l list<int>)")
    session.execute(f"CREATE TABLE {keyspace}.n (k int PRIMARY KEY, m counter, n counter)")
    with faulty(address, lambda write: write <= 2) as proxy:
        assert "2 rows imported" in cql("COPY t FROM STDIN", host=proxy, stdin="1,[1]\n2,[2]\n")
    assert rows(session, f"{keyspace}.t", "l") == ['{"l": [1]}', '{"l": [2]}']
    with faulty(address, lambda write: write == 1) as proxy:
        output = cql("COPY n FROM STDIN", host=proxy, stdin="1,,5\n1,,2\n", status=2)
    assert "the increment may have been applied" in output
    assert rows(session, f"{keyspace}.n") == ['{"k": 1, "m": null, "n": 7}']


def test_a_strongly_consistent_table_is_imported_and_copied(messina, address, session, target, keyspace):
    session.execute(f"DROP KEYSPACE {keyspace}")
    replication = "{'class': 'NetworkTopologyStrategy', 'replication_factor': 1}"
    session.execute(f"CREATE KEYSPACE {keyspace} WITH replication = {replication} AND consistency = 'global'")
    session.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, v int) WITH tablets = {{'min_tablet_count': 1}}")
    messina("cql", "--host", address, "-e", f"COPY {keyspace}.t FROM STDIN", stdin="1,1\n2,2\n")
    assert len(rows(session, f"{keyspace}.t")) == 2
    assert "assigns its own write times" in messina("copy", "--from", address, "--to", target[0], "--jobs", "1", keyspace)
    assert rows(target[1], f"{keyspace}.t") == rows(session, f"{keyspace}.t")


@pytest.fixture(params=["messina", "cassandra"])
def source(request, connect, keyspace):
    """The address and a session of a cluster that has the keyspace."""
    address = request.getfixturevalue("address" if request.param == "messina" else "cassandra")
    with connect(address) as session:
        replication = "{'class': 'NetworkTopologyStrategy', 'replication_factor': 1}"
        session.execute(f"CREATE KEYSPACE IF NOT EXISTS {keyspace} WITH replication = {replication}")
        yield address, session
        session.execute(f"DROP KEYSPACE {keyspace}")


def test_a_keyspace_is_copied_with_write_times_and_ttls(messina, source, target, keyspace, tmp_path):
    (source_address, old), (target_address, new) = source, target
    execute(old, f"{TYPES};{ROWS};{HISTORY}", keyspace)
    copy = "copy", "--from", source_address, "--to", target_address, "--jobs", "1", "--page-size", "1", keyspace
    output = messina(*copy)
    assert "'elsewhere': '1'" in output
    assert "Done: 3 tables, with no difference." in output
    assert not list(tmp_path.iterdir())
    for table in "thn":
        assert rows(new, f"{keyspace}.{table}") == rows(old, f"{keyspace}.{table}")
    times = ", ".join(f"writetime({column})" for column in [*"vwelm", "u.tags", 'u."Zip"'])
    assert rows(new, f"{keyspace}.h", times) == rows(old, f"{keyspace}.h", times)
    ttls = json.loads(rows(new, f"{keyspace}.h", "ttl(v) AS v, ttl(l) AS l")[0])
    assert [ttl and round(ttl, -4) for ttl in [ttls["v"], *ttls["l"]]] == [None, 90000, None, None, 50000]
    assert new.execute(f"SELECT a FROM {keyspace}.h WHERE w = 1").one().a == 1

    # A second run brings what was written since, and repeats nothing.
    later = """UPDATE {ks}.n SET hits = hits + 1 WHERE k = 1 AND c = 1;
        UPDATE {ks}.h SET l = l + [4], e = {{8}} WHERE a = 1 AND b = '';
        UPDATE {ks}.t SET l = ['new'] WHERE k = 1 AND c = 'a'"""
    execute(old, later, keyspace)
    assert "Done: 3 tables, with no difference." in messina(*copy)

    changes = """DELETE FROM {ks}.t WHERE k = 2;
        INSERT INTO {ks}.t (k, c) VALUES (9, 'x');
        UPDATE {ks}.t SET flag = true WHERE k = 1 AND c = 'a';
        UPDATE {ks}.h USING TIMESTAMP 1000 AND TTL 9000 SET v = '' WHERE a = 1 AND b = '';
        UPDATE {ks}.n SET total = total + 1 WHERE k = 1"""
    execute(new, changes, keyspace)
    output = messina(*copy, "--only", "compare", "--max-write-delay", "1", status=1)
    for difference in (
        "k = 2 AND c = 'only the key': missing on the target",
        "k = 9 AND c = 'x': only on the target",
        "k = 1 AND c = 'a': the write time of flag differs",
        "a = 1 AND b = '': the TTL of v differs",
        "k = 1: the value of total differs",
    ):
        assert difference in output


def test_odd_names_and_nested_types_are_copied(messina, source, target, keyspace):
    (source_address, old), (target_address, new) = source, target
    schema = """CREATE TABLE {ks}.t ("true" int PRIMARY KEY, v vector<frozen<list<int>>, 1>);
        INSERT INTO {ks}.t ("true", v) VALUES (1, [[2]])"""
    execute(old, schema, keyspace)
    assert "with no difference" in messina("copy", "--from", source_address, "--to", target_address, "--jobs", "1", keyspace)
    assert rows(new, f"{keyspace}.t", "v") == ['{"v": [[2]]}']


def test_a_copy_survives_timeouts_and_kills(binary, messina, address, session, target, keyspace, tmp_path):
    session.execute(f"CREATE TABLE {keyspace}.a (k int PRIMARY KEY, l list<int>)")
    session.execute(f"CREATE TABLE {keyspace}.b (k int PRIMARY KEY, n counter)")
    for k in range(30):
        session.execute(f"INSERT INTO {keyspace}.a (k, l) VALUES ({k}, [1, 2])")
        session.execute(f"UPDATE {keyspace}.b SET n = n + 3 WHERE k = {k}")
    copy = "copy", "--from", address, "--jobs", "1", keyspace
    counted = []

    def fault(write):
        """The first write to each table times out, and the kill comes amid the counters."""
        if count := len(rows(target[1], f"{keyspace}.b")):
            counted.append(count)
        if count > 10:
            process.kill()
        return write == 1 or len(counted) == 1

    with faulty(target[0], fault) as proxy:
        process = subprocess.Popen([binary, *copy, "--to", proxy], cwd=tmp_path, stdout=subprocess.DEVNULL)
        assert process.wait(TIMEOUT) == -9
    assert 0 < len(rows(target[1], f"{keyspace}.b")) < 30
    assert f"{keyspace}.a: copied 0 rows after resuming" in messina(*copy, "--to", target[0])
    assert rows(target[1], f"{keyspace}.a", "l") == ['{"l": [1, 2]}'] * 30
    assert rows(target[1], f"{keyspace}.b", "n") == ['{"n": 3}'] * 30


def test_views_are_created_and_a_table_that_differs_is_left_alone(messina, address, session, target, keyspace):
    schema = """CREATE TABLE {ks}.t (k int PRIMARY KEY, v int);
        CREATE MATERIALIZED VIEW {ks}.by_v AS SELECT * FROM {ks}.t WHERE v IS NOT NULL AND k IS NOT NULL PRIMARY KEY (v, k);
        INSERT INTO {ks}.t (k, v) VALUES (1, 2)"""
    execute(session, schema, keyspace)
    copy = "copy", "--from", address, "--to", target[0], "--jobs", "1"
    messina(*copy, keyspace, "--only", "schema")
    assert rows(target[1], f"{keyspace}.by_v") == []
    session.execute(f"ALTER TABLE {keyspace}.t ADD w text")
    assert "the target's table differs in the column w" in messina(*copy, keyspace, status=1)
    assert "differs" not in messina(*copy, keyspace, "--exclude", f"{keyspace}.t")
    assert "the source has no keyspace 'nope'" in messina(*copy, "nope", status=1)
    assert "the same cluster" in messina("copy", "--from", address, "--to", address, status=1)
    with faulty(address, lambda _: False) as proxy:
        assert "the same cluster" in messina("copy", "--from", address, "--to", proxy, status=1)


def test_masks_need_no_permission_without_an_authorizer(messina, address, session, target, keyspace):
    session.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, v text MASKED WITH DEFAULT)")
    session.execute(f"INSERT INTO {keyspace}.t (k, v) VALUES (1, 'clear')")
    messina("copy", "--from", address, "--to", target[0], "--jobs", "1", keyspace)
    assert target[1].execute(f"SELECT v FROM {keyspace}.t").one().v == "clear"


@pytest.mark.parametrize(("code", "status"), [(0x1001, 1), (0x2200, 0)], ids=["overloaded", "invalid"])
def test_only_a_refusal_means_that_collections_have_no_ttls(messina, address, session, target, keyspace, code, status):
    session.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, s set<int>)")
    session.execute(f"INSERT INTO {keyspace}.t (k, s) VALUES (1, {{1}}) USING TTL 9000")
    with faulty(address, lambda _: False, error=lambda body: b"writetime(s)" in body and code) as proxy:
        output = messina("copy", "--from", proxy, "--to", target[0], "--jobs", "1", keyspace, status=status)
    assert ("does not tell the write times" in output) == (status == 0)
    assert len(rows(target[1], f"{keyspace}.t")) == 1 - status


def test_cdc_is_translated_and_what_the_target_refuses_is_reported(messina, cassandra, connect, target, keyspace):
    schema = """CREATE KEYSPACE {ks} WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': 1}};
        CREATE TABLE {ks}.t (k int PRIMARY KEY) WITH cdc = true AND comment = 'kept';
        INSERT INTO {ks}.t (k) VALUES (1)"""
    with connect(cassandra) as old:
        execute(old, schema, keyspace)
        messina("copy", "--from", cassandra, "--to", target[0], keyspace)
        assert "cdc = {" in target[1].execute(f"DESCRIBE TABLE {keyspace}.t").one().create_statement
        old.execute(f"DROP TABLE {keyspace}.t")
        target[1].execute(f"ALTER TABLE {keyspace}.t WITH tombstone_gc = {{'mode': 'disabled'}}")
        output = messina("copy", "--from", target[0], "--to", cassandra, keyspace, status=3)
        described = old.execute(f"DESCRIBE TABLE {keyspace}.t").one().create_statement
        old.execute(f"DROP KEYSPACE {keyspace}")
    assert "REFUSED the option tombstone_gc" in output and "1 row equal" in output
    assert "comment = 'kept'" in described and "cdc = false" in described


def test_a_static_counter_is_not_added_once_for_each_row(binary, address, session, keyspace, tmp_path):
    session.execute(f"CREATE TABLE {keyspace}.n (p int, c int, a counter, s counter static, PRIMARY KEY (p, c))")
    (tmp_path / "n.csv").write_text("p,c,a,s\n1,1,1,5\n1,2,1,5\n1,,,5\n")
    command = [binary, "cql", address, "-k", keyspace, "-e", "COPY n FROM 'n.csv'"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert done.returncode == 2 and "a static counter would be added" in done.stderr
    assert session.execute(f"SELECT s FROM {keyspace}.n").one().s == 5
