"""Renames under paged reads, bind markers and a follower with a state file. `test_standby_schema.py` has a standby."""

import hashlib
import itertools
import signal
import time

import pytest
from cassandra import DriverException, InvalidRequest, OperationTimedOut
from cassandra.query import BatchStatement, SimpleStatement
from conftest import TIMEOUT
from pairs import as_release
from test_copy import faulty

OPTIONS = "cdc = {'enabled': true} AND transactional_mode = 'full' AND tablets = {'min_tablet_count': 1}"


@pytest.fixture
def cql(session, keyspace):
    return lambda *statements: [session.execute(one.replace("$", f"{keyspace}.")) for one in statements][-1]


@pytest.fixture
def follow(spawn, address, target, keyspace):
    """Starts a follower whose target cannot be a standby, and waits until it has copied its table."""

    def follow():
        run = spawn("copy", "--from", address, "--to", proxy, "--follow", keyspace)
        run.expect("Following 1 of 1 table")
        return run

    with faulty(target[0], lambda _: False, as_release) as proxy:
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


def test_a_paging_state_from_before_the_upgrade_does_not_go_on_in_a_new_table(cql, session, keyspace):
    cql("CREATE TABLE $a (p int PRIMARY KEY)", *(f"INSERT INTO $a (p) VALUES ({p})" for p in range(3)))
    select = SimpleStatement(f"SELECT p FROM {keyspace}.a", fetch_size=2)
    # Such a state lacks the ID of its table.
    state = session.execute(select).paging_state[:-16]
    assert len(session.execute(select, paging_state=state).current_rows) == 1
    cql("ALTER TABLE $a RENAME TO archive", "CREATE TABLE $a (p int PRIMARY KEY)")
    with pytest.raises(InvalidRequest, match="a table that was renamed"):
        session.execute(select, paging_state=state)


TABLE = "CREATE TABLE $%s (p int PRIMARY KEY, v %s, w float)"
SWAP_COLUMNS = "ALTER TABLE $t RENAME v TO x AND w TO v AND x TO w"
SWAP_TABLES = "BEGIN SCHEMA BATCH ALTER TABLE $t RENAME TO x; ALTER TABLE $u RENAME TO t; ALTER TABLE $x RENAME TO u; APPLY BATCH"
RETYPINGS = {
    "dropped_column": ["ALTER TABLE $t DROP v", "ALTER TABLE $t RENAME w TO v"],
    "added_column": ["ALTER TABLE $t RENAME v TO x", "ALTER TABLE $t ADD v float"],
    "swapped_columns": [SWAP_COLUMNS],
    "swapped_tables": [TABLE % ("u", "float"), SWAP_TABLES],
    "created_table": ["ALTER TABLE $t RENAME TO x", TABLE % ("t", "float")],
    "dropped_table": [TABLE % ("u", "float"), "DROP TABLE $t", "ALTER TABLE $u RENAME TO t"],
}


@pytest.fixture
def prepare(session, keyspace):
    return lambda text: session.prepare(text.replace("$", f"{keyspace}."))


def has_usual_id(statement):
    return statement.query_id == hashlib.md5(statement.query_string.encode(), usedforsecurity=False).digest()


@pytest.mark.parametrize("statements", RETYPINGS.values(), ids=RETYPINGS)
def test_a_name_that_gets_another_type_takes_no_value_of_the_old_one(cql, session, prepare, statements):
    cql(TABLE % ("t", "int"))
    text = "INSERT INTO $t (p, v) VALUES (?, ?)"
    old, select = prepare(text), prepare("SELECT v FROM $t WHERE p IN ? LIMIT ?")
    cql(*statements)
    new = prepare(text)
    with pytest.raises(DriverException, match="ID mismatch"):
        session.execute(old, (1, 7))
    session.execute(new, (2, 0.5))
    assert [row.v for row in session.execute(select, ([1, 2], 9))] == [0.5]


def test_a_marker_in_an_expression_gets_another_id_with_its_type(cql, prepare):
    cql(TABLE % ("t", "int") + " WITH transactional_mode = 'full'", "ALTER TABLE $t ADD (l list<int>, m list<float>)")
    texts = [
        "UPDATE $t SET l[0] = ? WHERE p = 1",
        "UPDATE $t SET l = [:first] WHERE p = 1",
        "DELETE FROM $t WHERE p = 1 IF V IN (?)",
        "BEGIN TRANSACTION LET r = (SELECT v FROM $t WHERE p = 1); IF r.v = ? THEN DELETE FROM $t WHERE p = 1; END IF COMMIT TRANSACTION",
    ]
    assert all(has_usual_id(prepare(text)) for text in texts)
    cql(SWAP_COLUMNS, "ALTER TABLE $t RENAME l TO x AND m TO l")
    assert [text for text in texts if has_usual_id(prepare(text))] == []
    assert has_usual_id(prepare("SELECT x FROM $t WHERE token(p) > token(?)"))


