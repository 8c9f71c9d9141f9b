//! Alignments and comparisons of two schemas that are changed by the code of a node.

use std::collections::BTreeSet;

use cql_plan::apply_ddl;
use cql_schema::{DataCenter, DryRun, Internals, Schema, describe_keyspace};
use cql_types::Uuid;
use rstest::rstest;
use schema_plan::plan::{Product, Server};

use super::Definition;
use super::align::{Aligned, missing};
use super::attempts::{Attempts, Step};
use super::builds::Built;
use super::findings::{self, Target, Weight};
use super::link::Link;
use super::matching::{self, Alignment, Followed};
use super::round::Planner;
use super::snapshot::{Snapshot, Stored, StoredTable, parse};
use crate::error::Error;

const KEYSPACE: &str = "CREATE KEYSPACE k WITH replication = {'class': 'NetworkTopologyStrategy', 'replication_factor': 1}";
const STRONG: &str = "CREATE TABLE t (k int PRIMARY KEY, a int, b int) WITH transactional_mode = 'full' AND cdc = true";
const PLAIN: &str = "CREATE TABLE t (k int PRIMARY KEY, a int, b int)";
const VIEW: &str = "CREATE MATERIALIZED VIEW v AS SELECT k, a FROM t WHERE k IS NOT NULL AND a IS NOT NULL PRIMARY KEY (a, k)";

#[derive(Clone)]
struct Cluster {
    schema: Schema,
    proposer: DryRun,
    product: Product,
}

impl Cluster {
    fn new(product: Product, script: &str) -> Self {
        let schema = Schema::empty(Uuid::from_u128(1));
        let center = DataCenter {
            name: "datacenter1".into(),
            nodes: 1,
        };
        let mut cluster = Self {
            proposer: DryRun::new(&schema, vec![center]),
            schema,
            product,
        };
        cluster.run(&format!("{KEYSPACE}; {script}"));
        cluster
    }

    /// Conversions end at once.
    fn run(&mut self, script: &str) {
        for text in script.split(';').filter(|text| !text.trim().is_empty()) {
            let statement = cql_syntax::parse_statement(text).unwrap();
            let delta = apply_ddl(&statement, &self.schema, Some("k"), &mut self.proposer);
            self.schema = delta.unwrap_or_else(|e| panic!("{text}: {e:?}")).schema;
            let converting = self.schema.tables().find(|table| table.is_converting());
            if let Some(id) = converting.map(|table| table.id) {
                let delta = cql_schema::finish_conversion(&self.schema, id, &mut self.proposer);
                self.schema = delta.unwrap().schema;
            }
        }
    }

    fn described(&self) -> String {
        describe_keyspace(self.schema.keyspace("k").unwrap(), Internals::Hide)
    }

    fn snapshot(&self) -> Snapshot {
        let tables = self.schema.tables();
        let tables = tables.filter(|table| table.view.is_none() && !table.is_cdc_log());
        let tables = tables.map(|table| {
            let mut stored = StoredTable {
                keyspace: "k".to_owned(),
                name: table.name.to_string(),
                id: table.id.to_string(),
                renames: table.renames,
                ..StoredTable::default()
            };
            for one in &table.dropped {
                let time = one.dropped_at.0;
                stored.dropped.insert(one.name.to_string(), time / 1_000);
                stored.void_until.insert(one.number.0.into(), time);
            }
            if self.product == Product::Messina {
                let columns = table.regulars().iter();
                let numbers = columns.map(|one| (one.name.to_string(), one.number.0.into()));
                stored.column_numbers = numbers.collect();
            }
            for index in table.indexes() {
                let number = index.number.cast_signed();
                stored.index_numbers.insert(index.name.to_string(), number);
            }
            stored
        });
        let stored = Stored {
            script: describe_keyspace(self.schema.keyspace("k").unwrap(), Internals::Show),
            tables: tables.collect(),
            ..Stored::default()
        };
        Snapshot::new(stored, Server::of(self.product), self.schema.version())
    }

