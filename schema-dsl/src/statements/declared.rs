//! The rules that compare the head of a statement with its CQL.

use std::collections::BTreeSet;

use cql_suggest::did_you_mean;
use cql_syntax::Marker;

use super::markers::{Null, Place};
use super::typed::{Mistake, Parameter, Typed};
use crate::codes::{self, Code};
use crate::diagnostic::Diagnostic;
use crate::model::{self, Statement};
use crate::names;
use crate::source::Span;

/// What the text alone says of a statement.
pub(super) struct Found {
    pub(super) typed: Typed,
    pub(super) markers: Vec<(Marker, Place)>,
    /// The table of the SELECT.
    pub(super) table: Option<cql_syntax::Span>,
    pub(super) allow_filtering: Option<cql_syntax::Span>,
    /// The first marker whose type is not that of its name.
    pub(super) conflict: Option<Mistake>,
    /// The literals that their enums lack.
    pub(super) unknown_values: Vec<Mistake>,
    /// What a transaction should select to tell the outcome of its `IF`.
    pub(super) missing_outcome: Option<&'static str>,
}

/// The error for a text that has no plan. `lenient` is what it would be with `ALLOW FILTERING`, if that is all it lacks.
pub(super) fn unprepared(
    statement: &Statement,
    mistake: Mistake,
    lenient: Option<&Typed>,
) -> Diagnostic {
    let name = statement.full_name();
    let message = format!("`{name}` cannot be prepared: {}", mistake.message);
    let error = Diagnostic::error(codes::S0902, place(statement, mistake.span), message);
    let filtering = lenient.map(|typed| how_to_filter(statement, typed));
    (filtering.into_iter().chain(mistake.help)).fold(error, Diagnostic::help)
}

/// Names the marks too, which would otherwise be the next errors.
fn how_to_filter(statement: &Statement, lenient: &Typed) -> String {
    let clause = "write `ALLOW FILTERING` at the end of the SELECT";
    let lacks_scans = lenient.scans && statement.scans.is_none();
    let marks = match (lacks_scans, statement.filters.is_none()) {
        (true, true) => "@scans @filters",
        (true, false) => "@scans",
        (false, true) => "@filters",
        (false, false) => return clause.to_owned(),
    };
    format!("{clause}, and `{marks}` after the statement's parameters")
}

/// The statement as its head declares it.
pub(super) fn check(statement: &Statement, mut found: Found) -> (Option<Typed>, Vec<Diagnostic>) {
    let conflict = found.conflict.take();
    let mut diagnostics =
        Vec::from_iter(conflict.map(|one| diagnostic(codes::S0903, statement, one)));
    diagnostics.extend(undeclared(statement, &found));
    for parameter in &statement.parameters {
        diagnostics.extend(misplaced(statement, parameter, &found));
    }
    diagnostics.extend(costs(statement, &found));
    for mistake in std::mem::take(&mut found.unknown_values) {
        diagnostics.push(diagnostic(codes::S0902, statement, mistake));
    }
    if let Some(column) = found.missing_outcome {
        let name = statement.full_name();
        let message = format!("`{name}` does not return the outcome of its `IF`");
        let help = format!(
            "add `{column}` to a SELECT of references, as in `SELECT {column};` before the `IF`"
        );
        diagnostics.push(Diagnostic::warning(codes::S0906, statement.span, message).help(help));
    }
    let mut seen = BTreeSet::new();
    if let Some(twice) = (found.typed.columns.iter()).find(|one| !seen.insert(&one.name)) {
        let message = format!(
            "`{}` returns two columns called `{}`",
            statement.full_name(),
            twice.name
        );
        let error = Diagnostic::error(codes::S0905, statement.span, message);
        diagnostics.push(error.help("remove one of them, or rename it with `AS`"));
    }
    (in_declared_order(statement, found.typed), diagnostics)
}

/// A part of the CQL in its file; without one, the name of the statement.
fn place(statement: &Statement, part: Option<cql_syntax::Span>) -> Span {
    let Span { file, start, .. } = statement.cql_span;
    part.map_or(statement.span, |part| Span {
        file,
        start: start + part.start,
        end: start + part.end,
    })
}

fn diagnostic(code: Code, statement: &Statement, mistake: Mistake) -> Diagnostic {
    let error = Diagnostic::error(code, place(statement, mistake.span), mistake.message);
    mistake.help.into_iter().fold(error, Diagnostic::help)
}

