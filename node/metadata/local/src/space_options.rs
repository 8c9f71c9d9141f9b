//! What each space may purge, which follows from the tablets that this node stores in it. Pure.
//!
//! A space purges what the least recently repaired of its tablets allows, and one space may hold
//! thousands of them. So each fact about a tablet is counted for its space, by the number of tokens
//! for which it holds. A change subtracts the facts of the tokens that it concerns and adds their
//! new ones, however the tablets were split or merged meanwhile.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cql_schema::Table;
use cql_types::{HostId, Seconds, Space, Token, WriteTime};
use node_cluster::{RepairTimes, SpaceAssignment, Tablet, TabletMap, TokenRanges};
use node_env::{InjectedBugs, injected_bug};
use node_storage::SpaceOptions;

/// The source of a standby replays a hint or a batch until its own repair covers it, however short `gc_grace_seconds` is.
/// No repair of the standby covers such a write, so its tombstones last at least as long as by default.
const FOLLOWED_GRACE_MIN_S: u32 = 10 * 24 * 3_600;

/// A table with its tablets, and with its spaces on this node.
#[derive(Clone)]
pub(crate) struct Placed {
    pub(crate) table: Arc<Table>,
    pub(crate) map: TabletMap,
    pub(crate) places: Arc<[SpaceAssignment]>,
    /// From this second on its tombstones are kept for nodes that self-healing has replaced.
    pub(crate) held_since: Seconds,
    /// For a global index, the `tombstone_compaction_interval` of its base table.
    pub(crate) base_interval_s: Option<u32>,
}

impl Placed {
    /// The table as storage is told of it. No statement sets the options of a global index, so it has the erasure deadline of
    /// its base table.
    pub(crate) fn table_for_storage(&self) -> Arc<Table> {
        let mut table = Arc::clone(&self.table);
        if let Some(interval_s) = self.base_interval_s {
            let option = "tombstone_compaction_interval".to_owned();
            let compaction = &mut Arc::make_mut(&mut table).options.compaction;
            compaction.insert(option, interval_s.to_string());
        }
        table
    }
}

/// Something that holds for some tokens of a space. The order makes the earliest times the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Fact {
    /// The space has them, be it for a tablet that is still arriving.
    Assigned,
    /// The space has them, and may purge them. Only such tokens have the facts below.
    Purged,
    /// Another replica could restore them.
    Replicated,
    /// No other replica could restore them.
    Unreplicated,
    /// They have one replica and no transition, so no repair concerns them.
    Single,
    Repaired(Option<Seconds>),
    PaxosSettled(WriteTime),
}

/// What has changed for the spaces of a table.
#[derive(Debug, Default)]
pub(crate) struct SpaceChanges {
    /// Those that are new, or whose table has another definition.
    pub(crate) defined: BTreeSet<Space>,
    /// The options that may have changed.
    pub(crate) options: BTreeMap<Space, SpaceOptions>,
}

/// The facts about the spaces of one table.
pub(crate) struct SpaceFacts {
    placed: Placed,
    host: HostId,
    bugs: InjectedBugs,
    /// For how many tokens each fact holds; never for none.
    tokens: BTreeMap<(Space, Fact), i128>,
    /// The spaces that could purge later Paxos state if the ballot floor were higher.
    held_by_floor: BTreeSet<Space>,
}

impl SpaceFacts {
    /// For a table that has no spaces yet; [`SpaceFacts::update`] tells it of them.
    pub(crate) fn new(placed: &Placed, host: HostId, bugs: InjectedBugs) -> Self {
        Self {
            placed: Placed {
                places: Arc::default(),
                ..placed.clone()
            },
            host,
            bugs,
            tokens: BTreeMap::new(),
            held_by_floor: BTreeSet::new(),
        }
    }