    /// What identifies the values of a column.
    fn place(&self, table: &str, column: &str) -> (String, u16) {
        let table = self.schema.table("k", table).unwrap();
        (table.id.to_string(), table.column(column).unwrap().number.0)
    }
}

#[derive(Clone)]
struct Pair {
    source: Cluster,
    target: Cluster,
    followed: Followed,
    holds_back: bool,
    keeps_constraints: bool,
    /// The schema changes of the last alignment.
    changes: Vec<Vec<String>>,
}

impl Pair {
    /// An empty target that has got this schema.
    fn following(product: Product, script: &str) -> Self {
        let mut pair = Self {
            source: Cluster::new(Product::Messina, script),
            target: Cluster::new(product, ""),
            followed: Followed::new(),
            holds_back: false,
            keeps_constraints: true,
            changes: Vec::new(),
        };
        pair.align();
        pair
    }

    fn try_align(&mut self, built: Option<&Built>) -> Result<Aligned, Error> {
        let (source, mut new) = (self.source.snapshot(), BTreeSet::new());
        let followed = &matching::pinned(&self.followed, &source, &self.target.snapshot());
        self.changes.clear();
        loop {
            let target = self.target.snapshot();
            let matches = matching::all(&source, &target, followed, &[])?;
            new.extend(missing(&matches));
            let planner = Planner {
                source: &source,
                target: &target,
                server: &target.server,
                request: Alignment {
                    replication: None,
                    followed,
                    excluded: &[],
                    holds_back: self.holds_back,
                    keeps_constraints: self.keeps_constraints,
                },
                built,
                new: &new,
            };
            let round = planner.next_round(matches.clone())?;
            let Some(change) = round.changes.iter().find(|change| !change.is_empty()) else {
                let aligned = Aligned::of(&matches, true)?;
                self.followed.extend(aligned.tables.clone());
                return Ok(Aligned {
                    has_held_back: round.has_held_back,
                    ..aligned
                });
            };
            let texts = Vec::from_iter(change.iter().map(|step| step.text.clone()));
            self.target.run(&texts.join(";"));
            self.changes.push(texts);
            assert!(self.changes.len() < 5, "{:?}", self.changes);
        }
    }

    fn align(&mut self) -> Aligned {
        self.try_align(None).unwrap()
    }

    fn follow(&mut self, script: &str) -> Aligned {
        self.source.run(script);
        self.align()
    }

    fn assert_equal(&self) {
        assert_eq!(self.target.described(), self.source.described());
    }
}

/// Each case names where the values of `t.a` end up, and how many schema changes that takes.
#[rstest]
#[case("ALTER TABLE t RENAME a TO c; ALTER TABLE t ADD a text", ("t", "c"), 1)]
#[case("ALTER TABLE t RENAME a TO c AND b TO a AND c TO b", ("t", "b"), 1)]
#[case("ALTER TABLE t RENAME a TO c AND k TO a AND c TO k", ("t", "k"), 1)]
#[case("ALTER TABLE t DROP b USING TIMESTAMP 5000; ALTER TABLE t RENAME a TO b", ("t", "b"), 1)]
#[case("ALTER TABLE t DROP b USING TIMESTAMP 5000; ALTER TABLE t ADD b int", ("t", "a"), 2)]
#[case("ALTER TABLE t RENAME TO x; ALTER TABLE u RENAME TO t; ALTER TABLE x RENAME TO u", ("u", "a"), 1)]
#[case("ALTER TABLE t RENAME TO x; CREATE TABLE t (p int PRIMARY KEY)", ("x", "a"), 1)]
fn values_follow_renames_even_if_the_follower_is_killed(
    #[case] script: &str,
    #[case] (table, column): (&str, &str),
    #[case] changes: usize,
) {
    let schema =
        format!("{PLAIN}; CREATE INDEX i ON t (a); CREATE TABLE u (k int PRIMARY KEY, a int)");
    let mut before = Pair::following(Product::Messina, &schema);
    let place = before.target.place("t", "a");
    before.source.run(script);
    let mut whole = before.clone();
    whole.align();
    assert_eq!(whole.changes.len(), changes, "{:?}", whole.changes);
    let statements = whole.changes.concat();
    for done in 0..=statements.len() {
        let mut pair = before.clone();
        pair.target.run(&statements[..done].join(";"));
        assert_eq!(pair.align().damaged, BTreeSet::new());
        pair.assert_equal();
        assert_eq!(pair.target.place(table, column), place);
        pair.align();
        assert!(pair.changes.is_empty());
    }
}

