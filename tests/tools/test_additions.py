"""The tools carry functions, aggregates, constraints, comments, labels and the TTL column.

With CASSANDRA_6=HOST:PORT, they also read a real Cassandra 6 that has functions and masks enabled.
"""

import json
import os
import signal
import threading
from contextlib import nullcontext
from pathlib import Path

import pytest
from cassandra import InvalidRequest
from cassandra.auth import PlainTextAuthProvider
from pairs import as_release
from test_copy import faulty, rows
from test_schema import NO_CHANGES, Project

OF_CASSANDRA = Path(__file__).with_name("additions.cql").read_text().split("\n\n")
OF_SCYLLADB = [
    "ALTER TABLE {ks}.visits ADD expires timestamp TTL",
    "CREATE FUNCTION {ks}.both (a int, b int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE java AS 'return a + b;'",
    "CREATE AGGREGATE {ks}.summed (int) SFUNC both STYPE int REDUCEFUNC both INITCOND 0",
]
CREATE_KEYSPACE = "CREATE KEYSPACE {ks} WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}"


def execute(session, keyspace, *statements):
    for statement in statements:
        session.execute(statement.replace("{ks}", keyspace))


def described(session, keyspace):
    """The schema of a keyspace, without its name and the line with its replication."""
    text = "\n".join(row.create_statement for row in session.execute(f"DESCRIBE KEYSPACE {keyspace}"))
    return text.replace(keyspace, "KS").split("\n", 1)[1]


@pytest.fixture
def expected(session, keyspace):
    """Gives the keyspace every addition, and returns its description."""
    execute(session, keyspace, *OF_CASSANDRA, *OF_SCYLLADB)
    return described(session, keyspace)


def test_a_killed_copy_keeps_the_constraints_that_its_rows_violate(spawn, address, target, keyspace, expected, tmp_path):
    (to, new), copy = target, ("copy", keyspace, "--jobs", "1", "--from", address, "--to")
    spawn(*copy, to, "--only", "schema").end()
    assert described(new, keyspace) == expected
    execute(new, keyspace, "COMMENT ON TYPE {ks}.place IS 'Its own.'")
    with faulty(to, lambda _: "CHECK id > 0" not in described(new, keyspace) and run.kill()) as proxy:
        run = spawn(*copy, proxy)
        run.end(-signal.SIGKILL)
    assert "CHECK id > 0" not in described(new, keyspace)
    assert "CHECK id > 0" in json.loads((tmp_path / "messina-copy.json").read_text())["constraints"][f"{keyspace}.people"]["id"]
    spawn(*copy, to, "--only", "compare").expect("the target lacks constraints")
    assert "of another target" in spawn("copy", keyspace, "--from", to, "--to", address).end(1).text()
    assert "with no difference" in spawn(*copy, to).end().text()
    assert described(new, keyspace) == expected.replace("A place.", "Its own.")
    assert not (tmp_path / "messina-copy.json").exists()


def test_a_table_in_use_loses_its_constraints_only_if_asked_and_until_a_signal(spawn, address, session, target, keyspace):
    (to, new), copy = target, ("copy", keyspace, "--from", address, "--to")
    execute(session, keyspace, "CREATE TABLE {ks}.t (k int PRIMARY KEY, v int CHECK v > 0) WITH cdc = true")
    spawn(*copy, to, "--only", "schema").end()
    for side in (session, new):
        execute(side, keyspace, "INSERT INTO {ks}.t (k, v) VALUES (1, 1) USING TIMESTAMP 1")
    assert "--suspend-constraints" in spawn(*copy, to).end(1).text()
    assert "CHECK v > 0" in described(new, keyspace)
    # A standby would keep them. The second run resumes the first, so it needs no consent.
    with faulty(to, lambda _: False, as_release) as proxy:
        for end, *flags in ((signal.SIGINT, "--suspend-constraints"), (signal.SIGTERM,)):
            run = spawn(*copy, proxy, "--follow", *flags)
            run.expect("copied 1 row" if flags else "dropping constraints")
            run.process.send_signal(end)
            assert "interrupted" in run.end(1).text()
            assert "CHECK v > 0" in described(new, keyspace)


