"""`messina schema import`, `plan` and `apply` against a running cluster."""

import re
import subprocess
import time
import uuid
from contextlib import contextmanager
from itertools import islice
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[2]
DATA = ROOT / "schema-dsl/testdata"
TIMEOUT = 300
NO_CHANGES = "-- No changes: the cluster matches the files.\n"

# As applications write it by hand. KS stands for the keyspace.
PORTABLE = [
    "CREATE KEYSPACE KS WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1} AND durable_writes = false",
    "CREATE TYPE KS.point (x double, y double)",
    'CREATE TYPE KS."Place" (at frozen<point>, names list<text>, tags frozen<set<text>>, more map<text, frozen<list<int>>>)',
    """CREATE TABLE KS.events (tenant varchar, day date, at timeuuid, "Seq" int, owner text STATIC, spot point,
        place frozen<"Place">, pair tuple<int, list<text>>, nested frozen<map<text, list<int>>>, attrs map<text, text>,
        labels set<text>, span duration, "order" varint, body text, size bigint, embedding vector<float, 4>, gone int,
        PRIMARY KEY ((tenant, day), at, "Seq")) WITH CLUSTERING ORDER BY (at DESC, "Seq" ASC)
        AND comment = 'It''s "quoted"; \n  and has two lines' AND default_time_to_live = 86401 AND gc_grace_seconds = 3600
        AND compaction = {'class': 'TimeWindowCompactionStrategy', 'compaction_window_size': 1, 'compaction_window_unit': 'HOURS'}
        AND compression = {'class': 'ZstdCompressor', 'chunk_length_in_kb': 64} AND bloom_filter_fp_chance = 0.0001
        AND caching = {'keys': 'ALL', 'rows_per_partition': 10} AND speculative_retry = 'MAX(50ms,99.9PERCENTILE)'
        AND memtable_flush_period_in_ms = 60500 AND read_repair = 'NONE' AND incremental_backups = false""",
    "ALTER TABLE KS.events DROP gone",
    "CREATE INDEX ON KS.events (labels)",
    "CREATE INDEX ON KS.events (keys(attrs))",
    "CREATE INDEX ON KS.events (full(nested))",
    "CREATE INDEX ON KS.events (day)",
    "CREATE CUSTOM INDEX ON KS.events (entries(attrs)) USING 'StorageAttachedIndex'",
    "CREATE INDEX ON KS.events (body) USING 'sai' WITH OPTIONS = {'normalize': 'true'}",
    "CREATE CUSTOM INDEX ON KS.events (size) USING 'org.apache.cassandra.index.sasi.SASIIndex' WITH OPTIONS = {'mode': 'SPARSE'}",
    """CREATE TABLE KS.counts (page text PRIMARY KEY, n counter) WITH compression = {'enabled': false}
        AND compaction = {'class': 'LeveledCompactionStrategy'} AND comment = 'Page views.'""",
    """CREATE TABLE KS.people (id int, at int, name text MASKED WITH mask_outer(1, null, '#'), born date MASKED WITH DEFAULT,
        pay double MASKED WITH mask_replace(-1.5), seen timestamp MASKED WITH mask_replace('2020-01-01'), city text,
        PRIMARY KEY (id, at)) WITH CLUSTERING ORDER BY (at DESC) AND compaction = {'class': 'UnifiedCompactionStrategy'}""",
    """CREATE MATERIALIZED VIEW KS.by_city AS SELECT city, id, at, name FROM KS.people
        WHERE id IS NOT NULL AND at >= 5 AND at < 10 AND city IS NOT NULL PRIMARY KEY (city, at, id) WITH gc_grace_seconds = 60""",
    "CREATE MATERIALIZED VIEW KS.by_at AS SELECT * FROM KS.people WHERE at IS NOT NULL AND id IN (1, 2) PRIMARY KEY (at, id)",
]
EXTENSIONS = [
    "CREATE KEYSPACE KS WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1} AND tablets = {'initial': 2}",
    """CREATE TABLE KS.t (p int, c int, v int, PRIMARY KEY (p, c)) WITH tablets = {'min_tablet_count': 4}
        AND tombstone_gc = {'mode': 'repair'} AND per_partition_rate_limit = {'max_writes_per_second': 9}
        AND large_data_guardrails_enabled = true""",
    "CREATE INDEX ON KS.t ((p), v)",
    """CREATE MATERIALIZED VIEW KS.by_v AS SELECT v, p, c FROM KS.t WHERE v IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL
        PRIMARY KEY (v, p, c) WITH synchronous_updates = false""",
]
KEYSPACE = "CREATE KEYSPACE KS WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1} AND "


