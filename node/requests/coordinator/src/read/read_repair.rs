//! Read repair: when replicas differ, or digests cannot tell, their mutations are merged, and each replica is sent what it
//! lacks.
//!
//! ```text
//!  part of a page ─► as many replicas as are needed ─► reconcile ─► rows
//!                       ▲ another one, if one fails       └─► what each lacks ─► written there ─► response
//! ```
//!
//! The client gets its response when the replicas that were contacted have what it sees: whoever reads later at such a level sees it,
//! too. A replica that does not take its repair is left out, and the comparison begins anew with another one.
//! Tables with `read_repair = 'NONE'` do not wait for that, and repair nothing. Nor does a read that cannot do without a replica
//! whose disk is full.

use std::sync::Arc;

use cql_mutation::{
    Mutation, Narrowing, ReadCommand, ReadResult, ReadStats, Reconciled, ReplicaRows,
    reconcile_narrowed,
};
use cql_types::HostId;
use futures_util::future::join_all;
use node_cluster::ClusterFeature;
use node_env::{Deadline, injected_bug};
use node_replica::truncation::fence_of;
use node_replica::{Fence, PART_BYTES_MAX, ReadCause, ReadError, ReadMode, WriteCause, WriteError};

use super::executor::{ReplicatedRead, ReplicatedReader};

/// What repairs a replica goes in messages of about so many bytes, which the smallest commit log takes.
pub(crate) const REPAIR_BYTES: usize = 1 << 18;

/// After a response without a row, replicas are asked for so many times as many.
const WIDENING_FACTOR: u64 = 8;

/// The same read, with limits that reach further: a replica that missed deletions fills a small limit with rows that the
/// others know to be gone.
fn widened(command: &ReadCommand, factor: u64) -> ReadCommand {
    let wider = |limit: Option<u64>| limit.map(|limit| limit.saturating_mul(factor));
    let mut wide = command.clone();
    wide.page.rows = wide.page.rows.saturating_mul(factor);
    wide.row_limit = wider(wide.row_limit);
    wide.per_partition_limit = wider(wide.per_partition_limit);
    if let Some(position) = &mut wide.resume {
        position.remaining_rows = wider(position.remaining_rows);
        position.remaining_in_partition = wider(position.remaining_in_partition);
    }
    wide
}

/// What came of asking the replicas once.
enum Round {
    /// The rows; the replicas that were contacted have them.
    Done(ReadResult),
    /// It is not known yet whether some large rows exist.
    Undecided(Narrowing),
    /// A truncation came between, or a replica was left out.
    Again,
}

impl ReplicatedReader {
    /// The rows that the replicas have together. A [tentative](cql_mutation::PageLimit::is_tentative) read asks them once,
    /// so that it reads no partition at two times, and fails if one of them needs a repair.
    pub(super) async fn read_and_repair(
        &self,
        mut read: ReplicatedRead<'_>,
        command: &ReadCommand,
    ) -> Result<ReadResult, ReadError> {
        let (mut command, mut factor) = (command.clone(), 1_u64);
        let mut stats = ReadStats::default();
        let narrowing = Narrowing::new(command.page.row_bytes.min(PART_BYTES_MAX));
        let first = self
            .local
            .state()
            .feature_enabled(ClusterFeature::NarrowedComparisons)
            .then(|| Arc::new(narrowing));
        command.narrowing.clone_from(&first);
        loop {
            let round = self.reconcile_round(&mut read, &command, factor).await?;
            // Cursors rest on what earlier rounds have repaired, of these rows and on these replicas.
            command.narrowing.clone_from(&first);
            let mut result = match round {
                Round::Done(result) => result,
                Round::Undecided(next) => {
                    command.narrowing = Some(Arc::new(next));
                    continue;
                }
                Round::Again => continue,
            };
            stats.add(result.stats);
            match command.page.remaining_after(&result) {
                Some(left)
                    if result.row_count() == 0 && result.more.is_some() && !left.is_tentative() =>
                {
                    command.page = left;
                    command.resume = result.more;
                    factor = factor.saturating_mul(WIDENING_FACTOR);
                }
                _ => {
                    result.stats = stats;
                    return Ok(result);
                }
            }
        }
    }

