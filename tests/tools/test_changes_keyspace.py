"""`messina changes` for a whole keyspace, and from a time."""

# The imported fixtures are named again as parameters.
# ruff: noqa: F811

import json
import subprocess
import time
from datetime import UTC, datetime, timedelta, timezone

import pytest
from test_changes import ALL, CDC, IMAGES, STRONG, changes, cql  # noqa: F401


@pytest.fixture
def follow(spawn, address, keyspace):
    return lambda *arguments: spawn("changes", "--host", address, keyspace, *arguments)


def create(name, options=CDC):
    return f"CREATE TABLE ${name} (k int PRIMARY KEY) WITH {options} AND {STRONG}"


def insert(name, k):
    return f"INSERT INTO ${name} (k) VALUES ({k})"


def seen(run):
    return {(line["table"], line["key"]["k"]) for line in run.lines() if line.get("key")}


def test_tables_appear_are_renamed_and_go(follow, cql, keyspace):
    cql(create("a"), create("b"), create("plain", "comment = ''"), insert("a", 0))
    run = follow("--state", "state", "--heartbeats")
    run.until(lambda: {line["table"] for line in run.lines()} == {"a", "b"})
    cql(insert("a", 1), insert("b", 2), insert("plain", 0), create("c"), insert("c", 3))
    cql(f"ALTER TABLE $plain WITH {CDC}", insert("plain", 4))
    run.until(lambda: len(seen(run)) == 4)
    cql("ALTER TABLE $a RENAME TO d", create("a"), insert("a", 5), insert("d", 6), "DROP TABLE $b")
    cql("ALTER TABLE $c WITH cdc = {'enabled': false}")
    run.expect(f"{keyspace}.b was dropped")
    run.expect(f"{keyspace}.c has no CDC any more")
    run.until(lambda: len(seen(run)) == 6)
    assert seen(run) == {("a", 1), ("b", 2), ("c", 3), ("plain", 4), ("a", 5), ("d", 6)}
    assert run.text().count("plain has no CDC") == 1 and "cdc_log" not in run.text()
    cql(f"DROP KEYSPACE {keyspace}")
    assert "there is no keyspace" in run.end(1).text()


def test_one_file_resumes_all_tables_and_one_table_can_begin_again(follow, changes, cql, keyspace):
    cql(create("a"), create("t"), create("gone"), insert("a", 1), insert("t", 2))
    arguments = "--state", "state", "--until-caught-up"
    assert seen(follow(*arguments, "--snapshot").end()) == {("a", 1), ("t", 2)}
    cql("ALTER TABLE $a RENAME TO b", insert("b", 3), "DROP TABLE $gone")
    cql(create("new", "comment = ''"), insert("new", 4), f"ALTER TABLE $new WITH {CDC}")
    resumed = follow(*arguments).end()
    assert seen(resumed) == {("b", 3), ("new", 4)} and "gone was dropped" in resumed.text()
    assert f"belongs to the keyspace {keyspace}" in changes(*arguments).end(1).text()

    cql("ALTER TABLE $t WITH cdc = {'enabled': false}", insert("t", 5), f"ALTER TABLE $t WITH {CDC}")
    assert f"run once with --exclude {keyspace}.t" in follow(*arguments).end(1).text()
    assert follow(*arguments, "--exclude", f"{keyspace}.t").end().lines() == []
    assert seen(follow(*arguments).end()) == {("t", 2), ("t", 5)}


def test_a_new_table_that_is_not_ready_holds_up_no_other(follow, cql):
    def keys():
        return {one["after"]["k"] for one in run.lines()}

    cql(create("a", IMAGES), insert("a", 1))
    run = follow("--from", "start", "--format", "debezium")
    run.until(keys)
    cql(create("b"), insert("b", 2))
    run.expect("needs 'postimage'")
    cql(insert("a", 3))
    run.until(lambda: keys() == {1, 3})
    cql(f"ALTER TABLE $b WITH {IMAGES}")
    run.until(lambda: keys() == {1, 2, 3})