class Project:
    """A schema file for a keyspace of its own, and the commands on it."""

    def __init__(self, program, address, session, folder):
        self.program, self.address, self.session = program, address, session
        self.keyspace = f"schema_{uuid.uuid4().hex[:8]}"
        self.file = folder / "schema.tables"

    def write(self, text):
        self.file.write_text(text.replace("KS", self.keyspace))

    def use(self, case, version):
        self.write(
            re.sub(
                rf"\b{case}\b",
                "KS",
                (DATA / f"plan/{case}/{version}.tables").read_text(),
            )
        )

    def start(self, *arguments):
        command = [
            self.program,
            "schema",
            *arguments,
            "--host",
            self.address,
            "--request-timeout",
            str(TIMEOUT),
        ]
        return subprocess.Popen(
            command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
        )

    @staticmethod
    def finish(process, status=0):
        out, problems = process.communicate(timeout=TIMEOUT)
        assert process.returncode == status, out + problems
        return out + problems if status else out

    def run(self, *arguments, status=0):
        return self.finish(self.start(*arguments, self.file), status)

    def cql(self, statement):
        return list(self.session.execute(statement.replace("KS", self.keyspace)))

    def describe(self):
        return [row.create_statement for row in self.cql("DESCRIBE KEYSPACE KS")]

    def round_trip(self, statements):
        for statement in statements:
            self.cql(statement)
        before = self.describe()
        self.file.write_text(
            self.finish(self.start("import", "--keyspace", self.keyspace))
        )
        assert self.run("plan", "--check") == NO_CHANGES
        self.cql("DROP KEYSPACE KS")
        self.run("apply")
        assert self.describe() == before


@pytest.fixture
def project(request, binary, connect, tmp_path):
    address = request.getfixturevalue(getattr(request, "param", "address"))
    with connect(address) as session:
        project = Project(binary, address, session, tmp_path)
        yield project
        project.cql("DROP KEYSPACE IF EXISTS KS")


both = pytest.mark.parametrize(
    "project", ["address", "cassandra"], indirect=True, ids=["messina", "cassandra"]
)


@both
def test_an_imported_keyspace_is_created_again_as_it_was(project):
    project.round_trip(PORTABLE)
    text = project.file.read_text()
    assert "/// Page views." in text
    assert "min_index_interval" not in text


@pytest.mark.parametrize(
    "option", ["consistency = 'global'", "tablets = {'enabled': false}"]
)
def test_keyspace_options_are_imported(project, option):
    project.round_trip([KEYSPACE + option])


def test_names_that_collide_in_rust_are_planned_and_applied(project):
    tables = [
        'CREATE TABLE KS."myTable" ("userId" int PRIMARY KEY, user_id int)',
        "CREATE TABLE KS.my_table (k int PRIMARY KEY)",
    ]
    project.round_trip([KEYSPACE + "durable_writes = true", *tables])


def test_extensions_are_imported_and_return_to_their_defaults(project):
    project.round_trip(EXTENSIONS)
    project.write(
        re.sub(
            r"(?s)options \{ sync.*?\}|options \{\n.*?\n    \}|tablets += .*?\}",
            "",
            project.file.read_text(),
        )
    )
    project.run("apply")
    assert not re.search(
        "initial|tablet_count|tombstone_gc|rate_limit|guardrails|synchronous",
        "".join(project.describe()),
    )


