"""`messina cql` in scripts, and in a terminal whose screen is emulated."""

import csv
import io
import json
import os
import re
import socket
import socketserver
import subprocess
import threading
import time
import uuid
from contextlib import contextmanager, suppress

import pexpect
import pyte
import pytest
from conftest import TIMEOUT

REPLICATION = "{'class': 'NetworkTopologyStrategy', 'replication_factor': 1}"
ONE_ROW = "SELECT key FROM system.local"
UUID = "5a1c395e-b41f-11e5-9f22-ba0be0483c18"
# Type, literal, and how it is shown.
VALUES = [
    ("ascii", "'a'", "a"),
    ("bigint", "-9223372036854775808", "-9223372036854775808"),
    ("blob", "0xcafe", "0xcafe"),
    ("boolean", "true", "True"),
    ("date", "'2024-02-29'", "2024-02-29"),
    ("decimal", "1.50", "1.50"),
    ("double", "2.5", "2.5"),
    ("duration", "1mo2d3h", "1mo2d3h"),
    ("float", "NaN", "NaN"),
    ("inet", "'::1'", "::1"),
    ("smallint", "2", "2"),
    ("text", "$$it's; \"x\",\ny$$", 'it\'s; "x",\ny'),
    ("time", "'01:02:03.000000004'", "01:02:03.000000004"),
    ("timestamp", "'2024-02-29 01:02:03.004Z'", "2024-02-29 01:02:03.004+0000"),
    ("timeuuid", UUID, UUID),
    ("tinyint", "1", "1"),
    ("uuid", UUID, UUID),
    ("varint", "123456789012345678901234567890", "123456789012345678901234567890"),
    ("list<int>", "[2, 1]", "[2, 1]"),
    ("set<text>", "{'b', 'a'}", "{'a', 'b'}"),
    ("map<int, text>", "{1: 'a'}", "{1: 'a'}"),
    ("tuple<int, text>", "(1, 'a')", "(1, 'a')"),
    ("frozen<point>", "{x: 1}", "{x: 1}"),
    ("vector<float, 2>", "[0.5, 1.5]", "[0.5, 1.5]"),
]


@pytest.fixture
def environment(tmp_path):
    return {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "TERM": "xterm-256color"}


@pytest.fixture
def cql(binary, environment, tmp_path):
    """Runs the shell without a terminal, and checks its exit status."""

    def cql(*arguments, status=0, stdin="", **variables):
        done = subprocess.run(
            [binary, "cql", "--connect-timeout", str(TIMEOUT), *map(str, arguments)],
            input=stdin,
            capture_output=True,
            encoding="utf-8",
            env=environment | variables,
            cwd=tmp_path,
            start_new_session=True,
            timeout=TIMEOUT,
            check=False,
        )
        assert done.returncode == status, done.stderr
        return done

    return cql


class Terminal:
    def __init__(self, child, rows, columns):
        self.child = child
        self.screen = pyte.Screen(columns, rows)
        self.stream = pyte.ByteStream(self.screen)

    @property
    def text(self):
        return "\n".join(line.rstrip() for line in self.screen.display).rstrip()

    def wait(self, pattern):
        deadline = time.monotonic() + TIMEOUT / 3
        while not re.search(pattern, self.text):
            assert time.monotonic() < deadline, f"no {pattern} in\n{self.text}"
            with suppress(pexpect.TIMEOUT):
                self.stream.feed(self.child.read_nonblocking(1 << 16, 0.1))
        return self.text

    def type(self, keys, pattern):
        self.child.send(keys)
        return self.wait(pattern)

    def enter(self, line):
        """Runs a line on a clear screen, and gives the screen once the next prompt is there."""
        self.type("\x0c", r"\A\S*cql\S*>\Z")
        return self.type(line + "\r", r"\n\S*cql\S*>\Z")

    def exit(self):
        self.child.sendeof()
        self.child.expect(pexpect.EOF)
        return self.child.wait()


@pytest.fixture
def terminal(binary, environment, tmp_path):
    children = []

    def terminal(*arguments, columns=100, until=r"cql\S*>\Z"):
        child = pexpect.spawn(
            str(binary), ["cql", *arguments], env=environment, cwd=tmp_path, dimensions=(40, columns), timeout=TIMEOUT
        )
        children.append(child)
        opened = Terminal(child, 40, columns)
        opened.wait(until)
        return opened

    yield terminal
    for child in children:
        child.close(force=True)


