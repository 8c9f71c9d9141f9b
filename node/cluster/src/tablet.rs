//! Which shard owns which tokens of a table.
//!
//! A table is divided into tablets; tablet *i* owns the tokens above the last token of tablet *i - 1* up to its own last
//! token.
//! The map is read from the table of tablets and never changed in place.

use std::collections::BTreeSet;
use std::sync::Arc;

use cql_types::{HostId, Partitioner, Seconds, ShardId, TableId, Token, WriteTime, length_usize};
use rpds::{RedBlackTreeMapSync, RedBlackTreeSetSync};

use crate::raft_group::RaftGroup;
use crate::transition::Transition;

/// A place for a tablet: a shard of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct TabletReplica {
    /// The node that holds the replica.
    pub host: HostId,
    /// The shard of that node; see [`TabletReplica::shard_of`].
    pub shard: ShardId,
}

impl TabletReplica {
    /// The shard that keeps it while its node runs with so many shards. A node may start with fewer than it had, and needs
    /// nobody's consent for it.
    #[must_use]
    pub const fn shard_of(self, shards: u32) -> ShardId {
        if self.shard.0 < shards {
            self.shard
        } else {
            ShardId(self.shard.0 % shards)
        }
    }
}

/// A tablet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tablet {
    /// The last token it owns.
    pub last_token: Token,
    /// Where it is kept.
    pub replicas: Vec<TabletReplica>,
    /// While it changes its replicas.
    pub transition: Option<Box<Transition>>,
    /// If its table is strongly consistent.
    pub raft_group: Option<Arc<RaftGroup>>,
}

impl Tablet {
    /// Its replicas, and then its new ones.
    pub fn all_replicas(&self) -> impl Iterator<Item = &TabletReplica> {
        self.replicas.iter().chain(
            self.transition
                .iter()
                .flat_map(|transition| &transition.new_replicas),
        )
    }

    /// The shard of `host` that stores it in its current stage, if one does, while that node runs with so many shards.
    #[must_use]
    pub fn shard_on(&self, host: HostId, shards: u32) -> Option<ShardId> {
        let (here, _) = self.storage_on(host)?;
        Some(here.shard_of(shards))
    }
}

/// All tablets of a table, ascending; the last one ends with the largest token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TabletMap {
    tablets: Arc<[Tablet]>,
    ballot_floor: WriteTime,
    /// One for each tablet, once any was repaired.
    repair_times: Option<Arc<[RepairTimes]>>,
}

/// What repairs have established about a tablet. It holds through moves and splits; a merge keeps the earlier times.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RepairTimes {
    /// All replicas have what any of them had at this second.
    pub repaired: Option<Seconds>,
    /// No value below this ballot is undecided, or can still be proposed.
    pub paxos_settled_before: Option<WriteTime>,
}

impl RepairTimes {
    /// How many seconds the [ballot floor](TabletMap::ballot_floor) of a table stays behind its repairs.
    #[must_use]
    pub fn ballot_age_s(table: &cql_schema::Table) -> u32 {
        // However short the propagation delay is, a transaction gets so long before its ballot is rejected.
        const AGE_MIN_S: u32 = 60;
        table
            .options
            .tombstone_gc
            .propagation_delay_s
            .max(AGE_MIN_S)
    }

    /// What holds for both.
    #[must_use]
    pub fn earliest(self, other: Self) -> Self {
        Self {
            repaired: self.repaired.min(other.repaired),
            paxos_settled_before: self.paxos_settled_before.min(other.paxos_settled_before),
        }
    }
}

/// Why a list of tablets is not a valid tablet map.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TabletMapError {
    /// The tablets are not sorted, or two have the same last token.
    #[error("the last tokens are not in ascending order")]
    NotAscending,
    /// Some tokens have no tablet.
    #[error("the last tablet does not end at the maximum token")]
    Incomplete,
    /// The tablet with this last token has no replica.
    #[error("the tablet with last token {} has no replica", .0.0)]
    NoReplica(Token),
}

