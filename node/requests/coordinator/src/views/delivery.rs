//! Writes view updates to their replicas, until a majority has each and the others have hints.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::Mutation;
use cql_types::{Consistency, HostId, TableId, Token, WriteTime};
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_env::{Deadline, NodeClock, Setting};
use node_replica::messages::write::WriteRequest;
use node_replica::truncation::{fence_of, tables_of};
use node_replica::{
    Fence, LocalShards, LossCause, Route, ShardView, ViewMutation, WriteCause, WriteError,
};
use smallvec::SmallVec;

use super::pairing::partner;
use crate::hints::{HintManager, Retention};
use crate::options::CoordinatorOptions;
use crate::quorum::{Quorum, Verdict};
use crate::remote_replicas::RemoteReplicas;

/// About the most bytes of one request.
const REQUEST_BYTES: usize = 256 << 10;

/// Writes view updates from one shard.
pub struct ViewDelivery {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) remote: Rc<RemoteReplicas>,
    pub(crate) hints: Rc<HintManager>,
    pub(crate) clock: Arc<NodeClock>,
    pub(crate) options: Setting<CoordinatorOptions>,
}

/// What a base write asks of the delivery of its view updates.
pub(super) struct Terms<'t> {
    pub(super) level: Option<Consistency>,
    /// Base replicas pair only under the version of the topology by which their coordinator found them, so all use the same lists.
    pub(super) version: Option<i64>,
    /// Called when the level is reached, which may be before the slowest replica is done.
    pub(super) on_acknowledged: &'t dyn Fn(),
}

/// Updates for one request to the same replicas.
struct Group {
    quorum: Quorum,
    partner: Option<HostId>,
    mutations: Vec<Mutation>,
    bytes: usize,
}

/// A view that lags behind a majority could not be told from one that is up to date.
fn view_level(base: Option<Consistency>) -> Consistency {
    match base {
        Some(level @ (Consistency::All | Consistency::EachQuorum)) => level,
        Some(
            Consistency::Any
            | Consistency::One
            | Consistency::LocalOne
            | Consistency::LocalQuorum
            | Consistency::LocalSerial,
        ) => Consistency::LocalQuorum,
        Some(Consistency::Two | Consistency::Three | Consistency::Quorum | Consistency::Serial)
        | None => Consistency::Quorum,
    }
}

impl ViewDelivery {
    /// Writes view updates to all their replicas. `truncation` is the last one of their tables before they were derived; those
    /// of tables that were truncated or dropped since are left out.
    ///
    /// # Errors
    /// Some have not reached a majority. Delivering them again is right.
    ///
    /// # Cancel safety
    /// As after an error.
    pub async fn deliver(
        &self,
        mutations: Vec<Mutation>,
        truncation: WriteTime,
    ) -> Result<(), WriteError> {
        let updates = mutations.into_iter().map(|mutation| ViewMutation {
            mutation,
            pairs_with: None,
        });
        let terms = Terms {
            level: None,
            version: None,
            on_acknowledged: &|| {},
        };
        self.deliver_with(updates.collect(), truncation, &terms)
            .await
    }

    /// Whether a majority of the replicas of each update seems to be up.
    pub(super) fn is_available(&self, mutations: &[Mutation]) -> bool {
        let state = self.local.state();
        let mut quorums = mutations
            .iter()
            .filter_map(|one| quorum(&state, one, Consistency::Quorum));
        quorums.all(|quorum| {
            quorum
                .check_alive(|host| self.remote.is_up(&state, host))
                .is_ok()
        })
    }

    pub(super) async fn deliver_with(
        &self,
        mut updates: Vec<ViewMutation>,
        truncation: WriteTime,
        terms: &Terms<'_>,
    ) -> Result<(), WriteError> {
        let deadline = Deadline::after(self.options.get().write_timeout);
        loop {
            let (state, _version) = (self.local.state(), self.local.replica().hold_version());
            updates.retain(|one| state.last_truncation([one.mutation.table]) <= truncation);
            let groups = self.group(&state, updates, terms);
            let tables = || groups.iter().flat_map(|group| tables_of(&group.mutations));
            let (fence, waiting) = (fence_of(&state, tables()), Cell::new(groups.len()));
            let on_acknowledged = || {
                waiting.update(|waiting| waiting - 1);
                if waiting.get() == 0 {
                    (terms.on_acknowledged)();
                }
            };
            let writes = groups
                .iter()
                .map(|group| self.write_group(&state, group, fence, deadline, &on_acknowledged));
            let mut errors = join_all(writes).await.into_iter().filter_map(Result::err);
            let Some(error) = errors.next() else {
                return Ok(());
            };
            if !matches!(error, WriteError::Stale) {
                return Err(error);
            }
            // The barrier that has raised the fence may be waiting for this version.
            drop((errors, _version));
            self.local
                .await_newer_fence(&Vec::from_iter(tables()), fence, deadline)
                .await?;
            let mutations = groups.into_iter().flat_map(|group| group.mutations);
            updates = mutations
                .map(|mutation| ViewMutation {
                    mutation,
                    pairs_with: None,
                })
                .collect();
        }
    }

