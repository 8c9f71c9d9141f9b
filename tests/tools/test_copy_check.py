"""`messina copy --check` against real clusters, and its lists of options and settings against a real node."""

import re
import subprocess
import uuid
from pathlib import Path

import pytest
from cassandra import InvalidRequest
from cassandra.auth import PlainTextAuthProvider
from cassandra.protocol import ConfigurationException, SyntaxException
from conftest import OPTIONS, TIMEOUT
from pairs import BOTH_KINDS

ROOT = Path(__file__).parents[2]
CHECK = ROOT / "cql/tools/transfer/src/migrate/check"
REPLICATION = "replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}"
SASI = "org.apache.cassandra.index.sasi."
FUNCTION = "CREATE FUNCTION {}.{}(a {}) RETURNS NULL ON NULL INPUT RETURNS text LANGUAGE java AS $$ return {}; $$"


class Report(str):
    def subjects(self, level, words=""):
        """What the findings of a level list, if their text has these words."""
        findings = re.findall(rf"^  {level}: (.*)\n((?:    - .*\n)+)", self, re.MULTILINE)
        return [line[6:] for text, lines in findings if words in text for line in lines.splitlines()]


@pytest.fixture
def check(binary, tmp_path):
    def check(source, *arguments, status=0):
        command = [binary, "copy", "--check", "--from", source, *arguments]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=TIMEOUT, check=False)
        assert done.returncode == status, done.stdout + done.stderr
        assert not list(tmp_path.iterdir())
        return Report(done.stdout + done.stderr)

    return check


@pytest.fixture(params=["address", "cassandra"])
def source(request, connect):
    """The address, a session and an empty keyspace, of Messina and of Cassandra."""
    address, keyspace = request.getfixturevalue(request.param), f"check_{uuid.uuid4().hex[:8]}"
    with connect(address) as session:
        session.execute(f"CREATE KEYSPACE {keyspace} WITH {REPLICATION}")
        session.set_keyspace(keyspace)
        yield address, session, keyspace
        session.execute(f"DROP KEYSPACE {keyspace}")


@pytest.fixture(scope="module")
def secured(start, connect):
    """The address of a node that requires a login, and a superuser's session."""
    options = {"authenticator": "PasswordAuthenticator", "authorizer": "CassandraAuthorizer"}
    with start(tombstone_failure_threshold=200000, **options) as cluster:
        address = f"{cluster.nodes[0].address}:{cluster.nodes[0].port}"
        with connect(address, auth_provider=PlainTextAuthProvider("cassandra", "cassandra")) as session:
            yield address, session


def rules(file):
    return [line.split(" ") for line in (CHECK / file).read_text().splitlines() if line and not line.startswith("#")]


def verdict(session, statement):
    try:
        warnings = session.execute(statement).response_future.warnings
    except (InvalidRequest, ConfigurationException, SyntaxException):
        return "refused"
    return "ignored" if any("no effect" in warning for warning in warnings or []) else "kept"


def test_a_plain_schema_has_no_finding(check, source):
    address, session, ks = source
    session.execute("CREATE TABLE t (k int PRIMARY KEY, v text, w int, l frozen<list<int>>, m map<int, int>)")
    session.execute("CREATE INDEX ON t (v) USING 'sai'")
    session.execute("CREATE INDEX ON t (w)")
    session.execute("INSERT INTO t (k, v) VALUES (1, 'secret')")
    report = check(address, ks)
    assert "Schema\n  Nothing was found." in report
    assert f"{ks}.t: 1 row, 10 B (read in full)" in report
    assert "JMX exporters and Java agents" in report.subjects("NOT CHECKED")
    assert "could not be read" not in report
    assert "secret" not in report


def test_tables_that_need_care_are_named(check, source):
    address, session, ks = source
    session.execute('CREATE TABLE "Hits" (k int PRIMARY KEY, n counter)')
    session.execute("CREATE TABLE running_reapers (k int PRIMARY KEY) WITH compression = {'class': 'SnappyCompressor'}")
    session.execute('CREATE TABLE t (k int PRIMARY KEY, "a\x1b[2J" list<int>) WITH gc_grace_seconds = 60')
    session.execute("CREATE TABLE own (k int PRIMARY KEY, v 'org.apache.cassandra.db.marshal.LexicalUUIDType')")
    report = check(address, ks, status=3)
    assert report.subjects("BLOCKED") == report.subjects("NOT CHECKED", "size of these") == [f"{ks}.own"]
    assert "in 3 of 4 tables" in report
    assert report.subjects("ACTION", "counters") == [f'{ks}."Hits"']
    assert len(report.subjects("ACTION", "lists")) == 1
    assert "\x1b" not in report
    assert report.subjects("ACTION", "gc_grace_seconds") == [f"{ks}.t: gc_grace_seconds = 60"]
    assert report.subjects("DIFFERS", "only key") == [f"{ks}.running_reapers"]
    assert f"{ks}.running_reapers: compression.class = SnappyCompressor" in report.subjects("DIFFERS")
    assert f"the keyspace {ks}" in report.subjects("ACTION", "Reaper")
    assert "in 3 of 3 tables" in check(address, ks, "--exclude", f"{ks}.own")