def test_statements_keep_their_ids_while_their_types_are_the_same(cql, session, prepare):
    cql(TABLE % ("t", "int"), TABLE % ("u", "int"))
    text = "UPDATE $t SET v = ? WHERE p = 1"
    first = prepare(text)
    cql(SWAP_TABLES)
    session.execute(first, (1,))
    cql(SWAP_COLUMNS)
    second = prepare(text)
    cql(TABLE % ("n", "float"), "DROP TABLE $t", "ALTER TABLE $n RENAME TO t")
    session.execute(second, (0.5,))
    cql("DROP TABLE $t", "ALTER TABLE $u RENAME TO t")
    session.execute(first, (2,))
    assert cql("SELECT v FROM $t").one().v == 2


def test_a_table_that_is_created_again_has_the_ids_of_cassandra(cql, prepare):
    cql(TABLE % ("t", "int"), "DROP TABLE $t", TABLE % ("t", "float"))
    assert has_usual_id(prepare("UPDATE $t SET v = ? WHERE p = 1"))


def test_a_keyspace_forgets_its_oldest_free_names_and_all_when_it_is_dropped(cql, keyspace):
    def names():
        return {row.table_name for row in cql(f"SELECT table_name FROM system.messina_former_tables WHERE keyspace_name = '{keyspace}'")}

    cql(TABLE % ("t", "int"), SWAP_COLUMNS, TABLE % ("n0", "int"))
    for first in range(0, 1_100, 100):
        renames = "".join(f"ALTER TABLE $n{number} RENAME TO n{number + 1}; " for number in range(first, first + 100))
        cql(f"BEGIN SCHEMA BATCH {renames} APPLY BATCH")
    assert names() == {"t", *(f"n{number}" for number in range(100, 1_100))}
    cql(f"DROP KEYSPACE {keyspace}")
    assert not names()


def test_a_table_forgets_former_names_that_take_too_much_space(cql, keyspace):
    names = ["v", *(letter * 60_000 for letter in "abcdefgh")]
    cql(TABLE % ("t", "int"), *(f"ALTER TABLE $t RENAME {old} TO {new}" for old, new in itertools.pairwise(names)))
    row = cql(f"SELECT column_types FROM system.messina_former_tables WHERE keyspace_name = '{keyspace}'").one()
    assert sum(map(len, row.column_types)) <= 256 << 10


def test_a_driver_keeps_a_view_whose_earlier_events_are_pending_when_its_table_is_renamed(cql, connect, address, keyspace, monkeypatch):
    cql(TABLE % ("t", "int"))
    # The driver waits for a random part of its window before it handles events.
    monkeypatch.setattr("cassandra.cluster.random", lambda: 1)
    with connect(address) as watcher:
        watcher.cluster.schema_metadata_enabled = True
        watcher.cluster.refresh_schema_metadata()
        view = "CREATE MATERIALIZED VIEW $by_v AS SELECT * FROM $t WHERE v IS NOT NULL AND p IS NOT NULL PRIMARY KEY (v, p)"
        cql(view, "ALTER TABLE $t RENAME v TO x", "ALTER TABLE $t RENAME TO u")
        known, deadline = watcher.cluster.metadata.keyspaces[keyspace], time.monotonic() + TIMEOUT
        while {name: list(table.views) for name, table in known.tables.copy().items()} != {"u": ["by_v"]} or "by_v" not in known.views:
            assert time.monotonic() < deadline
            time.sleep(0.01)


def test_a_failed_build_follows_its_table(cql, keyspace):
    cql(f"CREATE TABLE $t (p int PRIMARY KEY, v int) WITH {OPTIONS}", *(f"INSERT INTO $t (p, v) VALUES ({p}, 7)" for p in range(2)))
    with pytest.raises(InvalidRequest, match="Cannot build the unique index"):
        cql("CREATE UNIQUE INDEX one ON $t (v)")
    cql("ALTER TABLE $t RENAME TO u")
    rows = cql(f"SELECT build_failure FROM system.messina_indexes WHERE keyspace_name = '{keyspace}' AND table_name = 'u'")
    assert "have the same value" in rows.one().build_failure


