//! A cached plan does what the plan of the text itself does, and the cache keeps what is used.

use cql_plan::{BindContext, KeyLimits, Paging, PlanError, Writes};
use cql_schema::{DataCenter, Proposer};
use cql_types::{Seconds, TableId, WriteTime};
use rstest::rstest;

use super::*;
use crate::statement::{Group0Statement, UtilityKind, WriteStatement};
use crate::tests::empty_cluster;
use crate::values::MarkerValues;

const CONTEXT: BindContext = BindContext {
    timestamp: WriteTime(1_000),
    node_time: 1_000,
    now: Seconds(100),
    unique: 7,
    statement: 0,
    key_limits: KeyLimits::DEFAULT,
};

const PAGING: Paging<'static> = Paging {
    rows: None,
    state: None,
    bytes: 1 << 20,
    tombstones: 1_000,
};

/// IDs and versions that count up.
struct Ids(u128);

impl Proposer for Ids {
    fn table_id(&mut self) -> TableId {
        TableId(self.version())
    }

    fn version(&mut self) -> Uuid {
        self.0 += 1;
        Uuid::from_u128(self.0)
    }

    fn write_time(&self) -> WriteTime {
        WriteTime(1)
    }

    fn data_centers(&self) -> Vec<DataCenter> {
        vec![DataCenter {
            name: Arc::from("dc1"),
            nodes: 1,
        }]
    }
}

/// A cache, and a schema that statements change. The keyspace `ks` is in use.
struct Fixture {
    state: ClusterState,
    cache: PlanCache,
    ids: Ids,
}

impl Fixture {
    fn new() -> Self {
        let mut fixture = Self {
            state: ClusterState::clone(&empty_cluster()),
            cache: PlanCache::new(Arc::default(), FastPaths::ENABLED),
            ids: Ids(0),
        };
        fixture.check(
            "CREATE KEYSPACE ks WITH replication = \
             {'class': 'SimpleStrategy', 'replication_factor': 1}",
        );
        fixture
    }

    fn with_table() -> Self {
        let mut fixture = Self::new();
        fixture.check(
            "CREATE TABLE t (k int, c int, v text, at timestamp, l list<int>, m map<text, int>, \
             PRIMARY KEY (k, c))",
        );
        fixture
    }

    fn hits(&self) -> u64 {
        self.cache.counters.plan_cache_hits.get()
    }

    /// Looks a text up once, checks the result against its own plan, and returns whether it hit.
    fn look_up(&self, text: &str) -> bool {
        let (state, before) = (&self.state, self.hits());
        let cached = self.cache.plan(state, Some("ks"), text, false, |_| {});
        let exact = Planned::exact(state, Some("ks"), text);
        assert_eq!(
            cached.map(|planned| bound(&planned)),
            exact.map(|planned| bound(&planned)),
            "{text}"
        );
        self.hits() > before
    }

    /// Looks a text up three times, and returns whether that ends with a hit. A schema change is
    /// applied afterwards.
    fn check(&mut self, text: &str) -> bool {
        let [.., is_hit] = [(); 3].map(|()| self.look_up(text));
        if let Ok(statement) = Statement::plan(&self.state, Some("ks"), text)
            && let StatementKind::Utility(utility) = &statement.kind
            && let UtilityKind::Group0(Group0Statement::Schema(change)) = &utility.kind
            && let Ok(delta) = cql_schema::apply(change, &self.state.schema, &mut self.ids)
        {
            self.state.schema = delta.schema.clone();
        }
        is_hit
    }
}

/// What a plan would read or write. The executor gives an error its span, so that is left out.
fn bound(planned: &Planned<'_>) -> Result<String, PlanError> {
    let values = match planned.literals.as_deref() {
        Some(literals) => MarkerValues::Literals(literals),
        None => MarkerValues::Named(Vec::new()),
    };
    let bound = bind(&planned.statement.kind, &values);
    bound.map_err(|error| PlanError {
        span: None,
        ..error
    })
}

