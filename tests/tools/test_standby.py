"""Who may write to a standby: its followers, other writers, promotions and planned switches."""

import json
import re
import signal
import time
from datetime import datetime

import pytest
from cassandra import InvalidRequest, Unauthorized
from cassandra.auth import PlainTextAuthProvider
from pairs import BOTH_KINDS, EVENTUAL, STRONG, Pair, Side, wait
from test_copy import faulty
from workload import repeating

TABLE = "CREATE TABLE $%s (k int PRIMARY KEY, v int, w int) WITH %s"
ROW = "INSERT INTO $%s (k, v) VALUES (1, 1)"
TAKEN_OVER = "Another follower has taken over"


def fill(side, options=STRONG, names="t"):
    for name in names:
        side.cql(TABLE % (name, options), ROW % name)


@BOTH_KINDS
def test_a_standby_refuses_every_other_writer(pair, spawn, options, tmp_path):
    source, standby, keyspace = pair.source, pair.standby, pair.source.keyspace
    fill(source, options)
    run = pair.following("--standby")
    two = "UPDATE $t SET v = 2 WHERE k = 1; UPDATE $t SET v = 2 WHERE k = 2;"
    writes = [
        "INSERT INTO $t (k, v) VALUES (2, 2)",
        "INSERT INTO $t JSON '{\"k\": 2}'",
        "INSERT INTO $t (k) VALUES (2) IF NOT EXISTS",
        "UPDATE $t SET v = 2 WHERE k = 1",
        "UPDATE $t SET v = 2 WHERE k = 1 IF v = 1",
        "DELETE v FROM $t WHERE k = 1",
        "DELETE FROM $t WHERE k IN (1, 2)",
        f"BEGIN BATCH {two} APPLY BATCH",
        f"BEGIN UNLOGGED BATCH {two} APPLY BATCH",
        *[f"BEGIN TRANSACTION {two} COMMIT TRANSACTION"] * (options == STRONG),
        "TRUNCATE $t",
    ]
    for write in writes:
        assert "messina promote" in standby.refusal(write), write
    with pytest.raises(InvalidRequest, match="messina promote"):
        standby.session.execute(standby.prepare("DELETE FROM $t WHERE k = ?"), (1,))

    (tmp_path / "rows.csv").write_text("2,2\n")
    spawn("backup", "saved", "--only", keyspace, *source.rest).end()
    for command in (
        ("cql", "--host", standby.address, "-e", f"COPY {keyspace}.t (k, v) FROM 'rows.csv'"),
        ("copy", "--only", "rows", "--from", source.address, "--to", standby.address, keyspace),
        ("restore", "saved", "--replace", "--yes", *standby.rest),
        ("restore", "saved", "--merge", *standby.rest),
    ):
        refused = spawn(*command)
        refused.expect("messina promote")
        refused.until(lambda refused=refused: refused.process.poll() is not None)
        assert refused.process.returncode != 0, command
    assert standby.rows("t") == [(1, 1, None)]

    # A run without the flag does not lift it.
    run.kill()
    run = pair.following()
    source.cql("UPDATE $t SET v = 3 WHERE k = 1")
    run.until(lambda: pair.is_equal("t"))
    assert "messina promote" in standby.refusal(writes[0])


def test_a_promotion_tells_its_time_and_lasts(pair):
    source, standby = pair.source, pair.standby
    fill(source, names="ab")
    run = pair.following("--standby")
    earliest = time.time()
    source.cql("UPDATE $a SET v = 2 WHERE k = 1")
    run.until(lambda: pair.is_equal("a"))
    run.kill()
    latest = time.time()
    source.cql("UPDATE $b SET v = 3 WHERE k = 1")

    output = pair.promote()
    assert "Promoted 2 tables." in output
    (whole_until,) = re.findall(r"The data is whole up to (\S+)", output)
    # It is rounded down to a millisecond.
    assert earliest - 0.001 <= datetime.fromisoformat(whole_until).timestamp() <= latest
    standby.cql("UPDATE $a SET v = 4 WHERE k = 1")

    again = pair.promote()
    assert "already promoted" in again and f"whole up to {whole_until}" in again
    for flags in ([], ["--standby"]):
        assert "has been promoted" in pair.follow(*flags).end(1).text()
    assert standby.standby_tables() == {"a": "promoted", "b": "promoted"}
    assert (standby.rows("a", "v"), standby.rows("b", "v")) == ([(4,)], [(1,)])


