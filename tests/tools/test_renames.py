"""Renames under paged reads, bind markers and a standby."""

import signal

import pytest
from cassandra import InvalidRequest
from cassandra.query import SimpleStatement

OPTIONS = "cdc = {'enabled': true} AND transactional_mode = 'full' AND tablets = {'min_tablet_count': 1}"


@pytest.fixture
def cql(session, keyspace):
    return lambda *statements: [session.execute(one.replace("$", f"{keyspace}.")) for one in statements][-1]


@pytest.fixture
def follow(spawn, address, target, keyspace):
    """Starts a standby, and waits until it has copied its table."""

    def follow():
        run = spawn("copy", "--from", address, "--to", target[0], "--follow", keyspace)
        run.expect("Following 1 of 1 table")
        return run

    yield follow
    target[1].execute(f"DROP KEYSPACE IF EXISTS {keyspace}")


def test_a_paged_read_does_not_go_on_in_a_table_that_has_taken_the_name(cql, session, keyspace):
    cql("CREATE TABLE $a (p int PRIMARY KEY)", *(f"INSERT INTO $a (p) VALUES ({p})" for p in range(3)))

    def select(name):
        return SimpleStatement(f"SELECT p FROM {keyspace}.{name}", fetch_size=2)

    state = session.execute(select("a")).paging_state
    cql("ALTER TABLE $a RENAME TO archive", "CREATE TABLE $a (p int PRIMARY KEY)")
    assert len(session.execute(select("archive"), paging_state=state).current_rows) == 1
    with pytest.raises(InvalidRequest, match="a table that was renamed"):
        session.execute(select("a"), paging_state=state)


def test_a_name_that_gets_another_type_draws_a_warning(cql):
    cql("CREATE TABLE $t (p int PRIMARY KEY, price int, exact float, a text, b text)", "ALTER TABLE $t DROP price")
    (warning,) = cql("ALTER TABLE $t RENAME exact TO price").response_future.warnings
    assert "had the type int, and now has float" in warning
    assert not cql("ALTER TABLE $t RENAME a TO x AND b TO a AND x TO b").response_future.warnings


def test_a_running_standby_stops_at_a_swap_of_columns(cql, follow):
    cql(f"CREATE TABLE $t (p int PRIMARY KEY, a text, b text) WITH {OPTIONS}", "INSERT INTO $t (p, a, b) VALUES (1, 'a', 'b')")
    run = follow()
    cql("ALTER TABLE $t RENAME a TO x AND b TO a AND x TO b")
    assert "has renamed it or one of its columns" in run.end(1).text()


def test_a_standby_reports_the_indexes_that_a_renamed_table_lacks(cql, follow):
    cql(f"CREATE TABLE $t (p int PRIMARY KEY, v int) WITH {OPTIONS}", "CREATE UNIQUE INDEX one ON $t (v)")
    run = follow()
    cql("ALTER TABLE $t RENAME TO u")
    run.expect("REFUSED index one")
    run.process.send_signal(signal.SIGUSR1)
    run.end(3)


def test_a_rename_warns_when_it_ends_the_audit_of_a_table(start, connect):
    with start(audit="table", audit_tables="k.a,k.b") as cluster, connect(f"{cluster.nodes[0].address}:{cluster.port}") as session:
        session.execute("CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}")
        session.execute("CREATE TABLE k.a (p int PRIMARY KEY)")
        assert not session.execute("ALTER TABLE k.a RENAME TO b").response_future.warnings
        (warning,) = session.execute("ALTER TABLE k.b RENAME TO c").response_future.warnings
        assert "k.c is no longer audited" in warning
