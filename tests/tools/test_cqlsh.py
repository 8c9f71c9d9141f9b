"""The shell with cqlsh's flags and files, and under its name. The expected output is that of cqlsh 6.2."""

import os
import re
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
    assert "only CQL 3." in cqlsh(address, "--cqlversion", "4", status=1).stderr
    assert "Using ssl: False" in cqlsh(address, "--debug").stderr
    assert re.match(r"cqlsh 6\.\d+\.\d+ ", cqlsh("--version").stdout)
    assert "Connection error" in cqlsh(address, "-k", "nope", status=1).stderr
    prompted = cqlsh(address, "--tty", stdin="USE system;\nnonsense;\n", CQLSH_PROMPT="test").stdout
    assert prompted.endswith("Use HELP for help.\ntest\ncqlsh> test\ncqlsh:system> test\ncqlsh:system> \n")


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
    script = "CREATE TABLE t (k int PRIMARY KEY, a double, b timestamp); INSERT INTO t (k, a, b) VALUES (1, 1.2345, 0)"
    done = cqlsh("-e", f"{script}; SELECT * FROM t", link=link)
    assert " 1 | 1.23 | 01.01.1970 01:00 CET\n" in done.stdout
    unused = "[connection] request_timout has no effect; did you mean [connection] request_timeout?"
    assert done.stderr == f"warning: {path}:5: {unused}\n"
    assert cqlsh("-e", "COPY t (k, a) TO STDOUT", link=link).stdout.split() == ["k|a", "1|1.2345"]
    assert cqlsh("-e", "COPY t (k, a) TO STDOUT WITH HEADER = false", link=link).stdout.split() == ["1|1.2345"]
    assert '"a":1.2345,"b":"1970-01-01 00' in cqlsh("--format", "json", "-e", "SELECT * FROM t", link=link).stdout
    assert "nope does not exist" in cqlsh("--cqlshrc", "nope", "-e", "SELECT * FROM t", link=link).stderr

    assert f"The settings of {path} apply" in cqlsh("-k", "nope", link=False, status=1).stderr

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
        save("cqlshrc", base)
        cqlsh("-u", "cassandra", "-e", ONE_ROW, stdin="cassandra\n")
        for section in ("plain_text_auth", "PlainTextAuthProvider"):
            save("credentials", f'[{section}]\nusername = bob\npassword = %;#"\n')
            assert "Using role: bob" in cqlsh("--debug", "-e", ONE_ROW, link=False).stderr
        assert "Using role: cassandra" in cqlsh(*login, "--debug", "-e", ONE_ROW).stderr
        assert "no password for cassandra" in cqlsh("-u", "cassandra", link=False, status=1).stderr
        save("credentials", '[plain_text_auth]\nusername = bob\npassword = %;#"\n', 0o640)
        assert "credentials is not used" in cqlsh(status=1).stderr


def test_an_old_cqlshrc_does_not_send_a_script_to_cassandra(cqlsh, save, cassandra):
    host, port = cassandra.rsplit(":", 1)
    path = save("cqlshrc", f"[connection]\nhostname = {host.replace('127.0.0.1', 'localhost')}\nport = {port}\n")
    assert "nothing was run" in cqlsh("-e", ONE_ROW, link=False, status=1).stderr
    cqlsh("--cqlshrc", path, "-e", ONE_ROW, link=False)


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
