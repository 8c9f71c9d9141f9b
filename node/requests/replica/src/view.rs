//! The cluster as one shard sees it.
//!
//! A request holds a view from its first look-up to its last. A view stays on its shard, so holding one is no atomic
//! operation, on which the processors of a large machine would wait for each other; and what a shard finds out about a table
//! it finds out once.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::ops::Deref;
use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{DecodeError, Mutation, PartitionUpdate, RowMutation, StrongView, ViewUpdater};
use cql_schema::cdc::CdcLog;
use cql_schema::{Replication, Table};
use cql_types::{HostId, ShardId, Space, TableId, Token, WriteTime, timeuuid_micros};
use node_cluster::{
    ClusterFeature, ClusterState, ReplicaSets, SpaceAssignment, Tablet, TabletMap, TabletReplica,
};
use node_env::injected_bug;
use node_storage::SpaceRange;

use crate::error::WriteError;
use crate::fencing::{Fence, FencingToken};
use crate::known_columns::KnownColumns;
use crate::orphans::Orphans;

/// A route lists the owners of at most so many tablets. It is made again for every state, which
/// must not cost more for a larger table.
const LISTED_TABLETS_MAX: usize = 256;

/// The spaces of a table as a state has them, and as storage takes them.
type ConvertedSpaces = (Arc<[SpaceAssignment]>, Rc<[SpaceRange]>);

/// A state of the cluster, and the routes to its tables.
pub struct ShardView {
    state: Arc<ClusterState>,
    time: WriteTime,
    may_migrate: bool,
    /// Whether each feature is enabled, once a request has asked. The state has them by name.
    features: [Cell<Option<bool>>; ClusterFeature::NAMES.len()],
    orphans: Rc<Orphans>,
    routes: RefCell<BTreeMap<TableId, Rc<Route>>>,
    /// For the tables with several spaces. The next view takes them over.
    converted: RefCell<BTreeMap<TableId, ConvertedSpaces>>,
    /// Most requests want the table of the one before.
    last: RefCell<Option<(TableId, Rc<Route>)>>,
}

/// The routes to the partitions of one table that is kept in shards.
pub struct Route {
    tablets: TabletMap,
    /// The shard of this node that keeps each tablet, if one does; empty for a large table.
    owners: Vec<Option<ShardId>>,
    /// How many shards this node has.
    shards: u32,
    /// Whether other nodes keep any of them, too. Raft groups count as that: no shard may write to their tablets by itself.
    has_remote_replicas: bool,
    has_transitions: bool,
    is_frozen: bool,
    factors: ReplicationFactors,
    /// This node.
    host: HostId,
    truncation: WriteTime,
    created_with_id: Option<WriteTime>,
    standby_fence: Option<WriteTime>,
    /// The later of those two.
    planned_min: WriteTime,
    columns: Option<KnownColumns>,
    /// Ascending.
    ranges: Rc<[SpaceRange]>,
    /// Its materialized views and global indexes.
    views: Vec<ViewUpdater>,
    /// Those of a strongly consistent table are here instead, so that no replica derives their updates.
    strong_views: Vec<StrongView>,
    shard_of_views: Option<ShardId>,
    /// The nodes of the data center that its keyspace prefers for Raft leaders, ascending.
    leader_hosts: Vec<HostId>,
    /// The table, if it has a CDC log.
    with_cdc_log: Option<Arc<Table>>,
}

/// The replicas that the keyspace of a table asks for.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReplicationFactors {
    /// The replicas in all data centers.
    pub total: u32,
    /// The replicas that count for the local consistency levels on this node.
    pub local: u32,
}

impl Route {
    /// The replication factors of the table. During a change, a tablet may have other numbers.
    #[must_use]
    #[inline]
    pub fn factors(&self) -> ReplicationFactors {
        self.factors
    }

    /// The shard of this node that owns a token, if one does.
    #[must_use]
    #[inline]
    pub fn owner(&self, token: Token) -> Option<ShardId> {
        if self.owners.is_empty() {
            return self.tablets.shard_on(self.host, self.shards, token);
        }
        *self.owners.get(self.tablets.index(token))?
    }