def test_a_second_signal_ends_the_wait_for_a_silent_target(spawn, address, session, target, keyspace):
    (to, new), copy = target, ("copy", keyspace, "--jobs", "1", "--from", address, "--to")
    execute(session, keyspace, "CREATE TABLE {ks}.t (k int PRIMARY KEY, v int CHECK v > 0) WITH cdc = true")
    answering = threading.Event()
    answering.set()
    with faulty(to, lambda _: False, error=lambda body: answering.wait() and as_release(body)) as proxy:
        run = spawn(*copy, proxy, "--follow")
        run.expect("copied 0 rows")
        answering.clear()
        run.process.send_signal(signal.SIGINT)
        run.expect("Adding the suspended constraints")
        run.process.send_signal(signal.SIGINT)
        assert f"may lack the constraints of {keyspace}.t" in run.end(1).text()
        answering.set()
    # Without the proxy the target becomes a standby, which must not lose them with the state file.
    spawn(*copy, to, "--follow", "--until-caught-up").end()
    assert "CHECK v > 0" in described(new, keyspace)


@pytest.mark.usefixtures("expected")
@pytest.mark.parametrize("is_standby", [True, False], ids=["standby", "state_file"])
def test_a_follower_gives_its_target_the_last_constraints_of_its_source(spawn, address, session, target, keyspace, is_standby):
    execute(session, keyspace, "DROP TABLE {ks}.visits", "ALTER TABLE {ks}.people WITH cdc = true")
    with nullcontext(target[0]) if is_standby else faulty(target[0], lambda _: False, as_release) as to:
        run = spawn("copy", keyspace, "--follow", "--from", address, "--to", to)
        run.expect("copied 1 row")
        execute(
            session,
            keyspace,
            "CREATE FUNCTION {ks}.same (n bigint) CALLED ON NULL INPUT RETURNS bigint LANGUAGE java AS 'return n;'",
            "ALTER TABLE {ks}.people ADD until bigint TTL MASKED WITH {ks}.same() CHECK until > 0",
            "ALTER TABLE {ks}.people ALTER score DROP CHECK",
            "INSERT INTO {ks}.people (id, name, score, until) VALUES (2, 'c', -9, 99999999999)",
        )
        run.expect("row_ttl_enabled")
        run.process.send_signal(signal.SIGUSR1)
        assert "2 rows equal" in run.end().text()
    assert described(target[1], keyspace) == described(session, keyspace)


@pytest.mark.usefixtures("expected")
def test_cassandra_5_gets_the_rows_and_what_it_lacks_is_named(spawn, address, session, cassandra, connect, keyspace):
    execute(session, keyspace, "ALTER TABLE {ks}.people ALTER name DROP MASKED")
    with connect(cassandra) as old:
        try:
            output = spawn("copy", keyspace, "--from", address, "--to", cassandra).end(3).text()
        finally:
            old.execute(f"DROP KEYSPACE IF EXISTS {keyspace}")
    for part in ("the constraint id > 0 on id of the table people", "the expiry of rows by", "the SECURITY LABEL ON COLUMN"):
        assert f"REFUSED {part}" in output
    assert "with equal rows" in output


@pytest.mark.skipif("CASSANDRA_6" not in os.environ, reason="set CASSANDRA_6=HOST:PORT")
def test_nothing_of_cassandra_6_is_refused(spawn, session, target, connect, keyspace, tmp_path):
    source, login = os.environ["CASSANDRA_6"], "cassandra"
    flags = ("--host", source, "--username", login, "--password", login, "--request-timeout", "180")
    execute(session, keyspace, *OF_CASSANDRA)
    with connect(source, auth_provider=PlainTextAuthProvider(login, login)) as old:
        try:
            execute(old, keyspace, CREATE_KEYSPACE, *OF_CASSANDRA)
            spawn("copy", keyspace, "--from", source, "--from-username", login, "--from-password", login, "--to", target[0]).end()
            assert described(target[1], keyspace) == described(session, keyspace)
            (tmp_path / "a.tables").write_text(spawn("schema", "import", "--keyspace", keyspace, *flags).end().text())
            spawn("schema", "plan", "--check", "a.tables", *flags).end()
        finally:
            old.execute(f"DROP KEYSPACE IF EXISTS {keyspace}")