fn bind(kind: &StatementKind, values: &MarkerValues<'_>) -> Result<String, PlanError> {
    Ok(match kind {
        StatementKind::Read(select) => {
            let plan = &select.plan;
            let command = plan.bind(values, &CONTEXT, &PAGING)?;
            let timeout = plan.timeout(values, &CONTEXT)?;
            let order = plan.cross_partition_order(values, &CONTEXT)?;
            let limit = order.map(|order| order.limit);
            let (columns, warnings) = (select.columns.id(), plan.warnings());
            format!("{command:?} {timeout:?} {limit:?} {columns:?} {warnings:?}")
        }
        StatementKind::Write(write) if write.is_conditional() => {
            let bound = match write {
                WriteStatement::One(plan) => plan.bind_conditional(values, &CONTEXT)?,
                WriteStatement::Batch(plan) => plan.bind_conditional(values, &CONTEXT)?,
            };
            format!("{:?} {:?}", bound.update, bound.timeout)
        }
        StatementKind::Write(write) => {
            let mut writes = Writes::default();
            match write {
                WriteStatement::One(plan) => plan.bind(values, &CONTEXT, &mut writes)?,
                WriteStatement::Batch(plan) => plan.bind(values, &CONTEXT, &mut writes)?,
            }
            let reads = writes.read_before_writes.len();
            format!("{:?} {:?} {reads}", writes.mutations, writes.timeout)
        }
        StatementKind::Transaction(transaction) => {
            let (_, keys) = transaction.plan.bind(values, &CONTEXT, &|_| false)?;
            let reads = Vec::from_iter(keys.reads.iter().map(|(_, command)| command));
            let writes = Vec::from_iter(keys.writes.iter().map(|(_, key)| key));
            format!(
                "{reads:?} {writes:?} {:?} {:?}",
                keys.timeout,
                transaction.columns.id()
            )
        }
        StatementKind::Use(_) | StatementKind::Explain(_) | StatementKind::Utility(_) => {
            String::new()
        }
    })
}

/// The statement in a line of either kind of golden script.
fn statement_of(line: &str, prefix: &str) -> Option<String> {
    let mut rest = line.strip_prefix(prefix)?;
    while rest.starts_with('@') {
        rest = rest.splitn(3, ' ').nth(2)?;
    }
    let lower = rest.to_lowercase();
    // A generated ID depends on the offset of its call in the text that was planned.
    let is_random = lower.contains("uuid()") || lower.contains("now()");
    let is_statement = rest.starts_with(char::is_alphabetic) && !is_random;
    is_statement.then(|| rest.replace("$KS", "ks").replace("\\n", "\n"))
}

#[rstest]
#[case::plans("cql/plan/testscripts", "> ", 200)]
#[case::nodes("tests/golden/scripts", "", 1_000)]
fn the_statements_of_golden_scripts_bind_as_without_the_cache(
    #[case] folder: &str,
    #[case] prefix: &str,
    #[case] least_hits: usize,
) {
    let folder = format!("{}/../../../{folder}", env!("CARGO_MANIFEST_DIR"));
    let mut hits = 0;
    for file in std::fs::read_dir(folder).unwrap() {
        let script = std::fs::read_to_string(file.unwrap().path()).unwrap();
        let mut fixture = Fixture::new();
        for text in script.lines().filter_map(|line| statement_of(line, prefix)) {
            hits += usize::from(fixture.check(&text));
        }
    }
    assert!(hits >= least_hits, "{hits}");
}

