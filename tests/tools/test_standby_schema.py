"""A standby gets the definitions of its source, each at a time when it refuses no write."""

import signal
import threading

import pytest
from pairs import BOTH_KINDS, STRONG, wait
from workload import repeating

USERS = f"CREATE TABLE $users (id int PRIMARY KEY, email text) WITH {STRONG}"
UNIQUE = "CREATE UNIQUE INDEX ON $users (email)"
ANN = "INSERT INTO $users (id, email) VALUES (%d, 'ann')"


def test_a_plain_index_becomes_a_unique_one_of_the_same_name(pair):
    source = pair.source
    source.cql(USERS, "CREATE INDEX ON $users (email)", ANN % 1)
    run = pair.following()
    source.cql("DROP INDEX $users_email_idx", UNIQUE)
    run.process.send_signal(signal.SIGUSR1)
    assert "Done: 1 table, with no difference." in run.end().text()
    assert pair.standby.refusal(ANN % 2) == source.refusal(ANN % 2)


def test_the_comparison_fails_while_the_standby_lacks_a_unique_index(pair):
    pair.source.cql(USERS, "CREATE INDEX ON $users (email)", ANN % 1)
    pair.catch_up()
    pair.source.cql("DROP INDEX $users_email_idx", UNIQUE)
    run = pair.follow("--until-caught-up", "--only", "rows,compare")
    run.until(lambda: run.process.poll() is not None)
    assert run.process.returncode != 0 and "users_email_idx" in run.text()


def test_a_unique_index_that_the_source_cannot_build_is_reported(pair, spawn):
    source, standby = pair.source, pair.standby
    source.cql(USERS, UNIQUE, ANN % 1, "TRUNCATE $users", ANN % 2)
    spawn("restore", "--undo", f"{source.keyspace}.users", *source.rest).end(1)
    assert "may lack a unique index" in pair.follow("--switch").end(1).text()
    assert not source.standby_tables()
    wait(lambda: "may lack a unique index" in standby.node.nodetool("health"))
    assert "may lack a unique index" in pair.promote()


def test_a_unique_index_waits_for_the_removal_of_older_duplicates(pair):
    source = pair.source
    source.cql(USERS, ANN % 1, ANN % 2)
    pair.catch_up("--standby")
    # So many partitions keep the duplicates and their removal in separate transactions of the standby.
    others = " ".join(f"INSERT INTO $users (id) VALUES ({n});" for n in range(10, 240))
    source.cql(ANN % 3, f"BEGIN BATCH {others} APPLY BATCH", "DELETE FROM $users WHERE id IN (1, 2)", UNIQUE)
    output = pair.catch_up()
    assert "231 rows equal" in output and "copied" not in output
    pair.promote()
    assert pair.standby.refusal(ANN % 4) == source.refusal(ANN % 4)


@BOTH_KINDS
@pytest.mark.parametrize("is_running", [True, False], ids=["running", "stopped"])
def test_renames_and_swaps_are_followed_without_a_copy(pair, options, is_running):
    source, standby = pair.source, pair.standby
    for name in "tuv":
        source.cql(
            f"CREATE TABLE ${name} (k int PRIMARY KEY, a text, b text) WITH {options}",
            f"INSERT INTO ${name} (k, a, b) VALUES (1, '{name}a', '{name}b')",
        )
    source.cql(f"CREATE {'UNIQUE ' * (options == STRONG)}INDEX one ON $v (a)")
    run = pair.following("--standby")
    if not is_running:
        run.kill()
    source.cql(
        "INSERT INTO $t (k, a, b) VALUES (2, 'first', 'second')",
        "ALTER TABLE $t RENAME a TO x AND b TO a AND x TO b",
        "UPDATE $t SET a = 'third' WHERE k = 1",
        "BEGIN SCHEMA BATCH ALTER TABLE $t RENAME TO x; ALTER TABLE $u RENAME TO t; ALTER TABLE $x RENAME TO u; APPLY BATCH",
        "INSERT INTO $t (k, a) VALUES (3, 'fourth')",
        "ALTER TABLE $v RENAME TO w",
        "ALTER TABLE $w RENAME k TO id AND a TO c",
        "INSERT INTO $w (id, c) VALUES (4, 'fifth')",
    )
    if is_running:
        run.process.send_signal(signal.SIGUSR1)
    output = run.end().text() if is_running else pair.catch_up()
    assert "Done: 3 tables, with no difference." in output and output.count(": copied") == 3 * is_running
    assert standby.standby_tables() == dict.fromkeys("tuw", "following") and pair.is_equal(*"tuw")
    assert sorted(standby.rows("u", "k, a, b")) == [(1, "third", "ta"), (2, "second", "first")]
    assert standby.described("w") == source.described("w")


def test_a_table_that_is_created_under_load_gets_whole_transactions_from_its_first(pair):
    source, standby = pair.source, pair.standby
    source.cql(f"CREATE TABLE $old (k int PRIMARY KEY, v int) WITH {STRONG}")
    run, exists, seen = pair.following("--standby"), threading.Event(), set()

    def write(_, step):
        both = " ".join(f"UPDATE ${name} SET v = {step} WHERE k = 1;" for name in ("old", "new"))
        source.cql(f"BEGIN TRANSACTION {both} COMMIT TRANSACTION" if exists.is_set() else f"UPDATE $old SET v = {step} WHERE k = 0")

    def has_seen_enough():
        assert standby.standby_tables().get("new") != "copying"
        # Once the old table has a part of such a transaction, the new one must exist.
        if standby.cql("SELECT v FROM $old WHERE k = 1"):
            lets = "LET a = (SELECT v FROM $old WHERE k = 1); LET b = (SELECT v FROM $new WHERE k = 1);"
            ((old, new),) = standby.cql(f"BEGIN TRANSACTION {lets} SELECT a.v, b.v; COMMIT TRANSACTION")
            assert old == new
            seen.add(old)
        return len(seen) >= 5

    with repeating(write, 1):
        source.cql(f"CREATE TABLE $new (k int PRIMARY KEY, v int) WITH {STRONG}")
        exists.set()
        run.until(has_seen_enough)
    run.until(lambda: pair.is_equal("old", "new"))
    assert ".new: copied" not in run.text()


@pytest.mark.parametrize("gets_cdc_later", [False, True], ids=["with_cdc", "cdc_later"])
def test_a_dropped_table_stays_and_is_not_replaced_by_its_namesake(pair, gets_cdc_later):
    source, standby = pair.source, pair.standby
    source.cql(USERS, ANN % 1)
    pair.catch_up("--standby")
    source.cql("DROP TABLE $users", USERS.replace("'enabled': true", "'enabled': false") if gets_cdc_later else USERS, ANN % 2)
    source.cql("ALTER TABLE $users WITH cdc = {'enabled': true}")
    assert "drop it on the target" in pair.catch_up(status=1)
    assert standby.rows("users", "id") == [(1,)] and "messina promote" in standby.refusal(ANN % 3)
    standby.cql("DROP TABLE $users")
    pair.catch_up("--standby")
    assert standby.rows("users", "id") == [(2,)]
