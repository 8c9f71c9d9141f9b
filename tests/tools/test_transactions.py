"""Transactions and transactional tables in the shell, schema files, `messina copy` and restores."""

import subprocess
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path

import pytest
from cassandra import InvalidRequest
from cassandra.cluster import Session
from conftest import TIMEOUT
from messina import Cluster, Node

Run = Callable[..., str]

COLUMNS = "id int PRIMARY KEY, name text, team int, seats frozen<list<int>>"
USERS = f"""
    CREATE TABLE users ({COLUMNS}) WITH transactional_mode = 'full';
    CREATE UNIQUE INDEX ON users (name);
    CREATE UNIQUE INDEX ON users (team, full(seats));
    CREATE MATERIALIZED VIEW by_team AS SELECT * FROM users
        WHERE team IS NOT NULL AND id IS NOT NULL PRIMARY KEY (team, id);
    BEGIN TRANSACTION -- a comment; COMMIT TRANSACTION;
        INSERT INTO users (id, name, team, seats) VALUES (1, 'ann', 1, [1]);
        INSERT INTO users (id, name, team, seats) VALUES (2, 'END TRANSACTION;', 1, [2]);
    COMMIT TRANSACTION;
"""


@pytest.fixture
def run(binary: Path, tmp_path: Path) -> Run:
    """Runs the program in the test's folder, checks its exit status, and returns all that it printed."""

    def run(*arguments: str, status: int = 0) -> str:
        done = subprocess.run(
            [binary, *arguments], cwd=tmp_path, input="", capture_output=True, text=True, timeout=TIMEOUT, check=False
        )
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout + done.stderr

    return run


@pytest.fixture
def users(run: Run, address: str, keyspace: str, tmp_path: Path) -> str:
    """The full name of a table that a script has created and filled."""
    (tmp_path / "users.cql").write_text(USERS)
    run("cql", "--host", address, "-k", keyspace, "-e", "SOURCE 'users.cql'")
    return f"{keyspace}.users"


def check_users(session: Session, table: str) -> None:
    """The table takes transactions, has its rows, and refuses a duplicate."""
    read = f"BEGIN TRANSACTION SELECT name FROM {table} WHERE id IN (1, 2); COMMIT TRANSACTION"
    assert session.execute(read).all() == [("ann",), ("END TRANSACTION;",)]
    with pytest.raises(InvalidRequest, match="unique"):
        session.execute(f"INSERT INTO {table} (id, name) VALUES (3, 'ann')")


def test_a_trace_shows_the_steps_of_a_transaction(session: Session, users: str) -> None:
    write = f"UPDATE {users} SET name = 'bob' WHERE id = 1"
    for statement in (f"BEGIN TRANSACTION {write}; COMMIT TRANSACTION", write.replace("bob", "cat")):
        trace = session.execute(statement, trace=True).get_query_trace(TIMEOUT)
        steps = " ".join(event.description for event in trace.events)
        for step in ("Beginning transaction", "Partitions locked and read", "Prepared all partitions"):
            assert step in steps


def test_writes_behind_end_if_are_always_applied(session: Session, keyspace: str) -> None:
    table = f"{keyspace}.visits"
    session.execute(
        f"CREATE TABLE {table} (id int PRIMARY KEY, name text NOT NULL, n int) WITH transactional_mode = 'full'"
    )
    text = f"""BEGIN TRANSACTION
        LET x = (SELECT n FROM {table} WHERE id = ?);
        SELECT [applied], [branch];
        IF x IS NULL THEN UPDATE {table} SET name = ? WHERE id = ?; END IF
        UPDATE {table} SET n = coalesce(x.n, 0) + ? WHERE id = ?;
    COMMIT TRANSACTION"""
    visit = session.prepare(text)
    assert len(visit.column_metadata) == 5
    # The branch supplies the NOT NULL column that the last write leaves out.
    assert session.execute(visit, (1, "ann", 1, 10, 1)).one() == (True, 1)
    assert session.execute(visit, (1, "bob", 1, 5, 1)).one() == (False, None)
    with pytest.raises(InvalidRequest, match="name"):
        session.execute(visit, (2, "cat", 2, 1, 3))
    # Statements that differ only in their literals share a plan.
    for amount in (100, 200, 300):
        session.execute(text.replace("?", "%s"), (1, "dan", 1, amount, 1))
    assert session.execute(f"SELECT id, name, n FROM {table}").all() == [(1, "ann", 615)]


