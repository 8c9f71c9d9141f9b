"""BEGIN SCHEMA BATCH on real nodes, through the Python driver and the shell."""

import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest
from cassandra import AlreadyExists, InvalidRequest, Unauthorized
from cassandra.auth import PlainTextAuthProvider
from cassandra.cluster import Cluster
from cassandra.protocol import ConfigurationException
from conftest import TIMEOUT

REPLICATION = "replication = {'class': 'NetworkTopologyStrategy', 'datacenter1': %d}"
VIEW = "CREATE MATERIALIZED VIEW {0}.a_view AS SELECT * FROM {0}.t WHERE d IS NOT NULL AND {1} PRIMARY KEY (d, p)"


def batch(*statements, version=None):
    condition = f"IF VERSION = {version}" if version else ""
    return f"BEGIN SCHEMA BATCH {condition}\n{''.join(f'{one};\n' for one in statements)}APPLY BATCH"


def version(session):
    return session.execute("SELECT schema_version FROM system.local").one()[0]


def rows(session, query):
    return sorted(map(tuple, session.execute(query)))


def until(condition):
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


@pytest.fixture
def shop(session, keyspace):
    """A keyspace with a table, its index and its view, and one row."""
    session.execute(
        batch(
            f"CREATE TABLE {keyspace}.t (p int PRIMARY KEY, d date, v text)",
            f"CREATE INDEX by_v ON {keyspace}.t (v) USING 'sai'",
            VIEW.format(keyspace, "p IS NOT NULL"),
        )
    )
    session.execute(f"INSERT INTO {keyspace}.t (p, d, v) VALUES (1, '2026-01-01', 'old')")
    return keyspace


@pytest.mark.parametrize(
    ("second", "error", "words"),
    [
        (VIEW.format("{0}", "p = 'two'"), InvalidRequest, r"Statement 2 of the schema batch: .*line 3:"),
        ("ALTER TABLE {0}.t DROP t", InvalidRequest, r"Statement 2 .*\(line 3:\d+ 't'\)"),
        ("ALTER TABLE {0}.t WITH gc_grace_seconds = -1", ConfigurationException, "Statement 2 "),
        ("CREATE TABLE {0}.t (p int PRIMARY KEY)", AlreadyExists, "already exists"),
        ("CREATE ROLE r WITH PASSWORD = 'secret'", InvalidRequest, "Statement 2 .*no change of the schema"),
        (
            "CREATE FUNCTION {0}.f() CALLED ON NULL INPUT RETURNS int LANGUAGE java AS 'return b;'",
            InvalidRequest,
            "Statement 2 .*compilation failed",
        ),
    ],
)
def test_a_failing_statement_keeps_its_error_and_undoes_the_others(session, shop, second, error, words):
    before = version(session)
    with pytest.raises(error, match=words) as raised:
        session.execute(batch(f"DROP MATERIALIZED VIEW {shop}.a_view", second.format(shop)))
    assert "secret" not in str(raised.value)
    assert version(session) == before
    assert rows(session, f"SELECT p FROM {shop}.a_view") == [(1,)]


def test_successors_under_the_same_names_have_none_of_the_old_data(session, node, shop):
    select = session.prepare(f"SELECT p, v FROM {shop}.t")
    session.execute(
        batch(
            f"DROP MATERIALIZED VIEW {shop}.a_view",
            f"DROP INDEX {shop}.by_v",
            f"ALTER TABLE {shop}.t DROP v",
            f"ALTER TABLE {shop}.t ADD v text",
            f"CREATE INDEX by_v ON {shop}.t (v) USING 'sai'",
            VIEW.format(shop, "p = 2"),
        )
    )
    session.execute(f"INSERT INTO {shop}.t (p, d, v) VALUES (2, '2026-07-01', 'old')")
    assert rows(session, select) == [(1, None), (2, "old")]
    assert rows(session, f"SELECT p FROM {shop}.t WHERE v = 'old'") == [(2,)]
    assert rows(session, f"SELECT p FROM {shop}.a_view") == [(2,)]
    session.execute(
        batch(
            f"DROP MATERIALIZED VIEW {shop}.a_view",
            f"DROP TABLE {shop}.t",
            f"CREATE TABLE {shop}.t (p int PRIMARY KEY, v text)",
        )
    )
    assert rows(session, select) == []
    assert any("dropped-" in line and shop in line for line in node.nodetool("listsnapshots").splitlines())


