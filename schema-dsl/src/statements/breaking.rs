//! What a change of the files does to the statements of their older version, which applications still run.

use super::planner::Planner;
use super::typed::{Column, Kind, Rows, Typed};
use super::types;
use crate::breaking::Category;
use crate::codes;
use crate::diagnostic::{self, Diagnostic, Severity};
use crate::model::{Model, Statement, Type};

/// The statements of `old` that break on the tables of `new`: the declared ones, and the writes of typed clients.
pub fn broken(old: &Model, new: &Model, severity: Severity) -> Vec<Diagnostic> {
    let mut found = each_typed(old, new, |statement, before, planner| {
        let how = match planner.type_cql(&statement.keyspace, &before.cql) {
            Ok(mut after) => {
                after.is_idempotent |= statement.idempotent.is_some();
                difference((old, before), (new, &after))?
            }
            Err(mistake) => format!("fails: {}", mistake.message),
        };
        let message = format!("WIRE: the statement `{}` {how}", statement.full_name());
        let help =
            "deploy applications that no longer need it first, and change the schema afterwards";
        let finding = Diagnostic::new(severity, codes::B214, statement.span, message);
        Some(finding.label("as it was declared before").help(help))
    });
    found.extend(old.tables.iter().filter_map(|was| {
        let is = new.table(&was.keyspace, &was.name)?;
        // A keyspace cannot change its consistency, which is a finding of its own.
        let is_converted = is.options.transactional_mode().is_some() && !old.is_strongly_consistent(was);
        is_converted.then(|| {
            let message = format!(
                "WIRE: the generated writes of `{}` are no longer idempotent, but drivers still retry them",
                is.full_name()
            );
            let help = "if you use typed clients, generate them from the new files and deploy them before you convert the table";
            Diagnostic::new(severity, codes::B214, is.span, message).label("now strongly consistent").help(help)
        })
    }));
    found
}

/// [`broken`], and the statements whose callers must change. Findings of `level` and above are errors, the others notes.
pub fn compare(old: &Model, new: &Model, level: Category) -> Vec<Diagnostic> {
    let severity = |category: Category| {
        if category <= level {
            Severity::Error
        } else {
            Severity::Note
        }
    };
    let mut found = broken(old, new, severity(Category::Wire));
    found.extend(each_typed(old, new, |statement, before, planner| {
        let name = statement.full_name();
        let finding = |span, how: &str| {
            let message = format!("API: the statement `{name}` {how}");
            Diagnostic::new(severity(Category::Api), codes::B310, span, message)
                .help("change the callers in the same commit; this fails only with `--level api`, `--level doc` or `--frozen`")
        };
        let Some(now) = new.statements.iter().find(|one| one.full_name() == name) else {
            return Some(finding(statement.span, "was removed").label("previously here"));
        };
        let how = interface_change(before, &planner.declared(now).ok()?)?;
        Some((finding(now.span, how).label("now")).also(statement.span, "before"))
    }));
    diagnostic::sort(&mut found);
    found
}

/// Calls `find` with each statement that was valid, its former types, and a planner for the new tables.
fn each_typed(
    old: &Model,
    new: &Model,
    find: impl Fn(&Statement, &Typed, &Planner<'_>) -> Option<Diagnostic>,
) -> Vec<Diagnostic> {
    if old.statements.is_empty() {
        return Vec::new();
    }
    let (before, after) = (Planner::new(old), Planner::new(new));
    let all = old.statements.iter();
    all.filter_map(|one| find(one, &before.declared(one).ok()?, &after))
        .collect()
}

/// How the same text behaves differently. In `after`, each marker is a parameter of its own.
fn difference((old, before): (&Model, &Typed), (new, after): (&Model, &Typed)) -> Option<String> {
    let changed = |verb: &str, name: &str, was: &Type, is: &Type| {
        let (was, is) = (old.signature([was]), new.signature([is]));
        (was != is).then(|| format!("{verb} `{name}` as `{is}`, and no longer as `{was}`"))
    };
    let mut markers = before.binds.iter().zip(&after.parameters);
    let parameter = markers.find_map(|(index, now)| {
        let was = before.parameters.get(*index)?;
        changed("takes", &was.name, &was.ty, &now.ty)
    });
    let column = before.columns.iter().find_map(|was| {
        let now = after.columns.iter().find(|now| now.name == was.name)?;
        changed("returns", &was.name, &was.ty, &now.ty)
    });
    let others = [
        (after.scans && !before.scans, "begins to scan its table"),
        (after.filters && !before.filters, "begins to filter"),
        (
            after.rows == Rows::Many && before.rows != Rows::Many,
            "can return several rows",
        ),
        (
            before.is_idempotent && !after.is_idempotent,
            "is no longer idempotent, but drivers still retry it",
        ),
    ];
    let other = others.into_iter().find(|(is_true, _)| *is_true);
    (parameter.or(column)).or(other.map(|(_, how)| how.to_owned()))
}

/// A further column of the result is no change, as for a table.
fn interface_change(before: &Typed, after: &Typed) -> Option<&'static str> {
    let parameters = |typed: &Typed| {
        Vec::from_iter(typed.parameters.iter().map(|one| {
            let ty = types::text(&one.ty);
            (one.name.clone(), ty, one.is_nullable, one.may_be_unset)
        }))
    };
    let column = |one: &Column| {
        (
            one.name.clone(),
            types::text(&one.ty),
            one.is_nullable,
            one.is_raw,
        )
    };
    let is_kept = |was: &Column| after.columns.iter().any(|now| column(now) == column(was));
    let is_conditional = |typed: &Typed| typed.kind == Kind::Conditional;
    if parameters(before) != parameters(after) {
        Some("has other parameters")
    } else if before.rows != after.rows
        || is_conditional(before) != is_conditional(after)
        || !before.columns.iter().all(is_kept)
    {
        Some("has another result")
    } else if before.is_idempotent && !after.is_idempotent {
        Some("is no longer idempotent")
    } else {
        None
    }
}
