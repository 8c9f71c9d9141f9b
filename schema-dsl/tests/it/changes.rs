//! Edits of files that need the server's rules: their order, their refusals, their risks, renames and conversions.

#![expect(clippy::unwrap_used, reason = "tests")]

use rstest::rstest;
use schema_dsl::breaking::{self, Category};
use schema_dsl::diagnostic::{has_errors, render};
use schema_dsl::options::OPTIONS;
use schema_dsl::plan::{self, Live, Plan, Product, Risk, Server, Step, Task};
use schema_dsl::{Sources, compile};

use crate::cluster::{Cluster, model, shown};

/// Declarations with their keyspace. A semicolon stands for a line break.
fn files(text: &str) -> String {
    format!(
        "keyspace k {{ replication = 1 }}\n{}\n",
        text.replace("; ", "\n")
    )
}

fn cluster(text: &str) -> Cluster {
    Cluster::created(&files(text)).unwrap()
}

/// The first line of each statement.
fn heads(plan: &Plan) -> Vec<&str> {
    plan.steps
        .iter()
        .map(|step| step.statement.lines().next().unwrap())
        .collect()
}

fn codes(old: &str, new: &str) -> Vec<&'static str> {
    let found = breaking::compare(&model(&files(old)), &model(&files(new)), Category::Wire);
    found.iter().map(|one| one.code.id).collect()
}

const ORDERS: &str = "table k.orders {; partition customer int; clustering day date; column status text?; }
view k.by_status of orders {; partition status; clustering day; clustering customer; where \"day >= '2026-01-01'\"; }";

#[rstest]
#[case::a_date_in_a_view("2026-01-01", "2026-06-31", "11:15")]
#[case::a_constraint("status text?", "status text? @check(\"LENGTH() > 'x'\")", "5:")]
#[case::a_mask("day date", "day date @mask_replace(\"never\")", "4:")]
#[case::an_option(
    "partition customer int",
    "partition customer int; options { memtable = trie }",
    "4:11"
)]
#[case::a_sub_option(
    "partition customer int",
    "partition customer int; options { compaction = { class = LeveledCompactionStrategy, fanout = 3 } }",
    "4:"
)]
#[case::a_body(
    "table k.orders",
    "function k.f(a int) returns int { body = $$return b;$$ }\ntable k.orders",
    "2:"
)]
fn what_the_server_would_refuse_is_an_error_at_its_place(
    #[case] from: &str,
    #[case] to: &str,
    #[case] place: &str,
) {
    let new = files(&ORDERS.replace(from, to));
    let plan = cluster(ORDERS).plan(&new);
    let text = shown(&plan, &new);
    assert!(
        !plan.is_possible() && text.matches("error[S0702]").count() == 1,
        "{text}"
    );
    assert!(text.contains(&format!("--> a.tables:{place}")), "{text}");
    // The message is the one that the statement itself gets.
    let error = Cluster::created(&new).err().unwrap();
    assert!(
        error.starts_with(&plan.refusals[0].message),
        "{error}\n{text}"
    );
}

#[test]
fn a_refused_table_is_one_error_whatever_depends_on_it() {
    let new = files(&ORDERS.replace(
        "status text?",
        "status text? @comment(\"x\"); options { memtable = trie }; index i on status",
    ));
    let plan = cluster("").plan(&new);
    assert_eq!(plan.refusals.len(), 1, "{}", shown(&plan, &new));
}

#[test]
fn tables_can_have_small_ids() {
    let table = |n: u8| {
        format!(
            "table k.t{n} {{; id 00000000-0000-0000-0000-00000000000{n}; options {{ cdc = true }}; partition p int; }}; "
        )
    };
    cluster("").reach(&files(&String::from_iter((1..10).map(table))));
}

#[test]
fn a_dropped_column_comes_back_only_as_the_server_allows() {
    let table =
        |column: &str| format!("table k.t {{; partition p int; clustering c int; {column}\n}}");
    let mut cluster = cluster(&table("static v text?"));
    cluster.reach(&files(&table("")));
    assert!(!cluster.plan(&files(&table("column v text?"))).is_possible());
    assert!(!cluster.plan(&files(&table("static v int?"))).is_possible());
    cluster.reach(&files(&table("static v blob?")));
}

