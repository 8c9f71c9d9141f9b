//! Hinted handoff: the coordinator stores the writes that a replica has missed, and replays them when it is back.
//!
//! ```text
//!  miss ─► unstored, in memory ─► store ─► system.messina_hints ─► replay ─► the replica
//!          (bounded)              one writer   a queue per shard      a page at a time, then
//!                                              and target             one range tombstone
//! ```
//!
//! A queue has one writer, and its keys ascend in the order of writing. So nothing ever lands below the tombstone.
//!
//! # Cost
//! A hint is one more row in the log and memtable of the shard that coordinates, and shares its sync. A page is read from
//! where the last one ended. Without hints there is no timer and no read.
//!
//! # What can go wrong
//! * The node dies before a hint is stored, or its disk is full: the replica lags until it is repaired. Only a write
//!   at ANY that no replica took waits for its hint.
//! * It dies before the tombstone is durable: the page is sent again, which changes nothing.
//! * A hint could bring back a row whose tombstone is gone. So it expires before the grace of its table is over, counted from
//!   the write and with a margin for the call. Its cells have the time of the write; its key only gives the order.
//! * The hints of a write at ANY that no replica took are its only copies. They have no TTL, and wait for their targets; see
//!   `only_copies`.
//! * It could bring back a row of a truncated table. So it names the last truncation, and the replica compares.

mod backlog;
mod late_copies;
mod manager;
mod missed_writes;
mod only_copies;
mod replay;
mod send;
mod slow_replays;
mod store;

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;

pub use backlog::HintBacklog;
pub(crate) use late_copies::{copy_in_time, mark_for_copy};
pub use manager::HintManager;
pub(crate) use manager::{HintQueues, HintReceipt, Retention, lifetime_s};
pub use missed_writes::{Missed, MissedWrites};
pub(crate) use send::HintSender;

impl HintManager {
    /// Stores and replays the hints of this shard; never ends.
    ///
    /// # Cancel safety
    /// Hints that are not stored yet are lost; the next start replays the others.
    pub fn run(self: Rc<Self>) -> LocalBoxFuture<'static, ()> {
        Box::pin(async move {
            tokio::join!(
                self.store_hints(),
                self.track_downtimes(),
                self.replay_queues()
            );
        })
    }
}
