"""`messina copy` while an application writes to both clusters. A proxy places each write at the moment of its race."""

import itertools
import random
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress

import pytest

PREPARE, EXECUTE, BATCH = 9, 10, 13
RECONCILE = "--reconcile", "--max-overwrites", "1000"
COMPARE = "--only", "compare"


def now():
    return time.time_ns() // 1000


@contextmanager
def intercepted(address, hook):
    """A proxy for a node, which calls `hook(text)` before it passes on a prepared statement or a batch."""
    host, port = address.rsplit(":", 1)
    texts, lock = {}, threading.Lock()

    def short_bytes(body):
        return body[2 : 2 + int.from_bytes(body[:2])]

    def pump(source, sink, preparing):
        with suppress(OSError), source.makefile("rb") as frames:
            while len(header := frames.read(9)) == 9:
                body, stream, opcode = frames.read(int.from_bytes(header[5:])), header[2:4], header[4]
                if opcode == PREPARE:
                    preparing[stream] = body[4:].decode()
                elif opcode in (EXECUTE, BATCH):
                    with lock:
                        hook("BATCH" if opcode == BATCH else texts[short_bytes(body)])
                elif stream in preparing:
                    texts[short_bytes(body[4:])] = preparing.pop(stream)
                sink.sendall(header + body)
        with suppress(OSError):
            sink.shutdown(socket.SHUT_RDWR)
        source.close()

    def serve():
        with suppress(OSError):
            while True:
                ends, preparing = (listener.accept()[0], socket.create_connection((host, int(port)))), {}
                for source, sink in (ends, ends[::-1]):
                    threading.Thread(target=pump, args=(source, sink, preparing), daemon=True).start()

    with socket.create_server((host, 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield f"{host}:{listener.getsockname()[1]}"
        listener.shutdown(socket.SHUT_RDWR)


def is_write(text):
    return not text.startswith("SELECT")


def is_reread(text):
    return text.startswith("SELECT token") and text.endswith("k = ?")


def before(matches, action, nth=1):
    """A hook that acts once, before the nth statement that matches."""
    count = itertools.count(1)
    return lambda text: matches(text) and next(count) == nth and action()


class Clusters:
    """A keyspace on a source and a target, and an application whose clock begins an hour ago."""

    def __init__(self, spawn, keyspace, addresses, sessions):
        self.spawn, self.keyspace, self.addresses, self.sessions = spawn, keyspace, addresses, sessions
        self.clock = itertools.count(now() - 3_600_000_000, 1000)

    def _run(self, sessions, script, at):
        for statement in script.split(";"):
            stamp = at or next(self.clock)
            for session in sessions:
                session.cluster.timestamp_generator = lambda stamp=stamp: stamp
                session.execute(statement)

    def source(self, script, at=None):
        self._run(self.sessions[:1], script, at)

    def target(self, script, at=None):
        self._run(self.sessions[1:], script, at)

    def both(self, script, at=None):
        self._run(self.sessions, script, at)

    def rows(self, selectors="*", table="t"):
        """The rows of the source, and those of the target."""
        return [[row[0] for row in one.execute(f"SELECT JSON {selectors} FROM {table}")] for one in self.sessions]

    def equal_rows(self, *arguments):
        ours, theirs = self.rows(*arguments)
        assert theirs == ours
        return ours

    def copy(self, *arguments, status=0, hook=None, to=None):
        if hook:
            with intercepted(self.addresses[1], hook) as proxy:
                return self.copy(*arguments, status=status, to=proxy)
        ends = "--from", self.addresses[0], "--to", to or self.addresses[1]
        compares = "--only" not in arguments or "compare" in arguments[arguments.index("--only") + 1]
        delay = ("--max-write-delay", "1") if compares else ()
        return self.spawn("copy", *ends, self.keyspace, "--jobs", "1", *delay, *arguments).end(status).text()


@pytest.fixture
def clusters(request, spawn, connect, address, target, keyspace):
    addresses = [address, target[0]]
    if (side := getattr(request, "param", None)) is not None:
        addresses[side] = request.getfixturevalue("cassandra")
    with connect(addresses[0]) as old, connect(addresses[1]) as new:
        clusters = Clusters(spawn, keyspace, addresses, [old, new])
        replication = "{'class': 'NetworkTopologyStrategy', 'replication_factor': 1}"
        clusters.both(f"CREATE KEYSPACE IF NOT EXISTS {keyspace} WITH replication = {replication}; USE {keyspace}")
        yield clusters
        clusters.both(f"DROP KEYSPACE {keyspace}")


with_cassandra = pytest.mark.parametrize(
    "clusters", [None, 0, 1], ids=["messina", "from_cassandra", "to_cassandra"], indirect=True
)


def test_writes_between_the_read_and_the_write_of_the_copy_win(clusters):
    clusters.both("CREATE TABLE t (k int, c int, s int STATIC, v int, e set<int>, PRIMARY KEY (k, c))")
    for c in range(8):
        clusters.source(f"INSERT INTO t (k, c, s, v, e) VALUES (1, {c}, 1, 1, {{1, 2}})")
    clusters.source("INSERT INTO t (k, c) VALUES (1, 8)")
    writes = """DELETE FROM t WHERE k = 1 AND c = 0; DELETE FROM t WHERE k = 1 AND c > 5; DELETE s FROM t WHERE k = 1;
        DELETE v, e FROM t WHERE k = 1 AND c = 1; UPDATE t SET e = {3} WHERE k = 1 AND c = 2;
        UPDATE t SET e = e - {1} WHERE k = 1 AND c = 3; UPDATE t USING TTL 9000 SET v = 1 WHERE k = 1 AND c = 4;
        INSERT INTO t (k, c, v, e) VALUES (1, 5, 2, {4}) USING TTL 1"""
    clusters.copy(hook=before(is_write, lambda: (clusters.both(writes), time.sleep(2))))
    assert len(clusters.equal_rows()) == 4


def test_the_copy_does_not_hide_an_element_that_was_overtaken(clusters):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY, e set<int>)")
    # The write stays recent however slowly the copy starts.
    stamp = now() + 600_000_000
    clusters.both("UPDATE t SET e = e + {2} WHERE k = 1", at=stamp)
    clusters.copy(hook=before(is_write, lambda: clusters.both("UPDATE t SET e = e + {1} WHERE k = 1", at=stamp - 5)))
    assert clusters.equal_rows("e") == ['{"e": [1, 2]}']


def test_a_row_does_not_get_the_ttl_of_a_later_update(clusters):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY, v int, w int)")
    clusters.source("INSERT INTO t (k, v) VALUES (1, 1); UPDATE t USING TTL 4 SET w = 1 WHERE k = 1")
    clusters.copy()
    clusters.both("DELETE v FROM t WHERE k = 1")
    while ['{"w": 1}'] in clusters.rows("w"):
        time.sleep(0.1)
    assert len(clusters.equal_rows()) == 1


