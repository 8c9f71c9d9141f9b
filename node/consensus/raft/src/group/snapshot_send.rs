//! Creates snapshots, compacts the log behind them, and tracks the snapshots that are sent to lagging followers.

use raft::{ProgressState, SnapshotStatus};

use super::Group;
use crate::entry::Snapshot;
use crate::id::MemberId;

/// A large snapshot is sent again at so many bytes for each tick, but after so many ticks at the latest. Its receiver may take
/// minutes to copy the data behind it.
const RETRY_BYTES_PER_TICK: u64 = 16 << 10;
const RETRY_TICKS_MAX: u64 = 100;

impl Group {
    pub(crate) fn snapshot_taken(&mut self, index: u64, data: bytes::Bytes) -> bool {
        if index != self.applied || self.failed.is_some() {
            return false;
        }
        let Some(term) = self.raw.store().term_at(index) else {
            return false;
        };
        let members = self.applied_members.clone();
        self.raw.mut_store().set_snapshot(Snapshot {
            index,
            term,
            members,
            data,
        });
        self.snapshot_requested = false;
        true
    }

    pub(crate) fn stored_snapshot(&self) -> &Snapshot {
        self.raw.store().snapshot()
    }

    pub(crate) fn compact(&mut self, index: u64) {
        let index = index.min(self.applied);
        if self.failed.is_none() {
            self.raw.mut_store().compact(index);
        }
    }

    pub(crate) fn report_snapshot(&mut self, to: MemberId, sent: bool) {
        let status = if sent {
            SnapshotStatus::Finish
        } else {
            SnapshotStatus::Failure
        };
        if !self.is_leader() {
            return;
        }
        self.in_snapshot.remove(&to.get());
        self.call_and_observe(|raw| raw.report_snapshot(to.get(), status));
    }

    /// A message with a snapshot can get lost; without a report the library would wait for ever.
    pub(super) fn retry_snapshots(&mut self) {
        if !self.is_leader() {
            return;
        }
        let sent: Vec<u64> = self
            .raw
            .raft
            .prs()
            .iter()
            .filter(|(_, progress)| progress.state == ProgressState::Snapshot)
            .map(|(member, _)| *member)
            .collect();
        self.in_snapshot.retain(|member, _| sent.contains(member));
        let for_size = self.stored_snapshot().data.len() as u64 / RETRY_BYTES_PER_TICK;
        let interval = (self.settings.snapshot_ticks).max(for_size.min(RETRY_TICKS_MAX));
        for member in sent {
            let since = *self.in_snapshot.entry(member).or_insert(self.ticks);
            if self.ticks.saturating_sub(since) >= interval
                && let Some(member) = MemberId::new(member)
            {
                self.report_snapshot(member, false);
            }
        }
    }
}