def test_a_batch_finds_an_existing_unique_index_after_it_has_renamed_the_table(cql):
    table, index = f"CREATE TABLE $t (p int PRIMARY KEY, v int) WITH {OPTIONS}", "CREATE UNIQUE INDEX IF NOT EXISTS one ON $t (v)"
    result = cql(table, index, f"BEGIN SCHEMA BATCH {index}; ALTER TABLE $t RENAME TO u; {table}; APPLY BATCH")
    assert not result.response_future.warnings


def test_a_unique_index_follows_a_table_that_is_renamed_while_it_waits_for_a_node(start, connect):
    with start(3) as cluster, connect(f"{cluster.nodes[0].address}:{cluster.port}", max_schema_agreement_wait=0) as session:

        def commit(statement, select):
            pending, deadline = session.execute_async(statement), time.monotonic() + TIMEOUT
            while not session.execute(select):
                assert time.monotonic() < deadline
                time.sleep(0.01)
            return pending

        session.execute("CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 3}")
        session.execute(f"CREATE TABLE k.t (p int PRIMARY KEY, v int) WITH {OPTIONS}")
        for p in range(2):
            session.execute(f"INSERT INTO k.t (p, v) VALUES ({p}, 7)")
        cluster.nodes[2].spawn().send_signal(signal.SIGSTOP)
        try:
            create = commit("CREATE UNIQUE INDEX one ON k.t (v)", "SELECT * FROM system_schema.indexes WHERE keyspace_name = 'k'")
            commit("ALTER TABLE k.t RENAME TO u", "SELECT * FROM system_schema.tables WHERE keyspace_name = 'k' AND table_name = 'u'")
        finally:
            cluster.nodes[2].spawn().send_signal(signal.SIGCONT)
        # On a slow machine the build outlasts the statement, which then warns.
        try:
            create.result()
            told = " ".join(create.warnings or [])
        except InvalidRequest as error:
            told = str(error)
        assert "the unique index" in told.lower()


def test_a_follower_with_a_state_file_stops_at_a_swap_of_columns(cql, follow):
    cql(f"CREATE TABLE $t (p int PRIMARY KEY, a text, b text) WITH {OPTIONS}", "INSERT INTO $t (p, a, b) VALUES (1, 'a', 'b')")
    run = follow()
    cql("ALTER TABLE $t RENAME a TO x AND b TO a AND x TO b")
    assert "drop it on the target" in run.end(1).text()


def test_a_follower_with_a_state_file_moves_a_unique_index_to_the_new_copy_of_a_renamed_table(cql, follow, target, keyspace):
    cql(f"CREATE TABLE $t (p int PRIMARY KEY, v int) WITH {OPTIONS}", "CREATE UNIQUE INDEX one ON $t (v)")
    run = follow()
    cql("INSERT INTO $t (p, v) VALUES (1, 7)", "ALTER TABLE $t RENAME TO u")
    run.expect(".u: copied 1 row")
    run.process.send_signal(signal.SIGUSR1)
    assert "with no difference" in run.end().text()
    with pytest.raises(InvalidRequest, match="Duplicate value"):
        target[1].execute(f"INSERT INTO {keyspace}.u (p, v) VALUES (2, 7)")


def test_a_rename_warns_when_it_ends_the_audit_of_a_table(start, connect):
    with start(audit="table", audit_tables="k.a,k.b") as cluster, connect(f"{cluster.nodes[0].address}:{cluster.port}") as session:
        session.execute("CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}")
        session.execute("CREATE TABLE k.a (p int PRIMARY KEY)")
        assert not session.execute("ALTER TABLE k.a RENAME TO b").response_future.warnings
        (warning,) = session.execute("ALTER TABLE k.b RENAME TO c").response_future.warnings
        assert "k.c is no longer audited" in warning


def test_a_batch_stores_no_value_of_the_old_type(cql, session, prepare):
    cql(TABLE % ("t", "int"))
    old, batch = prepare("INSERT INTO $t (p, v) VALUES (?, ?)"), BatchStatement()
    batch.add(old, (1, 7))
    cql(SWAP_COLUMNS)
    # The driver does not compare the IDs of a batch, so it prepares again until its time is up.
    with pytest.raises(OperationTimedOut):
        session.execute(batch, timeout=0.5)
    assert not cql("SELECT * FROM $t")