    /// The shard that owns a token, if no other node has anything of the table.
    #[must_use]
    #[inline]
    pub fn sole_owner(&self, token: Token) -> Option<ShardId> {
        if self.has_remote_replicas {
            return None;
        }
        self.owner(token)
    }

    /// Whether other nodes keep some of the table.
    #[must_use]
    pub fn has_remote_replicas(&self) -> bool {
        self.has_remote_replicas
    }

    /// Whether the id meant another table, or none, in the state of that time.
    #[must_use]
    #[inline]
    pub fn is_newer_than(&self, time: WriteTime) -> bool {
        self.created_with_id.is_some_and(|created| created > time)
    }

    /// Whether a write that was planned in the state of that time may be applied, as far as its table is concerned.
    #[inline]
    pub(crate) fn takes_planned(&self, time: WriteTime) -> bool {
        self.planned_min <= time
    }

    /// Whether a write that was admitted at that time must fail, because the table's standby state has changed since.
    #[must_use]
    #[inline]
    pub fn is_fenced_since(&self, admitted: WriteTime) -> bool {
        self.standby_fence.is_some_and(|fence| fence > admitted)
    }

    /// The same for one that was admitted under this definition.
    #[must_use]
    #[inline]
    pub fn has_fenced(&self, table: &Table) -> bool {
        self.standby_fence
            .is_some_and(|fence| Some(fence.0) > timeuuid_micros(&table.version))
    }

    /// Whether a definition is that of a dropped table with the same id.
    #[must_use]
    #[inline]
    pub fn has_replaced(&self, table: &Table) -> bool {
        self.created_with_id
            .is_some_and(|created| Some(created.0) > timeuuid_micros(&table.version))
    }

