//! Gives a conversion a moment, so that on a small table ALTER returns with its outcome.

use std::collections::BTreeSet;
use std::time::Duration;

use cql_protocol::ErrorBody;
use cql_schema::{AlterTable, AlterTableAction, Change, Schema, TransactionalMode};
use cql_types::TableId;
use node_cluster::{ClusterState, ConversionStage};
use node_coordinator::Coordinator;
use node_env::Deadline;

use crate::clients::Clients;
use crate::failure;
use crate::statement::Group0Statement;
use crate::stats::Use;

/// How long ALTER waits for a conversion.
const SHORT_CONVERSION: Duration = Duration::from_secs(5);

/// A statement counts as recent for so long.
const RECENT: Duration = Duration::from_secs(3_600);

const WARNINGS_MAX: usize = 8;

const WITH_VIEWS: &str = "The table has a materialized view, so once it is converted, each write is a transaction. \
    One that exceeds the limits of a transaction, such as the DELETE of a large partition, is refused";

const TWO_REPLICAS: &str = "The table has two replicas, so once it is converted, the loss of either node stops its writes. \
    Raise the replication factor to 3";

/// The eventually consistent table that a statement asks to convert.
pub(super) fn converted_table(
    statement: &Group0Statement,
    state: &ClusterState,
) -> Option<TableId> {
    let Group0Statement::Schema(Change::AlterTable(AlterTable {
        keyspace,
        name,
        action: AlterTableAction::With { properties },
        ..
    })) = statement
    else {
        return None;
    };
    let table = state.schema.table(keyspace, name)?;
    (TransactionalMode::set_by(properties).is_some_and(TransactionalMode::is_on)
        && !table.is_strongly_consistent)
        .then_some(table.id)
}

/// The warnings of what a table will refuse once it is converted, above all of this node's recent statements.
pub(super) fn usage_warnings(
    table: TableId,
    clients: &Clients,
    coordinator: &Coordinator,
) -> Vec<String> {
    let since = coordinator.clock().monotonic().saturating_sub(RECENT);
    let uses = clients
        .stats
        .iter()
        .flat_map(|shard| shard.recent_uses(table, since));
    let state = coordinator.state();
    let warnings = BTreeSet::from_iter(uses).into_iter().filter_map(|one| match one {
        Use::Timestamp => Some(
            "Writes to this table have had USING TIMESTAMP in the last hour. They are refused once it is converted".to_owned(),
        ),
        Use::BatchWith(other) => {
            let other = state.schema.table_by_id(other).filter(|other| !other.is_strongly_consistent)?;
            Some(format!(
                "Batches have written to this table and to {}.{} in the last hour. They are refused while only one of the two is converted",
                other.keyspace, other.name
            ))
        }
    });
    let base = state.schema.table_by_id(table);
    let views = base
        .filter(|base| state.converted_with(base).count() > 1)
        .map(|_| WITH_VIEWS.to_owned());
    let replicas = (state.tablets.get(table))
        .filter(|map| map.tablets().iter().any(|one| one.replicas.len() == 2))
        .map(|_| TWO_REPLICAS.to_owned());
    let warnings = warnings.take(WARNINGS_MAX);
    warnings.chain(views).chain(replicas).collect()
}

/// The warnings for the conversions that have begun since a schema. A schema batch does not wait for them.
pub(crate) fn batch_warnings(
    before: &Schema,
    clients: &Clients,
    coordinator: &Coordinator,
) -> Vec<String> {
    let (state, mut warnings) = (coordinator.state(), Vec::new());
    for (id, old, new) in state.schema.tables_changed_since(before) {
        if let Some(new) =
            new.filter(|new| new.is_converting() && old.is_none_or(|old| !old.is_converting()))
        {
            let own = usage_warnings(id, clients, coordinator)
                .into_iter()
                .chain([goes_on(None)]);
            warnings.extend(own.map(|warning| format!("{}.{}: {warning}", new.keyspace, new.name)));
        }
    }
    warnings
}

fn goes_on(reason: Option<String>) -> String {
    let reason = reason.map(|reason| format!(" It waits, because {reason}."));
    format!(
        "The table stays eventually consistent until its conversion has ended.{} Follow it in system.table_conversions",
        reason.unwrap_or_default()
    )
}

/// Returns a warning if the conversion goes on, and an error if it has failed.
pub(super) async fn wait(
    table: TableId,
    coordinator: &Coordinator,
) -> Result<Option<String>, ErrorBody> {
    let has_ended = |state: &ClusterState| {
        let table = state.schema.table_by_id(table);
        table.is_none_or(|table| !table.is_converting())
    };
    let waited = Deadline::after(SHORT_CONVERSION)
        .run(coordinator.await_state(has_ended))
        .await;
    let conversion = coordinator.state().conversion(table).cloned();
    let (stage, reason) = conversion.map_or((None, None), |one| (Some(one.stage), one.reason));
    if waited.is_err() {
        return Ok(Some(goes_on(reason)));
    }
    if stage == Some(ConversionStage::Failed) {
        let reason = reason.unwrap_or_default();
        return Err(failure::invalid(format!(
            "The table was not converted, because {reason}"
        )));
    }
    // The next request of the client may go to any node. One that is late holds it for a moment.
    let _unconfirmed = coordinator
        .schema_agreement()
        .wait(|state| state.schema.version())
        .await;
    let state = coordinator.state();
    match state.schema.table_by_id(table) {
        Some(table) if table.is_strongly_consistent => Ok(None),
        Some(_) | None => Err(failure::invalid(
            "The table was not converted, because another statement has cancelled that or dropped the table",
        )),
    }
}
