//! The cluster at one moment: what a request needs to know, loaded once and used to its end.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use cql_mutation::{ReadCommand, ReadResult};
use cql_schema::{Schema, Standby, Table};
use cql_types::{HostId, ShardId, Space, TableId, Token, Uuid, WriteTime, timeuuid_micros};
use node_auth::{Access, AccessVersion};
use node_env::injected_bug;
use rpds::RedBlackTreeMapSync;
use system_tables::catalog;
use system_tables::system::{group0_history, raft_snapshot_config, tablets};
use system_tables::types::Disposition;

use crate::conversion::{Conversion, ConversionStage};
use crate::feature::ClusterFeature;
use crate::restore_marker::RestoreMarker;
use crate::system_cache::SystemTableCache;
use crate::tablet::TabletMap;
use crate::tablets::Tablets;
use crate::topology::Topology;

/// This node, as it presents itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalNode {
    /// Its id, made at the first start.
    pub host_id: HostId,
    /// The name of the cluster.
    pub cluster_name: String,
    /// The name that tells its cluster from a copy, whatever their addresses are.
    pub deployment_name: Option<String>,
    /// Its data center.
    pub data_center: String,
    /// The rack that this node is in.
    pub rack: String,
    /// Where it listens for nodes.
    pub listen_address: IpAddr,
    /// The port for nodes, the same in the whole cluster.
    pub storage_port: u16,
    /// Where it listens for clients.
    pub rpc_address: IpAddr,
    /// The port for clients.
    pub native_port: u16,
    /// How many shards it has.
    pub shards: u32,
    /// How many upper bits of a token do not count for the shard.
    pub ignore_msb: u8,
    /// What it asks for when it joins.
    pub join: JoinOptions,
    /// For simulations.
    pub bugs: node_env::InjectedBugs,
}

/// The place in the cluster that a new node asks for. A member has its place, and ignores these.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JoinOptions {
    /// How many tokens the leader is to choose; 0 for a node that only coordinates.
    pub num_tokens: u32,
    /// Its tokens instead, separated by commas or blanks.
    pub initial_token: Option<String>,
    /// The host id or address of the dead node whose place it takes.
    pub replace: Option<String>,
    /// The host ids or addresses of other dead nodes, which are excluded with that one.
    pub ignore_nodes: Vec<String>,
    /// Whether it waits for as long as its join takes, instead of exiting.
    pub waits: bool,
    /// Its `node_name`. Unlike the other fields, this one counts for a member too.
    pub name: Option<String>,
}

impl Default for JoinOptions {
    fn default() -> Self {
        Self {
            num_tokens: LocalNode::RING_TOKENS.into(),
            initial_token: None,
            replace: None,
            ignore_nodes: Vec::new(),
            waits: false,
            name: None,
        }
    }
}

impl LocalNode {
    /// The default of `num_tokens`.
    pub const RING_TOKENS: u8 = 16;

    /// The tokens of a node that no leader assigns any: the ring is cut into as many equal parts, with one in each.
    pub fn ring_tokens(&self) -> impl Iterator<Item = i64> {
        let count = self.join.num_tokens;
        (0..count).map(move |part| {
            let (random, _) =
                Uuid::from_u128(self.host_id.0.as_u128().rotate_left(8 * part)).as_u64_pair();
            let position = (u128::from(part) << 64 | u128::from(random)) / u128::from(count);
            u64::try_from(position).unwrap_or(u64::MAX).cast_signed()
        })
    }
}

/// A range of tokens, both ends included, and the number of the space that holds its data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SpaceAssignment {
    /// The first token.
    pub first: Token,
    /// The last token.
    pub last: Token,
    /// The number of the space in the engine.
    pub space: Space,
    /// Whether its tablet is still arriving.
    pub is_pending: bool,
}

impl SpaceAssignment {
    /// All tokens.
    #[must_use]
    pub const fn whole(space: Space) -> Self {
        Self {
            first: Token::MIN,
            last: Token::MAX,
            space,
            is_pending: false,
        }
    }
}

/// The cluster at one moment; immutable, replaced whole.
#[derive(Debug, Clone)]
pub struct ClusterState {
    /// Grows by one with each state that this process publishes.
    pub version: u64,
    /// All keyspaces, tables and types, the node's own included.
    pub schema: Schema,
    /// This node.
    pub local: Arc<LocalNode>,
    /// The nodes of the cluster.
    pub topology: Arc<Topology>,
    /// Its roles and service levels.
    pub access: Access,
    /// Which shard owns which tokens, of each table that is kept in shards: those of users, and some of the node's own.
    pub tablets: Tablets,
    /// Which spaces hold the data of these tables on this node, by token.
    pub spaces: RedBlackTreeMapSync<TableId, Arc<[SpaceAssignment]>>,
    /// The content of the local and group 0 system tables.
    pub system_cache: Arc<SystemTableCache>,
}