    /// Leaves out the updates of dropped tables.
    fn group(
        &self,
        state: &ShardView,
        updates: Vec<ViewMutation>,
        terms: &Terms<'_>,
    ) -> Vec<Group> {
        let (mut groups, level) = (Vec::<Group>::with_capacity(1), view_level(terms.level));
        let bytes_max = REQUEST_BYTES.min(self.local.batch_max() / 2);
        for ViewMutation {
            mutation,
            pairs_with,
        } in updates
        {
            let Some(quorum) = quorum(state, &mutation, level) else {
                continue;
            };
            let base = pairs_with.filter(|_| terms.version == Some(state.topology.version));
            let partner =
                base.and_then(|(base, token)| self.partner(state, base, token, &mutation));
            let bytes = mutation.encoded_len();
            let has_room = |group: &&mut Group| {
                group.bytes + bytes <= bytes_max
                    && group.partner == partner
                    && group.quorum == quorum
            };
            match groups.iter_mut().rev().find(has_room) {
                Some(group) => {
                    group.mutations.push(mutation);
                    group.bytes += bytes;
                }
                None => groups.push(Group {
                    quorum,
                    partner,
                    mutations: vec![mutation],
                    bytes,
                }),
            }
        }
        groups
    }

    /// `None` unless every base replica can be expected to serve its own partner.
    fn partner(
        &self,
        state: &ShardView,
        base: TableId,
        token: Token,
        update: &Mutation,
    ) -> Option<HostId> {
        let settled_hosts = |route: Rc<Route>, token| {
            let tablet = route.tablet(token);
            let hosts: SmallVec<HostId, 4> =
                tablet.replicas.iter().map(|replica| replica.host).collect();
            let is_serving = |host: &HostId| self.remote.is_up(state, *host);
            (tablet.transition.is_none() && hosts.iter().all(is_serving)).then_some(hosts)
        };
        let base = settled_hosts(state.route(base)?, token)?;
        let view = settled_hosts(state.route(update.table)?, update.token)?;
        let data_center = |host| {
            state
                .topology
                .nodes
                .get(&host)
                .map_or("", |node| &*node.data_center)
        };
        let partner = partner(state.local.host_id, &base, &view, data_center);
        if partner.is_none() {
            self.local
                .replica()
                .view_backlog()
                .counters
                .failed_pairing
                .add(1);
        }
        partner
    }

    async fn write_group(
        &self,
        state: &ShardView,
        Group {
            quorum,
            partner,
            mutations,
            ..
        }: &Group,
        fence: Fence,
        deadline: Deadline,
        on_acknowledged: &dyn Fn(),
    ) -> Result<(), WriteError> {
        let request = std::cell::OnceCell::new();
        let write = async |host: HostId, deadline| {
            if host == state.local.host_id {
                return self
                    .local
                    .write_in_frames(mutations.clone(), fence.into(), deadline)
                    .await;
            }
            if !self.remote.is_up(state, host) {
                return Err(WriteError::Unreachable(WriteCause::NodeDown(host)));
            }
            let request = request.get_or_init(|| WriteRequest::new(fence, mutations));
            self.remote.write_remote(host, request, deadline).await
        };
        // A slow partner leaves time for the others.
        if let Some(partner) = partner
            && write(*partner, Deadline::after(deadline.remaining() / 4))
                .await
                .is_ok()
        {
            on_acknowledged();
            return Ok(());
        }
        let write = &write;
        let mut writes: FuturesUnordered<_> = quorum
            .hosts()
            .map(|host| async move { (host, write(host, deadline).await) })
            .collect();
        let (mut quorum, mut missed, mut failure) = (quorum.clone(), Vec::new(), None);
        while let Some((host, written)) = writes.next().await {
            let was_reached = quorum.verdict() == Verdict::Reached;
            // No retry and no hint would be taken either.
            let is_hopeless = written.as_ref().is_err_and(WriteError::is_rejection);
            quorum.count(host, written.is_ok() || is_hopeless);
            if !was_reached && quorum.verdict() == Verdict::Reached {
                on_acknowledged();
            }
            match written {
                Ok(()) => {}
                Err(_) if is_hopeless => self.note_loss(mutations, LossCause::TooLarge),
                Err(error) => {
                    missed.push(host);
                    failure = failure
                        .filter(|first| matches!(first, WriteError::Stale))
                        .or(Some(error));
                }
            }
        }
        if quorum.verdict() != Verdict::Reached {
            return Err(failure.unwrap_or(WriteError::Unreachable(WriteCause::NoReplicas)));
        }
        for host in missed {
            let began = self.clock.request_time();
            let receipt =
                self.hints
                    .submit(state, host, mutations.clone(), began, Retention::Window);
            if !self.hints.await_any_stored(Vec::from_iter(receipt)).await {
                self.note_loss(mutations, LossCause::NoHint);
            }
        }
        Ok(())
    }

    /// Notes it for the tables that still exist.
    pub(super) fn note_loss(&self, mutations: &[Mutation], cause: LossCause) {
        let (state, backlog) = (self.local.state(), self.local.replica().view_backlog());
        for table in tables_of(mutations).filter(|table| state.route(*table).is_some()) {
            backlog.losses.note(Some(table), cause);
        }
    }
}

/// `None` if the table was dropped. A tablet with fewer replicas than the level asks for needs all that it has.
fn quorum(state: &ShardView, mutation: &Mutation, level: Consistency) -> Option<Quorum> {
    let quorum = Quorum::for_write(
        state,
        state.schema.table_by_id(mutation.table)?,
        level,
        mutation.token,
    )?;
    if quorum.is_reachable() {
        return Some(quorum);
    }
    Some(Quorum::among(
        Consistency::All,
        &Vec::from_iter(quorum.hosts()),
    ))
}