def test_only_a_standby_is_promoted(pair, spawn):
    fill(pair.source)
    assert "follows another cluster; check the name" in pair.reversed().promote(status=1)
    for flag in ("--standby", "--switch"):
        assert "--follow" in spawn("copy", flag, "--from", pair.source.address, "--to", pair.standby.address).end(2).text()


def test_a_table_that_is_copied_again_needs_force_and_gets_its_old_rows_back(pair, spawn):
    source, standby, name = pair.source, pair.standby, f"{pair.source.keyspace}.a"
    fill(source, names="ab")
    pair.catch_up("--standby")
    source.cql("ALTER TABLE $a WITH cdc = {'enabled': false}", "UPDATE $a SET v = 2 WHERE k = 1", "ALTER TABLE $a WITH cdc = true")
    # The follower never learns that its TRUNCATE has succeeded.
    with faulty(standby.address, lambda _: not standby.rows("a") and run.kill()) as proxy:
        run = pair.follow(to=proxy)
        run.end(-signal.SIGKILL)
    wait(lambda: "not consistent" in standby.node.nodetool("health"))

    refusal = pair.promote(status=1)
    assert f"{name}: its copy is not whole" in refusal and "--force" in refusal
    assert standby.standby_tables() == {"a": "copying", "b": "following"}
    forced = pair.promote("--force")
    assert f"{name}: NOT WHOLE" in forced and "The other tables are whole up to" in forced
    spawn("restore", name, "--replace", "--yes", *standby.rest).end()
    assert standby.rows("a") == standby.rows("b") == [(1, 1, None)]


@BOTH_KINDS
def test_without_the_flag_only_a_newer_write_to_the_same_partition_stops_the_follower(pair, options):
    source, standby = pair.source, pair.standby
    fill(source, options)
    run = pair.following()
    standby.cql("INSERT INTO $t (k, v) VALUES (2, 2)")
    source.cql("UPDATE $t SET v = 3 WHERE k = 1")
    run.until(lambda: sorted(standby.rows("t", "k, v")) == [(1, 3), (2, 2)])
    run.kill()

    source.cql("UPDATE $t SET v = 4 WHERE k = 1")
    standby.cql("UPDATE $t SET v = 5 WHERE k = 1")
    output = pair.follow().end(1).text()
    assert "somebody else has written to the standby" in output and "messina promote" in output
    assert "others have written to 2 partitions" in pair.promote()
    assert sorted(standby.rows("t", "k, v")) == [(1, 5), (2, 2)]


@pytest.mark.parametrize(
    "writes", [["TRUNCATE $a"], [f"INSERT INTO $a (k) VALUES ({k})" for k in range(2, 122)]], ids=["truncation", "many"]
)
def test_an_application_that_has_moved_without_a_promotion_ends_the_following(pair, writes):
    fill(pair.source, names="ab")
    run = pair.following()
    pair.standby.cql(*writes)
    kept = pair.standby.rows("a")
    assert "has stopped following" in run.end(1).text()
    pair.source.cql("UPDATE $a SET v = 2 WHERE k = 1")
    assert "has stopped following" in pair.catch_up(status=1)
    assert pair.standby.rows("a") == kept


def test_a_table_that_others_have_written_is_not_copied_again(pair):
    fill(pair.source)
    pair.catch_up()
    pair.standby.cql("INSERT INTO $t (k, v) VALUES (2, 2)")
    pair.source.cql("TRUNCATE $t")
    assert "others have written to the table" in pair.catch_up(status=1)
    assert sorted(pair.standby.rows("t", "k")) == [(1,), (2,)]


def test_rows_that_the_target_had_before_are_refused_or_compared(pair):
    pair.standby.create_keyspace()
    fill(pair.source)
    pair.standby.cql(TABLE % ("t", STRONG), "INSERT INTO $t (k, v) VALUES (2, 2)")
    assert "the target's table has rows" in pair.catch_up("--standby", status=1)
    assert "1 table with differences" in pair.catch_up("--only", "schema,rows", status=1)
    assert "no comparison has found it equal" in pair.promote(status=1)
    assert sorted(pair.standby.rows("t", "k")) == [(1,), (2,)]


