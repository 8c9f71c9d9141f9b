//! The rules of the heads of statements. Their CQL needs the server's planner, which a build does without.

use std::collections::BTreeMap;

use cql_suggest::did_you_mean;

use super::checker::Checker;
use crate::ast::{self, Attribute, Item};
use crate::codes;
use crate::diagnostic::Diagnostic;
use crate::model::{Parameter, Statement};
use crate::source::Span;

pub(super) fn check(checker: &mut Checker, items: &[&Item]) {
    let mut seen = BTreeMap::new();
    for item in items {
        let Item::Statement(written) = item else {
            continue;
        };
        let statement = statement(checker, written);
        let key = (&written.name.keyspace.text, &written.name.name.text);
        let first = *seen.entry(key).or_insert(statement.span);
        if first == statement.span {
            checker.model.statements.push(statement);
        } else {
            let message = format!("the statement `{}` is declared twice", statement.name);
            let diagnostic = Diagnostic::error(codes::S0901, statement.span, message)
                .also(first, "first defined here")
                .help("remove one of them, or rename it");
            checker.report(diagnostic);
        }
    }
}

fn statement(checker: &mut Checker, written: &ast::Statement) -> Statement {
    checker.known_keyspace(&written.name.keyspace);
    checker.cql_name(&written.name.name, "a statement");
    let names = Vec::from_iter(written.parameters.iter().map(|one| &one.name));
    checker.distinct(codes::S0901, "the parameter", &names);
    let parameters = Vec::from_iter(written.parameters.iter().map(|one| {
        checker.cql_name(&one.name, "a parameter");
        let [unset] = flags(checker, &one.attributes, "a parameter", ["unset"]);
        Parameter {
            name: one.name.text.clone(),
            is_nullable: one.is_nullable,
            may_be_unset: unset.is_some(),
            span: one.name.span,
        }
    }));
    let known = ["scans", "filters", "idempotent"];
    let [scans, filters, idempotent] = flags(checker, &written.attributes, "a statement", known);
    Statement {
        keyspace: written.name.keyspace.text.clone(),
        name: written.name.name.text.clone(),
        doc: written.margin.doc(),
        parameters,
        scans,
        filters,
        idempotent,
        cql: written.cql.clone(),
        cql_span: written.cql_span,
        span: written.name.span(),
    }
}

/// Where each of the `known` attributes stands.
fn flags<const N: usize>(
    checker: &mut Checker,
    attributes: &[Attribute],
    owner: &str,
    known: [&str; N],
) -> [Option<Span>; N] {
    let names = Vec::from_iter(attributes.iter().map(|one| &one.name));
    checker.distinct(codes::S0105, "the attribute", &names);
    for attribute in attributes {
        let name = attribute.name.text.as_str();
        let error = |message| Diagnostic::error(codes::S0402, attribute.span, message);
        if !known.contains(&name) {
            checker.report(
                error(format!("unknown attribute `@{name}`"))
                    .did_you_mean(did_you_mean(name, known))
                    .help(format!("{owner} takes `@{}`", known.join("`, `@"))),
            );
        } else if !attribute.arguments.is_empty() {
            checker.report(error(format!("`@{name}` takes no arguments")).help("remove them"));
        }
    }
    known.map(|name| Some(attributes.iter().find(|one| one.name.text == name)?.span))
}
