//! How many tablets a table has at least.
//!
//! The minimum is a power of two, and stands for the tokens that divide the ring into so many equal parts. The cuts of the
//! ring come on top.

use cql_schema::{Keyspace, Table, TabletOptions};
use cql_types::{Token, length_u32};
use node_cluster::{ClusterFeature, Topology};

use super::rules::Rules;
use super::small::SMALL_CUTS_MAX;

/// Tablets that a new table has at least, so that it can be spread over the shards and nodes that come later.
pub(crate) const TABLETS_MIN: u32 = 16;

/// A small table is divided into no more equal parts for the sake of the shards.
const SMALL_PARTS_MAX: u32 = 128;

/// A table is not cut at the ring if that takes more cuts than both this, and so many for each
/// node. A vnode keyspace always is.
const RING_CUTS_MAX: usize = 2_048;
const NODE_CUTS_MAX: usize = 32;

/// Nor is it if all tables together would have more tablets than both this and twice the limit of
/// one table: every node keeps them in memory.
const CLUSTER_TABLETS_MAX: usize = 1 << 18;

/// A table may have so many tablets for each node: 30 TB of replicas, at 5 GiB and three copies.
const NODE_TABLETS_MAX: u32 = 2_048;

/// The most tablets into which its size or its options split a table; a power of two.
pub(crate) fn table_tablets_max(topology: &Topology) -> u32 {
    // An earlier release reads all tablets of a table again for each command.
    if !topology.feature_enabled(ClusterFeature::LargeTabletMaps) {
        return TabletOptions::COUNT_MAX;
    }
    let nodes = topology.present();
    let nodes = nodes.filter(|(_, node)| node.accepts_tablets()).count();
    NODE_TABLETS_MAX
        .saturating_mul(length_u32(nodes))
        .clamp(TabletOptions::COUNT_MAX, TabletOptions::LARGE_COUNT_MAX)
        .next_power_of_two()
}

/// What the tablet counts of a keyspace depend on.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Counts {
    /// For a table without options.
    pub(crate) default: u32,
    /// The same for a small table.
    small_default: u32,
    /// See [`table_tablets_max`].
    pub(crate) max: u32,
    /// The most cuts at the ring that a table gets.
    pub(crate) cuts_max: usize,
    /// The `initial` of the keyspace.
    pub(crate) initial: Option<u32>,
    /// So many tablets give each shard one replica, on average.
    one_per_shard: f64,
}

impl Counts {
    /// `cuts` is how often the home changes around the ring.
    pub(crate) fn new(keyspace: &Keyspace, rules: &Rules<'_>, cuts: usize) -> Self {
        let domains = rules.domains.iter().map(|domain| {
            let shards = domain.nodes.iter().map(|(_, node)| f64::from(node.shards));
            shards.sum::<f64>() / domain.reachable().max(1) as f64
        });
        let one_per_shard = domains.fold(1.0, f64::max);
        let nodes = &rules.anywhere.nodes;
        let max = table_tablets_max(rules.topology);
        let cuts_max = RING_CUTS_MAX.max(NODE_CUTS_MAX * nodes.len());
        let shards = nodes.iter().map(|(_, node)| node.shards);
        let least = shards.fold(TABLETS_MIN, u32::max);
        let for_all_shards = |least: u32, most: u32| {
            let mut count = least.min(max).next_power_of_two();
            while count < most && f64::from(count) + (cuts as f64) < one_per_shard {
                count *= 2;
            }
            count
        };
        let uncut = if cuts > cuts_max { nodes.len() } else { 1 };
        let small_parts = if cuts > SMALL_CUTS_MAX {
            0
        } else {
            SMALL_PARTS_MAX
        };
        Self {
            default: for_all_shards(least.saturating_mul(length_u32(uncut)), max),
            small_default: for_all_shards(least, small_parts),
            max,
            cuts_max,
            initial: keyspace.tablets.and_then(|tablets| tablets.initial),
            one_per_shard,
        }
    }

    /// The counts of a table that is new, or otherwise small.
    pub(crate) const fn of_small_table(self) -> Self {
        Self {
            default: self.small_default,
            ..self
        }
    }

    /// The most tablets that cuts at the ring give all tables together.
    pub(crate) fn cluster_max(self) -> usize {
        CLUSTER_TABLETS_MAX.max(2 * self.max as usize)
    }

    /// The tablets that the options of a table ask for, however many; 0 without options.
    #[expect(clippy::cast_possible_truncation, reason = "the cast saturates")]
    pub(crate) fn requested(self, table: &Table, target_bytes: u64) -> u64 {
        let options = table.options.tablets;
        let by_shards = options
            .min_per_shard
            .map(|count| (count * self.one_per_shard).ceil() as u64);
        let by_size = options
            .expected_gb
            .map(|size| size.saturating_mul(1 << 30).div_ceil(target_bytes.max(1)));
        let counts = [options.min_count.map(u64::from), by_shards, by_size];
        counts.into_iter().flatten().max().unwrap_or(0)
    }

    /// The same as a power of two within the limit.
    pub(crate) fn granted(self, table: &Table, target_bytes: u64) -> u32 {
        let requested = u32::try_from(self.requested(table, target_bytes)).unwrap_or(u32::MAX);
        requested.min(self.max).next_power_of_two()
    }

    /// The minimum of a table. A count that it or its keyspace names replaces the default.
    pub(crate) fn minimum(self, table: &Table, target_bytes: u64) -> u32 {
        let options = table.options.tablets;
        let names_count = options.min_count.is_some() || options.min_per_shard.is_some();
        let initial = self.initial.filter(|_| !table.is_standby_positions());
        let base = initial.unwrap_or(if names_count { 1 } else { self.default });
        let base = base.checked_next_power_of_two().unwrap_or(1 << 31);
        base.max(self.granted(table, target_bytes))
    }
}

/// The tokens that divide a range when the ring is divided into `count` equal parts, a power of two.
pub(crate) fn even_cuts(count: u32, first: Token, last: Token) -> impl Iterator<Item = Token> {
    let mask = u64::MAX >> count.trailing_zeros();
    let ends = std::iter::successors(Some(first.unsigned() | mask), move |end| {
        Some(end.checked_add(1)? | mask)
    });
    ends.map(Token::from_unsigned)
        .take_while(move |end| *end < last)
}