@pytest.mark.parametrize("is_promoted", [True, False], ids=["promoted", "without_the_flag"])
def test_a_source_that_returns_overwrites_nothing(own_pair, is_promoted):
    pair = own_pair()
    source, standby = pair.source, pair.standby
    fill(source)
    run = pair.following(*["--standby"] * is_promoted)
    run.process.send_signal(signal.SIGSTOP)
    source.cql("UPDATE $t SET w = 7 WHERE k = 1")
    source.node.kill()
    run.process.send_signal(signal.SIGCONT)
    if is_promoted:
        pair.promote()
    standby.cql("UPDATE $t SET v = 2 WHERE k = 1")
    source.restart()
    assert ("has been promoted" if is_promoted else "somebody else has written") in run.end(1).text()
    assert standby.rows("t") == [(1, 2, None)]


def test_the_older_of_two_followers_waits_and_takes_over_again(pair):
    fill(pair.source)
    older = pair.following("--standby")
    newer = pair.following("--standby")
    older.expect(TAKEN_OVER)
    for run, value in (newer, 2), (older, 3):
        pair.source.cql(f"UPDATE $t SET v = {value} WHERE k = 1")
        run.until(lambda: pair.is_equal("t"))
        newer.kill()
    assert TAKEN_OVER not in newer.text() and "copied" not in newer.text()


def test_a_paused_follower_changes_nothing_after_a_takeover_or_a_promotion(pair):
    source, standby = pair.source, pair.standby
    fill(source)
    first = pair.following("--standby")
    first.process.send_signal(signal.SIGSTOP)
    source.cql("UPDATE $t SET v = 2 WHERE k = 1", "TRUNCATE $t", "INSERT INTO $t (k, v) VALUES (1, 3)")
    second = pair.following("--standby")
    second.until(lambda: pair.is_equal("t") and standby.standby_tables() == {"t": "following"})
    second.process.send_signal(signal.SIGSTOP)
    source.cql("UPDATE $t SET v = 4 WHERE k = 1")
    first.process.send_signal(signal.SIGCONT)
    first.expect(TAKEN_OVER)
    assert standby.rows("t") == [(1, 3, None)]

    first.process.send_signal(signal.SIGSTOP)
    pair.promote()
    standby.cql("UPDATE $t SET v = 5 WHERE k = 1")
    source.cql("ALTER TABLE $t DROP v", TABLE % ("late", STRONG))
    for run in (second, first):
        run.process.send_signal(signal.SIGCONT)
        assert "has been promoted" in run.end(1).text()
    assert standby.rows("t") == [(1, 5, None)] and standby.standby_tables() == {"t": "promoted"}


def test_a_standby_takes_nothing_from_another_cluster(pair, own_side, spawn):
    fill(pair.source)
    run = pair.following("--standby")
    other = own_side(pair.source.keyspace)
    other.create_keyspace()
    other.cql(TABLE % ("t", STRONG), "INSERT INTO $t (k, v) VALUES (2, 2)", TABLE % ("more", STRONG))
    stranger = Pair(spawn, other, pair.standby, [])
    assert "follows another cluster" in stranger.catch_up("--standby", state="other.json", status=1)
    assert pair.standby.standby_tables() == {"t": "following"}
    pair.source.cql("UPDATE $t SET v = 3 WHERE k = 1")
    run.until(lambda: pair.is_equal("t"))
    assert TAKEN_OVER not in run.text()


def test_a_follower_needs_no_state_file(pair, tmp_path):
    source = pair.source
    source.cql(TABLE % ("t", STRONG), "CREATE UNIQUE INDEX ON $t (v)", ROW % "t")
    pair.catch_up()
    assert not list(tmp_path.glob("*.json"))
    source.cql("DELETE FROM $t WHERE k = 1", "INSERT INTO $t (k, v) VALUES (2, 1)")
    assert "copied" not in pair.catch_up("--only", "schema,rows")
    assert pair.standby.rows("t", "k, v") == [(2, 1)]