#[rstest]
#[case::a_unique_index_after_the_ttl_has_gone(
    "table k.t {; options { transactional_mode = full, default_ttl = 30d }; partition p int; column v int?; }",
    "table k.t {; options { transactional_mode = full }; partition p int; column v int?; index i on v unique; }",
    &["ALTER TABLE k.t WITH default_time_to_live = 0", "CREATE UNIQUE INDEX IF NOT EXISTS i ON k.t (v)"]
)]
#[case::a_ttl_after_the_unique_index_has_gone(
    "table k.t {; options { transactional_mode = full }; partition p int; column v int?; index i on v unique; }",
    "table k.t {; options { transactional_mode = full, default_ttl = 1s }; partition p int; column v int?; }",
    &["DROP INDEX IF EXISTS k.i", "ALTER TABLE k.t WITH default_time_to_live = 1"]
)]
#[case::a_new_index_after_the_drop_that_it_would_forbid(
    "table k.t {; options { transactional_mode = full }; partition p int; clustering c int; column v int?; }",
    "table k.t {; options { transactional_mode = full }; partition p int; clustering c int; index i on c unique; }",
    &["ALTER TABLE k.t DROP v", "CREATE UNIQUE INDEX IF NOT EXISTS i ON k.t (c)"]
)]
#[case::only_the_index_in_the_way_is_rebuilt(
    "table k.t {; options { transactional_mode = full }; partition p int; clustering c int; column v int?; column w int?; index i on c unique; index j on w; }",
    "table k.t {; options { transactional_mode = full }; partition p int; clustering c int; column w int?; index i on c unique; index j on w; }",
    &["DROP INDEX IF EXISTS k.i", "ALTER TABLE k.t DROP v", "CREATE UNIQUE INDEX IF NOT EXISTS i ON k.t (c)"]
)]
#[case::another_spelling_is_no_change(
    "table k.t {; partition p int; column v timestamp? @mask_replace(\"2020-01-01\"); }",
    "table k.t {; partition p int; column v timestamp? @mask_replace(\"2020-01-01 00:00:00\"); }",
    &[]
)]
fn the_server_s_rules_order_the_steps(
    #[case] old: &str,
    #[case] new: &str,
    #[case] expected: &[&str],
) {
    let plan = cluster(old).reach(&files(new));
    assert_eq!(heads(&plan), expected);
    assert_eq!(plan.caveat(), None);
}

const CDC: &str = "cdc = { enabled = true, ttl = 600, preimage = full, postimage = true }";

/// Each is a safe value, a harmful one, and whether going there loses data.
const RISKS: [(&str, &str, bool); 21] = [
    ("", "allow_auto_snapshot = false", false),
    ("cdc = true", "", false),
    (
        CDC,
        "cdc = { enabled = true, ttl = 7, preimage = full, postimage = true }",
        true,
    ),
    ("cdc = { enabled = true, ttl = 0 }", "cdc = true", true),
    (
        CDC,
        "cdc = { enabled = true, ttl = 600, preimage = true, postimage = true }",
        false,
    ),
    (
        CDC,
        "cdc = { enabled = true, ttl = 600, preimage = full }",
        false,
    ),
    (
        "cdc = true",
        "cdc = { enabled = true, delta = keys }",
        false,
    ),
    (
        "compaction = { class = LeveledCompactionStrategy, only_purge_repaired_tombstones = true }",
        "",
        false,
    ),
    (
        "",
        "compaction = { class = UnifiedCompactionStrategy, unsafe_aggressive_sstable_expiration = true }",
        false,
    ),
    ("", "crc_check_chance = 0.5", false),
    ("default_ttl = 0s", "default_ttl = 1s", true),
    ("", "gc_grace = 1d", false),
    ("", "incremental_backups = false", false),
    ("", "large_data_guardrails_enabled = true", false),
    (
        "",
        "per_partition_rate_limit = { max_reads_per_second = 5 }",
        false,
    ),
    (
        "per_partition_rate_limit = { max_writes_per_second = 6 }",
        "per_partition_rate_limit = { max_writes_per_second = 5 }",
        false,
    ),
    ("", "read_repair = none", false),
    ("", "tombstone_gc = { mode = immediate }", false),
    (
        "tombstone_gc = { mode = repair }",
        "tombstone_gc = { mode = timeout }",
        false,
    ),
    (
        "tombstone_gc = { mode = timeout }",
        "tombstone_gc = { mode = immediate }",
        false,
    ),
    (
        "",
        "tombstone_gc = { mode = repair, propagation_delay_in_seconds = 1 }",
        false,
    ),
];

