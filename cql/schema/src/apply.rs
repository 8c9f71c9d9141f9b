//! Applies a change to a schema: every rule of DDL, and nothing but rules.
//!
//! Each statement has its function in a file of its own; it reads the schema, refuses or
//! builds the new object, and hands it to [`Transaction`], which makes the next schema and the delta.

mod alter_table;
mod annotation;
mod cdc_log;
mod column_rules;
mod conversion;
mod copy_indexes;
mod follow_base;
mod function;
mod index;
mod keyspace;
mod proposer;
mod rename;
mod replication;
mod standby;
mod table;
mod transaction;
mod user_type;
mod view;

pub use conversion::{cancel_conversion, finish_conversion};
pub use proposer::{DataCenter, DryRun, Proposer};

use crate::change::Change;
use crate::delta::{ChangeTarget, Delta};
use crate::error::SchemaError;
use crate::schema::Schema;
use transaction::Transaction;

/// Checks `change` against `schema` and says what becomes of it.
///
/// Pure: the same change, schema and answers of the proposer give the same delta.
/// The delta is empty if IF EXISTS or IF NOT EXISTS made it so.
///
/// # Errors
/// Says which rule the change breaks, as the client shall read it.
pub fn apply(
    change: &Change,
    schema: &Schema,
    proposer: &mut dyn Proposer,
) -> Result<Delta, SchemaError> {
    let mut transaction = Transaction { schema, proposer };
    let mut delta = match change {
        Change::CreateKeyspace(create) => keyspace::create(create, &mut transaction),
        Change::AlterKeyspace(alter) => keyspace::alter(alter, &mut transaction),
        Change::DropKeyspace(drop) => keyspace::drop_keyspace(drop, &mut transaction),
        Change::CreateTable(create) => table::create(create, &mut transaction)
            .and_then(|delta| copy_indexes::with_indexes(delta, create, &mut transaction)),
        Change::AlterTable(alter) => alter_table::alter(alter, &mut transaction),
        Change::DropTable(drop) => table::drop_table(drop, &mut transaction),
        Change::CreateType(create) => user_type::create(create, &mut transaction),
        Change::AlterType(alter) => user_type::alter(alter, &mut transaction),
        Change::DropType(drop) => user_type::drop_type(drop, &mut transaction),
        Change::CreateIndex(create) => index::create(create, &mut transaction),
        Change::DropIndex(drop) => index::drop_index(drop, &mut transaction),
        Change::CreateView(create) => view::create(create, &mut transaction),
        Change::AlterView(alter) => view::alter(alter, &mut transaction),
        Change::DropView(drop) => view::drop_view(drop, &mut transaction),
        Change::CreateFunction(create) => function::create(create, &mut transaction),
        Change::DropFunction(drop) => {
            function::drop_function(drop, ChangeTarget::Function, &mut transaction)
        }
        Change::CreateAggregate(create) => function::create_aggregate(create, &mut transaction),
        Change::DropAggregate(drop) => {
            function::drop_function(drop, ChangeTarget::Aggregate, &mut transaction)
        }
        Change::Annotate(set) => annotation::set(set, &mut transaction),
    }?;
    if let Some(before) = schema.keyspace(change.subject().0) {
        delta.add_changes_since(before);
    }
    let delta = cdc_log::with_logs(delta, &mut transaction)?;
    standby::with_positions(delta, &mut transaction)
}