#[rstest]
fn a_column_that_comes_again_is_dropped_at_the_time_of_the_source(
    #[values(Product::Messina, Product::OlderMessina)] product: Product,
    #[values(false, true)] is_of_release: bool,
) {
    let mut pair = Pair::following(product, &format!("{PLAIN}; CREATE INDEX i ON t (b)"));
    for (_, link) in pair.followed.values_mut().filter(|_| is_of_release) {
        *link = Link::of_release(i64::MIN, 0);
    }
    pair.follow("DROP INDEX i; ALTER TABLE t DROP b USING TIMESTAMP 5999; ALTER TABLE t ADD b int; CREATE INDEX i ON t (b)");
    let drop = "ALTER TABLE k.t DROP b USING TIMESTAMP 5999".to_owned();
    assert!(pair.changes[0].contains(&drop), "{:?}", pair.changes);
    pair.assert_equal();
}

#[test]
fn a_column_that_the_target_has_lost_can_be_copied_again() {
    let mut pair = Pair::following(Product::Messina, PLAIN);
    for _ in 0..2 {
        pair.target
            .run("ALTER TABLE t DROP a USING TIMESTAMP 9000000");
        let links = pair.followed.clone();
        assert_eq!(pair.align().damaged.len(), 1);
        let table = pair.target.schema.table("k", "t").unwrap();
        assert!(table.column("a").unwrap().void_until.unwrap().0 <= 0);
        // The follower may be killed before it has noted the damage.
        pair.followed = links;
        assert_eq!(pair.align().damaged.len(), 1);
        assert_eq!(pair.align().damaged.len(), 0);
    }
}

#[test]
fn a_link_of_the_release_cannot_follow_a_rename() {
    let mut pair = Pair::following(Product::Messina, PLAIN);
    for (_, link) in pair.followed.values_mut() {
        *link = Link::of_release(i64::MIN, 0);
    }
    let swap = "ALTER TABLE t RENAME a TO c AND b TO a AND c TO b";
    assert_eq!(pair.follow(swap).damaged.len(), 1);
    assert_eq!(pair.follow(swap).damaged.len(), 0);
}

#[rstest]
#[case(
    Product::Messina,
    "",
    "DROP TABLE t; CREATE TABLE t (k int PRIMARY KEY)",
    "another table of this name"
)]
#[case(
    Product::Messina,
    "CREATE TABLE u (k int PRIMARY KEY)",
    "ALTER TABLE t RENAME TO u",
    "drop or rename that one"
)]
#[case(
    Product::Messina,
    "ALTER TABLE t ADD c int",
    "ALTER TABLE t RENAME a TO c",
    "differs in the column c"
)]
#[case(
    Product::Messina,
    "CREATE TABLE u (p int PRIMARY KEY)",
    "CREATE TABLE u (k int PRIMARY KEY)",
    "differs in the column k"
)]
#[case(
    Product::OlderMessina,
    "",
    "ALTER TABLE t RENAME a TO c",
    "has renamed it or one of its columns"
)]
fn what_the_target_has_is_not_given_up_for_a_name(
    #[case] product: Product,
    #[case] own: &str,
    #[case] script: &str,
    #[case] expected: &str,
) {
    let mut pair = Pair::following(product, PLAIN);
    pair.target.run(own);
    pair.source.run(script);
    let error = pair.try_align(None).unwrap_err();
    assert!(error.0.contains(expected), "{error}");
    assert!(pair.changes.is_empty());
}