@pytest.mark.parametrize(("kind", "step"), [("list<int>", "[1]"), ("counter", "1")])
@pytest.mark.parametrize("key", ["k, c", "c, k"])
def test_what_is_added_to_a_range_that_was_empty_is_not_doubled(clusters, kind, step, key):
    clusters.both(f"CREATE TABLE t (k int, c int, v {kind}, PRIMARY KEY ({key}))")
    # The last two are on the second page of the first range, both by number and by token.
    add = [f"UPDATE t SET v = v + {step} WHERE k = 1 AND c = {c}" for c in (5, 10, 13, 16)]
    clusters.source(";".join(add[:3]))
    output = clusters.copy("--page-size", "2", hook=before(is_write, lambda: clusters.both(add[3], at=now())))
    assert "run --reconcile afterwards" in output
    assert len(clusters.equal_rows()) == 4


@with_cassandra
def test_a_list_gets_the_elements_from_before_the_dual_writes(clusters):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY, l list<int>)")
    append = "UPDATE t SET l = l + %s WHERE k = 1"
    clusters.source(f"{append % [1, 2]}; {append % [3]}")
    clusters.both(append % [4])
    clusters.copy(hook=before(is_reread, lambda: clusters.both(append % [5], at=now())))
    assert clusters.equal_rows("l") == ['{"l": [1, 2, 3, 4, 5]}']


