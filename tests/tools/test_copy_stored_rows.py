"""`messina copy` says what it has guessed, and moves stored rows that the target would refuse as new writes."""

import re
import signal

import pytest
import test_copy_dual_writes
from cassandra.auth import PlainTextAuthProvider
from pairs import as_release
from test_copy import faulty
from test_copy_dual_writes import (
    COMPARE,
    RECONCILE,
    before,
    intercepted,
    is_reread,
    is_write,
)
from test_standby_replays import inject

clusters = test_copy_dual_writes.clusters

CONSENT = "--suspend-constraints"
FOLLOW = "--follow", "--until-caught-up"
UNCOMPARED = "--only", "schema,rows"
CDC = "cdc = {'enabled': true, 'preimage': 'full', 'postimage': true, 'ttl': 600}"
STRONG = "WITH transactional_mode = 'full' AND tablets = {'min_tablet_count': 1}"
VIEW = "CREATE MATERIALIZED VIEW v AS SELECT %s FROM t WHERE name IS NOT NULL AND k IS NOT NULL PRIMARY KEY (name, k)"


def store(clusters, statement, *values):
    source = clusters.sessions[0]
    source.execute(source.prepare(statement), values)


def assert_same_table(clusters):
    ours, theirs = ([row.create_statement for row in one.execute("DESCRIBE TABLE t")] for one in clusters.sessions)
    assert theirs == ours


def logged(clusters):
    """The number of rows in the target's CDC log."""
    return clusters.sessions[1].execute("SELECT count(*) FROM t_scylla_cdc_log").one()[0]


@pytest.fixture
def hidden_markers(clusters):
    """The source looks like release 0.5, which does not tell row markers."""
    with faulty(clusters.addresses[0], lambda _: False, as_release) as proxy:
        clusters.addresses[0] = proxy
        yield


MARKED = """INSERT INTO t (k) VALUES (1) USING TTL 0; INSERT INTO t (k) VALUES (2) USING TTL 5000;
    INSERT INTO t (k) VALUES (3) USING TTL 0; UPDATE t USING TTL 5000 SET v = 1 WHERE k = 3;
    UPDATE t USING TTL 5000 SET v = 1 WHERE k = 4"""


def markers(session):
    rows = session.execute("SELECT k, system.row_marker_writetime(), system.row_marker_ttl() FROM t")
    return {k: (time, ttl and round(ttl, -3)) for k, time, ttl in rows}


@pytest.mark.parametrize("mode", [(), RECONCILE, ("--follow",)], ids=["copy", "reconcile", "follow"])
def test_row_markers_are_not_guessed_if_the_source_tells_them(clusters, mode):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY, v int) WITH default_time_to_live = 9000 AND cdc = {'enabled': true}")
    clusters.source(MARKED)
    output = clusters.copy(*mode, *["--until-caught-up"] * ("--follow" in mode)) + clusters.copy(*COMPARE)
    assert "GUESSED" not in output and "NOT COMPARED" not in output and "4 rows equal\n" in output
    ours, theirs = map(markers, clusters.sessions)
    assert theirs == ours and ours[4] == (None, None)


def test_a_row_that_the_target_has_deleted_gets_the_marker_of_the_source(clusters):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY, v int) WITH default_time_to_live = 9000")
    clusters.source(MARKED)
    clusters.target("DELETE FROM t WHERE k IN (1, 2, 3, 4)")
    assert "reconciled 4 rows" in clusters.copy(*RECONCILE)
    found = {k: (time is not None, ttl) for k, (time, ttl) in markers(clusters.sessions[1]).items()}
    assert found == {1: (True, None), 2: (True, 5000), 3: (True, None), 4: (False, None)}


def test_markers_that_an_earlier_copy_has_guessed_are_neither_different_nor_certain(clusters):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY)")
    clusters.source("INSERT INTO t (k) VALUES (1); INSERT INTO t (k) VALUES (2) USING TTL 5000")
    clusters.target("INSERT INTO t (k) VALUES (1); INSERT INTO t (k) VALUES (2)", at=1)
    assert "t: NOT COMPARED: the TTL of 1 row without cells" in clusters.copy(*COMPARE)