#[test]
fn plan_and_breaking_agree_on_the_risk_of_each_option() {
    let table =
        |options: &str| format!("table k.t {{; options {{ {options} }}; partition p int; }}");
    for (safe, harmful, loses) in RISKS {
        let (safe, harmful) = (table(safe), table(harmful));
        let mut cluster = cluster(&safe);
        let there = cluster.reach(&files(&harmful));
        assert!(there.steps[0].is_destructive(), "{there}");
        assert_eq!(
            matches!(there.steps[0].risk, Risk::LosesData(_)),
            loses,
            "{there}"
        );
        assert_eq!(codes(&safe, &harmful), ["B212"], "{there}");
        let back = cluster.reach(&files(&safe));
        assert!(!back.steps[0].is_destructive(), "{back}");
        assert_eq!(codes(&harmful, &safe), [""; 0], "{back}");
    }
    // Views and conversions have their own tests.
    let others = ["synchronous_updates", "transactional_mode"];
    for spec in OPTIONS.iter().filter(|spec| !others.contains(&spec.name)) {
        for risk in spec.risks {
            let word = risk.key.unwrap_or(spec.name);
            assert!(
                RISKS
                    .iter()
                    .any(|(a, b, _)| a.contains(word) || b.contains(word)),
                "{word}"
            );
        }
    }
}

#[test]
fn the_options_of_a_view_have_risks_too_and_all_are_named() {
    let new = ORDERS.replace(
        "partition status",
        "partition status; options { synchronous_updates = false, gc_grace = 1h }",
    );
    let text = cluster(ORDERS).reach(&files(&new)).to_string();
    assert!(
        text.contains("shorter gc_grace; the view can lack a write"),
        "{text}"
    );
    assert_eq!(codes(ORDERS, &new), ["B212", "B212"]);
}

