"""`messina changes` for the keyspace of a standby."""

import uuid

from test_changes import ALL, CDC, STRONG


def test_the_positions_of_the_follower_are_left_out(spawn, address, session, keyspace):
    standby = {"state": "following", "follower": str(uuid.uuid4()), "source": "east", "source_table": str(uuid.uuid4())}
    session.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY) WITH {CDC} AND {STRONG}")
    session.execute(f"CREATE TABLE {keyspace}.plain (k int PRIMARY KEY)")
    session.execute(f"ALTER TABLE {keyspace}.t WITH standby = {standby}")
    tables = session.execute(f"SELECT table_name FROM system_schema.tables WHERE keyspace_name = '{keyspace}'")
    assert "messina_standby" in {name for (name,) in tables}
    output = spawn("changes", "--host", address, keyspace, *ALL).end().text()
    assert f"{keyspace}.plain has no CDC" in output and "messina_standby" not in output