    /// Merges what replicas have of a part of a page, and repairs those that were asked.
    async fn reconcile_round(
        &self,
        read: &mut ReplicatedRead<'_>,
        command: &ReadCommand,
        factor: u64,
    ) -> Result<Round, ReadError> {
        let ReplicatedRead {
            table,
            context,
            mode,
            ..
        } = *read;
        let (version, deadline) = (context.version, context.deadline);
        let fence = Fence {
            version,
            ..fence_of(&self.local.state(), [table.id])
        };
        let wide = widened(command, factor);
        let responses = self.query_replicas(read, |host, _| {
            self.remote
                .read_mutations(host, table, &wide, mode, context)
        });
        let (hosts, mut responses): (Vec<HostId>, Vec<ReplicaRows>) =
            responses.await?.into_iter().unzip();
        if injected_bug!(self.bugs, ReconcileWithoutTombstones) {
            for partition in responses
                .iter_mut()
                .flat_map(|response| &mut response.partitions)
            {
                partition.update.deletion = None;
            }
        }
        let (Reconciled { result, merged, .. }, next) =
            reconcile_narrowed(command, table, &mut responses);
        self.local.tracer().note_read(self.local.shard(), &result);
        let mut repairs = Vec::new();
        if table.options.read_repair == "BLOCKING" && !injected_bug!(self.bugs, SkipReadRepair) {
            let bytes = REPAIR_BYTES.min(self.local.batch_max() / 2);
            let missing = responses
                .iter()
                .map(|response| merged.missing_in(response, table, bytes));
            repairs.extend(hosts.iter().copied().zip(missing));
            repairs.retain(|(_, missing)| !missing.is_empty());
        }
        let is_narrowed = || responses.iter().any(ReplicaRows::is_narrowed);
        let needs_whole_page = if command.page.is_tentative() {
            // Its limits may have cut a partition, of whose write a repair would then bring only a part.
            !repairs.is_empty() || is_narrowed()
        } else {
            // A read without a permit, or with a share of one, narrows rows of a few kilobytes. With all of it they are repaired whole.
            mode != ReadMode::Paged && (next.is_some() || !repairs.is_empty()) && is_narrowed()
        };
        if needs_whole_page {
            return Err(ReadError::RowOutgrowsPage);
        }
        drop((responses, merged));
        let mut failures = self.send_repairs(read, repairs, fence).await;
        if failures
            .iter()
            .all(|(host, error)| error.is_full_disk() && !read.can_exclude(*host))
        {
            failures.clear();
        }
        let Some((host, error)) = failures.pop() else {
            return Ok(next.map_or(Round::Done(result), Round::Undecided));
        };
        let is_stale = |error: &WriteError| matches!(error, WriteError::Stale);
        if (is_stale(&error) || failures.iter().any(|(_, error)| is_stale(error)))
            && self
                .local
                .await_newer_fence(&[table.id], fence, deadline)
                .await
                .is_ok()
        {
            if self.local.state().topology.version != version {
                return Err(ReadError::stale());
            }
            return Ok(Round::Again);
        }
        let cause = ReadCause::RepairFailed(host, Box::new(error));
        self.local.note(|| format!("Read repair: {cause}"));
        let has_failed =
            |one: &&HostId| **one == host || failures.iter().any(|(failed, _)| failed == *one);
        let (failed, repaired): (Vec<HostId>, Vec<HostId>) = hosts.iter().partition(has_failed);
        read.exclude(&failed, &repaired, cause)?;
        Ok(Round::Again)
    }

    /// Writes to replicas what each of them lacks; returns those that failed.
    async fn send_repairs(
        &self,
        read: &ReplicatedRead<'_>,
        repairs: Vec<(HostId, Vec<Mutation>)>,
        fence: Fence,
    ) -> Vec<(HostId, WriteError)> {
        let repairs = repairs.into_iter().map(async |(host, missing)| {
            self.counters.read_repairs.add(missing.len() as u64);
            // One whose writes hang leaves time for its substitute.
            let deadline = if read.can_exclude(host) {
                Deadline::after(read.context.deadline.remaining() / 2)
            } else {
                read.context.deadline
            };
            let writing = self
                .remote
                .writer(host, fence, deadline)
                .write_each(missing);
            // A write to this node waits for its disk beyond the deadline.
            let written = deadline
                .run(writing)
                .await
                .unwrap_or_else(|late| Err(WriteError::Unknown(WriteCause::Deadline(late))));
            let error = written.err()?;
            if !matches!(error, WriteError::Stale) {
                self.mark_unrepaired(host);
            }
            Some((host, error))
        });
        join_all(repairs).await.into_iter().flatten().collect()
    }
}