const USERS: &str = "table k.users @security_label(\"pii\") {; options { cdc = true }; partition id int; clustering at int
column mail text? @mask_null @check(\"LENGTH() > 3\") @comment(\"Address.\"); column until timestamp? @ttl
index by_mail on mail; index by_at on at; }
view k.recent of users {; partition at; clustering id; column mail; where \"at > 5\"; }";

const PEOPLE: &str = "table k.people @renamed_from(users) @security_label(\"pii\") {; options { cdc = true }; partition id int; clustering \"Seen\" int
column email text? @renamed_from(post, mail) @mask_null @check(\"LENGTH() > 3\") @comment(\"Address.\"); column ends timestamp? @ttl @renamed_from(until)
index by_mail on email; index by_at on \"Seen\"; }
view k.recent of people {; partition \"Seen\"; clustering id; column email; where \"\"\"Seen\"\" > 5\"; }";

#[test]
fn what_depends_on_a_renamed_object_follows_it() {
    let mut renamed = cluster(USERS);
    let id = renamed.schema.table("k", "users").unwrap().id;
    let plan = renamed.reach(&files(PEOPLE));
    let expected = [
        "ALTER TABLE k.users RENAME TO people",
        "ALTER TABLE k.people RENAME mail TO email",
        "ALTER TABLE k.people RENAME until TO ends",
        "ALTER TABLE k.people RENAME at TO \"Seen\"",
    ];
    assert_eq!(heads(&plan), expected);
    assert!(
        plan.steps
            .iter()
            .all(|step| matches!(step.risk, Risk::Breaks(_)))
    );
    assert_eq!(renamed.schema.table("k", "people").unwrap().id, id);
    assert_eq!(codes(USERS, PEOPLE), ["B213"; 4]);
    assert_eq!(codes(PEOPLE, PEOPLE), [""; 0]);
    assert!(
        !cluster("")
            .reach(&files(PEOPLE))
            .to_string()
            .contains("RENAME")
    );
}

#[rstest]
#[case::tables("CREATE TABLE k.people (id int PRIMARY KEY)", "k.users and k.people")]
#[case::columns(
    "ALTER TABLE k.users ADD email text",
    "k.people.mail and k.people.email"
)]
#[case::former_names("ALTER TABLE k.users ADD post text", "k.people.post and k.people.mail")]
fn two_objects_are_never_taken_for_one(#[case] statement: &str, #[case] names: &str) {
    let mut cluster = cluster(USERS);
    cluster.execute(statement).unwrap();
    let plan = cluster.plan(&files(PEOPLE));
    let text = plan.to_string();
    assert!(
        text.contains(&format!("IMPOSSIBLE: {names} exist side by side")),
        "{text}"
    );
    assert!(
        !text.contains("DROP TABLE") && !text.contains("DROP mail"),
        "{text}"
    );
}

#[rstest]
#[case::a_swap(
    "table k.t {; partition p int; column a int? @renamed_from(b); column b int? @renamed_from(a); }",
    "still in use"
)]
#[case::a_reused_name(
    "table k.t {; partition p int; }; table k.u @renamed_from(t) {; partition p int; }",
    "still in use"
)]
#[case::two_heirs(
    "table k.t @renamed_from(x) {; partition p int; }; table k.u @renamed_from(x) {; partition p int; }",
    "still in use"
)]
#[case::a_retired_name(
    "table k.t {; partition p int; retired a int; column b int? @renamed_from(a); }",
    "still in use"
)]
#[case::no_name(
    "table k.t @renamed_from {; partition p int; }",
    "takes the former name"
)]
#[case::capitals(
    "table k.t @renamed_from(Old) {; partition p int; }",
    "not a name as CQL stores it"
)]
#[case::a_system_table(
    "table k.t @renamed_from(u) {; home local; partition p int; }",
    "a system table cannot be renamed"
)]
fn a_former_name_must_mean_one_thing(#[case] text: &str, #[case] cause: &str) {
    let mut sources = Sources::new();
    sources.add("a.tables", files(text));
    let found = render(&sources, &compile(&sources).1);
    assert!(
        found.contains("error[S0228]") && found.contains(cause),
        "{found}"
    );
}

#[rstest]
#[case(Product::Cassandra, "Only Messina")]
#[case(Product::OlderMessina, "upgrade finalize")]
fn other_servers_neither_rename_nor_convert(#[case] product: Product, #[case] remedy: &str) {
    let mut cluster = cluster(USERS);
    cluster.server.product = product;
    let plan = cluster.plan(&files(
        &PEOPLE.replace("cdc = true", "cdc = true, transactional_mode = full"),
    ));
    assert_eq!(plan.obstacles.len(), 4, "{plan}");
    assert!(plan.obstacles.iter().all(|one| one.remedy.contains(remedy)));
}

#[rstest]
fn other_servers_rebuild_the_index_of_a_renamed_key_column(
    #[values(Product::Cassandra, Product::OlderMessina)] product: Product,
) {
    let table = |key: &str| {
        format!("table k.t {{; partition p int; clustering {key} int; index i on {key}; }}")
    };
    let mut cluster = cluster(&table("c"));
    cluster.server.product = product;
    let expected = [
        "DROP INDEX IF EXISTS k.i",
        "ALTER TABLE k.t RENAME c TO d",
        "CREATE INDEX IF NOT EXISTS i ON k.t (d)",
    ];
    assert_eq!(heads(&cluster.plan(&files(&table("d")))), expected);
}