impl TabletMap {
    /// Checks that the tablets ascend, cover all tokens and have replicas. A host that a tablet names twice is one replica:
    /// its response must count once towards a consistency level.
    ///
    /// # Errors
    /// What is wrong, for the log of a node that rejects its own tables.
    pub fn new(mut tablets: Vec<Tablet>) -> Result<Self, TabletMapError> {
        for tablet in &mut tablets {
            let new = tablet
                .transition
                .as_mut()
                .map(|transition| &mut transition.new_replicas);
            for replicas in new.into_iter().chain([&mut tablet.replicas]) {
                let mut hosts = BTreeSet::new();
                replicas.retain(|replica| hosts.insert(replica.host));
            }
        }
        let ascending = tablets
            .windows(2)
            .all(|pair| matches!(pair, [a, b] if a.last_token < b.last_token));
        if !ascending {
            return Err(TabletMapError::NotAscending);
        }
        if tablets.last().map(|last| last.last_token) != Some(Token(i64::MAX)) {
            return Err(TabletMapError::Incomplete);
        }
        if let Some(tablet) = tablets.iter().find(|tablet| tablet.replicas.is_empty()) {
            return Err(TabletMapError::NoReplica(tablet.last_token));
        }
        Ok(Self {
            tablets: tablets.into(),
            ballot_floor: WriteTime::MIN,
            repair_times: None,
        })
    }

    /// The same with a [floor](Self::ballot_floor).
    #[must_use]
    pub fn with_ballot_floor(self, ballot_floor: WriteTime) -> Self {
        Self {
            ballot_floor,
            ..self
        }
    }

    pub(crate) fn with_repair_times(self, times: Vec<RepairTimes>) -> Self {
        assert_eq!(
            times.len(),
            self.tablets.len(),
            "each tablet has its repair times"
        );
        let any = times.iter().any(|one| *one != RepairTimes::default());
        Self {
            repair_times: any.then(|| times.into()),
            ..self
        }
    }

    /// Those of the tablet that owns a token.
    #[must_use]
    pub fn repair_times(&self, token: Token) -> RepairTimes {
        let all = self.repair_times.as_ref();
        all.and_then(|all| all.get(self.index(token)).copied())
            .unwrap_or_default()
    }

    /// The tablets that own some of these tokens.
    pub fn overlapping(&self, first: Token, last: Token) -> impl Iterator<Item = &Tablet> {
        self.tablets
            .iter()
            .take(self.index(last) + 1)
            .skip(self.index(first))
    }

    /// Acceptors reject ballots up to this time, so that older Paxos state can be purged.
    /// No node that was the only replica of a tablet, and no longer is, has applied a conditional update at a later time.
    #[must_use]
    pub const fn ballot_floor(&self) -> WriteTime {
        self.ballot_floor
    }

    /// Divides a table evenly into at least `least` tablets, a power of two, and assigns them to the shards of one node:
    /// neighbours to the same, so that a read of the whole table asks each shard once.
    #[must_use]
    pub fn even(host: HostId, shards: u32, least: u32) -> Self {
        assert!(shards > 0, "a node must have at least one shard");
        let count = shards.max(least).next_power_of_two();
        let tablets = even_last_tokens(count).enumerate();
        let tablets = tablets.map(|(index, last_token)| Tablet {
            last_token,
            replicas: vec![TabletReplica {
                host,
                shard: shard_for_tablet(index, count as usize, shards),
            }],
            transition: None,
            raft_group: None,
        });
        Self {
            tablets: tablets.collect(),
            ballot_floor: WriteTime::MIN,
            repair_times: None,
        }
    }

    /// The tablets of a table of which every shard of one node keeps a part. They follow from the number of shards, and no
    /// tablet moves while the node runs.
    pub(crate) fn of_shards(partitioner: Partitioner, host: HostId, shards: u32) -> Self {
        match partitioner {
            Partitioner::Murmur3 => Self::even(host, shards, 1),
            Partitioner::FixedShard => Self::named(host, shards),
        }
    }

