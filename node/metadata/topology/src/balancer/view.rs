//! Keyspaces, tables and tablets, with what the balancer derives for each of them once.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use cql_schema::{Keyspace, KeyspaceKind, Replication, Table};
use cql_types::{HostId, TableId, Token};
use node_cluster::{
    ClusterFeature, ClusterState, LoadProfile, LoadProfiles, Measure, Ring, Tablet, TabletMap,
    TabletReplica,
};

use super::counts::Counts;
use super::homes::{Homes, ring_cuts};
use super::load::range_bytes;
use super::rules::{Rules, goal_of};
use super::small::{has_few_tablets, home_token};
use crate::tablet_load::room::RangeCount;

/// A table with fewer bytes on each node is small: moving it would even out nothing.
const SMALL_TABLE_BYTES: u64 = 64 << 20;

pub(super) struct KeyspaceView<'a> {
    pub(super) keyspace: &'a Keyspace,
    pub(super) rules: Rules<'a>,
    pub(super) homes: Rc<Homes>,
    pub(super) counts: Counts,
    /// Whether an `ALTER KEYSPACE` waits for its transitions to end.
    pub(super) is_changing: bool,
    /// For a vnode keyspace: the tokens of the ring, and those of all nodes that have not left.
    vnodes: Option<Rc<(Vec<Token>, Vec<Token>)>>,
}

impl KeyspaceView<'_> {
    /// The tokens at which its tablets should end.
    pub(super) fn cuts(&self) -> &[Token] {
        self.vnodes
            .as_ref()
            .map_or(self.homes.cuts(), |tokens| &tokens.0)
    }

    /// The tokens across which they are not merged.
    pub(super) fn kept_cuts(&self) -> &[Token] {
        self.vnodes
            .as_ref()
            .map_or(self.homes.cuts(), |tokens| &tokens.1)
    }
}

pub(super) struct TableView<'a> {
    pub(super) keyspace: &'a KeyspaceView<'a>,
    pub(super) table: &'a Table,
    pub(super) map: &'a TabletMap,
    pub(super) bytes: u64,
    pub(super) is_small: bool,
    /// The profiles of its bytes and of its requests.
    pub(super) sizes: Option<&'a LoadProfile>,
    pub(super) rates: Option<&'a LoadProfile>,
    /// Whether the profile of its bytes may have no room to divide a tablet.
    pub(super) has_full_sizes: bool,
    pub(super) counts: Counts,
    /// If it has [few tablets](super::small) instead of the cuts of the ring, its equal parts.
    parts: Option<u32>,
}

impl TableView<'_> {
    /// The tokens at which its tablets should end.
    pub(super) fn cuts(&self) -> &[Token] {
        match self.parts {
            Some(_) => &[],
            None => self.keyspace.cuts(),
        }
    }

    /// The tokens across which they are not merged.
    pub(super) fn kept_cuts(&self) -> &[Token] {
        match self.parts {
            Some(_) => &[],
            None => self.keyspace.kept_cuts(),
        }
    }

    pub(super) fn tablets(&self) -> impl Iterator<Item = TabletView<'_>> {
        self.map.ranges().map(move |(first, tablet)| TabletView {
            table: self,
            tablet,
            first,
            bytes: self.bytes_of(first, tablet.last_token),
        })
    }

    /// The bytes of some tokens; without a profile, their share of the table.
    pub(super) fn bytes_of(&self, first: Token, last: Token) -> u64 {
        match self.sizes {
            Some(sizes) => sizes.amount(first, last),
            None => range_bytes(self.bytes, first, last),
        }
    }

    /// Whether its tablets go home whatever the load.
    pub(super) fn stays_home(&self) -> bool {
        self.is_small || self.keyspace.keyspace.uses_vnodes()
    }
}

#[derive(Clone, Copy)]
pub(super) struct TabletView<'a> {
    pub(super) table: &'a TableView<'a>,
    pub(super) tablet: &'a Tablet,
    pub(super) first: Token,
    pub(super) bytes: u64,
}

impl<'a> TabletView<'a> {
    pub(super) fn last(self) -> Token {
        self.tablet.last_token
    }

    /// The requests that each of its replicas gets in a second.
    pub(super) fn requests(self) -> u64 {
        let rates = self.table.rates;
        rates.map_or(0, |rates| rates.amount(self.first, self.last()))
    }

    /// Whether it lies in a range of a profile.
    pub(super) fn is_recorded(self, profile: Option<&LoadProfile>) -> bool {
        profile.is_some_and(|profile| !profile.overlapping(self.first, self.last()).is_empty())
    }

    pub(super) fn rules(self) -> &'a Rules<'a> {
        &self.table.keyspace.rules
    }

    pub(super) fn home(self) -> &'a [HostId] {
        let (table, first, last) = (self.table, self.first, self.last());
        let (first, last) = table.parts.map_or((first, last), |parts| {
            let token = home_token(table.table.id, parts, first, last);
            (token, token)
        });
        table.keyspace.homes.largest_part(first, last).1
    }

    /// Its replicas once its transition, if any, has ended.
    pub(super) fn replicas(self) -> &'a [TabletReplica] {
        match &self.tablet.transition {
            Some(transition) if !transition.is_rolling_back() => &transition.new_replicas,
            Some(_) | None => &self.tablet.replicas,
        }
    }
}

