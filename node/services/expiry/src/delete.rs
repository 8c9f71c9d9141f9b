//! Deletes a row that one replica has as expired, unless it has been renewed.
//!
//! A Raft leader tests that the TTL column is unchanged. In an eventually consistent table, the row
//! is read again and deleted at the newest write time that was read, so a later write survives.
//! Where lightweight transactions may use the row, that deletion also goes through Paxos. Otherwise
//! a conditional renewal could be applied to a row that then loses its other cells.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_mutation::{
    ClusteringKey, ColumnCondition, ColumnSet, Condition, ConditionalResult, ConditionalUpdate,
    Deletion, Mutation, Operator, PageLimit, PartitionUpdate, Partitions, ReadCommand, RowTest,
    Slices, Statics, ValueTest, expiry_of_row,
};
use cql_schema::{Column, Table};
use cql_types::{Consistency, PartitionKey, Token, WriteTime};
use node_coordinator::{CasOptions, CasOutcome, Coordinator, WriteKind};
use node_env::{Deadline, injected_bug};
use node_paxos::ProposerId;
use node_replica::{FencingToken, Operation, Update, Updated, Vote};

use crate::context::ExpiryContext;
use crate::cutoff::{SKEW_SECONDS, Verdict, ttl_cell};
use crate::error::ExpiryError;
use crate::service::BEFORE_DELETE;

/// A read reserves this much at first, and more for a longer row.
const ROW_PAGE: PageLimit = PageLimit {
    bytes: ConditionalUpdate::SHORT_READ_BYTES,
    ..PageLimit::NONE
};
const PAXOS_STATE_TIMEOUT: Duration = Duration::from_secs(5);

/// A row that has expired on the scanned replica.
pub(crate) struct Candidate {
    pub(crate) token: Token,
    pub(crate) key: PartitionKey,
    pub(crate) clustering: ClusteringKey,
    /// The value of its TTL column there.
    pub(crate) value: Bytes,
}

/// Deletes rows for as long as their table stays as it was when their page was read.
pub(crate) struct Deleter<'d> {
    pub(crate) node: &'d ExpiryContext,
    pub(crate) coordinator: &'d Rc<Coordinator>,
    pub(crate) table: &'d Arc<Table>,
    pub(crate) column: &'d Column,
    pub(crate) truncation: WriteTime,
}