@pytest.mark.usefixtures("hidden_markers")
@pytest.mark.parametrize("mode", [(), RECONCILE], ids=["copy", "reconcile"])
@pytest.mark.parametrize(("kind", "first", "second"), [("set<int>", "{1}", "{2}"), ("list<int>", "[1]", "[2]")])
def test_a_row_outlives_elements_of_different_ages(clusters, mode, kind, first, second):
    clusters.both(f"CREATE TABLE t (k int PRIMARY KEY, e {kind})")
    clusters.source(f"INSERT INTO t (k, e) VALUES (1, {first}); UPDATE t SET e = e + {second} WHERE k = 1")
    assert "GUESSED" not in clusters.copy(*mode)
    clusters.both("DELETE e FROM t WHERE k = 1")
    assert len(clusters.equal_rows()) == 1


@pytest.mark.usefixtures("hidden_markers")
def test_a_strongly_consistent_row_does_not_get_the_ttl_of_a_later_update(clusters):
    clusters.source(f"CREATE TABLE t (k int PRIMARY KEY, v int, w int) {STRONG}")
    clusters.source("INSERT INTO t (k, v) VALUES (1, 1); UPDATE t USING TTL 9000 SET w = 1 WHERE k = 1")
    clusters.copy()
    stored = "".join(row.metadata or "" for row in clusters.sessions[1].execute("SELECT * FROM MUTATION_FRAGMENTS(t)"))
    assert "ttl" not in stored.split('"marker":')[1].split("}")[0]


@pytest.mark.usefixtures("hidden_markers")
@pytest.mark.parametrize(("default", "outcome"), [(0, "gets no TTL"), (9000, "gets the table's default TTL of 9000 s")])
def test_each_command_counts_the_rows_whose_ttl_is_hidden(clusters, default, outcome):
    clusters.source(f"""CREATE TABLE t (k int PRIMARY KEY, v int, w int) WITH default_time_to_live = {default};
        INSERT INTO t (k) VALUES (1) USING TTL 0; INSERT INTO t (k) VALUES (2) USING TTL 5000;
        INSERT INTO t (k) VALUES (3) USING TTL 0; UPDATE t USING TTL 5000 SET v = 1 WHERE k = 3;
        INSERT INTO t (k, v) VALUES (4, 1) USING TTL 0;
        INSERT INTO t (k, v) VALUES (5, 1) USING TTL 5000; UPDATE t USING TTL 0 SET w = 1 WHERE k = 5""")
    hidden = "the TTL of 2 rows without cells", "the TTL of 2 rows whose oldest cell expires"
    checked = clusters.spawn("copy", "--check", "--from", clusters.addresses[0], clusters.keyspace).end().text()
    copied, compared = clusters.copy(), clusters.copy(*COMPARE)
    clusters.target("TRUNCATE t")
    reconciled = clusters.copy("--reconcile")
    for what in hidden:
        assert f"- {clusters.keyspace}.t: {what}\n" in checked
        assert f"t: GUESSED {what};" in copied and f"t: GUESSED {what};" in reconciled
        assert f"t: NOT COMPARED: {what}\n" in compared
    assert outcome in copied and outcome in reconciled
    assert "5 rows equal, as far as CQL shows" in compared and "all TTLs of 4 rows" in compared


def store_rows_that_cdc_refuses(clusters):
    clusters.source("CREATE TABLE t (k int PRIMARY KEY, v blob)")
    store(clusters, "INSERT INTO t (k, v) VALUES (1, ?) USING TIMESTAMP 1700000000000000", bytes(1_500_000))
    clusters.source(f"INSERT INTO t (k, v) VALUES (2, 0x01); ALTER TABLE t WITH {CDC}")


def test_cdc_begins_after_the_rows(clusters):
    store_rows_that_cdc_refuses(clusters)
    clusters.source("ALTER TABLE t WITH cdc = false; INSERT INTO t (k, v) VALUES (3, 0x01) USING TIMESTAMP 1700000000000000000")
    clusters.source(f"ALTER TABLE t WITH {CDC}")
    assert "3 rows equal" in clusters.copy()
    assert_same_table(clusters)
    assert logged(clusters) == 0
    clusters.target("DELETE FROM t WHERE k = 2")
    assert logged(clusters) > 0


