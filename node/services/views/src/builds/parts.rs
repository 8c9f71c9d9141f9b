//! The base tokens from which a node has yet to build one view, in parts that its shards claim.
//!
//! A claim lasts for one page. Only the lowest parts can be claimed, as many as the shards build at once, and a part
//! is split only while there are fewer. So the built tokens form at most as many ranges as the
//! due ones, and one more for each such page, however many tablets they span.
//!
//! A page whose rows violate a unique index becomes a part of its own, so that the index gets the values behind it.

use std::collections::BTreeMap;

use cql_types::{Token, WriteTime};
use node_cluster::{BuiltTokens, TokenRanges};
use node_coordinator::BuildCursor;
use node_env::{InjectedBugs, injected_bug};

/// The build goes on behind so many pages that violate a unique index. Each is retried every second.
const VIOLATED_PARTS_MAX: usize = 8;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Ready,
    /// It has the number of its claim.
    Claimed(u64),
    /// It waits for a retry.
    Failed,
}

struct Part {
    /// It may be inside a partition, of which the built tokens know nothing.
    cursor: BuildCursor,
    state: State,
    /// Why its last page has failed.
    error: Option<String>,
    /// The rows of that page that violate a unique index.
    violation: Option<String>,
}

/// The right to build the next page of a part.
pub(super) struct Claim {
    pub(super) cursor: BuildCursor,
    /// Set if rows of the page violate a unique index, or one is too large.
    pub(super) violation: Option<String>,
    first: Token,
    last: Token,
    number: u64,
    /// The parts of a later build number their claims anew.
    created: Option<WriteTime>,
}

/// What a node has built of one view, and what is left.
pub(super) struct Parts {
    built: BuiltTokens,
    /// The parts by their last tokens. They are disjoint, and none is empty.
    left: BTreeMap<Token, Part>,
    /// The pages that the node builds at once.
    pages: usize,
    claims: u64,
    bugs: InjectedBugs,
}

impl Parts {
    /// It has no parts until it knows the [tokens](Self::set_tokens).
    pub(super) const fn new(built: BuiltTokens, pages: usize, bugs: InjectedBugs) -> Self {
        Self {
            built,
            left: BTreeMap::new(),
            pages,
            claims: 0,
            bugs,
        }
    }

    pub(super) const fn built(&self) -> &BuiltTokens {
        &self.built
    }

    pub(super) fn is_done(&self) -> bool {
        self.left.is_empty()
    }

    /// Why the lowest part that is failing does not get on.
    pub(super) fn error(&self) -> Option<&str> {
        self.left.values().find_map(|part| part.error.as_deref())
    }

    /// The rows of the lowest part that violate a unique index, with the first token of their page.
    pub(super) fn violation(&self) -> Option<(Token, String)> {
        let of = |part: &Part| Some((part.cursor.remaining()?.0, part.violation.clone()?));
        self.left.values().find_map(of)
    }

    /// How many of the lowest parts violate a unique index, and do not hold up those behind them.
    fn violated_parts(&self) -> usize {
        let lowest = self.left.values().take(self.pages + VIOLATED_PARTS_MAX);
        let violated = lowest.filter(|part| part.violation.is_some());
        violated.count().min(VIOLATED_PARTS_MAX)
    }

    /// Follows the tokens of which this node is a complete replica, and those of them that it is to build now.
    pub(super) fn set_tokens(&mut self, stored: &TokenRanges, due: &TokenRanges) {
        // A range that has left and comes back has another replica's rows.
        self.built.own = self.built.own.intersection(stored);
        self.left.retain(|_, part| {
            let tokens = part.cursor.remaining();
            tokens.is_some_and(|(first, last)| due.first_gap(first, last).is_none())
        });
        let in_parts = self.left.values().filter_map(|one| one.cursor.remaining());
        let mut covered = TokenRanges::from_iter(self.built.own.iter().chain(in_parts));
        for (first, last) in due.iter() {
            while let Some((start, end)) = covered.first_gap(first, last) {
                covered.add(start, end);
                self.add(BuildCursor::new(start, end));
            }
        }
    }

    /// Lets the failed parts be claimed again.
    pub(super) fn retry(&mut self) {
        for part in self.left.values_mut() {
            if part.state == State::Failed {
                part.state = State::Ready;
            }
        }
    }

    pub(super) fn claim(&mut self) -> Option<Claim> {
        let claimable = self.pages + self.violated_parts();
        let mut lowest = self.left.values_mut().take(claimable);
        let part = lowest.find(|part| part.state == State::Ready)?;
        let (first, last) = part.cursor.remaining()?;
        self.claims += 1;
        part.state = State::Claimed(self.claims);
        Some(Claim {
            cursor: part.cursor.clone(),
            violation: None,
            first,
            last,
            number: self.claims,
            created: self.built.created,
        })
    }

    /// Ends a claim with the outcome of its page. Returns whether the rest of its part was split.
    pub(super) fn release(&mut self, mut claim: Claim, outcome: Result<(), String>) -> bool {
        if claim.created != self.built.created {
            return false;
        }
        let is_claimed = |part: &&mut Part| part.state == State::Claimed(claim.number);
        let Some(part) = self.left.get_mut(&claim.last).filter(is_claimed) else {
            // Some of its tokens have left meanwhile, and the others are in new parts.
            return false;
        };
        if let Err(error) = outcome {
            (part.state, part.error) = (State::Failed, Some(error));
            // Another error says nothing about the rows.
            part.violation = claim.violation.take().or_else(|| part.violation.take());
            return self.go_on_behind_violation(claim);
        }
        self.left.remove(&claim.last);
        if injected_bug!(self.bugs, ReportUnbuiltParts) {
            claim.first = Token::MIN;
        }
        let Some((next, _)) = claim.cursor.remaining() else {
            self.add_built(&claim, claim.last);
            return false;
        };
        if next > claim.first {
            self.add_built(&claim, Token(next.0 - 1));
        }
        let upper = if self.left.len() + 1 < self.pages {
            claim.cursor.split_off()
        } else {
            None
        };
        self.add(claim.cursor);
        let Some(upper) = upper else {
            return false;
        };
        self.add(upper);
        true
    }