#[rstest]
#[case(
    Product::Messina,
    "DROP TABLE t; CREATE TABLE u (k int PRIMARY KEY, a int); CREATE INDEX i ON u (a)"
)]
#[case(Product::OlderMessina, "ALTER TABLE t RENAME TO u")]
fn a_table_that_stays_behind_gives_up_the_name_of_its_index(
    #[case] product: Product,
    #[case] script: &str,
) {
    let mut pair = Pair::following(product, &format!("{PLAIN}; CREATE INDEX i ON t (a)"));
    pair.follow(script);
    let indexes = |name| pair.target.schema.table("k", name).unwrap().indexes().len();
    assert_eq!([indexes("t"), indexes("u")], [0, 1]);
}

#[test]
fn the_operators_additions_stay_unless_they_refuse_writes() {
    let mut pair = Pair::following(
        Product::Messina,
        &format!("{STRONG}; CREATE INDEX i ON t (a); {VIEW}"),
    );
    let own = "ALTER TABLE t ADD c int; CREATE INDEX own ON t (c); ALTER TABLE t ALTER b MASKED WITH DEFAULT;
        ALTER TABLE t WITH gc_grace_seconds = 7 AND crc_check_chance = 0.5; CREATE TYPE place (x int)";
    pair.target.run(&format!(
        "{own}; CREATE UNIQUE INDEX u ON t (b); ALTER TABLE t ALTER a CHECK a > 0"
    ));
    pair.follow("DROP INDEX i; DROP MATERIALIZED VIEW v; ALTER TABLE t WITH gc_grace_seconds = 9");
    pair.source
        .run(&format!("{own}; ALTER TABLE t WITH gc_grace_seconds = 9"));
    pair.assert_equal();
}

#[test]
fn a_mask_goes_if_the_source_drops_it() {
    let mut pair = Pair::following(
        Product::Messina,
        &format!("{PLAIN}; ALTER TABLE t ALTER a MASKED WITH DEFAULT"),
    );
    pair.follow("ALTER TABLE t RENAME a TO c; ALTER TABLE t ALTER c DROP MASKED");
    pair.assert_equal();
}

#[test]
fn what_could_refuse_an_older_write_is_held_back() {
    let mut pair = Pair::following(
        Product::Messina,
        &format!("{STRONG}; CREATE INDEX i ON t (a)"),
    );
    (pair.holds_back, pair.keeps_constraints) = (true, false);
    let images = "ALTER TABLE t WITH cdc = {'enabled': true, 'postimage': true}";
    let script = format!(
        "DROP INDEX i; CREATE UNIQUE INDEX i ON t (a); {VIEW}; {images}; ALTER TABLE t ALTER b CHECK b > 0"
    );
    assert!(pair.follow(&script).has_held_back);
    assert_eq!(pair.changes, [["DROP INDEX IF EXISTS k.i"]]);
    (pair.holds_back, pair.keeps_constraints) = (false, true);
    let aligned = pair.try_align(Some(&Built::default())).unwrap();
    assert!(!aligned.has_held_back && !pair.target.described().contains("UNIQUE"));
    pair.align();
    pair.assert_equal();
    pair.holds_back = true;
    assert!(!pair.follow("ALTER TABLE t RENAME a TO c").has_held_back);
    pair.assert_equal();
    assert!(
        pair.follow("DROP INDEX i; CREATE UNIQUE INDEX i ON t (c)")
            .has_held_back
    );
    assert_eq!(pair.changes, [["DROP INDEX IF EXISTS k.i"]]);
}