@both
def test_safe_changes_keep_rows_and_are_made_once(project):
    project.use("safe", "old")
    project.run("apply")
    project.cql("INSERT INTO KS.users (id, at, email) VALUES (1, 2, 'a@example.com')")
    project.use("safe", "new")
    before = project.describe()
    plan = project.run("plan")
    assert project.run("plan", "--check", status=1) == plan
    assert project.describe() == before
    assert project.run("apply").split("\n\n")[:-1] == plan.split("\n\n")[:-1]
    assert project.run("apply") == NO_CHANGES
    assert [
        row.at for row in project.cql("SELECT at, score FROM KS.users WHERE id = 1")
    ] == [2]


@both
def test_destructive_changes_need_the_flag(project):
    project.use("destructive", "old")
    project.run("apply")
    project.cql(
        "INSERT INTO KS.users (id, att, nme, home) VALUES (1, 2, 'Ann', {stret: 'High'})"
    )
    project.use("destructive", "new")
    before = project.describe()
    refusal = project.run("apply", status=1)
    assert "LOSES DATA: all values of nme" in refusal
    assert "--allow-destructive" in refusal
    assert project.describe() == before
    project.run("apply", "--allow-destructive")
    [row] = project.cql("SELECT * FROM KS.users WHERE id = 1")
    assert (row.at, row.name, row.home[0]) == (2, None, "High")
    assert project.run("plan") == NO_CHANGES

    project.write(
        project.file.read_text().replace("retired   fax    text", "column fax int?")
    )
    assert "Cannot re-add previously dropped column 'fax'" in project.run("plan", status=1)


def test_impossible_changes_stop_everything(project):
    project.use("impossible", "old")
    project.run("apply")
    project.use("impossible", "new")
    before = project.describe()
    assert "IMPOSSIBLE: the primary key" in project.run(
        "apply", "--allow-destructive", status=1
    )
    assert project.describe() == before


@both
def test_runs_may_overlap(project):
    for version in ["old", "new"]:
        project.use("destructive", version)
        runs = [
            project.start("apply", "--allow-destructive", project.file)
            for _ in range(3)
        ]
        for run in runs:
            project.finish(run)
        assert project.run("plan") == NO_CHANGES


@both
def test_a_killed_run_is_continued(project):
    project.use("destructive", "old")
    project.run("apply")
    project.use("destructive", "new")
    for count in [2, 5, 5]:
        with project.start("apply", "--allow-destructive", project.file) as run:
            # Each statement is printed once it has been executed.
            list(islice((line for line in run.stdout if line.endswith(";\n")), count))
            run.kill()
    project.run("apply", "--allow-destructive")
    assert project.run("plan") == NO_CHANGES


def declare(project, text):
    project.write("keyspace KS { replication = 1 }\n" + text.replace("; ", "\n"))


ORDERS = """table KS.orders {; partition customer int; clustering day date; column status text?; }
view KS.by_status of orders {; partition status; clustering day; clustering customer; where "day >= '%s'"; }"""


@both
def test_a_view_is_not_dropped_for_one_that_cannot_be_created(project):
    declare(project, ORDERS % "2026-01-01")
    project.run("apply")
    before = project.describe()
    declare(project, ORDERS % "2026-06-31")
    assert "schema.tables:11:15" in project.run("plan", status=1)
    assert "error[S0702]" in project.run("apply", "--allow-destructive", status=1)
    assert project.describe() == before


def test_a_unique_index_comes_after_the_option_that_forbids_it(project):
    table = "table KS.t {; options { transactional_mode = full%s }; partition id int; column email text?; %s}"
    declare(project, table % (", default_ttl = 30d", ""))
    project.run("apply")
    declare(project, table % ("", "index by_email on email unique; "))
    project.run("apply")
    assert project.run("plan") == NO_CHANGES


