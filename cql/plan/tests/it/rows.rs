//! From written rows to result rows: `testscripts/rows` says what a SELECT gives back of what was written.
//!
//! A statement is written one microsecond after the one before; all of them happen in second 100.
//! `[fixed_shard]> t` gives table `t` the partitioner of that name.

#![expect(clippy::unwrap_used, reason = "tests")]

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::error::Error;
use std::ops::RangeBounds as _;
use std::task::Poll;

use cql_mutation::{
    Mutation, Order, PartitionHead, PartitionUpdate, Partitions, Progress, ReadCommand, ReadResult,
    Reconciler,
};
use cql_plan::{
    BindContext, Computation, ComputedValues, Paging, PlanError, PreparedKind, RangeAggregates,
    ReadPlan, ResultColumn, RowCursor, RowSink, Writes,
};
use cql_schema::Table;
use cql_types::{Bound, PartitionKey, Partitioner, Seconds, TableId, Token, WriteTime, to_literal};
use goldenscript::{Command, Context, Runner};

use crate::support::{Outcome, Session, Values};

pub(crate) type Store = BTreeMap<(TableId, Token, Vec<u8>), PartitionUpdate>;

/// Result rows as text.
struct Text<'c> {
    columns: &'c [ResultColumn],
    rows: Vec<Vec<String>>,
}

impl RowSink for Text<'_> {
    fn begin_row(&mut self) {
        self.rows.push(Vec::new());
    }

    fn cell(&mut self, value: Option<&[u8]>) {
        let row = self.rows.last_mut().unwrap();
        let column = self.columns.get(row.len()).unwrap();
        row.push(value.map_or_else(|| "null".to_owned(), |bytes| to_literal(&column.ty, bytes)));
    }
}

pub(crate) fn write(store: &mut Store, mutations: Vec<Mutation>) {
    for mutation in mutations {
        let place = (
            mutation.table,
            mutation.token,
            mutation.key.as_bytes().to_vec(),
        );
        let before = store.remove(&place).unwrap_or_default();
        store.insert(place, before.merge(mutation.update));
    }
}

pub(crate) fn read(store: &Store, table: &Table, command: &ReadCommand) -> ReadResult {
    let mut reconciler = Reconciler::new(command, table);
    for ((id, token, key), update) in store {
        let key = PartitionKey::from_bytes(key.clone().into()).unwrap();
        let wanted = match &command.partitions {
            Partitions::Keys(keys) => keys.contains(&key),
            Partitions::Range { start, end } => (*start, *end).contains(token),
        };
        if !wanted || *id != command.table {
            continue;
        }
        let mut head = PartitionHead::default();
        head.add(
            update.deletion,
            update.static_row.as_ref().map(|row| row.as_ref()),
        );
        head.tombstones = update.tombstones.clone().into();
        reconciler.begin_partition(Cow::Owned(key), *token, head);
        let mut rows: Vec<_> = update.rows.iter().collect();
        if command.order == Order::Reverse {
            rows.reverse();
        }
        for (key, row) in rows {
            let slices = command.slices.as_slice();
            let wanted = slices.iter().any(|slice| slice.contains(key));
            if wanted && reconciler.offer(key, row.as_ref()) != Progress::Budget {
                break;
            }
        }
        reconciler.close_partition();
    }
    reconciler.finish()
}

/// The result of a computation, and how often it has paused.
fn complete<T>(mut computation: Computation<'_, T>) -> (T, usize) {
    let mut pauses = 0;
    loop {
        match computation.resume() {
            Poll::Ready(done) => return (done, pauses),
            Poll::Pending => pauses += 1,
        }
        // This stands for the timeout of a request.
        if pauses > 1_000 && computation.is_in_long_call() {
            computation.interrupt();
        }
    }
}

/// The rows of a SELECT, and how often its functions have paused.
fn select(
    store: &Store,
    plan: &ReadPlan,
    values: &[Bound<&[u8]>],
    ctx: &BindContext,
    sink: &mut Text<'_>,
) -> (Result<(), PlanError>, usize) {
    let paging = Paging {
        rows: None,
        state: None,
        bytes: u64::MAX,
        tombstones: u64::MAX,
    };
    let command = plan.bind(values, ctx, &paging).unwrap();
    let mut result = read(store, plan.table(), &command);
    if let Some(cross_partition_order) = plan.cross_partition_order(values, ctx).unwrap() {
        result = result.sort_across_partitions(plan.table(), cross_partition_order);
    }

    let (projection, table) = (plan.projection(), plan.table());
    let mut groups = plan.groups(values, ctx, &paging).unwrap();
    let ctx = &plan.row_context(values, ctx);
    complete(Computation::new(|mut meter| async move {
        match (plan.is_aggregate(), projection.has_calls()) {
            (false, false) => {
                // Each slice has two rows, so the scripts also show that the projection resumes.
                let mut cursor = RowCursor::new(&result);
                while !cursor.is_done() {
                    let mut rows = 0..2;
                    let should_yield = |_| rows.next().is_none();
                    projection.rows_until(table, &mut cursor, ctx, sink, should_yield)?;
                }
                return Ok(());
            }
            (false, true) => {
                return projection
                    .rows_with_calls(table, &result, ctx, sink, &mut meter)
                    .await;
            }
            (true, false) => {
                groups.add(plan, &result, ctx)?;
                groups.finish(plan, ctx)?;
            }
            (true, true) => {
                groups
                    .add_with_calls(plan, &result, ctx, &mut meter)
                    .await?;
                groups.finish_with_calls(plan, ctx, &mut meter).await?;
            }
        }
        groups.write(sink);
        Ok(())
    }))
}

