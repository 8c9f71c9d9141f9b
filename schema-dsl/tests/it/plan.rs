//! Plans between two versions of a keyspace, without a cluster: the older one stands in for it, by way of its CQL.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::io::Write as _;
use std::path::{Path, PathBuf};

use goldenfile::Mint;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use rstest::rstest;
use schema_dsl::diagnostic::render;
use schema_dsl::plan::{self, Live, Plan, Product, Risk, Server};
use schema_dsl::{Sources, compile, cql, import};

use crate::cluster::{Cluster, model};

fn data(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("testdata")
        .join(path)
}

fn text(path: &str) -> String {
    std::fs::read_to_string(data(path)).unwrap()
}

fn described(script: &str) -> Live {
    let mut sources = Sources::new();
    let (live, found) = Live::read(sources.add("a.cql", script), script.to_owned());
    assert!(found.is_empty(), "{}", render(&sources, &found));
    live
}

fn plan_for(live: &Live, files: &str, is_cassandra: bool) -> Plan {
    let (wanted, found) = plan::wanted(&model(files));
    assert_eq!(found, []);
    let product = if is_cassandra {
        Product::Cassandra
    } else {
        Product::Messina
    };
    let server = Server {
        data_centers: vec!["east".to_owned(), "west".to_owned()],
        ..Server::of(product)
    };
    plan::plan(live, &wanted, &server)
}

#[rstest]
fn plans(#[values("safe", "destructive", "impossible", "functions")] case: &str) {
    let [old, new] = ["old", "new"].map(|version| text(&format!("plan/{case}/{version}.tables")));
    let live = described(&cql::statements(&model(&old)));
    assert_eq!(plan_for(&live, &old, false), Plan::default());
    let plan = plan_for(&live, &new, false);
    assert_eq!(
        plan.steps.iter().any(|step| step.is_destructive()),
        case != "safe"
    );
    assert_eq!(!plan.obstacles.is_empty(), case == "impossible");
    let mut sources = Sources::new();
    sources.add("new.tables", new);
    let refusals = render(&sources, &plan.diagnostics(&sources));
    let mut mint = Mint::new(data(&format!("plan/{case}")));
    write!(mint.new_goldenfile("plan.cql").unwrap(), "{plan}{refusals}").unwrap();
}

#[rstest]
#[case(&["keyspace/shop.tables"])]
#[case(&["keyspace/functions.tables"])]
#[case(&["plan/safe/old.tables", "plan/safe/new.tables"])]
#[case(&["plan/destructive/old.tables", "plan/destructive/new.tables"])]
#[case(&["plan/functions/old.tables", "plan/functions/new.tables"])]
fn a_cluster_reaches_each_version(#[case] versions: &[&str]) {
    let mut cluster = Cluster::created("").unwrap();
    for path in versions {
        assert_eq!(cluster.reach(&text(path)).parts.len(), 1);
    }
}

