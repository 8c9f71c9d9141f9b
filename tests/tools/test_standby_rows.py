"""A standby takes whatever rows its source has stored, and copies a table again where the feed lacks them."""

import random

import pytest
from pairs import BOTH_KINDS, EVENTUAL, STRONG
from workload import repeating

USERS = f"CREATE TABLE $users (id int PRIMARY KEY, email text, photos map<int, blob>) WITH {STRONG}"
UNIQUE = "CREATE UNIQUE INDEX ON $users (email)"
ANN = "INSERT INTO $users (id, email) VALUES (1, 'ann')"
COPIED_AGAIN = "it is copied again"


def grow_photos(side):
    """Small writes make the row larger than a transaction."""
    add, rng = side.prepare("UPDATE $users SET photos[?] = ? WHERE id = 1"), random.Random(1)
    for number in range(12):
        side.session.execute(add, (number, rng.randbytes(100_000)))


def test_a_row_that_outgrows_a_transaction_is_followed_and_copied(pair):
    pair.source.cql(USERS, UNIQUE, ANN)
    pair.catch_up()
    grow_photos(pair.source)
    output = pair.catch_up()
    assert "1 row equal" in output and "copied" not in output
    pair.standby.cql("DROP TABLE $users")
    assert "1 row equal" in pair.catch_up()
    assert pair.standby.cql("SELECT id FROM $users WHERE email = 'ann'") == [(1,)]


def test_a_row_that_outgrows_a_transaction_is_deleted_despite_post_images(pair):
    source = pair.source
    source.cql(USERS, UNIQUE, ANN)
    grow_photos(source)
    source.cql("ALTER TABLE $users WITH cdc = {'enabled': true, 'postimage': true}")
    run = pair.following("--standby")
    source.cql("DELETE FROM $users WHERE id = 1")
    run.until(lambda: not pair.standby.rows("users", "id"))
    assert not source.rows("users", "id") and COPIED_AGAIN not in run.text()


def test_a_value_of_7_mb_is_copied_and_followed(own_pair):
    # An eventually consistent table with CDC logs the value three times, in at most half a segment.
    pair, value = own_pair(commitlog_segment_size_in_mb=64), random.Random(1).randbytes(7_000_000)
    source, tables = pair.source, {"strong": STRONG, "eventual": EVENTUAL}
    source.cql(*(f"CREATE TABLE ${name} (k int PRIMARY KEY, v blob) WITH {options}" for name, options in tables.items()))

    def insert(first):
        for name in tables:
            prepared = source.prepare(f"INSERT INTO ${name} (k, v) VALUES (?, ?)")
            for k, v in enumerate([b"before", value, b"after"], first):
                source.session.execute(prepared, (k, v))

    insert(0)
    run = pair.following("--standby")
    insert(3)
    run.until(lambda: all(len(pair.standby.rows(name, "k")) == 6 for name in tables))
    for name in tables:
        assert [pair.standby.cql(f"SELECT v FROM ${name} WHERE k = {k}") == [(value,)] for k in (1, 4)] == [True, True]
    assert COPIED_AGAIN not in run.text()


def test_a_partition_is_deleted_after_its_rows(pair):
    source, count = pair.source, 400
    source.cql(
        f"CREATE TABLE $orders (customer int, id int, invoice int, PRIMARY KEY (customer, id)) WITH {STRONG}",
        "CREATE UNIQUE INDEX ON $orders (invoice)",
    )
    for first in range(0, count, 100):
        inserts = (f"INSERT INTO $orders (customer, id, invoice) VALUES (1, {n}, {n});" for n in range(first, first + 100))
        source.cql(f"BEGIN BATCH {' '.join(inserts)} APPLY BATCH")
    assert f"{count} rows equal" in pair.catch_up()
    # Together these deletions change more entries of the index than a transaction may.
    source.cql(*(f"DELETE FROM $orders WHERE customer = 1 AND id = {n}" for n in range(count)))
    source.cql("DELETE FROM $orders WHERE customer = 1")
    assert "copied" not in pair.catch_up()
    assert not pair.standby.rows("orders") and not pair.standby.cql("SELECT id FROM $orders WHERE invoice = 7")


def test_a_row_outlives_a_cell_that_expires(pair):
    source, standby = pair.source, pair.standby
    source.cql(f"CREATE TABLE $members (team int, name text, muted boolean, note text, PRIMARY KEY (team, name)) WITH {STRONG}")
    run = pair.following()
    source.cql(
        "INSERT INTO $members (team, name) VALUES (1, 'ann')",
        "UPDATE $members USING TTL 2 SET muted = true WHERE team = 1 AND name = 'ann'",
        # It arrives last, however slow the machine is.
        "INSERT INTO $members (team, name, note) VALUES (1, 'bob', 'last')",
    )
    run.until(lambda: ("last",) in standby.rows("members", "note") and (True,) not in standby.rows("members", "muted"))
    assert standby.rows("members", "name") == [("ann",), ("bob",)]


