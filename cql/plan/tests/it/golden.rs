//! Golden scripts: `testscripts/` say what a statement is planned to.
//!
//! A command is a statement behind `>`, run in the session of the script; a tag changes that:
//!
//! * `[with]> value, ...` behind a statement with markers binds them: CQL literals of scalar types, `0x...` for the bytes
//!   of any type, `null`, `unset`.
//! * `[rows]> text` prints the rows of a DESCRIBE or the lines of an EXPLAIN.
//!
//! Bound with write time 1000 µs, at second 100.

#![expect(
    clippy::unwrap_used,
    reason = "a script that cannot be run fails its test"
)]

use std::error::Error;
use std::fmt::Write as _;
use std::ops::Bound as Limit;

use cql_mutation::{
    Mutation, Order, Partitions, ReadCommand, ReadResult, Row, RowRef, Slice, Statics,
};
use cql_plan::{
    BindContext, BoundConditional, Paging, Prepared, PreparedKind, Writes, check_count,
};
use cql_schema::Table;
use cql_types::{
    Bound, PartitionKey, Seconds, WriteTime, decode_clustering, parse_scalar, to_literal,
};
use goldenscript::{Command, Context, Runner};

use crate::support::{Outcome, Session, Values};

const CTX: BindContext = BindContext {
    timestamp: WriteTime(1000),
    node_time: 1000,
    now: Seconds(100),
    unique: 7,
    statement: 0,
    key_limits: cql_plan::KeyLimits::DEFAULT,
};

const PAGING: Paging<'static> = Paging {
    rows: Some(5000),
    state: None,
    bytes: 1 << 20,
    tombstones: 1000,
};

#[rstest::rstest]
#[case("insert")]
#[case("update")]
#[case("delete")]
#[case("batch")]
#[case("conditional")]
#[case("counter")]
#[case("cdc")]
#[case("select")]
#[case("where")]
#[case("filtering")]
#[case("index_hints")]
#[case("order")]
#[case("selectors")]
#[case("terms")]
#[case("ddl")]
#[case("renames")]
#[case("describe")]
#[case("explain")]
#[case("unsupported")]
fn script(#[case] name: &str) {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/testscripts");
    let mut planner = Planner {
        session: Session::new(),
        waiting: None,
    };
    goldenscript::run(&mut planner, format!("{folder}/{name}")).unwrap();
}

struct Planner {
    session: Session,
    /// The last statement, if its markers have no values yet.
    waiting: Option<(String, Box<Prepared>)>,
}

impl Runner for Planner {
    type Command = Command;

    fn run(&mut self, command: &Command, context: &Context) -> Result<String, Box<dyn Error>> {
        let text = command.name.replace("\\n", "\n");
        match context.tags.first().map(String::as_str) {
            Some("with") => {
                let (statement, prepared) = self.waiting.take().ok_or("nothing to bind")?;
                Ok(bind_all(&prepared, &statement, &text))
            }
            Some("rows") => Ok(match self.session.run(&text) {
                Outcome::Prepared(prepared) => rows(&self.session, &text, &prepared),
                other => answer(other).0,
            }),
            Some(other) => Err(format!("there is no tag {other}").into()),
            None => {
                let (mut out, prepared) = answer(self.session.run(&text));
                if let Some(prepared) = prepared {
                    if prepared.variables.is_empty() {
                        out += &bind_all(&prepared, &text, "")
                    } else {
                        self.waiting = Some((text, prepared))
                    }
                }
                Ok(out)
            }
        }
    }
}

/// What is known before values are bound.
fn answer(outcome: Outcome) -> (String, Option<Box<Prepared>>) {
    let mut out = String::new();
    match outcome {
        Outcome::Forbidden(code, error) => write!(out, "{code}: {error}").unwrap(),
        Outcome::Changed(delta) => {
            for event in &delta.events {
                let (change, target) = (event.change.as_str(), event.target.as_str());
                let name = event.name.as_deref().unwrap_or("");
                let line = format!("{change} {target} {} {name}", event.keyspace);
                writeln!(out, "{}", line.trim_end()).unwrap();
            }
            if out.is_empty() {
                out.push_str("nothing");
            }
        }
        Outcome::Prepared(prepared) => {
            describe(&prepared, &mut out);
            return (out, Some(prepared));
        }
    }
    (out, None)
}