#[rstest]
#[case(
    "{'class': 'org.apache.cassandra.locator.NetworkTopologyStrategy', 'east': '2', 'west': '2'}",
    "2",
    None
)]
#[case(
    "{'class': 'NetworkTopologyStrategy', 'east': '2', 'west': '0'}",
    "{ class = NetworkTopologyStrategy, east = 2 }",
    None
)]
#[case("{'class': 'NetworkTopologyStrategy', 'east': '2'}", "2", Some(("'east': '2', 'west': '2'", false)))]
#[case("{'class': 'NetworkTopologyStrategy', 'east': '3', 'west': '1'}", "2", Some(("'east': '2', 'west': '2'", true)))]
#[case("{'class': 'NetworkTopologyStrategy', 'east': '1'}", "{ class = NetworkTopologyStrategy, west = 3 }", Some(("'east': '0', 'west': '3'", true)))]
#[case("{'class': 'SimpleStrategy', 'replication_factor': '1'}", "1", Some(("'east': '1', 'west': '1'", true)))]
#[case("{'class': 'SimpleStrategy', 'replication_factor': '3'}", "1", Some(("'east': '1', 'west': '1'", true)))]
fn replication_is_compared_by_data_center(
    #[case] live: &str,
    #[case] written: &str,
    #[case] expected: Option<(&str, bool)>,
) {
    let live = described(&format!("CREATE KEYSPACE k WITH replication = {live}"));
    let plan = plan_for(
        &live,
        &format!("keyspace k {{ replication = {written} }}"),
        false,
    );
    let steps = plan.steps.iter().map(|step| {
        (
            step.statement.clone(),
            matches!(step.risk, Risk::LosesData(_)),
        )
    });
    let expected = expected.map(|(factors, loses)| {
        (format!("ALTER KEYSPACE k WITH replication = {{'class': 'NetworkTopologyStrategy', {factors}}}"), loses)
    });
    assert_eq!(Vec::from_iter(steps), Vec::from_iter(expected));
}

#[rstest]
#[case("durable_writes = true", "durable_writes = false", true)]
#[case("gc_grace = 10d", "gc_grace = 1d", false)]
#[case("mask_inner(1, 1)", "mask_inner(9, 9)", false)]
fn weaker_guarantees_are_destructive(#[case] old: &str, #[case] new: &str, #[case] loses: bool) {
    let files = "keyspace k { replication = 1, durable_writes = true }\ntable k.t {\npartition p int\ncolumn v text? @mask_inner(1, 1)\noptions { gc_grace = 10d }\n}";
    let live = described(&cql::statements(&model(files)));
    let plan = plan_for(&live, &files.replace(old, new), false);
    assert_eq!(plan.steps.len(), 1, "{plan}");
    assert!(plan.steps[0].is_destructive(), "{plan}");
    assert_eq!(matches!(plan.steps[0].risk, Risk::LosesData(_)), loses);
}

#[rstest]
#[case(", leader_data_center = \"west\"", "'west'")]
#[case("", "''")]
fn the_data_center_of_leaders_is_altered(#[case] setting: &str, #[case] value: &str) {
    let files =
        |setting| format!("keyspace k {{ replication = 1, consistency = global{setting} }}");
    let old = files(", leader_data_center = \"east\"");
    let live = described(&cql::statements(&model(&old)));
    assert_eq!(plan_for(&live, &old, false), Plan::default());
    let plan = plan_for(&live, &files(setting), false);
    let statement = format!("ALTER KEYSPACE k WITH leader_data_center = {value}");
    assert_eq!(plan.steps.len(), 1, "{plan}");
    assert!(plan.to_string().contains(&statement), "{plan}");
}

#[test]
fn only_cassandra_rebuilds_a_view_for_a_column_that_it_does_not_use() {
    let files = "keyspace k { replication = 1 }\ntable k.t {\npartition p int\ncolumn v int?\ncolumn gone int?\n}\nview k.by_v of t {\npartition v\nclustering p\n}";
    let live = described(&cql::statements(&model(files)));
    for (is_cassandra, expected) in [
        (false, &["ALTER"][..]),
        (true, &["DROP", "ALTER", "CREATE"]),
    ] {
        let plan = plan_for(
            &live,
            &files.replace("column gone", "retired gone"),
            is_cassandra,
        );
        let verbs = plan
            .steps
            .iter()
            .filter_map(|step| step.statement.split(' ').next());
        assert_eq!(Vec::from_iter(verbs), expected);
    }
}

#[rstest]
#[case("keyspace system_auth { replication = 1 }", "is a system keyspace")]
#[case("keyspace k { replication = local }", "is a system keyspace")]
#[case("table k.t {\nhome distributed\npartition p int\n}", "is not declared")]
#[case(
    "keyspace k { replication = 1 }\ntable k.t {\nhome group0\npartition p int\n}",
    "CQL cannot create"
)]
fn only_keyspaces_of_applications_are_planned(#[case] files: &str, #[case] message: &str) {
    let (_, found) = plan::wanted(&model(files));
    assert!(
        matches!(found.as_slice(), [one] if one.message.contains(message)),
        "{found:?}"
    );
}