def test_a_sample_stands_in_for_empty_estimates(check, source):
    address, session, ks = source
    session.execute("CREATE TABLE t (k int PRIMARY KEY, v blob)")
    insert = session.prepare("INSERT INTO t (k, v) VALUES (?, ?)")
    for write in [session.execute_async(insert, (key, bytes(10000))) for key in range(400)]:
        write.result()
    report = check(address, ks, "--jobs", "1", "--page-size", "10")
    rows, megabytes = re.search(r"about (\d+) rows, (\S+) MB \(.*a sample of 1\d\d rows", report).groups()
    assert 300 < int(rows) < 500
    assert 3 < float(megabytes) < 6
    assert "to read 1 of 1 table twice" in report


def test_a_target_compiles_functions_and_stays_unchanged(check, address, session, keyspace, target):
    to, theirs = target
    session.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, v text)")
    session.execute(f"CREATE TYPE {keyspace}.place (street text)")
    session.execute(FUNCTION.format(keyspace, "plain", "text", 'a + "\'; --"'))
    session.execute(FUNCTION.format(keyspace, "typed", "place", 'a.getString("street")'))
    assert len(check(address, keyspace).subjects("NOT CHECKED", "Java")) == 2
    before = theirs.execute("SELECT schema_version FROM system.local").one()
    report = check(address, keyspace, "--to", to)
    assert theirs.execute("SELECT schema_version FROM system.local").one() == before
    assert f"{keyspace}.plain" not in report
    assert report.subjects("NOT CHECKED", "user types")[0].startswith(f"{keyspace}.typed(")
    assert "lacks the nodes for datacenter1 = 1" in report.subjects("DIFFERS", "replication")[0]
    theirs.execute(f"CREATE KEYSPACE {keyspace} WITH {REPLICATION}")
    theirs.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, v int)")
    theirs.execute(f"CREATE TYPE {keyspace}.place (street text)")
    report = check(address, keyspace, "--to", to, status=3)
    assert f"{keyspace}.typed" not in report
    assert "differs in the column v" in report.subjects("BLOCKED")[0]
    assert not theirs.execute("SELECT * FROM system_schema.functions").all()


def test_permissions_decide_what_is_checked(check, secured, address):
    source, admin = secured
    for statement in [
        f"CREATE KEYSPACE shop WITH {REPLICATION}",
        "CREATE TABLE shop.cards (k int PRIMARY KEY, v text MASKED WITH DEFAULT)",
        "CREATE TABLE shop.hidden (k int PRIMARY KEY, v text)",
        "CREATE ROLE 'o''neil' WITH LOGIN = true AND PASSWORD = 'pw'",
        "CREATE ROLE team WITH LOGIN = true",
        "GRANT team TO 'o''neil'",
        "GRANT SELECT ON shop.cards TO team",
        "GRANT SELECT ON ALL MBEANS TO team",
    ]:
        admin.execute(statement)
    login = ["--from-username", "o'neil", "--from-password", "pw"]
    report = check(source, *login, status=3)
    assert report.subjects("BLOCKED", "UNMASK") == ["shop.cards"]
    unread = " ".join(report.subjects("NOT CHECKED", "could not be read"))
    assert all(name in unread for name in ["shop.hidden", "the roles", "system_views.settings", "snapshots"])
    assert "Nothing was found" not in report
    admin.execute("GRANT UNMASK ON KEYSPACE shop TO team")
    assert "UNMASK" not in check(source, *login)
    report = check(source, "--from-username", "cassandra", "--from-password", "cassandra", "--to", address)
    assert report.subjects("ACTION", "stored password") == report.subjects("ACTION", "MBeans") == ["team"]
    assert "authenticator = PasswordAuthenticator; the target has AllowAllAuthenticator" in report.subjects("ACTION")
    assert report.subjects("ACTION", "limits") == ["tombstone_failure_threshold = 200000; the target has 100000"]
    assert not any(text in report for text in ["$6$", "hashes", "UNMASK", "could not be read"])