def test_a_snapshot_takes_its_position_when_it_has_its_turn(binary, address, cql, keyspace, tmp_path):
    for name in "ab":
        cql(create(name), f"ALTER TABLE ${name} ADD v text")
        # More than a pipe holds, so that the third snapshot waits for this test.
        cql(*(f"INSERT INTO ${name} (k, v) VALUES ({k}, '{'x' * 4000}')" for k in range(60)))
    cql(create("c"))
    command = [binary, "changes", "--host", address, keyspace, "--snapshot", "--until-caught-up", "--state", "state"]
    with subprocess.Popen(command, cwd=tmp_path, stdout=subprocess.PIPE, pipesize=4096) as process:
        try:
            process.stdout.readline()
            saved = json.loads((tmp_path / "state").read_text())["tables"].values()
            waiting = {one["table"] for one in saved if one.get("is_waiting")}
            # A gap, like the expiry of the position that the table had at the start.
            cql("ALTER TABLE $c WITH cdc = {'enabled': false}", insert("c", 1), f"ALTER TABLE $c WITH {CDC}")
            lines = [json.loads(line) for line in process.stdout]
            assert process.wait() == 0
        finally:
            process.kill()
    assert f"{keyspace}.c" in waiting and len(waiting) < 3
    assert [line["operation"] for line in lines if line["table"] == "c"] == ["snapshot"]


def test_the_envelopes_under_a_name_that_is_free_again_get_a_warning(follow, cql, keyspace):
    cql(create("a", IMAGES), create("b", IMAGES))
    arguments = "--state", "state", "--until-caught-up", "--format", "debezium"
    follow(*arguments).end()
    cql("DROP TABLE $a", "ALTER TABLE $b RENAME TO a")
    text = follow(*arguments).end().text()
    assert all(f"{keyspace}.{name}: the envelopes under this name" in text for name in "ab")


def test_reading_begins_at_a_time(follow, changes, cql):
    def now():
        time.sleep(0.05)
        moment = datetime.now(timezone(timedelta(hours=2)))
        time.sleep(0.05)
        return moment.isoformat(" ").replace("+", " +")

    times = [now()]
    cql(create("t"), f"CREATE TABLE $u (k int PRIMARY KEY) WITH {CDC}", insert("t", 1), insert("u", 1))
    times.append(now())
    cql(insert("t", 2), insert("u", 2))
    before, between = (follow("--from", moment, "--until-caught-up") for moment in times)
    assert seen(between.end()) == {("t", 2), ("u", 2)}
    assert seen(before.end()) == {("t", 1), ("u", 1), ("t", 2), ("u", 2)}
    cql("TRUNCATE $t", insert("t", 3))
    for moment, operations in (times[1], ["truncate", "insert"]), (now(), []):
        assert [line["operation"] for line in changes("--from", moment, "--until-caught-up").end().lines()] == operations


def test_mistakes_are_explained(follow, changes, spawn, address, cql, keyspace, tmp_path):
    def ago(**duration):
        return (datetime.now(UTC) - timedelta(**duration)).isoformat()

    cql(create("t", "comment = ''"), "ALTER TABLE $t WITH cdc = {'enabled': true, 'ttl': 3600}")
    (tmp_path / "table").write_text('{"table": "a.b", "position": "0x", "snapshot": []}')
    for arguments, status, message in [
        (f"--from {ago(hours=2)}", 1, "older than the TTL of the CDC log, which keeps changes for 3600 s"),
        (f"--from {ago(minutes=30)}", 1, "has all changes only since 20"),
        (f"--from {ago(hours=-1)}", 1, "is in the future"),
        ("--from 2027-03-01T14:04:00", 2, "a time with its zone"),
        ("--from 0x01", 1, "a position belongs to one table"),
        ("--state table", 1, "belongs to a.b"),
        ("--format debezium", 1, f"{keyspace}.t: the option cdc needs"),
        ("--exclude other.t", 1, "is not in the keyspace"),
    ]:
        assert message in follow(*arguments.split()).end(status).text()
    assert follow(*ALL, "--format", "debezium", "--exclude", "t").end().text() == ""
    assert "--exclude needs a keyspace" in changes("--exclude", "t").end(1).text()
    assert "there is no keyspace nope" in spawn("changes", "--host", address, "nope").end(1).text()
