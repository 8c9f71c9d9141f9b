//! Tables with values of a column or field that no change of group 0 has given out.
//!
//! A recovery under release 0.4 could take back an `ALTER` whose values a survivor had stored. Repairs, hints and Paxos pass such
//! values on, and no wait makes them [known](crate::known_columns). A read barrier tells them from those of a change that this
//! node has yet to apply. They are then stored like any others, so that the replicas agree.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cql_types::TableId;
use futures_util::future::LocalBoxFuture;
use node_env::Deadline;
use tokio::sync::Mutex;

/// A table takes unknown columns until none has come for so long. Meanwhile it would also take those of a new `ALTER`.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);

/// A node that lags must not queue a barrier for each write.
const BARRIER_INTERVAL: Duration = Duration::from_secs(1);

/// Starts a read barrier of group 0, and tells whether it has passed.
pub(crate) type Barrier = Box<dyn Fn() -> LocalBoxFuture<'static, bool>>;

/// What one shard has found out.
#[derive(Default)]
pub(crate) struct Orphans {
    pub(crate) barrier: OnceCell<Barrier>,
    /// When the next one may begin.
    next_barrier: Mutex<Option<Deadline>>,
    tables: RefCell<BTreeMap<TableId, Deadline>>,
}

impl Orphans {
    /// Whether a write with unknown columns may be stored in a table.
    #[cold]
    pub(crate) fn admits(&self, table: TableId) -> bool {
        let mut tables = self.tables.borrow_mut();
        tables.retain(|_, until| !until.has_passed());
        let until = tables.get_mut(&table);
        until.is_some_and(|until| {
            *until = Deadline::after(IDLE_TIMEOUT);
            true
        })
    }

    /// Admits the tables in which a write has `unknown` columns even after a barrier; returns whether none is left.
    pub(crate) async fn find(&self, unknown: &dyn Fn() -> BTreeSet<TableId>) -> bool {
        let mut next_barrier = self.next_barrier.lock().await;
        if unknown().is_empty() {
            return true;
        }
        if let Some(earliest) = *next_barrier {
            tokio::time::sleep_until(earliest.instant()).await;
        }
        *next_barrier = Some(Deadline::after(BARRIER_INTERVAL));
        match self.barrier.get() {
            Some(barrier) if barrier().await => {}
            Some(_) | None => return false,
        }
        for table in unknown() {
            tracing::warn!(%table, "storing values of a column or field that an earlier recovery has taken back; the next one that is added may show them");
            let until = Deadline::after(IDLE_TIMEOUT);
            self.tables.borrow_mut().insert(table, until);
        }
        true
    }
}
