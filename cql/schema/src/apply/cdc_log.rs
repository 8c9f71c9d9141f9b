//! What statements mean for the CDC log of a table.

use std::sync::Arc;

use cql_spec::options::cdc::COLUMN_PREFIX;
use cql_types::{WriteTime, timeuuid_micros};

use super::transaction::{TableChange, Transaction, table_event};
use crate::cdc::{CdcLog, LOG_SUFFIX, log_table};
use crate::delta::{ChangeKind, Delta};
use crate::error::SchemaError;
use crate::keyspace::Keyspace;
use crate::names;
use crate::options::CdcOptions;
use crate::table::Table;

/// Gives a new or altered table the log that its `cdc` option asks for.
pub(super) fn follow_option(
    before: Option<&Table>,
    after: &mut Table,
    transaction: &mut Transaction<'_>,
) {
    if !after.options.cdc.enabled {
        return;
    }
    let proposer = &mut transaction.proposer;
    let now = timeuuid_micros(&after.version).map_or_else(|| proposer.write_time(), WriteTime);
    let mut log = after.dependents.cdc_log.unwrap_or_else(|| CdcLog {
        table: proposer.table_id(),
        created_at: now,
        generation: now,
        former_ttl: None,
    });
    // A position does not say whether its reader needs values, so no generation has both kinds of delta.
    let goes_on = |old: &&Table| {
        old.options.cdc.enabled
            && old.options.cdc.keys_only == after.options.cdc.keys_only
            && !proposer.ends_restore(old, after)
    };
    match before.filter(goes_on) {
        None => (log.generation, log.former_ttl) = (now, None),
        Some(before) => {
            let (old, new) = (before.options.cdc.ttl, after.options.cdc.ttl);
            if old != 0 && (new == 0 || new > old) {
                log.raise_ttl(old, now);
            }
        }
    }
    after.dependents.cdc_log = Some(log);
}

/// Adds to a delta the logs that are created, changed or dropped with their base tables.
pub(super) fn with_logs(
    mut delta: Delta,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    // A statement changes one keyspace. One that is dropped has taken its logs along.
    let first = delta
        .tables
        .iter()
        .find_map(|diff| diff.after().or(diff.before()));
    let Some(keyspace) = first.and_then(|table| delta.schema.keyspace(&table.keyspace)) else {
        return Ok(delta);
    };
    let mut changes = Vec::new();
    for diff in &delta.tables {
        let new = diff.after().map(|base| checked_log(keyspace, base));
        let old = diff.before().and_then(|base| delta.schema.cdc_log_of(base));
        changes.extend(match new.transpose()?.flatten() {
            Some(log) => Some(log.into()),
            None => old.map(Arc::clone).map(TableChange::Drop),
        });
    }
    if !changes.is_empty() {
        let next = Transaction {
            schema: &delta.schema,
            proposer: &mut *transaction.proposer,
        };
        let logs = next.change_tables(keyspace, delta.schema.version(), changes);
        delta.schema = logs.schema;
        delta.tables.extend(logs.tables);
        delta.events.extend(logs.events);
    }
    Ok(delta)
}

fn checked_log(keyspace: &Keyspace, base: &Table) -> Result<Option<Table>, SchemaError> {
    if base.dependents.cdc_log.is_none() {
        return Ok(None);
    }
    let refuse = |why: String, subject: &str, help: &str| {
        let message = format!(
            "Table {}.{} cannot have a CDC log, because {why}",
            base.keyspace, base.name
        );
        Err(SchemaError::invalid(message).at(subject).help(help))
    };
    if base.is_counter() {
        return refuse(
            "it has counters".to_owned(),
            CdcOptions::NAME,
            "remove the option",
        );
    }
    let mut columns = base.columns().iter().map(|column| &column.name);
    if let Some(name) = columns.find(|name| name.starts_with(COLUMN_PREFIX)) {
        let why = format!("its column {name} begins with {COLUMN_PREFIX}");
        return refuse(why, name, "give the column another name");
    }
    let name = format!("{}{LOG_SUFFIX}", base.name);
    if names::check_table(&name).is_err() {
        let why = format!("its name is too long for the suffix {LOG_SUFFIX}");
        return refuse(why, &base.name, "use a table with a shorter name");
    }
    if keyspace
        .table(&name)
        .is_some_and(|other| other.cdc_base != Some(base.id))
    {
        let why = format!("the name {name} is taken");
        return refuse(why, CdcOptions::NAME, "drop that table or view first");
    }
    let log = log_table(base)?;
    let mut columns = log.iter().flat_map(Table::columns);
    if columns.any(|column| names::check_column(&column.name).is_err()) {
        let why = "the name of a column is too long for its prefix in the log".to_owned();
        return refuse(why, &base.name, "give the column a shorter name");
    }
    Ok(log)
}

/// Refuses to do something with a log that only its base table allows.
pub(super) fn check_not_log(table: &Table, action: &str) -> Result<(), SchemaError> {
    let base = table.name.strip_suffix(LOG_SUFFIX);
    match base.filter(|_| table.is_cdc_log()) {
        None => Ok(()),
        Some(base) => Err(SchemaError::invalid(format!(
            "Cannot {action} the CDC log {}.{}",
            table.keyspace, table.name
        ))
        .at(&table.name)
        .help(format!("name its base table {base}, which the log follows"))),
    }
}

/// DROP TABLE of a log, which takes it from its base table; [`with_logs`] does the rest.
pub(super) fn drop_log(
    keyspace: &Keyspace,
    log: &Table,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    let mut base = transaction.schema.base_of(log).clone();
    if base.options.cdc.enabled {
        return Err(SchemaError::invalid(format!(
            "Cannot drop the CDC log {}.{} while CDC is enabled",
            log.keyspace, log.name
        ))
        .at(&log.name)
        .help(format!(
            "first alter table {} with cdc = {{'enabled': false}}",
            base.name
        )));
    }
    base.dependents.cdc_log = None;
    base.version = transaction.proposer.version();
    Ok(Delta {
        done: Some(table_event(ChangeKind::Dropped, log)),
        ..transaction.change_tables(keyspace, base.version, vec![base.into()])
    })
}
