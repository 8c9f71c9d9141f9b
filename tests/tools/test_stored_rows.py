"""What the server tells a copy about stored rows, and the deletion of rows that are too large for an image."""

import pytest
from cassandra import InvalidRequest
from cassandra.query import SimpleStatement

STRONG = "transactional_mode = 'full'"
KINDS = pytest.mark.parametrize("mode", ["transactional_mode = 'off'", STRONG])


@pytest.fixture
def cql(session, keyspace):
    def run(text, *values, **options):
        statement = SimpleStatement(text.replace("$t", f"{keyspace}.t"), **options)
        return [tuple(row) for row in session.execute(statement, values or None)]

    return run


@KINDS
def test_a_paged_scan_shows_row_markers(cql, mode):
    cql(f"CREATE TABLE $t (k int, c int, s int STATIC, row_marker_ttl int, PRIMARY KEY (k, c)) WITH {mode}")
    cql("INSERT INTO $t (k, c, row_marker_ttl) VALUES (1, 1, 7)")
    ((inserted,),) = cql("SELECT writetime(row_marker_ttl) FROM $t")
    cql("UPDATE $t USING TTL 500 SET row_marker_ttl = 8 WHERE k = 1 AND c = 1")
    cql("UPDATE $t SET row_marker_ttl = 9 WHERE k = 1 AND c = 2")
    cql("INSERT INTO $t (k, c) VALUES (1, 3) USING TTL 900")
    cql("INSERT INTO $t (k, c) VALUES (1, 4)")
    cql("DELETE FROM $t WHERE k = 1 AND c >= 4")
    cql("UPDATE $t SET row_marker_ttl = 10 WHERE k = 1 AND c = 4")
    cql("INSERT INTO $t (k, s) VALUES (2, 0)")
    rows = cql("SELECT c, row_marker_writetime(), row_marker_ttl(), row_marker_ttl FROM $t", fetch_size=1)
    rows = {c: tuple(rest) for c, *rest in rows}
    written, ttl, _ = rows.pop(3)
    assert written > inserted and 800 < ttl <= 900
    assert rows == {1: (inserted, None, 8), 2: (None, None, 9), 4: (None, None, 10), None: (None, None, None)}
    assert cql("SELECT s, row_marker_writetime() FROM $t WHERE k = 1 AND c = 1") == [(None, inserted)]
    assert cql("SELECT count(row_marker_writetime()), min(row_marker_writetime()) FROM $t") == [(2, inserted)]


@KINDS
def test_the_keys_of_a_list_name_its_elements(cql, mode):
    cql(f"CREATE TABLE $t (k int, c int, l list<int>, s list<int> STATIC, PRIMARY KEY (k, c)) WITH {mode}")
    row = "WHERE k = 1 AND c = 1"
    cql("INSERT INTO $t (k, c, l, s) VALUES (1, 1, [2, 3, 4], [5])")
    cql(f"UPDATE $t SET l = [1] + l {row}")
    cql(f"DELETE l[2] FROM $t {row}")
    cql("INSERT INTO $t (k, c) VALUES (1, 2)")
    (keys, static, first), empty = cql("SELECT list_keys(l), list_keys(s), l[0] FROM $t", fetch_size=1)
    assert (len(keys), len(static), first, empty) == (3, 1, 1, (None, static, None))
    for key, value in zip(keys, [10, 20, 40], strict=True):
        cql(f"UPDATE $t SET l[SCYLLA_TIMEUUID_LIST_INDEX({key})] = {value} {row}")
    assert cql(f"SELECT l, list_keys(l) FROM $t {row}") == [([10, 20, 40], keys)]


@pytest.mark.parametrize(
    ("select", "why"),
    [
        ("list_keys(f) FROM $t", "a list that is not frozen"),
        ("list_keys() FROM $t", "takes one column"),
        ("row_marker_ttl(f) FROM $t", "takes no arguments"),
        ("DISTINCT k, row_marker_writetime() FROM $t", "cannot show a row marker"),
        ("k FROM CHANGES($t) WHERE position <= 0x01", "needs the position of an earlier page"),
        ("k FROM CHANGES($t) WHERE position > 0x AND position <= 0x01", "needs the position of an earlier page"),
        ("k FROM CHANGES($t) WHERE position > 0x01 AND position <= frontier()", "takes no function"),
    ],
)
def test_a_wrong_use_is_explained(cql, select, why):
    cql("CREATE TABLE $t (k int PRIMARY KEY, f frozen<list<int>>) WITH cdc = {'enabled': true}")
    with pytest.raises(InvalidRequest, match=why):
        cql(f"SELECT {select}")


def test_a_function_of_the_user_keeps_its_name(cql, keyspace):
    cql("CREATE TABLE $t (k int PRIMARY KEY, l list<int>)")
    cql("INSERT INTO $t (k, l) VALUES (1, [5])")
    cql(f"CREATE FUNCTION {keyspace}.list_keys(l list<int>) CALLED ON NULL INPUT RETURNS int LANGUAGE java AS 'return 7;'")
    ((own, native),) = cql("SELECT list_keys(l), system.list_keys(l) FROM $t")
    assert (own, len(native)) == (7, 1)


@pytest.mark.parametrize(
    "delete",
    [
        "DELETE FROM $t WHERE k = 1",
        "DELETE FROM $t WHERE k = 1 IF EXISTS",
        "BEGIN TRANSACTION DELETE FROM $t WHERE k = 1; INSERT INTO $t (k) VALUES (2); COMMIT TRANSACTION",
    ],
)
@pytest.mark.parametrize("key", ["k", "k, c"])
def test_a_row_that_is_too_large_for_a_post_image_can_be_deleted(cql, delete, key):
    images = "cdc = {'enabled': true, 'postimage': true}"
    cql(f"CREATE TABLE $t (k int, c int, email text, m map<int, blob>, PRIMARY KEY ({key})) WITH {STRONG}")
    cql("CREATE UNIQUE INDEX ON $t (email)")
    row = "k = 1" if key == "k" else "k = 1 AND c = 0"
    cql(f"UPDATE $t SET email = 'ann' WHERE {row}")
    for number in range(12):
        cql(f"UPDATE $t SET m[{number}] = %s WHERE {row}", bytes(100_000))
    cql(f"ALTER TABLE $t WITH {images}")
    cql(delete.replace("k = 1", row).replace("(k) VALUES (2)", "(k, c) VALUES (2, 0)"))
    assert cql("SELECT k FROM $t WHERE k = 1") == []
    changes = cql('SELECT k, "cdc$operation" FROM CHANGES($t)')
    assert [operation for k, operation in changes if k == 1] in ([3], [4])