    /// The replicas that are read and written for a token. All routing between nodes follows from this.
    #[must_use]
    #[inline]
    pub fn replica_sets(&self, token: Token) -> ReplicaSets<'_> {
        self.tablet(token).replica_sets()
    }

    /// Whether the schema has given out all columns and fields of a row.
    #[inline]
    pub(crate) fn knows_row(&self, mutation: &RowMutation<'_>) -> bool {
        let columns = self.columns.as_ref();
        columns.is_none_or(|columns| columns.cover_mutation(mutation))
    }

    /// The tablet that has a token.
    #[must_use]
    #[inline]
    pub fn tablet(&self, token: Token) -> &Tablet {
        match self.tablets.tablet(token) {
            Some(tablet) => tablet,
            None => unreachable!("no tablet has {token:?}"),
        }
    }

    /// The number of the tablet that has a token.
    #[must_use]
    #[inline]
    pub fn tablet_index(&self, token: Token) -> usize {
        self.tablets.index(token)
    }

    /// What derives the updates of its materialized views and global indexes.
    #[must_use]
    #[inline]
    pub fn views(&self) -> &[ViewUpdater] {
        &self.views
    }

    /// The shard of this node that is the only replica of all those, if one is.
    pub(crate) fn shard_of_views(&self) -> Option<ShardId> {
        self.shard_of_views
    }

    /// The materialized views and unique indexes of a strongly consistent table.
    #[must_use]
    #[inline]
    pub fn strong_views(&self) -> &[StrongView] {
        &self.strong_views
    }

    /// Its CDC log, even if that is disabled.
    #[must_use]
    #[inline]
    pub fn cdc_log(&self) -> Option<&CdcLog> {
        self.with_cdc_log.as_ref()?.dependents.cdc_log.as_ref()
    }

    /// Its table, if the writes to that are captured.
    #[must_use]
    #[inline]
    pub fn captured_table(&self) -> Option<&Arc<Table>> {
        let table = self.with_cdc_log.as_ref();
        table.filter(|table| table.active_cdc_log().is_some())
    }

    /// The nodes that are read for a token.
    pub fn read_hosts(&self, token: Token) -> impl Iterator<Item = HostId> {
        self.replica_sets(token)
            .read
            .iter()
            .map(|replica| replica.host)
    }

    /// The shard of this node that serves reads of a token, if one does: a pending replica only takes writes.
    #[must_use]
    #[inline]
    pub fn read_owner(&self, token: Token) -> Option<ShardId> {
        let is_read = || self.read_hosts(token).any(|one| one == self.host);
        self.owner(token)
            .filter(|_| !self.has_transitions || is_read())
    }

    /// Whether a write to this token needs no other node.
    #[must_use]
    #[inline]
    pub fn is_local(&self, token: Token) -> bool {
        !self.has_remote_replicas || {
            let sets = self.replica_sets(token);
            sets.pending.is_none()
                && matches!(sets.write, [only] if only.host == self.host)
                && !self.is_strongly_consistent()
        }
    }

    /// Whether its tablets have Raft groups.
    #[must_use]
    #[inline]
    pub fn is_strongly_consistent(&self) -> bool {
        self.tablets.is_strongly_consistent()
    }

    /// See [`ClusterState::is_frozen`].
    #[must_use]
    #[inline]
    pub fn is_frozen(&self) -> bool {
        self.is_frozen
    }

    /// Whether a node is in the data center that its keyspace prefers for Raft leaders, if it prefers one.
    #[must_use]
    pub fn is_in_leader_data_center(&self, host: HostId) -> bool {
        self.leader_hosts.binary_search(&host).is_ok()
    }

    /// The replica that leads the group of a token while it is up. Groups, coordinators and drivers all go by it.
    #[must_use]
    pub fn preferred_leader(&self, table: TableId, token: Token) -> Option<TabletReplica> {
        self.leader_in_data_center(table, token, |_| true)
            .or_else(|| self.tablets.preferred_leader(table, token))
    }

    /// The same among those replicas in the preferred data center that can lead.
    #[must_use]
    pub fn leader_in_data_center(
        &self,
        table: TableId,
        token: Token,
        can_lead: impl Fn(HostId) -> bool,
    ) -> Option<TabletReplica> {
        if self.leader_hosts.is_empty() {
            return None;
        }
        let is_eligible = |host| self.is_in_leader_data_center(host) && can_lead(host);
        self.tablets
            .preferred_leader_among(table, token, is_eligible)
    }

    /// The last [truncation](ClusterState::truncation) of the table.
    #[must_use]
    pub fn truncation(&self) -> WriteTime {
        self.truncation
    }

    /// See [`TabletMap::ballot_floor`].
    #[must_use]
    pub fn ballot_floor(&self) -> WriteTime {
        self.tablets.ballot_floor()
    }

    /// The spaces of the table on this node, ascending by token.
    #[must_use]
    pub fn ranges(&self) -> &[SpaceRange] {
        &self.ranges
    }

    /// The number of the space that holds a token.
    #[must_use]
    #[inline]
    pub fn space(&self, token: Token) -> Option<Space> {
        let range = match &self.ranges[..] {
            [one] => one,
            ranges => ranges.get(ranges.partition_point(|range| range.last < token))?,
        };
        (range.first <= token && token <= range.last).then_some(range.space)
    }
}

impl ShardView {
    pub(crate) fn new(state: Arc<ClusterState>, orphans: Rc<Orphans>) -> Self {
        Self {
            time: state.newest_change_time(),
            may_migrate: state.feature_enabled(ClusterFeature::TabletMigration),
            features: std::array::from_fn(|_| Cell::new(None)),
            state,
            orphans,
            routes: RefCell::default(),
            converted: RefCell::default(),
            last: RefCell::default(),
        }
    }

    /// A view that belongs to no replica, for routing in any state.
    #[must_use]
    pub fn of(state: Arc<ClusterState>) -> Self {
        Self::new(state, Rc::default())
    }

    /// The view of a later state.
    pub(crate) fn next(&self, state: Arc<ClusterState>) -> Self {
        let mut converted = self.converted.take();
        if !converted.is_empty() {
            for (table, ..) in state.schema.tables_changed_since(&self.state.schema) {
                converted.remove(&table);
            }
        }
        Self {
            converted: RefCell::new(converted),
            ..Self::new(state, Rc::clone(&self.orphans))
        }
    }