/// The rows that a statement gives, a line each.
pub(crate) fn run(
    session: &mut Session,
    store: &mut Store,
    text: &str,
    ctx: &BindContext,
) -> String {
    let prepared = match session.run(text) {
        Outcome::Prepared(prepared) => prepared,
        Outcome::Changed(_) => return String::new(),
        Outcome::Forbidden(code, error) => return format!("{code}: {error}\n"),
    };
    let calls = prepared
        .functions
        .as_ref()
        .map(|functions| complete(functions.call(&Values(&[]), *ctx)));
    let (computed, mut pauses) = match calls {
        Some((Ok(computed), pauses)) => (Some(computed), pauses),
        Some((Err(error), _)) => return format!("refused: {}\n", error.render(text)),
        None => (None, 0),
    };
    let values = &computed
        .as_ref()
        .map_or_else(Vec::new, ComputedValues::to_vec)[..];
    let mut writes = Writes::default();
    match &prepared.kind {
        PreparedKind::Write(plan) => plan.bind(values, ctx, &mut writes).unwrap(),
        PreparedKind::Batch(plan) => plan.bind(values, ctx, &mut writes).unwrap(),
        PreparedKind::Read(plan) => {
            let mut sink = Text {
                columns: prepared.columns.as_ref().unwrap(),
                rows: Vec::new(),
            };
            let (done, row_pauses) = select(store, plan, values, ctx, &mut sink);
            pauses += row_pauses;
            if let Err(error) = done {
                return format!("refused: {}\n", error.render(text));
            }
            let mut lines: Vec<String> = sink.rows.iter().map(|row| row.join(" | ")).collect();
            lines.extend((pauses > 0).then(|| format!("pauses: {pauses}")));
            return if lines.is_empty() {
                "no rows\n".to_owned()
            } else {
                lines.join("\n") + "\n"
            };
        }
        PreparedKind::Schema(_)
        | PreparedKind::SchemaBatch(_)
        | PreparedKind::Transaction(_)
        | PreparedKind::PruneView(_)
        | PreparedKind::Use(_)
        | PreparedKind::Truncate(..)
        | PreparedKind::Nothing
        | PreparedKind::Access
        | PreparedKind::Describe(_)
        | PreparedKind::Explain(_) => {}
    }
    let Writes {
        mut mutations,
        read_before_writes,
        ..
    } = writes;
    for pending in read_before_writes {
        let found = read(store, pending.table(), pending.command());
        if let Err(error) = pending.finish(&found, &mut mutations) {
            return format!("refused: {}\n", error.render(text));
        }
    }
    write(store, mutations);
    String::new()
}

#[rstest::rstest]
fn rows_come_back_as_written(#[values("rows", "functions")] script: &str) {
    let path = format!("{}/testscripts/{script}", env!("CARGO_MANIFEST_DIR"));
    let mut written = Written {
        session: Session::new(),
        store: Store::new(),
        time: 1_000,
    };
    goldenscript::run(&mut written, path).unwrap();
}

#[rstest::rstest]
#[case::short("i < 15000", false)]
#[case::endless("i >= 0", true)]
fn only_a_long_call_pauses_when_it_runs_on(#[case] condition: &str, #[case] pauses: bool) {
    let mut session = Session::new();
    session.run("CREATE TABLE t (k int PRIMARY KEY, v int)");
    session.run(&format!(
        "CREATE FUNCTION f(a int) CALLED ON NULL INPUT RETURNS int LANGUAGE java AS
        'int[] all = new int[50000]; for (int i = 0; {condition}; i++) a = i; return a + all.length;'"
    ));
    let prepared = session.prepare("INSERT INTO t (k, v) VALUES (1, f(1))");
    let ctx = BindContext {
        timestamp: WriteTime(1),
        node_time: 1,
        now: Seconds(100),
        unique: 1,
        statement: 0,
        key_limits: cql_plan::KeyLimits::DEFAULT,
    };
    let functions = prepared.functions.as_ref().unwrap();
    let mut computation = functions.call(&Values(&[]), ctx);
    assert!(computation.resume().is_pending());
    assert!(computation.heap_bytes() >= 200_000 && !computation.is_in_long_call());
    drop(computation.run_on());
    assert_eq!(computation.is_in_long_call(), pauses);
    assert_eq!(computation.retained_bytes() >= 200_000, pauses);
}

