//! The tablet boundaries of each space, which say where the engine may split its key space.
//!
//! They may lag behind the cluster state, so nothing but performance may depend on them.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_types::{Space, Token};
use parking_lot::RwLock;

use crate::layout::key::{FRONT, SpaceToken, first_key};

/// The boundaries of a node, and their changes.
#[derive(Default)]
pub(crate) struct TabletBoundaries(RwLock<Arc<TabletView>>);

/// Finds the first and the last token of the tablet that has a token now.
pub type TabletLookup = Arc<dyn Fn(Token) -> Option<(Token, Token)> + Send + Sync>;

/// The spaces whose tablets are known at one moment.
#[derive(Clone, Default)]
pub(crate) struct TabletView(BTreeMap<Space, TabletLookup>);

/// The lookup in a fixed list of last tokens.
fn fixed_lookup(last_tokens: Arc<[Token]>) -> TabletLookup {
    assert!(
        last_tokens.is_sorted_by(|a, b| a < b) && last_tokens.last() == Some(&Token::MAX),
        "tablets must ascend and cover all tokens"
    );
    Arc::new(move |token: Token| {
        let index = last_tokens.partition_point(|last| *last < token);
        let first = match index.checked_sub(1) {
            Some(before) => last_tokens.get(before)?.next()?,
            None => Token::MIN,
        };
        Some((first, *last_tokens.get(index)?))
    })
}

impl TabletBoundaries {
    pub(crate) fn load(&self) -> Arc<TabletView> {
        Arc::clone(&self.0.read())
    }

    pub(crate) fn set(&self, spaces: impl IntoIterator<Item = (Space, Arc<[Token]>)>) {
        let spaces = spaces.into_iter();
        self.set_lookups(spaces.map(|(space, last_tokens)| (space, fixed_lookup(last_tokens))));
    }

    /// The map of spaces is copied only if the engine has loaded it at this moment.
    pub(crate) fn set_lookups(&self, spaces: impl IntoIterator<Item = (Space, TabletLookup)>) {
        Arc::make_mut(&mut self.0.write()).0.extend(spaces);
    }

    /// Forgets spaces that are dead.
    pub(crate) fn forget(&self, spaces: &[Space]) {
        if !spaces.is_empty() {
            let mut view = self.0.write();
            let view = Arc::make_mut(&mut view);
            spaces.iter().for_each(|space| _ = view.0.remove(space));
        }
    }
}

impl TabletView {
    /// The first and the last token of the tablet that has `token`; `None` if the space has no tablet map.
    pub(crate) fn tablet_of(&self, space: Space, token: Token) -> Option<(Token, Token)> {
        let lookup = self.0.get(&space.primary())?;
        lookup(token)
    }

    /// As [`backend::RangeHooks::split_key`]. It never separates the keys of a partition.
    pub(crate) fn split_key(&self, first: &[u8], middle: &[u8], last: &[u8]) -> Option<Vec<u8>> {
        let is_inside = |key: &Vec<u8>| first < &key[..] && &key[..] <= last;
        let [low, mid, high] = [first, middle, last].map(position_of);
        let (space, start) = (mid.space(), |space| SpaceToken::new(space, Token::MIN));
        let mut candidates = Vec::new();
        if low.space() < Space::FIRST_DYNAMIC && Space::FIRST_DYNAMIC <= high.space() {
            // Every flush writes the store's own entries, which would tie a user table to all flushes.
            candidates.push(start(Space::FIRST_DYNAMIC));
        }
        if low.space() != high.space() {
            let mut bounds = [start(space), SpaceToken::after(space)];
            if space == Space::CLEANUP {
                bounds = [start(space); 2];
            } else if mid.token() >= Token(0) {
                bounds.reverse();
            }
            candidates.extend(bounds);
        }
        if space.is_for_data() {
            candidates.extend(self.nearest_boundaries(low, mid, high));
        } else if space == Space::POSTINGS {
            // The number of an index and of its space stand where a row has its token.
            let next = mid.token().next().map(|next| SpaceToken::new(space, next));
            candidates.extend([mid].into_iter().chain(next));
        }
        let anywhere = (space >= Space::POSTINGS).then(|| middle.to_vec());
        let keys = candidates.into_iter().map(first_key).chain(anywhere);
        keys.into_iter().find(is_inside)
    }

    /// The places in the space of `middle` at which it is best split, the better one first.
    fn nearest_boundaries(
        &self,
        first: SpaceToken,
        middle: SpaceToken,
        last: SpaceToken,
    ) -> Vec<SpaceToken> {
        let (space, token) = (middle.space(), middle.token());
        let mut tokens = match self.tablet_of(space, token) {
            Some((first, last)) => Vec::from_iter([first].into_iter().chain(last.next())),
            None => Vec::from_iter(roundest_between(first.token(), last.token())),
        };
        tokens.sort_by_key(|boundary| boundary.0.abs_diff(token.0));
        let positions = tokens.into_iter();
        positions.map(|at| SpaceToken::new(space, at)).collect()
    }
}

