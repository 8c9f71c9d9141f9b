//! Intra-node migration of tablets to and from this shard; see [`crate::pending_tablets`].

use std::rc::Rc;
use std::sync::Arc;

use cql_types::{TableId, Token};
use futures_util::future::{LocalBoxFuture, join_all};
use node_env::{InjectionPoint, injected_bug};
use node_storage::SpaceRange;

use super::Replica;
use crate::shard_client::ShardClient;
use crate::shard_handle::ReleasedRows;

const BEFORE_REQUEST: InjectionPoint = InjectionPoint::new(
    "hand_over_asks",
    "the new owner of tablets is about to request them from the other shards",
);
const BEFORE_SEAL: InjectionPoint = InjectionPoint::new(
    "hand_over_seals",
    "a shard is about to seal the memtable with the rows of migrated tablets",
);
const BEFORE_RESPONSE: InjectionPoint = InjectionPoint::new(
    "hand_over_answers",
    "the rows of migrated tablets are durable, and about to be sent to their new owner",
);
const BEFORE_SERVING: InjectionPoint = InjectionPoint::new(
    "hand_over_ends",
    "the new owner of tablets has their rows, and is about to serve them",
);

/// The points where a migration can be paused, one at each of its waits. It cannot be made to fail.
pub const MIGRATION_POINTS: [InjectionPoint; 4] =
    [BEFORE_REQUEST, BEFORE_SEAL, BEFORE_RESPONSE, BEFORE_SERVING];

impl Replica {
    /// Acquires the tablets that come to this shard; never ends.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn run_migrations(
        self: Rc<Self>,
        shard_client: Rc<ShardClient>,
    ) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.follow_pending_tablets(shard_client))
    }

    async fn follow_pending_tablets(self: Rc<Self>, shard_client: Rc<ShardClient>) {
        let mut states = self.states.borrow().clone();
        loop {
            while self.pending_tablets.borrow().any_pending() {
                self.acquire_tablets(&shard_client).await;
            }
            // Also when what was on its way is gone.
            self.arrived.notify_waiters();
            states.changed().await;
            drop(self.state());
        }
    }

    /// Asks all other shards for what they have accepted; see [`crate::pending_tablets`].
    async fn acquire_tablets(&self, shard_client: &ShardClient) {
        let state = self.state();
        let moves = state.tablets.moves();
        let pending_ranges = self
            .pending_tablets
            .borrow()
            .pending_ranges(&state, self.address(&state));
        let pending_ranges: Arc<[SpaceRange]> = pending_ranges.into();
        // It may take long, and the state is large.
        drop(state);
        let _ = self.injections.pass(BEFORE_REQUEST).await;
        let mut same_tablet_map = true;
        if !injected_bug!(self.store.bugs(), SkipMigrationWait) {
            for response in join_all(
                shard_client
                    .others()
                    .map(|shard| shard.release_tablets(&pending_ranges)),
            )
            .await
            {
                let Some(released) = response else {
                    // A shard has stopped, or its log has failed: the node ends, and until then nobody may respond.
                    return std::future::pending().await;
                };
                same_tablet_map &= released.moves == moves;
                self.store.attach_unflushed(released.rows);
            }
        }
        let _ = self.injections.pass(BEFORE_SERVING).await;
        // Retry if any shard saw a different tablet map: ownership may have changed.
        if same_tablet_map && self.state().tablets.moves() == moves {
            let floor = if injected_bug!(self.store.bugs(), BallotFloorFromClock) {
                self.clock.write_time()
            } else {
                self.clock.conditional_times().bound()
            };
            self.ballot_floors.raise_all(floor);
            self.pending_tablets.borrow_mut().clear();
        }
    }

    /// Waits until this shard serves the tablet with this token, unless that belongs to another one.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn await_tablet(&self, table: TableId, token: Token) {
        loop {
            let arrived = self.arrived.notified();
            if !self.is_pending(table, token) {
                return;
            }
            arrived.await;
        }
    }

    fn is_pending(&self, table: TableId, token: Token) -> bool {
        let state = self.state();
        state.owner(table, token) == Some(self.shard)
            && !self
                .pending_tablets
                .borrow()
                .holds(table, token, self.address(&state))
    }

    /// Waits until the tablet with this token can migrate without waiting, or belongs to another shard.
    pub(super) async fn await_migratable(&self, table: TableId, token: Token) {
        self.await_tablet(table, token).await;
        self.store.ready_for_migration().await;
    }

    /// Takes no more writes for tablets that have left, and makes what was written readable for their new owner, who names
    /// their ranges.
    pub(super) async fn release_tablets(&self, ranges: &[SpaceRange]) -> Option<ReleasedRows> {
        let moves = self.state().tablets.moves();
        let _ = self.injections.pass(BEFORE_SEAL).await;
        let rows = self.store.share_unflushed(ranges).await.ok()?;
        let _ = self.injections.pass(BEFORE_RESPONSE).await;
        Some(ReleasedRows { moves, rows })
    }
}