    /// Follows a change of the table. It costs what has changed, and a comparison of the two lists
    /// of spaces if they are not the same in memory.
    pub(crate) fn update(&mut self, new: &Placed) -> SpaceChanges {
        let old = std::mem::replace(&mut self.placed, new.clone());
        let mut changed = reassigned_tokens(&old.places, &new.places);
        for change in new.map.changes_since(&old.map) {
            changed.add(change.first, change.last);
        }
        let mut sums = BTreeMap::new();
        for range in changed.iter() {
            self.count(&old, range, -1, &mut sums);
            self.count(new, range, 1, &mut sums);
        }
        let (mut touched, mut defined) = (BTreeSet::new(), BTreeSet::new());
        for ((space, fact), sum) in sums.into_iter().filter(|(_, sum)| *sum != 0) {
            let before = self.tokens.remove(&(space, fact)).unwrap_or(0);
            assert!(before + sum >= 0, "{fact:?} was not counted for {space}");
            if before + sum > 0 {
                self.tokens.insert((space, fact), before + sum);
            }
            if (fact, before) == (Fact::Assigned, 0) {
                defined.insert(space);
            }
            touched.insert(space);
        }
        let all = new.places.iter().map(|place| place.space);
        if !Arc::ptr_eq(&old.table, &new.table) || old.base_interval_s != new.base_interval_s {
            defined.extend(all);
            touched.extend(&defined);
        } else if new.map.ballot_floor() < old.map.ballot_floor()
            || new.held_since != old.held_since
        {
            touched.extend(all);
        } else if new.map.ballot_floor() > old.map.ballot_floor() {
            touched.extend(&self.held_by_floor);
        }
        let mut options = BTreeMap::new();
        for space in touched {
            let settled = self.paxos_settled_before(space);
            if self.holds(space, Fact::Purged) && settled > new.map.ballot_floor() {
                self.held_by_floor.insert(space);
            } else {
                self.held_by_floor.remove(&space);
            }
            options.extend(self.options(space).map(|one| (space, one)));
        }
        SpaceChanges { defined, options }
    }

    /// Adds the facts of some tokens to `sums`, or subtracts them.
    fn count(
        &self,
        Placed { map, places, .. }: &Placed,
        (first, last): (Token, Token),
        sign: i128,
        sums: &mut BTreeMap<(Space, Fact), i128>,
    ) {
        let from = places.partition_point(|place| place.last < first);
        let overlapping = places.iter().skip(from);
        for place in overlapping.take_while(|place| place.first <= last) {
            let (first, last) = (first.max(place.first), last.min(place.last));
            let mut add = |fact: Fact, first: Token, last: Token| {
                let width = i128::from(last.0) - i128::from(first.0) + 1;
                *sums.entry((place.space, fact)).or_default() += sign * width;
            };
            add(Fact::Assigned, first, last);
            // The stream may yet bring what a tombstone covers.
            if place.is_pending && !injected_bug!(self.bugs, PurgePendingSpace) {
                continue;
            }
            add(Fact::Purged, first, last);
            for (start, tablet) in map.overlapping_ranges(first, last) {
                if tablet.storage_on(self.host).is_some() {
                    for fact in facts(tablet, map.repair_times(tablet.last_token)) {
                        add(fact, start.max(first), tablet.last_token.min(last));
                    }
                }
            }
        }
    }

    fn holds(&self, space: Space, fact: Fact) -> bool {
        self.tokens.contains_key(&(space, fact))
    }

    /// The first fact of a space that is not before this one.
    fn first_from(&self, space: Space, fact: Fact) -> Option<Fact> {
        let (&(found, fact), _) = self.tokens.range((space, fact)..).next()?;
        (found == space).then_some(fact)
    }

    /// What the tablets of a space allow, whatever the ballot floor.
    fn paxos_settled_before(&self, space: Space) -> WriteTime {
        let first = self.first_from(space, Fact::PaxosSettled(WriteTime::MIN));
        if let Some(Fact::PaxosSettled(time)) = first {
            return time;
        }
        WriteTime::MAX
    }

    /// `None` for a space that is pending or gone.
    fn options(&self, space: Space) -> Option<SpaceOptions> {
        if !self.holds(space, Fact::Purged) {
            return None;
        }
        let Placed { table, map, .. } = &self.placed;
        let gc = table.options.tombstone_gc;
        let dropped = table.dropped.iter();
        let mut options = SpaceOptions {
            dropped: dropped.map(|one| (one.number, one.dropped_at)).collect(),
            paxos_settled_before: self.paxos_settled_before(space).min(map.ballot_floor()),
            is_replicated: self.holds(space, Fact::Replicated)
                || !self.holds(space, Fact::Unreplicated),
            is_append_only: table.is_cdc_log(),
            ..SpaceOptions::with_grace(gc.grace_s(table.options.gc_grace_seconds))
        };
        if gc.awaits_repair() && !injected_bug!(self.bugs, IgnoreRepairTime) {
            if let Some(Fact::Repaired(repaired)) = self.first_from(space, Fact::Repaired(None)) {
                let times = RepairTimes {
                    repaired,
                    ..RepairTimes::default()
                };
                options.repaired_before = times.repaired_before(table);
            }
            if !injected_bug!(self.bugs, PurgeDuringHold) {
                options.repaired_before = options.repaired_before.min(self.placed.held_since);
            }
            let whole_s = table.options.gc_grace_seconds;
            if table.is_followed() && !table.options.transactional_mode.is_on() {
                options.gc_grace_s = options.gc_grace_s.max(whole_s).max(FOLLOWED_GRACE_MIN_S);
            } else if self.holds(space, Fact::Single) {
                // Only their age rules out the hints and batches of other nodes.
                options.gc_grace_s = options.gc_grace_s.max(whole_s);
            }
        }
        Some(options)
    }