@pytest.fixture(params=["address", "cassandra"])
def server(request, cql):
    """The arguments for an empty keyspace, on our node and on Cassandra."""
    address = request.getfixturevalue(request.param)
    name = f"ks_{uuid.uuid4().hex[:8]}"
    cql(address, "-e", f"CREATE KEYSPACE {name} WITH replication = {REPLICATION}")
    yield address, "-k", name
    cql(address, "-e", f"DROP KEYSPACE {name}")


@contextmanager
def mapped_port(node):
    """A port that leads to the node, as a container's does. Clearing the event holds all traffic back."""
    flowing = threading.Event()
    flowing.set()

    def relay(source, target):
        with suppress(OSError):
            while (data := source.recv(1 << 16)) and flowing.wait(TIMEOUT):
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            with socket.create_connection((node.address, node.port)) as upstream:
                threading.Thread(target=relay, args=(upstream, self.request), daemon=True).start()
                relay(self.request, upstream)

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as proxy:
        proxy.daemon_threads = True
        threading.Thread(target=proxy.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield f"127.0.0.1:{proxy.server_address[1]}", flowing
        finally:
            flowing.set()
            proxy.shutdown()


def test_all_types_in_all_formats(cql, server):
    names = [f"c{index:02}" for index in range(len(VALUES))]
    columns = ", ".join(f"{name} {value[0]}" for name, value in zip(names, VALUES, strict=True))
    script = f"""
        CREATE TYPE point (x int);
        CREATE TABLE t (k int, c int, {columns}, PRIMARY KEY (k, c));
        BEGIN BATCH -- a comment; with a 'quote
            INSERT INTO t (k, c, {", ".join(names)}) VALUES (0, 0, {", ".join(value[1] for value in VALUES)});
            INSERT INTO t (k, c, c00) VALUES (0, 1, '\x1b[2J');
        APPLY BATCH;
    """
    cql(*server, stdin=script)
    select = ("-e", f"PAGING 1; SELECT {', '.join(names)} FROM t")
    rows = list(csv.reader(io.StringIO(cql(*server, "--format", "csv", *select).stdout)))
    assert rows == [names, [value[2] for value in VALUES], ["\x1b[2J"] + [""] * (len(names) - 1)]
    full, sparse = map(json.loads, cql(*server, "--format", "json", *select).stdout.splitlines())
    assert (full["c01"], full["c03"], full["c22"], full["c23"]) == (-(2**63), True, {"x": 1}, [0.5, 1.5])
    assert sparse == dict.fromkeys(names) | {"c00": "\x1b[2J"}
    table = cql(*server, "-e", "SELECT c, c00, c10 FROM t; SELECT k FROM t WHERE k = 1").stdout
    assert table == (
        "\n c | c00     |  c10\n---+---------+------\n 0 | a       |    2\n 1 | \\x1b[2J | null\n\n(2 rows)\n"
        "\n k\n---\n\n(0 rows)\n"
    )


def test_a_failed_script_tells_the_place_and_stops(cql, server, tmp_path):
    cql(*server, "-e", "CREATE TABLE t (k int PRIMARY KEY)")
    (tmp_path / "a.cql").write_text("-- first\n\nSELECT k\n  FORM t;\nINSERT INTO t (k) VALUES (1);\n")
    (tmp_path / "b.cql").write_text("SOURCE 'a.cql'\n")
    error = cql(*server, "-f", "b.cql", status=2).stderr
    assert error.startswith("a.cql:4:3: error: ")
    assert error.count("did you mean FROM?") == 1
    assert error.endswith("\n 3 | SELECT k\n 4 |   FORM t;\n   |   ^^^^\n")
    assert "(0 rows)" in cql(*server, "-e", "SELECT * FROM t").stdout
    cql(*server, "-f", "a.cql", "--continue-on-error", status=2)
    assert "(1 row)" in cql(*server, "-e", "SELECT * FROM t").stdout
    assert cql(*server, "-e", "SELECT nope FROM t", status=2).stderr.endswith("FROM t\n   |        ^^^^\n")
    assert "was not run" in cql(*server, stdin="DELETE FROM t WHERE k = 1", status=2).stderr
    assert "(1 row)" in cql(*server, stdin="SELECT * FROM t").stdout


def test_describe_tracing_warnings_and_settings(cql, server):
    cql(*server, "-e", "CREATE TABLE t (k int PRIMARY KEY, v int); CREATE INDEX by_v ON t (v)")
    keyspace = server[-1]
    schema = cql(*server, "-e", "DESCRIBE KEYSPACE").stdout
    cql(*server, stdin=f"DROP KEYSPACE {keyspace};\n{schema}")
    assert cql(*server, "-e", f"desc {keyspace}").stdout == schema
    script = "DESC TABLES\nDESC KEYSPACES\nDESC CLUSTER\nSHOW VERSION\nSERIAL CONSISTENCY LOCAL_SERIAL\nEXPAND ON\n"
    script += "TRACING ON\nINSERT INTO t (k) VALUES (1) IF NOT EXISTS;\nTRACING OFF\nSELECT count(*) FROM t;\n"
    done = cql(*server, stdin=script + "EXIT\nnonsense;")
    for part in ("-\nt\n", f"\n{keyspace}\n", "Partitioner: ", "| CQL 3.", " [applied] | True", "Request complete in"):
        assert part in done.stdout
    assert "warning: Aggregation query used without partition key" in done.stderr
    assert "level THREE" in cql(*server, "-e", "CONSISTENCY THREE; SELECT * FROM t", status=2).stderr


def test_copy_source_and_capture(cql, server, tmp_path):
    script = "CREATE TABLE t (k int PRIMARY KEY, v text);\r\nCOPY t (k, v) FROM STDIN;\r\n1,é;\r\n\\.\r\n"
    script += "COPY t TO 'out.csv';\r\nFORMAT JSON\r\nCAPTURE '~/out.json'\r\nSELECT * FROM t;\r\nSOURCE 'loop.cql'\r\n"
    (tmp_path / "load.cql").write_text(script, encoding="utf-16", newline="")
    (tmp_path / "loop.cql").write_text("\ufeffSOURCE 'loop.cql'")
    error = cql(*server, "-f", "load.cql", status=2).stderr
    assert "1 row imported" in error and "may be running itself" in error
    assert list(csv.reader((tmp_path / "out.csv").read_text().splitlines())) == [["1", "é;"]]
    assert json.loads((tmp_path / "out.json").read_text()) == {"k": 1, "v": "é;"}


def test_a_closed_pipe_ends_it_quietly(binary, address):
    reader, writer = os.pipe()
    os.close(reader)
    command = [binary, "cql", address, "-e", ONE_ROW]
    done = subprocess.run(command, stdout=writer, stderr=subprocess.PIPE, timeout=TIMEOUT, check=False)
    os.close(writer)
    assert (done.returncode, done.stderr) == (141, b"")


def test_failures_to_start_name_the_cause(cql, node, address):
    with socket.socket() as closed:
        closed.bind((node.address, 0))
        assert "connection refused" in cql(*closed.getsockname(), status=1).stderr
    assert "leave out --ssl" in cql(address, "--ssl", status=1).stderr
    assert "nope" in cql(address, "-k", "nope", status=1).stderr
    assert "cannot read missing.cql" in cql(address, "-f", "missing.cql", status=1).stderr
    assert "set CQL_PASSWORD" in cql(address, "-u", "me", status=1).stderr


def test_tls_and_passwords(start, cql, terminal, tmp_path):
    def certify(name, *arguments):
        request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -days 2"
        request += f" -subj /CN={name} -keyout {name}.key -out {name}.pem"
        subprocess.run([*request.split(), *arguments], cwd=tmp_path, check=True, capture_output=True)

    certify("ca")
    for name in ("node", "client"):
        extensions = ["-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=DNS:localhost"]
        certify(name, "-CA", "ca.pem", "-CAkey", "ca.key", *extensions)
    files = {"certificate": "node.pem", "keyfile": "node.key", "truststore": "ca.pem"}
    tls = {"enabled": True, "require_client_auth": True} | {key: str(tmp_path / name) for key, name in files.items()}
    with start(client_encryption_options=tls, authenticator="PasswordAuthenticator") as cluster:
        address = f"{cluster.nodes[0].address}:{cluster.port}"
        arguments = [address]
        for remedy, flags in [
            (" --ssl", ["--ssl"]),
            ("with --ssl-ca", ["--ssl-ca", "ca.pem"]),
            ("--ssl-verify ca", ["--ssl-verify", "ca"]),
            ("with --ssl-cert", ["--ssl-cert", "client.pem", "--ssl-key", "client.key"]),
            ("give --username", ["-u", "cassandra"]),
        ]:
            assert remedy in cql(*arguments, status=1).stderr
            arguments += flags
        assert "cannot log in" in cql(*arguments, "-p", "wrong", status=1).stderr
        assert "not trusted by client.pem" in cql(address, "--ssl-ca", "client.pem", status=1).stderr
        other_key = ["--ssl-cert", "client.pem", "--ssl-key", "node.key"]
        assert "node.key is not the key of client.pem" in cql(address, *other_key, status=1).stderr
        with mapped_port(cluster.nodes[0]) as (mapped, _):
            by_name = [mapped.replace("127.0.0.1", "localhost"), "--ssl-ca", "ca.pem", *arguments[6:]]
            assert "local" in cql(*by_name, "-e", ONE_ROW, CQL_PASSWORD="cassandra").stdout

        shell = terminal(*arguments, until="Password for cassandra:")
        assert "cassandra\nConnected" not in shell.type("cassandra\r", r"cassandra@cql>\Z")
        shell.enter("CREATE ROLE bob WITH PASSWORD = 'hunter2' AND LOGIN = true;")
        assert shell.enter("ALTER ROLE bob WIT PASSWORD = 'hunter2';").count("hunter2") == 1
        assert shell.enter("LOGIN bob 'hunter3'").endswith("cassandra@cql>")
        assert shell.enter("LOGIN bob 'hunter2'").endswith("bob@cql>")
        shell.enter("SHOW HOST")
        assert shell.exit() == 0
        assert (tmp_path / ".local/state/messina/cql_history").read_text().splitlines()[1:] == ["SHOW HOST"]


def test_editing_completion_and_history(terminal, server, tmp_path):
    shell = terminal(*server)
    shell.type("CREATE TABLE cities (\r", "up to the closing ;")
    shell.type("id int PRIMARY KEY, population bigint);\r", r"\ncql:\w+>\Z")
    shell.type("ins\t\tci\t", "insert into cities")
    shell.type(" (id, po\t) val\t\t1, 7);\r", r"\(id, population\) values \(1, 7\);\ncql:\w+>\Z")
    shell.type("SELECT * FROM cities WHERE \t", r"\nid +population\n.*WHERE\Z")
    keyword, name = (shell.screen.buffer[shell.screen.cursor.y][shell.screen.cursor.x - back] for back in (2, 8))
    assert (keyword.fg, name.fg) == ("blue", "default")
    shell.type("\x03", r"\ncql:\w+>\Z")
    assert "^^^^" in shell.enter("SELECT nope FROM cities;")
    shell.type("COPY cities (id, population) FROM STDIN;\r", r"\[copy\]\Z")
    shell.type("2,8\r\\.\r", r"1 row imported.*\n.*>\Z")
    assert "did you mean EXIT?" in shell.enter("exti;")
    assert "  1 |          7" in shell.enter("SELECT * FROM cities;")
    assert shell.exit() == 0

    assert (tmp_path / ".local/state/messina/cql_history").stat().st_mode & 0o777 == 0o600
    shell = terminal(*server)
    shell.type("\x1b[A\r", r"\(2 rows\)\n.*>\Z")
    shell.type("\x12CREATE", r"cities \(\nid int")


def test_results_fit_the_terminal_and_pause(terminal, session, address, keyspace):
    session.execute(f"CREATE TABLE {keyspace}.t (k int, c int, a text, b text, PRIMARY KEY (k, c))")
    for c in range(4):
        session.execute(f"INSERT INTO {keyspace}.t (k, c, a, b) VALUES (0, %s, %s, %s)", (c, "東京" * 20, "x" * 40))
    shell = terminal(address, "-k", keyspace, columns=60)
    wrapped = shell.enter("SELECT a, c FROM t LIMIT 1;")
    assert wrapped.count("京") == 20 and "+| 0\n" in wrapped
    assert "@ Row 1" in shell.enter("SELECT * FROM t LIMIT 1;")
    shell.enter("PAGING 2")
    assert " 2" not in shell.type("\x0cSELECT c FROM t;\r", r"\A.*t;\n[^A]*---MORE---")
    shell.type(" ", r" 3\n\n\(4 rows\)\n.*>\Z")
    shell.type("SELECT c FROM t;\r", "---MORE---")
    shell.type("q", r"\(2 rows shown; there are more\)\n.*>\Z")
    shell.type("SHOW HOST\rHELP paging\r", r"Connected to [\s\S]*Pause after")


def test_a_page_is_a_screen(terminal, session, address, keyspace):
    session.execute(f"CREATE TABLE {keyspace}.t (k int, c int, a text, PRIMARY KEY (k, c))")
    for c in range(30):
        session.execute(f"INSERT INTO {keyspace}.t (k, c, a) VALUES (0, %s, %s)", (c, "x" * 70))
    shell = terminal(address, "-k", keyspace, columns=60)
    # Each row takes two of the 40 lines.
    shell.type("\x0cSELECT c, a FROM t;\r", r"\A.*t;\n\n +c \| a\n[^A]*---MORE---")
    shell.type("\r", r"\n +c \| a\n[^A]* 29 \|.*\n.*\n\n\(30 rows\)\n.*>\Z")


def test_the_prompt_says_what_to_do_next(terminal, cql, address, keyspace):
    shell = terminal(address, "-k", keyspace)
    shell.enter("CREATE TABLE t (k int PRIMARY KEY, v int) WITH gc_grace_seconds = 5;")
    assert ") WITH gc_grace_seconds = 5;\n" in shell.enter("DESCRIBE t")
    assert "bloom_filter" in shell.enter("DESCRIBE t WITH INTERNALS")
    assert "bloom_filter" in cql(address, "-k", keyspace, "-e", "DESCRIBE t").stdout
    assert re.search(r"Range ownership:\n( +-?\d+  \[.*\]\n){2}", shell.enter("DESCRIBE CLUSTER"))
    assert "HELP errors#filtering" in shell.enter("SELECT * FROM t WHERE v = 1;")
    assert "add ALLOW FILTERING" in shell.enter("HELP errors#filtering")
    assert "did you mean DESCRIBE t?" in shell.enter("\\d t")
    assert "system.local" in shell.enter("SELECT now();")
    assert "\nSELECT now();\nHISTORY 2\n" in shell.enter("HISTORY 2")
    assert re.search(r"snapshot dropped-[\s\S]*messina restore .*ks_\w+\.t\n", shell.enter("DROP TABLE t;"))
    assert "snapshot" not in shell.enter("DROP TABLE IF EXISTS t;")
    features = cql(address, "--format", "csv", "-e", "SELECT * FROM system.unsupported_features").stdout
    assert "Schema files" in features and "](" not in features and "`" not in features


def test_ctrl_c_cancels_a_statement_behind_a_mapped_port(terminal, node):
    with mapped_port(node) as (address, flowing):
        shell = terminal(address)
        flowing.clear()
        shell.type(f"TRACING OFF; {ONE_ROW};\r", "TRACING is OFF")
        shell.type("\x03", r"Cancelled.*\ncql>\Z")
        flowing.set()
        assert "(1 row)" in shell.enter(f"{ONE_ROW};")


def test_the_named_node_coordinates(start, cql):
    with start(2) as cluster:
        query = ("--format", "csv", "-e", "SELECT rpc_address FROM system.local; " * 8)
        for node in cluster.nodes:
            with mapped_port(node) as (address, _):
                assert set(cql(address, *query).stdout.split()) == {"rpc_address", node.address}
        cluster.nodes[0].kill()
        assert cluster.nodes[1].address in cql(cluster.nodes[1].address, cluster.port, *query).stdout


def test_it_reconnects_after_a_restart(start, terminal):
    with start() as cluster:
        shell = terminal(cluster.nodes[0].address, str(cluster.port), "-k", "system")
        cluster.nodes[0].kill()
        assert "error:" in shell.enter("SELECT key FROM local;")
        cluster.start()
        assert "(1 row)" in shell.enter("SELECT key FROM local;")