#[test]
fn a_running_change_of_replication_that_the_files_lack_is_taken_back() {
    let cluster = cluster(PLAIN);
    let live = Live {
        moving: vec!["k".to_owned()],
        ..cluster.live()
    };
    let plan = plan::plan(
        &live,
        &plan::wanted(&model(&files(PLAIN))).0,
        &cluster.server,
    );
    let statement = "ALTER KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'east': '1', 'west': '1'}";
    assert_eq!(heads(&plan), [statement]);
    assert!(plan.is_possible() && matches!(plan.parts[0].tasks[..], [Task::Move { .. }]));
}

const PLAIN: &str =
    "table k.old {; partition id int; column email text?; index by_email on email; }";
const STRONG: &str = "table k.old {; options { transactional_mode = full }; partition id int; column email text?; index by_email on email; }";
const UNIQUE: &str = "table k.new @renamed_from(old) {; options { transactional_mode = full }; partition id int; column email text?; column n int?; index by_email on email unique; }";

#[test]
fn a_conversion_is_one_change_unless_something_waits_for_it() {
    let plan = cluster(PLAIN).reach(&files(
        &STRONG.replace("email text?", "email text?; column n int?"),
    ));
    assert_eq!((plan.steps.len(), plan.parts.len()), (2, 1), "{plan}");
    assert_eq!(codes(PLAIN, STRONG), ["B212"]);
    assert_eq!(codes(STRONG, PLAIN), ["B116"]);
    assert!(!cluster(STRONG).plan(&files(PLAIN)).is_possible());
}

#[test]
fn all_but_the_conversion_commits_after_it_even_in_a_second_run() {
    let mut cluster = cluster(PLAIN);
    let first = cluster.plan(&files(UNIQUE));
    assert_eq!(
        heads(&first)[0],
        "ALTER TABLE k.old WITH transactional_mode = 'full'"
    );
    assert_eq!(
        Vec::from_iter(first.parts.iter().map(|part| part.length)),
        [1, 4],
        "{first}"
    );
    let text = first.to_string();
    assert!(
        text.contains("WAIT for the end of the conversion of k.old"),
        "{text}"
    );
    assert!(text.contains("cannot be one schema change"), "{text}");

    cluster.execute(&first.steps[0].statement).unwrap();
    assert_eq!(cluster.reach(&files(UNIQUE)), first);
}

#[test]
fn files_without_the_mode_cancel_a_conversion() {
    let mut cluster = cluster(PLAIN);
    cluster
        .execute("ALTER TABLE k.old WITH transactional_mode = 'full'")
        .unwrap();
    let plan = cluster.reach(&files(PLAIN));
    assert_eq!(
        heads(&plan),
        ["ALTER TABLE k.old WITH transactional_mode = 'off'"]
    );
    assert!(plan.steps[0].is_destructive());
}

#[test]
fn what_a_conversion_needs_comes_before_it() {
    let old = PLAIN.replace(
        "partition id",
        "options { tombstone_gc = { mode = timeout } }; partition id",
    );
    let plan = cluster(&old).reach(&files(&UNIQUE.replace("k.new @renamed_from(old)", "k.old")));
    let expected = [
        "ALTER TABLE k.old WITH tombstone_gc = {}",
        "ALTER TABLE k.old WITH transactional_mode = 'full'",
    ];
    assert_eq!(heads(&plan)[..plan.parts[0].length], expected);
}

#[test]
fn leaders_wait_for_the_replicas_of_their_data_center() {
    let keyspace = |rest: &str| {
        format!(
            "keyspace k {{ replication = {{ class = NetworkTopologyStrategy, east = 1{rest} }}\ntable k.t {{\npartition p int\n}}"
        )
    };
    let mut cluster = Cluster::created(&keyspace(" }")).unwrap();
    let plan = cluster.reach(&keyspace(", west = 1 }, leader_data_center = west"));
    assert!(
        matches!(plan.parts.as_slice(), [first, _] if matches!(first.tasks[..], [Task::Move { .. }])),
        "{plan}"
    );
}

#[test]
fn a_plan_that_is_too_long_for_one_change_says_so() {
    let columns = String::from_iter((0..1001).map(|n| format!("column c{n} int?; ")));
    let plan = cluster("table k.t {; partition p int; }").reach(&files(&format!(
        "table k.t {{; partition p int; {columns}}}"
    )));
    assert_eq!(
        Vec::from_iter(plan.parts.iter().map(|part| part.length)),
        [1000, 1]
    );
    assert!(plan.caveat().unwrap().contains("at most 1000 statements"));
}

