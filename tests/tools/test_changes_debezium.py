"""The last of Debezium's envelopes for a key is the state of its row, so that a topic can be compacted."""

# The imported fixtures are named again as parameters.
# ruff: noqa: F811

import json
import time

import pytest
from test_changes import ALL, IMAGES, STRONG, changes, cql  # noqa: F401

DEBEZIUM = "--format", "debezium"


def compacted(envelopes, *key):
    """What remains of each key. Static cells have a shorter one, and no envelope deletes them."""
    last = {}
    for one in envelopes:
        row = one["after"] or one["before"]
        last[tuple(row[name] for name in key if name in row)] = one["after"]
    return {key: row for key, row in last.items() if row}


@pytest.fixture
def table(cql):
    """The rows of the table by the column k."""
    return lambda: {(row["k"],): row for row in (json.loads(text) for (text,) in cql("SELECT JSON * FROM $t")[0])}


def write_out_of_order(cql):
    now = time.time_ns() // 1000
    late, early = f"USING TIMESTAMP {now}", f"USING TIMESTAMP {now - 60_000_000}"
    cql(
        f"UPDATE $t {late} SET a = 1 WHERE k = 1",
        f"UPDATE $t USING TIMESTAMP {now - 5_000} SET b = {{1}} WHERE k = 1",
        f"UPDATE $t {late} SET a = 2 WHERE k = 2",
        f"DELETE FROM $t {early} WHERE k = 2",
        f"DELETE FROM $t {late} WHERE k = 3",
        f"UPDATE $t {early} SET a = 3 WHERE k = 3",
        f"UPDATE $t {late} SET b = b + {{4}} WHERE k = 4",
        f"UPDATE $t {early} SET b = {{5}} WHERE k = 4",
    )


@pytest.mark.parametrize("is_converted", [False, True])
def test_writes_out_of_order_are_corrected(changes, cql, table, keyspace, is_converted):
    cql(f"CREATE TABLE $t (k int PRIMARY KEY, a int, b set<int>) WITH {IMAGES}")
    write_out_of_order(cql)
    cql("INSERT INTO $t (k, a) VALUES (5, 5) IF NOT EXISTS", "UPDATE $t SET a = 6 WHERE k = 5 IF a = 5")
    if is_converted:
        cql("ALTER TABLE $t WITH transactional_mode = 'full'")
        state = f"SELECT state FROM system.table_conversions WHERE keyspace_name = '{keyspace}'"
        waiting = changes("--heartbeats")
        waiting.until(lambda: cql(state)[0].one().state == "done")
    runs = [changes(*ALL, *DEBEZIUM, "--page-size", size) for size in ("1", "1000")]
    for run in runs:
        assert compacted(run.end().lines(), "k") == table()
        assert ("not acknowledged at QUORUM" in run.text()) != is_converted


def test_a_correction_outlives_a_kill_and_comes_without_further_writes(changes, cql, table):
    cql(f"CREATE TABLE $t (k int PRIMARY KEY, a int, b set<int>) WITH {IMAGES}")
    write_out_of_order(cql)
    arguments = "--from", "start", "--state", "state", *DEBEZIUM
    first = changes(*arguments)
    first.until(lambda: sum((one["after"] or one["before"])["k"] == 4 for one in first.lines()) >= 2)
    time.sleep(1)
    first.kill()
    second = changes(*arguments)
    second.until(lambda: compacted(first.lines() + second.lines(), "k") == table())


def test_writes_in_order_get_no_correction(changes, cql):
    cql("CREATE TYPE $place (street text, zip int)")
    cql(f"CREATE TABLE $t (k int PRIMARY KEY, a int, l list<int>, m map<int, int>, u place) WITH {IMAGES}")
    cql(*(f"UPDATE $t SET a = {a}, l = l + [{a}], m[{a}] = 1, u.street = 'x' WHERE k = 1" for a in range(5)))
    envelopes = changes(*ALL, *DEBEZIUM, "--page-size", "1").end().lines()
    assert {one["after"]["a"] for one in envelopes} == set(range(5))
    assert all(one["source"]["txId"] for one in envelopes)


def test_static_cells_are_corrected(changes, cql):
    cql(
        f"CREATE TABLE $t (k int, c int, s int STATIC, v int, PRIMARY KEY (k, c)) WITH {IMAGES}",
        "UPDATE $t USING TIMESTAMP 20 SET s = 1, v = 1 WHERE k = 1 AND c = 1",
        "UPDATE $t USING TIMESTAMP 10 SET s = 2, v = 2 WHERE k = 1 AND c = 1",
        "DELETE s FROM $t USING TIMESTAMP 20 WHERE k = 2",
        "UPDATE $t USING TIMESTAMP 10 SET s = 2 WHERE k = 2",
    )
    assert compacted(changes(*ALL, *DEBEZIUM).end().lines(), "k", "c") == {
        (1,): {"k": 1, "s": 1},
        (1, 1): {"k": 1, "c": 1, "v": 1},
        (2,): {"k": 2, "s": None},
    }


def test_a_strongly_consistent_row_ends_with_its_last_cell_and_may_lack_an_image(changes, cql, table):
    cql(
        f"CREATE TABLE $t (k int PRIMARY KEY, a int, b set<int>) WITH cdc = true AND {STRONG}",
        "INSERT INTO $t (k, a) VALUES (1, 1)",
        "UPDATE $t SET a = null WHERE k = 2",
        f"ALTER TABLE $t WITH {IMAGES}",
        "UPDATE $t SET b = {1} WHERE k = 3",
        "UPDATE $t SET b = b - {1} WHERE k = 3",
        "INSERT INTO $t (k, a) VALUES (4, 4)",
        "UPDATE $t SET a = null WHERE k = 4",
        "BEGIN BATCH DELETE FROM $t WHERE k = 5; INSERT INTO $t (k, a) VALUES (5, 5); APPLY BATCH",
    )
    run = changes(*ALL, *DEBEZIUM).end()
    assert compacted(run.lines(), "k") == table()
    assert "warning" not in run.text()


@pytest.mark.parametrize(
    ("statement", "warning"),
    [
        ("UPDATE $t USING TTL 900 SET v = 1 WHERE k = 1 AND c = 1", "expire by their TTL"),
        ("DELETE FROM $t WHERE k = 1 AND c > 1", "range or partition"),
        ("DELETE FROM $t WHERE k = 1", "range or partition"),
        ("TRUNCATE $t", "a truncation"),
    ],
)
def test_each_exception_gets_one_warning(changes, cql, statement, warning):
    cql(f"CREATE TABLE $t (k int, c int, v int, w int, PRIMARY KEY (k, c)) WITH {IMAGES} AND {STRONG}")
    cql("INSERT INTO $t (k, c, w) VALUES (1, 1, 1)")
    arguments = "--state", "state", "--until-caught-up", *DEBEZIUM
    changes(*arguments).end()
    cql(statement, statement)
    assert changes(*arguments).end().text().count(warning) == 1
    assert warning not in changes(*ALL).end().text()
    assert (warning in changes("--snapshot", "--until-caught-up", *DEBEZIUM).end().text()) == ("TTL" in statement)


def test_a_feed_without_ttls_gets_a_warning_at_the_start(changes, cql):
    cql(f"CREATE TABLE $t (k int PRIMARY KEY) WITH cdc = {{'enabled': true, 'postimage': true, 'delta': 'keys'}} AND {STRONG}")
    assert "does not show which values have a TTL" in changes(*ALL, *DEBEZIUM).end().text()
    assert "TTL" not in changes(*ALL).end().text()
