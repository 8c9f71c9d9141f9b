//! Small tables on a ring with many tokens: they are not cut at the ring, so that they keep few
//! tablets on any cluster.
//!
//! Such a table is divided into its minimum number of equal parts. All tablets of a part have the
//! home of one of its tokens, so those of a table that has shrunk come together and merge. That
//! token depends on the table: otherwise all small tables would lie on the same few nodes.

use cql_types::{TableId, Token};

/// A small table is cut at the ring only if that takes at most so many cuts.
pub(crate) const SMALL_CUTS_MAX: usize = 128;

/// A table that is cut at the ring stays so up to twice the cuts, or down to this part of the size.
const SHRUNK: u64 = 4;

/// Whether a table has few tablets instead of the `cuts` of the ring. Below `small` bytes it is
/// small. The limits are wider for a table that `is_cut`, so that none goes back and forth.
pub(super) fn has_few_tablets(cuts: usize, bytes: u64, small: u64, is_cut: bool) -> bool {
    if is_cut {
        cuts > 2 * SMALL_CUTS_MAX && bytes < small / SHRUNK
    } else {
        cuts > SMALL_CUTS_MAX && bytes < small
    }
}

/// A number that looks random, and is the same on all nodes and in all releases.
pub(crate) fn scatter(table: TableId, salt: u64) -> u64 {
    let (high, low) = table.0.as_u64_pair();
    // The finalizer of SplitMix64.
    let mut mixed = high ^ low.rotate_left(32) ^ salt;
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

/// The token whose home a tablet has, in a table of so many parts, a power of two. A tablet that is
/// wider than a part counts as one, so a larger minimum alone moves nothing.
pub(crate) fn home_token(table: TableId, parts: u32, first: Token, last: Token) -> Token {
    let own_bits = (last.unsigned() - first.unsigned()).leading_zeros();
    let mask = u64::MAX >> parts.trailing_zeros().min(own_bits);
    let start = last.unsigned() & !mask;
    Token::from_unsigned(start | (scatter(table, start) & mask))
}
