//! Divides a token range by tablets, and chooses the replica that aggregates each.

use std::collections::BTreeMap;
use std::ops::Bound;

use cql_mutation::{Partitions, ReadCommand};
use cql_schema::Table;
use cql_types::{Consistency, HostId, Token};
use node_cluster::TabletReplica;
use node_replica::ShardView;
use smallvec::SmallVec;

use crate::plan::Replicas;

/// With two ranges in flight, a shard has work while one of them waits for the disk or the network.
const RANGES_PER_SHARD: usize = 2;

/// The part of the scan that was one tablet when it began. It stays as it is if that splits or moves.
pub(super) struct TokenRange {
    /// The position of the range in token order.
    pub(super) rank: usize,
    pub(super) first: Token,
    pub(super) last: Token,
    /// The replica that gets it for as long as it is a candidate.
    pub(super) host: Option<HostId>,
}

/// Chooses replicas in one state of the cluster.
pub(super) struct Placement<'p> {
    pub(super) state: &'p ShardView,
    pub(super) table: &'p Table,
    pub(super) level: Consistency,
    pub(super) is_usable: &'p dyn Fn(HostId) -> bool,
}

impl Placement<'_> {
    /// The ranges behind the position of a command, in queues that run side by side; `None` if the table is gone.
    ///
    /// Neighbouring tablets often have one shard, so a window that moves in token order would keep few shards busy.
    pub(super) fn queues(&self, command: &ReadCommand) -> Option<Vec<Vec<TokenRange>>> {
        let Partitions::Range { end, .. } = command.partitions else {
            unreachable!("only a token range is aggregated in parallel")
        };
        let from = command.resume.as_ref()?.token;
        let to = match end {
            Bound::Unbounded => Token::MAX,
            Bound::Included(token) => token,
            Bound::Excluded(token) => Token(token.0.saturating_sub(1)),
        };
        let map = self.state.tablets.get(self.table.id);
        let tablets = map.filter(|_| from <= to)?.overlapping_ranges(from, to);
        let mut loads = BTreeMap::<Option<TabletReplica>, usize>::new();
        let mut queues = BTreeMap::<_, Vec<TokenRange>>::new();
        for (rank, (first, tablet)) in tablets.enumerate() {
            let candidates = self.candidates(tablet.last_token).into_iter();
            let replica = candidates.min_by_key(|replica| loads.get(&Some(*replica)).copied());
            let load = loads.entry(replica).or_default();
            // In this order the first queues are those of many nodes.
            let key = (
                *load % RANGES_PER_SHARD,
                replica.map(|one| (one.shard, one.host)),
            );
            *load += 1;
            queues.entry(key).or_default().push(TokenRange {
                rank,
                first: first.max(from),
                last: tablet.last_token.min(to),
                host: replica.map(|replica| replica.host),
            });
        }
        Some(queues.into_values().collect())
    }

    /// The node for the next request of a range, which has come to `token`.
    pub(super) fn host_for(&self, range: &TokenRange, token: Token) -> Option<HostId> {
        let candidates = self.candidates(token);
        if candidates.iter().any(|one| Some(one.host) == range.host) {
            return range.host;
        }
        let index = range.rank.checked_rem(candidates.len())?;
        candidates.get(index).map(|replica| replica.host)
    }

    /// The replicas of a token at which the level means what it means here.
    fn candidates(&self, token: Token) -> SmallVec<TabletReplica, 3> {
        let (state, level) = (self.state, self.level);
        let Some(route) = state.route(self.table.id) else {
            return SmallVec::new();
        };
        let sets = route.replica_sets(token);
        let usable = sets.read.iter().filter(|one| (self.is_usable)(one.host));
        let mut usable: SmallVec<TabletReplica, 3> = usable.copied().collect();
        let is_own = |replica: &TabletReplica| replica.host == state.local.host_id;
        let is_near = |replica: &TabletReplica| {
            let node = state.topology.nodes.get(&replica.host);
            node.is_some_and(|node| node.data_center == state.local.data_center)
        };
        let is_local_level = matches!(
            level,
            Consistency::LocalOne | Consistency::LocalQuorum | Consistency::LocalSerial
        );
        // A scan at ONE reads this node's own replicas, and clients compare nodes that way.
        if Replicas::of(self.table, level) == Replicas::Nearest && usable.iter().any(is_own) {
            usable.retain(|replica| is_own(replica));
        } else if is_local_level || usable.iter().any(is_near) {
            usable.retain(|replica| is_near(replica));
        }
        usable
    }
}
