//! Writes view rows from their locked base rows, for builds and repairs.

use std::cell::Cell;
use std::slice;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{
    IndexEntry, Partitions, PrimaryKey, ReadCommand, ReadResult, Slices, Statics, StrongView,
};
use cql_schema::Table;
use cql_types::{Consistency, PartitionKey, Seconds, Token, decode_clustering, quoted, to_literal};
use futures_util::{StreamExt as _, stream};
use node_env::Deadline;
use node_replica::{RequestContext, WriteCause, WriteError};
use node_strong::{Interrupted, LockSet, Transaction};
use tokio::time::sleep;

use super::changes::{ViewChanges, Violation, with_skew};
use super::writer::StrongViewWriter;

/// The rows of one transaction. Each of its records names all partitions, and clients wait for its locks.
const TRANSACTION_ROWS: usize = 8;
const TRANSACTIONS_IN_FLIGHT: usize = 8;

/// A row is tried once more after this time, in which the records of earlier transactions are forgotten.
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// A message quotes so many characters of a value.
const LITERAL_CHARS_MAX: usize = 64;

/// A row to bring up to date.
pub(crate) struct Rewrite {
    /// The base row whose view row is written, if it has one.
    pub(crate) base: Option<PrimaryKey>,
    /// A view row that is deleted first. No other base row may derive it.
    pub(crate) stale: Option<PrimaryKey>,
}

/// The rows that could not be written.
#[derive(Default)]
pub(crate) struct Refused {
    /// How many have values that make no key of the view.
    pub(crate) skipped: u64,
    /// The base tokens of those that exceed the limits of a transaction by themselves.
    pub(crate) too_large: Vec<Token>,
    /// How the others violate a unique index. The messages quote keys.
    pub(crate) violations: Vec<String>,
}

/// Rewrites rows of one view.
pub(crate) struct Rewriter<'r> {
    pub(crate) writer: &'r StrongViewWriter,
    pub(crate) view: &'r Table,
    /// The time for each transaction.
    pub(crate) timeout: Duration,
}

impl Rewriter<'_> {
    /// Rewrites rows in small transactions. After an error, any of them may be done.
    pub(crate) async fn rewrite(&self, rows: &[Rewrite]) -> Result<Refused, WriteError> {
        let has_failed = Cell::new(false);
        // After a failure no more begin. Those in flight run to their ends, because a cancelled one would keep its locks for a while.
        let attempt = async |chunk| {
            if !has_failed.get() && matches!(self.transact(chunk).await, Ok(Ok(()))) {
                return None;
            }
            has_failed.set(true);
            Some(chunk)
        };
        let attempts = stream::iter(rows.chunks(TRANSACTION_ROWS)).map(attempt);
        let left: Vec<_> = attempts
            .buffer_unordered(TRANSACTIONS_IN_FLIGHT)
            .collect()
            .await;
        // They may have overloaded a tablet together, and would do so again on every retry of the page.
        let mut refused = Refused::default();
        for chunk in left.into_iter().flatten() {
            if !matches!(self.transact(chunk).await, Ok(Ok(()))) {
                self.rewrite_each(chunk, &mut refused).await?;
            }
        }
        Ok(refused)
    }

    /// Gives each row its own transaction, since one of them is to blame, or they are too large together.
    async fn rewrite_each(
        &self,
        rows: &[Rewrite],
        refused: &mut Refused,
    ) -> Result<(), WriteError> {
        for row in rows {
            let own = || self.describe(row.base.as_ref());
            match self.rewrite_row(row).await? {
                Ok(()) => {}
                Err(Violation::Key(..)) => refused.skipped += 1,
                Err(Violation::Duplicate(_, entry)) => {
                    let other = self.describe(self.owner(&entry).as_ref());
                    refused.violations.push(format!(
                        "the rows ({}) and ({other}) have the same value",
                        own()
                    ));
                }
                Err(Violation::Expiring(_)) => refused
                    .violations
                    .push(format!("the value of the row ({}) has a TTL", own())),
                Err(Violation::TooLarge) => refused
                    .too_large
                    .extend(row.base.as_ref().map(|key| key.token)),
            }
        }
        Ok(())
    }

    async fn rewrite_row(&self, row: &Rewrite) -> Result<Result<(), Violation>, WriteError> {
        let mut outcome = self.transact(slice::from_ref(row)).await;
        if outcome.as_ref().is_err_and(WriteError::is_retryable) {
            sleep(RETRY_PAUSE).await;
            outcome = self.transact(slice::from_ref(row)).await;
        }
        let outcome = match outcome {
            // Nothing else makes a leader reject it, and one on another node sends only a text.
            Err(WriteError::Rejected(cause)) if !matches!(cause, WriteCause::NoTable(_)) => {
                Err(Violation::TooLarge)
            }
            other => other?,
        };
        match outcome {
            // After a loss of data, the other entry may be the wrong one.
            Err(Violation::Duplicate(_, entry)) => {
                let other = Rewrite {
                    base: self.owner(&entry),
                    stale: Some(entry),
                };
                // Only the second attempt tells whether the value is still taken.
                let _cleared = self.transact(&[other]).await?;
                self.transact(slice::from_ref(row)).await
            }
            other => Ok(other),
        }
    }

    async fn transact(&self, rows: &[Rewrite]) -> Result<Result<(), Violation>, WriteError> {
        let StrongViewWriter {
            client,
            local,
            clock,
            ..
        } = self.writer;
        let context = RequestContext::new(
            &local.state(),
            Consistency::Quorum,
            Deadline::after(self.timeout),
        );
        let body = async |transaction: &mut Transaction| {
            let route = self
                .view
                .view
                .as_ref()
                .and_then(|view| local.state().route(view.base));
            let view = route
                .iter()
                .flat_map(|route| route.strong_views())
                .find(|one| one.view().id == self.view.id);
            let view =
                view.ok_or_else(|| Interrupted::Failed(WriteError::no_table(self.view.id)))?;
            let now = clock.expiry_seconds();
            let found = transaction
                .lock_with_expired(&base_reads(view, rows, now), 0)
                .await?;
            let mutations = match changes(view, rows, &found, now) {
                Ok(changes) => {
                    let entries = transaction.lock(&changes.locks()).await?;
                    changes.finish(entries)
                }
                Err(violation) => Err(violation),
            };
            Ok(match mutations {
                Ok(mutations) => (Ok(()), mutations),
                Err(violation) => (Err(violation), Vec::new()),
            })
        };
        Box::pin(client.transact(context, true, body)).await
    }

    /// The base row that an entry of a unique index names.
    fn owner(&self, entry: &PrimaryKey) -> Option<PrimaryKey> {
        let IndexEntry {
            token,
            key,
            clustering,
        } = IndexEntry::decode(self.view, &entry.clustering)?;
        Some(PrimaryKey {
            token,
            partition: PartitionKey::from_bytes(key).ok()?,
            clustering,
        })
    }

    fn describe(&self, key: Option<&PrimaryKey>) -> String {
        let state = self.writer.local.state();
        let base = self
            .view
            .view
            .as_ref()
            .and_then(|view| state.schema.table_by_id(view.base));
        let text = base
            .zip(key)
            .and_then(|(base, key)| where_clause(base, key));
        text.unwrap_or_else(|| "unknown key".to_owned())
    }
}

