//! Purge rules for spaces: which are dead, and when tombstones in them may go.
//!
//! The rules are an immutable value, replaced whole; merges and compactions load them once and use them to their end.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use cql_mutation::PurgePolicy;
use cql_schema::ColumnNumber;
use cql_types::{Seconds, Space, Token, WriteTime};
use parking_lot::{Mutex, MutexGuard};

use crate::space::SpaceRange;
pub(crate) use crate::space::key_bounds;

/// A read that began this many seconds ago still sees what had not expired then.
pub(crate) const OLDEST_READ_S: u32 = 60;

/// The options of a space's table that purging depends on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SpaceOptions {
    /// Seconds for which tombstones are kept.
    pub gc_grace_s: u32,
    /// Tombstones from this second on are kept whatever their age: another replica may lack them.
    pub repaired_before: Seconds,
    /// Paxos state with only lower ballots is purged.
    pub paxos_settled_before: WriteTime,
    /// Whether repair can restore some of it from other replicas.
    pub is_replicated: bool,
    /// Whether no row is ever overwritten or deleted, as in a CDC log. An expired row then shadows
    /// nothing, and goes even while rows with lower write times are stored or still to come.
    pub is_append_only: bool,
    /// Dropped columns, each with the write time up to which its values are void.
    pub dropped: Vec<(ColumnNumber, WriteTime)>,
}

impl SpaceOptions {
    /// For a table that never dropped a column.
    #[must_use]
    pub const fn with_grace(gc_grace_s: u32) -> Self {
        Self {
            gc_grace_s,
            repaired_before: Seconds(i64::MAX),
            paxos_settled_before: WriteTime::MIN,
            is_replicated: false,
            is_append_only: false,
            dropped: Vec::new(),
        }
    }
}

/// Rules for all spaces at one moment.
#[derive(Clone, Debug, Default)]
pub(crate) struct SpaceRules {
    /// The marks, as they are stored.
    dead: BTreeMap<Space, Vec<(Token, Token)>>,
    /// The same tokens as disjoint ranges, ascending: flushes and compactions ask for every key.
    dead_tokens: BTreeMap<Space, Vec<(Token, Token)>>,
    grace: BTreeMap<Space, Grace>,
    dropped: BTreeMap<Space, Vec<(ColumnNumber, WriteTime)>>,
    replicated: BTreeSet<Space>,
    /// The second of each [`TombstoneHold`].
    holds: Vec<(Space, Seconds)>,
    /// The second at which this run of the process began.
    began: Seconds,
}

/// For how long the tombstones of a space are kept.
#[derive(Clone, Copy, Debug)]
struct Grace {
    now_s: u32,
    /// The shortest that it was in this run of the process.
    shortest_s: u32,
    repaired_before: Seconds,
    paxos_settled_before: WriteTime,
    is_append_only: bool,
}

/// Tables that every node has are nobody else's business: their tombstones may go as soon as nothing older can come.
const OF_LOCAL_TABLES: Grace = Grace {
    now_s: 0,
    shortest_s: 0,
    repaired_before: Seconds(i64::MAX),
    paxos_settled_before: WriteTime::MIN,
    is_append_only: false,
};

/// By so much the clock of another node, which stamped a deletion, may be ahead.
const SKEW_S: u32 = 60;

impl SpaceRules {
    pub(crate) fn is_dead(&self, space: Space, token: Token) -> bool {
        self.dead_tokens.get(&space).is_some_and(|ranges| {
            let index = ranges.partition_point(|(_, last)| *last < token);
            ranges.get(index).is_some_and(|(first, _)| *first <= token)
        })
    }

    /// Whether a space is dead as a whole.
    pub(crate) fn is_dropped(&self, space: Space) -> bool {
        self.dead
            .get(&space)
            .is_some_and(|ranges| ranges.contains(&(Token::MIN, Token::MAX)))
    }

    pub(crate) fn dead_ranges(&self) -> impl Iterator<Item = SpaceRange> {
        self.dead.iter().flat_map(|(space, ranges)| {
            ranges.iter().map(|(first, last)| SpaceRange {
                space: *space,
                first: *first,
                last: *last,
            })
        })
    }

    pub(crate) fn dropped_columns(&self, space: Space) -> &[(ColumnNumber, WriteTime)] {
        self.dropped.get(&space).map_or(&[], Vec::as_slice)
    }

