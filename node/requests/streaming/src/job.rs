//! Which streams a state asks of this node. Pure.

use std::time::Duration;

use cql_types::{HostId, ShardId, Space, TableId, Token, Uuid, WriteTime};
use node_cluster::{ClusterState, Tablet};
use node_env::spawn::{OffloadError, offload};
use node_env::{Env, Throttle, injected_bug};
use node_storage::SpaceRange;
use system_tables::types::TabletStage;

use crate::copy::{TabletCopy, is_member};

/// A chunk passes up to four pauses, and a stream that makes no progress for 20 s counts as stalled.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// A tablet in the stage `streaming`, as this node sees it. A stream begins again if any of this changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct StreamJob {
    pub(crate) session: Uuid,
    pub(crate) table: TableId,
    pub(crate) first: Token,
    pub(crate) last: Token,
    pub(crate) truncation: WriteTime,
    /// The other nodes that are read, the nearest first.
    pub(crate) sources: Vec<HostId>,
    /// Whether this node is read.
    pub(crate) is_source: bool,
    /// Where this node stores its tokens, ascending.
    pub(crate) ranges: Vec<SpaceRange>,
    /// The shard that receives it, if this node does.
    pub(crate) receiver: Option<ShardId>,
    /// Whether this node is read meanwhile as a complete replica.
    pub(crate) is_replica: bool,
    /// Whether the table has views, which must hear of it where a streamed row meets another.
    pub(crate) has_views: bool,
    /// Whether the table is a CDC log, which has no Paxos state.
    pub(crate) is_log: bool,
    /// For a [`TabletCopy`]: the ids of this node and of the source in the Raft group, whose id is the session.
    pub(crate) members: Option<(u64, u64)>,
}

/// Where this node stores some tokens of a table, ascending.
fn stored_ranges(
    state: &ClusterState,
    table: TableId,
    first: Token,
    last: Token,
) -> Option<Vec<SpaceRange>> {
    let spaces = state.space_assignments(table)?;
    let spaces = spaces
        .iter()
        .skip(spaces.partition_point(|one| one.last < first));
    let ranges = spaces
        .take_while(|one| one.first <= last)
        .map(|one| SpaceRange {
            space: one.space,
            first: one.first.max(first),
            last: one.last.min(last),
        });
    Some(ranges.collect())
}

impl StreamJob {
    /// The copy of a strongly consistent tablet has none. A slow one would let its leader cut the
    /// log meanwhile, and then have to begin again.
    fn throttle(&self, env: &Env) -> Option<Throttle> {
        self.members
            .is_none()
            .then(|| env.background.parallel_throttle("streams"))
    }

    /// Runs a step of this stream, on either side, on an offload thread and within the budget for background work.
    pub(crate) async fn offload<T: Send + 'static>(
        &self,
        env: &Env,
        name: &'static str,
        step: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, OffloadError> {
        let Some(throttle) = self.throttle(env) else {
            return offload(&env.spawn, name, step).await;
        };
        throttle
            .offload_within(PAUSE_MAX, &env.spawn, name, step)
            .await
    }

    /// Keeps to the budget after an import of so many bytes.
    pub(crate) async fn pause_after_import(&self, env: &Env, bytes: usize) {
        let pause = self
            .throttle(env)
            .map(|one| one.charge_import(bytes as u64));
        if let Some(pause) = pause.filter(|pause| !pause.is_zero()) {
            tokio::time::sleep(pause.min(PAUSE_MAX)).await;
        }
    }

    /// The job of the tablet with these tokens, while its session is open.
    pub(crate) fn find(
        state: &ClusterState,
        table: TableId,
        first: Token,
        last: Token,
    ) -> Option<Self> {
        let map = state.tablets.get(table)?;
        let tablet = map
            .tablet(last)
            .filter(|tablet| (map.first_token(last), tablet.last_token) == (first, last))?;
        Self::of(state, table, first, tablet)
    }

    /// The jobs of the tablets that this shard receives. Only those of wanted sessions are built.
    pub(crate) fn incoming(
        state: &ClusterState,
        shard: ShardId,
        is_wanted: impl Fn(Uuid) -> bool,
    ) -> impl Iterator<Item = Self> {
        let local = &state.local;
        let here = state.tablets.transitions_on(local.host_id).filter(
            move |(_, _, tablet, transition)| {
                transition.stage == TabletStage::Streaming
                    && tablet.shard_on(local.host_id, local.shards) == Some(shard)
                    && is_wanted(transition.id)
            },
        );
        here.filter_map(|(table, first, tablet, _)| Self::of(state, table, first, tablet))
            .filter(|job| job.receiver.is_some())
    }

