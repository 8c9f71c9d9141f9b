//! Repair marks: for each token range, the last repair of all its replicas, and what of this node's
//! data it has covered. `docs/internals/repair.md` explains how a repair builds on them.
//!
//! They are stored in the engine, so every copy of the data has the marks that are true of it. A
//! mark that is missing or outdated only costs a full repair, so new ones are saved late and together.

use std::collections::BTreeMap;
use std::ops::{Bound, Range};

use backend::Engine;
use cql_types::{Seconds, Space, Token};
use parking_lot::RwLock;

use crate::error::StorageError;
use crate::layout::key::SpaceToken;
use crate::layout::long_keys::Reader;
use crate::layout::metadata_keys::repair_marks_prefix;
use crate::space::{SpaceRange, key_bounds};

/// Operators know these lines by this name.
const LOGGER: &str = "node_storage::repair_marks";

/// The format byte of the marks of a space.
const FORMAT: u8 = 74;

/// What a repair of all replicas has established about some tokens of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RepairMark {
    /// The session of that repair.
    pub session: u64,
    /// The session has compared all that the engine had ingested before this sequence number.
    pub sequence: u64,
    /// When the last full repair began.
    pub full_repair: Seconds,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct MarkedTokens {
    first: Token,
    last: Token,
    mark: RepairMark,
}

/// The marks of a node.
#[derive(Default)]
pub(crate) struct RepairMarks {
    state: RwLock<State>,
    /// It is held from taking the unsaved marks until they are durable, so that no older ones follow.
    pub(crate) saving: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    /// The tokens of each space ascend and are disjoint.
    spaces: BTreeMap<Space, Vec<MarkedTokens>>,
    /// The spaces whose stored marks differ, each with the number of its last change.
    unsaved: BTreeMap<Space, u64>,
    changes: u64,
}

/// The entries that bring the engine up to date.
pub(crate) struct Unsaved {
    /// A value, or nothing to delete the entry.
    pub(crate) entries: BTreeMap<Vec<u8>, Option<Vec<u8>>>,
    /// The number of the last change that they include.
    pub(crate) change: u64,
}

/// The positions of the marks that have some of the tokens `first..=last`.
fn positions(marks: &[MarkedTokens], first: Token, last: Token) -> Range<usize> {
    let from = marks.partition_point(|one| one.last < first);
    from..marks.partition_point(|one| one.first <= last).max(from)
}

impl State {
    fn overlapping(&self, range: SpaceRange) -> &[MarkedTokens] {
        let marks = self.spaces.get(&range.space).map_or(&[][..], Vec::as_slice);
        let found = marks.get(positions(marks, range.first, range.last));
        found.unwrap_or_default()
    }

    /// Replaces or removes the marks of a range. Those that reach beyond it keep their other tokens.
    fn set(&mut self, range: SpaceRange, mark: Option<RepairMark>) {
        let SpaceRange { space, first, last } = range;
        let old = self.overlapping(range);
        if old.is_empty() && mark.is_none() {
            return;
        }
        let below = old.first().filter(|one| one.first < first);
        let below = below.map(|one| MarkedTokens {
            last: Token(first.0 - 1),
            ..*one
        });
        let above = old.last().filter(|one| one.last > last);
        let above = above.map(|one| MarkedTokens {
            first: Token(last.0 + 1),
            ..*one
        });
        let new = mark.map(|mark| MarkedTokens { first, last, mark });
        let marks = self.spaces.entry(space).or_default();
        let replaced = positions(marks, first, last);
        marks.splice(replaced, [below, new, above].into_iter().flatten());
        if marks.is_empty() {
            self.spaces.remove(&space);
        }
        self.changes += 1;
        self.unsaved.insert(space, self.changes);
    }
}

impl RepairMarks {
    /// Reads the stored marks, and forgets those of `dead` and of lost ranges. Blocks.
    pub(crate) fn load(&self, engine: &dyn Engine, dead: &[SpaceRange]) {
        if let Err(error) = self.read(&Reader::new(engine)) {
            tracing::warn!(target: LOGGER, %error, "failed to read the marks of earlier repairs; the next repairs are full ones");
        }
        self.forget(dead);
        self.forget_lost(&engine.damage().lost);
    }

    fn read(&self, reader: &Reader) -> Result<(), StorageError> {
        let Range { start, end } = Self::keys();
        let mut scan = reader.scan(start.clone(), end, backend::Direction::Forward)?;
        while let Some((key, value)) = scan.next()? {
            let number = key.strip_prefix(&start[..]);
            let number = number.and_then(|rest| <[u8; 4]>::try_from(rest).ok());
            let (number, marks) = number
                .zip(decode(&value))
                .ok_or(StorageError::corrupt("the repair marks of a space"))?;
            let space = Space(u32::from_be_bytes(number));
            self.state.write().spaces.insert(space, marks);
        }
        Ok(())
    }

