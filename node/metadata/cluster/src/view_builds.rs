//! How far materialized views and global indexes are built, as `system.messina_view_builds` says.
//!
//! Each node reports the base tokens that it has built. A token is built once a node has built it for all replicas, or once
//! every replica that is read has reported it, in the state to which that command is applied. The replicas of a tablet take
//! turns, so as a rule only the first one has work. A strongly consistent tablet needs only one of its replicas.
//!
//! A restore or the copy of a standby sets `is_built` to false, and it stays so until the view is [rebuilt](ViewRebuild).

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_mutation::digest_128;
use cql_schema::Table;
use cql_types::{HostId, TableId, Token, Uuid, WriteTime};
use node_env::injected_bug;
use system_tables::system::messina_indexes;
use system_tables::system::messina_view_builds::{self, Clustering, Key, Row, extended};
use system_tables::{Change, Group0};

use crate::feature::ClusterFeature;
use crate::state::ClusterState;
use crate::tablet::Tablet;
use crate::token_ranges::TokenRanges;

/// The base tokens from which one node has built a view.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BuiltTokens {
    /// Tells the build from earlier ones; see [`ClusterState::view_build_start`].
    pub created: Option<WriteTime>,
    /// The view has the rows of this node's replicas of them.
    pub own: TokenRanges,
    /// The view has the rows of all their replicas. That stays true wherever their tablets move.
    pub for_all: TokenRanges,
    /// The rows that keep this node from building a unique index, with their keys, or [one that is too large](Self::large_row).
    pub violation: Option<String>,
}

/// It begins the report of a row that violates nothing. No report of a violation begins so.
const LARGE_ROW: &str = "a row is too large for a transaction";

impl BuiltTokens {
    /// The report of a base row that stops the build of a view of a strongly consistent table.
    #[must_use]
    pub fn large_row(token: Token) -> String {
        format!("{LARGE_ROW}, in the partition with token {}", token.0)
    }
}

/// How far a view is that a restore of its base table has made incomplete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ViewRebuild {
    /// Rows may still be imported, or copied by a follower, so no node builds it yet.
    AwaitsRestore,
    /// It was emptied when the restore ended, and is being built.
    Running,
    /// It is a unique index, and its build goes on once the rows that violate it are gone.
    Violated,
}

/// The build of a view that is not complete.
#[derive(Debug)]
pub struct ViewBuild {
    view: TableId,
    created: Option<WriteTime>,
    awaits_restore: bool,
    /// The base tokens of which each node is a complete replica.
    stored: BTreeMap<HostId, TokenRanges>,
    reported: BTreeMap<HostId, BuiltTokens>,
    /// The base tokens that any node has built for all replicas.
    for_all: TokenRanges,
}

/// One node's part in the build of a view.
#[derive(Debug)]
pub struct NodeViewBuild {
    /// The base tokens of which it is a complete replica.
    pub stored: TokenRanges,
    /// Those of them that no node has reported for all replicas.
    pub needed: TokenRanges,
    /// Those of the needed ones for which it waits for no other replica.
    pub due: TokenRanges,
    /// Its last report.
    pub reported: BuiltTokens,
}

/// The key of the row with the tokens that a node has built for all replicas. Release 0.5 takes that row for the report of
/// a node without tablets, and ignores it.
fn for_all_row(host: HostId) -> Uuid {
    Uuid::from_u128(!host.0.as_u128())
}

/// The key of the row with the tokens whose replicas must be repaired before a rebuild reads them. No node has this ID.
const REPAIR_ROW: Uuid = Uuid::nil();

/// The key of the row which says that a client relies on a unique index in its first build. No node has this ID either.
const KEPT_ROW: Uuid = Uuid::from_u128(u128::MAX);

fn reported_ranges(row: &extended::Row) -> TokenRanges {
    let ranges = row.ranges.iter();
    TokenRanges::from_iter(ranges.map(|(first, last)| (Token(*first), Token(*last))))
}

/// Rendezvous hashing spreads the tablets evenly, and mostly keeps the builder when another replica moves.
fn builder_rank(tablet: &Tablet, host: HostId) -> u128 {
    let name = host.0.as_u128() ^ u128::from(tablet.last_token.unsigned());
    digest_128(&name.to_le_bytes())
}

impl ClusterState {
    /// Whether a view or the table of a global index is complete in the whole cluster.
    #[must_use]
    pub fn is_view_built(&self, view: TableId) -> bool {
        self.stored_is_built(view) == Some(true)
    }