/// The space and the token of a key, or of the first key behind a shorter bound.
pub(crate) fn position_of(key: &[u8]) -> SpaceToken {
    let mut front = [0; FRONT];
    front.iter_mut().zip(key).for_each(|(to, from)| *to = *from);
    let [a, b, c, d, token @ ..] = front;
    let space = Space(u32::from_be_bytes([a, b, c, d]));
    SpaceToken::new(space, cql_types::decode_token(token))
}

/// The token above `first` and up to `last` that is a multiple of the highest power of two.
fn roundest_between(first: Token, last: Token) -> Option<Token> {
    let bit = (first.unsigned() ^ last.unsigned()).checked_ilog2()?;
    Some(Token::from_unsigned(last.unsigned() >> bit << bit))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: Space = Space(2_000);

    fn view() -> Arc<TabletView> {
        let tablets = TabletBoundaries::default();
        tablets.set([(TABLE, Arc::from([Token(-101), Token(99), Token::MAX]))]);
        tablets.load()
    }

    fn bound(space: Space, token: i64) -> Vec<u8> {
        first_key(SpaceToken::new(space, Token(token)))
    }

    fn key(space: Space, token: i64) -> Vec<u8> {
        [bound(space, token), b"key".to_vec()].concat()
    }

    fn split(keys: [(Space, i64); 3]) -> Option<Vec<u8>> {
        let [first, middle, last] = keys.map(|(space, token)| key(space, token));
        view().split_key(&first, &middle, &last)
    }

    #[test]
    fn a_tablet_includes_both_bounds_and_a_companion_shares_it() {
        let view = view();
        for space in [TABLE, TABLE.companion()] {
            let tablet = |token| view.tablet_of(space, Token(token));
            assert_eq!(tablet(-101), Some((Token::MIN, Token(-101))));
            assert_eq!(tablet(-100), Some((Token(-100), Token(99))));
            assert_eq!(tablet(i64::MAX), Some((Token(100), Token::MAX)));
        }
        assert_eq!(view.tablet_of(Space(2_001), Token(0)), None);
    }

    #[test]
    fn spaces_are_separated_before_tablets() {
        let start = |space| Some(bound(space, i64::MIN));
        let (before, after) = (Space(1_999), Space(2_001));
        let system = split([(Space::STORE, 0), (TABLE, 0), (after, 0)]);
        assert_eq!(system, start(Space::FIRST_DYNAMIC));
        assert_eq!(split([(before, 0), (TABLE, -5), (after, 0)]), start(TABLE));
        assert_eq!(split([(before, 0), (TABLE, 5), (after, 0)]), start(after));
        assert_eq!(split([(before, 0), (TABLE, 5), (TABLE, 500)]), start(TABLE));
        let last = split([(TABLE, 0), (Space::CLEANUP, 5), (Space::CLEANUP, 9)]);
        assert_eq!(last, start(Space::CLEANUP));
    }

    #[test]
    fn a_table_is_split_at_the_nearest_tablet_boundary_or_not_at_all() {
        let split = |tokens: [i64; 3]| split(tokens.map(|token| (TABLE, token)));
        assert_eq!(split([-500, -10, 500]), Some(bound(TABLE, -100)));
        assert_eq!(split([-500, 10, 500]), Some(bound(TABLE, 100)));
        assert_eq!(split([-100, -90, 500]), Some(bound(TABLE, 100)));
        assert_eq!(split([-100, 0, 99]), None);
    }

    #[test]
    fn a_space_without_tablets_is_split_at_a_power_of_two() {
        let split = |tokens: [i64; 3]| split(tokens.map(|token| (Space(7), token)));
        assert_eq!(split([-5, 900, 1_000]), Some(bound(Space(7), 0)));
        assert_eq!(split([0, 900, 1_000]), Some(bound(Space(7), 512)));
        assert_eq!(split([3, 3, 3]), None);
    }

    #[test]
    fn postings_are_split_between_indexes_and_then_anywhere() {
        let postings = |index, term: u8| [bound(Space::POSTINGS, index), vec![0, term]].concat();
        let split = |keys: [(i64, u8); 3]| {
            let [first, middle, last] = keys.map(|(index, term)| postings(index, term));
            view().split_key(&first, &middle, &last)
        };
        let between = Some(bound(Space::POSTINGS, 2));
        assert_eq!(split([(1, 1), (2, 5), (2, 9)]), between);
        assert_eq!(split([(1, 1), (1, 5), (2, 9)]), between);
        assert_eq!(split([(1, 1), (1, 5), (1, 9)]), Some(postings(1, 5)));
        assert_eq!(split([(1, 1), (1, 1), (1, 1)]), None);
    }
}