/// Most of these literals meet a plan that was made for one before them.
#[test]
fn each_literal_binds_to_each_type_as_without_the_cache() {
    let types = "ascii bigint blob boolean date decimal double duration float inet int smallint \
                 text time timestamp timeuuid tinyint uuid varint";
    let literals = "1|0|-1|- 1|007|128|-32769|2147483648|-9223372036854775808|86400000000000\
        |99999999999999999999|1.5|-0.0|1.|1e400|-2E-3|NaN|-Infinity|null|true|FALSE\
        |'12:00:00'|'2024-02-29'|'2023-02-29'|'::ffff:1.2.3.4'|''|'NOW'|'it''s'|$$it''s$$|'\u{e9}'\
        |0xCafe|0x|0X0|1h30m|-1mo|P1Y|-P0001-02-03T04:05:06|9999999999y\
        |123e4567-e89b-12d3-a456-426614174000|CAFE4567-E89B-42D3-A456-426614174000\
        |cafe4567-e89b-12d3-a456-426614174000";
    let forms = [
        "INSERT INTO t (k, v, p) VALUES (1, #, (#, null))",
        "UPDATE t SET e = [#, #] WHERE k IN ()",
        "UPDATE t SET m[1] = # WHERE k = 1 IF v IN (#, null)",
        "SELECT k FROM t WHERE v = # ALLOW FILTERING",
    ];
    for ty in types.split(' ') {
        let mut fixture = Fixture::new();
        fixture.check(&format!(
            "CREATE TABLE t (k int PRIMARY KEY, v {ty}, p tuple<{ty}, int>, e vector<{ty}, 2>, \
             m map<int, {ty}>)"
        ));
        for form in forms {
            let before = fixture.hits();
            for literal in literals.split('|') {
                let text = form.replace('#', literal);
                fixture.look_up(&text);
                fixture.look_up(&text);
            }
            assert!(fixture.hits() > before, "{ty}: {form}");
        }
    }
}

#[rstest]
#[case("SELECT v FROM t WHERE k = # AND c > -# LIMIT # USING TIMEOUT #ms")]
#[case("SELECT v FROM t WHERE k IN (#, 7) AND (c) IN ((#), (8)) /* request # */")]
#[case("SELECT v FROM t WHERE token(k) > token(#) PER PARTITION LIMIT #")]
#[case("SELECT count(1) FROM t WHERE v LIKE '#%' AND m['#'] = # ALLOW FILTERING")]
#[case("INSERT INTO t (k, c, l, m) VALUES (#, #, [#], {'#': #}) USING TTL # AND TIMESTAMP #")]
#[case("INSERT INTO t JSON '{\"k\": #, \"c\": #}' IF NOT EXISTS")]
#[case("UPDATE t SET l = [#] + l, m['#'] = # WHERE k = # AND c = # IF v = '#'")]
#[case("BEGIN BATCH USING TIMESTAMP # DELETE m['#'] FROM t WHERE k = # AND c = #; APPLY BATCH")]
fn other_literals_hit_from_the_third_text_on(#[case] form: &str) {
    let fixture = Fixture::with_table();
    let hits = ["1", "22", "333", "4"].map(|number| fixture.look_up(&form.replace('#', number)));
    assert_eq!(hits, [false, false, true, true]);
}

#[rstest]
#[case("SELECT c + # FROM t WHERE k = 1")]
#[case("SELECT v FROM t WHERE k = 1 AND c = 5 -#")]
#[case("SELECT v FROM t WHERE k = 1 AND (c) = #")]
#[case("UPDATE t SET v = blob_as_text(int_as_blob(#)) WHERE k = 1 AND c = 1")]
fn a_literal_that_stays_a_constant_is_part_of_the_key(#[case] form: &str) {
    let fixture = Fixture::with_table();
    let numbers = ["1", "1", "1", "2", "2", "2", "1"];
    let hits = numbers.map(|number| fixture.look_up(&form.replace('#', number)));
    assert_eq!(hits, [false, false, true, false, false, true, true]);
}

#[test]
fn a_literal_without_a_value_misses_and_leaves_the_plan() {
    let mut fixture = Fixture::with_table();
    let update = |at: &str| format!("UPDATE t SET at = '{at}' WHERE k = 1 AND c = 1");
    assert!(fixture.check(&update("2024-01-01")));
    assert!(!fixture.check(&update("now")));
    assert!(!fixture.check(&update("never")));
    assert!(fixture.look_up(&update("2025-01-01")));
}