def test_tables_that_purge_tombstones_early_are_named(clusters):
    clusters.source("""CREATE TABLE a (k int PRIMARY KEY) WITH gc_grace_seconds = 0;
        CREATE TABLE b (k int PRIMARY KEY) WITH tombstone_gc = {'mode': 'immediate'};
        CREATE TABLE c (k int PRIMARY KEY) WITH gc_grace_seconds = 0 AND tombstone_gc = {'mode': 'disabled'};
        CREATE TABLE d (k int PRIMARY KEY)""")
    warned = [line.partition(":")[0][-1] for line in clusters.copy().splitlines() if "bring back deleted rows" in line]
    assert warned == ["a", "b"]


def test_a_write_in_flight_is_no_difference(clusters):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY, v int)")
    write, stamp = "INSERT INTO t (k, v) VALUES (1, 1)", now()
    clusters.source(write, stamp)
    output = clusters.copy(*COMPARE, hook=before(is_reread, lambda: clusters.target(write, stamp), nth=4))
    assert "1 row equal" in output and "1 row had writes in flight" in output


def test_a_row_that_never_rests_is_undecided_but_hides_no_lasting_difference(clusters):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY, m map<int, int>); INSERT INTO t (k) VALUES (1)")

    def hook(text):
        if text.startswith("SELECT token"):
            clusters.target("UPDATE t SET m[1] = 1 WHERE k = 1")

    output = clusters.copy(*COMPARE, hook=hook, status=1)
    assert "UNDECIDED in 1 row" in output and "DIFFERENT" not in output and "equal" not in output
    clusters.source("UPDATE t SET m[2] = 2 WHERE k = 1")
    output = clusters.copy(*RECONCILE, hook=hook, status=1)
    assert "DIFFERENT in 1 row" in output and "it keeps changing" in output
    assert clusters.rows("m")[1] == ['{"m": {"1": 1, "2": 2}}']


def test_an_increment_in_flight_does_not_hide_a_lost_one(clusters):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY, n counter)")
    add = "UPDATE t SET n = n + 1 WHERE k = 1"
    clusters.source(add)
    # The first read finds 1 on both sides, and the second 2 on the target.
    steps = [lambda: (clusters.both(add), clusters.source(add)), lambda: clusters.target(add)]

    def hook(text):
        if is_reread(text) and steps:
            steps.pop()()

    assert "UNDECIDED in 1 row" in clusters.copy(*COMPARE, hook=hook, status=1)


def test_write_times_of_conditional_writes_can_be_ignored(clusters):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t (k, v) VALUES (1, 1) IF NOT EXISTS")
    assert "1 row differed only in write times" in clusters.copy(*COMPARE, status=1)
    assert "1 row equal" in clusters.copy(*COMPARE, "--ignore-write-times")
    clusters.source("UPDATE t USING TTL 9000 SET v = 1 WHERE k = 1 IF v = 1")
    assert "the TTL of v differs" in clusters.copy(*COMPARE, "--ignore-write-times", status=1)


WIDE = """CREATE TYPE place (a int, "B" int); CREATE TABLE t (k int, c int, s int STATIC, "V" int, e set<int>,
    m map<int, int>, l list<int>, u place, f frozen<place>, PRIMARY KEY (k, c))"""
FULL_ROW = """INSERT INTO t (k, c, s, "V", e, m, l, u, f) VALUES (%d, 1, 1, 1, {-1, 2}, {1: 1}, [1, 2], {a: 1, "B": 1}, {a: 1})"""
CHANGES = [
    *(
        f"UPDATE t SET {change} WHERE k = %d AND c = 1"
        for change in (
            *('"V" = 2', '"V" = null', "e = e + {0}", "e = e - {-1}", "e = {7}", "m[1] = 2", "m[2] = 2", "m = null"),
            *("l = l + [3]", "l = [0] + l", "l = l - [1]", "l = [9]", "l = null", 'u."B" = 2', 'u."B" = null', "f = {a: 2}"),
        )
    ),
    'UPDATE t USING TTL 9000 SET "V" = 3 WHERE k = %d AND c = 1',
    'UPDATE t SET "V" = 1 WHERE k = %d AND c = 2',
    "UPDATE t SET s = 2 WHERE k = %d",
    "INSERT INTO t (k, c) VALUES (%d, 2)",
    "DELETE s FROM t WHERE k = %d",
    "DELETE FROM t WHERE k = %d AND c = 1",
    "DELETE FROM t WHERE k = %d",
]