def test_restores_create_everything_under_any_name(spawn, node, session, keyspace, expected):
    def run(*arguments, status=0):
        return spawn(*arguments, "--host", node.address, "--port", str(node.api_port)).end(status).text()

    other, people = f"other_{keyspace}", rows(session, f"{keyspace}.people")
    assert "cannot create" not in run("backup", "saved", "--only", keyspace)
    session.execute(f"DROP KEYSPACE {keyspace}")
    assert "will delete the restored rows" in run("restore", "saved", "--dry-run")
    expire = f"ALTER TABLE {other}.visits TTL expires"
    assert expire in run("restore", "saved", "--as", other)
    assert " TTL" not in described(session, other)
    session.execute(expire)
    assert (described(session, other), rows(session, f"{other}.people")) == (expected, people)
    session.execute(f"DROP KEYSPACE {other}")

    run("restore", "saved", "--only", f"{keyspace}.people", "--as", f"{other}.folks")
    alone = described(session, other)
    assert alone.count("CREATE FUNCTION") == 1 and "MASKED WITH KS.hide(1)" in alone and "ON COLUMN KS.folks.name" in alone
    execute(
        session,
        other,
        "CREATE OR REPLACE FUNCTION {ks}.hide (v text, n int) RETURNS NULL ON NULL INPUT RETURNS text LANGUAGE java AS 'return v;'",
    )
    assert "hide(text, int) exists with another definition" in run("restore", "saved", "--as", other, "--except", f"{keyspace}.total")
    assert "KS.tallies" in described(session, other) and "KS.total" not in described(session, other)
    session.execute(f"DROP KEYSPACE {other}")

    run("restore", "--undo", keyspace)
    assert described(session, keyspace) == expected
    session.execute(f'ALTER TABLE {keyspace}.people TTL "Age"')
    assert f"{keyspace}.people TTL NULL" in run("restore", "saved", "--replace", "--yes", status=1)
    session.execute(f"DROP AGGREGATE {keyspace}.total")
    assert f"DROP AGGREGATE {keyspace}.total(int)" in run("restore", "--undo", keyspace, status=1)


def test_a_type_that_only_a_body_names_stays_with_its_function(spawn, node, session, keyspace):
    body = 'return udfContext.newUDTValue("point").getInt("x");'
    execute(
        session,
        keyspace,
        "CREATE TYPE {ks}.point (x int)",
        f"CREATE FUNCTION {{ks}}.zero (v int) CALLED ON NULL INPUT RETURNS int LANGUAGE java AS '{body}'",
        "CREATE TABLE {ks}.t (k int PRIMARY KEY, v int MASKED WITH {ks}.zero())",
        "CREATE TYPE {ks}.x (x int)",
        "DROP TYPE {ks}.x",
    )
    with pytest.raises(InvalidRequest, match=r"zero\(int\)"):
        execute(session, keyspace, "DROP TYPE {ks}.point")
    before, flags = described(session, keyspace), ("--host", node.address, "--port", str(node.api_port))
    spawn("backup", "saved", "--only", keyspace, *flags).end()
    execute(session, keyspace, "DROP KEYSPACE {ks}")
    spawn("restore", "saved", "--only", f"{keyspace}.t", *flags).end()
    assert described(session, keyspace) == before


def test_schema_files_are_imported_and_applied(binary, address, session, tmp_path):
    project = Project(binary, address, session, tmp_path)
    project.round_trip([one.replace("{ks}", "KS") for one in (CREATE_KEYSPACE, *OF_CASSANDRA, *OF_SCYLLADB)])
    project.cql("DROP KEYSPACE KS")
    for version in ("old", "new"):
        project.use("functions", version)
        project.run("apply", "--allow-destructive")
    assert project.run("plan", "--check") == NO_CHANGES
    project.cql("DROP KEYSPACE KS")


def test_the_shell_takes_bodies_and_imports_absent_values_of_constrained_columns(spawn, address, session, keyspace, tmp_path):
    (tmp_path / "a.cql").write_text("""
        CREATE FUNCTION f (n int) CALLED ON NULL INPUT RETURNS int LANGUAGE java AS $$
            // It's no end;
            int exit = 1;
            exit += n;

            return exit; $$;
        CREATE TABLE t (k int PRIMARY KEY, v int CHECK v > 0);
        INSERT INTO t (k) VALUES (f(1));
        COPY t TO 't.csv'; DELETE FROM t WHERE k = 2; COPY t FROM 't.csv';""")
    spawn("cql", address, "-k", keyspace, "-f", "a.cql").end()
    assert rows(session, f"{keyspace}.t") == ['{"k": 2, "v": null}']
