//! What a cluster refuses of a table with change data capture.

use cql_spec::options::cdc::{COLUMN_PREFIX, LOG_SUFFIX};

use crate::ast::Role;
use crate::codes;
use crate::diagnostic::Diagnostic;
use crate::model::{Native, Table, Type};
use crate::options::for_clusters_only;

/// Checks a table by itself, and against those that were declared before it.
pub(super) fn check(table: &Table, earlier: &[Table]) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    let mut report = |span, message: String, help: &str| {
        found.push(for_clusters_only(
            Diagnostic::error(codes::S0208, span, message).help(help),
        ));
    };
    let has_cdc = table.options.cdc().is_some();
    for column in table
        .columns
        .iter()
        .filter(|column| has_cdc && column.role != Role::Retired)
    {
        if column.ty == Type::Native(Native::Counter) {
            let message = "a table with counters cannot have a CDC log".to_owned();
            report(column.span, message, "remove the option `cdc`");
        } else if column.name.starts_with(COLUMN_PREFIX) {
            let message =
                format!("columns that begin with `{COLUMN_PREFIX}` belong to the CDC log");
            report(column.span, message, "choose another name");
        }
    }
    let pairs = earlier
        .iter()
        .flat_map(|other| [(table, other), (other, table)]);
    for (base, log) in pairs {
        if log.name.strip_suffix(LOG_SUFFIX) == Some(&base.name)
            && base.keyspace == log.keyspace
            && base.options.cdc().is_some()
        {
            let message = format!(
                "the option `cdc` of `{}` creates this table",
                base.full_name()
            );
            report(log.span, message, "remove the declaration");
        }
    }
    found
}
