//! Finishes Paxos values whose proposers are gone, so that plain reads see them without another transaction on the partition.

use std::ops::{Bound, RangeInclusive};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{PageLimit, Partitions};
use cql_schema::{Replication, Table};
use cql_types::{Consistency, PartitionKey, TableId, Token};
use node_env::Deadline;
use node_paxos::{Ballot, state_row};
use node_replica::WriteError;

use super::attempt::Goal;
use super::error::CasError;
use super::service::{CasOptions, Partition, Paxos};
use super::transaction::Transaction;

impl Paxos {
    /// Prunes committed values, and settles those that stay undecided for two timeouts; never ends.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn run(self: Rc<Self>) {
        tokio::join!(
            self.pruner.run(),
            self.find_after_restart(),
            self.settle_abandoned()
        );
    }

    /// Finishes every value that this shard has accepted for these tokens without seeing its commit, and commits it to all
    /// replicas, by hints to those that are down. Returns how many there were.
    ///
    /// # Errors
    /// Some may be left.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn settle(
        self: &Rc<Self>,
        table: TableId,
        tokens: RangeInclusive<Token>,
    ) -> Result<usize, CasError> {
        let mut count = 0;
        let settle = async |key, _| {
            count += 1;
            self.settle_partition(table, key).await
        };
        self.for_each_undecided(table, tokens, settle)
            .await
            .map(|()| count)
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
            let note = async |key, ballot| {
                self.local.replica().undecided().add(table, key, ballot);
                Ok(())
            };
            if let Err(error) = self
                .for_each_undecided(table, Token::MIN..=Token::MAX, note)
                .await
            {
                tracing::warn!(%table, %error, "failed to look for unfinished Paxos proposals");
            }
            tokio::task::yield_now().await;
        }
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
            .is_some_and(|table| Self::applies_to(&state, table));
        let (Some(map), Some(route)) = (
            state.tablets.get(table),
            state.route(table).filter(|_| may_have_state),
        ) else {
            return Vec::new();
        };
        let (mut ranges, mut first) = (Vec::<(_, Token, Token)>::new(), Token::MIN);
        for last in map.tablets().iter().map(|tablet| tablet.last_token) {
            let (start, end) = (first.max(*tokens.start()), last.min(*tokens.end()));
            first = last.next().unwrap_or(last);
            let Some(space) = route
                .space(last)
                .filter(|_| start <= end && route.owner(last) == Some(self.local.shard()))
            else {
                continue;
            };
            match ranges.last_mut() {
                Some((same, _, until)) if *same == space && until.next() == Some(start) => {
                    *until = end
                }
                _ => ranges.push((space, start, end)),
            }
        }
        ranges
    }

    async fn settle_partition(
        self: &Rc<Self>,
        table: TableId,
        key: PartitionKey,
    ) -> Result<(), CasError> {
        let Some((table, serial)) = self.table_and_level(table) else {
            return Ok(());
        };
        let options = CasOptions {
            serial,
            commit: Consistency::Any,
            timeout: None,
            read_limit: PageLimit::NONE,
        };
        let (partition, deadline) = (
            Partition::new(table, key),
            Deadline::after(self.options.get().cas_timeout()),
        );
        match Transaction::new(self, &partition, &options, deadline)
            .run(Goal::Settle, None)
            .await
        {
            Err(CasError::Refused(WriteError::Rejected(_))) | Ok(_) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// `None` if the table is gone.
    fn table_and_level(&self, table: TableId) -> Option<(Arc<Table>, Consistency)> {
        let state = self.local.state();
        let table = state.schema.table_by_id(table)?;
        let is_spread = match &state.schema.keyspace(&table.keyspace)?.replication {
            Replication::NetworkTopology { per_dc } => {
                per_dc.values().filter(|factor| **factor > 0).count() > 1
            }
            Replication::Local | Replication::Everywhere | Replication::Simple { .. } => false,
        };
        // Its proposer may have used either level, and a majority of all need not meet one of a data center.
        Some((
            Arc::clone(table),
            if is_spread {
                Consistency::EachQuorum
            } else {
                Consistency::Serial
            },
        ))
    }
}