@pytest.mark.parametrize("end", [signal.SIGKILL, signal.SIGINT])
def test_an_interrupted_copy_ends_with_the_options_of_the_source(clusters, tmp_path, end):
    store_rows_that_cdc_refuses(clusters)
    clusters.copy("--only", "schema")

    def interrupt():
        run.process.send_signal(end)
        if end == signal.SIGINT:
            run.expect("Adding the suspended")

    with intercepted(clusters.addresses[1], before(is_write, interrupt)) as proxy:
        run = clusters.spawn("copy", "--from", clusters.addresses[0], "--to", proxy, clusters.keyspace, "--jobs", "1")
        run.end(1 if end == signal.SIGINT else -end)
    described = clusters.sessions[1].execute("DESCRIBE TABLE t").one().create_statement
    assert ("cdc = false" in described) == (end == signal.SIGKILL)
    # The table has a row now, whether or not the interrupted write has arrived.
    clusters.both("INSERT INTO t (k, v) VALUES (3, 0x01)")
    assert "3 rows equal" in clusters.copy()
    assert_same_table(clusters)
    assert not (tmp_path / "messina-copy.json").exists()


@pytest.mark.parametrize("mode", [(), RECONCILE], ids=["copy", "reconcile"])
def test_the_feed_of_a_table_in_use_is_not_interrupted(clusters, mode):
    store_rows_that_cdc_refuses(clusters)
    clusters.copy("--only", "schema")
    clusters.both("INSERT INTO t (k, v) VALUES (3, 0x01)")
    target = clusters.sessions[1]
    position = target.execute("SELECT * FROM CHANGES(t) WHERE position > now()").one().position
    for flags in (), (CONSENT,):
        output = clusters.copy(*mode, *flags, status=1)
        assert "CDC limits the size" in output and "suspending" not in output
    # A gap would be refused.
    assert target.execute(f"SELECT * FROM CHANGES(t) WHERE position > 0x{position.hex()}").one()
    off, on = re.findall("ALTER TABLE [^;]*", output)[:2]
    clusters.target(off)
    assert "error: 1 difference in the schema" in clusters.copy(*mode, status=1)
    clusters.target(on)
    assert len(clusters.equal_rows()) == 3
    assert_same_table(clusters)


@pytest.mark.parametrize(
    ("column", "value", "rule", "name"),
    [
        ("int", -1, "ALTER TABLE t ALTER v CHECK v > 0", "constraint"),
        ("int", None, "ALTER TABLE t ALTER v CHECK NOT NULL", "constraint"),
        ("vector<float, 2>", [0.0, 0.0], "CREATE INDEX \"Near\" ON t (v) USING 'sai'", "index"),
        ("blob", bytes(1_200_000), "ALTER TABLE t WITH large_data_guardrails_enabled = true", "guardrails"),
    ],
    ids=["check", "not_null", "vector", "guardrail"],
)
def test_a_rule_that_is_newer_than_a_row_is_suspended(clusters, start, connect, column, value, rule, name):
    clusters.source(f"CREATE TABLE t (k int PRIMARY KEY, v {column})")
    store(clusters, "INSERT INTO t (k, v) VALUES (1, ?)", value)
    clusters.source(rule)
    with start(large_cell_fail_threshold_mb=1) as strict, connect(to := f"{strict.nodes[0].address}:{strict.port}") as new:
        assert "1 row equal" in clusters.copy(to=to)
        new.set_keyspace(clusters.keyspace)
        new.execute("TRUNCATE t")
        if value is None:
            # The constraint tests no unset value, so it takes the missing row. It refuses the deletion of a value.
            assert "reconciled 1 row" in clusters.copy(*RECONCILE, to=to)
            new.execute("UPDATE t USING TIMESTAMP 1700000000000000 SET v = 1 WHERE k = 1")
        assert f"pass {CONSENT} to suspend the {name}" in clusters.copy(*RECONCILE, to=to, status=1)
        assert "reconciled 1 row" in clusters.copy(*RECONCILE, CONSENT, to=to)
        ours, theirs = ([row.create_statement for row in one.execute("DESCRIBE TABLE t")] for one in (clusters.sessions[0], new))
        assert theirs == ours


