//! The batchlog: logged batches over several shards or nodes are applied completely, or not at all.
//!
//! ```text
//!  batch ─► entry, durable ─► every shard applies its part, durable ─► response ─► the entry is removed, with others
//!             │                └ something fails, or the client leaves ─► replayed by this shard, later
//!             └ the node dies ─► the next start replays the batch before it serves
//! ```
//!
//! An entry holds the mutations as they were bound, with their write times, so applying them again changes nothing that was
//! written later. Tombstones that came later must still be there then: while an entry exists, those in the spaces of its
//! mutations stay.
//!
//! The entry of a batch with remote replicas is stored on two other nodes, so that it is replayed without its coordinator:
//!
//! ```text
//!  batch ─► entry, durable on one of two other nodes ─► replicas, at the client's level ─► response ─► the entries are removed
//!             └ still there after twice the write timeout ─► its node replays it to all replicas, once a minute
//! ```
//!
//! Nobody holds back tombstones on other nodes, so a mutation is not replayed once a later tombstone may be purged. Where
//! tombstones wait for repair, that takes a repair of all its replicas, and no repair covers a batch that a node has yet to replay.
//!
//! # Cost
//! One sync before the batch, its bytes once more in the log, and a small deletion that many batches share.
//! A batch that one shard owns is one frame of its log, and a batch for one partition is one mutation. They need none of this.

mod entry;
mod manager;
mod periodic_replay;
mod replay;
mod version_1;
mod write;

use std::rc::Rc;

use futures_util::future::LocalBoxFuture;

pub(crate) use manager::EntryQueues;
pub use manager::{BatchlogLock, BatchlogManager};

impl BatchlogManager {
    /// Removes the entries of batches that are applied, and replays the others; never ends.
    ///
    /// # Cancel safety
    /// Safe: the next start does the rest.
    pub fn run(self: Rc<Self>) -> LocalBoxFuture<'static, ()> {
        // With the box, this is compiled here, and not in each crate that awaits it.
        Box::pin(async move {
            tokio::join!(
                self.remove_applied(),
                self.replay_failed(),
                self.replay_periodically()
            );
        })
    }
}