/// The markers that the head does not list.
fn undeclared(statement: &Statement, found: &Found) -> Vec<Diagnostic> {
    let declared = || statement.parameters.iter().map(|one| one.name.as_str());
    let mut seen = BTreeSet::from_iter(declared());
    let mistakes = found.markers.iter().filter_map(|(marker, _)| {
        let span = place(statement, Some(marker.span));
        let Some(name) = marker.name.as_ref().map(|name| name.as_str()) else {
            let error = Diagnostic::error(codes::S0903, span, "this bind marker has no name");
            return Some(error.help("write `:name`, and list `name` in the parentheses"));
        };
        seen.insert(name).then(|| {
            let message = format!("`{name}` is no parameter of `{}`", statement.full_name());
            Diagnostic::error(codes::S0903, span, message)
                .did_you_mean(did_you_mean(name, declared()))
                .help(format!("list `{}` in the parentheses", names::dsl(name)))
        })
    });
    mistakes.collect()
}

/// A parameter that is not used, or used where it cannot be null or unset as it says.
fn misplaced(
    statement: &Statement,
    parameter: &model::Parameter,
    found: &Found,
) -> Option<Diagnostic> {
    let name = parameter.name.as_str();
    let is_own = |marker: &Marker| marker.name.as_ref().is_some_and(|own| own.as_str() == name);
    let uses = Vec::from_iter(found.markers.iter().filter(|(marker, _)| is_own(marker)));
    if uses.is_empty() {
        let message = format!("the parameter `{name}` is never used");
        let help = format!("remove it, or write `:{}` in the CQL", names::cql(name));
        return Some(Diagnostic::error(codes::S0903, parameter.span, message).help(help));
    }
    uses.into_iter().find_map(|(marker, at)| {
        let (what, help) = match &at.null {
            Null::Refused if parameter.is_nullable => ("null", "remove its `?`".to_owned()),
            Null::Undeclared(owner) if parameter.is_nullable => {
                ("null", format!("remove its `?`, or add one to {owner}"))
            }
            Null::Refused | Null::Undeclared(_) | Null::Taken | Null::Declared => {
                let is_wrong = parameter.may_be_unset && !at.takes_unset;
                let help = "remove its `@unset`, which is for written values, limits and USING";
                is_wrong.then(|| ("unset", help.to_owned()))?
            }
        };
        let message = format!("`{name}` cannot be {what} here");
        let error = Diagnostic::error(codes::S0903, place(statement, Some(marker.span)), message);
        Some(error.also(parameter.span, "declared here").help(help))
    })
}

/// `@scans` and `@filters` must be true.
fn costs(statement: &Statement, found: &Found) -> impl Iterator<Item = Diagnostic> {
    let scans = (
        ("scans", "scans its table", "restrict the partition key"),
        (statement.scans, found.typed.scans, found.table),
    );
    let filters = (
        ("filters", "filters the rows that it reads", "add an index"),
        (
            statement.filters,
            found.typed.filters,
            found.allow_filtering,
        ),
    );
    let name = statement.full_name();
    let all = [scans, filters].into_iter();
    all.filter_map(move |((word, what, remedy), (declared, is_true, part))| {
        match (declared, is_true) {
            (None, true) => {
                let message = format!("`{name}` {what}, and does not say so");
                let error = Diagnostic::error(codes::S0904, place(statement, part), message);
                Some(error.help(format!(
                    "{remedy}, or write `@{word}` after the parentheses"
                )))
            }
            (Some(span), false) => {
                let message = format!("`{name}` needs no `@{word}`");
                let help = "remove it, so that a later change of the cost is noticed";
                Some(Diagnostic::warning(codes::S0904, span, message).help(help))
            }
            (None, false) | (Some(_), true) => None,
        }
    })
}

/// None if the head lists other parameters than the text has.
fn in_declared_order(statement: &Statement, typed: Typed) -> Option<Typed> {
    let parameters = statement.parameters.iter().map(|declared| {
        let found = (typed.parameters.iter()).find(|one| one.name == declared.name)?;
        Some(Parameter {
            is_nullable: declared.is_nullable,
            may_be_unset: declared.may_be_unset,
            ..found.clone()
        })
    });
    let binds = typed.binds.iter().map(|index| {
        let name = &typed.parameters.get(*index)?.name;
        (statement.parameters.iter()).position(|one| one.name == *name)
    });
    Some(Typed {
        parameters: parameters.collect::<Option<_>>()?,
        binds: binds.collect::<Option<_>>()?,
        is_idempotent: typed.is_idempotent || statement.idempotent.is_some(),
        ..typed
    })
}