/// A text with some of its words removed, or replaced by others of it.
fn damaged(text: String) -> impl Strategy<Value = String> {
    let edits = prop::collection::vec(
        any::<(prop::sample::Index, Option<prop::sample::Index>)>(),
        1..4,
    );
    edits.prop_map(move |edits| {
        let mut words: Vec<&str> = text.split_inclusive([' ', '\n', '(', ',']).collect();
        for (place, other) in edits {
            let word = other.map_or("", |other| *other.get(&words));
            *place.get_mut(&mut words) = word;
        }
        words.concat()
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    /// Whatever a cluster's names and strings hold, they come back as they were, and no output controls a terminal.
    #[test]
    fn any_text_survives_import(name in "[a-z][ -~\n\u{1b}é]{0,8}", comment in "[ -~\n\r\t\u{1b}\u{a0}\u{2028}語]{0,24}") {
        let (name, comment) = (name.replace('"', "\"\""), comment.replace('\'', "''"));
        let live = described(&format!(
            "CREATE KEYSPACE k WITH replication = {{'class': 'SimpleStrategy', 'replication_factor': 1}};
             CREATE TABLE k.t (\"0\" int PRIMARY KEY, \"{name}\" text MASKED WITH mask_replace('{comment}')) WITH comment = '{comment}';
             CREATE INDEX i ON k.t (\"{name}\");
             CREATE MATERIALIZED VIEW k.v AS SELECT * FROM k.t WHERE \"0\" > 1 AND \"{name}\" IS NOT NULL PRIMARY KEY (\"{name}\", \"0\");"
        ));
        let files = import::write(&live.schema);
        prop_assert_eq!(plan_for(&live, &files, false), Plan::default());
        let shown = files.clone() + &plan_for(&Live::default(), &files, false).to_string();
        let controls = ['\u{1b}', '\r'];
        prop_assert!(!shown.contains(controls));
    }

    #[test]
    fn a_damaged_description_is_reported_or_read(script in damaged(text("keyspace/shop.cql"))) {
        let mut sources = Sources::new();
        let (live, found) = Live::read(sources.add("a.cql", &script), script.clone());
        prop_assert!(found.iter().all(|one| one.primary.span.end as usize <= script.len()));
        prop_assert!(!plan_for(&live, &text("keyspace/shop.tables"), true).to_string().is_empty());
        prop_assert!(import::write(&live.schema).contains("keyspace"));
    }

    /// Files that pass the checker are equal to their own CQL.
    #[test]
    fn damaged_files_are_reported_or_planned(files in damaged(text("keyspace/shop.tables"))) {
        let mut sources = Sources::new();
        sources.add("a.tables", &files);
        let (model, found) = compile(&sources);
        if found.is_empty() {
            prop_assert_eq!(plan_for(&described(&cql::statements(&model)), &files, false), Plan::default());
        }
    }
}

fn accounts(options: &str, index: &str) -> String {
    format!(
        "keyspace k {{ replication = 1 }}\ntable k.t {{\n options {{ {options} }}\n partition id int\n column email text?\n index i on email {index}\n}}"
    )
}

#[test]
fn a_table_keeps_its_transactional_mode_and_uniqueness_is_not_dropped_silently() {
    let old = accounts("transactional_mode = full", "unique");
    let live = described(&cql::statements(&model(&old)));
    let plan = |mode, index| plan_for(&live, &accounts(mode, index), false);
    assert_eq!(
        plan("transactional_mode = \"FULL\"", "unique"),
        Plan::default()
    );
    let plain = plan("transactional_mode = full", "").to_string();
    assert!(plain.contains("email can get duplicates"), "{plain}");
    let eventual = plan("", "").to_string();
    assert!(
        eventual.contains("the transactional mode of k.t changes"),
        "{eventual}"
    );
}

#[rstest]
#[case(accounts("", "").replace("on email", "on (email, id)"), "only a unique index")]
#[case(accounts("transactional_mode = full", "unique").replace("on email", "on (email, email)"), "a column twice")]
#[case(accounts("", "unique"), "its table is eventually consistent")]
#[case(
    accounts("transactional_mode = full", "unique using sai"),
    "has a class"
)]
#[case(
    accounts("transactional_mode = full, default_ttl = 1d", "unique"),
    "would expire"
)]
#[case(accounts("transactional_mode = on", ""), "`full` or `off`")]
#[case(accounts("transactional_mode = full", "").replace("= 1", "= 1, tablets = { enabled = false }"), "needs tablets")]
fn what_transactions_cannot_do_is_found_without_a_cluster(
    #[case] files: String,
    #[case] cause: &str,
) {
    let mut sources = Sources::new();
    sources.add("a.tables", files.as_str());
    let found = render(&sources, &compile(&sources).1);
    assert!(found.contains(cause), "{found}");
}

