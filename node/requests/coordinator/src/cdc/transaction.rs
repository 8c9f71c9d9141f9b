//! Captures the writes of a transaction, under the locks that it holds.

use std::sync::Arc;

use cql_mutation::cdc::{Capturer, old_rows, read_for_images};
use cql_mutation::{ConditionalUpdate, Mutation};
use cql_types::Seconds;
use node_replica::{LocalShards, WriteError};
use node_strong::{Interrupted, LockSet, Transaction};

/// `writes` has one mutation for each partition. Their captures get the commit time as their cells do.
pub(crate) async fn capture_transaction(
    local: &LocalShards,
    transaction: &mut Transaction,
    writes: &mut [Mutation],
    now: Seconds,
) -> Result<(), Interrupted> {
    let (state, mut locks, mut captured) = (local.state(), LockSet::default(), Vec::new());
    for write in writes {
        let route = state.route(write.table);
        if let Some(table) = route.as_ref().and_then(|route| route.captured_table()) {
            let read = read_for_images(table, &write.key, &write.update, now);
            captured.push((write, Arc::clone(table), read.is_some()));
            locks
                .reads
                .extend(read.map(|read| (Arc::clone(table), read)));
        }
    }
    drop(state);
    let mut found = Vec::new().into_iter();
    if !locks.reads.is_empty() {
        found = transaction.lock(&locks).await?.into_iter();
    }
    let ids =
        (0..=u16::MAX).map(|partition| transaction.random_bits() << 16 | u64::from(partition));
    for ((write, table, was_read), id) in captured.into_iter().zip(ids) {
        let rows = if was_read { found.next() } else { None };
        let old = rows.map(|rows| old_rows(&table, &write.update, &rows));
        let capturer = Capturer {
            table: &table,
            id,
            time: ConditionalUpdate::UNASSIGNED,
            now,
        };
        let captured = capturer.capture(&write.key, &mut write.update, old);
        captured.map_err(|error| Interrupted::Failed(WriteError::from(error)))?;
    }
    Ok(())
}