/// The keyspaces of users that have tables.
pub(crate) fn user_keyspaces(state: &ClusterState) -> impl Iterator<Item = &Keyspace> {
    let keyspaces = state.schema.keyspaces().map(|keyspace| &**keyspace);
    keyspaces.filter(|keyspace| keyspace.kind == KeyspaceKind::User && !keyspace.tables.is_empty())
}

/// The tables of a keyspace with their tablets. A CDC log has none of its own.
pub(crate) fn tablet_maps<'a>(
    state: &'a ClusterState,
    keyspace: &'a Keyspace,
) -> impl Iterator<Item = (&'a Table, &'a TabletMap)> {
    keyspace
        .tables
        .values()
        .filter(|table| !table.is_cdc_log())
        .filter_map(|table| Some((&**table, state.tablets.get(table.id)?)))
}

pub(super) fn keyspace_views(state: &ClusterState) -> Vec<KeyspaceView<'_>> {
    let topology = &*state.topology;
    let ring = Ring::new(topology);
    let mut known: Vec<(Replication, Rc<Homes>)> = Vec::new();
    let mut vnodes = None;
    let views = user_keyspaces(state).map(|keyspace| {
        let rules = Rules::new(topology, keyspace, goal_of(topology, keyspace));
        let found = known
            .iter()
            .find(|(replication, _)| *replication == rules.replication);
        let homes = found.map(|(_, homes)| Rc::clone(homes)).unwrap_or_else(|| {
            let homes = Rc::new(Homes::new(&ring, &rules.replication));
            known.push((rules.replication.clone(), Rc::clone(&homes)));
            homes
        });
        let all_tokens = || {
            let tokens = topology
                .present()
                .flat_map(|(_, node)| node.tokens.iter().copied());
            Rc::new((
                ring_cuts(&ring),
                Vec::from_iter(BTreeSet::from_iter(tokens)),
            ))
        };
        KeyspaceView {
            keyspace,
            counts: Counts::new(keyspace, &rules, homes.cuts().len()),
            is_changing: topology.replication_changes.contains_key(&*keyspace.name),
            vnodes: keyspace
                .uses_vnodes()
                .then(|| Rc::clone(vnodes.get_or_insert_with(all_tokens))),
            rules,
            homes,
        }
    });
    views.collect()
}

/// The equal parts of a table of so many `bytes`, if it is to have few tablets.
fn small_parts(
    keyspace: &KeyspaceView<'_>,
    (table, map): (&Table, &TabletMap),
    (bytes, small): (u64, u64),
    target_bytes: u64,
) -> Option<u32> {
    let (counts, cuts) = (keyspace.counts, keyspace.homes.cuts().len());
    let parts = counts.of_small_table().minimum(table, target_bytes);
    let (minimum, count) = (counts.minimum(table, target_bytes), map.tablets().len());
    let is_cut = count > parts as usize + cuts / 2 || minimum > parts && count >= minimum as usize;
    // A leader of an earlier release would cut again what this one has merged.
    let topology = keyspace.rules.topology;
    let may_have_few = !keyspace.keyspace.uses_vnodes()
        && (!is_cut || topology.feature_enabled(ClusterFeature::LargeTabletMaps));
    let has_few = may_have_few && has_few_tablets(cuts, bytes, small, is_cut);
    has_few.then_some(parts)
}

pub(super) fn table_views<'a>(
    state: &'a ClusterState,
    keyspaces: &'a [KeyspaceView<'a>],
    sizes: &BTreeMap<TableId, u64>,
    profiles: &'a LoadProfiles,
    target_bytes: u64,
) -> Vec<TableView<'a>> {
    let (mut views, range_count) = (Vec::new(), RangeCount::of(profiles, Measure::Bytes));
    for keyspace in keyspaces {
        let nodes: usize = keyspace
            .rules
            .domains
            .iter()
            .map(|domain| domain.nodes.len())
            .sum();
        let small = SMALL_TABLE_BYTES * nodes.max(1) as u64 / keyspace.rules.reachable() as u64;
        views.extend(tablet_maps(state, keyspace.keyspace).map(|(table, map)| {
            let measured = profiles.get(&(table.id, Measure::Bytes));
            let bytes = match measured {
                Some(measured) => measured.amount(Token::MIN, Token::MAX),
                None => sizes.get(&table.id).copied().unwrap_or(0),
            };
            let parts = small_parts(keyspace, (table, map), (bytes, small), target_bytes);
            let counts = keyspace.counts;
            TableView {
                counts: parts.map_or(counts, |_| counts.of_small_table()),
                parts,
                keyspace,
                table,
                map,
                bytes,
                is_small: bytes < small,
                sizes: measured,
                has_full_sizes: measured.is_some_and(|sizes| range_count.is_full(sizes)),
                rates: profiles.get(&(table.id, Measure::Requests)),
            }
        }));
    }
    views
}