    /// Panics unless it knows what a look at all tablets finds.
    pub(crate) fn assert_current(&self) {
        let mut anew = Self::new(&self.placed, self.host, self.bugs);
        anew.update(&self.placed);
        assert_eq!(
            (&self.tokens, &self.held_by_floor),
            (&anew.tokens, &anew.held_by_floor),
            "the spaces of table {}",
            self.placed.table.name
        );
    }
}

fn facts(tablet: &Tablet, times: RepairTimes) -> impl Iterator<Item = Fact> + use<> {
    let repair = if tablet.replica_sets().is_single {
        Fact::Single
    } else {
        Fact::Repaired(times.repaired)
    };
    let paxos = Fact::PaxosSettled(times.paxos_settled_before.unwrap_or(WriteTime::MIN));
    let replicas = if tablet.replicas.len() < 2 {
        Fact::Unreplicated
    } else {
        Fact::Replicated
    };
    [repair, paxos, replicas].into_iter()
}

/// The tokens that two lists do not assign alike. A range that is only cut keeps its other tokens.
fn reassigned_tokens(old: &Arc<[SpaceAssignment]>, new: &Arc<[SpaceAssignment]>) -> TokenRanges {
    if Arc::ptr_eq(old, new) {
        return TokenRanges::default();
    }
    let (mut lower, mut upper) = (&**old, &**new);
    // Between two of these, each list assigns all tokens alike.
    let mut starts = BTreeSet::new();
    loop {
        let order = match (lower.first(), upper.first()) {
            (None, None) => break,
            (Some(one), Some(other)) if one == other => Ordering::Equal,
            (Some(one), Some(other)) if one.first <= other.first => Ordering::Less,
            (Some(_), None) => Ordering::Less,
            (_, Some(_)) => Ordering::Greater,
        };
        let one = order.is_le().then(|| lower.split_off_first()).flatten();
        let other = order.is_ge().then(|| upper.split_off_first()).flatten();
        if let Some(place) = one.xor(other) {
            starts.extend([place.first].into_iter().chain(place.last.next()));
        }
    }
    let at = |places: &[SpaceAssignment], token: Token| {
        let place = places.get(places.partition_point(|place| place.last < token))?;
        (place.first <= token).then_some((place.space, place.is_pending))
    };
    let lasts = starts.iter().skip(1).map(|next| Token(next.0 - 1));
    let ranges = starts.iter().copied().zip(lasts.chain([Token::MAX]));
    ranges
        .filter(|(first, _)| at(old, *first) != at(new, *first))
        .collect()
}

#[cfg(test)]
mod tests {
    use cql_schema::{Standby, StandbyState, TombstoneGcMode};
    use cql_types::{CqlType, ShardId, Uuid};
    use node_cluster::{TabletReplica, even_last_tokens};
    use node_env::{Rng as _, SeededRng};

    use super::*;

    const HOST: HostId = HostId(Uuid::from_u128(0));

    /// A tablet on these nodes, of which this one is number 0.
    fn tablet(last_token: Token, hosts: std::ops::Range<u128>) -> Tablet {
        let replicas = hosts.map(|number| TabletReplica {
            host: HostId(Uuid::from_u128(number)),
            shard: ShardId(0),
        });
        Tablet {
            last_token,
            replicas: replicas.collect(),
            transition: None,
            raft_group: None,
        }
    }

    fn placed(tablets: u32) -> Placed {
        let mut options = cql_schema::TableOptions::default();
        options.tombstone_gc.mode = TombstoneGcMode::Repair;
        let table = Table::builder("k", "t").partition_key("p", CqlType::Int);
        let tablets = even_last_tokens(tablets).map(|last| tablet(last, 0..3));
        Placed {
            table: Arc::new(table.options(options).build().unwrap()),
            map: TabletMap::new(tablets.collect()).unwrap(),
            places: Arc::from([SpaceAssignment::whole(Space(1))]),
            held_since: Seconds::MAX,
            base_interval_s: None,
        }
    }

    /// The options of a space, by a look at each of its tablets.
    fn expected(placed: &Placed, space: Space) -> SpaceOptions {
        let Placed {
            table, map, places, ..
        } = placed;
        let grace_s = table.options.gc_grace_seconds;
        let mut options = SpaceOptions {
            paxos_settled_before: map.ballot_floor(),
            repaired_before: placed.held_since,
            is_replicated: true,
            ..SpaceOptions::with_grace(table.options.tombstone_gc.grace_s(grace_s))
        };
        let own = places.iter().filter(|one| one.space == space);
        let own = own.filter(|one| !one.is_pending);
        let tablets = own.flat_map(|one| map.overlapping(one.first, one.last));
        let mut is_any_replicated = false;
        for tablet in tablets.filter(|tablet| tablet.storage_on(HOST).is_some()) {
            is_any_replicated |= tablet.replicas.len() > 1;
            let times = map.repair_times(tablet.last_token);
            let settled = times.paxos_settled_before.unwrap_or(WriteTime::MIN);
            options.paxos_settled_before = options.paxos_settled_before.min(settled);
            if tablet.replicas.len() > 1 {
                options.repaired_before = options.repaired_before.min(times.repaired_before(table));
            } else {
                (options.is_replicated, options.gc_grace_s) = (false, grace_s);
            }
        }
        options.is_replicated |= is_any_replicated;
        options
    }