#[test]
fn only_a_conversion_of_the_source_changes_the_mode() {
    let mut pair = Pair::following(Product::Messina, PLAIN);
    pair.follow("ALTER TABLE t WITH transactional_mode = 'full'; CREATE UNIQUE INDEX ON t (a)");
    pair.assert_equal();
    pair.target.run("CREATE TABLE e (k int PRIMARY KEY); CREATE TABLE s (k int PRIMARY KEY) WITH transactional_mode = 'full'");
    pair.follow("CREATE TABLE s (k int PRIMARY KEY); CREATE TABLE e (k int PRIMARY KEY) WITH transactional_mode = 'full'");
    pair.align();
    let is_strong = |name| {
        pair.target
            .schema
            .table("k", name)
            .unwrap()
            .is_strongly_consistent
    };
    assert_eq!([is_strong("e"), is_strong("s")], [false, true]);
}

#[rstest]
#[case("ALTER TABLE t DROP b USING TIMESTAMP 5000", None)]
#[case("ALTER TABLE t RENAME TO u", Some("has renamed it from k.t"))]
#[case(
    "ALTER TABLE t RENAME a TO c AND b TO a AND c TO b",
    Some("differs in the column a")
)]
#[case(
    "ALTER TABLE t DROP b USING TIMESTAMP 5000; ALTER TABLE t ADD b int",
    Some("differs in the column b")
)]
#[case("CREATE TABLE u (k int PRIMARY KEY)", Some("no such table"))]
fn without_changes_a_table_must_still_fit(#[case] script: &str, #[case] expected: Option<&str>) {
    let mut pair = Pair::following(Product::Messina, PLAIN);
    pair.source.run(script);
    let [source, target] = [&pair.source, &pair.target].map(Cluster::snapshot);
    match Aligned::without_changes(&source, &target, &pair.followed, &[]) {
        Ok(aligned) => assert_eq!((aligned.tables.len(), expected), (1, None)),
        Err(error) => assert!(error.0.contains(expected.unwrap()), "{error}"),
    }
}

#[test]
fn a_link_can_be_stored() {
    let pair = Pair::following(
        Product::Messina,
        &format!("{STRONG}; CREATE INDEX i ON t (a); {VIEW}"),
    );
    let text = serde_json::to_string(&pair.followed).unwrap();
    assert_eq!(
        serde_json::from_str::<Followed>(&text).unwrap(),
        pair.followed
    );
}

#[test]
fn a_definition_has_the_columns_in_the_order_of_a_loaded_table() {
    let script = "CREATE TYPE place (x int); CREATE TABLE t (z int, c int, l list<frozen<place>>, f frozen<set<int>>, s int STATIC,
        PRIMARY KEY (z, c)) WITH CLUSTERING ORDER BY (c DESC) AND transactional_mode = 'full'; CREATE UNIQUE INDEX ON t (full(f), c)";
    let snapshot = Cluster::new(Product::Messina, script).snapshot();
    let definition = Definition::of(snapshot.side(&snapshot.stored.tables[0]).unwrap()).unwrap();
    let columns = definition.table.columns.iter();
    let columns = columns.map(|one| (one.name.as_str(), one.is_descending, one.is_multi_cell));
    assert_eq!(
        Vec::from_iter(columns),
        [
            ("z", false, false),
            ("c", true, false),
            ("f", false, false),
            ("l", false, true),
            ("s", false, false)
        ]
    );
    assert!(definition.is_strong);
    assert_eq!(definition.unique_indexes(), [[2, 1]]);
}

#[test]
fn the_marker_of_a_restore_is_no_part_of_a_comment() {
    let script = format!(
        "{KEYSPACE}; {PLAIN} WITH comment = 'own[restoring from a backup]';\nCREATE TRIGGER g ON t USING 'G';"
    );
    let (live, unread) = parse(script);
    assert_eq!(live.schema.tables[0].comment, "own");
    assert!(unread[0].starts_with("'CREATE TRIGGER g"), "{unread:?}");
}

