//! What a transaction reads, and its limits. `tests/golden` has its results.

#![expect(clippy::unwrap_used, reason = "tests")]

use cql_mutation::Mutation;
use cql_plan::{BindContext, KeyLimits, PlanError, PreparedKind, RowSink};
use cql_types::{Bound, Seconds, WriteTime};

use crate::rows::{Store, read, write};
use crate::support::{Outcome, Session, Values};

const CONTEXT: BindContext = BindContext {
    timestamp: WriteTime(1),
    node_time: 1,
    now: Seconds(1),
    unique: 1,
    statement: 0,
    key_limits: KeyLimits::DEFAULT,
};

const ROW: &str = "LET x = (SELECT * FROM t WHERE k = 1 AND c = 1);";

#[derive(Debug, Default, PartialEq)]
struct Cells(Vec<Option<Vec<u8>>>);

impl RowSink for Cells {
    fn begin_row(&mut self) {}

    fn cell(&mut self, cell: Option<&[u8]>) {
        self.0.push(cell.map(<[u8]>::to_vec));
    }
}

struct Fixture(Session, Store);

impl Fixture {
    fn new() -> Self {
        let mut session = Session::new();
        session.run("CREATE TABLE t (k int, c int, v int, w int, s text, PRIMARY KEY (k, c)) WITH transactional_mode = 'full'");
        Self(session, Store::new())
    }

    /// Runs a transaction, and returns how many columns each of its reads has.
    fn run(&mut self, body: &str, values: &[Bound<&[u8]>]) -> Result<Vec<usize>, PlanError> {
        let prepared = self
            .0
            .prepare(&format!("BEGIN TRANSACTION {body} COMMIT TRANSACTION"));
        let PreparedKind::Transaction(plan) = prepared.kind else {
            panic!("{body} is no transaction")
        };
        let (bound, keys) = plan.bind(&Values(values), &CONTEXT, &|_| false)?;
        let found = Vec::from_iter(
            keys.reads
                .iter()
                .map(|(table, command)| read(&self.1, table, command)),
        );
        write(&mut self.1, bound.evaluate(&found, &mut Cells::default())?);
        Ok(keys
            .reads
            .iter()
            .map(|(_, command)| command.columns.iter().count())
            .collect())
    }

    /// Whether a transaction has a conditional update. That must write and return what the transaction does.
    fn is_conditional(&mut self, body: &str, values: &[Bound<&[u8]>]) -> bool {
        let prepared = self
            .0
            .prepare(&format!("BEGIN TRANSACTION {body} COMMIT TRANSACTION"));
        let PreparedKind::Transaction(plan) = prepared.kind else {
            panic!("{body} is no transaction")
        };
        let (bound, keys) = plan.bind(&Values(values), &CONTEXT, &|_| false).unwrap();
        let Some(conditional) = bound.as_conditional(&keys) else {
            return false;
        };
        let (table, time) = (plan.first_table(), WriteTime(10));
        let reads = keys.reads.iter();
        let found = Vec::from_iter(reads.map(|(_, command)| read(&self.1, table, command)));
        let (mut result, mut returned) = (Cells::default(), Cells::default());
        let mut expected = bound.evaluate(&found, &mut result).unwrap();
        for mutation in &mut expected {
            mutation.update = mutation.update.at_time(table, time);
        }
        let rows = read(&self.1, table, &conditional.read);
        let (_, update) = conditional.evaluate(table, rows.clone(), time).unwrap();
        if conditional.returns_rows {
            let written = bound.write_returned(&keys, &rows, update.is_some(), &mut returned);
            written.unwrap();
            assert_eq!(returned, result, "{body} on {:?}", self.1);
        }
        let update = update.filter(|update| !update.is_empty());
        let actual = update.map(|update| Mutation::new(table, conditional.key.clone(), update));
        let [expected, actual] = [expected, Vec::from_iter(actual)].map(|mutations| {
            let mut store = self.1.clone();
            write(&mut store, mutations);
            store
        });
        assert_eq!(actual, expected, "{body} with {values:?} on {:?}", self.1);
        true
    }

    fn assert_refused(&mut self, body: &str, values: &[Bound<&[u8]>], reason: &str) {
        let error = self.run(body, values).unwrap_err();
        assert!(error.message.contains(reason), "{error}");
    }
}

fn numbers(count: usize) -> String {
    Vec::from_iter((0..count).map(|number| number.to_string())).join(", ")
}

#[test]
fn a_row_is_read_once_with_the_columns_that_are_used() {
    let body = format!(
        "{ROW} SELECT v FROM t WHERE k = 1 AND c = 1 LIMIT 1; IF x.w > 0 THEN \
         UPDATE t SET v += 1 WHERE k IN (1, 2) AND c = 1; UPDATE t SET v = x.v WHERE k = 3 AND c = 1; END IF"
    );
    assert_eq!(Fixture::new().run(&body, &[]), Ok(vec![2, 1]));
}

