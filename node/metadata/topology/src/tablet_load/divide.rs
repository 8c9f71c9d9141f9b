//! Chooses where to split a tablet, so that its parts have equal loads.

use cql_types::Token;
use node_cluster::RangeLoad;

/// The most equal parts of one split: each has two of a report's quantiles.
const PARTS_MAX: u64 = 8;

/// Divides a load into parts of about half the limit. A token with more than a part gets a range of
/// its own. Each of the quantiles stands for an equal share of the amount.
///
/// Returns no ranges if the quantiles do not divide it.
pub(super) fn divide(load: RangeLoad, limit: u64, mut quantiles: Vec<Token>) -> Vec<RangeLoad> {
    // No key has the lowest token.
    quantiles.retain(|token| (load.first..=load.last).contains(token) && *token != Token::MIN);
    quantiles.sort_unstable();
    let total = quantiles.len() as u64;
    let parts = load.amount.div_ceil((limit / 2).max(1)).clamp(2, PARTS_MAX);
    // The last token of each range, with the number of its quantiles.
    let (mut ends, mut count) = (Vec::<(Token, u64)>::new(), 0);
    let mut groups = quantiles.chunk_by(Token::eq).peekable();
    while let Some(group @ &[token, ..]) = groups.next() {
        let weight = group.len() as u64;
        if weight * parts > total {
            let is_first = match ends.last() {
                Some((end, _)) => end.next() == Some(token),
                None => token == load.first,
            };
            if !is_first {
                ends.push((Token(token.0 - 1), count));
            }
            ends.push((token, weight));
            count = 0;
            continue;
        }
        count += weight;
        if let Some(next) = groups.peek().and_then(|next| next.first())
            && count * parts >= total
        {
            let middle = token.unsigned().midpoint(next.unsigned());
            ends.push((Token::from_unsigned(middle), count));
            count = 0;
        }
    }
    if ends.last().is_none_or(|(end, _)| *end < load.last) {
        ends.push((load.last, count));
    }
    if ends.len() < 2 {
        return Vec::new();
    }
    let mut next = load.first;
    let ranges = ends.into_iter().map(|(last, count)| {
        let amount = u128::from(load.amount) * u128::from(count) / u128::from(total);
        RangeLoad {
            first: std::mem::replace(&mut next, last.next().unwrap_or(last)),
            last,
            amount: u64::try_from(amount).unwrap_or(load.amount),
        }
    });
    ranges.collect()
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    fn parts(last: i64, amount: u64, quantiles: &[i64]) -> Vec<(i64, i64, u64)> {
        let load = RangeLoad {
            first: Token(0),
            last: Token(last),
            amount,
        };
        let ranges = divide(load, 200, quantiles.iter().copied().map(Token).collect());
        Vec::from_iter(
            ranges
                .iter()
                .map(|range| (range.first.0, range.last.0, range.amount)),
        )
    }

    #[test]
    fn a_load_is_divided_where_it_is_and_not_in_the_middle() {
        assert_eq!(
            parts(999, 400, &[10, 20, 30, 40, 50, 60, 70, 80]),
            [(0, 25, 100), (26, 45, 100), (46, 65, 100), (66, 999, 100)]
        );
    }

    #[test]
    fn a_heavy_partition_is_isolated_in_one_split() {
        assert_eq!(
            parts(999, 400, &[10, 50, 50, 50, 50, 50, 50, 80]),
            [(0, 49, 50), (50, 50, 300), (51, 999, 50)]
        );
        assert_eq!(parts(1, 400, &[0, 1]), [(0, 0, 200), (1, 1, 200)]);
        assert!(parts(0, 400, &[0, 0]).is_empty() && parts(9, 400, &[10]).is_empty());
    }

    #[test]
    fn the_parts_cover_the_tablet_whatever_the_quantiles() {
        let mut rng = SeededRng::new(1);
        for _ in 0..2_000 {
            let (last, amount) = (rng.below(12).cast_signed(), rng.below(2_000));
            let count = rng.below(20);
            let quantiles = Vec::from_iter((0..count).map(|_| rng.below(14).cast_signed()));
            let (parts, mut next) = (parts(last, amount, &quantiles), 0);
            for (first, end, _) in &parts {
                assert!(*first == next && first <= end, "{quantiles:?}: {parts:?}");
                next = end + 1;
            }
            assert!(parts.is_empty() || next == last + 1, "{parts:?}");
            assert!(parts.iter().map(|part| part.2).sum::<u64>() <= amount);
        }
    }
}
