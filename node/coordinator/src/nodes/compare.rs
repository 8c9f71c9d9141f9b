//! Reads whose replicas differ, or whose digests could not tell: what they have is merged, and those that lack something
//! get it.
//!
//! ```text
//!  part of a page ─► as many replicas as are needed ─► reconcile ─► rows
//!                       ▲ another one, if one fails       └─► what each lacks ─► written there ─► answer
//! ```
//!
//! The client is answered when the replicas that were asked have what it sees: whoever reads later at such a level sees it,
//! too. A replica that does not take its repair is left out, and the comparison begins anew with another one.
//! Tables with `read_repair = 'NONE'` do not wait for that, and repair nothing.

use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{
    Narrowing, ReadCommand, ReadResult, ReadStats, Reconciled, ReplicaRows, reconcile_narrowed,
};
use cql_types::HostId;
use node_env::injected_bug;

use super::read::ReplicatedRead;
use crate::coordinator::Coordinator;
use crate::error::{ReadError, WriteError};
use crate::memory::{PART_BYTES_MAX, SHORT_ROW_BYTES};
use crate::truncation::fence_of;

/// Nodes with this feature understand a command with a [`Narrowing`].
const FEATURE: &str = "narrowed_comparisons";

/// What repairs a replica goes in messages of about so many bytes, which the smallest commit log takes.
const REPAIR_BYTES: usize = 1 << 18;

/// After an answer without a row, replicas are asked for so many times as many.
const WIDER: u64 = 8;

/// The same read, with limits that reach further: a replica that missed deletions fills a small limit with rows that the
/// others know to be gone.
fn widened(command: &ReadCommand, reach: u64) -> ReadCommand {
    let wider = |limit: Option<u64>| limit.map(|limit| limit.saturating_mul(reach));
    let mut wide = command.clone();
    wide.page.rows = wide.page.rows.saturating_mul(reach);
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
    /// The rows; the replicas that were asked have them.
    Done(ReadResult),
    /// It is not known yet whether some large rows exist.
    Undecided(Narrowing),
    /// A truncation came between, or a replica was left out.
    Again,
}

impl Coordinator {
    /// The rows that the replicas have together.
    pub(super) async fn reconciled_rows(
        self: &Rc<Self>,
        mut read: ReplicatedRead<'_>,
        command: &ReadCommand,
    ) -> Result<ReadResult, ReadError> {
        let (mut command, mut reach) = (command.clone(), 1_u64);
        let mut stats = ReadStats::default();
        let narrowing = Narrowing::new(command.page.row_bytes.min(PART_BYTES_MAX));
        let first = self
            .state()
            .feature_enabled(FEATURE)
            .then(|| Arc::new(narrowing));
        command.narrowing.clone_from(&first);
        loop {
            let round = self.compare(&mut read, &command, reach).await?;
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
                Some(left) if result.row_count() == 0 && result.more.is_some() => {
                    command.page = left;
                    command.resume = result.more;
                    reach = reach.saturating_mul(WIDER);
                }
                _ => {
                    result.stats = stats;
                    return Ok(result);
                }
            }
        }
    }

    /// Merges what replicas have of a part of a page, and repairs those that were asked.
    async fn compare(
        self: &Rc<Self>,
        read: &mut ReplicatedRead<'_>,
        command: &ReadCommand,
        reach: u64,
    ) -> Result<Round, ReadError> {
        let ReplicatedRead {
            table, deadline, ..
        } = *read;
        let fence = fence_of(&self.state(), [table.id]);
        let wide = widened(command, reach);
        let answers = self.ask_replicas(read, |host, _| {
            self.versions_from(host, table, &wide, deadline)
        });
        let (hosts, mut answers): (Vec<HostId>, Vec<ReplicaRows>) =
            answers.await?.into_iter().unzip();
        if injected_bug!(self.bugs, ReconcileWithoutTombstones) {
            for partition in answers.iter_mut().flat_map(|answer| &mut answer.partitions) {
                partition.update.deletion = None;
            }
        }
        let (Reconciled { result, merged, .. }, next) =
            reconcile_narrowed(command, table, &mut answers);
        self.nodes.tracer.note_read(self.shard(), &result);
        let mut repairs = Vec::new();
        if table.options.read_repair == "BLOCKING" && !injected_bug!(self.bugs, SkipReadRepair) {
            let bytes = REPAIR_BYTES.min(self.replica.store().batch_max() / 2);
            let missing = answers
                .iter()
                .map(|answer| merged.missing_in(answer, table, bytes));
            repairs.extend(hosts.iter().copied().zip(missing));
            repairs.retain(|(_, missing)| !missing.is_empty());
        }
        // A read without room narrows rows of a few kilobytes. With room they are repaired whole.
        if command.page.row_bytes == SHORT_ROW_BYTES
            && (next.is_some() || !repairs.is_empty())
            && answers.iter().any(ReplicaRows::is_narrowed)
        {
            return Err(ReadError::RowOutgrowsPage);
        }
        drop((answers, merged));
        let failures = self.repair(read, repairs, fence).await;
        let Some((host, error)) = failures.last() else {
            return Ok(next.map_or(Round::Done(result), Round::Undecided));
        };
        if failures
            .iter()
            .any(|(_, error)| *error == WriteError::Stale)
            && self.await_newer(&[table.id], fence, deadline).await.is_ok()
        {
            return Ok(Round::Again);
        }
        let why = format!("node {host} lacks rows and did not take them: {error}");
        self.note(|| format!("Read repair failed: {why}"));
        let (failed, repaired): (Vec<HostId>, Vec<HostId>) = hosts
            .iter()
            .partition(|host| failures.iter().any(|(failed, _)| failed == *host));
        read.leave_out(&failed, &repaired, why)?;
        Ok(Round::Again)
    }
}