fn base_reads(view: &StrongView, rows: &[Rewrite], now: Seconds) -> LockSet {
    let read = |key: &PrimaryKey| ReadCommand {
        slices: Slices::row(&key.clustering),
        columns: view.columns().clone(),
        statics: Statics::Skip,
        ..ReadCommand::all_of(
            view.base(),
            Partitions::Keys(vec![key.partition.clone()]),
            with_skew(now),
        )
    };
    let keys = rows.iter().filter_map(|row| row.base.as_ref());
    LockSet {
        reads: keys
            .map(|key| (Arc::clone(view.base()), read(key)))
            .collect(),
        ..LockSet::default()
    }
}

/// `found` has the results of [`base_reads`].
fn changes<'v>(
    view: &'v StrongView,
    rows: &[Rewrite],
    found: &[ReadResult],
    now: Seconds,
) -> Result<ViewChanges<'v>, Violation> {
    let mut changes = ViewChanges::new(now);
    for stale in rows.iter().filter_map(|row| row.stale.clone()) {
        changes.delete(view, stale)?;
    }
    for (key, found) in rows.iter().filter_map(|row| row.base.as_ref()).zip(found) {
        if let Some(row) = found.iter().find_map(|one| one.row)
            && let Some(derived) = changes.row_of(view, key, row)?
        {
            // A row with a liveness column replaces an earlier version by itself, and an entry has no cells.
            if view.key_cells().is_empty() && !view.is_unique() {
                changes.delete(view, derived.key.clone())?;
            }
            changes.write(view, derived)?;
        }
    }
    Ok(changes)
}

/// The conditions that select a row, without the values of masked columns.
fn where_clause(table: &Table, key: &PrimaryKey) -> Option<String> {
    let clustering = match table.clustering_types() {
        [] => Vec::new(),
        types => decode_clustering(types, &key.clustering).ok()?,
    };
    let partition = key.partition.components(table.partition_key().len()).ok()?;
    let values = partition.chain(clustering.iter().map(Vec::as_slice));
    let conditions = table.columns().iter().zip(values).map(|(column, value)| {
        let mut literal = match column.mask {
            Some(_) => "<masked>".to_owned(),
            None => to_literal(&column.ty, value),
        };
        if let Some((end, _)) = literal.char_indices().nth(LITERAL_CHARS_MAX) {
            literal.replace_range(end.., "...");
        }
        format!("{} = {literal}", quoted(&column.name))
    });
    Some(Vec::from_iter(conditions).join(" AND "))
}
