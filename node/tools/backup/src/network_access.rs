//! Finds the saved network restrictions that a restore does not apply, because their roles exist already.

use std::collections::BTreeMap;

use cql_syntax::{RoleOption, StatementKind};

fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

fn clause(option: &RoleOption) -> Option<String> {
    let (words, names) = match option {
        RoleOption::AccessToDatacenters(names) => ("ACCESS TO DATACENTERS", names),
        RoleOption::AccessFromCidrs(names) => ("ACCESS FROM CIDRS", names),
        _ => return None,
    };
    let names = Vec::from_iter(names.iter().map(|name| literal(&name.node)));
    Some(format!("{words} {{{}}}", names.join(", ")))
}

/// Returns the clauses of each role that the statements create, by its quoted name.
fn restrictions(statements: &[String]) -> BTreeMap<String, Vec<String>> {
    let mut roles = BTreeMap::new();
    for statement in statements {
        if let Ok(StatementKind::CreateRole(role)) =
            cql_syntax::parse_statement(statement).map(|one| one.kind)
        {
            let clauses = Vec::from_iter(role.options.iter().filter_map(clause));
            roles.insert(literal(&role.name.text), clauses);
        }
    }
    roles
}

/// Returns a warning for each live role that lacks a saved restriction.
pub(crate) fn warnings(saved: &[String], live: &[String]) -> Vec<String> {
    let live = restrictions(live);
    let mut warnings = Vec::new();
    for (role, mut missing) in restrictions(saved) {
        let Some(present) = live.get(&role) else {
            continue;
        };
        missing.retain(|one| !present.contains(one));
        if !missing.is_empty() {
            warnings.push(format!(
                "role {role} exists, so it gains the saved permissions but not the saved network restrictions; \
                 to apply them, run `ALTER ROLE {role} WITH {}` after the restore",
                missing.join(" AND ")
            ));
        }
    }
    warnings
}
