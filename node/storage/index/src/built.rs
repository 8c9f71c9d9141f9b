//! The entries ahead of a mark that have their postings already, because slices run side by side.
//!
//! Only memory knows them. After a restart they are built again, which changes nothing, since
//! merges keep the postings ahead of the mark up to date too.

use std::ops::Range;

use cql_types::{Space, Token};
use node_layout::key::{SpaceToken, first_key};

/// Ranges of the keys of one space. They ascend, and none touches another.
#[derive(Clone, Debug, Default)]
pub struct BuiltKeys(Vec<Range<Vec<u8>>>);

impl BuiltKeys {
    /// Adds keys, which may overlap those that it has.
    pub fn add(&mut self, mut keys: Range<Vec<u8>>) {
        if keys.is_empty() {
            return;
        }
        let touches =
            |other: &mut Range<Vec<u8>>| other.end >= keys.start && other.start <= keys.end;
        let touched = Vec::from_iter(self.0.extract_if(.., touches));
        for other in touched {
            keys = keys.start.min(other.start)..keys.end.max(other.end);
        }
        let at = self.0.partition_point(|other| other.start < keys.start);
        self.0.insert(at, keys);
    }

    /// Removes this key and all that follow.
    pub(crate) fn forget_from(&mut self, key: &[u8]) {
        self.0.retain(|keys| keys.start.as_slice() < key);
        if let Some(last) = self.0.last_mut().filter(|last| last.end.as_slice() > key) {
            last.end = key.to_vec();
        }
    }

    /// The first keys of the space that it lacks, from a key on.
    pub fn first_gap(&self, space: Space, from: &[u8]) -> Option<Range<Vec<u8>>> {
        let start = first_key(SpaceToken::new(space, Token::MIN)).max(from.to_vec());
        let mut gap = start..first_key(SpaceToken::after(space));
        for keys in &self.0 {
            if keys.start > gap.start {
                gap.end.clone_from(&keys.start);
                break;
            }
            if keys.end > gap.start {
                gap.start.clone_from(&keys.end);
            }
        }
        (!gap.is_empty()).then_some(gap)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use node_env::{Rng as _, SeededRng};

    use super::*;

    #[test]
    fn the_first_gap_is_that_of_a_set_of_keys() {
        const SPACE: Space = Space(1025);
        let key = |token: u64| first_key(SpaceToken::new(SPACE, Token(token.cast_signed())));
        let mut rng = SeededRng::new(1);
        let (mut built, mut model) = (BuiltKeys::default(), BTreeSet::<u64>::new());
        for _ in 0..2_000 {
            let (at, count) = (rng.below(60), rng.below(8));
            if rng.one_in(10) {
                built.forget_from(&key(at));
                model.retain(|token| *token < at);
            } else {
                built.add(key(at)..key(at + count));
                model.extend(at..at + count);
            }
            let from = rng.below(70);
            let start = (from..100).find(|token| !model.contains(token)).unwrap();
            let end = model.range(start..).next().map(|token| key(*token));
            let end = end.unwrap_or_else(|| first_key(SpaceToken::after(SPACE)));
            assert_eq!(built.first_gap(SPACE, &key(from)), Some(key(start)..end));
        }
    }
}
