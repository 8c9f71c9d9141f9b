//! Deletes accepted values whose commit all replicas have acknowledged, many in one write.
//!
//! It is best effort: a value that stays takes space until the next proposal for its partition.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::Mutation;
use cql_types::{Consistency, HostId, PartitionKey, TableId, WriteTime};
use node_env::{Deadline, NodeClock};
use node_paxos::{Ballot, state_row};
use smallvec::SmallVec;
use tokio::sync::Notify;

use crate::quorum::Quorum;
use crate::write::{HintPolicy, ReplicaGroup, ReplicatedWriter};

/// Values gather this long, so that a hot partition is pruned once for many commits.
const INTERVAL: Duration = Duration::from_millis(50);

/// So many partitions are pruned in one write, and so many wait at most.
const BATCH: usize = 128;
const WAITING_MAX: usize = 16_384;

/// A replica that is slower than this keeps its values.
const TIMEOUT: Duration = Duration::from_secs(1);

/// A value whose commit all replicas have.
pub(super) struct Committed {
    pub(super) ballot: Ballot,
    /// The last truncation of its table at that time.
    pub(super) truncation: WriteTime,
    /// The replicas that may have accepted it; empty for all.
    pub(super) acceptors: SmallVec<HostId, 3>,
}

pub(crate) struct Pruner {
    writer: Rc<ReplicatedWriter>,
    clock: Arc<NodeClock>,
    waiting: RefCell<BTreeMap<(TableId, PartitionKey), Committed>>,
    added: Notify,
}

impl Pruner {
    pub(crate) fn new(writer: Rc<ReplicatedWriter>, clock: Arc<NodeClock>) -> Self {
        Self {
            writer,
            clock,
            waiting: RefCell::default(),
            added: Notify::new(),
        }
    }

    pub(super) fn add(&self, table: TableId, key: PartitionKey, mut committed: Committed) {
        let mut waiting = self.waiting.borrow_mut();
        if waiting.is_empty() {
            self.added.notify_one();
        }
        if waiting.len() < WAITING_MAX {
            match waiting.entry((table, key)) {
                Entry::Vacant(entry) => drop(entry.insert(committed)),
                Entry::Occupied(mut earlier) => {
                    if earlier.get().acceptors != committed.acceptors {
                        committed.acceptors.clear();
                    }
                    earlier.insert(committed);
                }
            }
        }
    }

    /// Never ends.
    pub(super) async fn run(&self) {
        loop {
            self.added.notified().await;
            tokio::time::sleep(INTERVAL).await;
            let mut waiting = self.waiting.take().into_iter().peekable();
            let mut writes = Vec::new();
            while waiting.peek().is_some() {
                let (state, now, mut groups) = (
                    self.writer.local.state(),
                    self.clock.expiry_seconds(),
                    Vec::new(),
                );
                for ((id, key), committed) in waiting.by_ref().take(BATCH) {
                    let Committed {
                        ballot,
                        truncation,
                        acceptors,
                    } = committed;
                    // After a truncation, ballots may start lower again.
                    let Some(table) = state
                        .schema
                        .table_by_id(id)
                        .filter(|_| state.last_truncation([id]) == truncation)
                    else {
                        continue;
                    };
                    let mutation = Mutation::new(table, key, state_row::prune(ballot, now));
                    let quorum = if acceptors.is_empty() {
                        Quorum::for_write(&state, table, Consistency::One, mutation.token)
                            .filter(Quorum::is_reachable)
                    } else {
                        Some(Quorum::among(Consistency::One, &acceptors))
                    };
                    if let Some(quorum) = quorum {
                        ReplicaGroup::add(&mut groups, quorum, mutation);
                    }
                }
                writes.push(self.writer.write_groups(
                    &state,
                    groups,
                    None,
                    HintPolicy::NoHint,
                    Deadline::after(TIMEOUT),
                ));
                drop(state);
                tokio::task::yield_now().await;
            }
            for write in writes {
                let _best_effort = write.await;
            }
        }
    }
}
