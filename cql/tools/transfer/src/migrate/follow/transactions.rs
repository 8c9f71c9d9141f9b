//! Applies consecutive transactions of the source as one transaction of the standby, together with the new positions.
//!
//! Their partitions are written in parallel, and no reader sees a later one without an earlier one.

use std::cell::Cell;
use std::collections::{BTreeMap, HashSet};

use super::deltas::Deltas;
use super::merge::{Part, Transaction};
use super::pair::Pair;
use crate::error::Error;
use crate::fault::Fault;
use crate::feed::change::Change;
use crate::migrate::rows::{DUPLICATE, SETTLING};
use crate::migrate::standby::Phase;
use crate::migrate::standby::lease::{Lease, STATEMENTS_MAX};
use crate::request::token;

/// What one transaction of the standby has, unless a single one of the source has more.
/// More partitions take less CPU on one node, but each prepare for another node carries the list of all.
pub(super) const PARTITIONS: usize = 200;
pub(super) const CHANGES: usize = 2_000;
pub(super) const BYTES: usize = 400 << 10;

/// What the standby says of a transaction above its limits.
const TOO_LARGE: &str = "The follower's batch is too large";

/// A table whose transactions are applied in order, during one term.
pub(super) struct Ordered<'a> {
    pub(super) pair: &'a Pair<'a>,
    pub(super) lease: Lease<'a>,
    pub(super) deltas: Deltas<'a>,
}

impl<'a> Ordered<'a> {
    pub(super) fn new(pair: &'a Pair<'a>, lease: Lease<'a>) -> Self {
        Self {
            pair,
            lease,
            deltas: Deltas::new(&pair.definition.table).with_list_keys(),
        }
    }
}

/// Whether the standby has refused a transaction for what is in it.
fn is_unfit(error: &Error) -> bool {
    error.0.contains(TOO_LARGE) || error.0.contains(DUPLICATE)
}

fn bytes(change: &Change) -> usize {
    let values = (change.deltas.iter()).flat_map(|delta| delta.value.iter().chain(&delta.removed));
    values
        .chain(&change.key)
        .map(|value| value.len() + 16)
        .sum()
}

/// The transactions that are applied next.
pub(super) struct Pending<'p> {
    tables: &'p [Ordered<'p>],
    /// Views and images can make a transaction too large, so the limit on partitions adapts.
    partitions_max: &'p Cell<usize>,
    transactions: Vec<Transaction>,
    partitions: HashSet<(usize, i64)>,
    changes: usize,
    bytes: usize,
}

impl<'p> Pending<'p> {
    pub(super) fn new(tables: &'p [Ordered<'p>], partitions_max: &'p Cell<usize>) -> Self {
        Self {
            tables,
            partitions_max,
            transactions: Vec::new(),
            partitions: HashSet::new(),
            changes: 0,
            bytes: 0,
        }
    }

    fn table(&self, part: &Part) -> &'p Ordered<'p> {
        self.tables.get(part.table).expect("the table is merged")
    }

    /// Adds the next transaction, after applying the earlier ones if it does not fit beside them. Returns whether it has.
    pub(super) async fn push(&mut self, transaction: Transaction) -> Result<bool, Fault> {
        let (mut partitions, mut size) = (Vec::new(), 0);
        for part in &transaction {
            let len = self.table(part).pair.definition.table.partition_len();
            for change in &part.changes {
                let key = change.key.iter().take(len).map(Vec::as_slice);
                partitions.push((part.table, token(key)));
                size += bytes(change);
            }
        }
        let changes = partitions.len();
        partitions.dedup();
        let is_full = self.partitions.len() + partitions.len() > self.partitions_max.get()
            || self.changes + changes > CHANGES
            || self.bytes + size > BYTES;
        let flushes = is_full && !self.transactions.is_empty();
        if flushes {
            self.flush().await?;
        }
        self.partitions.extend(partitions);
        (self.changes, self.bytes) = (self.changes + changes, self.bytes + size);
        self.transactions.push(transaction);
        Ok(flushes)
    }

    pub(super) async fn flush(&mut self) -> Result<(), Fault> {
        let transactions = std::mem::take(&mut self.transactions);
        let (mut rest, mut most) = (&transactions[..], transactions.len());
        let limit = self.partitions_max;
        while !rest.is_empty() {
            let (first, after) = rest.split_at(most.min(rest.len()));
            match self.commit(first).await {
                Ok(()) => rest = after,
                Err(Fault::Permanent(error)) if first.len() > 1 && is_unfit(&error) => {
                    most = first.len() / 2
                }
                Err(fault) => return Err(self.explain(first, fault).await),
            }
        }
        if most < transactions.len() {
            limit.set((self.partitions.len() * most / transactions.len()).max(1));
        } else if !transactions.is_empty() {
            limit.set((limit.get() + 1).min(PARTITIONS));
        }
        self.partitions.clear();
        (self.changes, self.bytes) = (0, 0);
        Ok(())
    }

    async fn commit(&self, transactions: &[Transaction]) -> Result<(), Fault> {
        let (mut last, mut writes, mut count) = (BTreeMap::new(), Vec::new(), 0);
        let Some(context) = self.tables.first().map(|table| table.pair.context) else {
            return Ok(());
        };
        let now = context.from.environment.wall_micros();
        for (transaction, nth) in transactions.iter().zip(1..) {
            for part in transaction {
                for change in &part.changes {
                    // These times only give the order. A transaction logs its deletions a microsecond before its writes.
                    let is_early = change.write_time < Some(change.captured_at);
                    let time = 4 * nth - i64::from(is_early);
                    writes.extend(self.table(part).deltas.at(change, time, now));
                }
                count += part.changes.len();
                last.insert(part.table, part);
            }
        }
        let conditions = last.values().map(|part| {
            let Ordered { pair, lease, .. } = self.table(part);
            let is_whole = pair.phase() == Some(Phase::Following);
            lease.advance(&part.position, is_whole.then(|| part.position.micros()))
        });
        let writes = Vec::from_iter(conditions.chain(writes));
        if writes.len() > STATEMENTS_MAX {
            return Err(Fault::permanent(format!(
                "{TOO_LARGE}: it has over {STATEMENTS_MAX} statements"
            )));
        }
        let standby = context.standby.as_ref().expect("only a standby has leases");
        let committed = standby.commit(&writes).await;
        // A partition that exceeds a transaction is written without the lock of the term, so it may still arrive.
        if matches!(committed, Err(Fault::Transient(_))) && self.bytes > BYTES {
            tokio::time::sleep(SETTLING).await;
        }
        committed?;
        context.count_applied(count);
        for part in last.into_values() {
            let pair = self.table(part).pair;
            pair.update(|followed| followed.position = part.position.clone())?;
            if pair.phase() == Some(Phase::Following) {
                context.show(&pair.quoted, part.position.micros());
            }
        }
        Ok(())
    }

    /// The standby would refuse such a transaction for ever, but a new copy gets past it.
    async fn explain(&self, transactions: &[Transaction], fault: Fault) -> Fault {
        let Fault::Permanent(error) = &fault else {
            return fault;
        };
        if !is_unfit(error) {
            return fault;
        }
        let cause = format!("the standby cannot take a transaction ({error})");
        for part in transactions.iter().flatten() {
            let Ordered { pair, lease, .. } = self.table(part);
            if let Err(fault) = pair.outdate(Some(lease), &cause, false).await {
                return fault;
            }
        }
        Fault::Altered
    }
}
