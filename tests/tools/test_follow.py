"""`messina copy --follow` into a second Messina, and into a real Cassandra if there is one.

The tests of what only a standby can do are in `test_standby*.py`.
"""

import itertools
import json
import os
import signal
import time
from contextlib import nullcontext

import pytest
from cassandra import InvalidRequest
from pairs import as_release
from test_copy import faulty, rows
from workload import COLUMNS, repeating, statement

CDC = "cdc = {'enabled': true}"
STRONG = "transactional_mode = 'full' AND tablets = {'min_tablet_count': 1}"
SEED = int(os.environ.get("FOLLOW_SEED", "1"))


@pytest.fixture(params=["messina", "release", "cassandra"])
def kind(request):
    """Only the first stores the positions itself. The second is a Messina that looks like release 0.5."""
    return request.param


@pytest.fixture
def standby(request, kind, connect, keyspace):
    """The address and a session of a cluster, and whether it is Messina."""
    is_messina = kind != "cassandra"
    address = request.getfixturevalue("target")[0] if is_messina else request.getfixturevalue("cassandra")
    disguised = faulty(address, lambda _: False, as_release) if kind == "release" else nullcontext(address)
    with connect(address) as session, disguised as to:
        yield to, session, is_messina
        session.execute(f"DROP KEYSPACE IF EXISTS {keyspace}")


@pytest.fixture
def follow(spawn, address, keyspace):
    return lambda to, *more: spawn("copy", "--from", address, "--to", to, "--follow", "--jobs", "2", keyspace, *more)


@pytest.fixture
def cql(session, keyspace):
    return lambda *statements, on=session: [on.execute(one.replace("$", f"{keyspace}.")) for one in statements]


def positions(folder):
    """For each table, the second up to which its changes are saved as applied."""
    file = folder / "messina-copy.json"
    tables = json.loads(file.read_text())["tables"].values() if file.exists() else []
    return [int(table["followed"]["position"][4:20], 16) / 1e6 for table in tables]


def test_the_clusters_are_equal_after_kills_under_load(follow, spawn, cql, address, session, standby, keyspace, tmp_path):
    to, new, is_messina = standby
    eventual = f"{COLUMNS} AND default_time_to_live = 90000 AND {CDC}"
    strong = f"{eventual} AND {STRONG}"
    cql("CREATE TYPE $place (x int, y int)")
    spawn("copy", "--from", address, "--to", to, keyspace).end()
    # The names tell the consistency on the source and on a Messina target.
    tables = {"ee": eventual, "se": strong} | ({"es": eventual, "ss": strong} if is_messina else {})
    cql(*(f"CREATE TABLE ${name} {definition}" for name, definition in tables.items()))
    cql(f"CREATE TABLE $se {COLUMNS}", *[f"CREATE TABLE $es {strong}"] * is_messina, on=new)
    if is_messina:
        cql(f"CREATE TABLE $uniq (k int PRIMARY KEY, v int) WITH {CDC} AND {STRONG}", "CREATE UNIQUE INDEX ON $uniq (v)")
    values = list(range(12))

    def write(rng, step):
        for name in tables:
            try:
                session.execute(statement(rng, f"{keyspace}.{name}", name[0] == "e", step))
            except InvalidRequest as error:
                assert "list" in str(error).lower()
        if is_messina:
            a, b = rng.sample(range(len(values)), 2)
            values[a], values[b] = values[b], values[a]
            swap = "".join(f"UPDATE $uniq SET v = {values[k]} WHERE k = {k}; " for k in (a, b))
            cql(f"BEGIN BATCH {swap} APPLY BATCH")

    count = len(tables) + is_messina
    with repeating(write, SEED):
        # The first kill interrupts the copy, and the second the feed, after some writes have timed out.
        with faulty(to, lambda write: write == 5 and run.kill()) as proxy:
            run = follow(proxy, "--page-size", "5")
            run.end(-signal.SIGKILL)
        with faulty(to, lambda write: write in (3, 40, 90)) as proxy:
            run = follow(proxy)
            run.expect(f"Following {count} of {count} tables")
            run.kill()
        for _ in range(0 if is_messina else 4):
            before, run = positions(tmp_path), follow(to)
            run.until(lambda before=before: all(map(float.__lt__, before, positions(tmp_path))))
            run.kill()
    assert f"Done: {count} tables, with no difference." in follow(to, "--until-caught-up").end().text()
    for name in tables:
        selectors = "k, a, b, s, sl, v, f, e, l, m, u" + ", writetime(v), writetime(l), writetime(m)" * (name[1] == "e")
        assert rows(new, f"{keyspace}.{name}", selectors) == rows(session, f"{keyspace}.{name}", selectors) != []


