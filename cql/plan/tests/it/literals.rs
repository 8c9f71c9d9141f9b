//! Whatever a literal is made of, a statement that names it writes the value that it stands for.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

#[path = "../../../types/tests/it/generate.rs"]
mod generate;

use cql_mutation::{ColumnRef, Mutation};
use cql_plan::{BindContext, LiteralValues, Prepared, PreparedKind, Writes, prepare_parameterized};
use cql_schema::ColumnNumber;
use cql_syntax::{LiteralToken, parse_statement, scan_shape};
use cql_types::{Bound, CqlType, Seconds, WriteTime, to_literal};
use proptest::prelude::*;

use crate::support::{Outcome, Session};
use generate::Generator;

const CONTEXT: BindContext = BindContext {
    timestamp: WriteTime(1),
    node_time: 1,
    now: Seconds(1),
    unique: 1,
    statement: 0,
    key_limits: cql_plan::KeyLimits::DEFAULT,
};

/// A type whose name says all about it.
fn is_plain(ty: &CqlType) -> bool {
    match ty {
        CqlType::Udt { .. } => false,
        CqlType::List { element, .. }
        | CqlType::Set { element, .. }
        | CqlType::Vector { element, .. } => is_plain(element),
        CqlType::Map { key, value, .. } => is_plain(key) && is_plain(value),
        CqlType::Tuple(parts) => parts.iter().all(is_plain),
        _ => true,
    }
}

/// What an INSERT of a literal writes, or why it is refused; `None` if no column has the type.
fn written(ty: &CqlType, literal: &str) -> Option<Result<Vec<u8>, String>> {
    let mut session = Session::new();
    let create = format!("CREATE TABLE t (p int PRIMARY KEY, v {ty})");
    if let Outcome::Forbidden(..) = session.run(&create) {
        return None; // such as a set of durations
    }
    let insert = format!("INSERT INTO t (p, v) VALUES (1, {literal})");
    let prepared = match session.run(&insert) {
        Outcome::Prepared(prepared) => prepared,
        Outcome::Changed(_) => panic!("{insert} changed the schema"),
        Outcome::Forbidden(_, error) => return Some(Err(error)),
    };
    let PreparedKind::Write(plan) = &prepared.kind else {
        panic!("{insert} is no write");
    };
    let none: &[Bound<&[u8]>] = &[];
    let mut writes = Writes::default();
    if let Err(error) = plan.bind(none, &CONTEXT, &mut writes) {
        return Some(Err(error.render(&insert)));
    }
    let (_, row) = writes.mutations[0].update.rows.first().unwrap();
    match row.as_ref().cell(ColumnNumber(0)) {
        Some(ColumnRef::Simple(cell)) => Some(Ok(cell.live_value(Seconds(1)).unwrap().to_vec())),
        Some(ColumnRef::Complex(_)) | None => panic!("{insert} writes no value"),
    }
}

fn scanned(text: &str) -> (Vec<u8>, Vec<LiteralToken>) {
    let (mut shape, mut literals) = (Vec::new(), Vec::new());
    assert!(scan_shape(text, &mut shape, &mut literals), "{text}");
    (shape, literals)
}

fn mutations(prepared: &Prepared, values: &LiteralValues) -> Result<Vec<Mutation>, String> {
    let PreparedKind::Write(plan) = &prepared.kind else {
        panic!("an INSERT is a write");
    };
    let mut writes = Writes::default();
    let bound = plan.bind(values, &CONTEXT, &mut writes);
    bound.map_err(|error| error.message)?;
    Ok(writes.mutations)
}

/// Parameterizes the first INSERT. Each one that has its key must write what its own plan writes.
fn check_parameterized(ty: &CqlType, inserts: &[String]) {
    let mut session = Session::new();
    session.run(&format!("CREATE TABLE t (p int PRIMARY KEY, v {ty})"));
    let first = &inserts[0];
    if let Outcome::Forbidden(..) = session.run(first) {
        return;
    }
    let (statement, literals) = (parse_statement(first).unwrap(), scanned(first).1);
    let (parameterized, types) =
        prepare_parameterized(statement, &literals, &session.schema, Some("ks")).unwrap();
    let key = |text: &str| {
        let (mut key, literals) = scanned(text);
        types.push_constants(text, &literals, &mut key);
        key
    };
    let mut values = LiteralValues::default();
    assert!(types.convert(first, &literals, &mut values), "{first}");
    for insert in inserts {
        if key(insert) == key(first) && types.convert(insert, &scanned(insert).1, &mut values) {
            let exact = mutations(&session.prepare(insert), &LiteralValues::default());
            assert_eq!(mutations(&parameterized, &values), exact, "{insert}");
        }
    }
}

proptest! {
    #[test]
    fn a_parameterized_plan_writes_the_literals_of_each_text(
        bytes in prop::collection::vec(any::<u8>(), 0..200),
    ) {
        let mut draw = Generator(&bytes);
        let ty = draw.ty(2);
        prop_assume!(is_plain(&ty));
        let inserts = [-1, 0, 1, 2].map(|key| {
            let literal = to_literal(&ty, &draw.value(&ty));
            format!("INSERT INTO t (p, v) VALUES ({key}, {literal})")
        });
        check_parameterized(&ty, &inserts);
    }

    #[test]
    fn the_literal_of_a_value_writes_it(bytes in prop::collection::vec(any::<u8>(), 0..60)) {
        let mut draw = Generator(&bytes);
        let ty = draw.ty(2);
        prop_assume!(is_plain(&ty));
        let literal = to_literal(&ty, &draw.value(&ty));
        prop_assume!(!literal.contains("()"), "no literal stands for a tuple that is cut before its first field");
        match written(&ty, &literal) {
            None => {}
            Some(Ok(value)) => prop_assert_eq!(to_literal(&ty, &value), literal, "{}", ty),
            // Nulls stand in tuples only, and some lists from clients have them.
            Some(Err(error)) => prop_assert!(error.contains("null"), "{} {}: {}", ty, literal, error),
        }
    }
}