def test_bodies_are_compiled_only_for_a_role_that_may_create_functions(check, secured, address, session, keyspace):
    to, admin = secured
    session.execute(FUNCTION.format(keyspace, "plain", "text", "a"))
    admin.execute(f"CREATE KEYSPACE workshop WITH {REPLICATION}")
    admin.execute("CREATE ROLE checker WITH LOGIN = true AND PASSWORD = 'pw'")
    arguments = [address, keyspace, "--to", to, "--to-username", "checker", "--to-password", "pw"]
    assert check(*arguments).subjects("NOT CHECKED", "may create functions") == [f"{keyspace}.plain(text)"]
    admin.execute("GRANT CREATE ON ALL FUNCTIONS IN KEYSPACE workshop TO checker")
    assert f"{keyspace}.plain" not in check(*arguments)
    admin.execute("DROP KEYSPACE workshop")
    admin.execute("DROP ROLE checker")


def test_masks_are_not_reconciled_over_values(spawn, secured, address, session, keyspace):
    source, admin = secured
    admin.execute(f"CREATE KEYSPACE {keyspace} WITH {REPLICATION}")
    for side in (admin, session):
        side.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, v text MASKED WITH DEFAULT)")
        side.execute(f"INSERT INTO {keyspace}.t (k, v) VALUES (1, 'clear') USING TIMESTAMP 1700000000000000")
    admin.execute("CREATE ROLE copier WITH LOGIN = true AND PASSWORD = 'pw'")
    admin.execute(f"GRANT SELECT ON KEYSPACE {keyspace} TO copier")
    command = ["copy", "--from", source, "--from-username", "copier", "--from-password", "pw", "--to", address, keyspace]
    command += ["--reconcile", "--max-overwrites", "1", "--max-write-delay", "1"]
    assert "on the source and the role lacks UNMASK" in spawn(*command).end(1).text()
    assert session.execute(f"SELECT v FROM {keyspace}.t").one().v == "clear"
    admin.execute(f"GRANT UNMASK ON KEYSPACE {keyspace} TO copier")
    assert "1 row equal" in spawn(*command).end().text()
    admin.execute(f"DROP KEYSPACE {keyspace}")


@pytest.fixture
def limited(secured, keyspace):
    """The flags of a side whose role lacks UNMASK. The role has the name of the keyspace."""
    address, admin = secured
    admin.execute(f"CREATE KEYSPACE {keyspace} WITH {REPLICATION}")
    admin.execute(f"CREATE ROLE {keyspace} WITH LOGIN = true AND PASSWORD = 'pw'")
    for permission in ("SELECT", "MODIFY"):
        admin.execute(f"GRANT {permission} ON KEYSPACE {keyspace} TO {keyspace}")
    yield lambda side: [f"--{side}", address, f"--{side}-username", keyspace, f"--{side}-password", "pw"]
    admin.execute(f"DROP KEYSPACE {keyspace}")
    admin.execute(f"DROP ROLE {keyspace}")


def test_masks_are_copied_with_a_warning_and_not_followed(spawn, secured, limited, address, session, keyspace):
    secured[1].execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, v text MASKED WITH DEFAULT) WITH cdc = true")
    secured[1].execute(f"INSERT INTO {keyspace}.t (k, v) VALUES (1, 'clear')")
    command = ["copy", *limited("from"), "--to", address, "--jobs", "1", keyspace]
    lacks = "on the source and the role lacks UNMASK"
    assert lacks in spawn(*command, "--follow", "--until-caught-up", "--state", "follow.json").end(1).text()
    for flags in ([], ["--only", "compare"]):
        assert lacks in spawn(*command, *flags).end().text()
    assert lacks not in spawn(*command, "--allow-masked").end().text()
    assert session.execute(f"SELECT v FROM {keyspace}.t").one().v == "****"


@BOTH_KINDS
def test_masks_hold_up_a_standby_until_the_grant(spawn, secured, limited, address, session, keyspace, options):
    admin = secured[1]
    admin.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, v text) WITH {options}")
    run = spawn("copy", "--follow", *limited("from"), "--to", address, "--jobs", "1", keyspace)
    run.expect("copied 0 rows")
    admin.execute(f"ALTER TABLE {keyspace}.t ALTER v MASKED WITH DEFAULT")
    admin.execute(f"INSERT INTO {keyspace}.t (k, v) VALUES (1, 'clear')")

    def values():
        return [row.v for row in session.execute(f"SELECT v FROM {keyspace}.t")]

    run.until(lambda: "lacks UNMASK" in run.text() or values())
    admin.execute(f"GRANT UNMASK ON KEYSPACE {keyspace} TO {keyspace}")
    run.until(values)
    assert values() == ["clear"]