def test_schema_changes_and_truncations_are_followed(follow, cql, standby, keyspace):
    to, new, is_messina = standby
    cql(
        "CREATE TYPE $place (x int)",
        f"CREATE TABLE $t (k int PRIMARY KEY, again int, gone int, u place) WITH {CDC}",
        *(f"CREATE TABLE ${name} (k int, c int, s int STATIC, PRIMARY KEY (k, c)) WITH {CDC}" for name in ("cut", "old")),
        "INSERT INTO $t (k, again, gone) VALUES (1, 1, 1)",
        *(f"INSERT INTO ${name} (k, c) VALUES (1, 1)" for name in ("cut", "old")),
    )
    run = follow(to)
    run.until(lambda: run.text().count("copied 1 row") == 3)
    cql(
        "ALTER TABLE $t DROP (again, gone)",
        'ALTER TABLE $t ADD (again int, "New" map<int, int>)',
        "CREATE INDEX by_again ON $t (again)",
        "ALTER TYPE $place ADD y int",
        'INSERT INTO $t (k, again, "New", u) VALUES (2, 2, {1: 2}, {y: 3})',
        "TRUNCATE $cut",
        *(f"INSERT INTO $cut (k, c, s) VALUES ({k}, 2, 2)" for k in (2, 3)),
        "BEGIN BATCH DELETE FROM $cut WHERE k = 3 AND c < 5; DELETE FROM $cut WHERE k = 3 AND c > 0; APPLY BATCH",
        "DROP TABLE $old",
        "CREATE TYPE $tag (name text)",
        "CREATE TABLE $late (k int PRIMARY KEY, tag tag)",
        "INSERT INTO $late (k, tag) VALUES (1, {name: 'x'})",
    )
    run.expect(f"{keyspace}.late: CDC is not enabled")
    cql(f"ALTER TABLE $late WITH {CDC}")
    run.expect("the delay is")
    run.process.send_signal(signal.SIGUSR1)
    assert "Done: 3 tables, with no difference." in run.end().text()
    assert len(rows(new, f"{keyspace}.old")) == 1
    described = "".join(row.create_statement for row in new.execute(f"DESCRIBE TABLE {keyspace}.t"))
    assert "by_again" in described and "gone" not in described
    assert ("cdc = {" in described) == is_messina


@pytest.mark.parametrize("kind", ["messina", "release"])
def test_a_slow_copy_takes_turns_with_the_feed(follow, cql, standby):
    cql(f"CREATE TABLE $t (k int PRIMARY KEY, v int) WITH cdc = {{'enabled': true, 'ttl': 8}} AND {STRONG}")
    cql(*(f"INSERT INTO $t (k, v) VALUES ({k}, 0)" for k in range(60)))
    writes = itertools.count()

    def delay(_):
        if next(writes) < 40:
            time.sleep(0.15)

    # The writes to a standby are conditional, so they return a row.
    with faulty(standby[0], delay, lambda body: b"[applied]" in body and delay(body)) as proxy:
        run = follow(proxy, "--page-size", "1")
        run.expect("goes on after the changes so far")
        cql("UPDATE $t SET v = 1 WHERE k IN (0, 1, 2, 3, 4, 5)", "DELETE FROM $t WHERE k IN (6, 7, 8, 9, 10, 11)")
        run.process.send_signal(signal.SIGUSR1)
        assert "54 rows equal" in run.end().text()