    /// Whether a space is known to be that of a user table which no other node has.
    pub(crate) fn is_sole_replica(&self, space: Space) -> bool {
        let space = space.primary();
        space >= Space::FIRST_DYNAMIC
            && self.grace.contains_key(&space)
            && !self.replicated.contains(&space)
    }

    pub(crate) fn is_append_only(&self, space: Space) -> bool {
        self.grace(space).is_some_and(|grace| grace.is_append_only)
    }

    fn grace(&self, space: Space) -> Option<Grace> {
        let space = space.primary();
        let is_local = space < Space::FIRST_DYNAMIC;
        let known = self.grace.get(&space).copied();
        known.or_else(|| is_local.then_some(OF_LOCAL_TABLES))
    }

    pub(crate) fn gc_grace_s(&self, space: Space) -> Option<u32> {
        self.grace(space).map(|grace| grace.now_s)
    }

    /// Whether a deletion cannot have been purged by anybody until second `now`. Nobody knows what grace its table had
    /// in earlier runs of the process, so an older one may always have been.
    pub(crate) fn is_unpurgeable(&self, space: Space, deleted_at: Seconds, now: Seconds) -> bool {
        self.grace(space).is_some_and(|grace| {
            deleted_at > self.began.after(SKEW_S) && deleted_at > now.before(grace.shortest_s)
        })
    }

    fn gc_before(&self, space: Space, now: Seconds) -> Seconds {
        self.grace(space).map_or(Seconds::MIN, |grace| {
            let by_age = match grace.now_s {
                // Nobody else needs to see the tombstone, not even within its own second.
                0 => now.after(1),
                grace_s => now.before(grace_s),
            };
            by_age.min(grace.repaired_before)
        })
    }

    /// The ballot below which the rows of a space are purged, if it has Paxos state.
    pub(crate) fn paxos_settled_before(&self, space: Space) -> Option<WriteTime> {
        (space != space.primary())
            .then(|| self.grace(space))?
            .map(|grace| grace.paxos_settled_before)
    }

    /// What may be purged in a space at second `now`, with this purge watermark. Nothing, if nobody said what its table wants.
    pub(crate) fn policy(&self, space: Space, now: Seconds, watermark: WriteTime) -> PurgePolicy {
        let holds = self.holds.iter().filter(|(held, _)| *held == space);
        let gc_before = holds
            .map(|(_, from)| *from)
            .fold(self.gc_before(space, now), Ord::min);
        PurgePolicy {
            gc_before,
            floor: if self.is_append_only(space) {
                WriteTime::MAX
            } else {
                watermark
            },
            now: now.before(OLDEST_READ_S),
        }
    }

    /// What may be purged in each of these spaces whose table is known; nothing if there is none.
    pub(crate) fn strictest_policy(
        &self,
        spaces: &RangeInclusive<Space>,
        now: Seconds,
        watermark: WriteTime,
    ) -> PurgePolicy {
        let (first, last) = (*spaces.start(), *spaces.end());
        // A range may end among the companions, which have the grace of their tables.
        let primaries = self.grace.range(first..).map(|(space, _)| *space);
        let owners = self.grace.range(
            if first == first.primary() {
                Space::STORE
            } else {
                first.primary()
            }..,
        );
        let companions = owners.map(|(space, _)| space.companion());
        let is_inside = |space: &Space| *space <= last;
        let known = primaries
            .take_while(is_inside)
            .chain(companions.take_while(is_inside));
        let policies = known.map(|space| self.policy(space, now, watermark));
        policies
            .min_by_key(|policy| (policy.gc_before, policy.floor))
            .unwrap_or(PurgePolicy::NOTHING)
    }
}

/// The keys that an engine has lost.
pub(crate) type LostRanges = Arc<[Range<Vec<u8>>]>;

/// The rules of a node, and their changes.
#[derive(Debug)]
pub(crate) struct PurgeRules {
    rules: Mutex<Arc<SpaceRules>>,
    /// It is raised whenever the engine gets or ceases to have losses, and so is odd while it has any.
    loss_epoch: AtomicU64,
    /// What the last check has found. The lock is held during a check.
    lost: Mutex<LostRanges>,
}

