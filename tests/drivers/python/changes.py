"""Reads a CDC log, and follows the feed as an application does, on both kinds of tables.

    changes.py HOST PORT
"""

import sys

from cassandra import InvalidRequest
from cassandra.cluster import Cluster, Session
from cassandra.query import dict_factory

KEYSPACE = "changes_python"
KEYS = 20
PAGES_MAX = 40
INSERT = 2


def read_log(session: Session, table: str) -> None:
    names = f"keyspace_name = '{KEYSPACE}' AND table_name = '{table}'"
    [generation] = session.execute(f"SELECT timestamp FROM system.cdc_timestamps WHERE {names}")
    streams = f"SELECT stream_id FROM system.cdc_streams WHERE {names} AND timestamp = ? AND stream_state = 0"
    ids = [row["stream_id"] for row in session.execute(session.prepare(streams), generation)]
    # The driver would wait a while after the event of the new log.
    session.cluster.refresh_table_metadata(KEYSPACE, f"{table}_scylla_cdc_log")
    log = session.cluster.metadata.keyspaces[KEYSPACE].tables[f"{table}_scylla_cdc_log"]
    assert [column.name for column in log.primary_key] == ["cdc$stream_id", "cdc$time", "cdc$batch_seq_no"]
    select = session.prepare(f'SELECT * FROM {log.name} WHERE "cdc$stream_id" IN ? AND "cdc$time" >= minTimeuuid(?)')
    rows = session.execute(select, [ids, generation["timestamp"]])
    assert sorted((row["id"], [*row["tags"].values()]) for row in rows) == [(key, ["b", "a"]) for key in range(KEYS)]


def follow(session: Session, table: str, position: bytes) -> None:
    select, changes = session.prepare(f"SELECT * FROM CHANGES({table}) WHERE position > ?"), set()
    for _ in range(PAGES_MAX):
        for row in session.execute(select, [position]):
            position = row["position"]
            if row["cdc$operation"] is not None:
                changes.add((row["cdc$operation"], row["id"]))
        if len(changes) >= KEYS:
            break
    assert changes == {(INSERT, key) for key in range(KEYS)}, changes
    try:
        session.execute(select, [position[:-1]])
    except InvalidRequest as error:
        assert "The position is damaged" in str(error), error
    else:
        raise AssertionError("a damaged position must be refused")


def main() -> None:
    with Cluster([sys.argv[1]], int(sys.argv[2])) as cluster:
        session = cluster.connect()
        session.default_timeout, session.default_fetch_size, session.row_factory = 60, 7, dict_factory
        session.execute(f"DROP KEYSPACE IF EXISTS {KEYSPACE}")
        replication = "{'class': 'NetworkTopologyStrategy', 'replication_factor': 1}"
        session.execute(f"CREATE KEYSPACE {KEYSPACE} WITH replication = {replication} AND tablets = {{'initial': 4}}")
        session.set_keyspace(KEYSPACE)
        for table, options in {"eventual": "", "strong": "AND transactional_mode = 'full'"}.items():
            columns = "id int PRIMARY KEY, tags list<text>"
            session.execute(f"CREATE TABLE {table} ({columns}) WITH cdc = {{'enabled': true}} {options}")
            [start] = session.execute(f"SELECT position FROM CHANGES({table}) WHERE position > now()")
            for key in range(KEYS):
                session.execute(f"INSERT INTO {table} (id, tags) VALUES ({key}, ['b', 'a'])")
            read_log(session, table)
            follow(session, table, start["position"])


if __name__ == "__main__":
    main()