def test_a_shorter_ttl_of_changes_needs_the_flag_and_is_breaking(project, schema_dsl):
    table = "table KS.t {; options { cdc = { enabled = true, ttl = %d } }; partition p int; }"
    declare(project, table % 604800)
    project.run("apply")
    old = project.file.rename(project.file.with_name("old.tables"))
    declare(project, table % 7)
    assert "LOSES DATA: captured changes expire after 7 seconds" in project.run("apply", status=1)
    command = [schema_dsl, "breaking", "--against", old, project.file]
    compared = subprocess.run(command, capture_output=True, text=True, check=False)
    assert (compared.returncode, "error[B212]" in compared.stderr) == (1, True)


@contextmanager
def own_project(start, connect, binary, folder, nodes=1, **options):
    with start(nodes, **options) as cluster:
        address = f"{cluster.nodes[0].address}:{cluster.nodes[0].port}"
        with connect(address) as session:
            yield cluster, Project(binary, address, session, folder)


def test_what_only_the_cluster_refuses_leaves_the_schema_as_it_was(start, connect, binary, tmp_path):
    with own_project(start, connect, binary, tmp_path, minimum_replication_factor_fail_threshold=2) as (_, project):
        declare(project, ORDERS % "2026-01-01")
        project.write(project.file.read_text().replace("replication = 1", "replication = 2"))
        project.run("apply")
        before = project.describe()
        # The view is dropped before the guardrail refuses the lower factor.
        declare(project, ORDERS % "2026-06-30")
        failure = project.run("apply", "--allow-destructive", status=2)
        assert f"in: ALTER KEYSPACE {project.keyspace} WITH replication" in failure
        assert project.describe() == before


def test_rows_that_violate_a_new_unique_index_are_named(project):
    table = "table KS.t {; options { transactional_mode = full }; partition id int; column v int?; %s}"
    declare(project, table % "")
    project.run("apply")
    for key in [1, 2]:
        project.cql(f"INSERT INTO KS.t (id, v) VALUES ({key}, 7)")
    declare(project, table % "index by_v on v unique; ")
    first = project.start("apply", project.file)
    output, problems = first.communicate(timeout=TIMEOUT)
    assert f"the build of {project.keyspace}.by_v has stopped" in problems
    assert first.returncode == 2 and "matches" not in output
    for command in ["apply", "plan"]:
        again = project.start(command, project.file)
        assert "has stopped" in again.communicate(timeout=TIMEOUT)[1]
        assert again.returncode == 0


def test_a_unique_index_stays_until_its_successor_is_built(project):
    table = "table KS.t {; options { transactional_mode = full }; partition id int; column v text?; index %s; }"
    declare(project, table % "exact on v unique")
    project.run("apply")
    for key, value in enumerate(["ann", "ANN"]):
        project.cql(f"INSERT INTO KS.t (id, v) VALUES ({key}, '{value}')")
    declare(project, table % "folded on v unique { case_sensitive = false }")
    assert "cannot be one schema change" in project.run("plan")
    # The second run finds the new index in the schema, and must still keep the old one.
    for _ in range(2):
        assert f"{project.keyspace}.folded has stopped" in project.run("apply", "--allow-destructive", status=2)
        assert "INDEX exact" in "".join(project.describe())
    project.cql("DELETE FROM KS.t WHERE id = 1")
    deadline = time.monotonic() + TIMEOUT
    while not project.cql("SELECT * FROM system.\"IndexInfo\" WHERE table_name = 'KS' AND index_name = 'folded'"):
        assert time.monotonic() < deadline
        time.sleep(0.1)
    project.run("apply", "--allow-destructive")
    assert "INDEX exact" not in "".join(project.describe())
    declare(project, table % "exact on v unique")
    project.run("apply", "--allow-destructive")
    assert project.run("plan") == NO_CHANGES