    /// The time of the newest committed change in it.
    #[must_use]
    pub fn time(&self) -> WriteTime {
        self.time
    }

    /// As [`ClusterState::feature_enabled`], but it compares names only once for each feature.
    #[must_use]
    #[inline]
    pub fn feature_enabled(&self, feature: ClusterFeature) -> bool {
        let Some(known) = self.features.get(feature as usize) else {
            unreachable!("{feature:?} has no name")
        };
        known.get().unwrap_or_else(|| {
            let is_enabled = self.state.feature_enabled(feature);
            known.set(Some(is_enabled));
            is_enabled
        })
    }

    /// Whether tablets may move between nodes.
    #[must_use]
    pub fn may_migrate(&self) -> bool {
        self.may_migrate
    }

    /// The first of these tables that is gone, or is another one than in the state of that time.
    #[must_use]
    pub fn first_replaced(
        &self,
        tables: impl IntoIterator<Item = TableId>,
        time: WriteTime,
    ) -> Option<TableId> {
        let is_replaced = |table: &TableId| {
            self.route(*table)
                .is_none_or(|route| route.is_newer_than(time))
        };
        tables.into_iter().find(is_replaced)
    }

    /// Whether one of these tables [is fenced](Route::is_fenced_since) since that time.
    #[must_use]
    pub fn is_any_fenced(
        &self,
        tables: impl IntoIterator<Item = TableId>,
        time: WriteTime,
    ) -> bool {
        let mut routes = tables.into_iter().filter_map(|table| self.route(table));
        routes.any(|route| route.is_fenced_since(time))
    }

    /// Whether a write to these tables is not fenced off.
    #[inline]
    pub(crate) fn permits(
        &self,
        token: FencingToken,
        tables: impl IntoIterator<Item = TableId>,
    ) -> bool {
        match token {
            FencingToken::Local | FencingToken::Planned(_) => true,
            FencingToken::Fenced(Fence {
                version,
                truncation,
            }) => {
                version >= self.topology.fence_version
                    && truncation.is_none_or(|known| known >= self.last_truncation(tables))
            }
        }
    }

    /// Whether these mutations have only columns and fields that this state has given out. No others may be stored, because a
    /// recovery of group 0 may take back the change that has added them. Those that a recovery has taken back already count too,
    /// once [`Replica::await_columns`](crate::Replica::await_columns) has found that out.
    #[must_use]
    pub fn knows_columns(&self, mutations: &[Mutation]) -> bool {
        let mut mutations = mutations.iter();
        mutations.all(|one| self.knows_columns_of(one.table, &one.update))
    }

    /// Whether the table of one of these mutations [is frozen](ClusterState::is_frozen).
    #[must_use]
    pub fn is_any_frozen(&self, mutations: &[Mutation]) -> bool {
        let mut routes = mutations.iter().filter_map(|one| self.route(one.table));
        routes.any(|route| route.is_frozen())
    }

    pub(crate) fn knows_columns_of(&self, table: TableId, update: &PartitionUpdate) -> bool {
        self.route(table).is_none_or(|route| {
            let columns = route.columns.as_ref();
            columns.is_none_or(|columns| columns.cover(update) || self.orphans.admits(table))
        })
    }

    /// The error for a write to a token that no shard here owns: the coordinator has missed a move, or the table is gone.
    pub(crate) fn not_owned(&self, table: TableId) -> WriteError {
        match self.route(table) {
            Some(_) => WriteError::Stale,
            None => WriteError::no_table(table),
        }
    }

    /// The state, for another thread.
    #[must_use]
    pub fn shared(&self) -> Arc<ClusterState> {
        Arc::clone(&self.state)
    }

    pub(crate) fn is_of(&self, state: &Arc<ClusterState>) -> bool {
        Arc::ptr_eq(&self.state, state)
    }