@pytest.mark.parametrize("kind", ["release"])
@pytest.mark.parametrize("mode", ["", f"WITH {STRONG}"], ids=["eventual", "strong"])
def test_a_row_that_is_too_large_for_cdc_is_copied_and_followed(follow, cql, session, standby, keyspace, mode):
    to, new, _ = standby

    def described(side):
        return side.execute(f"DESCRIBE TABLE {keyspace}.t").one().create_statement

    cql(f"CREATE TABLE $t (k int PRIMARY KEY, a blob, b blob, e set<int>, m map<int, int>, v int CHECK v > 0, w int) {mode}")
    for column in "ab":
        session.execute(session.prepare(f"UPDATE {keyspace}.t SET {column} = ? WHERE k = 1"), [bytes(1_200_000)])
    cql("UPDATE $t SET e = {1, 2}, m = {1: 1}, v = 1, w = 1 WHERE k = 1", f"ALTER TABLE $t WITH {CDC}")
    run = follow(to)
    run.expect("Following 1 of 1 table")
    assert "cdc = {" in described(new) and "CHECK" not in described(new)
    cql("UPDATE $t SET e = e - {1}, v = 2, w = null WHERE k = 1")
    run.process.send_signal(signal.SIGUSR1)
    output = run.end().text()
    assert "suspending the option cdc" in output and "1 row equal" in output
    assert described(new) == described(session)


def test_a_filled_table_is_followed_while_it_waits_for_its_copy(follow, spawn, cql, address, kind, standby, keyspace, tmp_path):
    to, new, is_messina = standby
    plain = "copy", "--from", address, "--to", to, "--jobs", "1", keyspace
    spawn(*plain).end()
    for name in "ab":
        cql(f"CREATE TABLE ${name} (k int PRIMARY KEY) WITH {CDC} AND {STRONG}", f"INSERT INTO ${name} (k) VALUES (1)")
        cql(f"CREATE TABLE ${name} (k int PRIMARY KEY)" + f" WITH {CDC}" * is_messina, on=new)
    spawn(*plain, "--only", "rows").end()

    def begun():
        if kind != "messina":
            return len(positions(tmp_path))
        try:
            return sum(bool(row.position) for row in new.execute(f"SELECT position FROM {keyspace}.messina_standby"))
        except InvalidRequest:
            return 0

    # No copy ends before both tables have a position.
    with faulty(to, lambda _: begun() < 2) as proxy:
        run = follow(proxy, "--only", "rows,compare")
        run.until(lambda: begun() == 2)
        cql("DELETE FROM $a WHERE k = 1", "DELETE FROM $b WHERE k = 1")
        run.process.send_signal(signal.SIGUSR1)
        output = run.end().text()
    assert output.count("0 rows equal") == 2 and "trying again" not in output


def test_what_cannot_be_followed_is_explained(follow, spawn, cql, address, kind, standby, keyspace):
    to, new, is_messina = standby
    mode = f"AND {STRONG}" * is_messina
    cql(
        "CREATE TABLE $n (k int PRIMARY KEY, n counter)",
        "CREATE TABLE $off (k int PRIMARY KEY)",
        f"CREATE TABLE $t (k int PRIMARY KEY) WITH cdc = {{'enabled': true, 'delta': 'keys', 'ttl': 999}} {mode}",
        "INSERT INTO $t (k) VALUES (1)",
    )
    _, counters, off, keys = follow(to).end(1).text().splitlines()
    assert "a counter table has no CDC log" in counters and "CDC is not enabled" in off and "'ttl': '999'" in keys
    cql(enable := keys.split(" run ")[1])

    # After a plain copy, which leaves the log out, the rows need not be copied again.
    plain = "copy", "--from", address, "--to", to, "--jobs", "1", keyspace
    assert "Done: 3 tables" in spawn(*plain).end().text()
    once = to, "--exclude", f"{keyspace}.n,{keyspace}.off", "--until-caught-up", "--only", "schema,compare"
    assert "copied" not in follow(*once).end().text()
    if kind != "messina":
        assert "belongs to a copy with --follow" in spawn(*plain).end(1).text()

    cql("DROP TABLE $t", f"CREATE TABLE $t (k int PRIMARY KEY, v int) WITH {CDC} {mode}", "INSERT INTO $t (k) VALUES (2)")
    assert "drop it on the target" in follow(*once).end(1).text()
    cql("DROP TABLE $t", on=new)
    assert "1 row equal" in follow(*once).end().text()
    cql("ALTER TABLE $t RENAME v TO w")
    if kind != "messina":
        assert "drop it on the target" in follow(*once).end(1).text()
        cql("DROP TABLE $t", on=new)
    assert "1 row equal" in follow(*once).end().text()
    cql("ALTER TABLE $t WITH cdc = {'enabled': false}", enable)
    assert "followed by a gap" in follow(*once).end(1).text()
