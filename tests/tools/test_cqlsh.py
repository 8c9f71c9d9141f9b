"""The shell with cqlsh's flags and files, and under its name. The expected output is that of cqlsh 6.2."""

import functools
import os
import re
import socket
import subprocess
import time

import pytest
from conftest import TIMEOUT

ONE_ROW = "SELECT key FROM system.local"
LOCAL = "\n key\n-------\n local\n\n(1 rows)\n"


@pytest.fixture
def save(tmp_path):
    """Writes a file in `~/.cassandra`."""

    def save(name, text, mode=0o600, encoding="utf-8"):
        path = tmp_path / ".cassandra" / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(text, encoding=encoding, newline="")
        path.chmod(mode)
        return path

    return save


@pytest.fixture
def cqlsh(binary, tmp_path):
    """Runs the link, or with `link=False` `messina cql`, and checks the exit status."""
    (tmp_path / "cqlsh").symlink_to(binary)

    def cqlsh(*arguments, status=0, stdin="", link=True, **variables):
        program = [tmp_path / "cqlsh"] if link else [binary, "cql"]
        done = subprocess.run(
            [*program, "--connect-timeout", str(TIMEOUT), *map(str, arguments)],
            input=stdin,
            capture_output=True,
            encoding="utf-8",
            env={"PATH": os.environ["PATH"], "HOME": str(tmp_path)} | variables,
            cwd=tmp_path,
            start_new_session=True,
            timeout=TIMEOUT,
            check=False,
        )
        assert done.returncode == status, done.stderr
        return done

    return cqlsh


def test_flags_work_or_are_named(cqlsh, node, address):
    flags = "--protocol-version=4 --encoding utf8 --insecure-password-without-warning --no-compression -t --no-col"
    empty = ["-u", "", "-p", "", "-k", ""]
    done = cqlsh(node.address, node.port, *flags.split(), *empty, "-e", "nonsense", "--exec", ONE_ROW, CQLSH_HOST="")
    assert (done.stdout, done.stderr) == (LOCAL, "")
    for flag in ("--protocol-version=5", "--encoding=latin1", "--browser=x", "--coverage", "--cqlversion=3.4.0"):
        for link in (True, False):
            warning = cqlsh(address, flag, "-e", ONE_ROW, link=link).stderr
            assert re.fullmatch(f"warning: {flag.split('=')[0]} .*has no effect: .*\n", warning)
    assert cqlsh(address, "-e", "", stdin=f"{ONE_ROW};").stdout == LOCAL
    assert "only CQL 3." in cqlsh(address, "--cqlversion", "4", status=1).stderr
    assert "Using ssl: False" in cqlsh(address, "--debug").stderr
    assert re.match(r"cqlsh 6\.\d+\.\d+ ", cqlsh("--version").stdout)
    assert "Connection error" in cqlsh(address, "-k", "nope", status=1).stderr
    prompted = cqlsh(address, "--tty", stdin="USE system;\nnonsense;\n", CQLSH_PROMPT="test").stdout
    assert prompted.endswith("Use HELP for help.\ntest\ncqlsh> test\ncqlsh:system> test\ncqlsh:system> \n")


def test_a_line_that_cannot_be_lexed_is_dropped(cqlsh, address, tmp_path):
    (tmp_path / "seed.cql").write_text(f"# The node's row\n{ONE_ROW};\n")
    done = cqlsh(address, "-f", "seed.cql", status=2)
    assert done.stdout == LOCAL
    assert done.stderr.startswith("seed.cql:2:Invalid syntax at line 1, char 1\n")
    assert cqlsh(address, "-f", "seed.cql", status=2, link=False).stdout == ""