    /// The keys that hold marks. They reach to the end of the metadata.
    pub(crate) fn keys() -> Range<Vec<u8>> {
        repair_marks_prefix()..(Space::STORE.0 + 1).to_be_bytes().to_vec()
    }

    /// The mark that all tokens of a range have.
    pub(crate) fn get(&self, range: SpaceRange) -> Option<RepairMark> {
        let state = self.state.read();
        let marks = state.overlapping(range);
        let (first, last) = marks.first().zip(marks.last())?;
        let mut pairs = marks.iter().zip(marks.iter().skip(1));
        let is_one = pairs.all(|(a, b)| a.mark == b.mark && a.last.next() == Some(b.first));
        (is_one && first.first <= range.first && range.last <= last.last).then_some(first.mark)
    }

    /// The oldest of the full repairs on which the marks in a range build.
    pub(crate) fn oldest_full_repair(&self, range: SpaceRange) -> Option<Seconds> {
        let state = self.state.read();
        let marks = state.overlapping(range).iter();
        marks.map(|one| one.mark.full_repair).min()
    }

    /// The lowest sequence number above `above` among the marks from one position to another.
    pub(crate) fn next_sequence(
        &self,
        first: SpaceToken,
        last: Option<SpaceToken>,
        above: u64,
    ) -> Option<u64> {
        let state = self.state.read();
        let from_first = (Bound::Included(first.space()), Bound::Unbounded);
        let spaces = state.spaces.range(from_first).map(|(space, _)| *space);
        let spaces = spaces.take_while(|space| last.is_none_or(|last| *space <= last.space()));
        let token_in = |space: Space, bound: Option<SpaceToken>| {
            let bound = bound.filter(|bound| bound.space() == space);
            bound.map(SpaceToken::token)
        };
        let marks = spaces.flat_map(|space| {
            state.overlapping(SpaceRange {
                space,
                first: token_in(space, Some(first)).unwrap_or(Token::MIN),
                last: token_in(space, last).unwrap_or(Token::MAX),
            })
        });
        let sequences = marks.map(|one| one.mark.sequence);
        sequences.filter(|sequence| *sequence > above).min()
    }

    pub(crate) fn set(&self, range: SpaceRange, mark: RepairMark) {
        self.state.write().set(range, Some(mark));
    }

    pub(crate) fn forget(&self, ranges: &[SpaceRange]) {
        let mut state = self.state.write();
        ranges.iter().for_each(|range| state.set(*range, None));
    }

    /// Forgets each mark that has some of these keys. The node no longer has all that it stands for.
    pub(crate) fn forget_lost(&self, losses: &[Range<Vec<u8>>]) {
        if losses.is_empty() {
            return;
        }
        let mut touched = Vec::new();
        for (&space, marks) in &self.state.read().spaces {
            for &MarkedTokens { first, last, .. } in marks {
                let range = SpaceRange { space, first, last };
                let (start, end) = key_bounds(range);
                if losses
                    .iter()
                    .any(|lost| lost.start < end && start < lost.end)
                {
                    touched.push(range);
                }
            }
        }
        self.forget(&touched);
    }

    /// Has all marks written again, after their entries were lost.
    pub(crate) fn unsave_all(&self) {
        let state = &mut *self.state.write();
        state.changes += 1;
        let change = state.changes;
        let spaces = state.spaces.keys().map(|space| (*space, change));
        state.unsaved.extend(spaces);
    }

    pub(crate) fn has_unsaved(&self) -> bool {
        !self.state.read().unsaved.is_empty()
    }

    pub(crate) fn unsaved(&self) -> Unsaved {
        let (state, prefix) = (self.state.read(), repair_marks_prefix());
        let entries = state.unsaved.keys().map(|space| {
            let key = [&prefix[..], &space.0.to_be_bytes()[..]].concat();
            (key, state.spaces.get(space).map(|marks| encode(marks)))
        });
        Unsaved {
            entries: entries.collect(),
            change: state.changes,
        }
    }

    /// Notes that the changes up to one are durable.
    pub(crate) fn saved(&self, change: u64) {
        self.state.write().unsaved.retain(|_, last| *last > change);
    }
}

fn encode(marks: &[MarkedTokens]) -> Vec<u8> {
    let mut out = vec![FORMAT];
    for MarkedTokens { first, last, mark } in marks {
        out.extend_from_slice(&first.0.to_le_bytes());
        out.extend_from_slice(&last.0.to_le_bytes());
        out.extend_from_slice(&mark.session.to_le_bytes());
        out.extend_from_slice(&mark.sequence.to_le_bytes());
        out.extend_from_slice(&mark.full_repair.0.to_le_bytes());
    }
    out
}

