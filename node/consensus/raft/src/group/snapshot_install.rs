//! Installs a snapshot that the leader has sent.
//!
//! The owner first fetches and stores the state machine's data; only then does the library see the snapshot and replace the log.

use raft::eraftpb::Message;

use super::Group;
use crate::entry::Snapshot;

impl Group {
    /// Its state must be here before the library may know of it. One at a time; the leader repeats.
    pub(super) fn offer_snapshot(&mut self, message: Message) {
        if self.pending_snapshot.is_none()
            && self.restoring.is_none()
            && message.term >= self.raw.raft.term
        {
            self.pending_snapshot = Some(Box::new(message));
            self.announce_snapshot_offer = true;
        }
    }

    pub(crate) fn snapshot_applied(&mut self, snapshot: &Snapshot) {
        // An offer that this does not reach is over, too, or it would keep the next one out for ever.
        let Some(mut message) = self
            .pending_snapshot
            .take()
            .filter(|message| message.get_snapshot().get_metadata().index <= snapshot.index)
        else {
            return;
        };
        // The library may ignore the message by now. Then the entries come, and are not delivered again; or a
        // snapshot comes, and is not offered again.
        if snapshot.index > self.covered.index {
            self.covered = snapshot.clone();
        }
        // A later snapshot than the offered one may be of a later term, and no log may be ahead of its member's term.
        if snapshot.term > self.raw.raft.term.max(message.term) {
            self.call_and_observe(|raw| raw.raft.become_follower(snapshot.term, 0));
        }
        message.set_snapshot(snapshot.to_proto());
        self.call_and_observe(|raw| drop(raw.step(*message)));
        self.skip_covered();
    }

    /// Of the entries that were delivered, those that a snapshot of the owner holds count as applied.
    pub(super) fn skip_covered(&mut self) {
        let covered = self.delivered.min(self.covered.index);
        if self.applied < covered {
            self.applied(covered);
        }
    }

    pub(crate) fn snapshot_failed(&mut self) {
        self.pending_snapshot = None;
    }

    /// Installs a snapshot in the log: the library has accepted one whose state the owner has applied.
    pub(super) fn install_snapshot(&mut self, number: u64, snapshot: &Snapshot) {
        assert!(
            snapshot.index >= self.delivered,
            "snapshot at index {} is behind delivered entry {}",
            snapshot.index,
            self.delivered
        );
        self.raw.mut_store().restore(snapshot);
        self.delivered = snapshot.index;
        self.applied = snapshot.index;
        self.members = snapshot.members.clone();
        self.applied_members = snapshot.members.clone();
        self.changes.clear();
        self.restoring = Some((number, snapshot.index));
        self.waiters.skipped_by_snapshot(snapshot.index);
    }
}
