//! Prefetching by loads, since the prefetch instructions need unsafe code.

const LINE_BYTES: usize = 64;

/// Loads the first four cache lines of a row, so that their misses overlap. A walk over its cells
/// would wait for one after the other. The caller passes the result to [`std::hint::black_box`].
#[inline]
pub(crate) fn touch(row: &[u8]) -> u8 {
    let bytes = (0..4).filter_map(|line| row.get(line * LINE_BYTES));
    bytes.fold(0, |all, byte| all | byte)
}