fn decode(value: &[u8]) -> Option<Vec<MarkedTokens>> {
    let (numbers, odd_bytes) = value.strip_prefix(&[FORMAT])?.as_chunks::<8>();
    let (records, odd_numbers) = numbers.as_chunks::<5>();
    let mut marks: Vec<MarkedTokens> = Vec::new();
    for &[first, last, session, sequence, full_repair] in records {
        let [first, last] = [first, last].map(|bytes| Token(i64::from_le_bytes(bytes)));
        if first > last || marks.last().is_some_and(|before| before.last >= first) {
            return None;
        }
        let mark = RepairMark {
            session: u64::from_le_bytes(session),
            sequence: u64::from_le_bytes(sequence),
            full_repair: Seconds(i64::from_le_bytes(full_repair)),
        };
        marks.push(MarkedTokens { first, last, mark });
    }
    (odd_bytes.is_empty() && odd_numbers.is_empty()).then_some(marks)
}

/// Reads any bytes as the repair marks of a space, for the fuzzer.
///
/// # Panics
/// They do not survive another encoding.
#[doc(hidden)]
pub fn fuzz_repair_marks(bytes: &[u8]) {
    let value = [&[FORMAT][..], bytes].concat();
    if let Some(marks) = decode(&value) {
        assert_eq!(encode(&marks), value);
    }
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    const SPACE: Space = Space(1_024);
    const TOKENS: usize = 12;

    fn range(first: usize, last: usize) -> SpaceRange {
        let [first, last] = [first, last].map(|at| Token(i64::try_from(at).unwrap()));
        SpaceRange {
            space: SPACE,
            first,
            last,
        }
    }

    fn mark(number: u64) -> RepairMark {
        RepairMark {
            session: number,
            sequence: number,
            full_repair: Seconds(7),
        }
    }

    #[test]
    fn marks_agree_with_a_model_and_survive_their_encoding() {
        let (mut rng, marks) = (SeededRng::new(1), RepairMarks::default());
        let mut model = [None; TOKENS];
        for _ in 0..500 {
            let mut tokens = || {
                let (a, b) = (rng.index(TOKENS), rng.index(TOKENS));
                (a.min(b), a.max(b))
            };
            let ((first, last), (from, to)) = (tokens(), tokens());
            let new = Some(rng.below(4)).filter(|number| *number > 0).map(mark);
            match new {
                Some(new) => marks.set(range(first, last), new),
                None => marks.forget(&[range(first, last)]),
            }
            model[first..=last].fill(new);

            let asked = &model[from..=to];
            let shared = asked[0].filter(|_| asked.iter().all(|one| *one == asked[0]));
            assert_eq!(marks.get(range(from, to)), shared);
            let sequences = asked.iter().flatten().map(|one| one.sequence);
            let [low, high] = [range(from, to).first, range(from, to).last]
                .map(|token| SpaceToken::new(SPACE, token));
            assert_eq!(
                marks.next_sequence(low, Some(high), 1),
                sequences.filter(|sequence| *sequence > 1).min()
            );

            for value in marks.unsaved().entries.into_values().flatten() {
                let decoded = decode(&value);
                assert_eq!(decoded.as_ref(), marks.state.read().spaces.get(&SPACE));
                let (mut damaged, at) = (value[1..].to_vec(), rng.index(value.len() - 1));
                rng.fill(&mut damaged[at..=at]);
                fuzz_repair_marks(&damaged);
                assert_eq!(decode(&value[..value.len() - 1]), None);
            }
        }
    }

    #[test]
    fn a_change_during_a_save_stays_unsaved() {
        let marks = RepairMarks::default();
        marks.set(range(0, 5), mark(1));
        let unsaved = marks.unsaved();
        marks.forget(&[range(0, 5)]);
        marks.saved(unsaved.change);
        let unsaved = marks.unsaved();
        assert_eq!(Vec::from_iter(unsaved.entries.into_values()), [None]);
        marks.saved(unsaved.change);
        assert!(!marks.has_unsaved());
    }

    #[test]
    fn a_loss_ends_only_the_marks_that_it_touches() {
        let marks = RepairMarks::default();
        marks.set(range(0, 5), mark(1));
        marks.set(range(6, 9), mark(2));
        let (start, end) = key_bounds(range(5, 5));
        marks.forget_lost(std::slice::from_ref(&(start..end)));
        assert_eq!(marks.get(range(0, 0)), None);
        assert_eq!(marks.get(range(6, 9)), Some(mark(2)));
    }
}
