//! Finishes Paxos values whose proposers are gone, so that plain reads see them without another transaction on the partition.

use std::ops::{Bound, RangeInclusive};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{PageLimit, Partitions};
use cql_types::{Consistency, PartitionKey, TableId, Token};
use futures_util::future::LocalBoxFuture;
use node_cluster::TokenRanges;
use node_env::Deadline;
use node_paxos::{Ballot, Proposal, Value, state_row};
use node_replica::{FencingToken, Operation, Update, Updated, Vote, WriteCause, WriteError};

use super::attempt::Goal;
use super::error::CasError;
use super::service::{CasOptions, Partition, Paxos};
use super::transaction::Transaction;
use crate::clock_check::await_checked_clock;
use crate::plan::may_have_paxos_state;

impl Paxos {
    /// Prunes committed values, and settles those that stay undecided for two timeouts; never ends.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn run(self: Rc<Self>) -> LocalBoxFuture<'static, ()> {
        // With the box, this is compiled here, and not in each crate that awaits it.
        Box::pin(async move {
            tokio::join!(
                self.pruner.run(),
                self.find_after_restart(),
                self.settle_abandoned()
            );
        })
    }

    /// Finishes every value that this shard has accepted for these tokens without seeing its commit, and commits it to all
    /// replicas, by hints to those that are down. Returns how many there were.
    ///
    /// # Errors
    /// Some may be left, as they are while the clock of this node cannot be trusted.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn settle(
        self: &Rc<Self>,
        table: TableId,
        tokens: RangeInclusive<Token>,
    ) -> LocalBoxFuture<'_, Result<usize, CasError>> {
        // With the box, this is compiled here, and not in each crate that awaits it.
        Box::pin(async move {
            let mut count = 0;
            let settle = async |key, _| {
                // That can last for hours, and somebody waits.
                if !self.ballots.clock.is_checked() {
                    let why = "the other nodes have not confirmed the clock of this node; synchronize the clocks";
                    let cause = WriteCause::ReplayUndecided(why.into());
                    return Err(CasError::Refused(WriteError::Failed(cause)));
                }
                count += 1;
                self.settle_partition(table, key).await
            };
            self.for_each_undecided(table, tokens, settle)
                .await
                .map(|()| count)
        })
    }

    fn abandoned_after(&self) -> Duration {
        2 * self.options.get().cas_timeout()
    }

    async fn settle_abandoned(self: &Rc<Self>) {
        let undecided = self.local.replica().undecided();
        loop {
            for (table, key, ballot) in undecided.take_older_than(self.abandoned_after()).await {
                if let Err(error) = self.settle_partition(table, key.clone()).await {
                    tracing::debug!(%table, %error, "failed to finish a Paxos proposal, will retry");
                    undecided.add(table, key, ballot);
                }
            }
        }
    }

    /// The last run's list of undecided values was in memory.
    async fn find_after_restart(&self) {
        let tables = Vec::from_iter(self.local.state().spaces.keys().copied());
        tokio::time::sleep(self.abandoned_after()).await;
        for table in tables {
            // Lost state is passed by: another replica has each value that a majority has accepted.
            let (lost, mut from) = (self.lost_tokens(table), Some(Token::MIN));
            while let Some((first, last)) = from.and_then(|from| lost.first_gap(from, Token::MAX)) {
                let note = async |key, ballot| {
                    self.local.replica().undecided().add(table, key, ballot);
                    Ok(())
                };
                if let Err(error) = self.for_each_undecided(table, first..=last, note).await {
                    tracing::warn!(%table, %error, "failed to look for unfinished Paxos proposals");
                }
                from = last.next();
            }
            tokio::task::yield_now().await;
        }
    }

    /// The tokens of this shard whose Paxos state is lost.
    fn lost_tokens(&self, table: TableId) -> TokenRanges {
        let mut tokens = TokenRanges::default();
        for (space, start, end) in self.own_ranges(table, &(Token::MIN..=Token::MAX)) {
            for (first, last) in self.local.replica().lost_paxos_tokens(space) {
                if first <= end && start <= last {
                    tokens.add(first.max(start), last.min(end));
                }
            }
        }
        tokens
    }

    async fn for_each_undecided(
        &self,
        table: TableId,
        tokens: RangeInclusive<Token>,
        mut each: impl AsyncFnMut(PartitionKey, Ballot) -> Result<(), CasError>,
    ) -> Result<(), CasError> {
        for (space, start, end) in self.own_ranges(table, &tokens) {
            let range = Partitions::Range {
                start: Bound::Included(start),
                end: Bound::Included(end),
            };
            let mut command = Some(state_row::read(range, self.ballots.clock.expiry_seconds()));
            while command.is_some() {
                let page = self
                    .local
                    .replica()
                    .find_undecided(space, &mut command)
                    .await
                    .map_err(CasError::Refused)?;
                for (key, ballot) in page {
                    each(key, ballot).await?;
                }
                if command.is_some() {
                    tokio::task::yield_now().await;
                }
            }
        }
        Ok(())
    }

    /// The parts of these tokens that this shard owns, each with its space.
    fn own_ranges(
        &self,
        table: TableId,
        tokens: &RangeInclusive<Token>,
    ) -> Vec<(cql_types::Space, Token, Token)> {
        let state = self.local.state();
        let may_have_state = state
            .schema
            .table_by_id(table)
            .is_some_and(|table| may_have_paxos_state(&state, table));
        let (Some(map), Some(route)) = (
            state.tablets.get(table),
            state.route(table).filter(|_| may_have_state),
        ) else {
            return Vec::new();
        };
        let mut ranges = Vec::<(_, Token, Token)>::new();
        let owned = map
            .ranges()
            .filter(|(first, _)| route.owner(*first) == Some(self.local.shard()));
        for (first, tablet) in owned {
            // A tablet that was merged lies in several spaces.
            let spaces = route.ranges();
            let spaces = spaces
                .iter()
                .skip(spaces.partition_point(|range| range.last < first));
            for stored in spaces.take_while(|range| range.first <= tablet.last_token) {
                let start = first.max(stored.first).max(*tokens.start());
                let end = tablet.last_token.min(stored.last).min(*tokens.end());
                match ranges.last_mut() {
                    _ if start > end => {}
                    Some((same, _, until))
                        if *same == stored.space && until.next() == Some(start) =>
                    {
                        *until = end
                    }
                    _ => ranges.push((stored.space, start, end)),
                }
            }
        }
        ranges
    }

    /// Finishes the value that this node's replica has accepted, at the level of its proposer.
    ///
    /// # Errors
    /// It may be left.
    ///
    /// # Cancel safety
    /// Safe.
    pub fn settle_key(
        self: &Rc<Self>,
        table: TableId,
        key: PartitionKey,
    ) -> LocalBoxFuture<'_, Result<(), CasError>> {
        Box::pin(self.settle_partition(table, key))
    }

    async fn settle_partition(
        self: &Rc<Self>,
        table: TableId,
        key: PartitionKey,
    ) -> Result<(), CasError> {
        // A ballot from a wrong clock would become the write time of all later values.
        await_checked_clock(&self.ballots.clock).await;
        let Some(table) = self.local.state().schema.table_by_id(table).cloned() else {
            return Ok(());
        };
        let (partition, deadline) = (
            Partition::new(table, key),
            Deadline::after(self.options.get().cas_timeout()),
        );
        let accepted = self
            .accepted_here(&partition, deadline)
            .await
            .map_err(CasError::Refused)?;
        let Some(serial) = accepted
            .as_ref()
            .and_then(|proposal| proposal.value.as_ref())
            .map(Value::level)
        else {
            return Ok(());
        };
        let options = CasOptions {
            serial,
            commit: Consistency::Any,
            timeout: None,
            waited: Duration::ZERO,
            read_limit: PageLimit::NONE,
        };
        let transaction = Transaction::new(self, &partition, &options, deadline);
        transaction
            .run(Goal::Settle(accepted.as_ref()), None)
            .await
            .map(drop)
    }

    /// The proposal that this replica has accepted after its last commit.
    async fn accepted_here(
        &self,
        partition: &Partition,
        deadline: Deadline,
    ) -> Result<Option<Proposal>, WriteError> {
        let Partition { table, key, token } = partition.clone();
        let operation = Operation::Prepare {
            ballot: None,
            proposer: self.proposer_id(),
            read: None,
            element_test: None,
        };
        let peek = Arc::new(Update {
            table,
            key,
            token,
            fencing_token: FencingToken::Local,
            operation,
        });
        match self.local.update(&peek, deadline).await {
            Ok(Updated::Vote(Vote::Promised(state, _))) => Ok(state.in_progress().cloned()),
            Ok(other) => unreachable!("a read of Paxos state got {other:?}"),
            // The table or the tablet has left.
            Err(WriteError::Rejected(_) | WriteError::Failed(WriteCause::NotReplica)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