def store_large_row(clusters, *derived):
    clusters.source(";".join([f"CREATE TABLE t (k int PRIMARY KEY, a blob, b blob, c blob, e set<int>, name text) {STRONG}", *derived]))
    clusters.source("INSERT INTO t (k, name) VALUES (1, 'x')")
    for column in "abc":
        store(clusters, f"UPDATE t SET {column} = ? WHERE k = 1", bytes(400_000))
    for first in range(0, 70_000, 10_000):
        store(clusters, "UPDATE t SET e = e + ? WHERE k = 1", set(range(first, first + 10_000)))


@pytest.mark.parametrize(("derived", "read"), [("CREATE UNIQUE INDEX ON t (name)", "t"), (VIEW % "k, name, a", "v")], ids=["unique", "view"])
def test_a_row_above_the_limits_of_a_transaction_is_copied(clusters, derived, read):
    store_large_row(clusters, derived)
    assert "1 row equal" in clusters.copy()
    assert list(clusters.sessions[1].execute(f"SELECT k FROM {read} WHERE name = 'x'")) == [(1,)]


def store_row_that_its_view_refuses(clusters, options=STRONG):
    """The row of the view fits a write alone, but not together with the value in the table."""
    value = bytes(700_000 if options else 1_200_000)
    clusters.source(f"CREATE TABLE t (k int PRIMARY KEY, a blob, name text) {options}; INSERT INTO t (k, name) VALUES (1, 'x')")
    store(clusters, "UPDATE t SET a = ? WHERE k = 1", value)
    clusters.source(VIEW % "*")
    return [(1, value)]


def viewed(session):
    return list(session.execute("SELECT k, a FROM v WHERE name = 'x'"))


def test_the_view_of_an_eventually_consistent_table_stays_since_a_build_could_leave_out_rows(clusters, start, connect):
    rows = store_row_that_its_view_refuses(clusters, "")
    clusters.source("DROP MATERIALIZED VIEW v; ALTER TABLE t ADD b blob")
    store(clusters, "UPDATE t SET b = ? WHERE k = 1", bytes(1_200_000))
    clusters.source(VIEW % "*")
    for mode in (), RECONCILE:
        output = clusters.copy(*mode, CONSENT, status=1)
        assert "raise commitlog_segment_size_in_mb" in output and "suspending" not in output
    with start(commitlog_segment_size_in_mb=16) as roomy, connect(to := f"{roomy.nodes[0].address}:{roomy.port}") as new:
        assert "1 row equal" in clusters.copy(to=to)
        new.set_keyspace(clusters.keyspace)
        assert viewed(new) == rows


def test_a_view_that_refuses_a_row_is_built_after_the_rows(clusters):
    rows = store_row_that_its_view_refuses(clusters)
    clusters.source("ALTER TABLE t ALTER name MASKED WITH DEFAULT; ALTER MATERIALIZED VIEW v WITH comment = 'by name'")
    output = clusters.copy()
    assert "suspending the view v" in output and "with no difference" in output
    assert_same_table(clusters)
    assert viewed(clusters.sessions[1]) == rows


@pytest.mark.parametrize(("column", "is_dropped"), [("name", False), ("b", True)])
def test_a_unique_index_is_suspended_only_if_dropping_the_views_is_not_enough(clusters, column, is_dropped):
    rows = store_row_that_its_view_refuses(clusters)
    clusters.source("DROP MATERIALIZED VIEW v; ALTER TABLE t ADD b blob")
    store(clusters, "UPDATE t SET b = ? WHERE k = 1", bytes(1_200_000))
    clusters.source(f"{VIEW % 'k, name, a'}; CREATE UNIQUE INDEX one ON t ({column})")
    output = clusters.copy()
    assert ("suspending the index one" in output) == is_dropped and "with no difference" in output
    assert_same_table(clusters)
    assert viewed(clusters.sessions[1]) == rows