    fn stored_is_built(&self, view: TableId) -> Option<bool> {
        let key = Key { view_id: view.0 };
        messina_view_builds::read_static(&*self.system_cache, &key)
            .ok()??
            .is_built
    }

    /// A report that cannot be read is made again.
    fn view_build_rows(&self, view: TableId) -> impl Iterator<Item = extended::Row> + use<> {
        let rows = extended::read(&*self.system_cache, &Key { view_id: view.0 });
        let rows = rows.unwrap_or_default().map(|(_, rows)| rows);
        rows.unwrap_or_default().into_iter()
    }

    /// `None` if the view is built, or in its first build.
    #[must_use]
    pub fn view_rebuild(&self, view: TableId) -> Option<ViewRebuild> {
        if self.stored_is_built(view) != Some(false) {
            return None;
        }
        let base = self.schema.table_by_id(view)?.view.as_ref()?.base;
        let base = self.schema.table_by_id(base);
        if base.is_some_and(|base| self.is_being_filled(base)) {
            return Some(ViewRebuild::AwaitsRestore);
        }
        Some(match self.view_violation(view) {
            Some(_) => ViewRebuild::Violated,
            None => ViewRebuild::Running,
        })
    }

    /// Some rows that keep a unique index from being built, if a node has found any. It quotes their keys.
    #[must_use]
    pub fn view_violation(&self, view: TableId) -> Option<String> {
        self.stopping_rows(view)
            .find(|rows| !rows.starts_with(LARGE_ROW))
    }

    /// Whether the build of a view waits for a base row to be shortened or deleted.
    #[must_use]
    pub fn has_large_row(&self, view: TableId) -> bool {
        self.stopping_rows(view)
            .any(|rows| rows.starts_with(LARGE_ROW))
    }

    /// What the nodes say of the rows that stop their builds of a view.
    fn stopping_rows(&self, view: TableId) -> impl Iterator<Item = String> {
        // A node that has gone cannot take its report back.
        let counts = move |host: HostId| {
            !self.topology.is_excluded(host) && self.topology.present().any(|(one, _)| one == host)
        };
        self.view_build_rows(view)
            .filter_map(move |row| row.violation.filter(|_| counts(HostId(row.host_id))))
    }

    /// Whether the CREATE of a unique index may no longer drop it, because another one has succeeded or it is built.
    #[must_use]
    pub fn is_index_kept(&self, index: TableId) -> bool {
        self.is_view_built(index)
            || self
                .view_build_rows(index)
                .any(|row| row.host_id == KEPT_ROW)
    }

    /// The rows by which the table of a unique index [is kept](Self::is_index_kept). Release 0.5 would drop it regardless.
    pub fn keep_index_rows(&self, index: TableId, at: WriteTime) -> Change<Group0> {
        if self.is_index_kept(index) || !self.builds_views_for_all() {
            return Change::new();
        }
        let row = Row {
            host_id: KEPT_ROW,
            ranges: std::iter::empty::<(i64, i64)>().collect(),
        };
        messina_view_builds::upsert(&Key { view_id: index.0 }, &row, at)
    }

    /// The base tokens that a rebuild does not read yet, because an abandoned restore may have left rows on only some replicas.
    #[must_use]
    pub fn tokens_awaiting_repair(&self, view: TableId) -> TokenRanges {
        let is_abandoned = self.stored_is_built(view) == Some(false)
            && self
                .view_build_rows(view)
                .any(|row| row.host_id == REPAIR_ROW);
        let table = self.schema.table_by_id(view).filter(|_| is_abandoned);
        let base = table.and_then(|table| Some(table.view.as_ref()?.base));
        let Some(map) = base.and_then(|base| self.tablets.get(base)) else {
            return TokenRanges::default();
        };
        let ended = Some(self.truncation(view).seconds());
        let unrepaired = map.ranges().filter(|(first, tablet)| {
            tablet.replicas.len() > 1 && map.repair_times(*first).compared() <= ended
        });
        TokenRanges::from_iter(unrepaired.map(|(first, tablet)| (first, tablet.last_token)))
    }

    /// Tells a build from those before the view was last emptied, and from that of a dropped view with the same id.
    #[must_use]
    pub fn view_build_start(&self, view: TableId) -> Option<WriteTime> {
        if self.stored_is_built(view) == Some(false) {
            return Some(self.truncation(view));
        }
        self.created_with_id(view)
    }

    /// The materialized views and the tables of global indexes.
    pub fn views(&self) -> impl Iterator<Item = &Arc<Table>> {
        self.schema.views()
    }