/// It has a class of a plugin for replication, compaction and an index, and more that Messina lacks.
const CASSANDRA: &str = "CREATE KEYSPACE k WITH replication = {'class': 'com.example.Racks', 'copies': '3/1'};
CREATE TABLE k.t (p int PRIMARY KEY, d date, v text, gone int) WITH memtable = 'trie' AND compaction = {'class': 'com.example.Merge'};
CREATE CUSTOM INDEX i ON k.t (v) USING 'com.example.Text';
CREATE MATERIALIZED VIEW k.by_d AS SELECT d, p FROM k.t WHERE d IS NOT NULL AND p > 1 PRIMARY KEY (d, p);";

#[rstest]
#[case("p > 1", true)]
#[case("p > 'one'", false)]
fn cassandra_keeps_what_messina_lacks(#[case] condition: &str, #[case] is_possible: bool) {
    let files = format!(
        "keyspace k {{ replication = {{ class = \"com.example.Racks\", copies = \"3/1\" }} }}
        function k.f(a int) returns int {{ body = $$return com.example.Library.of(a);$$ }}
        table k.t {{\noptions {{ memtable = skiplist, compaction = {{ class = \"com.example.Merge\" }} }}
        partition p int\ncolumn d date?\ncolumn v text?\nindex i on v using \"com.example.Words\"\n}}
        view k.by_d of t {{\npartition d\nclustering p\nwhere \"{condition}\"\n}}"
    );
    let (live, _) = Live::read(Sources::new().add("", ""), CASSANDRA.to_owned());
    let plan = plan::plan(
        &live,
        &plan::wanted(&model(&files)).0,
        &Server::of(Product::Cassandra),
    );
    let text = shown(&plan, &files);
    assert_eq!(plan.is_possible(), is_possible, "{text}");
    assert!(
        plan.parts.is_empty() && text.contains("warning[S0703]"),
        "{text}"
    );
    let at = |part: &str| {
        text.find(part)
            .unwrap_or_else(|| panic!("no {part} in {text}"))
    };
    assert!(
        at("DROP MATERIALIZED VIEW") < at("DROP gone")
            && at("DROP gone") < at("CREATE MATERIALIZED VIEW")
    );
    assert!(
        at("DROP INDEX") < at("CREATE CUSTOM INDEX IF NOT EXISTS i")
            && at("CREATE FUNCTION") < at("memtable = 'skiplist'")
    );
}

#[test]
fn a_unique_index_can_ignore_case() {
    let old = STRONG.replace("on email", "on email unique");
    let new = old.replace("unique", "unique { case_sensitive = false }");
    let mut cluster = cluster(&old);
    let mut older = cluster.clone();
    older.server.product = Product::OlderMessina;
    assert_eq!(older.plan(&files(&new)).obstacles.len(), 1);
    assert_eq!(cluster.reach(&files(&new)).steps.len(), 2);
    assert!(
        cluster
            .plan(&schema_dsl::import::write(&cluster.live().schema))
            .is_empty()
    );
}

/// A strongly consistent table with these further lines.
fn accounts(lines: &str) -> String {
    format!(
        "table k.t {{; options {{ transactional_mode = full }}; partition p int; clustering c int; column a text?; {lines}\n}}"
    )
}

const FOLDED: &str = "index j on a unique { case_sensitive = false }";

#[rstest]
#[case::another_case("index i on a unique", FOLDED, 1)]
#[case::more_columns(
    "index i on a unique",
    "column b int?; column d int?; index j on (a, b) unique",
    2
)]
#[case::a_dropped_column("column b int?; index i on (a, b) unique", "index j on a unique", 1)]
#[case::a_name_that_another_index_takes(
    "index i on a unique",
    "index i on c; index j on (a, c) unique",
    1
)]
fn a_unique_index_stays_until_its_successor_is_built(
    #[case] old: &str,
    #[case] new: &str,
    #[case] needed: usize,
) {
    let (mut cluster, new) = (cluster(&accounts(old)), files(&accounts(new)));
    let plan = cluster.clone().reach(&new);
    let text = plan.to_string();
    assert!(
        plan.parts.len() == 2 && plan.parts[0].length == needed,
        "{text}"
    );
    assert!(text.contains("cannot be one schema change"), "{text}");
    let (first, rest) = plan.steps.split_at(needed);
    assert!(first[needed - 1].statement.contains(" j ON k.t"), "{text}");
    let is_drop = |step: &&Step| step.statement == "DROP INDEX IF EXISTS k.i";
    let drop = rest.iter().find(is_drop).unwrap().to_string();
    assert!(
        drop.starts_with("-- WAIT for the end of the build of k.j."),
        "{text}"
    );

    // A later run waits too, although it creates nothing.
    for step in first {
        cluster.execute(&step.statement).unwrap();
    }
    let later = cluster.reach(&new);
    assert_eq!((later.parts.len(), &later.steps[..]), (1, rest));
}

#[rstest]
#[case::the_same_name(
    "index j on a unique",
    FOLDED,
    "To keep it until the changed index is built, give that one a new name."
)]
#[case::only_a_new_name(
    "index i on a unique",
    "index j on a unique",
    "it must go before the build of k.j"
)]
#[case::a_successor_that_forbids_the_drop_of_a_column(
    "column b int?; index i on (c, b) unique",
    "index j on c unique",
    "it must go before the build of k.j"
)]
fn a_unique_index_that_cannot_stay_is_not_dropped_silently(
    #[case] old: &str,
    #[case] new: &str,
    #[case] warning: &str,
) {
    let plan = cluster(&accounts(old)).reach(&files(&accounts(new)));
    let drop = &plan.steps[0];
    let text = drop.to_string();
    assert!(
        matches!(&drop.risk, Risk::Breaks(why) if why.contains("duplicates")),
        "{plan}"
    );
    assert!(text.contains(warning) && drop.awaits.is_empty(), "{plan}");
    assert_eq!(plan.caveat(), None);
}