def test_the_view_of_a_table_in_use_is_suspended_only_with_consent(clusters):
    rows = store_row_that_its_view_refuses(clusters)
    clusters.copy("--only", "schema")
    clusters.both("INSERT INTO t (k, name) VALUES (2, 'y')")
    output = clusters.copy(status=1)
    assert f"pass {CONSENT} to suspend the views" in output and "suspending" not in output
    clusters.copy(CONSENT)
    assert_same_table(clusters)
    assert viewed(clusters.sessions[1]) == rows


@pytest.mark.parametrize("end", [signal.SIGKILL, signal.SIGINT])
def test_an_interrupted_copy_ends_with_the_view_that_the_target_had(clusters, tmp_path, end):
    rows = store_row_that_its_view_refuses(clusters)
    clusters.copy("--only", "schema")
    clusters.target("ALTER MATERIALIZED VIEW v WITH comment = 'only here'")

    def comments():
        query = f"SELECT comment FROM system_schema.views WHERE keyspace_name = '{clusters.keyspace}'"
        return [row.comment for row in clusters.sessions[1].execute(query)]

    def interrupt():
        run.process.send_signal(end)
        if end == signal.SIGINT:
            run.expect("Adding the suspended")

    with intercepted(clusters.addresses[1], before(lambda text: is_write(text) and not comments(), interrupt)) as proxy:
        run = clusters.spawn("copy", "--from", clusters.addresses[0], "--to", proxy, clusters.keyspace, "--jobs", "1")
        run.end(1 if end == signal.SIGINT else -end)
    assert comments() == ["only here"] * (end == signal.SIGINT)
    assert "1 row equal" in clusters.copy()
    assert comments() == ["only here"] and viewed(clusters.sessions[1]) == rows
    assert not (tmp_path / "messina-copy.json").exists()


def test_a_follower_suspends_the_view_of_a_target_that_is_no_standby(clusters):
    rows = store_row_that_its_view_refuses(clusters)
    clusters.source("ALTER TABLE t WITH cdc = {'enabled': true}")
    with faulty(clusters.addresses[1], lambda _: False, as_release) as proxy:
        assert "suspending the view v" in clusters.copy("--follow", "--until-caught-up", to=proxy)
    assert "with no difference" in clusters.copy(*COMPARE)
    assert viewed(clusters.sessions[1]) == rows


@pytest.fixture
def no_standby(clusters):
    """The target looks like release 0.5, which cannot be a standby."""
    with faulty(clusters.addresses[1], lambda _: False, as_release) as proxy:
        clusters.addresses[1] = proxy
        yield


@pytest.mark.usefixtures("no_standby")
@pytest.mark.parametrize("mode", [(), FOLLOW], ids=["copy", "follow"])
def test_a_copy_without_comparison_waits_for_the_view_that_it_has_dropped(clusters, target_node, mode):
    rows = store_row_that_its_view_refuses(clusters)
    clusters.source("ALTER TABLE t WITH cdc = {'enabled': true}")
    inject(target_node, "view_build_step")
    try:
        run = clusters.spawn("copy", "--from", clusters.addresses[0], "--to", clusters.addresses[1], clusters.keyspace, *mode, *UNCOMPARED)
        run.expect(f"Waiting for the target to build the view {clusters.keyspace}.v")
    finally:
        inject(target_node, "view_build_step", "DELETE")
    assert "suspending the view v" in run.end().text()
    assert (clusters.keyspace, "v") in clusters.sessions[1].execute("SELECT keyspace_name, view_name FROM system.built_views")
    assert viewed(clusters.sessions[1]) == rows


