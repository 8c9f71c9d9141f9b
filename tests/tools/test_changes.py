"""`messina changes` on standard output. Most tables are strongly consistent, because their feeds do not lag."""

import json
import subprocess

import pytest
from cassandra import ConsistencyLevel
from cassandra.query import SimpleStatement
from conftest import TIMEOUT

STRONG = "transactional_mode = 'full' AND tablets = {'min_tablet_count': 1}"
CDC = "cdc = {'enabled': true}"
IMAGES = "cdc = {'enabled': true, 'preimage': 'full', 'postimage': true}"
ALL = "--from", "start", "--until-caught-up"


@pytest.fixture
def changes(spawn, address, keyspace):
    return lambda *arguments: spawn("changes", "--host", address, f"{keyspace}.t", *arguments)


@pytest.fixture
def cql(session, keyspace):
    return lambda *statements: [session.execute(statement.replace("$", f"{keyspace}.")) for statement in statements]


def delta(**parts):
    return {"set": {}, "add": {}, "remove": {}} | parts


def test_each_kind_of_write_has_its_shape(changes, cql, keyspace):
    row = "WHERE k = 1 AND c = 'a'"
    cql(
        "CREATE TYPE $place (street text, zip int)",
        f"""CREATE TABLE $t (k int, c text, s int STATIC, position text, l list<int>, m map<int, text>, u place,
            PRIMARY KEY (k, c)) WITH CLUSTERING ORDER BY (c DESC) AND {IMAGES}""",
        "INSERT INTO $t (k, c, position, m, u) VALUES (1, 'a', 'é\n\"', {1: 'x'}, null) USING TIMESTAMP 10 AND TTL 900",
        f"UPDATE $t SET position = null, m[1] = null, m[2] = 'y', l = l + [7], u.zip = 5, u.street = null {row}",
        f"DELETE l[0], u.zip FROM $t {row}",
        "UPDATE $t SET s = 3 WHERE k = 1",
        f"DELETE FROM $t {row}",
        "DELETE FROM $t WHERE k = 1 AND c > 'b'",
        "DELETE FROM $t WHERE k = 1",
    )
    lines, envelopes = changes(*ALL, "--page-size", "2"), changes(*ALL, "--format", "debezium")
    # A write that the node has acknowledged late comes twice.
    once = {line["transaction"]: line for line in lines.end().lines()}
    insert, update, element, static, delete, ranged, partition = sorted(once.values(), key=lambda one: one["write_time"])
    key = {"k": 1, "c": "a"}
    assert insert == {
        "operation": "insert",
        "keyspace": keyspace,
        "table": "t",
        "key": key,
        "static": False,
        "before": None,
        "after": key | {"l": None, "m": {"1": "x"}, "position": 'é\n"', "u": None},
        "preimage": "full",
        "postimage": True,
        "delta": delta(set={"m": {"1": "x"}, "position": 'é\n"', "u": None}),
        "range": None,
        "write_time": 10,
        "ttl": 900,
        "transaction": insert["transaction"],
        "position": insert["position"],
    }
    (list_key,) = element["delta"]["remove"]["l"]
    assert element["delta"] == delta(remove={"l": [list_key], "u": ["zip"]})
    added = {"l": {list_key: 7}, "m": {"2": "y"}, "u": {"zip": 5}}
    assert update["delta"] == delta(set={"position": None}, add=added, remove={"m": [1], "u": ["street"]})
    assert update["before"] == insert["after"]
    assert update["after"] == key | {"l": [7], "m": {"2": "y"}, "position": None, "u": {"street": None, "zip": 5}}
    assert (static["static"], static["key"], static["after"]) == (True, {"k": 1}, {"k": 1, "s": 3})
    assert (delete["operation"], delete["before"], delete["after"]) == ("delete", element["after"], None)
    assert ranged["operation"] == "delete_range"
    assert ranged["range"] == {"start": None, "end": {"key": {"c": "b"}, "inclusive": False}}
    assert (partition["operation"], partition["key"], partition["static"]) == ("delete_partition", {"k": 1}, False)

    by_id = {one["source"]["txId"]: (one["op"], one["before"], one["after"]) for one in envelopes.end().lines()}
    for line, op in (insert, "c"), (update, "u"), (delete, "d"), (static, "static"):
        assert by_id[line["transaction"]] == (op, line["before"], line["after"])
    assert by_id[partition["transaction"]] == ("delete_partition", {"k": 1}, None)


def test_a_reader_follows_transactions_alters_and_truncations_until_a_gap(changes, cql):
    cql(f"CREATE TABLE $t (k int PRIMARY KEY, v int) WITH {CDC} AND {STRONG}", "INSERT INTO $t (k) VALUES (0)")
    reader = changes("--state", "state", "--heartbeats")
    reader.expect("heartbeat")
    assert "another reader is using state" in changes("--state", "state").end(1).text()
    cql("BEGIN TRANSACTION UPDATE $t SET v = 1 WHERE k = 1; DELETE FROM $t WHERE k = 2; COMMIT TRANSACTION")
    reader.expect('"delete"')
    cql("ALTER TABLE $t DROP v", "ALTER TABLE $t ADD a set<int>", "UPDATE $t SET a = a + {4} WHERE k = 3")
    reader.expect('"add": {"a": [4]}')
    first, second, third = [line for line in reader.lines() if line["operation"] != "heartbeat"]
    assert first["transaction"] == second["transaction"] != third["transaction"]
    within, after = [changes("--from", line["position"], "--until-caught-up") for line in (first, second)]
    assert second["key"] in [line["key"] for line in within.end().lines()]
    assert after.end().lines() == [third]
    cql("TRUNCATE $t")
    reader.expect('"truncate"')
    cql("ALTER TABLE $t WITH cdc = {'enabled': false}")
    assert "CDC is not enabled" in reader.end(1).text()
    cql(f"ALTER TABLE $t WITH {CDC}")
    output = changes("--state", "state").end(1).text()
    assert "followed by a gap" in output and "delete state" in output


