//! Prefetching: by loads for what is read at once, and by instructions for what is read later.

const LINE_BYTES: usize = 64;

/// Loads the first four cache lines of a row, so that their misses overlap. A walk over its cells
/// would wait for one after the other. The caller passes the result to [`std::hint::black_box`].
#[inline]
pub(crate) fn touch(row: &[u8]) -> u8 {
    let bytes = (0..4).filter_map(|line| row.get(line * LINE_BYTES));
    bytes.fold(0, |all, byte| all | byte)
}

/// The first so many bytes of a value are prefetched. The processor follows a longer one by itself.
const PREFETCHED_BYTES_MAX: usize = 5 * LINE_BYTES;

/// Begins to load the cache lines of a value, and does not wait for them.
#[inline]
pub(crate) fn prefetch<T: ?Sized>(value: &T) {
    let start = std::ptr::from_ref(value).cast::<u8>();
    let skew = start.addr() % LINE_BYTES;
    let (first, bytes) = (
        start.wrapping_sub(skew),
        size_of_val(value).min(PREFETCHED_BYTES_MAX),
    );
    let mut offset = 0;
    while offset < skew + bytes {
        branches::prefetch_read_data::<u8, 0>(first.wrapping_add(offset));
        offset += LINE_BYTES;
    }
}