#[test]
fn a_conditional_update_writes_what_its_transaction_writes() {
    const WRITES: &str = "UPDATE t SET w = 7 WHERE k = 1 AND c = 2; \
        UPDATE t SET v += 1 WHERE k = 1 AND c = 1; DELETE FROM t WHERE k = 1 AND c = 1;";
    // Each is valid both as a number and as a text.
    let cells: [Bound<&[u8]>; 5] = [
        Bound::Null,
        Bound::Value(b"".as_slice()),
        Bound::Value(b"aaaa".as_slice()),
        Bound::Value(b"bbbb".as_slice()),
        Bound::Value(b"cccc".as_slice()),
    ];
    for stored in cells.into_iter().map(Some).chain([None]) {
        let mut fixture = Fixture::new();
        if let Some(cell) = stored {
            let insert = "INSERT INTO t (k, c, v, s) VALUES (1, 1, ?, ?);";
            fixture.run(insert, &[cell, cell]).unwrap();
        }
        assert!(fixture.is_conditional(WRITES, &[]));
        let mut check = |condition: &str, values: &[Bound<&[u8]>]| {
            let body = format!("{ROW} IF {condition} THEN {WRITES} END IF");
            fixture.is_conditional(&body, values)
        };
        for subject in ["x", "x.v", "x.s"] {
            assert!(check(&format!("{subject} IS NULL"), &[]));
            assert!(check(&format!("{subject} IS NOT NULL"), &[]));
        }
        for (column, first_value) in [("x.v", 2), ("x.s", 1)] {
            for operator in ["=", "!=", "<", "<=", ">", ">="] {
                for (index, operand) in cells.into_iter().enumerate() {
                    for condition in [
                        format!("{column} {operator} ?"),
                        format!("? {operator} {column}"),
                    ] {
                        assert_eq!(check(&condition, &[operand]), index >= first_value);
                    }
                }
            }
        }
    }
}

#[test]
fn a_conditional_update_returns_what_its_transaction_returns() {
    const OTHER: &str = "LET y = (SELECT * FROM t WHERE k = 1 AND c = 2);";
    const ADD: &str = "UPDATE t SET w += 1 WHERE k = 1 AND c = 3;";
    let (mut fixture, nine) = (Fixture::new(), ["x.v > 0"; 9].join(" AND "));
    for insert in [
        "INSERT INTO t (k, c, v) VALUES (2, 1, 1);",
        "UPDATE t SET w = 1 WHERE k = 1 AND c = 2;",
        "INSERT INTO t (k, c, v, s) VALUES (1, 1, 5, 'a');",
        "INSERT INTO t (k, c, v, w) VALUES (1, 3, 6, 7);",
    ] {
        fixture.run(insert, &[]).unwrap();
        for body in [
            format!("{ROW} SELECT x.v; DELETE FROM t WHERE k = 1;"),
            format!("{ROW} {OTHER} SELECT y.c, x.s, y.v, [applied]; IF x.v = 5 THEN {ADD} END IF"),
            format!(
                "{ROW} SELECT c, v FROM t WHERE k = 1 AND c = 2; IF x IS NULL THEN {ADD} END IF"
            ),
            format!("SELECT * FROM t WHERE k = 1 AND c = 3; {ADD}"),
            format!("{ROW} IF {nine} THEN {ADD} END IF"),
        ] {
            assert!(fixture.is_conditional(&body, &[]), "{body}");
        }
    }
}

#[test]
fn what_only_a_coordinator_can_evaluate_is_no_conditional_update() {
    const SET: &str = "UPDATE t SET w = 7 WHERE k = 1 AND c = 1;";
    let mut fixture = Fixture::new();
    assert!(fixture.is_conditional(&format!("{ROW} SELECT [applied]; {SET}"), &[]));
    for body in [
        format!("SELECT v FROM t WHERE k = 1; {SET}"),
        format!("SELECT v + 1 FROM t WHERE k = 1 AND c = 1; {SET}"),
        format!("{ROW} SELECT {}; {SET}", ["x.s"; 100].join(", ")),
        format!("{ROW} UPDATE t SET w = x.v WHERE k = 1 AND c = 1;"),
        format!("{ROW} IF x.v = x.w THEN {SET} END IF"),
        format!("{ROW} IF x.c = 1 THEN {SET} END IF"),
        format!("{ROW} IF x.v = 1 THEN DELETE FROM t WHERE k = 2; END IF"),
        format!("LET x = (SELECT v FROM t WHERE k = 1 LIMIT 1); IF x.v = 1 THEN {SET} END IF"),
        format!("{SET} DELETE FROM t WHERE k = 2;"),
        "UPDATE t SET s += 'a' WHERE k = 1 AND c = 1;".to_owned(),
    ] {
        assert!(!fixture.is_conditional(&body, &[]), "{body}");
    }
}

