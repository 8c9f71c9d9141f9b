//! Tablets that come to this shard, and those that leave it; see [`crate::holding`].

use std::rc::Rc;
use std::sync::Arc;

use cql_types::{TableId, Token};
use futures_util::future::join_all;
use node_env::InjectionPoint;
use node_env::injected_bug;
use node_storage::SpaceRange;

use super::Replica;
use crate::shards::HandedOver;
use crate::siblings::Siblings;

const ASKS: InjectionPoint = InjectionPoint::new(
    "hand_over_asks",
    "the new owner of tablets is about to ask the other shards for them",
);
const SEALS: InjectionPoint = InjectionPoint::new(
    "hand_over_seals",
    "a shard is about to seal the rows of tablets that have left it",
);
const ANSWERS: InjectionPoint = InjectionPoint::new(
    "hand_over_answers",
    "the rows of tablets that have left are durable, and their new owner is about to get them",
);
const ENDS: InjectionPoint = InjectionPoint::new(
    "hand_over_ends",
    "the new owner of tablets has their rows, and is about to serve them",
);

/// The places where a hand-over can be held up, one at each of its waits. It cannot be made to fail.
pub const HAND_OVER_POINTS: [InjectionPoint; 4] = [ASKS, SEALS, ANSWERS, ENDS];

impl Replica {
    /// Takes over the tablets that come to this shard; never ends.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn follow_tablets(self: Rc<Self>, siblings: Rc<Siblings>) {
        let mut states = self.states.borrow().clone();
        loop {
            while self.holding.borrow().awaits_some() {
                self.take_over(&siblings).await;
            }
            // Also when what was on its way is gone.
            self.arrived.notify_waiters();
            states.changed().await;
            drop(self.state());
        }
    }

    /// Asks all other shards for what they have accepted; see [`crate::holding`].
    async fn take_over(&self, siblings: &Siblings) {
        let state = self.state();
        let moves = state.tablets.moves();
        let coming = self.holding.borrow().coming(&state, self.place(&state));
        let coming: Arc<[SpaceRange]> = coming.into();
        // It may take long, and the state is large.
        drop(state);
        let _ = self.injections.pass(ASKS).await;
        let mut have_seen_the_same = true;
        if !injected_bug!(self.store.bugs(), SkipMigrationWait) {
            for answer in join_all(siblings.others().map(|shard| shard.hand_over(&coming))).await {
                let Some(handed) = answer else {
                    // A shard has stopped, or its log has failed: the node ends, and until then nobody may answer.
                    return std::future::pending().await;
                };
                have_seen_the_same &= handed.moves == moves;
                self.store.attach_unflushed(handed.rows);
            }
        }
        let _ = self.injections.pass(ENDS).await;
        // Whoever has seen another move may have owned the tablets since, or may own them now.
        if have_seen_the_same && self.state().tablets.moves() == moves {
            self.holding.borrow_mut().has_all();
        }
    }

    /// Waits until this shard serves the tablet with this token, unless that belongs to another one.
    pub(super) async fn arrival(&self, table: TableId, token: Token) {
        loop {
            let arrived = self.arrived.notified();
            if !self.is_coming(table, token) {
                return;
            }
            arrived.await;
        }
    }

    fn is_coming(&self, table: TableId, token: Token) -> bool {
        let state = self.state();
        state.owner(table, token) == Some(self.shard)
            && !self
                .holding
                .borrow()
                .holds(table, token, self.place(&state))
    }

    /// Waits until the tablet with this token could leave at once, or belongs to another shard.
    pub(super) async fn departure(&self, table: TableId, token: Token) {
        self.arrival(table, token).await;
        self.store.ready_for_migration().await;
    }

    /// Takes no more writes for tablets that have left, and makes what was written readable for their new owner, who names
    /// their ranges.
    pub(super) async fn hand_over(&self, ranges: &[SpaceRange]) -> Option<HandedOver> {
        let moves = self.state().tablets.moves();
        let _ = self.injections.pass(SEALS).await;
        let rows = self.store.share_unflushed(ranges).await.ok()?;
        let _ = self.injections.pass(ANSWERS).await;
        Some(HandedOver { moves, rows })
    }
}