#[rstest]
#[case("CREATE TABLE k.t (\n    k int CHECK k > 0,\n    PRIMARY KEY (k)\n) WITH cdc = true", &["CREATE TABLE k.t (\n    k int,\n    PRIMARY KEY (k)\n)"])]
#[case("ALTER TABLE k.t WITH cdc = true\n    AND comment = ''", &["ALTER TABLE k.t WITH cdc = true", "ALTER TABLE k.t WITH comment = ''"])]
#[case("ALTER TABLE k.t WITH cdc = true", &[])]
#[case("ALTER TABLE k.t ALTER a MASKED WITH system.mask_null()", &[])]
fn a_refused_statement_is_tried_in_parts(#[case] text: &str, #[case] expected: &[&str]) {
    let step = Step {
        text: text.to_owned(),
        is_essential: false,
    };
    let mut attempts = Attempts::default();
    attempts.note_refusal(&step, "no".to_owned());
    let smaller = attempts.untried(&[step]);
    assert_eq!(
        Vec::from_iter(smaller.iter().map(|one| &*one.text)),
        expected
    );
}

#[rstest]
#[case(
    "CREATE UNIQUE INDEX i ON t (a)",
    "CREATE INDEX i ON t (a)",
    Weight::Different
)]
#[case("CREATE UNIQUE INDEX i ON t (a)", "", Weight::Lacking)]
#[case(
    "CREATE UNIQUE INDEX i ON t (a)",
    "CREATE UNIQUE INDEX j ON t (a)",
    Weight::Note
)]
#[case("", "CREATE UNIQUE INDEX i ON t (a)", Weight::Different)]
#[case("", "CREATE INDEX i ON t (a)", Weight::Note)]
#[case(
    "CREATE INDEX i ON t (a)",
    "CREATE INDEX i ON t (b)",
    Weight::Different
)]
#[case(VIEW, "", Weight::Lacking)]
#[case("", VIEW, Weight::Note)]
#[case("", "ALTER TABLE t ADD c int", Weight::Note)]
#[case("ALTER TABLE t ALTER a CHECK a > 0", "", Weight::Lacking)]
#[case("", "ALTER TABLE t ALTER a CHECK a > 0", Weight::Different)]
#[case("ALTER TABLE t ALTER a MASKED WITH DEFAULT", "", Weight::Lacking)]
#[case("", "ALTER TABLE t WITH default_time_to_live = 9", Weight::Lacking)]
#[case("", "ALTER TABLE t WITH gc_grace_seconds = 9", Weight::Note)]
#[case("", "ALTER TABLE t WITH cdc = false", Weight::Lacking)]
#[case(
    "",
    "ALTER TABLE t WITH cdc = {'enabled': true, 'postimage': true, 'ttl': 9}",
    Weight::Note
)]
#[case(
    "ALTER TABLE t WITH cdc = {'enabled': true, 'preimage': 'full'}",
    "",
    Weight::Lacking
)]
fn differences_are_weighed(#[case] ours: &str, #[case] theirs: &str, #[case] expected: Weight) {
    let [source, target] = [ours, theirs]
        .map(|script| Cluster::new(Product::Messina, &format!("{STRONG}; {script}")).snapshot());
    let mut found = findings::between(
        &source.live,
        Target {
            live: &target.live,
            server: &target.server,
            knows_constraints: true,
        },
    );
    assert_eq!(
        Vec::from_iter(found.iter().map(|one| one.weight)),
        [expected]
    );
    findings::excuse_refused(&mut found, 1);
    assert_eq!(
        found[0].weight == Weight::Unavoidable,
        expected == Weight::Lacking
    );
}

#[test]
fn what_messina_would_refuse_is_no_difference_to_remove() {
    let table = "CREATE TABLE t (k int PRIMARY KEY, a int)";
    let (source, _) = parse(format!(
        "{KEYSPACE}; {table}; CREATE CUSTOM INDEX i ON t (a) USING 'com.example.Index';"
    ));
    let target = Cluster::new(Product::Messina, table).snapshot();
    let found = findings::between(
        &source,
        Target {
            live: &target.live,
            server: &target.server,
            knows_constraints: true,
        },
    );
    let weights = found.iter().map(|one| one.weight);
    assert_eq!(
        Vec::from_iter(weights.filter(|one| *one != Weight::Note)),
        [Weight::Unavoidable]
    );
}