impl ClusterState {
    /// Makes a state that was loaded whole the successor of another one. Any tablet may have moved in between, so shards
    /// must compare them all.
    #[must_use]
    pub fn replacing(self, before: &Self) -> Self {
        Self {
            version: before.version + 1,
            tablets: self.tablets.moved_since(&before.tablets),
            access: self.access.replacing(&before.access),
            ..self
        }
    }

    /// Whether what is derived from changes should also be derived whole, and compared. Only debug
    /// builds do that, and only in a small cluster, so that a large simulation stays fast.
    #[must_use]
    pub fn checks_derivations(&self) -> bool {
        const TABLETS_MAX: usize = 512;
        const NODES_MAX: usize = 12;
        cfg!(debug_assertions)
            // A test of an injected bug must meet the failure that the bug itself causes.
            && !self.local.bugs.any()
            && self.tablets.count() <= TABLETS_MAX
            && self.topology.nodes.len() <= NODES_MAX
    }

    /// Whether a feature may be used: the cluster has enabled it.
    #[must_use]
    pub fn feature_enabled(&self, feature: ClusterFeature) -> bool {
        self.topology.feature_enabled(feature)
    }

    /// The shard of this node that owns a token of a table; `None` if the table is not kept in shards, or is gone.
    #[must_use]
    pub fn owner(&self, table: TableId, token: Token) -> Option<ShardId> {
        let map = self.tablets.get(table)?;
        map.shard_on(self.local.host_id, self.local.shards, token)
    }

    /// The time of the last truncation of a table, the same on every node; 0 if there was none.
    #[must_use]
    pub fn truncation(&self, table: TableId) -> WriteTime {
        let micros = self.truncated_by(table).and_then(|id| timeuuid_micros(&id));
        micros.map_or(WriteTime(0), WriteTime)
    }

    pub(crate) fn truncated_by(&self, table: TableId) -> Option<Uuid> {
        let table = self.tablets.base_of(table);
        let Ok(statics) =
            tablets::read_static(&*self.system_cache, &tablets::Key { table_id: table.0 })
        else {
            unreachable!("the state was loaded from the tablets of {table}")
        };
        statics?.truncated_by
    }

    /// The restore that a table is in.
    #[must_use]
    pub fn restore_of(&self, table: &Table) -> Option<RestoreMarker> {
        RestoreMarker::of(&self.system_cache, table).1
    }

    /// The same by the table's ID; `None` also if it is gone.
    #[must_use]
    pub fn restore_by_id(&self, table: TableId) -> Option<RestoreMarker> {
        self.restore_of(self.schema.table_by_id(table)?)
    }

    /// The standby state of a table; `None` also if the table is gone.
    #[must_use]
    pub fn standby_of(&self, table: TableId) -> Option<&Standby> {
        self.schema.table_by_id(table)?.standby()
    }

    /// Writes to a table that were admitted before this time must fail, because its standby state has changed.
    #[must_use]
    pub fn standby_fence(&self, table: TableId) -> Option<WriteTime> {
        let standby = self.standby_of(table);
        let standby = standby.filter(|_| !injected_bug!(self.local.bugs, IgnoreStandbyFence));
        standby.map(|standby| standby.fenced_at)
    }

    /// Whether a table gets rows that its views and its CDC log lack, by a restore or by the copy of a standby.
    #[must_use]
    pub fn is_being_filled(&self, table: &Table) -> bool {
        self.restore_of(table).is_some()
            || table.is_being_copied() && !injected_bug!(self.local.bugs, CopyKeepsViewsBuilt)
    }