def test_the_shell_runs_no_part_of_a_malformed_transaction(run: Run, address: str, session: Session, users: str) -> None:
    deletes = f"DELETE FROM {users} WHERE id = 1; DELETE FROM {users} WHERE id = 2;"
    for script, advice in [
        (f"BEGIN TRANSACTION; {deletes} ROLLBACK;", "a transaction is one statement"),
        (f"BEGIN TRANSACTION {deletes}", "before the closing COMMIT TRANSACTION"),
    ]:
        assert advice in run("cql", "--host", address, "--continue-on-error", "-e", script, status=2)
    check_users(session, users)


@pytest.mark.usefixtures("users")
def test_schema_files_create_the_same_schema(run: Run, address: str, session: Session, keyspace: str, tmp_path: Path) -> None:
    describe = f"DESCRIBE KEYSPACE {keyspace}"
    before = session.execute(describe).all()
    text = run("schema", "import", "--keyspace", keyspace, "--host", address)
    assert "on (team, seats) unique" in text
    (tmp_path / "a.tables").write_text(text)
    session.execute(f"DROP KEYSPACE {keyspace}")
    run("schema", "apply", "a.tables", "--host", address)
    assert session.execute(describe).all() == before


def test_a_copy_keeps_the_mode_and_can_be_repeated(
    run: Run,
    address: str,
    users: str,
    start: Callable[[], Cluster],
    connect: Callable[[str], AbstractContextManager[Session]],
) -> None:
    with start() as cluster:
        target = f"{cluster.nodes[0].address}:{cluster.nodes[0].port}"
        copy = "copy", "--from", address, "--to", target, "--jobs", "1", users.partition(".")[0]
        run(*copy, "--only", "schema")
        assert "with no difference" in run(*copy)
        with connect(target) as session:
            check_users(session, users)
            session.execute(f"DELETE FROM {users} WHERE id = 1")
            session.execute(f"INSERT INTO {users} (id, name) VALUES (3, 'ann')")
            assert "REFUSED the row id = 1: Duplicate value" in run(*copy, status=1)
            session.execute(f"TRUNCATE {users}")
            assert "with no difference" in run(*copy)


def test_a_restore_and_an_undo_keep_the_mode(run: Run, node: Node, session: Session, keyspace: str, users: str) -> None:
    host = "--host", node.address, "--port", str(node.api_port)
    rest = "--only", users, *host
    run("backup", "saved", *rest)
    assert "refuse writes to their columns" in run("restore", "saved", "--merge", "--dry-run", *rest)
    run("restore", "saved", "--as", f"{keyspace}.twin", *rest)
    check_users(session, f"{keyspace}.twin")
    session.execute(f"CREATE TABLE {keyspace}.plain ({COLUMNS})")
    plan = run("restore", "saved", "--as", f"{keyspace}.plain", "--dry-run", *rest)
    assert "was saved with a transactional_mode" in plan
    session.execute(f"DROP KEYSPACE {keyspace}")
    run("restore", "--undo", keyspace, *host)
    check_users(session, users)


def test_a_write_that_leaves_out_a_not_null_column_has_the_limit_of_in(session: Session, keyspace: str) -> None:
    table = f"{keyspace}.required"
    columns = "k int PRIMARY KEY, email text NOT NULL, v blob"
    session.execute(f"CREATE TABLE {table} ({columns}) WITH transactional_mode = 'full'")
    update = session.prepare(f"UPDATE {table} SET v = ? WHERE k IN ?")
    with pytest.raises(InvalidRequest, match="exceed 33554432 bytes"):
        session.execute(update, [bytes(200_000), list(range(200))])


def test_the_older_of_two_unique_indexes_decides_about_case(session: Session, users: str, keyspace: str) -> None:
    session.execute(f"CREATE UNIQUE INDEX any_case ON {users} (name) WITH OPTIONS = {{'case_sensitive': 'false'}}")
    select = f"SELECT id FROM {users} WHERE name = 'ANN'"
    reads = [select, f"BEGIN TRANSACTION {select}; COMMIT TRANSACTION"]
    assert [session.execute(read).all() for read in reads] == [[], []]
    with pytest.raises(InvalidRequest, match="any_case"):
        session.execute(f"INSERT INTO {users} (id, name) VALUES (3, 'ANN')")
    session.execute(f"DROP INDEX {keyspace}.users_name_idx")
    assert [session.execute(read).all() for read in reads] == [[(1,)], [(1,)]]