#[rstest::rstest]
#[case::values("max", "text", "'")]
#[case::sums("sum", "varint", "")]
fn partial_states_stop_growing_at_their_limit(
    #[case] function: &str,
    #[case] ty: &str,
    #[case] quote: &str,
) {
    let (mut session, mut store) = (Session::new(), Store::new());
    let ctx = BindContext {
        timestamp: WriteTime(1),
        node_time: 1,
        now: Seconds(100),
        unique: 1,
        statement: 0,
        key_limits: cql_plan::KeyLimits::DEFAULT,
    };
    let columns = Vec::from_iter((0..32).map(|n| format!("c{n} {ty}"))).join(", ");
    session.run(&format!("CREATE TABLE t (k int PRIMARY KEY, {columns})"));
    let digits = "9".repeat(3_000);
    for n in 0..32 {
        let insert = format!("INSERT INTO t (k, c{n}) VALUES (1, {quote}{digits}{quote})");
        assert_eq!(run(&mut session, &mut store, &insert, &ctx), "");
    }
    let selection = Vec::from_iter((0..32).map(|n| format!("{function}(c{n})"))).join(", ");
    let prepared = session.prepare(&format!("SELECT {selection} FROM t"));
    let PreparedKind::Read(plan) = &prepared.kind else {
        panic!("the SELECT is not a read")
    };
    let paging = Paging {
        rows: None,
        state: None,
        bytes: u64::MAX,
        tombstones: u64::MAX,
    };
    let values: &[Bound<&[u8]>] = &[];
    let command = plan.bind(values, &ctx, &paging).unwrap();
    let rows = read(&store, plan.table(), &command);
    let aggregates = RangeAggregates::of(plan).unwrap();
    let mut states = aggregates.empty_states();
    assert!(!aggregates.add_rows(&mut states, &rows, ctx.now));
    let bytes = states.encode().len();
    assert!((8_192..16_384).contains(&bytes), "{bytes}");
}

struct Written {
    session: Session,
    store: Store,
    time: i64,
}

impl Runner for Written {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &Context) -> Result<String, Box<dyn Error>> {
        if context.tags.first().map(String::as_str) == Some("fixed_shard") {
            let partitioner = Partitioner::FixedShard;
            self.session.repartition(&command.name, partitioner);
            return Ok(String::new());
        }
        self.time += 1;
        let ctx = BindContext {
            timestamp: WriteTime(self.time),
            node_time: self.time,
            now: Seconds(100),
            unique: u64::try_from(self.time)?,
            statement: 0,
            key_limits: cql_plan::KeyLimits::DEFAULT,
        };
        Ok(run(&mut self.session, &mut self.store, &command.name, &ctx))
    }
}

#[test]
fn a_statement_is_outdated_only_by_its_own_functions() {
    let mut session = Session::new();
    let function = |signature: &str, result: u8| {
        format!(
            "CREATE OR REPLACE FUNCTION {signature} CALLED ON NULL INPUT RETURNS int LANGUAGE java AS 'return {result};'"
        )
    };
    for signature in ["hide(a int)", "step(a int, b int)", "f(a int)"] {
        session.run(&function(signature, 0));
    }
    session.run("CREATE AGGREGATE total(int) SFUNC step STYPE int");
    session.run("CREATE TABLE t (id int PRIMARY KEY, v int MASKED WITH hide())");
    for (signature, is_current) in [
        ("other(a int)", true),
        ("hide(a int)", false),
        ("step(a int, b int)", false),
        ("f(a int)", false),
        ("f(a text)", false),
    ] {
        let Outcome::Prepared(prepared) = session.run("SELECT total(v) FROM t WHERE id = f(1)")
        else {
            panic!("the SELECT was refused")
        };
        assert!(matches!(
            session.run(&function(signature, 1)),
            Outcome::Changed(_)
        ));
        assert_eq!(
            prepared.functions.unwrap().are_current(&session.schema),
            is_current,
            "{signature}"
        );
    }
}