def test_the_output_is_that_of_cqlsh(cqlsh, address, keyspace):
    script = r"""CREATE TABLE t (k int PRIMARY KEY, a text, b double, c timestamp, d map<date, frozen<list<float>>>);
        INSERT INTO t (k, a, b, c, d) VALUES (1, 'x\y', 3.14159265, 1709168523004, {'2024-02-29': [1.1, 2]});
        CREATE TABLE t (k int PRIMARY KEY);
        SELECT nope FROM t;
        CONSISTENCY QUORUM
        SELECT * FROM t;
        SELECT k FROM t WHERE k = 2;
        INSERT INTO t (k) VALUES (2) IF NOT EXISTS;
        EXPAND ON
        SELECT a, b FROM t WHERE k = 2;
        DESCRIBE TABLES
    """
    done = cqlsh(address, "-k", keyspace, stdin=script, status=2)
    assert done.stdout.split("\n") == [
        "Consistency level set to QUORUM.",
        "",
        " k | a    | b       | c                               | d",
        "---+------+---------+---------------------------------+------------------------",
        r" 1 | x\\y | 3.14159 | 2024-02-29 01:02:03.004000+0000 | {2024-02-29: [1.1, 2]}",
        *["", "(1 rows)", "", " k", "---", "", "", "(0 rows)"],
        *["", " [applied]", "-----------", "      True"],
        *["EXPAND set to ON", "", "@ Row 1", "---+------", " a | null", " b | null", "", "", "(1 rows)"],
        *["", "t", "", ""],
    ]
    exists, invalid = done.stderr.splitlines()
    assert exists == f"<stdin>:4:AlreadyExists: Table '{keyspace}.t' already exists"
    assert invalid.startswith('<stdin>:5:InvalidRequest: Error from server: code=2200 [Invalid query] message="Undef')
    assert cqlsh(address, "-k", keyspace, "-e", "COPY t TO 'out.csv'").stdout.startswith("2 rows exported ")
    rows = "COPY t (k) FROM STDIN WITH CONFIGFILE = 'nope';\nSELECT k FROM t;\n\\.\n"
    done = cqlsh(address, "-k", keyspace, stdin=rows, status=2)
    assert "cannot read nope" in done.stderr and not done.stdout
    traced = cqlsh(address, "-e", f"TRACING ON; {ONE_ROW}").stdout
    assert re.search(r"\n activity +\| timestamp +\| source +\| source_elapsed \| client\n[\s\S]*Request comp", traced)


def test_a_sourced_file_keeps_its_keyspace_and_exit_to_itself(cqlsh, address, tmp_path):
    (tmp_path / "a.cql").write_text("USE system_schema;\nEXPAND ON\nEXIT\n")
    assert cqlsh(address, "-k", "system", "-e", "SOURCE 'a.cql'; SELECT key FROM local").stdout.endswith(LOCAL)


def test_paging_off_allows_what_cannot_be_paged(cqlsh, address, keyspace):
    query = "SELECT c FROM t WHERE k IN (1, 2) ORDER BY c"
    cqlsh(address, "-k", keyspace, "-e", f"CREATE TABLE t (k int, c int, PRIMARY KEY (k, c)); {query}", status=2)
    cqlsh(address, "-k", keyspace, "-e", f"PAGING OFF; {query}")


@pytest.mark.parametrize("link", [True, False])
def test_cqlshrc(cqlsh, save, node, keyspace, link):
    text = f"""; As Notepad saves it.
        [connection]
        hostname = {node.address}
        port: {node.port}
        request_timout = 5
        [authentication]
        keyspace = {keyspace}
        [ui]
        timezone = Europe/Rome
        time_format = %d.%m.%Y %H:%M %Z
        double_precision = 2
        [copy]
        delimiter = |
        [copy-to:{keyspace}.t]
        header = true
    """
    path = save("cqlshrc", text.replace("\n", "\r\n"), encoding="utf-16")
    run = functools.partial(cqlsh, *([] if link else ["--cqlshrc", path]), link=link)
    script = "CREATE TABLE t (k int PRIMARY KEY, a double, b timestamp); INSERT INTO t (k, a, b) VALUES (1, 1.2345, 0)"
    done = run("-e", f"{script}; SELECT * FROM t")
    assert " 1 | 1.23 | 01.01.1970 01:00 CET\n" in done.stdout
    unused = "[connection] request_timout has no effect; did you mean [connection] request_timeout?"
    assert done.stderr == f"warning: {path}:5: {unused}\n"
    assert run("-e", "COPY t (k, a) TO STDOUT").stdout.split() == ["k|a", "1|1.2345"]
    assert run("-e", "COPY t (k, a) TO STDOUT WITH HEADER = false AND CONFIGFILE = ''").stdout.split() == ["1|1.2345"]
    assert '"a":1.2345,"b":"1970-01-01 00' in run("--format", "json", "-e", "SELECT * FROM t").stdout
    missing = cqlsh("--cqlshrc", "nope", node.address, node.port, "-e", ONE_ROW, link=link, status=0 if link else 1)
    assert ("nope does not exist" if link else "cannot read nope") in missing.stderr

    other = save("other", "[connection]\nport = 1\n")
    cqlsh("--cqlshrc", other, node.address, link=link, CQLSH_PORT=str(node.port))
    cqlsh("--cqlshrc", other, node.address, node.port, link=link, CQLSH_PORT="1")
    save("other", "[connection]\nport = 9042 ; CQL\n")
    assert "other:2: [connection] port is wrong" in cqlsh("--cqlshrc", other, link=link, status=1).stderr