SHAPES = [
    "INSERT INTO $t (k, c, v) VALUES (#, 1, 1)",
    "UPDATE $t SET v = 1 WHERE k = # AND c = 2",
    "INSERT INTO $t (k, c) VALUES (#, 3) USING TTL 5000",
    "UPDATE $t USING TTL 9000 SET v = 1 WHERE k = # AND c = 3",
    "INSERT INTO $t (k, c) VALUES (#, 4)",
    "UPDATE $t USING TTL 7000 SET v = 1, l = [1, 2] WHERE k = # AND c = 4",
    "UPDATE $t SET l = l + [2, 3] WHERE k = # AND c = 4",
    "UPDATE $t SET l = [0] + l WHERE k = # AND c = 4",
    "UPDATE $t USING TTL 3000 SET s = 1, sl = [1, 1] WHERE k = #",
    "UPDATE $t SET s = 2 WHERE k = 1#",
    "INSERT INTO $t (k, c, v) VALUES (2#, 1, 1)",
    "BEGIN TRANSACTION DELETE FROM $t WHERE k = 2#; INSERT INTO $t (k, c, l) VALUES (2#, 2, [5]); COMMIT TRANSACTION",
]
# What these leave depends on the markers, and on the keys of the lists.
CHANGES = [
    "UPDATE $t SET v = null WHERE k = # AND c IN (1, 2, 3)",
    "UPDATE $t SET l[2] = 9 WHERE k = # AND c = 4",
    "DELETE l[0] FROM $t WHERE k = # AND c = 4",
    "DELETE sl[1] FROM $t WHERE k = #",
]


def test_markers_ttls_static_cells_and_lists_are_exact_after_the_copy_and_the_feed(pair):
    source, standby = pair.source, pair.standby
    columns = "k int, c int, s int STATIC, sl list<int> STATIC, v int, l list<int>, PRIMARY KEY (k, c)"
    source.cql(f"CREATE TABLE $t ({columns}) WITH {STRONG}")

    def write(statements, key):
        source.cql(*(statement.replace("#", key) for statement in statements))

    def stored(side):
        exact = side.rows("t", "k, c, s, sl, v, l, system.list_keys(l), system.list_keys(sl)")
        markers = [time is not None for (time,) in side.rows("t", "system.row_marker_writetime()")]
        ttls = side.rows("t", "system.row_marker_ttl(), ttl(v), ttl(s)")
        return exact, markers, [[ttl and round(ttl, -3) for ttl in row] for row in ttls]

    write(SHAPES, "1")
    run = pair.following("--standby")
    write(SHAPES, "2")
    run.until(lambda: pair.is_equal("t"))
    assert stored(standby) == stored(source)
    for key in "12":
        write(CHANGES, key)
    run.until(lambda: pair.is_equal("t"))
    assert stored(standby) == stored(source)
    for key in "12":
        rows = standby.cql(f"SELECT c, sl, l FROM $t WHERE k = {key}")
        assert rows == [(1, [1], None), (3, [1], None), (4, [1], [1, 9, 2, 3])]


@BOTH_KINDS
def test_rows_that_violate_a_later_constraint_arrive_while_the_standby_has_it(pair, options):
    source, standby = pair.source, pair.standby
    for name in ("copied", "followed"):
        source.cql(f"CREATE TABLE ${name} (k int PRIMARY KEY, v int, w int) WITH {options}")

    def violate(name):
        source.cql(
            f"INSERT INTO ${name} (k, v) VALUES (1, -1)",
            f"ALTER TABLE ${name} ALTER v CHECK v > 0",
            f"ALTER TABLE ${name} ALTER w CHECK NOT NULL",
        )

    violate("copied")
    pair.following("--standby").kill()
    violate("followed")
    run = pair.following("--standby")
    run.until(lambda: pair.is_equal("copied", "followed"))
    run.kill()
    pair.promote()
    for name in ("copied", "followed"):
        assert standby.described(name) == source.described(name)
        standby.refusal(f"INSERT INTO ${name} (k, v, w) VALUES (2, -1, 1)")


@BOTH_KINDS
def test_a_table_is_copied_again_after_its_log_has_lacked_values(pair, options):
    source = pair.source
    source.cql(f"CREATE TABLE $t (k int PRIMARY KEY, v text) WITH {options}")
    source.cql(*(f"INSERT INTO $t (k, v) VALUES ({k}, 'old')" for k in (1, 3)))
    pair.catch_up()
    source.cql(
        "ALTER TABLE $t WITH cdc = {'enabled': true, 'delta': 'keys'}",
        "UPDATE $t SET v = 'new' WHERE k = 1",
        "INSERT INTO $t (k, v) VALUES (2, 'new')",
        "DELETE FROM $t WHERE k = 3",
        "ALTER TABLE $t WITH cdc = {'enabled': true}",
    )
    assert "followed by a gap" in pair.catch_up("--only", "schema,compare", status=1)
    assert COPIED_AGAIN in pair.catch_up("--only", "schema,rows")
    assert sorted(pair.standby.rows("t")) == [(1, "new"), (2, "new")]


