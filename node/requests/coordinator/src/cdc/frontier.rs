//! Finds a write time that no later write to a strongly consistent table can precede. No clock decides that.

use std::sync::Arc;

use cql_schema::Table;
use cql_types::WriteTime;
use futures_util::stream::FuturesUnordered;
use futures_util::{StreamExt as _, stream};
use node_env::{InjectedBugs, injected_bug};
use node_replica::{RequestContext, WriteError};
use node_strong::{Operation, Outcome, StrongClient};

use super::log_reader::Tokens;

/// So many tablets are asked at a time.
const TABLETS_AT_ONCE: usize = 128;

/// The Raft groups of a feed, as one state has them.
pub(super) struct Groups<'g> {
    pub(super) client: &'g StrongClient,
    pub(super) table: &'g Arc<Table>,
    pub(super) truncation: WriteTime,
    pub(super) tablets: &'g [Tokens],
    pub(super) context: RequestContext,
    pub(super) bugs: InjectedBugs,
}

impl Groups<'_> {
    /// A time that is not before any acknowledged write. With `renews`, each leader first commits
    /// the time of its clock, and that it knows of the log.
    pub(super) async fn last_write_time(&self, renews: bool) -> Result<WriteTime, WriteError> {
        if renews {
            return self.ask_all(Operation::Advance(WriteTime::MIN)).await;
        }
        self.ask_all(Operation::Barrier).await
    }

    /// Makes all later writes come after `time`. A linearizable read then finds all others, because it
    /// waits for the transactions that are prepared.
    pub(super) async fn advance_to(&self, time: WriteTime) -> Result<(), WriteError> {
        if injected_bug!(self.bugs, CdcFeedWithoutEmptyEntry) {
            return Ok(());
        }
        self.ask_all(Operation::AdvanceTo(time)).await.map(drop)
    }

    /// Waits until a group has a later write time; returns false after an error or the deadline.
    pub(super) async fn await_write(&self, after: WriteTime) -> bool {
        let watch = |tablet: &Tokens| {
            let target = (self.table, self.truncation);
            self.client
                .await_write(target, *tablet.start(), after, self.context)
        };
        let mut watches = FuturesUnordered::from_iter(self.tablets.iter().map(watch));
        watches.next().await == Some(true)
    }

    /// The latest time among the responses. It fails as stale if a group has other tokens than its tablet here.
    async fn ask_all(&self, operation: Operation) -> Result<WriteTime, WriteError> {
        let (operation, mut latest) = (Arc::new(operation), WriteTime::MIN);
        let ask = async |tablet: &Tokens| {
            let (target, operation) = ((self.table, self.truncation), Arc::clone(&operation));
            match self
                .client
                .submit(target, *tablet.start(), operation, self.context)
                .await?
            {
                Outcome::Covered(_, last)
                    if last != *tablet.end()
                        && !injected_bug!(self.bugs, CdcFeedWithoutCoverage) =>
                {
                    Err(WriteError::Stale)
                }
                Outcome::Covered(time, _) | Outcome::Time(time) => Ok(time),
                other => unreachable!("the request of a feed got {other:?}"),
            }
        };
        let mut times = stream::iter(self.tablets)
            .map(ask)
            .buffer_unordered(TABLETS_AT_ONCE);
        while let Some(time) = times.next().await {
            latest = latest.max(time?);
        }
        Ok(latest)
    }
}