@with_cassandra
def test_each_write_that_reached_only_one_cluster_is_reconciled(clusters):
    clusters.both(WIDE)
    for k, (change, side) in enumerate(itertools.product(CHANGES, [clusters.source, clusters.target])):
        clusters.both(FULL_ROW % k)
        side(change % k)
    clusters.both('INSERT INTO t (k, c) VALUES (-1, 1); UPDATE t SET "V" = 1 WHERE k = -2 AND c = 1')
    clusters.target('DELETE FROM t WHERE k = -1; UPDATE t USING TTL 9000 SET "V" = 1 WHERE k = -2 AND c = 1')
    wanted = clusters.rows()[0]
    output = clusters.copy(*RECONCILE)
    assert 'reconciling k = -2 AND c = 1: the TTL of "V" differs' in output
    assert "reconciled 50 rows" in output and output.count(": reconciling k") == 50
    assert clusters.equal_rows() == wanted
    assert "rows equal" in clusters.copy("--reconcile")


@with_cassandra
def test_what_the_copy_cannot_know_is_reconciled(request, clusters):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY, v int, l list<int>); CREATE TABLE n (k int PRIMARY KEY, n counter)")
    clusters.source("UPDATE t SET v = 1 WHERE k = 1; UPDATE t SET l = [1, 2] WHERE k = 2")
    clusters.both("UPDATE t SET l = l + [3] WHERE k = 2; UPDATE t SET l = [0] + l WHERE k = 2")
    clusters.both("UPDATE n SET n = n + 1 WHERE k = 1")
    assert "k = 2: the value of l differs" in clusters.copy(status=1)
    clusters.both("DELETE v FROM t WHERE k = 1")
    clusters.target("UPDATE n SET n = n + 5 WHERE k IN (1, 2)")
    output = clusters.copy(*RECONCILE, status=1)
    # Only Cassandra hides that this row had no marker.
    is_from_cassandra = request.node.callspec.params["clusters"] == 0
    assert ("t: reconciling k = 1: only on the target" in output) == is_from_cassandra
    assert "add 0 to it on the source" in output
    assert len(clusters.equal_rows("l, writetime(l)")) == 1
    clusters.source("UPDATE n SET n = n + 0 WHERE k = 2")
    clusters.copy(*RECONCILE)
    assert clusters.equal_rows("n", "n") == ['{"n": 1}', '{"n": 0}']


@pytest.mark.parametrize(
    ("on_source", "on_target", "nth"),
    [
        ("DELETE FROM t WHERE k = 1", "INSERT INTO t (k) VALUES (1)", 1),
        ("DELETE FROM t WHERE k = 1", "INSERT INTO t (k, v) VALUES (1, 2)", 1),
        ("INSERT INTO t (k, v) VALUES (1, 1)", "UPDATE t SET v = 2 WHERE k = 1", 1),
        ("INSERT INTO t (k, v) VALUES (1, 1)", "INSERT INTO t (k, v) VALUES (1, null)", 2),
    ],
    ids=["key", "row", "cell", "tombstone"],
)
def test_a_correction_loses_to_a_write_in_flight(clusters, on_source, on_target, nth):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY, v int)")
    clusters.source(on_source)
    clusters.target(on_target)
    reads = []
    # The write was issued during the reads on which the correction rests.
    race = before(is_write, lambda: clusters.both("UPDATE t SET v = 9 WHERE k = 1", at=reads[-7]), nth)
    clusters.copy(*RECONCILE, hook=lambda text: reads.append(now()) if is_reread(text) else race(text))
    assert '"v": 9' in clusters.equal_rows("v, writetime(v)")[0]


def test_the_targets_data_is_kept_without_consent(clusters):
    clusters.both("CREATE TABLE a (k int PRIMARY KEY); CREATE TABLE t (k int PRIMARY KEY, v int)")
    clusters.source("INSERT INTO a (k) VALUES (1)")
    clusters.target("UPDATE t SET v = 1 WHERE k IN (1, 2)")
    for limit in ((), ("--max-overwrites", "1")):
        assert "--max-overwrites 2 or more" in clusters.copy("--reconcile", *limit, status=1)
    assert clusters.rows("k", "a")[1] == [] and len(clusters.rows()[1]) == 2

    clusters.source("UPDATE t SET v = 1 WHERE k IN (1, 2)")
    clusters.target("DELETE FROM t WHERE k = 1")
    assert "raise --max-overwrites" in clusters.copy("--reconcile", status=1)
    assert len(clusters.equal_rows("k", "a")) == 1 and len(clusters.rows()[1]) == 1