#[rstest]
#[case("UPDATE t SET l[0] = 1 WHERE k = 1 AND c = 1")]
#[case("SELECT v FROM t WHERE k = 1 AND c = ?")]
fn a_shape_that_cannot_be_parameterized_is_remembered(#[case] text: &str) {
    let mut fixture = Fixture::with_table();
    assert!(!fixture.check(text));
    let plans = fixture.cache.plans.borrow();
    let entry = plans.entries.peek(plans.key.as_slice());
    assert!(matches!(entry, Some(Entry::Uncacheable)));
}

#[test]
fn the_cache_keeps_neither_values_nor_other_kinds_of_statements() {
    let mut fixture = Fixture::with_table();
    assert!(!fixture.check("CREATE ROLE ann WITH PASSWORD = 'sesame'"));
    assert!(!fixture.check("EXPLAIN SELECT v FROM t WHERE k = 1"));
    assert!(fixture.check("UPDATE t SET v = 'sesame' /* sesame */ WHERE k = 1 AND c IN (-1, 2)"));
    let plans = fixture.cache.plans.borrow();
    let entries = Vec::from_iter(plans.entries.iter());
    let [(key, Entry::Parameterized(statement, _))] = entries.as_slice() else {
        panic!("{} entries", entries.len());
    };
    assert!(!String::from_utf8_lossy(key).contains("sesame"));
    let shown = "UPDATE t SET v = ? WHERE k = ? AND c IN (?, ...)";
    assert_eq!(&*statement.text, shown);
    assert_eq!(
        &*statement.describe(&fixture.state.schema, false).text,
        shown
    );
}

#[rstest]
#[case("SELECT * FROM t WHERE k = ?", true)]
#[case("SELECT * FROM t WHERE k = 1", false)]
fn a_plan_serves_only_its_keyspace_and_schema(#[case] text: &str, #[case] has_values: bool) {
    let mut fixture = Fixture::with_table();
    let columns = |fixture: &Fixture, keyspace: Option<&str>| {
        let planned = fixture
            .cache
            .plan(&fixture.state, keyspace, text, has_values, |_| {});
        let statement = planned.ok()?.statement;
        statement.kind.columns().map(|columns| *columns.id())
    };
    let [first, .., last] = [(); 3].map(|()| columns(&fixture, Some("ks")).unwrap());
    assert!(first == last && fixture.hits() > 0);
    assert_eq!(columns(&fixture, Some("system")), None);
    assert_eq!(columns(&fixture, None), None);
    fixture.check("ALTER TABLE t ADD w int");
    assert_ne!(columns(&fixture, Some("ks")).unwrap(), first);
}

/// A text of 2 KB with a shape of its own.
fn numbered_shape(number: usize) -> String {
    format!("SELECT v AS v{number:<2000} FROM t WHERE k = 1")
}

#[test]
fn a_hot_plan_survives_a_stream_of_new_shapes() {
    let mut fixture = Fixture::with_table();
    let hot = "SELECT v FROM t WHERE k = 1";
    assert!(fixture.check(hot));
    for number in 0..1_500 {
        assert!(!fixture.look_up(&numbered_shape(number)));
    }
    assert!(fixture.cache.plans.borrow().entries.len() < 1_000);
    assert!(fixture.look_up(hot));
}

#[test]
fn a_full_cache_admits_new_plans_and_stays_within_its_size() {
    let mut fixture = Fixture::with_table();
    let hits = (0..300).filter(|number| fixture.check(&numbered_shape(*number)));
    assert!(hits.count() > 200);
    let plans = fixture.cache.plans.borrow();
    assert!(plans.entries.len() < 300 && plans.entries.weight() <= CACHE_BYTES);
}

#[test]
fn without_fast_paths_each_text_is_planned() {
    let mut fixture = Fixture::with_table();
    fixture.cache = PlanCache::new(Arc::default(), FastPaths::DISABLED);
    assert!(!fixture.check("SELECT v FROM t WHERE k = 1"));
}
