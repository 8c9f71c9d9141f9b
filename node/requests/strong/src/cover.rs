//! Covers rows that reach a replica outside the Raft log.
//!
//! A leader gives each write a time above its last write time, whatever its clock says. So that must not be below any row:
//!
//! | Rows or times from | Before they are stored |
//! |---|---|
//! | An import | The group commits their newest time, and the replica raises its own |
//! | A repair, or the copy of a tablet | The log has their time, but this replica may not yet: it raises its own |
//! | A logged batch | Each group commits a time, and its part of the batch takes that |
//!
//! A replica's own time is durable, so it also holds if the tablet is recovered from that replica alone.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::{HostId, TableId, Token, WriteTime};
use node_cluster::{ClusterFeature, ClusterState, Tablet};
use node_env::{Deadline, injected_bug};
use node_replica::{WriteCause, WriteError};

use crate::handle::StrongHandle;
use crate::operation::{Operation, Outcome, Refusal, Standing};

/// How long each tablet may take, which is enough for some elections.
const TIMEOUT: Duration = Duration::from_secs(20);

/// After this time another replica is asked.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);

const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// Where rows come from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Origin {
    /// Another replica of their tablet, whose log covers them.
    Replica,
    /// Anywhere else.
    Import,
}

/// A tablet, as one state has it.
#[derive(Clone, Copy)]
struct Target<'s> {
    state: &'s ClusterState,
    table: &'s Arc<Table>,
    token: Token,
}

impl StrongHandle {
    /// To be called before this node stores rows of a table outside its Raft logs: none is later than `time`, and their tokens
    /// lie in `ranges`. Other tables have nothing to cover.
    ///
    /// # Errors
    /// A tablet has no leader, or its replica on this node does not run. The rows must not be stored.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn cover(
        &self,
        state: &ClusterState,
        table: TableId,
        ranges: &BTreeSet<(Token, Token)>,
        (time, origin): (WriteTime, Origin),
    ) -> Result<(), WriteError> {
        let table = state.schema.table_by_id(table);
        let table = table.filter(|table| table.is_strongly_consistent);
        let Some((table, map)) = table
            .and_then(|table| Some((table, state.tablets.get(table.id)?)))
            .filter(|_| !injected_bug!(state.local.bugs, ImportOutsideTabletLog))
        else {
            return Ok(());
        };
        let advances =
            origin == Origin::Import && state.feature_enabled(ClusterFeature::TabletLogTimes);
        let (local, mut next) = (state.local.host_id, Some(Token::MIN));
        for &(first, last) in ranges {
            while let Some(token) = next.map(|next| next.max(first)).filter(|one| *one <= last)
                && let Some(tablet) = map.tablet(token)
            {
                let (target, mut end) = (
                    Target {
                        state,
                        table,
                        token,
                    },
                    tablet.last_token,
                );
                if tablet.storage_on(local).is_some() {
                    // A tablet that has lost its majority goes on from a replica, and each of those raises its own time.
                    if advances && !tablet.has_lost_majority(&state.topology) {
                        let hosts = candidates(state, tablet);
                        end = end.min(
                            self.covered(target, &hosts, Operation::Advance(time))
                                .await?,
                        );
                    }
                    end = end.min(
                        self.covered(target, &[local], Operation::Raise(time))
                            .await?,
                    );
                }
                next = end.max(token).next();
            }
        }
        Ok(())
    }

    /// Has the group of a token commit a write time, unless it has a later one.
    pub(crate) async fn advance_to(
        &self,
        state: &ClusterState,
        (table, token): (&Arc<Table>, Token),
        time: WriteTime,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let tablet = state
            .tablets
            .get(table.id)
            .and_then(|map| map.tablet(token));
        let hosts = candidates(state, tablet.ok_or(WriteError::Stale)?);
        let target = Target {
            state,
            table,
            token,
        };
        let advancing = self.insist(target, &hosts, Operation::AdvanceTo(time), deadline);
        advancing.await.map(drop)
    }

    /// The last token for which an operation holds: the tablet may have been split in a newer state.
    async fn covered(
        &self,
        target: Target<'_>,
        hosts: &[HostId],
        operation: Operation,
    ) -> Result<Token, WriteError> {
        let deadline = Deadline::after(TIMEOUT);
        match self.insist(target, hosts, operation, deadline).await? {
            Outcome::Covered(_, last) => Ok(last),
            other => unreachable!("the cover of a write time got {other:?}"),
        }
    }

    /// Asks some nodes in turn, and the leaders that they name, until one responds. The operation may run more than once.
    async fn insist(
        &self,
        Target {
            state,
            table,
            token,
        }: Target<'_>,
        hosts: &[HostId],
        operation: Operation,
        deadline: Deadline,
    ) -> Result<Outcome, WriteError> {
        let operation = Arc::new(operation);
        let ask = |host| {
            let attempt = Deadline::after(ATTEMPT_TIMEOUT).or_earlier(deadline);
            self.ask(state, (table, token), host, &operation, attempt)
        };
        for host in hosts.iter().cycle().take_while(|_| !deadline.has_passed()) {
            let mut response = ask(*host).await;
            if let Err(Refusal::Retry(Some(leader))) = response
                && hosts.contains(&leader)
            {
                response = ask(leader).await;
            }
            match response {
                Ok(outcome) => return Ok(outcome),
                Err(Refusal::Failed(error)) => return Err(error),
                Err(Refusal::Retry(_) | Refusal::NoRoom(_)) => {
                    tokio::time::sleep(RETRY_INTERVAL).await
                }
            }
        }
        Err(WriteError::Unreachable(WriteCause::NoLeader))
    }

    /// Whether a node's replica of a token passes a read barrier in time, and so has all that was committed before.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn passes_barrier(
        &self,
        state: &ClusterState,
        (table, token): (&Arc<Table>, Token),
        host: HostId,
        deadline: Deadline,
    ) -> bool {
        let target = Target {
            state,
            table,
            token,
        };
        let passed = self
            .insist(target, &[host], Operation::Barrier, deadline)
            .await;
        passed.is_ok()
    }

    /// Where a node's replica of the tablet that ends with a token stands; `None` if it does not say in time. Other nodes
    /// cannot be asked without the cluster feature `tablet_log_times`.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn standing(
        &self,
        state: &ClusterState,
        (table, token): (&Arc<Table>, Token),
        host: HostId,
        deadline: Deadline,
    ) -> Option<Standing> {
        if host != state.local.host_id && !state.feature_enabled(ClusterFeature::TabletLogTimes) {
            return None;
        }
        let operation = Arc::new(Operation::Standing);
        match self
            .ask(state, (table, token), host, &operation, deadline)
            .await
        {
            Ok(Outcome::Standing(standing)) => Some(standing),
            Ok(_) | Err(_) => None,
        }
    }
}

/// The replicas that may lead a tablet. This node comes first, since it knows the leader.
fn candidates(state: &ClusterState, tablet: &Tablet) -> Vec<HostId> {
    let local = state.local.host_id;
    let others = BTreeSet::from_iter(tablet.all_replicas().map(|replica| replica.host));
    let others = others
        .into_iter()
        .filter(|host| *host != local && !state.topology.is_excluded(*host));
    [local].into_iter().chain(others).collect()
}
