"""Every tool that reads rows notices masks, also those that come while it runs."""

# The imported fixtures are named again as parameters.
# ruff: noqa: F811

import socket
import subprocess
import threading
from contextlib import contextmanager, suppress

import pytest
from conftest import TIMEOUT
from test_changes import ALL, IMAGES, STRONG
from test_copy_check import limited, secured  # noqa: F401

LACKS = "the role lacks UNMASK"
ERROR, OVERLOADED = 0, 0x1001


@pytest.fixture
def cql(secured, limited, keyspace):
    return lambda *statements: [secured[1].execute(statement.replace("$", f"{keyspace}.")) for statement in statements]


@pytest.fixture
def login(secured, limited, keyspace):
    return "--host", secured[0], "-u", keyspace, "-p", "pw"


@pytest.fixture
def changes(spawn, login, keyspace):
    return lambda *arguments: spawn("changes", *login, f"{keyspace}.t", *arguments)


def test_a_masked_key_gets_a_warning_or_a_refusal(changes, cql, keyspace):
    cql(f"CREATE TABLE $t (k text MASKED WITH DEFAULT PRIMARY KEY, v int) WITH {IMAGES} AND {STRONG}")
    cql("INSERT INTO $t (k, v) VALUES ('clear', 1)")
    assert "different rows can have the same key" in changes(*ALL).end().text()
    for flags in ["--snapshot"], ["--format", "debezium"]:
        text = changes(*flags).end(1).text()
        assert f"{LACKS}, but {' '.join(flags)} needs" in text and "trying again" not in text
    cql(f"GRANT UNMASK ON $t TO {keyspace}")
    run = changes("--snapshot", "--until-caught-up", "--format", "debezium").end()
    assert [one["after"]["k"] for one in run.lines()] == ["clear"] and "mask" not in run.text()


def test_a_reader_notices_a_new_mask_and_a_revocation(changes, cql, keyspace):
    cql(
        f"CREATE TABLE $t (k text PRIMARY KEY, v text) WITH {IMAGES} AND {STRONG}", "INSERT INTO $t (k, v) VALUES ('a', 'a')"
    )
    lines, envelopes = (changes("--from", "start"), changes("--from", "start", "--format", "debezium"))
    lines.until(lines.lines)
    cql("ALTER TABLE $t ALTER v MASKED WITH DEFAULT", "INSERT INTO $t (k, v) VALUES ('b', 'b')")
    for run in lines, envelopes:
        run.expect('"v": "****"')
        assert "masks in place of the values of v" in run.text()
    cql(f"GRANT UNMASK ON $t TO {keyspace}", "ALTER TABLE $t ALTER k MASKED WITH DEFAULT")
    cql("INSERT INTO $t (k, v) VALUES ('c', 'c')")
    envelopes.expect('"k": "c"')
    cql(f"REVOKE UNMASK ON $t FROM {keyspace}", "INSERT INTO $t (k, v) VALUES ('d', 'd')")
    assert "needs the values of the key" in envelopes.end(1).text()
    assert '"k": "****"' not in envelopes.text()


def test_a_refused_scan_is_not_retried_for_long(binary, login, cql, keyspace, tmp_path):
    cql(f"CREATE TABLE $t (k int PRIMARY KEY, v text) WITH {IMAGES} AND {STRONG}")
    # More than a pipe holds, so that the snapshot waits for this test.
    cql(*(f"INSERT INTO $t (k, v) VALUES ({k}, '{'x' * 4000}')" for k in range(60)))
    command = [binary, "changes", *login, f"{keyspace}.t", "--snapshot", "--page-size", "1"]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, stderr=subprocess.PIPE, pipesize=4096) as process:
        try:
            process.stdout.readline()
            cql(f"REVOKE SELECT ON KEYSPACE {keyspace} FROM {keyspace}")
            errors = process.communicate(timeout=TIMEOUT)[1].decode()
        finally:
            process.kill()
    assert process.returncode == 1 and "no SELECT permission" in errors and "trying again" not in errors


