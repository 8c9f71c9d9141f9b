//! Converts eventually consistent tables to strongly consistent ones; see `docs/internals/conversion.md`.
//!
//! ```text
//! leader of group 0   coordinator: obstacles ─► rounds, until one is short ─► attempt: hold, repair, found the groups
//!                         │ verb `repair`
//! shard 0 of each node  conversion_member ─► survey of its replicas; repair of its share of the tablets
//! ```

mod attempt;
mod coordinator;
mod obstacles;

use std::collections::BTreeSet;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use tokio::sync::Semaphore;

pub(crate) use self::attempt::{BEFORE_FINISH, BEFORE_HOLD};
use self::coordinator::{Coordinator, TABLES_MAX};
use crate::participant::Participant;

/// Takes this node's part in all conversions, and coordinates them while it leads group 0; never ends.
pub(crate) async fn run(local: &Participant) {
    tokio::join!(
        local.conversions.run(&local.node),
        Box::pin(coordinate_all(local))
    );
}

async fn coordinate_all(local: &Participant) {
    let (mut states, turns) = (local.node.states.subscribe(), Semaphore::new(TABLES_MAX));
    let mut seen = states.load().schema.clone();
    let converting = seen.tables().filter(|table| table.is_converting());
    let mut found = Vec::from_iter(converting.map(|table| table.id));
    let (mut followed, mut running) = (BTreeSet::new(), FuturesUnordered::new());
    loop {
        let state = states.load();
        let changed = state.schema.tables_changed_since(&seen).into_iter();
        found.extend(changed.map(|(id, ..)| id).chain(state.tablets.converting()));
        seen = state.schema.clone();
        for table in found.drain(..) {
            if coordinator::has_work(state, table) && followed.insert(table) {
                running.push(Coordinator::new(local, table).run(&turns));
            }
        }
        tokio::select! {
            biased;
            Some(table) = running.next() => {
                followed.remove(&table);
                // Its conversion may have begun again.
                found.push(table);
            }
            _ = states.changed() => {}
        }
    }
}