def test_credentials_and_tls(start, cqlsh, save, tmp_path):
    for name in ("node", "client"):
        request = "openssl req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256 -days 2"
        request += f" -subj /CN={name} -keyout {name}.key -out {name}.pem"
        if name == "client":
            request += " -CA node.pem -CAkey node.key -addext basicConstraints=CA:FALSE"
        subprocess.run(request.split(), cwd=tmp_path, check=True, capture_output=True)
    # The node shows a certificate that `node.pem` has signed, and that names no host.
    files = {"certificate": "client.pem", "keyfile": "client.key", "truststore": "node.pem"}
    tls = {"enabled": True, "require_client_auth": True} | {key: str(tmp_path / name) for key, name in files.items()}
    with start(client_encryption_options=tls, authenticator="PasswordAuthenticator") as cluster:
        host = cluster.nodes[0].address
        base = f"[connection]\nhostname = {host}\nport = {cluster.port}\nssl = true\n"
        base += "[ssl]\nusercert = ~/client.pem\nuserkey = ~/client.key\n"
        save("cqlshrc", base)
        assert "not trusted" in cqlsh(status=1).stderr
        login = ("-u", "cassandra", "-p", "cassandra")
        cqlsh(*login, SSL_VALIDATE="false")
        cqlsh(*login, SSL_CERTFILE="node.pem")
        base += f"[certfiles]\n{host} = ~/node.pem\n"
        save("cqlshrc", base + "[authentication]\nusername = cassandra\npassword = cassandra\n", 0o644)
        assert "other users can read it" in cqlsh("-e", "CREATE ROLE bob WITH PASSWORD = '%;#\"' AND LOGIN = true").stderr
        named = ("--cqlshrc", save("cqlshrc", base))
        cqlsh("-u", "cassandra", "-e", ONE_ROW, stdin="cassandra\n")
        for section in ("plain_text_auth", "PlainTextAuthProvider"):
            save("credentials", f'[{section}]\nusername = bob\npassword = %;#"\n')
            assert "Using role: bob" in cqlsh("--debug", "-e", ONE_ROW).stderr
        assert "Using role: cassandra" in cqlsh(*login, "--debug", "-e", ONE_ROW).stderr
        assert "no password for cassandra" in cqlsh(*named, "-u", "cassandra", link=False, status=1).stderr
        # Nor does a variable for cqlsh turn off the checks of `messina cql`.
        own = (host, cluster.port, *login, "--ssl-cert", "client.pem", "--ssl-key", "client.key")
        assert "not trusted" in cqlsh(*own, link=False, status=1, SSL_VALIDATE="false").stderr
        assert "turns on TLS; to use that file" in cqlsh(host, cluster.port, link=False, status=1).stderr
        save("credentials", '[plain_text_auth]\nusername = bob\npassword = %;#"\n', 0o640)
        assert "credentials is not used" in cqlsh(status=1).stderr


@pytest.fixture
def closed():
    """An address that refuses connections."""
    with socket.socket() as bound:
        bound.bind(("127.0.0.1", 0))
        yield f"127.0.0.1:{bound.getsockname()[1]}"