def test_a_violated_unique_index_is_a_warning(session, keyspace):
    session.execute(f"CREATE TABLE {keyspace}.t (p int PRIMARY KEY, v int) WITH transactional_mode = 'full'")
    for key in (1, 2):
        session.execute(f"INSERT INTO {keyspace}.t (p, v) VALUES ({key}, 7)")
    done = session.execute(batch(f"ALTER TABLE {keyspace}.t ADD w int", f"CREATE UNIQUE INDEX u ON {keyspace}.t (v)"))
    [warning] = done.response_future.warnings
    assert warning.startswith(f"{keyspace}.u: ") and "can admit duplicates" in warning
    assert rows(session, f"SELECT index_name FROM system_schema.indexes WHERE keyspace_name = '{keyspace}'") == [("u",)]


def test_tables_swap_their_names_in_one_change(session, shop):
    session.execute(
        batch(
            f"CREATE TABLE {shop}.next (p int PRIMARY KEY, v text)",
            f"ALTER TABLE {shop}.t RENAME TO old",
            f"ALTER TABLE {shop}.next RENAME TO t",
            f"ALTER TABLE {shop}.old RENAME v TO w",
            f"ALTER TABLE {shop}.old ADD v int",
        )
    )
    assert rows(session, f"SELECT p FROM {shop}.t") == []
    assert rows(session, f"SELECT w, v FROM {shop}.old") == [("old", None)]
    assert rows(session, f"SELECT w FROM {shop}.a_view") == [("old",)]


def test_the_shell_sends_it_whole(binary, address, session, keyspace):
    script = batch("CREATE TABLE a (p int PRIMARY KEY)", "CREATE TABLE b (p nope PRIMARY KEY)")
    tables = f"SELECT table_name FROM system_schema.tables WHERE keyspace_name = '{keyspace}'"
    for text, expected in [(script, []), (script.replace("nope", "int"), [("a",), ("b",)])]:
        command = [binary, "cql", "--host", address, "-k", keyspace, "-e", f"{text};"]
        done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT, check=False)
        assert (done.returncode == 0, rows(session, tables)) == (bool(expected), expected), done.stderr


def test_permissions_and_audit_follow_each_statement(start, connect):
    options = {"authenticator": "PasswordAuthenticator", "authorizer": "CassandraAuthorizer", "audit": "table"}
    with start(**options) as cluster, ExitStack() as stack:
        address = f"{cluster.nodes[0].address}:{cluster.nodes[0].port}"

        def login(name):
            return stack.enter_context(connect(address, auth_provider=PlainTextAuthProvider(name, name)))

        admin = login("cassandra")
        admin.execute(batch(f"CREATE KEYSPACE k WITH {REPLICATION % 1}", "CREATE TABLE k.other (p int PRIMARY KEY)"))
        for name in ("ann", "bob"):
            admin.execute(f"CREATE ROLE {name} WITH PASSWORD = '{name}' AND LOGIN = true")
        admin.execute("GRANT CREATE ON KEYSPACE k TO ann")
        ann = login("ann")
        own = ["CREATE TABLE k.t (p int PRIMARY KEY)", "ALTER TABLE k.t ADD v int"]
        with pytest.raises(Unauthorized, match="Statement 3 of the schema batch: .*no DROP"):
            ann.execute(batch(*own, "DROP TABLE k.other"))
        assert [row.resource for row in admin.execute("LIST ALL PERMISSIONS OF ann")] == ["<keyspace k>"]
        ann.execute(batch(*own))
        admin.execute("GRANT SELECT ON k.t TO bob")
        ann.execute(batch("DROP TABLE k.t", *own))
        assert rows(ann, "SELECT v FROM k.t") == []
        assert rows(admin, "LIST ALL PERMISSIONS OF bob") == []
        log = admin.execute("SELECT username, category, table_name, operation, error FROM system.audit_log")
        assert sorted(record[2:] for record in log if record[:2] == ("ann", "DDL")) == sorted(
            [("other", "DROP TABLE k.other", True), ("t", "DROP TABLE k.t", False)]
            + [("t", text, error) for text in own for error in (True, False, False)]
        )