    /// Cuts the part of a failed claim behind its page, if that violates a unique index. Returns whether it has.
    fn go_on_behind_violation(&mut self, mut claim: Claim) -> bool {
        if self.violated_parts() < VIOLATED_PARTS_MAX
            && let Some(behind) = claim.cursor.split_behind_violation()
            && let Some((_, last)) = claim.cursor.remaining()
            && let Some(mut part) = self.left.remove(&claim.last)
        {
            part.cursor = claim.cursor;
            self.left.insert(last, part);
            self.add(behind);
            return true;
        }
        false
    }

    fn add_built(&mut self, claim: &Claim, last: Token) {
        self.built.own.add(claim.first, last);
        if let Some(first) = claim.cursor.for_all_from() {
            self.built.for_all.add(first, last);
        }
    }

    fn add(&mut self, cursor: BuildCursor) {
        let Some((_, last)) = cursor.remaining() else {
            unreachable!("a part of a view build has no tokens")
        };
        let part = Part {
            cursor,
            state: State::Ready,
            error: None,
            violation: None,
        };
        let replaced = self.left.insert(last, part);
        assert!(replaced.is_none(), "two parts of a view build overlap");
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use node_env::{Rng as _, SeededRng};

    use super::*;

    /// The tokens in a page of these tests.
    const PAGE: i64 = 7;

    fn ranges(ranges: impl IntoIterator<Item = (i64, i64)>) -> TokenRanges {
        let tokens = |(first, last): (i64, i64)| (Token(first), Token(last));
        ranges.into_iter().map(tokens).collect()
    }

    fn tokens(ranges: &TokenRanges) -> BTreeSet<i64> {
        let all = ranges.iter();
        all.flat_map(|(first, last)| first.0..=last.0).collect()
    }

    fn parts_of(stored: &TokenRanges, shards: usize) -> Parts {
        let mut parts = Parts::new(BuiltTokens::default(), shards, InjectedBugs::NONE);
        parts.set_tokens(stored, stored);
        parts
    }

    /// Moves the cursor of a claim over a page, and returns the tokens of that page.
    fn build_page(claim: &mut Claim) -> Vec<i64> {
        let end = claim.last.0.min(claim.first.0 + PAGE - 1);
        claim.cursor.skip_to_end_of(Token(end));
        Vec::from_iter(claim.first.0..=end)
    }

    #[test]
    fn all_shards_get_pages_and_each_token_is_built_once_in_few_ranges() {
        const SHARDS: usize = 32;
        let scattered = (0..100).map(|tablet| (tablet * 60, tablet * 60 + 29));
        for (seed, stored) in [(1, ranges([(-1_500, 1_500)])), (2, ranges(scattered))] {
            let (mut rng, mut parts) = (SeededRng::new(seed), parts_of(&stored, SHARDS));
            let (mut running, mut running_max) = (Vec::new(), 0);
            let mut built = BTreeSet::new();
            while !parts.is_done() {
                parts.retry();
                running.extend(std::iter::from_fn(|| parts.claim()));
                running_max = running_max.max(running.len());
                let mut claim = running.swap_remove(rng.index(running.len()));
                if rng.one_in(10) {
                    parts.release(claim, Err("a replica is down".to_owned()));
                    assert_eq!(parts.error(), Some("a replica is down"));
                    continue;
                }
                let page = build_page(&mut claim);
                assert!(page.into_iter().all(|token| built.insert(token)));
                parts.release(claim, Ok(()));
                if rng.one_in(20) {
                    assert_eq!(tokens(&parts.built().own), built);
                }
                assert!(parts.built().own.iter().count() <= stored.iter().count() + SHARDS);
            }
            assert_eq!((&parts.built().own, running_max), (&stored, SHARDS));
        }
    }

    #[test]
    fn a_page_of_tokens_that_have_left_and_returned_does_not_count() {
        let all = ranges([(0, 99)]);
        let mut parts = parts_of(&all, 1);
        let mut first = parts.claim().unwrap();
        build_page(&mut first);
        parts.release(first, Ok(()));
        let mut late = parts.claim().unwrap();
        build_page(&mut late);
        parts.set_tokens(&ranges([(0, 4)]), &ranges([(0, 4)]));
        parts.set_tokens(&all, &all);
        let again = parts.claim().unwrap();
        parts.release(late, Ok(()));
        assert_eq!(parts.built().own, ranges([(0, 4)]));
        assert_eq!(again.cursor.remaining(), Some((Token(5), Token(99))));
        assert!(parts.claim().is_none());
    }

    #[test]
    fn a_page_of_a_dropped_view_does_not_count_for_one_with_its_id() {
        let all = ranges([(0, 99)]);
        let mut late = parts_of(&all, 1).claim().unwrap();
        build_page(&mut late);
        let nothing = BuiltTokens {
            created: Some(WriteTime(1)),
            ..BuiltTokens::default()
        };
        let mut parts = Parts::new(nothing.clone(), 1, InjectedBugs::NONE);
        parts.set_tokens(&all, &all);
        let _first = parts.claim().unwrap();
        parts.release(late, Ok(()));
        assert_eq!(parts.built(), &nothing);
    }
}
