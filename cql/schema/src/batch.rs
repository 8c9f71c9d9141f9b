//! Which sequences of changes can take effect as one.
//!
//! The nodes see only the schema before a batch and the one after it. That is enough for every sequence but those refused here.

use crate::delta::{Delta, Diff};
use crate::error::SchemaError;
use crate::schema::Schema;

/// The most statements of a schema batch. Group 0 does nothing else while it prepares them.
pub const BATCH_STATEMENTS_MAX: usize = 1_000;

/// Refuses a batch of so many statements.
///
/// # Errors
/// They are more than [`BATCH_STATEMENTS_MAX`].
pub fn check_batch_length(statements: usize) -> Result<(), SchemaError> {
    if statements <= BATCH_STATEMENTS_MAX {
        return Ok(());
    }
    Err(SchemaError::invalid(format!(
        "A schema batch may have at most {BATCH_STATEMENTS_MAX} statements"
    ))
    .help("split it"))
}

/// Checks that the change which has made `delta` can be statement `number`, from 1, of a batch that began with `initial`.
///
/// # Errors
/// The batch would not do what its statements do one after the other.
pub fn check_batch_step(initial: &Schema, number: usize, delta: &Delta) -> Result<(), SchemaError> {
    check_batch_length(number)?;
    for diff in &delta.tables {
        let (_, table) = diff.outcome();
        let Some(first) = initial.table_by_id(table.id) else {
            continue;
        };
        let (keyspace, name) = (&first.keyspace, &first.name);
        match diff {
            // Replicas would take it for the same table, and keep its rows and its tablets.
            Diff::Created(_) => {
                return Err(SchemaError::invalid(format!(
                    "A schema batch cannot drop {keyspace}.{name} and give its ID to a new table"
                ))
                .at("id")
                .help("leave out the ID, or create the table after the batch"));
            }
            // Replicas decide on the snapshot by the table that they know.
            Diff::Dropped(last)
                if last.options.allow_auto_snapshot != first.options.allow_auto_snapshot =>
            {
                return Err(SchemaError::invalid(format!(
                    "A schema batch cannot change allow_auto_snapshot of {keyspace}.{name} and then drop it"
                ))
                .help("change the option before the batch"));
            }
            Diff::Dropped(_) | Diff::Updated { .. } => {}
        }
    }
    Ok(())
}