    /// Up to four ranges of the tokens from 0 to 39, in three spaces.
    fn random_places(rng: &mut SeededRng) -> Arc<[SpaceAssignment]> {
        let places = (0..4_i64).filter_map(|index| {
            let place = SpaceAssignment {
                first: Token(10 * index + rng.below(2).cast_signed() * 3),
                last: Token(10 * index + 9),
                space: [Space(1), Space(2), Space(3)][rng.index(3)],
                is_pending: rng.one_in(5),
            };
            (!rng.one_in(5)).then_some(place)
        });
        places.collect()
    }

    #[test]
    fn the_options_that_storage_is_told_are_those_of_all_tablets() {
        let (mut rng, mut placed) = (SeededRng::new(1), placed(1));
        let mut facts = SpaceFacts::new(&placed, HOST, InjectedBugs::NONE);
        let mut told = BTreeMap::new();
        for _ in 0..2_000 {
            let [put, removed, time] = [0; 3].map(|_| rng.below(40).cast_signed());
            let times = RepairTimes {
                repaired: (!rng.one_in(9)).then_some(Seconds(time)),
                held_repair: None,
                paxos_settled_before: (!rng.one_in(9)).then_some(WriteTime(time)),
            };
            let hosts = [0..3, 0..3, 0..1, 1..3][rng.index(4)].clone();
            let row = (tablet(Token(put), hosts), times);
            match rng.below(8) {
                0 => placed.places = random_places(&mut rng),
                1 | 2 => placed.map = placed.map.clone().with_ballot_floor(WriteTime(time)),
                3 => placed.held_since = Seconds(time - 3_600),
                _ => placed.map = placed.map.with_rows(&[Token(removed)], [row]).unwrap(),
            }
            told.extend(facts.update(&placed).options);
            facts.assert_current();
            for place in placed.places.iter().filter(|place| !place.is_pending) {
                assert_eq!(told[&place.space], expected(&placed, place.space));
            }
        }
    }

    #[test]
    fn a_followed_table_keeps_its_tombstones_for_the_late_writes_of_the_source() {
        let mut placed = placed(1);
        let mut facts = SpaceFacts::new(&placed, HOST, InjectedBugs::NONE);
        for (state, whole_s, grace_s) in [
            (StandbyState::Copying, 60, 864_000),
            (StandbyState::Following, 0, 864_000),
            (StandbyState::Following, 900_000, 900_000),
            (StandbyState::Promoted, 60, 0),
        ] {
            Arc::make_mut(&mut placed.table).options.gc_grace_seconds = whole_s;
            Arc::make_mut(&mut placed.table).dependents.standby = Some(Arc::new(Standby {
                state,
                since: WriteTime(1),
                fenced_at: WriteTime(1),
                follower: Uuid::from_u128(1),
                source: "main".to_owned(),
                source_table: Uuid::from_u128(2),
                is_read_only: true,
                whole_until: None,
                cause: None,
            }));
            assert_eq!(facts.update(&placed).options[&Space(1)].gc_grace_s, grace_s);
        }
    }

    #[test]
    fn a_departure_from_a_large_space_concerns_only_its_own_tokens() {
        let before = placed(4_096);
        let mut facts = SpaceFacts::new(&before, HOST, InjectedBugs::NONE);
        assert_eq!(facts.update(&before).defined, [Space(1)].into());
        let (first, gone) = before.map.ranges().nth(100).unwrap();
        let whole = SpaceAssignment::whole(Space(1));
        let (lower, upper) = (Token(first.0 - 1), Token(gone.last_token.0 + 1));
        let cut = [(Token::MIN, lower), (upper, Token::MAX)];
        let cut = cut.map(|(first, last)| SpaceAssignment {
            first,
            last,
            ..whole
        });
        let after = Placed {
            places: Arc::from(cut),
            ..before.clone()
        };
        let reassigned = reassigned_tokens(&before.places, &after.places);
        assert_eq!(
            Vec::from_iter(reassigned.iter()),
            [(first, gone.last_token)]
        );
        assert!(facts.update(&after).defined.is_empty());
        assert!(facts.update(&after).options.is_empty());
    }
}