def test_the_state_file_of_release_0_5_is_taken_over(pair, spawn, tmp_path):
    source, standby, keyspace = pair.source, pair.standby, pair.source.keyspace
    fill(source, STRONG, "s")
    fill(source, EVENTUAL, "e")
    source.cql(f"CREATE TABLE $l (k int PRIMARY KEY, v list<int>) WITH {STRONG}", "INSERT INTO $l (k, v) VALUES (1, [1, 2])")
    spawn("copy", "--from", source.address, "--to", standby.address, "--jobs", "1", keyspace).end()

    def saved(name):
        select = f"SELECT id FROM system_schema.tables WHERE keyspace_name = '{keyspace}' AND table_name = '{name}'"
        ((position,),) = source.cql(f"SELECT position FROM CHANGES(${name}) WHERE position > now()")
        return {
            "ids": [str(side.cql(select)[0].id) for side in (source, standby)],
            "started": time.time_ns() // 1_000,
            "ranges": [[0, 0], [2**63 - 1, 2**63 - 1]],
            "refused": 0,
            "followed": {"position": f"0x{position.hex()}", "dropped_until": -(2**63)},
        }

    file = tmp_path / "old.json"
    file.write_text(json.dumps({"tables": {f"{keyspace}.{name}": saved(name) for name in "sel"}}))
    for name in "se":
        source.cql(f"DELETE FROM ${name} WHERE k = 1", f"INSERT INTO ${name} (k, v) VALUES (2, 2)")
    source.cql("UPDATE $l SET v[0] = 3 WHERE k = 1")
    output = pair.catch_up("--standby", state=file.name)
    assert ": copied" not in output and ".l: the target can have parts of transactions" in output and not file.exists()
    # Only the keys of the list are unknown, and the comparison has shown that a new copy destroys nothing.
    assert re.findall(r"\.(\w+): copied", pair.catch_up()) == ["l"]
    assert standby.standby_tables() == dict.fromkeys("sel", "following") and pair.is_equal(*"sel")

    source.cql("UPDATE $l SET v[1] = 4 WHERE k = 1", "UPDATE $s SET v = 4 WHERE k = 2")
    run = pair.following()
    run.until(lambda: pair.is_equal(*"sel"))
    assert "copied" not in run.text()


def test_a_switch_and_the_switch_back_lose_no_write_and_copy_nothing(pair):
    old, new = pair.source, pair.standby
    old.cql(TABLE % ("events", EVENTUAL), f"CREATE TABLE $latest (k int PRIMARY KEY, steps list<int>) WITH {STRONG}")
    journal, kept = [], 30

    def is_taken(statement):
        """An application tries both clusters, of which at most one takes writes."""
        for side in (new, old):
            try:
                side.cql(statement)
                return True
            except InvalidRequest as error:
                assert "messina promote" in str(error)
        return False

    def write(_, step):
        for statement in (
            f"INSERT INTO $events (k) VALUES ({step})",
            f"UPDATE $latest SET steps = steps + [{step}] WHERE k = {step % 3}",
            # The feed names this element by its key, which the other cluster may have chosen.
            f"UPDATE $latest SET steps = steps - [{step - kept}] WHERE k = {step % 3}",
        ):
            wait(lambda statement=statement: is_taken(statement))
        journal.append(step)

    run, later = pair.following("--standby"), []
    with repeating(write, 1):
        for direction in (pair, pair.reversed()):
            run.kill()
            switch = direction.follow("--switch").end()
            acknowledged = set(journal)
            assert "Promoted 2 tables, with every write that the source has acknowledged at QUORUM." in switch.text()
            assert acknowledged <= {k for (k,) in direction.standby.rows("events", "k")}
            assert "messina promote" in direction.source.refusal("DELETE FROM $events WHERE k = 0")
            # The reversed follower begins with a backlog.
            goal = len(acknowledged) + kept // 2
            wait(lambda goal=goal: len(journal) > goal)
            run = direction.reversed().following("--standby")
            later += [switch, run]
    run.process.send_signal(signal.SIGUSR1)
    assert "Done: 2 tables, with no difference." in run.end().text()
    assert not any("copied" in one.text() for one in later)
    for side in (old, new):
        assert sorted(k for (k,) in side.rows("events", "k")) == journal
        assert dict(side.rows("latest")) == {k: [step for step in journal[-kept:] if step % 3 == k] for k in range(3)}


