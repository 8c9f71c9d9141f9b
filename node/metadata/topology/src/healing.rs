//! When self-healing marks a node out, when it does nothing, and what of it expires.
//!
//! ```text
//! in ── down for the delay ──► out ── its replicas are rebuilt ──► returns ──► in ── delivers
//! ```
//!
//! `docs/internals/self-healing.md` has the rules and why they are safe.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use cql_types::{HostId, Seconds, TableId};
use node_cluster::{ClusterState, PurgeHold, RetainedRange};
use node_env::injected_bug;

/// The most holds that one command releases or deletes.
const HOLDS_MAX: usize = 128;

/// A tablet with fewer replicas has no majority without one of them.
pub(crate) const REPLICAS_MIN: usize = 3;

/// A change of the state of self-healing. Its text is the description in the group 0 history.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum HealingChange {
    /// The node has been down for the delay.
    MarkOut(HostId),
    /// The proposing node is back. To propose this, it has had to apply all that it missed.
    MarkIn,
    /// Whether the proposing node answers alone only while it has a lease.
    HoldLease(bool),
    /// The node is in maintenance for so many seconds from now.
    BeginMaintenance(HostId, u32),
    /// The node is no longer in maintenance.
    EndMaintenance(HostId),
    /// Carries out the [`Expiries`] that are due.
    Expire,
    /// The proposing node is done with these ranges of a table. Its hold ends if it has no others.
    Delivered(TableId, BTreeSet<RetainedRange>),
}

impl fmt::Display for HealingChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MarkOut(host) => write!(f, "mark node {host} out"),
            Self::MarkIn => f.write_str("mark a node in"),
            Self::HoldLease(true) => f.write_str("a node requires a lease"),
            Self::HoldLease(false) => f.write_str("a node no longer requires a lease"),
            Self::BeginMaintenance(host, _) => write!(f, "begin the maintenance of node {host}"),
            Self::EndMaintenance(host) => write!(f, "end the maintenance of node {host}"),
            Self::Expire => f.write_str("expire maintenance and purge holds"),
            Self::Delivered(table, _) => write!(f, "end a purge hold of table {table}"),
        }
    }
}

/// Why no replica is rebuilt. Failures of this size are more often those of a network or a power
/// supply than of disks, and rebuilding would only load the nodes that are left.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Suspension {
    /// Nodes with replicas are down in these racks, each named with its data center.
    SeveralRacks(Vec<String>),
    /// So many nodes with replicas are down, and only so many nodes are up.
    TooManyNodes {
        /// Those that are down or marked out.
        down: usize,
        /// The others.
        up: usize,
    },
}

impl fmt::Display for Suspension {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SeveralRacks(racks) => write!(
                f,
                "nodes are down in more than one rack ({})",
                racks.join(", ")
            ),
            Self::TooManyNodes { down, up } => {
                write!(f, "{down} nodes are down, and only {up} are up")
            }
        }
    }
}

/// Why self-healing does nothing while these nodes are down, if that is so.
///
/// A node counts until those of its replicas that can be rebuilt are gone. So a node that is lost
/// for good does not keep a later loss in another rack from being healed.
#[must_use]
pub fn suspension(state: &ClusterState, down: &BTreeSet<HostId>) -> Option<Suspension> {
    let topology = &*state.topology;
    let has_replicas = |host: HostId| {
        state.user_tablets().any(|(_, map)| {
            let first = map.tablets().first();
            first.is_some_and(|one| one.replicas.len() >= REPLICAS_MIN) && map.has_host(host)
        })
    };
    let (mut racks, mut up) = (BTreeMap::new(), 0);
    for (host, node) in topology.present() {
        if !topology.is_member(host) || node.is_excluded {
            continue;
        }
        if !down.contains(&host) && !topology.is_out(host) {
            up += 1;
        } else if has_replicas(host) {
            *racks
                .entry((&node.data_center, &node.rack))
                .or_insert(0_usize) += 1;
        }
    }
    let down: usize = racks.values().sum();
    if racks.len() > 1 && !injected_bug!(state.local.bugs, HealSeveralRacks) {
        let names = racks
            .keys()
            .map(|(center, rack)| format!("{center}/{rack}"));
        return Some(Suspension::SeveralRacks(names.collect()));
    }
    (down >= up).then_some(Suspension::TooManyNodes { down, up })
}

/// Whether an announced maintenance keeps the replicas of a node where they are.
pub(crate) fn is_in_maintenance(state: &ClusterState, host: HostId) -> bool {
    state.topology.healing.maintenance.contains_key(&host)
        && !injected_bug!(state.local.bugs, HealDuringMaintenance)
}

/// Whether a node may be marked out, if it has been down for long enough and there is no
/// [`suspension`].
#[must_use]
pub fn may_mark_out(state: &ClusterState, host: HostId) -> bool {
    let topology = &state.topology;
    topology.is_normal(host)
        && !topology.is_excluded(host)
        && !topology.is_out(host)
        && !is_in_maintenance(state, host)
}

/// What has outlived its time or its purpose.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Expiries {
    /// The nodes whose maintenance ends.
    pub maintenance: Vec<HostId>,
    /// Excluded nodes that are still marked out or in maintenance.
    pub excluded: BTreeSet<HostId>,
    /// The holds that stop keeping tombstones.
    pub released: Vec<PurgeHold>,
    /// The holds of dropped tables and excluded nodes.
    pub deleted: Vec<PurgeHold>,
}

impl Expiries {
    /// Those that are due, as far as they fit into a command.
    #[must_use]
    pub fn at(state: &ClusterState, now: Seconds) -> Self {
        let (topology, mut due) = (&*state.topology, Self::default());
        let healing = &topology.healing;
        let known = healing.out.keys().chain(healing.maintenance.keys());
        due.excluded
            .extend(known.filter(|host| topology.is_excluded(**host)));
        for (host, until) in &healing.maintenance {
            if *until <= now && !topology.is_excluded(*host) {
                due.maintenance.push(*host);
            }
        }
        for hold in PurgeHold::all(&state.system_cache) {
            if due.released.len() + due.deleted.len() == HOLDS_MAX {
                break;
            }
            let table = state.schema.table_by_id(hold.table);
            let Some(table) = table.filter(|_| !topology.is_excluded(hold.host)) else {
                due.deleted.push(hold);
                continue;
            };
            // A node that is back gets the time that it needs.
            let is_delivering =
                table.options.tombstone_gc.awaits_repair() && !topology.is_out(hold.host);
            if !hold.is_released && !is_delivering && hold.expires_at(state, table) <= now {
                due.released.push(hold);
            }
        }
        due
    }

    /// Whether nothing is due.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