def test_masks_on_the_target_do_not_double_a_list(spawn, secured, limited, address, session, keyspace):
    for side in (session, secured[1]):
        side.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, v list<int> MASKED WITH mask_null())")
        side.execute(f"INSERT INTO {keyspace}.t (k, v) VALUES (1, [1]) USING TIMESTAMP 5")
    run = spawn("copy", "--only", "rows", "--from", address, *limited("to"), "--jobs", "1", keyspace)
    run.process.wait(TIMEOUT)
    assert secured[1].execute(f"SELECT v FROM {keyspace}.t").one().v == [1]
    assert "on the target and the role lacks UNMASK" in run.end(1).text()


def test_a_mask_beside_a_list_does_not_fail_the_copy(spawn, secured, limited, address, session, keyspace):
    for side in (session, secured[1]):
        side.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, l list<int>, v text MASKED WITH DEFAULT)")
    session.execute(f"INSERT INTO {keyspace}.t (k, l, v) VALUES (1, [1], 'clear') USING TIMESTAMP 5")
    spawn("copy", "--only", "rows", "--from", address, *limited("to"), "--jobs", "1", keyspace).end()
    assert tuple(secured[1].execute(f"SELECT l, v FROM {keyspace}.t").one()) == ([1], "clear")


def test_every_node_is_asked_or_named(check, start, connect):
    with start(2) as cluster:
        first, second = (f"{node.address}:{node.port}" for node in cluster.nodes)
        with connect(second) as session:
            session.execute(f"CREATE KEYSPACE shop WITH {REPLICATION}")
            session.execute("CREATE TABLE shop.t (k int PRIMARY KEY, v int)")
            session.execute("UPDATE system.config SET value = 'false' WHERE name = 'auto_snapshot'")
        cluster.nodes[1].nodetool("snapshot", "-t", "medusa-monday", "shop")
        report = check(first)
        assert "auto_snapshot = false; Messina's default is true" in report.subjects("DIFFERS")
        assert report.subjects("ACTION", "Medusa") == ["the snapshot medusa-monday"]
        cluster.nodes[1].stop()
        assert check(first, "--exclude", "shop.t").subjects("NOT CHECKED", "are down") == [cluster.nodes[1].address]


def test_flags_that_would_do_nothing_are_refused(check, address):
    for flags in [["--follow"], ["--reconcile"], ["--only", "rows"], ["--state", "x"], ["--max-overwrites", "1"]]:
        assert "cannot be used with" in check(address, *flags, status=2)
    assert "--to-ssl needs --to" in check(address, "--to-ssl", status=1)
    assert "same cluster" in check(address, "--to", address, status=1)


@pytest.mark.parametrize("source", ["cassandra"], indirect=True)
def test_what_only_cassandra_has_is_what_the_copy_refuses(check, binary, source, target, tmp_path):
    address, session, ks = source
    session.execute("CREATE TABLE old (k int, c int, v int, PRIMARY KEY (k, c)) WITH COMPACT STORAGE")
    session.execute("CREATE TABLE n (k int PRIMARY KEY, v counter) WITH cdc = true")
    session.execute(FUNCTION.format(ks, "f", "text", 'new java.util.Random().nextInt() + a'))
    session.execute("CREATE AGGREGATE g() SFUNC f STYPE text INITCOND ''")
    report = check(address, ks, "--to", target[0], status=3)
    assert {subject.split(":")[0] for subject in report.subjects("BLOCKED")} == {f"{ks}.n", f"{ks}.f(text)", f"{ks}.g"}
    assert report.subjects("ACTION", "COMPACT STORAGE") == [f"{ks}.old"]
    assert not report.subjects("NOT CHECKED", "does not show these settings")
    command = [binary, "copy", "--from", address, "--to", target[0], "--only", "schema", ks]
    copied = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    for part in ["option cdc = true of the table n", "function f", "aggregate g", "table old: it has COMPACT STORAGE"]:
        assert f"REFUSED the {part}" in copied.stdout
    target[1].execute(f"CREATE TABLE {ks}.old (k int, c int, v int, PRIMARY KEY (k, c))")
    copied = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, timeout=TIMEOUT, check=False)
    assert "REFUSED the function f" in copied.stdout and "table old" not in copied.stdout
    assert "--to is another database" in check(target[0], ks, "--to", address, status=1)