def test_three_nodes_and_a_driver_see_one_change(start, connect):
    with start(3) as cluster, ExitStack() as stack:
        sessions = [stack.enter_context(connect(f"{node.address}:{node.port}")) for node in cluster.nodes]
        last = cluster.nodes[2]
        watcher = stack.enter_context(Cluster([last.address], last.port, control_connection_timeout=TIMEOUT))
        watcher.connect()
        sessions[0].execute(
            batch(
                f"CREATE KEYSPACE k WITH {REPLICATION % 1}",
                "CREATE TYPE k.u (a int)",
                "CREATE FUNCTION k.f(x u) CALLED ON NULL INPUT RETURNS int LANGUAGE java AS 'return 1;'",
                "CREATE TABLE k.t (p int PRIMARY KEY, d date, v frozen<u>)",
                "CREATE INDEX by_d ON k.t (d)",
                VIEW.format("k", "p IS NOT NULL"),
            )
        )

        def seen():
            if (k := watcher.metadata.keyspaces.get("k")) and (t := k.tables.get("t")):
                return [list(k.user_types), len(k.functions), list(t.indexes), list(t.views)]
            return None

        until(lambda: seen() == [["u"], 1, ["by_d"], ["a_view"]])
        sessions[0].execute("INSERT INTO k.t (p, d) VALUES (1, '2026-01-01')")
        sessions[1].execute(batch(f"ALTER KEYSPACE k WITH {REPLICATION % 3}", "ALTER TABLE k.t WITH cdc = true"))
        until(lambda: watcher.metadata.keyspaces["k"].replication_strategy.dc_replication_factors["datacenter1"] == 3)
        assert rows(sessions[2], "SELECT p FROM k.t") == [(1,)]

        for session in sessions:
            session.execute(batch())
        [planned] = set(map(version, sessions))

        def race(number):
            tables = [f"CREATE TABLE k.race{number}{letter} (p int PRIMARY KEY)" for letter in "ab"]
            try:
                sessions[number].execute(batch(*tables, version=planned))
            except InvalidRequest as error:
                assert "errors#schema-changed" in str(error)
                return []
            return [(f"race{number}a",), (f"race{number}b",)]

        with ThreadPoolExecutor(3) as pool:
            [won] = filter(None, pool.map(race, range(3)))
        tables = rows(sessions[0], "SELECT table_name FROM system_schema.tables WHERE keyspace_name = 'k'")
        assert [table for table in tables if table[0].startswith("race")] == won


def test_a_keyspace_is_replaced_by_one_with_strong_tables_and_survives_a_restart(start, connect):
    given_id = "5c9e0000-0000-1000-8000-000000000001"
    with start() as cluster:
        [node] = cluster.nodes
        with connect(f"{node.address}:{node.port}") as session:
            keyspace = f"CREATE KEYSPACE k WITH {REPLICATION % 1}"
            session.execute(batch(keyspace, "CREATE TYPE k.u (a int)", "CREATE TABLE k.t (p int PRIMARY KEY)"))
            session.execute("INSERT INTO k.t (p) VALUES (9)")
            session.execute(
                batch(
                    "DROP KEYSPACE k",
                    keyspace,
                    "CREATE TYPE k.u (b text)",
                    "CREATE TABLE k.t (p int PRIMARY KEY, d date, v frozen<u>) WITH transactional_mode = 'full'",
                    "CREATE UNIQUE INDEX ON k.t (d)",
                    VIEW.format("k", "p IS NOT NULL"),
                    "ALTER TABLE k.t WITH cdc = true",
                    f"CREATE TABLE k.given (p int PRIMARY KEY) WITH id = {given_id}",
                )
            )
            session.execute("INSERT INTO k.t (p, d, v) VALUES (1, '2026-01-01', {b: 'x'})")
            session.execute("INSERT INTO k.given (p) VALUES (3)")
        node.stop()
        cluster.start()
        with connect(f"{node.address}:{node.port}") as session:
            assert rows(session, "SELECT p, v.b FROM k.a_view") == rows(session, "SELECT p, v.b FROM k.t") == [(1, "x")]
            assert rows(session, "SELECT p FROM k.t_scylla_cdc_log") == [(1,)]
            assert rows(session, "SELECT p FROM k.given") == [(3,)]
            with pytest.raises(InvalidRequest, match="unique"):
                session.execute("INSERT INTO k.t (p, d) VALUES (2, '2026-01-01')")
