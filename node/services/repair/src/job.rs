//! Divides the repair of a table into sessions, runs them on all shards, and repeats those that a move or another repair has interrupted.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::{HostId, TableId, Token, length_u32, length_usize};
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use node_cluster::{ClusterFeature, ClusterState, Tablet, TokenRanges};
use node_env::Deadline;

use crate::context::RepairContext;
use crate::error::{NodeError, RepairError};
use crate::local_session::{hosts_of, stored_ranges};
use crate::message::Tokens;
use crate::tasks::{
    Assignment, RepairScope, RepairTask, SessionOutcome, TabletChoice, is_automatic,
};

/// The times of so many tablets fit into any group 0 command.
const SESSION_TABLETS_MAX: usize = 64;
/// A session costs a flush and a group 0 command, so tablets share one until they fill so many chunks.
const SESSION_CHUNKS_MIN: u64 = 4;
/// One session of a shard can read while the other waits for its replicas.
const SESSIONS_PER_SHARD: u32 = 2;
/// An automatic repair is slow on purpose, and more sessions would only keep their snapshots for longer.
const AUTOMATIC_SESSIONS_MAX: u32 = 4;
/// A requested repair that makes no progress waits so long for a move, and so long for other repairs.
const MOVE_TIMEOUT: Duration = Duration::from_secs(30);
const BUSY_TIMEOUT: Duration = Duration::from_secs(3_600);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
const URGENT_RETRY_INTERVAL: Duration = Duration::from_millis(20);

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

/// The ranges that are to be repaired, by their replicas.
type Groups = BTreeMap<Vec<HostId>, Vec<Tokens>>;

/// How widely the sessions of a table are spread.
#[derive(Clone, Copy)]
struct Spread {
    /// They run on the first so many shards. All replicas have these, so the steps of a coordinator and
    /// of its relay arrive on the same one.
    shards: u32,
    /// So many run at once.
    sessions: u32,
}

impl Spread {
    fn of(node: &RepairContext, state: &ClusterState, task: &RepairTask, groups: &Groups) -> Self {
        if !state.feature_enabled(ClusterFeature::IncrementalRepair) {
            // A node of an earlier release has one session for each coordinator, on shard 0.
            return Self {
                shards: 1,
                sessions: 1,
            };
        }
        let replicas = groups.keys().flatten();
        let counts = replicas.filter_map(|host| Some(state.topology.nodes.get(host)?.shards));
        let shards = counts.fold(length_u32(node.shards.len()), u32::min).max(1);
        let mut sessions = shards * SESSIONS_PER_SHARD;
        if is_automatic(task) {
            sessions = sessions.min(AUTOMATIC_SESSIONS_MAX);
        }
        // Each session gets at least a chunk a second, or its pauses would be cut short.
        let limit = (node.options)().bytes_per_second;
        if limit > 0 && !task.job.is_urgent() {
            let chunks = u32::try_from(limit / node.chunk_bytes().max(1)).unwrap_or(u32::MAX);
            sessions = sessions.min(chunks.max(1));
        }
        Self { shards, sessions }
    }

    /// How many tablets go into one session: few enough to keep all sessions busy, unless they are small.
    async fn session_tablets(
        self,
        node: &RepairContext,
        task: &RepairTask,
        (state, table): (&ClusterState, TableId),
        groups: &Groups,
    ) -> usize {
        let (tablets, sessions) = (groups.values().flatten(), self.sessions as usize);
        if groups.len() >= sessions || groups.values().all(|ranges| ranges.len() == 1) {
            return SESSION_TABLETS_MAX;
        }
        let even = tablets.clone().count().div_ceil(sessions);
        // Tablets have about the same size, so the first on this node stands for all.
        let sample = state.space_assignments(table).and_then(|spaces| {
            let mut stored = tablets.flat_map(|tokens| stored_ranges(spaces, *tokens));
            stored.next()
        });
        let storage = node.storage.for_repair();
        let estimate = move || sample.map_or(0, |range| storage.approximate_bytes(range));
        let is_urgent = task.job.is_urgent();
        let bytes = node.offload(is_urgent, "estimate a tablet", estimate).await;
        let filling = (SESSION_CHUNKS_MIN * node.chunk_bytes()).div_ceil(bytes.unwrap_or(0).max(1));
        even.max(length_usize(filling))
            .clamp(1, SESSION_TABLETS_MAX)
    }
}