    /// Why the last unique index of a table could not be built, if it could not.
    #[must_use]
    pub fn index_build_failure(&self, table: &Table) -> Option<String> {
        let key = messina_indexes::Key {
            keyspace_name: table.keyspace.to_string(),
            table_name: table.name.to_string(),
        };
        messina_indexes::extended::read_static(&*self.system_cache, &key)
            .ok()??
            .build_failure
    }

    /// Whether one replica may build a view for all. A node of release 0.5 never does, so nobody must wait for it.
    ///
    /// Nor does that release know the fence of a build or the reports of violations, which therefore wait for this too.
    #[must_use]
    pub fn builds_views_for_all(&self) -> bool {
        self.feature_enabled(ClusterFeature::DataFormat6)
    }

    /// The nodes whose rows of a base tablet the view needs. In release 0.5, a strongly consistent tablet has one such node.
    fn view_builders(&self, tablet: &Tablet) -> impl Iterator<Item = HostId> {
        let hosts = tablet
            .replica_sets()
            .read
            .iter()
            .map(|replica| replica.host);
        let weight = |host: &HostId| {
            (
                !self.topology.is_excluded(*host),
                builder_rank(tablet, *host),
            )
        };
        let only = tablet
            .raft_group
            .as_ref()
            .filter(|_| !self.builds_views_for_all())
            .and_then(|_| hosts.clone().max_by_key(weight));
        hosts.filter(move |host| only.is_none_or(|only| only == *host))
    }

    /// Returns the base table, and a build that has all reports and no stored tokens yet.
    fn view_build_reports(&self, view: TableId) -> Option<(TableId, ViewBuild)> {
        let base = self.schema.table_by_id(view)?.view.as_ref()?.base;
        if self.is_view_built(view) {
            return None;
        }
        let mut rows =
            BTreeMap::from_iter(self.view_build_rows(view).map(|row| (row.host_id, row)));
        let (created, mut reported) = (self.view_build_start(view), BTreeMap::new());
        for host in self.topology.nodes.keys() {
            if let Some(own) = rows.remove(&host.0) {
                let for_all = rows.get(&for_all_row(*host)).map(reported_ranges);
                let built = BuiltTokens {
                    created,
                    own: reported_ranges(&own),
                    for_all: for_all.unwrap_or_default(),
                    violation: own.violation,
                };
                reported.insert(*host, built);
            }
        }
        let for_all = reported.values().flat_map(|built| built.for_all.iter());
        let build = ViewBuild {
            view,
            created,
            awaits_restore: self.view_rebuild(view) == Some(ViewRebuild::AwaitsRestore),
            stored: BTreeMap::new(),
            for_all: for_all.collect(),
            reported,
        };
        Some((base, build))
    }

    /// The last report of each node on a view that is not built.
    #[must_use]
    pub fn view_reports(&self, view: TableId) -> BTreeMap<HostId, BuiltTokens> {
        let build = self.view_build_reports(view);
        build.map(|(_, build)| build.reported).unwrap_or_default()
    }

    /// `None` if the view is built, or gone. It looks at all tablets of the base.
    #[must_use]
    pub fn view_build(&self, view: TableId) -> Option<ViewBuild> {
        let (base, mut build) = self.view_build_reports(view)?;
        for (first, tablet) in self.tablets.get(base)?.ranges() {
            for host in self.view_builders(tablet) {
                let is_forgotten = injected_bug!(self.local.bugs, BuildForgetsRange)
                    && build.reported.contains_key(&host);
                if !self.topology.is_excluded(host) && !is_forgotten {
                    build
                        .stored
                        .entry(host)
                        .or_default()
                        .add(first, tablet.last_token);
                }
            }
        }
        Some(build)
    }

