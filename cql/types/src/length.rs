//! Lengths and counts as encodings write them.

/// A length or count for a field of 32 bits.
///
/// # Panics
/// It does not fit. Everything that is encoded was bounded far below when it was accepted, so this is a bug; a clamped
/// number would be written into a log or sent to a peer as if it were true.
#[must_use]
#[track_caller]
#[inline]
pub fn length_u32(length: usize) -> u32 {
    match u32::try_from(length) {
        Ok(length) => length,
        Err(_) => panic!("a length of {length} does not fit into 32 bits"),
    }
}

/// A length, count or limit of 64 bits as memory has them. All fit: on a machine where they do not, this does not compile.
#[must_use]
#[inline]
pub const fn length_usize(length: u64) -> usize {
    usize::from_ne_bytes(length.to_ne_bytes())
}

#[cfg(test)]
mod tests {
    use super::length_u32;

    #[test]
    fn the_largest_length_is_told_as_it_is() {
        assert_eq!(length_u32(usize::try_from(u32::MAX).unwrap()), u32::MAX);
    }

    #[test]
    #[should_panic(expected = "a length of 4294967296 does not fit")]
    fn a_length_that_does_not_fit_is_no_length() {
        let _ = length_u32(1 << 32);
    }
}