@pytest.mark.usefixtures("no_standby")
@pytest.mark.parametrize("mode", [(), FOLLOW], ids=["copy", "follow"])
def test_a_copy_without_comparison_fails_as_long_as_a_row_stops_the_build_of_its_view(clusters, mode):
    clusters.source(f"CREATE TABLE t (k int PRIMARY KEY, a blob, b blob, name text) {STRONG}")
    for column in "ab":
        store(clusters, f"UPDATE t SET name = 'x', {column} = ? WHERE k = 1", bytes(700_000))
    clusters.source(f"ALTER TABLE t WITH cdc = {{'enabled': {bool(mode)}}}; {VIEW % '*'}")
    first, again = (clusters.copy(*mode, *UNCOMPARED, status=1) for _ in range(2))
    stopped = f"the target has not built the view {clusters.keyspace}.v (stopped until these rows are corrected"
    assert "suspending the view v" in first and stopped in first and stopped in again


def change_before_the_copy(clusters):
    """Kills a follower at its first write, and changes a small column of the row. The next one applies that before it copies."""
    with intercepted(clusters.addresses[1], before(is_write, lambda: run.kill())) as proxy:
        run = clusters.spawn("copy", "--from", clusters.addresses[0], "--to", proxy, clusters.keyspace, "--follow", "--jobs", "1")
        run.end(-signal.SIGKILL)
    clusters.source("UPDATE t SET name = 'x' WHERE k = 1")


@pytest.mark.usefixtures("no_standby")
def test_a_follower_suspends_the_view_for_a_change_to_a_row_that_it_has_not_copied(clusters):
    rows = store_row_that_its_view_refuses(clusters)
    clusters.source("ALTER TABLE t WITH cdc = {'enabled': true}")
    change_before_the_copy(clusters)
    feed, copy = clusters.copy(*FOLLOW).split("the target assigns its own write times")
    assert "suspending the view v" in feed and "with no difference" in copy
    assert_same_table(clusters)
    assert viewed(clusters.sessions[1]) == rows


@pytest.mark.usefixtures("no_standby")
def test_a_follower_suspends_the_index_of_a_table_in_use_only_with_consent(clusters):
    clusters.source(f"""CREATE TABLE t (k int PRIMARY KEY, v vector<float, 2>, name text) {STRONG} AND cdc = {{'enabled': true}};
        INSERT INTO t (k, v) VALUES (1, [0, 0]); CREATE INDEX near ON t (v) USING 'sai'""")
    clusters.copy("--only", "schema")
    clusters.both("INSERT INTO t (k) VALUES (2)")
    change_before_the_copy(clusters)
    output = clusters.copy(*FOLLOW, status=1)
    assert f"pass {CONSENT} to suspend the index" in output and "suspending" not in output
    output = clusters.copy(*FOLLOW, CONSENT)
    assert "suspending the index near" in output and "with no difference" in output
    assert_same_table(clusters)


@pytest.mark.usefixtures("no_standby")
@pytest.mark.parametrize(("has_cdc", "size"), [(False, 700_000), (True, 400_000)])
def test_a_follower_suspends_the_view_of_a_copied_table_only_with_consent(clusters, has_cdc, size):
    clusters.source(f"CREATE TABLE t (k int PRIMARY KEY, a blob, name text) {STRONG} AND cdc = {{'enabled': true}}")
    clusters.source("INSERT INTO t (k, name) VALUES (1, 'x')")
    clusters.copy(*FOLLOW)
    clusters.target(f"ALTER TABLE t WITH cdc = {{'enabled': {has_cdc}}}; {VIEW % '*'}")
    store(clusters, "UPDATE t SET a = ? WHERE k = 1", value := bytes(size))
    output = clusters.copy(*FOLLOW, "--only", "rows", status=1)
    assert f"pass {CONSENT} to suspend the views" in output and "suspending" not in output
    assert "suspending the view v" in clusters.copy(*FOLLOW, "--only", "rows", CONSENT)
    assert viewed(clusters.sessions[1]) == [(1, value)]