@pytest.mark.parametrize("is_given_up", [False, True], ids=["repeated", "given_up"])
def test_an_interrupted_switch_is_repeated_or_given_up(pair, is_given_up):
    source, standby = pair.source, pair.standby
    # The feed of this table keeps the switch waiting for some seconds.
    fill(source, EVENTUAL)
    pair.following("--standby").kill()
    run = pair.follow("--switch")
    run.expect("Making the source refuse writes")
    run.until(source.standby_tables)
    run.kill()
    write = "UPDATE $t SET v = 2 WHERE k = 1"
    assert all("messina promote" in side.refusal(write) for side in (source, standby))
    if is_given_up:
        pair.reversed().promote()
    else:
        pair.follow("--switch").end()
    direction = pair if is_given_up else pair.reversed()
    direction.source.cql(write)
    assert "copied" not in direction.catch_up("--standby")
    assert source.rows("t") == standby.rows("t") == [(1, 2, None)]


def test_a_switch_without_all_permissions_leaves_the_source_writable(start, connect, spawn, target, keyspace):
    with start(authenticator="PasswordAuthenticator", authorizer="CassandraAuthorizer") as cluster:
        (node,) = cluster.nodes
        with connect(f"{node.address}:{node.port}", auth_provider=PlainTextAuthProvider("cassandra", "cassandra")) as admin:
            source = Side(node, admin, keyspace)
            source.create_keyspace()
            for name in "ab":
                fill(source, STRONG, name)
            source.cql("CREATE ROLE g WITH LOGIN = true AND PASSWORD = 'g'", f"GRANT SELECT ON KEYSPACE {keyspace} TO g")
            source.cql("GRANT ALTER ON $a TO g", "GRANT MODIFY ON $a TO g")
            ends = "--from", source.address, "--from-username", "g", "--from-password", "g", "--to", target[0]
            assert "no ALTER permission" in spawn("copy", "--follow", "--switch", *ends, keyspace).end(1).text()
            assert not source.standby_tables()
            source.cql("UPDATE $a SET v = 2 WHERE k = 1")
    target[1].execute(f"DROP KEYSPACE {keyspace}")


def test_a_follower_with_grants_on_its_tables_has_only_their_positions(start, connect, spawn, node, session, keyspace):
    source = Side(node, session, keyspace)
    fill(source, STRONG, "ab")
    with start(authenticator="PasswordAuthenticator", authorizer="CassandraAuthorizer") as cluster:
        (guarded,) = cluster.nodes
        address = f"{guarded.address}:{guarded.port}"
        with connect(address, auth_provider=PlainTextAuthProvider("cassandra", "cassandra")) as admin:
            standby = Side(guarded, admin, keyspace)
            standby.create_keyspace()
            for name in "ab":
                standby.cql(TABLE % (name, STRONG), f"CREATE ROLE {name} WITH LOGIN = true AND PASSWORD = '{name}'")
                standby.cql(*(f"GRANT {permission} ON ${name} TO {name}" for permission in ("SELECT", "MODIFY", "ALTER")))
            pair = Pair(spawn, source, standby, [])

            def catch_up(role, other):
                pair.catch_up("--standby", "--to-username", role, "--to-password", role, "--exclude", f"{keyspace}.{other}")

            catch_up("a", "b")
            catch_up("b", "a")
            source.cql("UPDATE $a SET v = 2 WHERE k = 1")
            catch_up("a", "b")
            assert pair.is_equal("a", "b")
            row = f"messina_standby WHERE table_id = {standby.standby_tables('table_id')['b']}"
            with connect(address, auth_provider=PlainTextAuthProvider("a", "a")) as own:
                for statement in f"DELETE FROM ${row}", f"SELECT written FROM ${row}":
                    with pytest.raises(Unauthorized, match=f"table {keyspace}.b"):
                        Side(guarded, own, keyspace).cql(statement)
