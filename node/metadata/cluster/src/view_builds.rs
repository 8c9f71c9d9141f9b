//! How far materialized views and global indexes are built, as `system.messina_view_builds` says.
//!
//! Each node reports the base tokens that it has built. A view is built once every replica that is read has reported its
//! tablet, in the state to which that command is applied. So a tablet that moves before it is built is built by its new replica.
//! A strongly consistent tablet is built by only one of its replicas.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_mutation::digest_128;
use cql_schema::Table;
use cql_types::{HostId, TableId, Token, WriteTime};
use node_env::injected_bug;
use system_tables::system::messina_indexes;
use system_tables::system::messina_view_builds::{self, Clustering, Key, Row};
use system_tables::{Change, Group0};

use crate::state::ClusterState;
use crate::tablet::Tablet;
use crate::token_ranges::TokenRanges;

/// The build of a view that is not complete.
#[derive(Debug)]
pub struct ViewBuild {
    view: TableId,
    /// The base tokens of which each node is a complete replica.
    stored: BTreeMap<HostId, TokenRanges>,
    reported: BTreeMap<HostId, TokenRanges>,
}

/// One node's part in the build of a view.
#[derive(Debug)]
pub struct NodeViewBuild {
    /// The base tokens of which it is a complete replica.
    pub stored: TokenRanges,
    /// The base tokens that it has last reported as built.
    pub reported: TokenRanges,
}

fn reported_ranges(row: Row) -> TokenRanges {
    let ranges = row.ranges.into_iter();
    TokenRanges::from_iter(ranges.map(|(first, last)| (Token(first), Token(last))))
}

impl ClusterState {
    /// Whether a view or the table of a global index is complete in the whole cluster.
    #[must_use]
    pub fn is_view_built(&self, view: TableId) -> bool {
        let statics =
            messina_view_builds::read_static(&*self.system_cache, &Key { view_id: view.0 });
        statics.is_ok_and(|statics| statics.is_some_and(|statics| statics.is_built == Some(true)))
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

    /// The nodes that must build a base tablet.
    fn view_builders(&self, tablet: &Tablet) -> impl Iterator<Item = HostId> {
        let hosts = tablet
            .replica_sets()
            .read
            .iter()
            .map(|replica| replica.host);
        // Rendezvous hashing spreads the tablets evenly, and mostly keeps the builder when another replica moves.
        let weight = |host: &HostId| {
            let name = host.0.as_u128() ^ u128::from(tablet.last_token.unsigned());
            (
                !self.topology.is_excluded(*host),
                digest_128(&name.to_le_bytes()),
            )
        };
        let only = tablet
            .raft_group
            .as_ref()
            .and_then(|_| hosts.clone().max_by_key(weight));
        hosts.filter(move |host| only.is_none_or(|only| only == *host))
    }

    /// `None` if the view is built, or gone. It looks at all tablets of the base.
    #[must_use]
    pub fn view_build(&self, view: TableId) -> Option<ViewBuild> {
        let base = self.schema.table_by_id(view)?.view.as_ref()?.base;
        if self.is_view_built(view) {
            return None;
        }
        // A report that cannot be read is made again.
        let rows = messina_view_builds::read(&*self.system_cache, &Key { view_id: view.0 })
            .unwrap_or_default();
        let rows = rows.into_iter().flat_map(|(_, rows)| rows);
        let reported = rows.map(|row| (HostId(row.host_id), reported_ranges(row)));
        let mut build = ViewBuild {
            view,
            stored: BTreeMap::new(),
            reported: reported.collect(),
        };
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

    /// What [`Self::view_build`] says of one node, without the ranges and reports of all others.
    #[must_use]
    pub fn view_build_on(&self, view: TableId, host: HostId) -> Option<NodeViewBuild> {
        let base = self.schema.table_by_id(view)?.view.as_ref()?.base;
        if self.is_view_built(view) {
            return None;
        }
        let (key, own) = (Key { view_id: view.0 }, Clustering { host_id: host.0 });
        let row = messina_view_builds::read_row(&*self.system_cache, &key, &own);
        let reported = row.ok().flatten().map(reported_ranges);
        let is_forgotten = injected_bug!(self.local.bugs, BuildForgetsRange) && reported.is_some();
        let may_store = !self.topology.is_excluded(host) && !is_forgotten;
        let mut stored = TokenRanges::default();
        for (first, tablet) in self.tablets.get(base)?.ranges() {
            if may_store && self.view_builders(tablet).any(|one| one == host) {
                stored.add(first, tablet.last_token);
            }
        }
        Some(NodeViewBuild {
            stored,
            reported: reported.unwrap_or_default(),
        })
    }
}

impl ViewBuild {
    /// The base tokens that a node has to build, or has built.
    #[must_use]
    pub fn stored_on(&self, host: HostId) -> TokenRanges {
        self.stored.get(&host).cloned().unwrap_or_default()
    }

    /// The base tokens that a node has last reported as built.
    #[must_use]
    pub fn reported_by(&self, host: HostId) -> TokenRanges {
        self.reported.get(&host).cloned().unwrap_or_default()
    }

    /// The first token that a node has yet to report; `None` if it is done.
    #[must_use]
    pub fn next_token(&self, host: HostId) -> Option<Token> {
        let reported = self.reported_by(host);
        let mut stored = self.stored.get(&host)?.iter();
        stored.find_map(|(first, last)| Some(reported.first_gap(first, last)?.0))
    }

    /// Whether all nodes are done, so that any report marks the view as built.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.stored
            .keys()
            .all(|host| self.next_token(*host).is_none())
    }

    /// The rows for a node's report of all that it has built.
    pub fn report(mut self, host: HostId, built: &TokenRanges, at: WriteTime) -> Change<Group0> {
        let (key, is_news) = (
            Key {
                view_id: self.view.0,
            },
            self.reported_by(host) != *built,
        );
        self.reported.insert(host, built.clone());
        if self.is_complete() {
            return messina_view_builds::delete_partition(&key, at.previous())
                .and(messina_view_builds::set_is_built(&key, true, at));
        }
        if !is_news {
            return Change::new();
        }
        let ranges = built
            .iter()
            .map(|(first, last)| (first.0, last.0))
            .collect();
        messina_view_builds::upsert(
            &key,
            &Row {
                host_id: host.0,
                ranges,
            },
            at,
        )
    }
}
