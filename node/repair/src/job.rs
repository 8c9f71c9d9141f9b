//! Divides the repair of a table into sessions, and repeats those that a move or another repair has interrupted.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_types::{HostId, TableId, Token};
use node_cluster::{ClusterState, Tablet, TokenRanges};
use node_env::Deadline;

use crate::error::{NodeError, RepairError};
use crate::local_session::hosts_of;
use crate::message::Tokens;
use crate::participant::Participant;
use crate::session::Session;
use crate::tasks::{RepairScope, RepairTask, TabletChoice};

/// The times of so many tablets fit into any group 0 command.
const SESSION_TABLETS_MAX: usize = 64;
/// A requested repair that makes no progress waits so long for a move, and so long for other repairs.
const MOVE_TIMEOUT: Duration = Duration::from_secs(30);
const BUSY_TIMEOUT: Duration = Duration::from_secs(3_600);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The replica that repairs a tablet. Tablets with the same replicas have the same one, so that they share sessions.
pub(crate) fn primary_replica(table: TableId, tablet: &Tablet) -> Option<HostId> {
    let hosts = hosts_of(tablet);
    let mixed = hosts.iter().fold(table.0.as_u128(), |sum, host| {
        sum.wrapping_add(host.0.as_u128())
    });
    hosts
        .get(usize::try_from(mixed.checked_rem(hosts.len() as u128)?).ok()?)
        .copied()
}

impl RepairScope {
    /// The replicas of a tablet that take part.
    fn participants(&self, mut replicas: Vec<HostId>) -> Vec<HostId> {
        replicas.retain(|host| self.hosts.as_ref().is_none_or(|hosts| hosts.contains(host)));
        replicas
    }

    /// What it covers of each tablet of a table that has at least two participants.
    #[must_use]
    pub fn ranges_of(&self, state: &ClusterState, table: TableId) -> Vec<(Token, Token)> {
        let local = state.local.host_id;
        let is_chosen = |tablet: &Tablet| match self.tablets {
            TabletChoice::All => true,
            TabletChoice::Local => tablet.storage_on(local).is_some(),
            TabletChoice::Primary => primary_replica(table, tablet) == Some(local),
        };
        let parts = parts(state, table, &self.ranges).filter(|(_, tablet)| {
            is_chosen(tablet) && self.participants(hosts_of(tablet)).len() > 1
        });
        parts.map(|(range, _)| range).collect()
    }
}

/// Cuts ranges at the bounds of tablets.
fn parts<'s>(
    state: &'s ClusterState,
    table: TableId,
    ranges: &TokenRanges,
) -> impl Iterator<Item = ((Token, Token), &'s Tablet)> {
    state.tablets.get(table).into_iter().flat_map(|map| {
        ranges.iter().flat_map(|(mut next, last)| {
            map.overlapping(next, last).map(move |tablet| {
                let end = tablet.last_token.min(last);
                (
                    (std::mem::replace(&mut next, end.next().unwrap_or(end)), end),
                    tablet,
                )
            })
        })
    })
}

/// Repairs what it can of some ranges. A table that is dropped counts as repaired.
pub(crate) async fn repair_table(
    local: &Participant,
    task: &RepairTask,
    table: TableId,
    wanted: &TokenRanges,
) -> Result<(), RepairError> {
    let timeouts = || [MOVE_TIMEOUT, BUSY_TIMEOUT].map(Deadline::after);
    let ([mut moves, mut busy], mut lasting) = (timeouts(), None);
    // What has failed for good is not tried again.
    let mut ended = TokenRanges::default();
    loop {
        let (state, before) = (local.node.states.load(), ended.clone());
        let (mut groups, mut transient) = (BTreeMap::<Vec<HostId>, Vec<Tokens>>::new(), None);
        for ((first, last), tablet) in parts(&state, table, wanted)
            .filter(|((first, last), _)| ended.first_gap(*first, *last).is_some())
        {
            match &tablet.transition {
                Some(transition) => {
                    transient = Some(RepairError::InTransition(transition.stage.stored()))
                }
                None => groups
                    .entry(hosts_of(tablet))
                    .or_default()
                    .push((first.0, last.0)),
            }
        }
        groups.retain(|replicas, _| task.job.scope.participants(replicas.clone()).len() > 1);
        let Some(schema) = state
            .schema
            .table_by_id(table)
            .filter(|_| !groups.is_empty() || transient.is_some())
        else {
            return lasting.map_or(Ok(()), Err);
        };
        for (replicas, mut ranges) in groups {
            ranges.truncate(SESSION_TABLETS_MAX);
            let mut session =
                Session::new(local, task, (&state, schema), &replicas, ranges.clone());
            let outcome = Box::pin(session.run(&task.job.scope.participants(replicas))).await;

            add_all(&mut ended, &session.repaired);
            match outcome {
                Ok(()) => {}
                Err(RepairError::Aborted) => return Err(RepairError::Aborted),
                Err(error) if error.is_transient() => transient = Some(error),
                Err(error) => {
                    add_all(&mut ended, &ranges);
                    lasting = Some(error);
                }
            }
        }
        if ended != before {
            [moves, busy] = timeouts();
        } else if let Some(error) = transient {
            let deadline = if matches!(
                error,
                RepairError::Node {
                    error: NodeError::Busy,
                    ..
                }
            ) {
                busy
            } else {
                moves
            };
            if deadline.has_passed() || !task.is_requested() || task.has_ended() {
                return Err(lasting.unwrap_or(error));
            }
            task.set_waiting(Some(error.to_string()));
            tokio::time::sleep(RETRY_INTERVAL).await;
            task.set_waiting(None);
        }
    }
}

fn add_all(to: &mut TokenRanges, ranges: &[Tokens]) {
    for (first, last) in ranges {
        to.add(Token(*first), Token(*last));
    }
}