    /// A tablet for each shard, with the tokens that name it; the last shard has those that name none of them, too.
    fn named(host: HostId, shards: u32) -> Self {
        assert!(shards > 0, "a node must have at least one shard");
        // A token cannot name more.
        let shards = shards.min(u32::from(i16::MAX.unsigned_abs()) + 1);
        let tablets = ShardId::all(shards).map(|shard| Tablet {
            last_token: if shard.0 + 1 == shards {
                Token::MAX
            } else {
                Partitioner::last_token_of(shard)
            },
            replicas: vec![TabletReplica { host, shard }],
            transition: None,
            raft_group: None,
        });
        Self {
            tablets: tablets.collect(),
            ballot_floor: WriteTime::MIN,
            repair_times: None,
        }
    }

    /// The tablets, ascending.
    #[must_use]
    pub fn tablets(&self) -> &[Tablet] {
        &self.tablets
    }

    /// The tablets, ascending, each with its first token.
    pub fn ranges(&self) -> impl Iterator<Item = (Token, &Tablet)> {
        let mut next = Token::MIN;
        self.tablets.iter().map(move |tablet| {
            let last = tablet.last_token;
            (
                std::mem::replace(&mut next, last.next().unwrap_or(last)),
                tablet,
            )
        })
    }

    /// Whether both have the same tablets in memory.
    #[must_use]
    pub fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.tablets, &other.tablets)
    }

    /// Whether its tablets have Raft groups.
    #[must_use]
    pub fn is_strongly_consistent(&self) -> bool {
        self.tablets
            .first()
            .is_some_and(|tablet| tablet.raft_group.is_some())
    }

    /// The replica that leads the group of a token while it is up. All nodes compute the same, and neighbours differ.
    #[must_use]
    pub fn preferred_leader(&self, table: TableId, token: Token) -> Option<TabletReplica> {
        let index = self.index(token);
        let voters = self.tablets.get(index)?.replica_sets().write;
        let rank = (index + usize::from(table.0.as_u64_pair().1.to_le_bytes()[0]))
            .checked_rem(voters.len())?;
        let has_rank = |one: &&TabletReplica| {
            voters.iter().filter(|other| other.host < one.host).count() == rank
        };
        voters.iter().find(has_rank).copied()
    }

    /// Whether some tablet is in transition.
    #[must_use]
    pub fn has_transitions(&self) -> bool {
        self.tablets
            .iter()
            .any(|tablet| tablet.transition.is_some())
    }

    /// What `host` has of the table: the last token of each run of tokens with the same shard, and whether that is read.
    fn local_runs(&self, host: HostId) -> Vec<(Token, Option<(ShardId, bool)>)> {
        let mut runs: Vec<(Token, Option<(ShardId, bool)>)> = Vec::new();
        for tablet in &*self.tablets {
            let is_read = || {
                tablet
                    .replica_sets()
                    .read
                    .iter()
                    .any(|one| one.host == host)
            };
            let role = tablet
                .storage_on(host)
                .map(|(here, _)| (here.shard, is_read()));
            match runs.last_mut() {
                Some((last, same)) if *same == role => *last = tablet.last_token,
                _ => runs.push((tablet.last_token, role)),
            }
        }
        runs
    }

    /// The tablet that owns a token.
    #[must_use]
    pub fn tablet(&self, token: Token) -> Option<&Tablet> {
        self.tablets.get(self.index(token))
    }

    /// The place of the tablet that owns a token.
    #[must_use]
    pub fn index(&self, token: Token) -> usize {
        let count = self.tablets.len();
        // An even map of a power of two needs no search: the upper bits of the token are the index.
        if count.is_power_of_two() {
            let biased = u64::from_be_bytes(token.0.to_be_bytes()) ^ (1 << 63);
            let bits = count.trailing_zeros();
            let index = match bits {
                0 => 0,
                bits => length_usize(biased >> (64 - bits)),
            };
            let fits = self.tablets.get(index).is_some_and(|tablet| {
                let above = index
                    .checked_sub(1)
                    .and_then(|before| self.tablets.get(before))
                    .is_none_or(|before| before.last_token < token);
                above && token <= tablet.last_token
            });
            if fits {
                return index;
            }
        }
        self.tablets
            .partition_point(|tablet| tablet.last_token < token)
    }

    /// The shard of `host` that keeps a token, if one does, while that node runs with so many shards.
    #[must_use]
    pub fn shard_on(&self, host: HostId, shards: u32, token: Token) -> Option<ShardId> {
        self.tablet(token)?.shard_on(host, shards)
    }
}