#[test]
fn cdc_is_compared_by_its_meaning_and_its_log_is_left_alone() {
    let live = described(
        r#"CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'east': 1, 'west': 1};
        CREATE TABLE k.t (p int PRIMARY KEY) WITH cdc = {'delta': 'full', 'enabled': 'true', 'postimage': 'false', 'preimage': 'false', 'ttl': '86400'};
        ALTER TABLE k.t_scylla_cdc_log WITH comment = 'CDC log for k.t';
        CREATE TABLE k.t_scylla_cdc_log ("cdc$stream_id" blob PRIMARY KEY);"#,
    );
    let plan = |cdc: &str| {
        let table = format!("table k.t {{\n options {{ cdc = {cdc} }}\n partition p int\n}}");
        plan_for(
            &live,
            &format!("keyspace k {{ replication = 1 }}\n{table}"),
            false,
        )
    };
    for same in ["true", "{ enabled = true, preimage = off }"] {
        assert_eq!(plan(same), Plan::default());
    }
    assert_eq!(
        plan_for(&live, &import::write(&live.schema), false),
        Plan::default()
    );
    for (cdc, statement, is_safe) in [
        (
            "{ enabled = true, ttl = 0 }",
            "WITH cdc = {'enabled': 'true', 'ttl': '0'}",
            true,
        ),
        ("false", "WITH cdc = false", false),
    ] {
        let plan = plan(cdc);
        assert!(
            plan.steps.len() == 1 && plan.to_string().contains(statement),
            "{plan}"
        );
        assert_eq!(plan.steps[0].risk == Risk::Safe, is_safe);
    }
}

#[rstest]
#[case::files_without_functions_leave_them_alone("", 0)]
#[case("function k.f(a int) returns int { body = $$return a;$$ }", 0)]
#[case("function k.f(a int) returns bigint { body = $$return a;$$ }", 1)]
#[case(
    "function k.f(a int) returns int { body = $$return a;$$, called_on_null_input = true }",
    1
)]
fn a_function_keeps_its_result_type_and_its_treatment_of_nulls(
    #[case] declared: &str,
    #[case] obstacles: usize,
) {
    let keyspace = "keyspace k { replication = 1 }\n";
    let function = "CREATE FUNCTION k.f(a int) RETURNS NULL ON NULL INPUT RETURNS int LANGUAGE JAVA AS 'return a;';";
    let live = described(&(cql::statements(&model(keyspace)) + function));
    let plan = plan_for(&live, &format!("{keyspace}{declared}"), false);
    assert_eq!(
        (plan.steps.len(), plan.obstacles.len()),
        (0, obstacles),
        "{plan}"
    );
}
