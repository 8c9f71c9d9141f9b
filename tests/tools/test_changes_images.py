"""Readers can tell exactly which changes were logged without images."""

# The imported fixtures are named again as parameters.
# ruff: noqa: F811

import pytest
from test_changes import ALL, CDC, IMAGES, STRONG, changes, cql  # noqa: F401

WRITTEN = "cdc = {'enabled': true, 'preimage': true, 'postimage': true}"
ONLY_PREIMAGES = "cdc = {'enabled': true, 'preimage': 'full'}"
STRETCHES = [IMAGES, WRITTEN, ONLY_PREIMAGES, CDC, IMAGES]
LOGGED = [("full", True), ("true", True), ("full", False), ("false", False), ("full", True)]


def write_stretches(cql, mode=f"AND {STRONG}"):
    """Writes one row again under each option, with the number of the stretch as its value."""
    cql(f"CREATE TABLE $t (k int PRIMARY KEY, v int) WITH {IMAGES} {mode}")
    for v, option in enumerate(STRETCHES):
        cql(f"ALTER TABLE $t WITH {option}", f"INSERT INTO $t (k, v) VALUES (1, {v})")


def values(run):
    return [line["delta"]["set"]["v"] for line in run.lines()]


@pytest.mark.parametrize("mode", ["", f"AND {STRONG}"])
def test_each_line_tells_its_images(changes, cql, mode):
    write_stretches(cql, mode)
    # A write that the node has acknowledged late comes twice.
    lines = {line["delta"]["set"]["v"]: line for line in changes(*ALL).end().lines()}
    assert [(lines[v]["preimage"], lines[v]["postimage"]) for v in range(5)] == LOGGED
    assert [lines[v]["before"] is None for v in range(5)] == [True, False, False, True, False]
    sources = {one["source"]["txId"]: one["source"] for one in changes(*ALL, "--format", "debezium").end().lines()}
    logged = [sources[lines[v]["transaction"]] for v in range(5)]
    assert [(source["preimage"], source["postimage"]) for source in logged] == LOGGED


@pytest.mark.parametrize(
    ("required", "delivered", "setting"),
    [
        ("full-preimage", 1, "'preimage': 'full'"),
        ("preimage,postimage", 2, "'postimage': true"),
        ("preimage", 3, "'preimage': true"),
    ],
)
def test_a_reader_stops_just_before_a_required_image_is_missing(changes, cql, required, delivered, setting):
    write_stretches(cql)
    arguments = *ALL, "--state", "state"
    for expected in list(range(delivered)), []:
        run = changes(*arguments, "--require", required).end(1)
        assert f"logged without {setting}" in run.text()
        assert values(run) == expected
    rest = changes(*arguments).end()
    assert values(rest) == list(range(delivered, 5))
    after = "--from", rest.lines()[-2]["position"], "--until-caught-up"
    assert values(changes(*after, "--require", required).end()) == [4]


def test_changes_that_never_have_an_image_lack_none(changes, cql):
    cql(
        f"CREATE TABLE $t (k int, c int, v int, PRIMARY KEY (k, c)) WITH {IMAGES} AND {STRONG}",
        "DELETE FROM $t WHERE k = 1 AND c = 1",
        "DELETE FROM $t WHERE k = 1 AND c > 1",
        "DELETE FROM $t WHERE k = 1",
    )
    lines = changes(*ALL, "--require", "full-preimage,postimage").end().lines()
    assert [(line["preimage"], line["postimage"]) for line in lines] == [("full", None), (None, None), (None, None)]


def test_a_cql_reader_gets_the_columns_only_if_it_asks(cql, session, keyspace):
    write_stretches(cql)
    cql(f"ALTER TABLE $t WITH {CDC}", "DELETE FROM $t WHERE k = 1")
    feed = f"FROM CHANGES({keyspace}.t) WHERE position > 0x"
    rows = session.execute(f'SELECT "cdc$operation" AS operation, "cdc$preimage" AS pre, "cdc$postimage" AS post {feed}')
    assert [(row.pre, row.post) for row in rows if row.operation not in (0, 9)] == [*LOGGED, ("false", None)]
    plain, whole = (set(session.execute(f"SELECT * {feed} {more}").column_names) for more in ("", "AND all_columns = true"))
    assert whole - plain == {"cdc$preimage", "cdc$postimage"}