    /// The route to a table; `None` if it is not kept in shards, or is gone.
    #[must_use]
    #[inline]
    pub fn route(&self, table: TableId) -> Option<Rc<Route>> {
        if let Some((known, route)) = &*self.last.borrow()
            && *known == table
        {
            return Some(Rc::clone(route));
        }
        self.other_route(table)
    }

    #[inline(never)]
    fn other_route(&self, table: TableId) -> Option<Rc<Route>> {
        let mut routes = self.routes.borrow_mut();
        let route = match routes.get(&table) {
            Some(route) => Rc::clone(route),
            None => {
                let route = Rc::new(self.find(table)?);
                routes.insert(table, Rc::clone(&route));
                route
            }
        };
        self.last.replace(Some((table, Rc::clone(&route))));
        Some(route)
    }

    fn find(&self, table: TableId) -> Option<Route> {
        let local = &self.state.local;
        let tablets = self.state.tablets.get(table)?;
        let all = tablets.tablets();
        let listed = if all.len() <= LISTED_TABLETS_MAX {
            all.len()
        } else {
            0
        };
        let owners = all
            .range(0..listed)
            .map(|tablet| tablet.shard_on(local.host_id, local.shards));
        let has_remote_replicas =
            tablets.is_strongly_consistent() || tablets.hosts().any(|host| host != local.host_id);
        let ranges = match self.state.space_assignments(table) {
            Some(spaces) => self.ranges(table, spaces),
            // Others keep all of it.
            None if has_remote_replicas => Rc::default(),
            None => return None,
        };
        let (views, strong_views) = if tablets.is_strongly_consistent() {
            (Vec::new(), self.view_updaters(table, StrongView::new))
        } else {
            (self.view_updaters(table, ViewUpdater::new), Vec::new())
        };
        let (created_with_id, standby_fence) =
            (self.created_with_id(table), self.standby_fence(table));
        Some(Route {
            with_cdc_log: (self.schema.table_by_id(table))
                .filter(|table| table.dependents.cdc_log.is_some())
                .cloned(),
            strong_views,
            leader_hosts: self.leader_hosts(table).unwrap_or_default(),
            shard_of_views: self.sole_shard_of(&views),
            views,
            owners: owners.collect(),
            shards: local.shards,
            has_remote_replicas,
            has_transitions: tablets.has_transitions(),
            is_frozen: (self.schema.table_by_id(table))
                .is_some_and(|table| self.state.is_frozen(table))
                && !injected_bug!(local.bugs, WriteToFrozenTable),
            factors: self.factors(table).unwrap_or_default(),
            host: local.host_id,
            truncation: self.state.truncation(table),
            created_with_id,
            standby_fence,
            planned_min: created_with_id.max(standby_fence).unwrap_or(WriteTime::MIN),
            columns: KnownColumns::of(&self.state, table),
            tablets: tablets.clone(),
            ranges,
        })
    }

    /// A node may have thousands of spaces of a table, and most states change none of them.
    fn ranges(&self, table: TableId, spaces: &Arc<[SpaceAssignment]>) -> Rc<[SpaceRange]> {
        let mut known = self.converted.borrow_mut();
        if let Some((old, ranges)) = known.get(&table)
            && Arc::ptr_eq(old, spaces)
        {
            return Rc::clone(ranges);
        }
        let ranges = Rc::<[SpaceRange]>::from_iter(spaces.iter().map(|one| SpaceRange {
            space: one.space,
            first: one.first,
            last: one.last,
        }));
        if spaces.len() > 1 {
            known.insert(table, (Arc::clone(spaces), Rc::clone(&ranges)));
        }
        ranges
    }

    fn factors(&self, table: TableId) -> Option<ReplicationFactors> {
        let table = self.schema.table_by_id(table)?;
        let (total, local) = match &self.schema.keyspace(&table.keyspace)?.replication {
            Replication::Local | Replication::Everywhere => (1, 1),
            Replication::Simple { rf } => (*rf, *rf),
            Replication::NetworkTopology { per_dc } => {
                let local = per_dc.get(&*self.local.data_center).copied();
                (per_dc.values().sum(), local.unwrap_or(0))
            }
        };
        Some(ReplicationFactors { total, local })
    }