impl PurgeRules {
    /// Nothing is known of any space; this run of the process began at a second.
    pub(crate) fn new(began: Seconds) -> Self {
        let rules = SpaceRules {
            began,
            ..SpaceRules::default()
        };
        Self {
            rules: Mutex::new(Arc::new(rules)),
            loss_epoch: AtomicU64::new(0),
            lost: Mutex::default(),
        }
    }

    /// The ranges that the engine has lost now.
    pub(crate) fn check_losses(&self, engine: &dyn backend::Engine) -> Vec<Range<Vec<u8>>> {
        let mut known = self.lost.lock();
        let lost = engine.damage().lost;
        *known = lost.as_slice().into();
        if lost.is_empty() == self.has_losses() {
            self.loss_epoch.fetch_add(1, Ordering::SeqCst);
        }
        lost
    }

    /// The result of the last [`Self::check_losses`].
    pub(crate) fn known_losses(&self) -> LostRanges {
        Arc::clone(&self.lost.lock())
    }

    /// Whether the last [`Self::check_losses`] has found some. Cheap enough for every read.
    #[inline]
    pub(crate) fn has_losses(&self) -> bool {
        self.loss_epoch.load(Ordering::SeqCst) % 2 == 1
    }

    /// The result of `read`, if no check has found a loss from before its start until after its end.
    #[inline]
    pub(crate) fn without_losses<T>(&self, read: impl FnOnce() -> T) -> Option<T> {
        let epoch = self.loss_epoch.load(Ordering::SeqCst);
        let result = epoch.is_multiple_of(2).then(read)?;
        (self.loss_epoch.load(Ordering::SeqCst) == epoch).then_some(result)
    }

    pub(crate) fn rules(&self) -> Arc<SpaceRules> {
        Arc::clone(&self.lock())
    }

    /// Says what the tables of some spaces want.
    pub(crate) fn set_options(&self, options: impl IntoIterator<Item = (Space, SpaceOptions)>) {
        let mut rules = self.lock();
        let rules = Arc::make_mut(&mut *rules);
        for (
            space,
            SpaceOptions {
                gc_grace_s,
                dropped,
                repaired_before,
                is_replicated,
                is_append_only,
                paxos_settled_before,
            },
        ) in options
        {
            let before = rules
                .grace
                .get(&space)
                .map_or(u32::MAX, |grace| grace.shortest_s);
            let grace = Grace {
                now_s: gc_grace_s,
                shortest_s: gc_grace_s.min(before),
                repaired_before,
                paxos_settled_before,
                is_append_only,
            };
            rules.grace.insert(space, grace);
            if is_replicated {
                rules.replicated.insert(space);
            } else {
                rules.replicated.remove(&space);
            }
            if !dropped.is_empty() {
                rules.dropped.insert(space, dropped);
            }
        }
    }

    pub(crate) fn hold(self: &Arc<Self>, space: Space, now: Seconds) -> TombstoneHold {
        let mut rules = self.lock();
        let entry = (space, rules.gc_before(space, now).min(now.before(SKEW_S)));
        Arc::make_mut(&mut *rules).holds.push(entry);
        TombstoneHold {
            rules: Arc::clone(self),
            entry,
        }
    }

    pub(crate) fn mark_dead(&self, range: SpaceRange) {
        let mut rules = self.lock();
        let rules = Arc::make_mut(&mut *rules);
        let (mut first, mut last) = (range.first, range.last);
        let marks = rules.dead.entry(range.space).or_default();
        if !marks.contains(&(first, last)) {
            marks.push((first, last));
        }
        let ranges = rules.dead_tokens.entry(range.space).or_default();
        let overlapping = ranges.partition_point(|(_, end)| *end < first)
            ..ranges.partition_point(|(start, _)| *start <= last);
        let index = overlapping.start;
        for (start, end) in ranges.drain(overlapping) {
            (first, last) = (first.min(start), last.max(end));
        }
        ranges.insert(index, (first, last));
    }

