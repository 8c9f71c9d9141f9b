"""The step `compare` of `messina copy` compares definitions, and waits for builds."""

# The imported fixtures are named again as parameters.
# ruff: noqa: F811

import pytest
from test_copy import faulty
from test_copy_check import limited, secured  # noqa: F401
from test_copy_dual_writes import COMPARE, clusters, with_cassandra  # noqa: F401

STRONG = "WITH transactional_mode = 'full' AND tablets = {'min_tablet_count': 1}"
TABLE = "CREATE TABLE t (k int PRIMARY KEY, a int, b int)"
UNIQUE = "CREATE UNIQUE INDEX i ON t (a)"
VIEW = "CREATE MATERIALIZED VIEW v AS SELECT * FROM t WHERE k IS NOT NULL AND {0} IS NOT NULL PRIMARY KEY ({0}, k)"
EQUAL = "Done: 1 table, with no difference."


@pytest.mark.parametrize(
    ("ours", "theirs", "expected"),
    [
        (UNIQUE, "CREATE INDEX i ON t (a)", "the unique index $i is `CREATE INDEX i ON $t (a)` on the target"),
        ("CREATE INDEX i ON t (a)", "CREATE INDEX i ON t (b)", "the index $i is `CREATE INDEX i ON $t (b)` on the target"),
        (VIEW.format("a"), VIEW.format("b"), "the view $v has other columns, keys or conditions"),
        ("CREATE TYPE u (x int, y int)", "CREATE TYPE u (x int)", "the target lacks the field y of $u"),
        ("ALTER TABLE t ALTER a MASKED WITH DEFAULT", UNIQUE, "the target lacks the mask of the column a of $t"),
        ("ALTER TABLE t WITH default_time_to_live = 9", "", "the option default_time_to_live of $t is 0 on the target"),
        ("ALTER TABLE t ALTER a CHECK a > 0", "", "the target lacks the constraint on the column a of $t"),
        ("", UNIQUE, "only the target has the unique index $i"),
    ],
    ids=["unique", "index", "view", "type", "mask", "option", "constraint", "addition"],
)
def test_a_copy_fails_if_a_name_has_another_definition(clusters, ours, theirs, expected):
    for run, script in ((clusters.source, ours), (clusters.target, theirs)):
        run(f"{TABLE} {STRONG}; {script}".rstrip("; "))
    output = clusters.copy(status=1)
    assert f"Schema: DIFFERENT: {expected.replace('$', f'{clusters.keyspace}.')}" in output
    assert "0 rows equal" in output and "no difference" not in output
    if "TYPE" not in ours:
        assert "Done." in clusters.copy("--exclude", f"{clusters.keyspace}.t")


@with_cassandra
def test_what_the_target_lacks_is_a_difference_until_it_is_copied(clusters):
    clusters.both(TABLE)
    clusters.source("CREATE INDEX i ON t (a); CREATE INDEX s ON t (b) USING 'sai'; CREATE TYPE u (x int)")
    output = clusters.copy(*COMPARE, status=1)
    assert "3 differences in the schema" in output and f"the target lacks the index {clusters.keyspace}.s" in output
    output = clusters.copy()
    assert EQUAL in output and "Schema:" not in output


def test_the_operators_choices_are_notes(clusters):
    clusters.source(f"{TABLE}; CREATE INDEX i ON t (a)")
    clusters.target(f"""{TABLE} {STRONG} AND gc_grace_seconds = 7200 AND cdc = true AND comment = 'own';
        ALTER TABLE t ADD c int; CREATE INDEX own ON t (c); CREATE INDEX renamed ON t (a); {VIEW.format("b")};
        CREATE TABLE other (k int PRIMARY KEY)""")
    output = clusters.copy()
    assert EQUAL in output and "other" not in output.replace("another", "")
    for part in ("gc_grace_seconds", "transactional mode", "the column c", ".own", ".i has another name", "the view"):
        assert any(line.startswith("Schema: note:") and part in line for line in output.splitlines())


def test_a_refused_part_keeps_its_status_and_hides_no_other_difference(clusters):
    clusters.source(f"{TABLE} {STRONG}; {UNIQUE}")
    clusters.target(TABLE)
    output = clusters.copy(status=3)
    assert "REFUSED the index i" in output and "with equal rows" in output and "no difference" not in output
    clusters.source("CREATE INDEX j ON t (b)")
    clusters.target("CREATE INDEX j ON t (a)")
    assert "1 difference in the schema" in clusters.copy(status=1)


def test_a_unique_index_that_rows_keep_from_being_built_is_a_difference(clusters):
    clusters.both(f"{TABLE} {STRONG}; INSERT INTO t (k, a) VALUES (1, 1); INSERT INTO t (k, a) VALUES (2, 1)")
    for session in clusters.sessions:
        session.execute(f"BEGIN SCHEMA BATCH {UNIQUE}; APPLY BATCH")
    output = clusters.copy(*COMPARE, status=1)
    assert f"has not built the index {clusters.keyspace}.i (stopped until these rows are corrected" in output


def test_the_comparison_waits_for_a_build(clusters):
    clusters.both(f"{TABLE} {STRONG}; INSERT INTO t (k, a) VALUES (1, 1); INSERT INTO t (k, a) VALUES (2, 1)")
    for session in clusters.sessions:
        session.execute(f"BEGIN SCHEMA BATCH {UNIQUE}; APPLY BATCH")
    # A role that cannot read the violation sees only a build that goes on.
    with faulty(clusters.addresses[1], lambda _: False, error=lambda body: b"violation" in body and 0x2100) as proxy:
        run = clusters.spawn("copy", *COMPARE, "--from", clusters.addresses[0], "--to", proxy, clusters.keyspace)
        run.expect(f"Waiting for the target to build the index {clusters.keyspace}.i")
        clusters.both("DELETE FROM t WHERE k = 2")
        assert EQUAL in run.end().text()


def test_a_schema_that_cannot_be_described_is_not_called_equal(clusters):
    clusters.both(TABLE)
    with faulty(clusters.addresses[0], lambda _: False, error=lambda body: b"CREATE KEYSPACE" in body and 0x2000) as proxy:
        run = clusters.spawn("copy", *COMPARE, "--from", proxy, "--to", clusters.addresses[1], clusters.keyspace)
        output = run.end().text()
    assert f"NOT COMPARED: the schema of {clusters.keyspace}" in output and "no difference" not in output


def test_a_role_needs_no_permission_to_see_builds(spawn, secured, limited, address, session, keyspace):
    for one in (session, secured[1]):
        one.execute(TABLE.replace(" t ", f" {keyspace}.t "))
        one.execute(f"CREATE INDEX i ON {keyspace}.t (a)")
    assert EQUAL in spawn("copy", *COMPARE, "--from", address, *limited("to"), keyspace).end().text()