@pytest.mark.parametrize("mistake", ["TRUNCATE $coupons", "DROP TABLE $coupons"], ids=["truncate", "drop"])
def test_a_mistake_that_is_undone_on_the_source_is_undone_on_the_standby(pair, spawn, mistake):
    source, standby = pair.source, pair.standby
    for name in ("coupons", "orders"):
        source.cql(f"CREATE TABLE ${name} (k int PRIMARY KEY) WITH {STRONG}", f"INSERT INTO ${name} (k) VALUES (1)")
    run = pair.following("--standby")
    source.cql(mistake)
    run.until(lambda: standby.standby_tables()["coupons"] == "detached" or not standby.rows("coupons"))
    spawn("restore", "--undo", f"{source.keyspace}.coupons", *source.rest).end()
    source.cql("INSERT INTO $orders (k) VALUES (2)", "INSERT INTO $coupons (k) VALUES (2)")
    run.until(lambda: pair.is_equal("coupons", "orders") and set(standby.standby_tables().values()) == {"following"})
    assert sorted(standby.rows("coupons")) == [(1,), (2,)]
    assert run.text().count(".orders: copied") == 1
    run.until(lambda: "not consistent" not in standby.node.nodetool("health"))


def test_a_keyspace_with_global_consistency_keeps_whole_transactions_across_restarts(pair):
    source, standby = pair.source, pair.standby
    source.cql(f"DROP KEYSPACE {source.keyspace}")
    source.create_keyspace("AND consistency = 'global'")
    for name in "ab":
        # A table with a list is copied again if the follower takes it for a converted one.
        source.cql(f"CREATE TABLE ${name} (k int PRIMARY KEY, v int, l list<int>) WITH {EVENTUAL}")
        source.cql(f"INSERT INTO ${name} (k, v, l) VALUES (1, 0, [0])")
    steps, shown, outputs = [0], [0], []

    def transfer(_, step):
        updates = (f"UPDATE ${name} SET v {sign}= 1, l = [{step}] WHERE k = 1;" for name, sign in ("a-", "b+"))
        source.cql(f"BEGIN TRANSACTION {' '.join(updates)} COMMIT TRANSACTION")
        steps.append(step)

    def audit():
        lets = (f"LET {name} = (SELECT * FROM ${name} WHERE k = 1);" for name in "ab")
        ((paid, received, *lists),) = standby.cql(f"BEGIN TRANSACTION {' '.join(lets)} SELECT a.v, b.v, a.l, b.l; COMMIT TRANSACTION")
        assert -paid == received >= shown[-1] and lists[0] == lists[1]
        shown.append(received)
        return received

    with repeating(transfer, 1):
        for _ in range(4):
            run, goal = pair.following("--standby"), len(steps) + 20
            run.until(lambda goal=goal: audit() > goal)
            run.kill()
            outputs.append(run.text())
            audit()
            assert standby.standby_tables() == {"a": "following", "b": "following"}
    outputs.append(pair.catch_up())
    assert [output.count(": copied") for output in outputs] == [2, 0, 0, 0, 0]
    assert not any(COPIED_AGAIN in output or "parts of transactions" in output for output in outputs)
    assert audit() == len(steps) - 1 and "Done: 2 tables, with no difference." in outputs[-1]


def test_a_truncation_reaches_the_standby_of_a_standby(pair, own_side):
    source, onward = pair.source, pair.onward(own_side(pair.source.keyspace))
    tables = {"strong": STRONG, "eventual": EVENTUAL, "kept": STRONG}
    for name, options in tables.items():
        source.cql(f"CREATE TABLE ${name} (k int PRIMARY KEY) WITH {options}", f"INSERT INTO ${name} (k) VALUES (1)")
    first, second = pair.following("--standby"), onward.following("--standby")
    last = onward.standby
    assert all(last.rows(name) == [(1,)] for name in tables)

    source.cql("TRUNCATE $strong", "TRUNCATE $eventual", *(f"INSERT INTO ${name} (k) VALUES (2)" for name in tables))
    expected = {"strong": [(2,)], "eventual": [(2,)], "kept": [(1,), (2,)]}

    def is_whole(side):
        is_following = side.standby_tables() == dict.fromkeys(tables, "following")
        return is_following and {name: sorted(side.rows(name)) for name in tables} == expected

    first.until(lambda: is_whole(pair.standby))
    second.until(lambda: is_whole(last))
    assert [run.text().count(".kept: copied") for run in (first, second)] == [1, 1]
    second.until(lambda: "not consistent" not in last.node.nodetool("health"))
    second.kill()
    assert "Promoted 3 tables." in onward.promote()