def test_a_view_is_not_suspended_if_that_could_revoke_permissions(clusters, start, connect):
    rows, keyspace = store_row_that_its_view_refuses(clusters), clusters.keyspace
    with start(authenticator="PasswordAuthenticator", authorizer="CassandraAuthorizer") as secured:
        to = f"{secured.nodes[0].address}:{secured.port}"

        def copy(*arguments, status=0):
            return clusters.copy("--to-username", "copier", "--to-password", "pw", *arguments, to=to, status=status)

        with connect(to, auth_provider=PlainTextAuthProvider("cassandra", "cassandra")) as admin:
            admin.execute("CREATE ROLE copier WITH LOGIN = true AND PASSWORD = 'pw'")
            admin.execute("CREATE ROLE ann")
            admin.execute("GRANT CREATE ON ALL KEYSPACES TO copier")
            assert "a role that has SELECT on system.role_permissions" in copy(status=1)
            admin.set_keyspace(keyspace)
            admin.execute("GRANT SELECT ON system.role_permissions TO copier")
            admin.execute(f"GRANT UNMASK ON {keyspace}.v TO ann")
            assert "the permissions that roles such as ann have on it" in copy(CONSENT, status=1)
            assert len(list(admin.execute("LIST ALL PERMISSIONS OF ann"))) == 1
            admin.execute(f"REVOKE UNMASK ON {keyspace}.v FROM ann")
            assert "1 row equal" in copy(CONSENT)
            assert viewed(admin) == rows


@pytest.mark.parametrize(("mode", "options"), [((), ""), ((), STRONG), (RECONCILE, "")], ids=["copy", "strong", "reconcile"])
def test_a_row_above_the_size_of_a_mutation_is_written_in_pieces(clusters, mode, options):
    clusters.both("CREATE TYPE pair (a blob, b blob)")
    clusters.both(f"CREATE TABLE t (k int PRIMARY KEY, a blob, b blob, l list<blob>, m map<int, blob>, u pair) {options}")
    # One write time makes the columns and their elements look like a single write.
    at = "" if options else "USING TIMESTAMP 1700000000000000"
    for k in (1, 2):
        for column in ("a", "b", "u.a", "u.b"):
            store(clusters, f"UPDATE t {at} SET {column} = ? WHERE k = {k}", bytes(1_100_000))
        for n in range(4):
            value = bytes([n]) * 600_000
            store(clusters, f"UPDATE t {at} SET l = l + ?, m[?] = ? WHERE k = {k}", [value], n, value)
    if mode:
        clusters.target("INSERT INTO t (k) VALUES (2)")
    clusters.copy(*mode)
    assert "2 rows equal" in clusters.copy(*COMPARE)


@pytest.mark.parametrize(("size", "fits"), [(200_000, True), (600_000, False)])
def test_a_list_is_written_anew_in_one_request_if_that_fits(clusters, size, fits):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY, l list<blob>); INSERT INTO t (k) VALUES (1)")
    for n in range(4):
        store(clusters, "UPDATE t SET l = l + ? WHERE k = 1", [bytes([n]) * size])
    # Its tombstone hides the source's elements.
    clusters.target("DELETE l FROM t WHERE k = 1")
    texts, lengths = [], set()

    def note(text):
        texts.append(text)
        lengths.add(len(clusters.sessions[1].execute("SELECT l FROM t").one().l or []))

    assert "reconciled 1 row" in clusters.copy(*RECONCILE, hook=note)
    assert len(clusters.equal_rows()) == 1
    assert not any(text.startswith("DELETE") for text in texts)
    assert lengths == ({0, 4} if fits else {0, 1, 2, 3, 4})


def test_many_rows_are_reconciled_with_few_requests(clusters):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY, v int, w int)")
    count, requests = 1500, []
    for session, first, at in zip(clusters.sessions, (0, count // 3), (2, 1), strict=True):
        insert = session.prepare(f"INSERT INTO t (k, v, w) VALUES (?, {at}, {at}) USING TIMESTAMP {1_700_000_000_000_000 + at}")
        for write in [session.execute_async(insert, [k]) for k in range(first, first + count * 2 // 3)]:
            write.result()
    assert f"reconciled {count} rows" in clusters.copy(*RECONCILE, hook=requests.append)
    assert len(clusters.equal_rows()) == count * 2 // 3
    assert sum(map(is_write, requests)) == count
    assert sum(map(is_reread, requests)) < 4 * count
