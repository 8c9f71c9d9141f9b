//! One node's rounds of a cut; `docs/internals/backup.md` has the argument.

use std::time::Duration;

use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use node_cluster::{ClusterState, Completeness};
use node_env::{Deadline, Published};
use node_replica::ShardHandle;
use node_storage::FlushHold;
use node_strong::{StrongHandle, drain_replica, pause_transactions};

use crate::cut_state::{Cut, Cuts, Replica};
use crate::cut_step::{CutRound, NodeCut, Round};

/// Later flushes wait at most so long for the snapshot, whose backup may have died.
const HOLD_TIMEOUT: Duration = Duration::from_secs(60);

/// A node with up to so many replicas needs only one round trip for their read barriers.
const BARRIERS_AT_ONCE: usize = 2_048;

/// The handles that the rounds use.
pub(crate) struct Rounds<'s> {
    pub(crate) states: &'s Published<ClusterState>,
    pub(crate) strong: &'s StrongHandle,
    pub(crate) shards: &'s [ShardHandle],
    pub(crate) cuts: &'s Cuts,
}

/// The replicas of all strongly consistent tables, because a late commit on any of them fails the cut.
fn replicas(state: &ClusterState) -> Vec<Replica> {
    let mut all = Vec::new();
    for table in state.tablets.strongly_consistent() {
        for (first, tablet) in state.tablets.get(table).iter().flat_map(|map| map.ranges()) {
            if let Some((_, Completeness::Complete)) = tablet.storage_on(state.local.host_id) {
                all.push((table, first, tablet.last_token));
            }
        }
    }
    all
}

impl Rounds<'_> {
    pub(crate) async fn take(self, request: CutRound) -> NodeCut {
        let CutRound {
            tag,
            id,
            pause_millis,
            round,
        } = request;
        let pause = Duration::from_millis(pause_millis.into());
        // A replica that lags must leave time for the later rounds.
        let deadline = Deadline::after(pause / 3);
        let own = || self.cuts.find(&tag).filter(|cut| cut.id == id);
        match round {
            Round::Pause => {
                self.cuts.remove(&tag);
                pause_transactions(self.strong, id.0, pause, deadline).await;
            }
            Round::Drain => {
                let drained = self.drain(replicas(&self.states.load()), deadline).await;
                let hold = FlushHold::new(HOLD_TIMEOUT);
                self.strong.transactions().delay_imports(&hold);
                self.cuts.insert(Cut {
                    tag,
                    id,
                    commits: self.commits(),
                    hold,
                    drained,
                    sealed: None,
                    is_in_snapshot: false,
                });
            }
            Round::Seal => {
                if let Some(cut) = own() {
                    self.seal(cut, deadline).await;
                }
            }
            Round::Resume => {
                self.strong.transactions().resume(id.0);
                return self.report(own().filter(|cut| cut.hold.delays(cut.sealed.is_some())));
            }
            Round::Report => {
                return self.report(self.cuts.find(&tag).filter(|cut| cut.is_in_snapshot));
            }
        }
        NodeCut::default()
    }

    /// A shard counts a commit before it writes the rows.
    fn commits(&self) -> u64 {
        self.strong.counters().commits_applied.get()
    }

    /// Returns the replicas that have applied in time all transactions that were committed before.
    async fn drain(&self, replicas: Vec<Replica>, deadline: Deadline) -> Vec<Replica> {
        let (state, strong) = (&*self.states.load(), self.strong);
        let barriers = stream::iter(replicas).map(|replica| async move {
            drain_replica(strong, state, replica, deadline)
                .await
                .then_some(replica)
        });
        let passed: Vec<_> = barriers.buffer_unordered(BARRIERS_AT_ONCE).collect().await;
        // After a split, the barrier has been only that of the first part.
        let state = self.states.load();
        let mut drained =
            Vec::from_iter(passed.into_iter().flatten().filter(|(table, first, last)| {
                let tablet = state.tablets.get(*table).and_then(|map| map.tablet(*first));
                tablet.is_some_and(|tablet| tablet.last_token >= *last)
            }));
        drained.sort_unstable();
        drained
    }

    async fn seal(&self, mut cut: Cut, deadline: Deadline) {
        cut.drained = self.drain(cut.drained, deadline).await;
        if self.commits() == cut.commits {
            let seals = self
                .shards
                .iter()
                .map(|shard| shard.seal_and_hold(cut.hold.clone()));
            let sealed: Option<_> = join_all(seals).await.into_iter().collect();
            cut.sealed = sealed.filter(|_| self.commits() == cut.commits);
        }
        self.cuts.update(cut);
    }

    fn report(&self, cut: Option<Cut>) -> NodeCut {
        let tables = cut
            .iter()
            .flat_map(|cut| cut.drained.chunk_by(|a, b| a.0 == b.0));
        let drained = tables.filter_map(|replicas| {
            let ranges = replicas.iter().map(|(_, first, last)| (first.0, last.0));
            Some((replicas.first()?.0.0.into(), ranges.collect()))
        });
        NodeCut {
            uses_transactions: self.strong.transactions().are_used(),
            id: cut.as_ref().map(|cut| cut.id),
            drained: drained.collect(),
        }
    }
}