def test_what_cqlsh_has_left_changes_no_script_for_messina_cql(cqlsh, save, address, keyspace, closed):
    script = f"""CREATE TABLE IF NOT EXISTS {keyspace}.t (k int PRIMARY KEY, a double, b timestamp);
        INSERT INTO {keyspace}.t (k, a, b) VALUES (1, 1.2345, 0);
        SELECT * FROM {keyspace}.t; COPY {keyspace}.t TO STDOUT; DESCRIBE TABLES"""
    before = cqlsh(address, "-e", script, link=False).stdout
    rest = "[authentication]\nkeyspace = system\n[ui]\ndouble_precision = 1\nwhat = 1\n[copy]\nheader = true\n"
    variables = {"CQLSH_DEFAULT_TIMESTAMP_FORMAT": "%Y", "CQLSH_COVERAGE": "1", "TZ": "Asia/Tokyo"}
    save("credentials", "[plain_text_auth]\nusername = bob\n")
    for text in ("no section", f"[connection]\nhostname = {address}\nssl = true\n{rest}"):
        path = save("cqlshrc", text)
        done = cqlsh(address, "-e", script, link=False, **variables)
        assert done.stdout == before and "warning" not in done.stderr
    advice = f"{path} names the node {address}; to use that file, give --cqlshrc {path}"
    assert advice in cqlsh(closed, link=False, status=1).stderr
    assert "cqlshrc" not in cqlsh(closed, "--cqlshrc", "/dev/null", link=False, status=1).stderr
    cqlsh(address, "-u", "", "-p", "unused", "-e", ONE_ROW, link=False)
    ring = cqlsh(address, "-k", keyspace, "-e", "DESCRIBE CLUSTER", link=False).stdout
    assert re.search(r"^Range ownership: \{.*\}$", ring, re.MULTILINE)


def test_messina_cql_takes_a_saved_login_if_the_node_asks_for_one(start, cqlsh, save, closed):
    with start(authenticator="PasswordAuthenticator") as cluster:
        run = functools.partial(cqlsh, cluster.nodes[0].address, cluster.port, "-e", ONE_ROW, link=False)
        assert "requires a login" in run(status=1).stderr
        login = "username = cassandra\npassword = cassandra\n"
        save("cqlshrc", f"[connection]\nssl = true\n[authentication]\n{login}")
        assert "turns on TLS" in run(status=1).stderr
        save("cqlshrc", f"[connection]\nhostname = {closed}\n[authentication]\nkeyspace = nope\n{login}")
        assert run().stderr == ""
        assert "requires a login" in run("--cqlshrc", "/dev/null", status=1).stderr
        assert "cannot log in" in run("-u", "cassandra", "-p", "wrong", status=1).stderr
        save("credentials", "[plain_text_auth]\nusername = bob\npassword = wrong\n")
        assert "The role bob is that of cqlsh's credentials" in run(status=1).stderr
        run("--credentials", save("other", f"[plain_text_auth]\n{login}"))


@pytest.mark.parametrize("authenticator", ["AllowAllAuthenticator", "PasswordAuthenticator"])
def test_what_testcontainers_waits_for(start, cqlsh, authenticator):
    with start(authenticator=authenticator) as cluster:
        node = cluster.nodes[0]
        deadline = time.monotonic() + TIMEOUT / 3
        while "Startup complete" not in node.log():
            assert time.monotonic() < deadline, node.log()
            time.sleep(0.01)
        query = "SELECT release_version FROM system.local;"
        cqlsh("-u", "cassandra", "-p", "cassandra", "-e", query, CQLSH_HOST=node.address, CQLSH_PORT=str(node.port))
        lines = node.log().splitlines()
        # The patterns of Python's modules for Cassandra and ScyllaDB, and of Java's for ScyllaDB.
        for pattern in (".*Startup complete.*", ".*Starting listening for CQL clients.*", ".*initialization completed..*"):
            assert sum(bool(re.fullmatch(pattern, line)) for line in lines) == 1, pattern
        assert f'console="http://{node.address}:{node.api_port}/"' in node.log()