    /// Forgets whole spaces: nothing is left of them.
    pub(crate) fn forget_dead(&self, spaces: &BTreeSet<Space>) {
        let mut rules = self.lock();
        let rules = Arc::make_mut(&mut *rules);
        for space in spaces {
            rules.dead.remove(space);
            rules.dead_tokens.remove(space);
            rules.grace.remove(space);
            rules.replicated.remove(space);
            rules.dropped.remove(space);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Arc<SpaceRules>> {
        self.rules.lock()
    }
}

/// Until it is dropped, no further tombstone of a space becomes purgeable. Those that already are still go, so repairs that
/// follow each other do not stop purging.
#[derive(Debug)]
pub struct TombstoneHold {
    rules: Arc<PurgeRules>,
    entry: (Space, Seconds),
}

impl Drop for TombstoneHold {
    fn drop(&mut self) {
        let mut rules = self.rules.lock();
        let holds = &mut Arc::make_mut(&mut *rules).holds;
        if let Some(index) = holds.iter().position(|entry| *entry == self.entry) {
            holds.swap_remove(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_die_and_are_forgotten() {
        let spaces = PurgeRules::new(Seconds(0));
        let part = SpaceRange {
            space: Space(7),
            first: Token(-5),
            last: Token(5),
        };
        spaces.mark_dead(part);
        let before = spaces.rules();
        assert!(before.is_dead(Space(7), Token(5)) && !before.is_dead(Space(7), Token(6)));
        assert!(!before.is_dead(Space(8), Token(0)));
        spaces.forget_dead(&BTreeSet::from([Space(7)]));
        assert!(!spaces.rules().is_dead(Space(7), Token(5)));
        assert!(before.is_dead(Space(7), Token(5)));
    }

    #[test]
    fn nothing_is_purged_from_a_space_nobody_described() {
        let spaces = PurgeRules::new(Seconds(0));
        spaces.set_options([(Space(1_024), SpaceOptions::with_grace(10))]);
        let rules = spaces.rules();
        assert_eq!(
            rules
                .policy(Space(1_025), Seconds(100), WriteTime::MAX)
                .gc_before,
            Seconds::MIN
        );
        assert_eq!(
            rules
                .policy(Space(1_024), Seconds(100), WriteTime(5))
                .gc_before,
            Seconds(90)
        );
        assert!(
            !rules
                .policy(Space(1_024), Seconds(100), WriteTime(5))
                .can_purge(WriteTime(5), Seconds(0))
        );
    }

    #[test]
    fn reads_are_guarded_only_while_there_are_losses() {
        use backend::Factory as _;
        let disk = backend_memory::MemoryDisk::new();
        let (options, hooks) = (backend::OpenOptions::new("/engine"), backend::KeepAll);
        let factory = backend_memory::MemoryFactory::new(disk.clone());
        let engine = factory.open(&options, Arc::new(hooks)).unwrap();
        let (spaces, keys) = (PurgeRules::new(Seconds(0)), vec![1]..vec![2]);
        let during_loss = spaces.without_losses(|| {
            disk.lose("/engine".as_ref(), keys.clone());
            spaces.check_losses(&*engine);
            assert_eq!(spaces.without_losses(|| ()), None);
            engine.mark_restored(&keys, &keys).unwrap();
            spaces.check_losses(&*engine);
        });
        assert_eq!(
            (during_loss, spaces.without_losses(|| ())),
            (None, Some(()))
        );
    }

    #[test]
    fn tombstones_of_local_tables_have_no_grace() {
        let rules = PurgeRules::new(Seconds(0)).rules();
        assert_eq!(rules.gc_grace_s(Space(20)), Some(0));
        assert!(
            rules
                .policy(Space(20), Seconds(100), WriteTime::MAX)
                .can_purge(WriteTime(5), Seconds(100))
        );
    }

    #[test]
    fn a_deletion_stands_while_no_grace_of_this_run_has_passed() {
        let grace = |gc_grace_s| [(Space(1024), SpaceOptions::with_grace(gc_grace_s))];
        let spaces = PurgeRules::new(Seconds(1_000));
        let stands = |deleted_at, now| spaces.rules().is_unpurgeable(Space(1024), deleted_at, now);
        assert!(
            !stands(Seconds(2_000), Seconds(2_001)),
            "nobody knows the table"
        );
        spaces.set_options(grace(500));
        assert!(stands(Seconds(2_000), Seconds(2_499)) && !stands(Seconds(2_000), Seconds(2_500)));
        assert!(
            !stands(Seconds(1_050), Seconds(1_060)),
            "an earlier run may have purged it"
        );
        spaces.set_options(grace(100));
        spaces.set_options(grace(10_000));
        assert!(stands(Seconds(2_000), Seconds(2_099)) && !stands(Seconds(2_000), Seconds(2_100)));
    }
}
