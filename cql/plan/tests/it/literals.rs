//! Whatever a literal is made of, a statement that names it writes the value that it stands for.

#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

#[path = "../../../types/tests/it/generate.rs"]
mod generate;

use cql_mutation::ColumnRef;
use cql_plan::{BindContext, PreparedKind, Writes};
use cql_schema::ColumnNumber;
use cql_types::{Bound, CqlType, Seconds, WriteTime, to_literal};
use proptest::prelude::*;

use crate::support::{Outcome, Session};
use generate::Generator;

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
    let ctx = BindContext {
        timestamp: WriteTime(1),
        node_time: 1,
        now: Seconds(1),
        unique: 1,
        statement: 0,
        key_limits: cql_plan::KeyLimits::DEFAULT,
    };
    let none: &[Bound<&[u8]>] = &[];
    let mut writes = Writes::default();
    if let Err(error) = plan.bind(none, &ctx, &mut writes) {
        return Some(Err(error.render(&insert)));
    }
    let (_, row) = writes.mutations[0].update.rows.first().unwrap();
    match row.as_ref().cell(ColumnNumber(0)) {
        Some(ColumnRef::Simple(cell)) => Some(Ok(cell.live_value(Seconds(1)).unwrap().to_vec())),
        Some(ColumnRef::Complex(_)) | None => panic!("{insert} writes no value"),
    }
}

proptest! {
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
