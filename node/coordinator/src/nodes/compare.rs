//! Reads whose replicas differ, or whose digests could not tell: what they have is merged, and those that lack something
//! get it.
//!
//! ```text
//!  part of a page ─► as many replicas as are needed ─► reconcile ─► rows
//!                       ▲ another one, if one fails       └─► what each lacks ─► written there ─► answer
//! ```
//!
//! The client is answered when the replicas that were asked have what it sees: whoever reads later at such a level sees it,
//! too. Tables with `read_repair = 'NONE'` do not wait for that, and repair nothing.

use std::rc::Rc;

use cql_mutation::{ReadCommand, ReadResult, ReadStats, ReplicaRows, reconcile};
use cql_types::HostId;
use futures_util::future::try_join_all;
use node_env::BrokenRule;

use super::read::ReplicatedRead;
use crate::coordinator::Coordinator;
use crate::error::{ReadError, WriteError};
use crate::truncation::fence_of;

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

impl Coordinator {
    /// The rows that the replicas have together.
    pub(super) async fn reconciled_rows(
        self: &Rc<Self>,
        read: &ReplicatedRead<'_>,
        command: &ReadCommand,
    ) -> Result<ReadResult, ReadError> {
        let (mut command, mut reach) = (command.clone(), 1_u64);
        let mut stats = ReadStats::default();
        loop {
            let Some(mut result) = self.compare(read, &command, reach).await? else {
                continue;
            };
            stats.add(result.stats);
            match command.page.behind(&result) {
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

    /// Merges what replicas have of a part of a page, and repairs those that were asked; `None` if a truncation came between.
    async fn compare(
        self: &Rc<Self>,
        read: &ReplicatedRead<'_>,
        command: &ReadCommand,
        reach: u64,
    ) -> Result<Option<ReadResult>, ReadError> {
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
        if self.broken == Some(BrokenRule::TombstonesAreCompared) {
            for partition in answers.iter_mut().flat_map(|answer| &mut answer.partitions) {
                partition.update.deletion = None;
            }
        }
        let reconciled = reconcile(command, table, &answers);
        self.nodes
            .tracer
            .note_read(self.shard(), &reconciled.result);
        if table.options.read_repair == "BLOCKING" && self.broken != Some(BrokenRule::ReadsRepair) {
            let bytes = REPAIR_BYTES.min(self.replica.store().batch_max() / 2);
            let repairs = hosts.iter().zip(&answers).flat_map(|(host, answer)| {
                let missing = reconciled.merged.missing_in(answer, table, bytes);
                self.counters.read_repairs.add(missing.len() as u64);
                missing
                    .into_iter()
                    .map(|mutation| self.write_to(*host, vec![mutation], fence, deadline))
            });
            let repaired = try_join_all(repairs).await;
            if repaired == Err(WriteError::Stale)
                && self.await_newer(&[table.id], fence, deadline).await.is_ok()
            {
                return Ok(None);
            }
            repaired.map_err(|error| ReadError::Timeout {
                why: format!("a replica that lacks rows did not take them: {error}"),
            })?;
        }
        Ok(Some(reconciled.result))
    }
}