def test_nothing_is_reconciled_unless_every_table_was_compared(clusters, keyspace):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY)")
    clusters.source("CREATE TABLE u (k int PRIMARY KEY)")
    clusters.target("INSERT INTO t (k) VALUES (1)")
    assert "1 table could not be compared" in clusters.copy(*RECONCILE, status=1)
    assert len(clusters.rows()[1]) == 1
    assert "reconciled 1 row" in clusters.copy(*RECONCILE, "--exclude", f"{keyspace}.u")


def test_nothing_is_reconciled_after_the_switch(clusters):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY, v int); INSERT INTO t (k, v) VALUES (1, 1)")
    hook = before(lambda text: "token(" in text, lambda: clusters.target("UPDATE t SET v = 2 WHERE k = 1", at=now()))
    assert "as after the switch" in clusters.copy(*RECONCILE, hook=hook, status=1)
    assert clusters.rows("v") == [['{"v": 1}'], ['{"v": 2}']]


def test_rows_without_a_safe_write_time_are_left_alone(clusters):
    clusters.both("CREATE TABLE t (k int PRIMARY KEY, v int); UPDATE t SET v = 1 WHERE k = 1", at=5)
    clusters.target("UPDATE t SET v = 2 WHERE k = 1; INSERT INTO t (k) VALUES (2)", at=6)
    clusters.target("UPDATE t SET v = 3 WHERE k = 3", at=2 * now())
    rows = clusters.rows()
    output = clusters.copy(*RECONCILE, status=1)
    assert output.count("not microseconds of a clock") == 2 and "in the future" in output
    assert clusters.rows() == rows


def test_a_strongly_consistent_target_is_not_reconciled(clusters, keyspace):
    replication = "{'class': 'NetworkTopologyStrategy', 'replication_factor': 1}"
    clusters.target(f"DROP KEYSPACE {keyspace}")
    clusters.target(f"CREATE KEYSPACE {keyspace} WITH replication = {replication} AND consistency = 'global'")
    clusters.both("CREATE TABLE t (k int PRIMARY KEY) WITH tablets = {'min_tablet_count': 1}")
    assert "stop its writes first" in clusters.copy()
    clusters.target("INSERT INTO t (k) VALUES (1)")
    assert "NOT RECONCILED: the target assigns its own write times" in clusters.copy(*RECONCILE, status=1)
    assert len(clusters.rows()[1]) == 1


def test_options_that_do_not_fit_are_refused(clusters):
    assert "stale replica" in clusters.copy("--reconcile", "--from-consistency", "one", status=1)
    assert "copy first" in clusters.copy("--reconcile", "--only", "rows,compare", status=1)
    assert "needs the step `compare`" in clusters.copy("--only", "rows", "--max-write-delay", "1", status=1)
    assert "cannot be used with" in clusters.copy("--reconcile", "--follow", status=2)
    assert "--reconcile" in clusters.copy("--max-overwrites", "1", status=2)


@with_cassandra
def test_the_clusters_are_equal_after_a_copy_under_load(clusters):
    clusters.both(WIDE)
    for k in range(100):
        clusters.source(FULL_ROW % k)
    done, choose = threading.Event(), random.Random(1).choice

    def application():
        while not done.is_set():
            clusters.both(choose([FULL_ROW, *CHANGES]) % choose(range(100)))

    with ThreadPoolExecutor() as pool:
        load = pool.submit(application)
        try:
            ends = "--from", clusters.addresses[0], "--to", clusters.addresses[1]
            clusters.spawn("copy", *ends, clusters.keyspace, "--only", "rows", "--page-size", "5").end()
        finally:
            done.set()
    load.result()
    # The copy alone must be right but for lists, and for rows that have only their key.
    for column in ('"V"', "s", "e", "m", "u", "f"):
        ours, theirs = ({row for row in side if ' "x": null' not in row} for side in clusters.rows(f"k, {column} AS x"))
        assert theirs == ours
    clusters.copy(*RECONCILE)
    assert clusters.equal_rows()