def test_a_table_is_converted_made_unique_and_renamed_in_two_runs(start, connect, binary, tmp_path):
    with own_project(start, connect, binary, tmp_path, nodes=3) as (cluster, project):
        keyspace = "keyspace KS { replication = 3 }\n"
        project.write(keyspace + "table KS.users {\npartition id int\ncolumn mail text?\n}")
        project.run("apply")
        project.cql("INSERT INTO KS.users (id, mail) VALUES (1, 'a@example.com')")
        project.write(
            keyspace + "table KS.people @renamed_from(users) {\noptions { transactional_mode = full }\n"
            "partition id int\ncolumn email text? @renamed_from(mail)\nindex by_email on email unique\n}"
        )
        assert "cannot be one schema change" in project.run("plan")
        cluster.nodes[2].stop()
        waiting = project.run("apply", "--allow-destructive", "--wait", "1", status=1)
        assert f"goes on with the conversion of {project.keyspace}.users" in waiting
        assert [row.mail for row in project.cql("SELECT mail FROM KS.users")] == ["a@example.com"]
        cluster.start()
        project.run("apply", "--allow-destructive")
        assert [row.id for row in project.cql("SELECT id FROM KS.people WHERE email = 'a@example.com'")] == [1]
        assert project.run("apply") == NO_CHANGES


def test_a_change_of_replication_is_followed_to_its_end(start, connect, binary, tmp_path):
    with own_project(start, connect, binary, tmp_path, nodes=2) as (_, project):
        declare(project, "table KS.t {; partition id int; }")
        project.run("apply")
        project.write(project.file.read_text().replace("replication = 1", "replication = 2"))
        run = project.start("apply", project.file)
        assert f"the change of replication of {project.keyspace}: done" in run.communicate(timeout=TIMEOUT)[1]
        assert project.run("plan") == NO_CHANGES


@both
def test_a_keyspace_can_have_capitals(project):
    name = f'"{project.keyspace.upper()}"'
    project.write(
        f"keyspace {name} {{ replication = 1 }}\ntable {name}.select {{\npartition from int\n}}"
    )
    project.run("apply")
    assert f"table {name}.select" in project.finish(
        project.start("import", "-k", name.strip('"'))
    )
    project.cql(f"DROP KEYSPACE {name}")


@pytest.mark.parametrize(
    "replication, options",
    [
        ("1", "compaction = { enabled = false }"),
        ("1", "caching = { unknown = 1 }"),
        ('{ class = "SimpleStrategy", replication_factor = many }', "gc_grace = 1d"),
    ],
)
def test_values_that_a_release_compiled_pass_the_check_and_are_not_applied(project, schema_dsl, replication, options):
    project.write(
        f"keyspace KS {{ replication = {replication} }}\n"
        f"table KS.t {{\noptions {{ {options} }}\npartition id int\n}}"
    )
    checked = subprocess.run([schema_dsl, "check", project.file], capture_output=True, text=True, check=True)
    assert "warning[S0221]" in checked.stderr
    assert "error[S0221]" in project.run("apply", status=1)
    assert project.cql("SELECT * FROM system_schema.keyspaces WHERE keyspace_name = 'KS'") == []


def test_schema_dsl_names_the_command_that_reaches_a_cluster(project, schema_dsl):
    project.write("keyspace KS { replication = 1 }")
    planned = subprocess.run([schema_dsl, "plan", project.file], capture_output=True, text=True, check=False)
    assert (planned.returncode, "`messina schema`" in planned.stderr) == (2, True)


def test_errors_in_the_files_change_nothing(project):
    project.write(
        "keyspace KS { replication = 1 }\ntable KS.t {\npartition id int\nindex i on missing\n}"
    )
    assert "S0601" in project.run("apply", status=1)
    assert (
        project.cql("SELECT * FROM system_schema.keyspaces WHERE keyspace_name = 'KS'")
        == []
    )
    assert "--host is for a cluster" in project.run("import", status=2)


def test_other_keyspaces_are_left_alone(project, keyspace):
    project.cql(f"CREATE TABLE {keyspace}.kept (id int PRIMARY KEY)")
    project.write("keyspace KS { replication = 1 }")
    assert keyspace not in project.run("apply", "--allow-destructive")
    assert project.cql(f"SELECT * FROM {keyspace}.kept") == []
    everything = project.finish(project.start("import"))
    assert f"table {keyspace}.kept" in everything
    assert "keyspace system" not in everything
    assert keyspace in project.finish(
        project.start("import", "-k", "missing"), status=1
    )
