"""Tables become strongly consistent while the Python driver writes to them.

The table that moves in comes from the Cassandra at CASSANDRA, or else from a Messina node.
"""

import itertools
import os
import re
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import pytest
from cassandra import ConsistencyLevel, InvalidRequest
from cassandra.cluster import Cluster, NoHostAvailable
from conftest import TIMEOUT

REPLICATION = "replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': %d}"
WRITERS = 3


def address_of(node):
    return f"{node.address}:{node.port}"


def rows(session, query):
    return sorted(map(tuple, session.execute(query)))


def until(condition):
    deadline = time.monotonic() + TIMEOUT
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.1)


@contextmanager
def journalled_load(sessions, keyspace, names):
    """Yields the IDs that are acknowledged. The only errors allowed are those of a long hold and of a former name."""
    journal, stop = [], threading.Event()
    # On an overloaded machine a conversion waits for fewer writes, and tells the operator so.
    slow_from = time.monotonic() + 45

    def write(number):
        session, left, insert = sessions[number], list(names), None
        for key in itertools.count(1_000 + number, WRITERS):
            while not stop.is_set():
                try:
                    if not insert:
                        condition = " IF NOT EXISTS" if number == 0 else ""
                        insert = session.prepare(f"INSERT INTO {keyspace}.{left[0]} (id, email) VALUES (?, ?){condition}")
                        insert.consistency_level = ConsistencyLevel.ONE
                    session.execute(insert, (key, f"user{key}"))
                except NoHostAvailable as error:
                    if "errors#conversion" not in str(error):
                        raise
                except InvalidRequest:
                    if len(left) == 1:
                        raise
                    left, insert = left[1:], None
                else:
                    journal.append(key)
                    break
            if stop.wait(0.01 if time.monotonic() < slow_from else 2):
                return

    with ThreadPoolExecutor(WRITERS) as pool:
        writers = [pool.submit(write, number) for number in range(WRITERS)]

        def await_writes():
            wanted = len(journal) + 30
            until(lambda: len(journal) >= wanted or any(writer.done() for writer in writers))

        try:
            await_writes()
            yield journal
            await_writes()
        finally:
            stop.set()
        for writer in writers:
            writer.result()


@pytest.mark.parametrize("backend", ["sstable", "lsm", "fjall"])
def test_a_table_is_converted_with_its_view_and_index(start, connect, backend):
    with start(3, backend=backend) as cluster, ExitStack() as stack:
        sessions = [stack.enter_context(connect(address_of(node))) for node in cluster.nodes]
        first = sessions[0]
        first.execute(f"CREATE KEYSPACE k WITH {REPLICATION % 3} AND tablets = {{'initial': 2}}")
        first.execute("CREATE TABLE k.users (id int PRIMARY KEY, email text) WITH cdc = true")
        first.execute("CREATE INDEX by_email ON k.users (email)")
        first.execute(
            "CREATE MATERIALIZED VIEW k.emails AS SELECT * FROM k.users "
            "WHERE email IS NOT NULL AND id IS NOT NULL PRIMARY KEY (email, id)"
        )
        with journalled_load(sessions, "k", ["users"]) as journal:
            first.execute("ALTER TABLE k.users WITH transactional_mode = 'full'")
            until(lambda: rows(first, "SELECT state FROM system.table_conversions") == [("done",)])
        expected = [(key,) for key in sorted(journal)]
        for session, table in zip(sessions, ["users", "emails", "users_scylla_cdc_log"], strict=True):
            assert sorted(set(rows(session, f"SELECT id FROM k.{table}"))) == expected
        assert rows(first, f"SELECT id FROM k.users WHERE email = 'user{journal[0]}'") == [(journal[0],)]


def test_a_table_moves_in_and_gets_a_unique_index_and_a_new_name(request, start, connect, spawn, tmp_path):
    source, keyspace = os.environ.get("CASSANDRA") or request.getfixturevalue("address"), f"app_{uuid.uuid4().hex[:8]}"
    with start(3) as cluster, ExitStack() as stack:
        old = stack.enter_context(connect(source))
        old.execute(f"CREATE KEYSPACE {keyspace} WITH {REPLICATION % 1}")
        stack.callback(old.execute, f"DROP KEYSPACE {keyspace}")
        old.execute(f"CREATE TABLE {keyspace}.users (id int PRIMARY KEY, email text, code text)")
        for key in range(100):
            old.execute(f"INSERT INTO {keyspace}.users (id, email) VALUES ({key}, 'old{key}') USING TIMESTAMP 1234")
        old.execute(f"UPDATE {keyspace}.users USING TTL 9000 SET code = 'abc' WHERE id = 1")
        host = address_of(cluster.nodes[0])
        spawn("copy", "--from", source, "--to", host, keyspace).end()
        sessions = [stack.enter_context(connect(address_of(node))) for node in cluster.nodes]
        watcher = stack.enter_context(
            Cluster([cluster.nodes[2].address], cluster.nodes[2].port, control_connection_timeout=TIMEOUT)
        )
        watcher.connect()
        (tmp_path / "app.tables").write_text(
            f"keyspace {keyspace} {{ replication = 3 }}\n\n"
            f"table {keyspace}.customers @renamed_from(users) {{\n"
            "    partition id    int\n"
            "    column    email text?\n"
            "    column    code  text?\n"
            "    index by_email on email unique\n"
            "    options { transactional_mode = full }\n"
            "}\n"
        )
        with journalled_load(sessions, keyspace, ["users", "customers"]) as journal:
            spawn("schema", "apply", "--host", host, "--allow-destructive", "app.tables").end()
        assert not re.search("ALTER|CREATE", spawn("schema", "plan", "--host", host, "app.tables").end().text())
        table, last = f"{keyspace}.customers", sessions[2]
        assert rows(last, f"SELECT id FROM {table}") == [(key,) for key in [*range(100), *sorted(journal)]]
        [(written, ttl)] = rows(last, f"SELECT writetime(email), ttl(code) FROM {table} WHERE id = 1")
        assert written == 1234 and 0 < ttl <= 9000
        with pytest.raises(InvalidRequest, match="by_email"):
            last.execute(f"INSERT INTO {table} (id, email) VALUES (-1, 'old7')")

        def seen():
            tables = watcher.metadata.keyspaces[keyspace].tables
            return {name: (list(one.indexes), one.extensions.get("transactional_mode")) for name, one in tables.items()}

        until(lambda: seen() == {"customers": (["by_email"], b"full")})