/// Runs sessions for all ranges, until one is aborted. Returns the ranges of each, and its outcome.
async fn run_sessions(
    node: &RepairContext,
    task: &Arc<RepairTask>,
    (state, table): (&Arc<ClusterState>, &Arc<Table>),
    groups: &Groups,
) -> Vec<(Vec<Tokens>, SessionOutcome)> {
    let spread = Spread::of(node, state, task, groups);
    let tablets = spread
        .session_tablets(node, task, (state, table.id), groups)
        .await;
    let mut sessions: Vec<(usize, &Vec<HostId>, &[Tokens])> = Vec::new();
    for (replicas, ranges) in groups {
        let cut = ranges.chunks(tablets).enumerate();
        sessions.extend(cut.map(|(turn, ranges)| (turn, replicas, ranges)));
    }
    // Sessions that run at once then have different replicas.
    sessions.sort_by_key(|(turn, ..)| *turn);
    let parallelism = spread.sessions.min(length_u32(sessions.len()));
    let (mut waiting, mut running) = (sessions.into_iter(), FuturesUnordered::new());
    let (mut outcomes, mut is_aborted) = (Vec::new(), false);
    loop {
        while !is_aborted
            && running.len() < parallelism as usize
            && let Some((_, replicas, ranges)) = waiting.next()
        {
            let assignment = Assignment {
                task: Arc::clone(task),
                state: Arc::clone(state),
                table: Arc::clone(table),
                replicas: replicas.clone(),
                participants: task.job.scope.participants(replicas.clone()),
                ranges: ranges.to_vec(),
                parallelism,
            };
            let assigned = node.repairs.assign(assignment, spread.shards);
            running.push(async move { (ranges.to_vec(), assigned.await) });
        }
        // It waits for all, since the next repair may want the same tablets.
        let Some((ranges, outcome)) = running.next().await else {
            return outcomes;
        };
        is_aborted |= matches!(outcome, (_, Err(RepairError::Aborted)));
        outcomes.push((ranges, outcome));
    }
}

/// Repairs what it can of some ranges. A table that is dropped counts as repaired.
pub(crate) async fn repair_table(
    node: &RepairContext,
    task: &Arc<RepairTask>,
    table: TableId,
    wanted: &TokenRanges,
) -> Result<(), RepairError> {
    let timeouts = || [MOVE_TIMEOUT, BUSY_TIMEOUT].map(Deadline::after);
    let ([mut moves, mut busy], mut lasting) = (timeouts(), None);
    // What has failed for good is not tried again.
    let mut ended = TokenRanges::default();
    loop {
        let (state, before) = (node.states.load(), ended.clone());
        let (mut groups, mut transient) = (Groups::new(), None);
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
        let outcomes = run_sessions(node, task, (&state, schema), &groups).await;
        for (ranges, (repaired, outcome)) in outcomes {
            add_all(&mut ended, &repaired);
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
            if deadline.has_passed() || is_automatic(task) || task.has_ended() {
                return Err(lasting.unwrap_or(error));
            }
            task.set_waiting(Some(error.to_string()));
            let is_urgent = task.job.is_urgent();
            tokio::time::sleep(if is_urgent {
                URGENT_RETRY_INTERVAL
            } else {
                RETRY_INTERVAL
            })
            .await;
            task.set_waiting(None);
        }
    }
}

fn add_all(to: &mut TokenRanges, ranges: &[Tokens]) {
    for (first, last) in ranges {
        to.add(Token(*first), Token(*last));
    }
}