    /// The jobs of all tablets that this node sends.
    pub(crate) fn outgoing(state: &ClusterState) -> impl Iterator<Item = Self> {
        let all = state.tablets.transitions_on(state.local.host_id);
        all.filter_map(|(table, first, tablet, _)| Self::of(state, table, first, tablet))
            .filter(|job| job.is_source)
    }

    fn of(state: &ClusterState, table: TableId, first: Token, tablet: &Tablet) -> Option<Self> {
        let transition = tablet
            .transition
            .as_ref()
            .filter(|one| one.stage == TabletStage::Streaming && tablet.raft_group.is_none())?;
        if state.topology.session.is_none() && state.uses_vnodes(table) {
            return None;
        }
        let (local, last, plan) = (
            &state.local,
            tablet.last_token,
            tablet.stream_plan(&state.topology),
        );
        let mut sources = plan.sources.clone();
        sources.retain(|host| *host != local.host_id);
        if injected_bug!(local.bugs, StreamWithoutQuorums) {
            sources.retain(|host| !state.topology.is_out(*host));
        }
        sources.sort_by_key(|host| state.topology.distance(local.host_id, *host));
        Some(Self {
            session: transition.id,
            table,
            first,
            last,
            truncation: state.truncation(table),
            ranges: stored_ranges(state, table, first, last)?,
            is_log: state.tablets.base_of(table) != table,
            members: None,
            receiver: tablet
                .shard_on(local.host_id, local.shards)
                .filter(|_| plan.receivers.contains(&local.host_id)),
            is_replica: tablet
                .replicas
                .iter()
                .any(|replica| replica.host == local.host_id),
            has_views: state
                .schema
                .table_by_id(table)
                .is_some_and(|table| table.derives_view_updates())
                && !injected_bug!(local.bugs, StreamWithoutViewUpdates),
            is_source: plan.sources.contains(&local.host_id),
            sources,
        })
    }

    /// The job for the same tokens of the table's CDC log, if that has one.
    pub(crate) fn of_log(&self, state: &ClusterState) -> Option<Self> {
        let table = state.cdc_log(self.table)?;
        Some(Self {
            table,
            ranges: stored_ranges(state, table, self.first, self.last)?,
            has_views: false,
            is_log: true,
            ..self.clone()
        })
    }

    /// Whether a state still asks for it.
    pub(crate) fn is_current(&self, state: &ClusterState) -> bool {
        let (table, first, last) = (self.table, self.first, self.last);
        match self.members {
            None => Self::find(state, table, first, last).as_ref() == Some(self),
            Some((member, _)) => {
                is_member(state, table, (first, last), member, self.truncation)
                    && stored_ranges(state, table, first, last).as_ref() == Some(&self.ranges)
            }
        }
    }

    /// The job of a copy on its receiver; on its source if it names this node as that.
    pub(crate) fn of_copy(state: &ClusterState, copy: &TabletCopy) -> Option<Self> {
        let TabletCopy {
            table,
            first,
            last,
            truncation,
            ..
        } = *copy;
        let (local, is_source) = (&state.local, copy.source == state.local.host_id);
        let job = Self {
            session: copy.group,
            table,
            first,
            last,
            truncation,
            sources: Vec::from_iter((!is_source).then_some(copy.source)),
            is_source,
            ranges: stored_ranges(state, table, first, last)?,
            receiver: state
                .tablets
                .get(table)?
                .shard_on(local.host_id, local.shards, last)
                .filter(|_| !is_source),
            is_replica: false,
            has_views: false,
            is_log: state.tablets.base_of(table) != table,
            members: Some((copy.member, copy.source_member)),
        };
        job.is_current(state).then_some(job)
    }

    /// The range that has a token.
    pub(crate) fn range_of(&self, token: Token) -> Option<SpaceRange> {
        let range = self
            .ranges
            .get(self.ranges.partition_point(|range| range.last < token))?;
        (range.first <= token).then_some(*range)
    }

    /// The same in the companion space if a request is for the Paxos state.
    pub(crate) fn part_at(&self, token: Token, is_paxos_state: bool) -> Option<SpaceRange> {
        let range = self.range_of(token)?;
        Some(if is_paxos_state {
            range.companion()
        } else {
            range
        })
    }

    /// The spaces of its rows and of its Paxos state.
    pub(crate) fn spaces(&self) -> impl Iterator<Item = Space> {
        self.ranges
            .iter()
            .flat_map(|range| [range.space, range.space.companion()])
    }
}
