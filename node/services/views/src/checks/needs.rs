//! Hands the news that view updates may be lost to the task that records and runs checks.

use std::collections::BTreeMap;

use cql_types::TableId;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// A reason to check a view, the views of a base table, or with `None` all.
#[derive(Clone)]
pub(super) struct Need {
    pub(super) table: Option<TableId>,
    pub(super) reason: String,
    recorded: CancellationToken,
}

/// The needs that are not durable yet; at most one for each table.
#[derive(Default)]
pub(super) struct Needs {
    waiting: Mutex<BTreeMap<Option<TableId>, Need>>,
    has_more: Notify,
}

impl Needs {
    /// Adds one; the token is cancelled when it is durable.
    pub(super) fn add(&self, table: Option<TableId>, reason: &str) -> CancellationToken {
        let mut waiting = self.waiting.lock();
        let need = waiting.entry(table).or_insert_with(|| Need {
            table,
            reason: reason.to_owned(),
            recorded: CancellationToken::new(),
        });
        self.has_more.notify_one();
        need.recorded.clone()
    }

    /// Waits for one, and leaves it in place.
    pub(super) async fn next(&self) -> Need {
        loop {
            let first = self.waiting.lock().values().next().cloned();
            match first {
                Some(need) => return need,
                None => self.has_more.notified().await,
            }
        }
    }

    /// Ends the wait for `need`, whose checks are now durable.
    pub(super) fn recorded(&self, need: &Need) {
        self.waiting.lock().remove(&need.table);
        need.recorded.cancel();
    }
}
