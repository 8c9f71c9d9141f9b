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

/// The last write time of some groups.
#[derive(Clone, Copy)]
pub(super) struct Settled {
    pub(super) time: WriteTime,
    /// All of them have committed it and have no prepared write, so nothing can still precede it.
    is_final: bool,
}

impl Settled {
    const fn unfinished(time: WriteTime) -> Self {
        Self {
            time,
            is_final: false,
        }
    }

    fn and(self, other: Self) -> Self {
        Self {
            time: self.time.max(other.time),
            is_final: self.is_final && other.is_final && self.time == other.time,
        }
    }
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

    /// Makes sure that no later leader lacks a generation of the log. It commits no new time.
    pub(super) async fn fence(&self, generation: WriteTime) -> Result<(), WriteError> {
        self.ask_all(Operation::Fence(generation.0)).await.map(drop)
    }

    /// Waits for the transactions that are prepared. Their commit times may come from other tables,
    /// so only then is the last write time not before any commit.
    pub(super) async fn settle(&self) -> Result<Settled, WriteError> {
        if injected_bug!(self.bugs, CdcFrontierWithoutWait) {
            let time = self.last_write_time(false).await?;
            return Ok(Settled::unfinished(time));
        }
        self.ask_each(|tablet| Operation::Settle(*tablet.end()))
            .await
    }

    /// Makes all later writes come after a settled time, and waits until all others are decided.
    pub(super) async fn finish(&self, settled: Settled) -> Result<(), WriteError> {
        // This also finds out if the coordinator lacks a truncation.
        self.advance_to(settled.time).await?;
        if !settled.is_final && !injected_bug!(self.bugs, CdcFrontierUndecided) {
            self.settle().await?;
        }
        Ok(())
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

    /// The latest time among the responses.
    async fn ask_all(&self, operation: Operation) -> Result<WriteTime, WriteError> {
        Ok(self.ask_each(|_| operation.clone()).await?.time)
    }

    /// Combines the responses. It fails as stale if a group has other tokens than its tablet here.
    async fn ask_each(
        &self,
        operation: impl Fn(&Tokens) -> Operation,
    ) -> Result<Settled, WriteError> {
        let ask = async |tablet: &Tokens| {
            let (target, operation) = ((self.table, self.truncation), Arc::new(operation(tablet)));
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
                Outcome::Covered(time, _) | Outcome::Time(time) => Ok(Settled::unfinished(time)),
                Outcome::Settled(time, has_prepared) => Ok(Settled {
                    time,
                    is_final: !has_prepared,
                }),
                other => unreachable!("the request of a feed got {other:?}"),
            }
        };
        let mut responses = stream::iter(self.tablets)
            .map(ask)
            .buffer_unordered(TABLETS_AT_ONCE);
        let mut all = None::<Settled>;
        while let Some(one) = responses.next().await.transpose()? {
            all = Some(all.map_or(one, |all| all.and(one)));
        }
        Ok(all.unwrap_or(Settled::unfinished(WriteTime::MIN)))
    }
}