def test_a_reader_follows_renames_and_resumes_under_the_new_name(spawn, address, changes, cql, keyspace):
    create = f"CREATE TABLE $t (k int PRIMARY KEY, v int) WITH {CDC} AND {STRONG}"
    cql(create)
    reader = changes("--state", "state", "--heartbeats")
    reader.expect("heartbeat")
    cql("INSERT INTO $t (k, v) VALUES (1, 1)")
    reader.expect('"set": {"v": 1}')
    cql("ALTER TABLE $t RENAME v TO w", "ALTER TABLE $t RENAME TO u", create)
    cql("INSERT INTO $t (k, v) VALUES (9, 9)", "INSERT INTO $u (k, w) VALUES (2, 2)")
    reader.expect('"set": {"w": 2}')
    reader.kill()
    seen = {(line["table"], line["key"]["k"]) for line in reader.lines() if line["operation"] != "heartbeat"}
    assert seen == {("t", 1), ("u", 2)}

    cql("INSERT INTO $u (k, w) VALUES (3, 3)", "ALTER TABLE $u RENAME TO last")
    assert f"which is now {keyspace}.last" in changes("--state", "state").end(1).text()
    resumed = spawn("changes", "--host", address, f"{keyspace}.last", "--state", "state", "--until-caught-up")
    assert resumed.end().lines()[-1]["delta"] == delta(set={"w": 3})


def test_a_snapshot_resumes_after_a_kill(binary, address, changes, cql, keyspace, tmp_path):
    cql(f"CREATE TABLE $t (k int, c int, v text, PRIMARY KEY (k, c)) WITH {IMAGES} AND {STRONG}")
    # More than a pipe holds, so that the first run cannot finish.
    expected = {(k, c): "x" * 4000 for k in range(24) for c in range(3)}
    cql(*(f"INSERT INTO $t (k, c, v) VALUES ({k}, {c}, '{v}')" for (k, c), v in expected.items()))
    arguments = "--snapshot", "--state", "state", "--page-size", "2", "--until-caught-up"
    command = [binary, "changes", "--host", address, f"{keyspace}.t", *arguments]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, pipesize=4096) as process:
        printed = [process.stdout.readline() for _ in range(50)]
        process.kill()
        first = [json.loads(line) for line in printed + process.stdout.readlines() if line.endswith(b"\n")]
    k, c = first[0]["key"].values()
    cql(f"UPDATE $t SET v = 'new' WHERE k = {k} AND c = {c}")
    second = changes(*arguments).end().lines()
    assert len(first) < len(expected) and len(second) < len(expected)
    assert {tuple(line["key"].values()): line["after"]["v"] for line in first + second} == expected | {(k, c): "new"}

    cql("BEGIN TRANSACTION DELETE FROM $t WHERE k = 1; INSERT INTO $t (k, c) VALUES (1, 1); COMMIT TRANSACTION")
    with open("/dev/full", "wb") as full:
        done = subprocess.run(command, cwd=tmp_path, stdout=full, stderr=subprocess.PIPE, timeout=TIMEOUT, check=False)
    assert done.returncode == 1 and b"cannot write the output" in done.stderr
    deletion, insert = changes(*arguments).end().lines()
    assert deletion["transaction"] == insert["transaction"] and deletion["write_time"] < insert["write_time"]


def test_a_reader_outlives_its_contact_point_and_a_lost_quorum(spawn, start, connect):
    with start(3) as cluster, connect(f"{cluster.nodes[2].address}:{cluster.port}") as session:
        session.execute("CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 3}")
        session.execute(f"CREATE TABLE k.t (k int PRIMARY KEY) WITH {CDC}")
        insert = SimpleStatement("INSERT INTO k.t (k) VALUES (%s)", consistency_level=ConsistencyLevel.QUORUM)
        reader = spawn("changes", "--host", f"{cluster.nodes[0].address}:{cluster.port}", "k.t", "--heartbeats")
        reader.expect("heartbeat")
        session.execute(insert, [1])
        cluster.nodes[0].kill()
        reader.expect('{"k": 1}')
        session.execute(insert, [2])
        cluster.nodes[1].kill()
        reader.expect("trying again")
        cluster.nodes[0].spawn()
        reader.expect('{"k": 2}')


def test_mistakes_are_explained(changes, spawn, cql, tmp_path):
    assert "KEYSPACE.TABLE" in spawn("changes", "a.b.c").end(2).text()
    cql("CREATE TABLE $t (k int PRIMARY KEY)")
    assert "WITH cdc = {'enabled': 'true'}" in changes().end(1).text()
    cql(f"ALTER TABLE $t WITH {CDC}")
    (tmp_path / "other").write_text('{"table": "a.b", "position": "0x", "snapshot": []}')
    (tmp_path / "torn").write_text('{"table"')
    for arguments, status, message in [
        ("--format debezium", 1, "needs 'postimage': 'true'"),
        ("--from yesterday", 2, "write now, start"),
        ("--from 0x01", 1, "The position is damaged"),
        ("--from start --snapshot", 2, "cannot be used with"),
        ("--state other", 1, "belongs to a.b"),
        ("--state torn", 1, "is no state file"),
        ("--state no/folder", 1, "cannot use no/folder"),
        ("--kafka-topic t", 1, "--kafka-topic needs --kafka"),
    ]:
        assert message in changes(*arguments.split()).end(status).text()