def test_an_export_names_the_masks_that_it_has(spawn, login, cql, keyspace):
    def export(columns=""):
        return spawn("cql", *login, "-e", f"COPY {keyspace}.t {columns} TO STDOUT").end().text()

    cql("CREATE TABLE $t (k int PRIMARY KEY, v text MASKED WITH DEFAULT)", "INSERT INTO $t (k, v) VALUES (1, 'clear')")
    assert f"{LACKS}; without UNMASK, the export has masks in place of the values of v." in export()
    assert "mask" not in export("(k)")
    cql(f"GRANT UNMASK ON $t TO {keyspace}")
    text = export()
    assert "1,clear" in text and "mask" not in text


def test_a_copy_stops_at_a_mask_that_comes_while_it_runs(spawn, limited, cql, address, session, keyspace):
    def values():
        return {row.v for row in session.execute(f"SELECT v FROM {keyspace}.t")}

    cql("CREATE TABLE $t (k int PRIMARY KEY, v text)")
    session.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, v text)")
    for first in range(0, 3000, 100):
        inserts = (f"INSERT INTO $t (k, v) VALUES ({k}, 'clear');" for k in range(first, first + 100))
        cql(f"BEGIN UNLOGGED BATCH {' '.join(inserts)} APPLY BATCH")
    run = spawn("copy", *limited("from"), "--to", address, "--jobs", "1", "--page-size", "1", keyspace)
    run.until(values)
    cql("ALTER TABLE $t ALTER v MASKED WITH DEFAULT")
    assert f"{LACKS}, which was not so when the reading began" in run.end(1).text()
    assert values() == {"clear"}


def test_a_comparison_names_the_masks_of_the_target(spawn, limited, cql, address, session, keyspace):
    cql("CREATE TABLE $t (k int PRIMARY KEY, v text MASKED WITH DEFAULT)")
    session.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, v text)")
    run = spawn("copy", "--only", "compare", "--from", address, *limited("to"), keyspace)
    assert f"on the target and {LACKS}" in run.end().text()


@contextmanager
def like_cassandra(address, is_busy):
    """A proxy for a node, to which `MUTATION_FRAGMENTS` is a syntax error. It fails a request if `is_busy(body)`."""
    host, port = address.rsplit(":", 1)

    def pump(source, sink, failing):
        with suppress(OSError), source, source.makefile("rb") as frames:
            while len(header := frames.read(9)) == 9:
                body, stream = frames.read(int.from_bytes(header[5:])), header[2:4]
                if header[0] < 0x80:
                    body = body.replace(b"MUTATION_FRAGMENTS(", b"MUTATION_FRAGMENTS)")
                    failing[stream] = is_busy(body)
                elif failing.get(stream):
                    body = OVERLOADED.to_bytes(4) + (4).to_bytes(2) + b"busy"
                    header = bytes([header[0], 0, *stream, ERROR]) + len(body).to_bytes(4)
                sink.sendall(header + body)
            sink.shutdown(socket.SHUT_RDWR)

    def serve():
        with suppress(OSError):
            while True:
                ends, failing = (listener.accept()[0], socket.create_connection((host, int(port)))), {}
                for source, sink in (ends, ends[::-1]):
                    threading.Thread(target=pump, args=(source, sink, failing), daemon=True).start()

    with socket.create_server((host, 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield f"{host}:{listener.getsockname()[1]}"
        listener.shutdown(socket.SHUT_RDWR)


@pytest.mark.parametrize("fails", [False, True])
def test_the_check_repeats_no_vain_request_and_fails_like_a_read(spawn, secured, limited, cql, address, keyspace, fails):
    def count(text):
        return sum(text in body for body in requests)

    def is_busy(body):
        requests.append(body)
        return fails and b"LIST ROLES" in body and count(b"SELECT token") > 0

    cql("CREATE TABLE $t (k int PRIMARY KEY, v text MASKED WITH DEFAULT)", f"GRANT UNMASK ON $t TO {keyspace}")
    cql(*(f"INSERT INTO $t (k, v) VALUES ({k}, 'clear')" for k in range(5)))
    spawn("copy", *limited("from"), "--to", address, "--only", "schema", keyspace).end()
    requests = []
    with like_cassandra(secured[0], is_busy) as proxy:
        ends = "--from", proxy, *limited("from")[2:], "--to", address
        text = spawn("copy", *ends, "--only", "rows", "--jobs", "1", "--page-size", "1", keyspace).end(int(fails)).text()
    assert count(b"MUTATION_FRAGMENTS") == count(b"authorizer.class_name") == 1 < count(b"LIST ROLES")
    assert ("busy" in text) == fails and "UNMASK" not in text