#[test]
fn a_statement_is_outdated_by_a_function_that_shadows_a_native_one() {
    let function = |signature: &str| {
        format!(
            "CREATE FUNCTION {signature} CALLED ON NULL INPUT RETURNS int LANGUAGE java AS 'return 0;'"
        )
    };
    let aggregate = "CREATE AGGREGATE sum(int) SFUNC step STYPE int".to_owned();
    let insert = "INSERT INTO t (id, v) VALUES (1, from_json(?))";
    for (statement, definition, is_current) in [
        ("SELECT abs(v) FROM t", function("abs(a int)"), false),
        ("SELECT abs(v) FROM t", function("other(a int)"), true),
        ("SELECT system.abs(v) FROM t", function("abs(a int)"), true),
        ("SELECT sum(v) FROM t", aggregate, false),
        (insert, function("from_json(a text)"), false),
    ] {
        let mut session = Session::new();
        session.run("CREATE TABLE t (id int PRIMARY KEY, v int)");
        session.run(&function("step(a int, b int)"));
        let prepared = session.prepare(statement);
        assert!(prepared.functions.is_none(), "{statement}");
        assert!(matches!(session.run(&definition), Outcome::Changed(_)));
        assert_eq!(
            prepared.native_calls.are_current(&session.schema),
            is_current,
            "{statement} after {definition}"
        );
    }
}

#[test]
fn changes_of_lists_by_index_are_bounded() {
    let mut session = Session::new();
    session.run("CREATE TABLE t (id int PRIMARY KEY, l list<int>)");
    let update = |count: usize| {
        let changes = vec!["l[0] = 1"; count];
        format!("UPDATE t SET {} WHERE id = 1", changes.join(", "))
    };
    assert!(matches!(session.run(&update(100)), Outcome::Prepared(_)));
    let Outcome::Forbidden(code, text) = session.run(&update(101)) else {
        panic!("too many changes were planned");
    };
    assert_eq!(code, "INVALID");
    assert!(text.contains("at most 100 are allowed"), "{text}");
}

#[test]
fn expired_elements_have_no_index() {
    let mut session = Session::new();
    let mut store = Store::new();
    let mut at = |now: i64, text: &str| {
        let ctx = BindContext {
            timestamp: WriteTime(now * 1_000_000),
            node_time: now * 1_000_000,
            now: Seconds(now),
            unique: 1,
            statement: 0,
            key_limits: cql_plan::KeyLimits::DEFAULT,
        };
        run(&mut session, &mut store, text, &ctx)
    };
    at(
        1,
        "CREATE TABLE t (id int PRIMARY KEY, n int, l list<text>)",
    );
    at(1, "INSERT INTO t (id, n, l) VALUES (1, 1, ['a', 'b', 'c'])");
    at(2, "UPDATE t USING TTL 10 SET l[1] = 'short' WHERE id = 1");
    let select = "SELECT l FROM t WHERE id = 1";
    assert_eq!(at(11, select), "['a', 'short', 'c']\n");
    assert_eq!(at(12, select), "['a', 'c']\n");
    at(13, "UPDATE t SET l[1] = 'last' WHERE id = 1");
    assert_eq!(at(13, select), "['a', 'last']\n");
    let refused = at(13, "DELETE l[2] FROM t WHERE id = 1");
    assert!(refused.contains("list has size 2"), "{refused}");
    // A deletion hides the elements whatever their own times are.
    at(14, "UPDATE t SET l = null WHERE id = 1");
    let refused = at(15, "UPDATE t SET l[0] = 'x' WHERE id = 1");
    assert!(refused.contains("which is null"), "{refused}");
}

#[test]
fn long_numbers_are_stored_and_not_calculated_with() {
    let mut session = Session::new();
    let mut store = Store::new();
    let ctx = BindContext {
        timestamp: WriteTime(1),
        node_time: 1,
        now: Seconds(1),
        unique: 1,
        statement: 0,
        key_limits: cql_plan::KeyLimits::DEFAULT,
    };
    let mut run = |text: &str| run(&mut session, &mut store, text, &ctx);
    run("CREATE TABLE t (id int PRIMARY KEY, v varint, d decimal)");
    let digits = "7f".repeat(10_000);
    run(&format!(
        "INSERT INTO t (id, v, d) VALUES (1, blob_as_varint(0x{digits}), blob_as_decimal(0x00000005{digits}))"
    ));
    assert_eq!(
        run("SELECT varint_as_blob(v), decimal_as_blob(d), varint_as_blob(max(v)) FROM t"),
        format!("0x{digits} | 0x00000005{digits} | 0x{digits}\n")
    );
    for term in [
        "v + 1",
        "v * v",
        "v % 7",
        "-d",
        "d / 7",
        "1 / d",
        "CAST(v AS decimal)",
        "CAST(v AS text)",
        "CAST(d AS text)",
        "CAST(d AS double)",
        "round(d)",
        "exp(d)",
        "sum(v)",
        "avg(d)",
    ] {
        let answer = run(&format!("SELECT {term} FROM t"));
        assert!(
            answer.contains("limited to 20000 digits"),
            "{term}: {answer}"
        );
    }
}