impl Deleter<'_> {
    /// Returns whether it has deleted the row.
    pub(crate) async fn expire(&self, row: &Candidate) -> Result<bool, ExpiryError> {
        let route = self.coordinator.state().route(self.table.id);
        let route = route.ok_or(ExpiryError::TableChanged)?;
        let (is_single, factors) = (route.replica_sets(row.token).is_single, route.factors());
        drop(route);
        // A renewal at LOCAL_QUORUM may be in any one data center.
        let level = if is_single {
            Consistency::One
        } else {
            Consistency::EachQuorum
        };
        let is_strong = self.table.is_strongly_consistent;
        let expired = if is_strong {
            Some((row.value.clone(), ConditionalUpdate::UNASSIGNED))
        } else {
            self.read_again(row, level).await?
        };
        let Some((value, mut timestamp)) = expired else {
            return Ok(false);
        };
        let env = &self.node.env;
        env.injections.pass(BEFORE_DELETE).await?;
        // A round at SERIAL is not safe beside those of clients at LOCAL_SERIAL.
        let may_use_paxos =
            factors.total == factors.local && timestamp > ConditionalUpdate::UNASSIGNED;
        // An only replica keeps no Paxos state, and a condition costs it little.
        let mut is_conditional = is_strong
            || may_use_paxos
                && (factors.total == 1 || !is_single && self.has_paxos_state(row).await?);
        self.node.confirm_schema().await?;
        self.check_table()?;
        if self.node.cutoff(self.table)?.judge(&self.column.ty, &value) != Verdict::Expired {
            return Ok(false);
        }
        if injected_bug!(env.bugs, ExpireAtCurrentTime) {
            is_conditional = false;
            timestamp = if is_strong {
                timestamp
            } else {
                env.clock.request_time()
            };
        }
        let deletion = Deletion {
            timestamp,
            deleted_at: env.clock.expiry_seconds(),
        };
        let update = expiry_of_row(self.table, &row.clustering, deletion);
        if is_conditional {
            return self.delete_if_unchanged(row, value, update, level).await;
        }
        let (coordinator, level) = (self.coordinator, level.into());
        let write = vec![Mutation::new(self.table, row.key.clone(), update)];
        let outcome = coordinator.write(&coordinator.state(), write, level, WriteKind::Unlogged)?;
        // The next scan repeats a deletion that a crash takes, so the local sync is not awaited.
        coordinator.await_write(outcome, level).await?;
        Ok(true)
    }

    fn check_table(&self) -> Result<(), ExpiryError> {
        let (state, id) = (self.coordinator.state(), self.table.id);
        let is_same = state
            .schema
            .table_by_id(id)
            .is_some_and(|now| Arc::ptr_eq(now, self.table));
        if is_same && state.truncation(id) == self.truncation {
            Ok(())
        } else {
            Err(ExpiryError::TableChanged)
        }
    }

    fn read_of(&self, row: &Candidate) -> ReadCommand {
        let partition = Partitions::Keys(vec![row.key.clone()]);
        ReadCommand {
            slices: Slices::row(&row.clustering),
            columns: self.table.regulars().iter().map(|one| one.number).collect(),
            statics: Statics::Skip,
            page: ROW_PAGE,
            ..ReadCommand::all_of(self.table, partition, self.node.env.clock.expiry_seconds())
        }
    }

    /// Returns the value of the TTL column and the row's newest write time, if the row may be deleted at that.
    async fn read_again(
        &self,
        row: &Candidate,
        level: Consistency,
    ) -> Result<Option<(Bytes, WriteTime)>, ExpiryError> {
        let (coordinator, command) = (self.coordinator, self.read_of(row));
        let read = async |level: Consistency| {
            let outcome =
                coordinator.read(&coordinator.state(), self.table, &command, level.into())?;
            coordinator.await_read(outcome, level.into()).await
        };
        let page =
            if level == Consistency::One || injected_bug!(self.node.env.bugs, ExpireByOneReplica) {
                read(Consistency::One).await?
            } else {
                // Most drivers write at LOCAL_ONE, so a single replica may have the renewal.
                match read(Consistency::All).await {
                    Ok(page) => page,
                    Err(_) => read(level).await?,
                }
            };
        let cutoff = self.node.cutoff(self.table)?;
        let found = page.parts.iter().flatten().find_map(|one| one.row);
        Ok(found.and_then(|found| {
            let ((cell, value), newest) = (ttl_cell(found, self.column)?, found.max_timestamp()?);
            // A deletion above the TTL cell could shadow a renewal that is in flight or yet to come.
            let is_safe =
                newest == cell.timestamp || newest.seconds() < cutoff.0.before(SKEW_SECONDS);
            let is_expired = cutoff.judge(&self.column.ty, value) == Verdict::Expired;
            (is_safe && is_expired).then(|| (Bytes::copy_from_slice(value), newest))
        }))
    }

    /// Whether this replica knows of a lightweight transaction on the row's partition.
    async fn has_paxos_state(&self, row: &Candidate) -> Result<bool, ExpiryError> {
        let peek = Arc::new(Update {
            table: Arc::clone(self.table),
            key: row.key.clone(),
            token: row.token,
            fencing_token: FencingToken::Local,
            operation: Operation::Prepare {
                ballot: None,
                proposer: ProposerId(0),
                read: None,
                element_test: None,
            },
        });
        let deadline = Deadline::after(PAXOS_STATE_TIMEOUT);
        let vote = self
            .coordinator
            .local_shards()
            .update(&peek, deadline)
            .await?;
        Ok(!matches!(vote, Updated::Vote(Vote::Promised(state, _)) if state.is_empty()))
    }

    async fn delete_if_unchanged(
        &self,
        row: &Candidate,
        value: Bytes,
        update: PartitionUpdate,
        commit: Consistency,
    ) -> Result<bool, ExpiryError> {
        let mut read = self.read_of(row);
        read.page.row_bytes = ConditionalUpdate::SHORT_READ_BYTES;
        if self.table.is_strongly_consistent {
            read.columns = ColumnSet::from_iter([self.column.number]);
        }
        let is_unchanged = Condition {
            row: Some(row.clustering.clone()),
            test: RowTest::Column(ColumnCondition {
                column: self.column.number,
                part: None,
                test: ValueTest::Compare(Operator::Eq, Some(value)),
            }),
        };
        let update = Arc::new(ConditionalUpdate {
            read,
            key: row.key.clone(),
            conditions: vec![is_unchanged],
            lists: Vec::new(),
            calculations: Vec::new(),
            update,
            is_transaction: false,
            returns_rows: false,
            tests_not_null: false,
        });
        let options = CasOptions {
            serial: Consistency::Serial,
            commit,
            timeout: None,
            waited: Duration::ZERO,
            read_limit: PageLimit::NONE,
        };
        let (coordinator, table) = (self.coordinator, Arc::clone(self.table));
        let outcome = coordinator.cas(&coordinator.state(), table, update, options)?;
        let result = match outcome {
            CasOutcome::Local(result, _) => result,
            CasOutcome::Pending(pending) => pending.await?,
        };
        Ok(matches!(result, ConditionalResult::Applied { .. }))
    }
}