/// The last tokens of so many ranges of one length, a power of two.
pub fn even_last_tokens(count: u32) -> impl Iterator<Item = Token> {
    let width = (1_u128 << 64) / u128::from(count);
    (0..count).map(move |index| {
        let end = i128::from(i64::MIN) + (i128::from(index) + 1) * width.cast_signed();
        match i64::try_from(end - 1) {
            Ok(last) => Token(last),
            Err(_) => unreachable!("tablet {index} of {count} ends at {end}"),
        }
    })
}

/// The shard of the tablet with this index among so many.
#[must_use]
pub fn shard_for_tablet(index: usize, count: usize, shards: u32) -> ShardId {
    let shard = index * shards as usize / count;
    let Ok(shard) = u32::try_from(shard) else {
        unreachable!("tablet {index} of {count} gets shard {shard} of {shards}")
    };
    ShardId(shard)
}

/// The tablets of all user tables at one moment.
#[derive(Debug, Clone, Default)]
pub struct Tablets {
    maps: RedBlackTreeMapSync<TableId, TabletMap>,
    in_transition: RedBlackTreeSetSync<TableId>,
    strongly_consistent: RedBlackTreeSetSync<TableId>,
    /// How often the tablets of this node have moved while this process runs.
    moves: u64,
}

impl PartialEq for Tablets {
    fn eq(&self, other: &Self) -> bool {
        self.maps == other.maps
    }
}

impl Eq for Tablets {}

impl Tablets {
    /// The tablets of a table.
    #[must_use]
    pub fn get(&self, table: TableId) -> Option<&TabletMap> {
        self.maps.get(&table)
    }

    /// Those of all tables.
    pub fn iter(&self) -> impl Iterator<Item = (TableId, &TabletMap)> {
        self.maps.iter().map(|(table, map)| (*table, map))
    }

    /// The tablets that are in transition, each with its table and first token.
    pub fn transitions(&self) -> impl Iterator<Item = (TableId, Token, &Tablet, &Transition)> {
        let maps = self
            .in_transition
            .iter()
            .filter_map(|id| Some((*id, self.get(*id)?)));
        maps.flat_map(|(id, map)| {
            map.ranges().filter_map(move |(first, tablet)| {
                Some((id, first, tablet, tablet.transition.as_deref()?))
            })
        })
    }

    /// Whether some tablet is in transition.
    #[must_use]
    pub fn has_transitions(&self) -> bool {
        !self.in_transition.is_empty()
    }

    /// The tables whose tablets have Raft groups.
    pub fn strongly_consistent(&self) -> impl Iterator<Item = TableId> {
        self.strongly_consistent.iter().copied()
    }

    /// Grows whenever a shard of this node gains or loses tokens, or begins or ceases to be read for some; tables that come
    /// and go do not count.
    #[must_use]
    pub const fn moves(&self) -> u64 {
        self.moves
    }

    /// Whether both are the same in memory.
    #[must_use]
    pub fn is(&self, other: &Self) -> bool {
        self.maps.ptr_eq(&other.maps)
    }

    /// Other tablets for a table, or none any more, on the node `local`.
    pub fn set(&mut self, table: TableId, map: Option<TabletMap>, local: HostId) {
        if map.as_ref().is_some_and(TabletMap::has_transitions) {
            self.in_transition.insert_mut(table);
        } else {
            self.in_transition.remove_mut(&table);
        }
        if map.as_ref().is_some_and(TabletMap::is_strongly_consistent) {
            self.strongly_consistent.insert_mut(table);
        } else {
            self.strongly_consistent.remove_mut(&table);
        }
        let Some(map) = map else {
            self.maps.remove_mut(&table);
            return;
        };
        let has_moved = |old: &TabletMap| old.local_runs(local) != map.local_runs(local);
        self.moves += u64::from(self.get(table).is_some_and(has_moved));
        self.maps.insert_mut(table, map);
    }