#[test]
fn keys_and_statements_are_limited() {
    let mut fixture = Fixture::new();
    let delete = |count| format!("DELETE FROM t WHERE k IN ({})", numbers(count));
    fixture
        .run(&format!("{ROW} {};", delete(256)), &[])
        .unwrap();
    fixture.assert_refused(
        &format!("SELECT v FROM t WHERE k = -1; {};", delete(256)),
        &[],
        "256 partitions",
    );
    fixture.assert_refused(
        &format!("{} AND c IN ({});", delete(256), numbers(257)),
        &[],
        "65536 rows",
    );
    let many = format!(
        "BEGIN TRANSACTION {} COMMIT TRANSACTION",
        "DELETE FROM t WHERE k = 1;".repeat(1_025)
    );
    assert!(
        matches!(fixture.0.run(&many), Outcome::Forbidden(_, why) if why.contains("1024 LETs"))
    );
    for (count, others) in [(256, Some(255)), (257, None)] {
        let batch = format!(
            "BEGIN BATCH DELETE FROM t WHERE k = 0 AND c = 0 IF EXISTS; {} APPLY BATCH",
            delete(count)
        );
        let PreparedKind::Batch(plan) = fixture.0.prepare(&batch).kind else {
            panic!("{batch} is no batch")
        };
        let bound = plan.bind_conditional(&Values(&[]), &CONTEXT);
        assert_eq!(bound.ok().map(|bound| bound.others.len()), others);
    }
}

#[test]
fn bytes_are_limited() {
    let (mut fixture, text) = (Fixture::new(), vec![b'a'; 600 << 10]);
    let value = Bound::Value(text.as_slice());
    fixture
        .run("UPDATE t SET s = ? WHERE k = 1 AND c = 1;", &[value])
        .unwrap();
    fixture.assert_refused(
        &format!("{ROW} SELECT x.v; IF x.s = ? AND x.s = ? THEN END IF"),
        &[value, value],
        "bytes of values",
    );
    fixture.assert_refused(
        "UPDATE t SET s = ? WHERE k IN (1, 2) AND c = 1;",
        &[value],
        "write at most",
    );
    fixture.assert_refused(
        &format!("{ROW} UPDATE t SET s += x.s WHERE k = 1 AND c = 1;"),
        &[],
        "write at most",
    );
    fixture.assert_refused(
        &format!("{ROW} SELECT {};", ["x.s"; 100].join(", ")),
        &[],
        "counting each use",
    );
    fixture.assert_refused(
        &format!("SELECT {} FROM t WHERE k = 1;", ["s"; 100].join(", ")),
        &[],
        "counting each use",
    );
}

#[test]
fn drivers_route_by_the_select_or_else_by_the_first_write() {
    let Fixture(mut session, _) = Fixture::new();
    session.run(
        "CREATE TABLE u (a int, b int, v int, PRIMARY KEY ((a, b))) WITH transactional_mode = 'full'",
    );
    for (body, indexes) in [
        (
            "SELECT v FROM t WHERE k = ?; DELETE FROM t WHERE k = ?;",
            &[0_u16][..],
        ),
        (
            "LET x = (SELECT v FROM t WHERE k = ? LIMIT 1); DELETE FROM t WHERE k = ?; DELETE FROM t WHERE k = ?;",
            &[1],
        ),
        (
            "UPDATE u SET v = ? WHERE b = ? AND a = ?; DELETE FROM t WHERE k = 1;",
            &[2, 1],
        ),
        // The markers of two statements do not make one key.
        (
            "DELETE FROM u WHERE a = ? AND b = 1; DELETE FROM u WHERE a = 1 AND b = ?;",
            &[],
        ),
        // A driver would look the key up in the table of the first marker.
        (
            "LET x = (SELECT v FROM t WHERE k = ? LIMIT 1); DELETE FROM u WHERE a = ? AND b = ?;",
            &[],
        ),
    ] {
        let prepared = session.prepare(&format!("BEGIN TRANSACTION {body} COMMIT TRANSACTION"));
        assert_eq!(prepared.pk_indexes, indexes, "{body}");
    }
}

#[test]
fn a_leader_calculates_from_a_default_as_its_coordinator_would() {
    let (mut fixture, body) = (
        Fixture::new(),
        "UPDATE t SET v = coalesce(v, 7) + 1 WHERE k = 1 AND c = 1;",
    );
    for _ in 0..2 {
        assert!(fixture.is_conditional(body, &[]));
        fixture.run(body, &[]).unwrap();
    }
    let branches = format!("{ROW} IF x IS NULL THEN {body} ELSE {body} END IF");
    assert!(!fixture.is_conditional(&branches, &[]));
    let trailing = format!("{ROW} IF x IS NULL THEN END IF {body}");
    assert!(!fixture.is_conditional(&trailing, &[]));
}

#[test]
fn only_a_write_that_leaves_out_a_not_null_column_reads_it() {
    let mut fixture = Fixture::new();
    fixture.0.run("ALTER TABLE t ALTER s CHECK NOT NULL");
    let other = "UPDATE t SET v = 1 WHERE k = 1 AND c = 1;";
    fixture.assert_refused(other, &[], "Column 's' is NOT NULL");
    let all = "UPDATE t SET s = 'a' WHERE k = 1 AND c = 1;";
    assert_eq!(fixture.run(all, &[]), Ok(vec![]));
    assert!(fixture.is_conditional(other, &[]));
    assert_eq!(fixture.run(other, &[]), Ok(vec![1]));
}
