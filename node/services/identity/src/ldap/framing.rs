//! Splits the responses of a server into messages, and rejects those that nest too deeply.
//!
//! The BER parser of `ldap3` recurses without a limit, and a stack overflow ends the process. This module must read
//! headers exactly as that parser does.

use ldap3::asn1::parse_tag;

use super::directory::password_policy::fuzz_password_policy;

/// The value of an entry's attribute, which is the deepest part of a response, is at depth 6.
const DEPTH_MAX: usize = 16;

const CONSTRUCTED: u8 = 0x20;
const LONG_LENGTH: u8 = 0x80;

/// A message nests too deeply, or has an element that does not fit into its parent.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Malformed;

/// Returns the length of the whole messages at the beginning of `bytes`.
pub(super) fn whole_messages(bytes: &[u8]) -> Result<usize, Malformed> {
    Ok(bytes.len() - skip_elements(bytes, 1)?.len())
}

/// Returns what follows the last whole element.
fn skip_elements(mut bytes: &[u8], depth: usize) -> Result<&[u8], Malformed> {
    while let Some((tag, content, rest)) = split_element(bytes) {
        if depth > DEPTH_MAX
            || tag & CONSTRUCTED != 0 && !skip_elements(content, depth + 1)?.is_empty()
        {
            return Err(Malformed);
        }
        bytes = rest;
    }
    Ok(bytes)
}

/// Returns the tag and the content of the first element, and the bytes after it.
fn split_element(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&[tag, first], rest) = bytes.split_first_chunk::<2>()?;
    let (length, rest) = match first.checked_sub(LONG_LENGTH) {
        None => (u64::from(first), rest),
        Some(count) => {
            let (digits, rest) = rest.split_at_checked(count.into())?;
            let append = |length: u64, digit: &u8| (length << 8) | u64::from(*digit);
            (digits.iter().fold(0, append), rest)
        }
    };
    let (content, rest) = rest.split_at_checked(length.try_into().ok()?)?;
    Some((tag, content, rest))
}

/// Takes the input for the responses of a directory, and for the value of a password policy control.
///
/// # Panics
/// `ldap3` finds other messages in it than this module does, or the error of a policy is overlooked.
pub fn fuzz_ldap(bytes: &[u8]) {
    fuzz_password_policy(bytes);
    if let Ok(length) = whole_messages(bytes) {
        let mut rest = bytes;
        while let Ok((after, _)) = parse_tag(rest) {
            rest = after;
        }
        assert_eq!(length, bytes.len() - rest.len(), "{bytes:?}");
    }
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    fn nested(depth: usize) -> Vec<u8> {
        let header = |below| [0x30, 0x82, 0, u8::try_from(below * 4_usize).unwrap()];
        (0..depth).rev().flat_map(header).collect()
    }

    #[test]
    fn the_depth_is_limited() {
        assert_eq!(whole_messages(&nested(DEPTH_MAX)), Ok(DEPTH_MAX * 4));
        assert_eq!(whole_messages(&nested(DEPTH_MAX + 1)), Err(Malformed));
    }

    #[test]
    fn damaged_messages_end_where_the_library_ends_them() {
        let mut rng = SeededRng::new(1);
        for _ in 0..10_000 {
            let [at, byte, length, ..] = rng.next_u64().to_le_bytes();
            let mut bytes = nested(4).repeat(16);
            bytes[usize::from(at)] = byte;
            fuzz_ldap(&bytes[..usize::from(length)]);
        }
    }
}