fn bind_all(prepared: &Prepared, text: &str, given: &str) -> String {
    let mut out = String::new();
    let values = parse(prepared, given);
    let bound: Vec<Bound<&[u8]>> = values.iter().map(Bound::view).collect();
    match check_count(&prepared.variables, bound.len()) {
        Ok(()) => bind(prepared, text, &bound, &mut out),
        Err(error) => write!(out, "refused: {}", error.render(text)).unwrap(),
    }
    out
}

fn rows(session: &Session, text: &str, prepared: &Prepared) -> String {
    let rows = match &prepared.kind {
        PreparedKind::Describe(plan) => plan
            .objects(&session.schema)
            .map(|all| Vec::from_iter(all.iter().map(cql_plan::DescribedObject::row))),
        PreparedKind::Explain(plan) => {
            Ok(plan.lines.iter().map(|line| vec![line.clone()]).collect())
        }
        _ => return "no rows".to_owned(),
    };
    match rows {
        Ok(rows) if rows.is_empty() => "no rows".to_owned(),
        Ok(rows) => rows
            .iter()
            .map(|row| row.join(" | ").replace('\n', "\\n"))
            .collect::<Vec<_>>()
            .join("\n"),
        Err(error) => format!("refused: {}", error.render(text)),
    }
}

fn describe(prepared: &Prepared, out: &mut String) {
    if !prepared.variables.is_empty() {
        let variables: Vec<String> = prepared
            .variables
            .iter()
            .map(|one| format!("{} {}", one.name, one.ty))
            .collect();
        writeln!(out, "markers: {}", variables.join(", ")).unwrap();
        let mut tables: Vec<&str> = prepared.variables.iter().map(|one| &*one.table).collect();
        tables.dedup();
        if tables.len() > 1 {
            writeln!(out, "tables: {}", tables.join(", ")).unwrap();
        }
    }
    if !prepared.pk_indexes.is_empty() {
        writeln!(out, "routing: {:?}", prepared.pk_indexes).unwrap();
    }
    if let Some(columns) = &prepared.columns {
        let columns: Vec<String> = columns
            .iter()
            .map(|one| format!("{} {}", one.name, one.ty))
            .collect();
        writeln!(out, "result: {}", columns.join(", ")).unwrap();
    }
}

fn parse(prepared: &Prepared, given: &str) -> Vec<Bound<Vec<u8>>> {
    given
        .split(", ")
        .filter(|text| !text.is_empty())
        .enumerate()
        .map(|(index, text)| match text {
            "null" => Bound::Null,
            "unset" => Bound::Unset,
            _ => {
                let ty = prepared.variables.get(index).map(|one| &one.ty);
                match (text.strip_prefix("0x"), ty) {
                    (Some(hex), _) => Bound::Value(unhex(hex)),
                    (None, Some(ty)) => {
                        Bound::Value(parse_scalar(ty, text.trim_matches('\'')).unwrap())
                    }
                    (None, None) => Bound::Null,
                }
            }
        })
        .collect()
}