    /// As if all of them had moved since `before`.
    pub(crate) fn moved_since(mut self, before: &Self) -> Self {
        self.moves = before.moves + 1;
        self
    }
}

impl FromIterator<(TableId, TabletMap)> for Tablets {
    fn from_iter<I: IntoIterator<Item = (TableId, TabletMap)>>(maps: I) -> Self {
        let maps: RedBlackTreeMapSync<_, _> = maps.into_iter().collect();
        let in_transition = maps.iter().filter(|(_, map)| map.has_transitions());
        let strongly_consistent = maps.iter().filter(|(_, map)| map.is_strongly_consistent());
        Self {
            strongly_consistent: strongly_consistent.map(|(table, _)| *table).collect(),
            in_transition: in_transition.map(|(table, _)| *table).collect(),
            maps,
            moves: 0,
        }
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    const HOST: HostId = HostId(Uuid::from_u128(7));

    #[test]
    fn an_even_map_covers_every_token_once() {
        for (shards, least) in [(1, 1), (3, 2), (4, 16), (7, 1)] {
            let map = TabletMap::even(HOST, shards, least);
            assert_eq!(TabletMap::new(map.tablets().to_vec()), Ok(map.clone()));
            assert!(map.tablets().len() >= shards.max(least) as usize);
            for token in [i64::MIN, i64::MIN + 1, -1, 0, 1, i64::MAX - 1, i64::MAX] {
                let token = Token(token);
                let index = map.index(token);
                let searched = map
                    .tablets
                    .partition_point(|tablet| tablet.last_token < token);
                assert_eq!(
                    index,
                    searched,
                    "{token:?} of {} tablets",
                    map.tablets().len()
                );
            }
            let mut owners: Vec<u32> = map
                .tablets()
                .iter()
                .flat_map(|tablet| tablet.replicas.iter().map(|replica| replica.shard.0))
                .collect();
            owners.sort_unstable();
            owners.dedup();
            assert_eq!(owners.len(), shards as usize, "every shard owns something");
        }
    }

    #[test]
    fn a_host_that_is_named_twice_is_one_replica() {
        let replica = |host, shard| TabletReplica {
            host: HostId(Uuid::from_u128(host)),
            shard: ShardId(shard),
        };
        let tablet = Tablet {
            last_token: Token::MAX,
            replicas: vec![replica(1, 1), replica(2, 0), replica(1, 0)],
            transition: None,
            raft_group: None,
        };
        let map = TabletMap::new(vec![tablet]).unwrap();
        assert_eq!(map.tablets()[0].replicas, [replica(1, 1), replica(2, 0)]);
    }

    #[test]
    fn named_shards_keep_what_names_them() {
        for shards in [1, 2, 3, 8, 40_000] {
            let map = TabletMap::of_shards(Partitioner::FixedShard, HOST, shards);
            assert_eq!(TabletMap::new(map.tablets().to_vec()), Ok(map.clone()));
            let owner = |token| map.shard_on(HOST, shards, Token(token)).unwrap();
            for shard in [0, 1, 2, 7, 32_767_i64] {
                let kept_by = shard.min(i64::from(shards) - 1);
                for token in [
                    shard << 48,
                    (shard << 48) | 0x7fff,
                    (shard << 48) | ((1 << 48) - 1),
                ] {
                    assert_eq!(i64::from(owner(token).0), kept_by, "{token} of {shards}");
                }
            }
            assert_eq!((owner(i64::MIN), owner(-1)), (ShardId(0), ShardId(0)));
        }
    }

    #[test]
    fn a_list_with_a_hole_is_no_map() {
        let replica = TabletReplica {
            host: HOST,
            shard: ShardId(0),
        };
        let tablet = |last| Tablet {
            last_token: Token(last),
            replicas: vec![replica],
            transition: None,
            raft_group: None,
        };
        assert!(TabletMap::new(vec![tablet(0)]).is_err());
        assert!(TabletMap::new(vec![tablet(i64::MAX), tablet(0)]).is_err());
        assert!(TabletMap::new(Vec::new()).is_err());
        assert!(TabletMap::new(vec![tablet(0), tablet(i64::MAX)]).is_ok());
    }
}
