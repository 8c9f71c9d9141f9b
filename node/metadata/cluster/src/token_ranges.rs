//! Sets of tokens, for work that must not depend on how tablets are divided.

use std::collections::BTreeMap;

use cql_types::Token;

/// Disjoint ranges of tokens, both ends included; neighbours are joined.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TokenRanges(BTreeMap<Token, Token>);

impl TokenRanges {
    /// Adds the tokens from `first` to `last`, if there are any.
    pub fn add(&mut self, mut first: Token, mut last: Token) {
        if first > last {
            return;
        }
        let behind = |token: Token| token.next().unwrap_or(token);
        while let Some((&start, &end)) = self
            .0
            .range(..=behind(last))
            .next_back()
            .filter(|(_, end)| behind(**end) >= first)
        {
            self.0.remove(&start);
            (first, last) = (first.min(start), last.max(end));
        }
        self.0.insert(first, last);
    }

    /// The first and last token of each range, ascending.
    pub fn iter(&self) -> impl Iterator<Item = (Token, Token)> {
        self.0.iter().map(|(first, last)| (*first, *last))
    }

    /// The first range of tokens from `first` to `last` that it lacks.
    #[must_use]
    pub fn first_gap(&self, first: Token, last: Token) -> Option<(Token, Token)> {
        let start = match self.0.range(..=first).next_back() {
            Some((_, end)) if *end >= first => end.next()?,
            Some(_) | None => first,
        };
        let next = self.0.range(start..).next();
        (start <= last).then(|| {
            (
                start,
                next.map_or(last, |(next, _)| last.min(Token(next.0 - 1))),
            )
        })
    }

    /// The tokens that both have.
    #[must_use]
    pub fn intersection(&self, other: &Self) -> Self {
        let overlaps = self.iter().flat_map(|(first, last)| {
            let others = other
                .0
                .range(..=last)
                .rev()
                .take_while(move |(_, end)| **end >= first);
            others.map(move |(start, end)| (first.max(*start), last.min(*end)))
        });
        overlaps.collect()
    }

    /// The tokens that it has and `other` lacks.
    #[must_use]
    pub fn difference(&self, other: &Self) -> Self {
        let gaps = self.iter().flat_map(|(first, last)| {
            let next = move |(_, end): &(Token, Token)| other.first_gap(end.next()?, last);
            std::iter::successors(other.first_gap(first, last), next)
        });
        gaps.collect()
    }
}

impl FromIterator<(Token, Token)> for TokenRanges {
    fn from_iter<I: IntoIterator<Item = (Token, Token)>>(ranges: I) -> Self {
        let mut all = Self::default();
        ranges
            .into_iter()
            .for_each(|(first, last)| all.add(first, last));
        all
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use node_env::{Rng as _, SeededRng};

    use super::*;

    fn tokens(ranges: impl IntoIterator<Item = (Token, Token)>) -> BTreeSet<i64> {
        ranges
            .into_iter()
            .flat_map(|(first, last)| first.0..=last.0)
            .collect()
    }

    /// Stored ranges may be anything, so some of these overlap or are empty.
    #[test]
    fn ranges_behave_as_sets_of_tokens_at_both_ends_of_the_ring() {
        let mut rng = SeededRng::new(1);
        for base in [i64::MIN, i64::MAX - 15].repeat(500) {
            let mut range = || {
                [0; 2]
                    .map(|_| Token(base + rng.below(16).cast_signed()))
                    .into()
            };
            let [a, b]: [[(Token, Token); 4]; 2] =
                [[0; 4]; 2].map(|ranges| ranges.map(|_| range()));
            let [one, other] = [a, b].map(TokenRanges::from_iter);
            assert_eq!(tokens(one.iter()), tokens(a));
            assert_eq!(
                tokens(one.intersection(&other).iter()),
                &tokens(a) & &tokens(b)
            );
            assert_eq!(
                tokens(one.difference(&other).iter()),
                &tokens(a) - &tokens(b)
            );
            let (first, last) = range();
            let lacks = |token: &i64| !tokens(a).contains(token);
            let gap = (first.0..=last.0)
                .skip_while(|token| !lacks(token))
                .take_while(lacks);
            assert_eq!(tokens(one.first_gap(first, last)), gap.collect());
        }
    }
}