def index_statement(table, key, value, kind):
    name, options = SASI + "SASIIndex" if kind == "SASI" else "sai", {key: value}
    if key == "class_name":
        name, options = value, {}
    elif key == "analyzer_class":
        options = {key: f"{SASI}analyzer.{value}"}
    elif key.endswith(("stemming", "stop_words")) and value != "false":
        options = {key: "true", "analyzed": "true", "tokenization_locale": value}
    return f"CREATE CUSTOM INDEX i ON {table} ({'e' if kind == 'vector' else 'v'}) USING '{name}' WITH OPTIONS = {options}"


def test_the_list_of_options_agrees_with_a_node(session, keyspace):
    table, wrong = f"{keyspace}.t", []
    session.execute(f"CREATE TABLE {table} (k int PRIMARY KEY, v text, e vector<float, 2>)")
    classes = {"compaction": {"class": "SizeTieredCompactionStrategy"}, "compression": {"class": "LZ4Compressor"}}
    for name, expected, values, *kind in rules("options.txt"):
        option, _, key = name.partition(".")
        for value in (value.split("=")[-1] for value in values.split(",")):
            if option == "index":
                session.execute(f"DROP INDEX IF EXISTS {keyspace}.i")
                statement = index_statement(table, key, value, "".join(kind))
            elif option == "transactional_mode":
                statement = f"CREATE TABLE {table}_{value} (k int PRIMARY KEY) WITH {option} = '{value}'"
            else:
                entries = {"class": kind[0]} if kind else classes.get(option, {})
                statement = f"ALTER TABLE {table} WITH {option} = {entries | {key: value} if key else repr(value)}"
            if (found := verdict(session, statement)) != ("kept" if expected == "deadline" else expected):
                wrong.append(f"{found}: {statement}")
    assert not wrong, "\n".join(wrong)


def test_the_list_of_settings_agrees_with_a_node(session):
    config = {row.name: row for row in session.execute("SELECT * FROM system.config")}
    # The reference is generated from the node's options, and has the defaults that the tests override.
    reference = (ROOT / "docs/reference/options.md").read_text()
    for kind, name, known, *rest in rules("settings.txt"):
        if kind in ("same", "limit"):
            assert re.search(rf"### `{name}`\n[^#]*Default: `{known}`", reference), name
            assert name in OPTIONS or config[name].value.strip('"') == known, name
        elif kind == "class" and name in config:
            assert config[name].type.split("|") == known.split(",")
        elif kind == "network":
            assert rest[0] in config[name].type + config[name].value
        elif kind == "feature" and rest[0] != "-":
            assert rest[0] in config
        else:
            assert name not in config


def test_a_node_refuses_what_the_check_says_it_lacks(secured, session, keyspace):
    session.execute(f"CREATE TABLE {keyspace}.t (k int PRIMARY KEY, v int)")
    for statement in [
        f"CREATE TRIGGER g ON {keyspace}.t USING 'Audit'",
        f"CREATE TABLE {keyspace}.n (k int PRIMARY KEY, v counter) WITH cdc = true",
        f"CREATE MATERIALIZED VIEW {keyspace}.v AS SELECT * FROM {keyspace}.t WHERE k IS NOT NULL AND v > 1 PRIMARY KEY (v, k)",
        "CREATE KEYSPACE witness WITH replication = {'class': 'SimpleStrategy', 'replication_factor': '3/1'}",
        FUNCTION.format(keyspace, "f", "text", "a").replace("java", "lua"),
    ]:
        assert verdict(session, statement) == "refused", statement
    with pytest.raises(InvalidRequest, match="Java source compilation failed"):
        session.prepare("EXPLAIN " + FUNCTION.format("system", "f", "text", 'new java.io.File(a) + ""'))
    limits = {name: int(value) for name, value in re.findall(r"(\w+)_MAX: \w+ = (\w+);", (CHECK / "roles.rs").read_text())}
    assert f"| Roles | {limits['ROLES']:,};" in (ROOT / "docs/guide/limits.md").read_text()
    clauses = {}
    for more, expected in enumerate(["kept", "refused"]):
        clauses[f"HASHED PASSWORD = '$2a${limits['BCRYPT_COST'] + more}${'.' * 53}'"] = expected
        clauses[f"HASHED PASSWORD = '$6$rounds={limits['SHA_ROUNDS'] + more}$salt${'.' * 86}'"] = expected
    for number, (clause, expected) in enumerate(clauses.items()):
        assert verdict(secured[1], f"CREATE ROLE r{number} WITH {clause}") == expected, clause