    fn leader_hosts(&self, table: TableId) -> Option<Vec<HostId>> {
        let table = self.schema.table_by_id(table)?;
        let keyspace = self.schema.keyspace(&table.keyspace)?;
        let name = keyspace.leader_data_center.as_deref()?;
        let nodes = self.topology.nodes.iter();
        let there = nodes.filter(|(_, node)| node.data_center == name);
        let mut hosts = Vec::from_iter(there.map(|(host, _)| *host));
        hosts.sort_unstable();
        Some(hosts)
    }

    fn view_updaters<U>(
        &self,
        table: TableId,
        new: impl Fn(Arc<Table>, Arc<Table>) -> Result<U, DecodeError>,
    ) -> Vec<U> {
        // The views of a standby are built when its copy has ended.
        let base = self.schema.table_by_id(table);
        let Some(base) = base.filter(|base| !base.is_being_copied()) else {
            return Vec::new();
        };
        let updaters = self.schema.views_of(base).filter_map(|view| {
            let updater = new(Arc::clone(base), Arc::clone(view));
            updater.inspect_err(|error| tracing::error!(view = %view.name, %error, "a view is not updated: its definition is damaged; create it again")).ok()
        });
        updaters.collect()
    }

    fn sole_shard_of(&self, views: &[ViewUpdater]) -> Option<ShardId> {
        let maps = views
            .iter()
            .filter_map(|updater| self.tablets.get(updater.view().id));
        let (host, shard_count) = (self.local.host_id, self.local.shards);
        let mut shards = maps.map(|map| {
            if map.has_transitions() || !map.hosts().eq([host]) {
                return None;
            }
            let mut owners = map.tablets().iter();
            let first = owners.next()?.shard_on(host, shard_count);
            // A large table on several shards is taken to be spread over them.
            let is_sole = shard_count == 1
                || owners.len() < LISTED_TABLETS_MAX
                    && owners.all(|tablet| tablet.shard_on(host, shard_count) == first);
            first.filter(|_| is_sole)
        });
        let first = shards.next()?;
        first.filter(|_| shards.all(|shard| shard == first))
    }

    /// Whether any of these writes is to a table with CDC enabled.
    #[must_use]
    #[inline]
    pub fn captures_any(&self, writes: &[Mutation]) -> bool {
        let mut routes = writes.iter().filter_map(|one| self.route(one.table));
        routes.any(|route| route.captured_table().is_some())
    }

    /// The spaces of a table and of its CDC log on this node.
    #[must_use]
    pub fn ranges_with_log(&self, table: TableId) -> Vec<SpaceRange> {
        let routes = self.with_log(table).filter_map(|table| self.route(table));
        routes.flat_map(|route| route.ranges().to_vec()).collect()
    }

    /// Whether the replicas of a table derive the updates of materialized views or global indexes.
    #[must_use]
    #[inline]
    pub fn has_views(&self, table: TableId) -> bool {
        self.route(table)
            .is_some_and(|route| !route.views.is_empty())
    }

    /// The shard of this node that owns a token of a table; `None` if no shard here does, or the table is gone.
    #[must_use]
    #[inline]
    pub fn owner(&self, table: TableId, token: Token) -> Option<ShardId> {
        self.route(table)?.owner(token)
    }

    /// The last [truncation](ClusterState::truncation) among these tables.
    #[must_use]
    pub fn last_truncation(&self, tables: impl IntoIterator<Item = TableId>) -> WriteTime {
        let routes = tables.into_iter().filter_map(|table| self.route(table));
        routes
            .map(|route| route.truncation)
            .fold(WriteTime(0), Ord::max)
    }

    /// Whether other nodes keep some of a table.
    #[must_use]
    pub fn has_remote_replicas(&self, table: TableId) -> bool {
        self.route(table)
            .is_some_and(|route| route.has_remote_replicas())
    }
}

impl Deref for ShardView {
    type Target = ClusterState;

    fn deref(&self) -> &ClusterState {
        &self.state
    }
}