fn bind(prepared: &Prepared, text: &str, values: &[Bound<&[u8]>], out: &mut String) {
    let mut writes = Writes::default();
    let bound = match &prepared.kind {
        PreparedKind::Write(plan) if plan.is_conditional() => plan
            .bind_conditional(&Values(values), &CTX)
            .map(|bound| show_conditional(&bound, out)),
        PreparedKind::Batch(plan) if plan.is_conditional() => plan
            .bind_conditional(&Values(values), &CTX)
            .map(|bound| show_conditional(&bound, out)),
        PreparedKind::Write(plan) => plan.bind(values, &CTX, &mut writes).map(|()| {
            show_writes(&writes, &[plan.table()], out);
        }),
        PreparedKind::Batch(plan) => plan.bind(values, &CTX, &mut writes).map(|()| {
            let kind = if plan.logged { "logged" } else { "unlogged" };
            writeln!(out, "batch: {kind}").unwrap();
            let tables: Vec<_> = plan.statements.iter().map(|one| one.table()).collect();
            show_writes(&writes, &tables, out);
        }),
        PreparedKind::Read(plan) if plan.changes_of().is_some() => plan
            .bind_feed(values, &CTX, &PAGING)
            .map(|feed| writeln!(out, "{feed:?}").unwrap()),
        PreparedKind::Read(plan) => plan.bind(values, &CTX, &PAGING).map(|command| {
            show_command(&command, plan.table(), out);
            for warning in plan.warnings() {
                writeln!(out, "warning: {warning}").unwrap();
            }
        }),
        PreparedKind::Use(keyspace) => {
            writeln!(out, "use {keyspace}").unwrap();
            Ok(())
        }
        PreparedKind::Truncate(table, _) => {
            writeln!(out, "truncate {}.{}", table.keyspace, table.name).unwrap();
            Ok(())
        }
        PreparedKind::Schema(_)
        | PreparedKind::SchemaBatch(_)
        | PreparedKind::Transaction(_)
        | PreparedKind::PruneView(_)
        | PreparedKind::Nothing
        | PreparedKind::Access
        | PreparedKind::Describe(_)
        | PreparedKind::Explain(_) => Ok(()),
    };
    if let Err(error) = bound {
        writeln!(out, "refused: {}", error.render(text)).unwrap();
    }
}

/// What is read, and what is written if the partition is empty.
fn show_conditional(bound: &BoundConditional, out: &mut String) {
    let BoundConditional { table, update, .. } = bound;
    show_command(&update.read, table, out);
    match update.evaluate(table, ReadResult::default(), CTX.timestamp) {
        Ok((_, Some(written))) => show_mutations(
            &[Mutation::new(table, update.key.clone(), written)],
            &[table],
            out,
        ),
        Ok((_, None)) => out.push_str("not applied to an empty partition\n"),
        Err(error) => writeln!(out, "refused: {error}").unwrap(),
    }
}

/// What is written, and what is read for it first.
fn show_writes(writes: &Writes, tables: &[&std::sync::Arc<Table>], out: &mut String) {
    show_mutations(&writes.mutations, tables, out);
    for pending in &writes.read_before_writes {
        out.push_str("after a read: ");
        show_command(pending.command(), pending.table(), out);
    }
}

fn show_mutations(mutations: &[Mutation], tables: &[&std::sync::Arc<Table>], out: &mut String) {
    for mutation in mutations {
        let table = tables
            .iter()
            .find(|table| table.id == mutation.table)
            .unwrap();
        writeln!(out, "{} {}", table.name, key(&mutation.key, table)).unwrap();
        let update = &mutation.update;
        if let Some(deletion) = update.deletion {
            writeln!(
                out,
                "  deleted@{}/{}",
                deletion.timestamp, deletion.deleted_at
            )
            .unwrap();
        }
        for range in update.tombstones.iter() {
            writeln!(
                out,
                "  {} deleted@{}/{}",
                slice(range.start, range.end),
                range.deletion.timestamp,
                range.deletion.deleted_at
            )
            .unwrap();
        }
        if let Some(row) = &update.static_row {
            writeln!(out, "  static: {}", show_row(row.as_ref(), table)).unwrap();
        }
        for (position, row) in &update.rows {
            let row = show_row(row.as_ref(), table);
            writeln!(out, "  {}: {row}", clustering(position, table)).unwrap();
        }
    }
}

/// The row with names in the place of numbers.
fn show_row(row: RowRef<'_>, table: &Table) -> String {
    let row = Row::from(row);
    let text = row.to_string();
    text.split(' ')
        .map(|part| {
            let named = part.split_once('=').and_then(|(number, rest)| {
                let number = cql_schema::ColumnNumber(number.parse().ok()?);
                Some(format!("{}={rest}", table.column_by_number(number)?.name))
            });
            named.unwrap_or_else(|| part.to_owned())
        })
        .collect::<Vec<_>>()
        .join(" ")
}