    /// What [`Self::view_build`] says of one node, and which tokens it is to build now.
    ///
    /// It waits for the replicas of a higher rank that are up, until they have reported. As a rule, their reports leave
    /// it nothing to do.
    #[must_use]
    pub fn view_build_on(
        &self,
        view: TableId,
        host: HostId,
        is_up: impl Fn(HostId) -> bool,
    ) -> Option<NodeViewBuild> {
        let (base, mut build) = self.view_build_reports(view)?;
        let reported = build.reported.remove(&host);
        let is_forgotten = injected_bug!(self.local.bugs, BuildForgetsRange) && reported.is_some();
        let may_store = !self.topology.is_excluded(host) && !is_forgotten;
        let takes_turns = self.builds_views_for_all();
        let (mut stored, mut due) = (TokenRanges::default(), TokenRanges::default());
        for (first, tablet) in self.tablets.get(base)?.ranges() {
            if !may_store || !self.view_builders(tablet).any(|one| one == host) {
                continue;
            }
            stored.add(first, tablet.last_token);
            let rank = builder_rank(tablet, host);
            let mut tokens = TokenRanges::from_iter([(first, tablet.last_token)]);
            for other in self.view_builders(tablet) {
                if takes_turns && builder_rank(tablet, other) > rank && is_up(other) {
                    tokens = match build.reported.get(&other) {
                        Some(built) => tokens.intersection(&built.own),
                        None => TokenRanges::default(),
                    };
                }
            }
            for (start, end) in tokens.iter() {
                due.add(start, end);
            }
        }
        let due = due.difference(&self.tokens_awaiting_repair(view));
        Some(NodeViewBuild {
            needed: stored.difference(&build.for_all),
            due: due.difference(&build.for_all),
            stored,
            reported: BuiltTokens {
                created: build.created,
                ..reported.unwrap_or_default()
            },
        })
    }
}

impl ViewRebuild {
    /// The rows that mark a view as not built, and forget all reports on it.
    pub fn rows(view: TableId, at: WriteTime) -> Change<Group0> {
        let key = Key { view_id: view.0 };
        messina_view_builds::delete_partition(&key, at.previous())
            .and(messina_view_builds::set_is_built(&key, false, at))
    }

    /// With [`Self::rows`], they make the build of each tablet wait for its next repair.
    pub fn repair_rows(view: TableId, at: WriteTime) -> Change<Group0> {
        let row = Row {
            host_id: REPAIR_ROW,
            ranges: [(Token::MIN.0, Token::MAX.0)].into_iter().collect(),
        };
        messina_view_builds::upsert(&Key { view_id: view.0 }, &row, at)
    }
}

impl ViewBuild {
    /// The base tokens whose rows the view needs from a node, or has.
    #[must_use]
    pub fn stored_on(&self, host: HostId) -> TokenRanges {
        self.stored.get(&host).cloned().unwrap_or_default()
    }

    /// The base tokens that a node has last reported as built.
    #[must_use]
    pub fn reported_by(&self, host: HostId) -> TokenRanges {
        let built = self.reported.get(&host);
        built.map(|built| built.own.clone()).unwrap_or_default()
    }

    /// The first token whose rows on a node the view may still lack; `None` if it has all.
    #[must_use]
    pub fn next_token(&self, host: HostId) -> Option<Token> {
        let reported = self.reported_by(host);
        let needed = self.stored.get(&host)?.difference(&self.for_all);
        let mut ranges = needed.iter();
        ranges.find_map(|(first, last)| Some(reported.first_gap(first, last)?.0))
    }

    /// Whether all nodes are done, so that any report marks the view as built.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.stored
            .keys()
            .all(|host| self.next_token(*host).is_none())
    }

    /// The rows for a node's report of all that it has built. A report on an earlier build has none.
    pub fn report(mut self, host: HostId, built: &BuiltTokens, at: WriteTime) -> Change<Group0> {
        if built.created != self.created || self.awaits_restore {
            return Change::new();
        }
        let key = Key {
            view_id: self.view.0,
        };
        let before = self
            .reported
            .insert(host, built.clone())
            .unwrap_or_default();
        for (first, last) in built.for_all.iter() {
            self.for_all.add(first, last);
        }
        if self.is_complete() {
            return messina_view_builds::delete_partition(&key, at.previous())
                .and(messina_view_builds::set_is_built(&key, true, at));
        }
        if before == *built {
            return Change::new();
        }
        let upsert = |host_id: Uuid, tokens: &TokenRanges| {
            let ranges = tokens
                .iter()
                .map(|(first, last)| (first.0, last.0))
                .collect();
            messina_view_builds::upsert(&key, &Row { host_id, ranges }, at)
        };
        let (mut own, row) = (upsert(host.0, &built.own), Clustering { host_id: host.0 });
        // Violations are reported only after an upgrade is finalized, so no node of release 0.5 gets this column.
        if before.violation != built.violation {
            own.add(match &built.violation {
                Some(rows) => messina_view_builds::set_violation(&key, &row, rows, at),
                None => messina_view_builds::clear_violation(&key, &row, at),
            });
        }
        if before.for_all == built.for_all {
            return own;
        }
        own.and(upsert(for_all_row(host), &built.for_all))
    }
}
