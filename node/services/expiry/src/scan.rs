//! How far this node has scanned one table, and what each shard has left.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_mutation::Position;
use cql_types::{ShardId, Token};
use node_cluster::TokenRanges;
use node_env::Backoff;

use crate::owner::OwnedRange;

const RETRY: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(30));

/// A tablet that has failed so often in a row no longer delays the next scan of the others.
const STUCK_AFTER: u32 = 5;

/// What is left of a range within one tablet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cursor {
    pub(crate) first: Token,
    pub(crate) last: Token,
    /// The position within the partitions of the first token.
    pub(crate) resume: Option<Box<Position>>,
    /// How often the next page has failed.
    pub(crate) failures: u32,
}

struct Part {
    cursor: Cursor,
    /// The monotonic time before which it is not retried.
    retry_at: Duration,
    error: Option<String>,
}

/// One scan of a table. It counts in tokens, so it outlasts splits, merges and moves.
#[derive(Default)]
pub(crate) struct Scan {
    pub(crate) done: TokenRanges,
    /// The parts by their shard and their last token.
    parts: BTreeMap<(ShardId, Token), Part>,
    owned_tokens: u128,
    pub(crate) is_paused: bool,
    /// Why the scan has left an expired row behind, if it has.
    pub(crate) row_error: Option<String>,
}

fn tokens(first: Token, last: Token) -> u128 {
    u128::from(last.0.abs_diff(first.0)) + 1
}

impl Scan {
    /// Makes parts of the owned tokens that are not done. A part that stays keeps its position.
    pub(crate) fn assign(&mut self, owned: &[OwnedRange]) {
        let mut before = std::mem::take(&mut self.parts);
        self.owned_tokens = owned.iter().map(|one| tokens(one.first, one.last)).sum();
        for range in owned {
            let mut from = Some(range.first);
            while let Some((first, last)) = from.and_then(|at| self.done.first_gap(at, range.last))
            {
                let same = before.remove(&(range.shard, last));
                let part = same
                    .filter(|part| part.cursor.first == first)
                    .unwrap_or(Part {
                        cursor: Cursor {
                            first,
                            last,
                            resume: None,
                            failures: 0,
                        },
                        retry_at: Duration::ZERO,
                        error: None,
                    });
                self.parts.insert((range.shard, last), part);
                from = last.next().filter(|next| *next <= range.last);
            }
        }
    }

    /// The next page of a shard. Each shard has one worker, so nothing needs to be claimed.
    pub(crate) fn next(&self, shard: ShardId, now: Duration) -> Option<Cursor> {
        let mut own = self.parts.range((shard, Token::MIN)..=(shard, Token::MAX));
        let (_, part) = own.find(|(_, part)| !self.is_paused && part.retry_at <= now)?;
        Some(part.cursor.clone())
    }

    /// Takes the position behind the page at `cursor`, unless that part was reassigned meanwhile.
    pub(crate) fn advance(
        &mut self,
        (shard, cursor): (ShardId, &Cursor),
        outcome: Result<Option<Box<Position>>, String>,
        now: Duration,
    ) {
        let key = (shard, cursor.last);
        let Some(part) = self
            .parts
            .get_mut(&key)
            .filter(|part| part.cursor == *cursor)
        else {
            return;
        };
        match outcome {
            Ok(None) => {
                self.done.add(cursor.first, cursor.last);
                self.parts.remove(&key);
            }
            Ok(Some(position)) => {
                if position.token > cursor.first {
                    self.done.add(cursor.first, Token(position.token.0 - 1));
                    part.cursor.first = position.token;
                }
                (part.cursor.resume, part.cursor.failures, part.error) = (Some(position), 0, None);
            }
            Err(error) => {
                part.retry_at = now + RETRY.without_jitter(cursor.failures);
                (part.cursor.failures, part.error) =
                    (cursor.failures.saturating_add(1), Some(error));
            }
        }
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.parts.is_empty()
    }

    /// Whether some part is left that is not stuck.
    pub(crate) fn makes_progress(&self) -> bool {
        self.parts
            .values()
            .any(|part| part.cursor.failures < STUCK_AFTER)
    }

    pub(crate) fn error(&self) -> Option<String> {
        self.parts.values().find_map(|part| part.error.clone())
    }

    pub(crate) fn percent(&self) -> u64 {
        let left = self
            .parts
            .values()
            .map(|part| tokens(part.cursor.first, part.cursor.last));
        let done = self.owned_tokens.saturating_sub(left.sum());
        let percent = (100 * done).checked_div(self.owned_tokens);
        percent.and_then(|one| one.try_into().ok()).unwrap_or(100)
    }
}

#[cfg(test)]
mod tests {
    use cql_types::PartitionKey;

    use super::*;

    const NOW: Duration = Duration::ZERO;

    fn range(shard: u32, first: i64, last: i64) -> OwnedRange {
        OwnedRange {
            shard: ShardId(shard),
            first: Token(first),
            last: Token(last),
        }
    }

    fn next(scan: &Scan, shard: u32) -> Option<(i64, i64)> {
        scan.next(ShardId(shard), NOW)
            .map(|one| (one.first.0, one.last.0))
    }

    #[test]
    fn a_split_keeps_the_progress_and_ignores_the_page_in_flight() {
        let (mut scan, shard) = (Scan::default(), ShardId(0));
        scan.assign(&[range(0, 0, 99)]);
        let position = Position {
            token: Token(30),
            key: PartitionKey::from_slice(b"k").unwrap(),
            clustering: None,
            partition_has_rows: true,
            remaining_rows: None,
            remaining_in_partition: None,
        };
        scan.advance(
            (shard, &scan.next(shard, NOW).unwrap()),
            Ok(Some(position.into())),
            NOW,
        );
        scan.assign(&[range(0, 0, 99)]);
        let in_flight = scan.next(shard, NOW).unwrap();
        assert!(in_flight.resume.is_some());
        scan.assign(&[range(1, 0, 49), range(0, 50, 99)]);
        scan.advance((shard, &in_flight), Ok(None), NOW);
        assert_eq!(
            [next(&scan, 1), next(&scan, 0)],
            [Some((30, 49)), Some((50, 99))]
        );
        assert_eq!(scan.percent(), 30);
    }

    #[test]
    fn a_failing_tablet_holds_up_no_other() {
        let (mut scan, shard) = (Scan::default(), ShardId(0));
        scan.assign(&[range(0, i64::MIN, 0), range(0, 1, i64::MAX)]);
        for _ in 0..STUCK_AFTER {
            let retried = scan.next(shard, Duration::MAX).unwrap();
            scan.advance((shard, &retried), Err("down".to_owned()), NOW);
        }
        assert_eq!(next(&scan, 0), Some((1, i64::MAX)));
        assert!(scan.makes_progress());
        scan.advance((shard, &scan.next(shard, NOW).unwrap()), Ok(None), NOW);
        assert!(!scan.makes_progress() && !scan.is_complete());
    }
}