fn show_command(command: &ReadCommand, table: &Table, out: &mut String) {
    let what = if command.distinct {
        "partitions of"
    } else {
        "rows of"
    };
    match &command.partitions {
        Partitions::Keys(keys) => {
            let keys: Vec<String> = keys.iter().map(|one| key(one, table)).collect();
            writeln!(out, "{what} {} {}", table.name, keys.join(" ")).unwrap();
        }
        Partitions::Range { start, end } => {
            let bound = |bound: &Limit<cql_types::Token>| match bound {
                Limit::Unbounded => "-".to_owned(),
                Limit::Included(token) => format!("={}", token.0),
                Limit::Excluded(token) => token.0.to_string(),
            };
            writeln!(
                out,
                "{what} {} tokens {} .. {}",
                table.name,
                bound(start),
                bound(end)
            )
            .unwrap();
        }
    }
    if command.slices.as_slice() != [Slice::all()] {
        let slices: Vec<String> = command
            .slices
            .as_slice()
            .iter()
            .map(|one| show_slice(one, table))
            .collect();
        let slices = if slices.is_empty() {
            "none".to_owned()
        } else {
            slices.join(" ")
        };
        writeln!(out, "slices: {slices}").unwrap();
    }
    let columns: Vec<&str> = command
        .columns
        .iter()
        .filter_map(|number| Some(&*table.column_by_number(number)?.name))
        .collect();
    let mut element_metadata = vec![format!("columns [{}]", columns.join(", "))];
    if command.order == Order::Reverse {
        element_metadata.push("reverse".to_owned());
    }
    match command.statics {
        Statics::Skip => {}
        Statics::Fetch => element_metadata.push("statics".to_owned()),
        Statics::StandAlone => element_metadata.push("statics alone".to_owned()),
    }
    if let Some(limit) = command.row_limit {
        element_metadata.push(format!("limit {limit}"));
    }
    if let Some(limit) = command.per_partition_limit {
        element_metadata.push(format!("limit {limit} a partition"));
    }
    if ![5000, u64::MAX].contains(&command.page.rows) {
        element_metadata.push(format!("page {}", command.page.rows));
    }
    writeln!(out, "{}", element_metadata.join(", ")).unwrap();
    for comparison in command.filter.comparisons() {
        let (column, predicate) = (&comparison.column, &comparison.predicate);
        writeln!(out, "filter: {column:?} {predicate:?}").unwrap();
    }
}

fn key(key: &PartitionKey, table: &Table) -> String {
    let types = table.partition_types();
    let values: Vec<String> = key
        .components(types.len())
        .unwrap()
        .zip(types)
        .map(|(value, ty)| to_literal(ty, value))
        .collect();
    format!("({})", values.join(", "))
}

fn clustering(position: &[u8], table: &Table) -> String {
    let types = table.clustering_types();
    if types.is_empty() && position.is_empty() {
        return "()".to_owned();
    }
    match decode_clustering(types, position) {
        Ok(values) => {
            let values: Vec<String> = values
                .iter()
                .zip(types)
                .map(|(value, (ty, _))| to_literal(ty, value))
                .collect();
            format!("({})", values.join(", "))
        }
        Err(_) => hex(position),
    }
}

fn show_slice(one: &Slice, table: &Table) -> String {
    match one.single_row() {
        Some(position) => format!("row {}", clustering(position, table)),
        None => slice(&one.start, &one.end),
    }
}

fn slice(start: &[u8], end: &[u8]) -> String {
    format!("[{} .. {})", hex(start), hex(end))
}

fn hex(bytes: &[u8]) -> String {
    let mut out = "0x".to_owned();
    for byte in bytes {
        write!(out, "{byte:02x}").unwrap();
    }
    out
}

fn unhex(hex: &str) -> Vec<u8> {
    (0..hex.len())
        .step_by(2)
        .map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap())
        .collect()
}
