//! Reads the batch of an entry, without keeping the shard from its other work.

use std::collections::BTreeMap;
use std::rc::Rc;

use cql_mutation::Mutation;
use cql_types::WriteTime;
use node_replica::truncation::is_truncated_since;
use node_replica::{LocalShards, MessageError, ShardView, batchlog_entry};
use system_tables::system::batchlog_v2;
use tokio::task::yield_now;

/// Mutations that are decoded, or replayed, in one time slice.
pub(super) const MUTATIONS_PER_SLICE: usize = 256;

/// The current state, and the mutations of an entry whose tables were not dropped or truncated until then. An entry that
/// cannot be read stays where somebody can look at it.
pub(super) async fn mutations_of(
    local: &LocalShards,
    key: &batchlog_v2::Key,
    row: &batchlog_v2::Row,
) -> Option<(Rc<ShardView>, Vec<Mutation>)> {
    if row.data.is_empty() {
        // A damaged block has taken its batch, so there is nothing to look at.
        return Some((local.state(), Vec::new()));
    }
    let decoded = decode(key.version, &row.data).await.inspect_err(|error| {
        tracing::error!(id = %row.id, %error, "failed to decode a batchlog entry; it is not replayed");
    });
    let ((truncation, mut mutations), state) = (decoded.ok()?, local.state());
    let is_truncated = |table| match truncation {
        Some(known) => known < state.last_truncation([table]),
        None => is_truncated_since(&state, table, row.written_at),
    };
    // A node takes an entry only when it knows its tables, so none of them is still to come.
    let is_live = |table| state.schema.table_by_id(table).is_some() && !is_truncated(table);
    let mut tables = BTreeMap::new();
    mutations.retain(|one| {
        *tables
            .entry(one.table)
            .or_insert_with(|| is_live(one.table))
    });
    Some((state, mutations))
}

async fn decode(
    version: i32,
    data: &[u8],
) -> Result<(Option<WriteTime>, Vec<Mutation>), MessageError> {
    let (truncation, mut rest) = batchlog_entry::split(version, data)?;
    let mut mutations = Vec::new();
    while !rest.is_empty() {
        mutations.push(batchlog_entry::decode_next(&mut rest)?);
        if mutations.len().is_multiple_of(MUTATIONS_PER_SLICE) {
            yield_now().await;
        }
    }
    Ok((truncation, mutations))
}