    /// The comment of a table without the suffix that shows its restore.
    #[must_use]
    pub fn comment_of<'t>(&self, table: &'t Table) -> &'t str {
        RestoreMarker::of(&self.system_cache, table).0
    }

    /// The id of the newest group 0 change, of whatever kind; nil before the first.
    #[must_use]
    pub fn newest_change(&self) -> Uuid {
        let table = &group0_history::TABLE;
        let place = table.key(&history_key()).and_then(|key| {
            self.system_cache
                .row_sizes_from_end(table.schema(), &key)
                .next_back()
                .map(|(place, _)| table.place(place))
                .transpose()
        });
        match place {
            Ok(place) => place.map_or(Uuid::nil(), |group0_history::Clustering { state_id }| {
                state_id
            }),
            Err(error) => unreachable!("the history was read at the start: {error}"),
        }
    }

    /// The voters of group 0; two sets while they change, and a quorum is a majority of each.
    #[must_use]
    pub fn voters(&self) -> Vec<BTreeSet<HostId>> {
        // Group 0 has read the same rows, or the node would not run.
        let groups = raft_snapshot_config::scan(&*self.system_cache).unwrap_or_default();
        let voters = [Disposition::Current, Disposition::Previous].map(|disposition| {
            let rows = groups.iter().flat_map(|group| &group.rows);
            let voters = rows.filter(|row| row.can_vote && row.disposition == disposition);
            BTreeSet::from_iter(voters.map(|row| HostId(row.server_id)))
        });
        voters.into_iter().filter(|set| !set.is_empty()).collect()
    }

    /// Whether a barrier is open, for a truncation or for tablets in transition.
    #[must_use]
    pub fn has_topology_work(&self) -> bool {
        !self.topology.requests.is_empty() || self.tablets.has_transitions()
    }

    /// The tablets of the tables of users. Those of system tables never leave their node.
    pub fn user_tablets(&self) -> impl Iterator<Item = (TableId, &TabletMap)> {
        self.tablets
            .iter()
            .filter(|(table, _)| catalog::find(*table).is_none())
    }

    /// The same, each followed by its CDC log with the same tablets: all tables of users that have spaces.
    pub fn user_tablets_with_logs(&self) -> impl Iterator<Item = (TableId, &TabletMap)> {
        self.user_tablets()
            .flat_map(|(base, map)| self.with_log(base).map(move |table| (table, map)))
    }

    /// The CDC log of a table, also if CDC has been disabled since.
    #[must_use]
    pub fn cdc_log(&self, table: TableId) -> Option<TableId> {
        Some(self.schema.table_by_id(table)?.dependents.cdc_log?.table)
    }

    /// The tables whose rows lie in the tablets of a table: itself, and then its CDC log.
    pub fn with_log(&self, table: TableId) -> impl Iterator<Item = TableId> + use<> {
        std::iter::once(table).chain(self.cdc_log(table))
    }

    /// Every range of a space that has been handed out here and may hold data, dead ones included. `None` if a row is invalid.
    #[must_use]
    pub fn allocated_spaces(&self) -> Option<Vec<(Space, Token, Token)>> {
        let rows = system_tables::system::messina_spaces::scan(&*self.system_cache).ok()?;
        rows.into_iter()
            .flat_map(|partition| partition.rows)
            .map(|row| {
                let space = Space(u32::try_from(row.space).ok()?);
                Some((space, Token(row.first_token), Token(row.last_token)))
            })
            .collect()
    }

    /// The spaces of a table on this node.
    #[must_use]
    pub fn space_assignments(&self, table: TableId) -> Option<&Arc<[SpaceAssignment]>> {
        self.spaces.get(&table)
    }

    /// The space that holds a token of a table.
    #[must_use]
    pub fn space(&self, table: TableId, token: Token) -> Option<Space> {
        let ranges = self.space_assignments(table)?;
        let range = ranges.get(ranges.partition_point(|range| range.last < token))?;
        (range.first <= token).then_some(range.space)
    }

    /// Reads a cached system table.
    #[must_use]
    pub fn read_system_table(&self, table: &Table, command: &ReadCommand) -> ReadResult {
        // Cassandra's tools look for the roles in `system_auth`.
        let current = self.access.version().table(table.id);
        if AccessVersion::One.tables().contains(&table.id) && !self.has_version_1_rows() {
            return self
                .system_cache
                .select_tables(&[current], |_| table.id)
                .read(command, table);
        }
        self.system_cache.read(command, table)
    }

    /// Whether version 1 of the tables of roles and service levels has any row.
    #[must_use]
    pub fn has_version_1_rows(&self) -> bool {
        AccessVersion::One
            .tables()
            .into_iter()
            .any(|table| self.system_cache.has_rows(table))
    }

    /// The conversion of a table, or of the base table of a view, an index or a CDC log. One that was cancelled does not count.
    #[must_use]
    pub fn conversion(&self, table: TableId) -> Option<&Conversion> {
        let table = self.schema.table_by_id(table)?;
        let base = table.view.as_ref().map(|view| view.base);
        let base = (self.schema).table_by_id(base.or(table.cdc_base).unwrap_or(table.id))?;
        let conversion = self.tablets.get(base.id)?.conversion()?;
        (conversion.has_ended() != base.is_converting()).then_some(conversion)
    }

    /// Whether the replicas of a table refuse every write that neither a repair nor a Raft log brings.
    #[must_use]
    pub fn is_frozen(&self, table: &Table) -> bool {
        self.conversion(table.id)
            .is_some_and(|conversion| match conversion.stage {
                ConversionStage::Frozen => table.view.is_none(),
                ConversionStage::ViewsFrozen => !table.is_index(),
                ConversionStage::Done => true,
                ConversionStage::Repairing
                | ConversionStage::Draining
                | ConversionStage::Failed => false,
            })
    }

    /// A table and its materialized views, whose tablets all get Raft groups when it is converted.
    pub fn converted_with<'s>(
        &'s self,
        table: &'s Arc<Table>,
    ) -> impl Iterator<Item = &'s Arc<Table>> {
        let views = self.schema.views_of(table).filter(|view| !view.is_index());
        [table].into_iter().chain(views)
    }

    /// How many tablets those have.
    #[must_use]
    pub fn tablets_to_convert(&self, table: &Arc<Table>) -> usize {
        let maps = self.converted_with(table);
        let maps = maps.filter_map(|table| self.tablets.get(table.id));
        maps.map(|map| map.tablets().len()).sum()
    }
}

/// The one partition of the history.
#[must_use]
pub fn history_key() -> group0_history::Key {
    group0_history::Key {
        key: "history".to_owned(),
    }
}