#[test]
fn a_new_unique_index_has_a_note_and_needs_no_consent() {
    let (old, new) = (accounts(""), accounts("index j on a unique"));
    let plan = cluster(&old).reach(&files(&new));
    assert!(
        plan.to_string().contains("a duplicate or a TTL will fail"),
        "{plan}"
    );
    assert!(!plan.steps.iter().any(Step::is_destructive), "{plan}");
    assert!(codes(&old, &new).is_empty());
}

#[rstest]
#[case("", "lack rows")]
#[case("options { transactional_mode = full }", "fail")]
fn the_plan_says_what_readers_of_a_rebuilt_view_notice(#[case] options: &str, #[case] harm: &str) {
    let old = ORDERS.replace("status text?", &format!("status text?; {options}"));
    let plan = cluster(&old).reach(&files(&old.replace("2026", "2027")));
    let expected = format!("queries of k.by_status {harm} until it is built again");
    assert!(plan.to_string().contains(&expected), "{plan}");
}

#[rstest]
#[case::a_column(
    "table k.t {; partition p int; column email text?; }",
    "table k.t {; partition p int; }",
    "table k.t {; partition p int; retired email text; }"
)]
#[case::a_table("table k.t {; partition p int; }", "", "retired table k.t")]
fn the_advice_for_a_removal_leads_to_a_check_that_passes(
    #[case] old: &str,
    #[case] removed: &str,
    #[case] retired: &str,
) {
    let compare = |old: &str, new: &str, level| {
        breaking::compare(&model(&files(old)), &model(&files(new)), level)
    };
    for new in [removed, retired] {
        let found = compare(old, new, Category::Wire);
        assert!(has_errors(&found));
        assert!(format!("{found:?}").contains("`--level disk`"), "{found:?}");
    }
    assert!(has_errors(&compare(old, removed, Category::Disk)));
    assert!(!has_errors(&compare(old, retired, Category::Disk)));
    assert!(compare(retired, retired, Category::Wire).is_empty());
}
