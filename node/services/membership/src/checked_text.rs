//! A checksum for small text files that release 0.5 must still read.
//!
//! It is a last line of 32 spaces and tabs, which are the bits of the CRC-32 of all before it. That release skips white space.

const BITS: usize = 32;

/// The content of a file for a text, which must not end with a line break.
pub(crate) fn with_checksum(text: &str) -> Vec<u8> {
    let mut bytes = format!("{text}\n").into_bytes();
    bytes.extend(checksum_line(&bytes));
    bytes
}

fn checksum_line(text: &[u8]) -> Vec<u8> {
    let checksum = crc32fast::hash(text);
    let bits = (0..BITS).map(|bit| {
        if checksum >> bit & 1 == 1 {
            b'\t'
        } else {
            b' '
        }
    });
    Vec::from_iter(bits.chain(*b"\n"))
}

/// The text of a file does not match its checksum.
#[derive(Debug)]
pub(crate) struct Damaged;

impl std::fmt::Display for Damaged {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("its checksum does not match")
    }
}

impl std::error::Error for Damaged {}

/// Checks the content of a file, and returns whether it has a checksum. One of an earlier release has none, and neither has
/// one whose last line is damaged, which leaves the text intact.
pub(crate) fn verify(bytes: &[u8]) -> Result<bool, Damaged> {
    let Some((text, line)) = bytes.split_last_chunk::<{ BITS + 1 }>() else {
        return Ok(false);
    };
    if !line.iter().take(BITS).all(|byte| b" \t".contains(byte)) {
        return Ok(false);
    }
    (*line == *checksum_line(text))
        .then_some(true)
        .ok_or(Damaged)
}

/// Checks any bytes as a file, and as a text that gets a checksum and then a flipped bit.
///
/// # Panics
/// The check has a bug.
#[doc(hidden)]
pub fn fuzz_checked_text(bytes: &[u8]) {
    let has_checksum = (bytes.split_last_chunk::<{ BITS + 1 }>())
        .is_some_and(|(text, line)| *line == *checksum_line(text));
    assert_eq!(matches!(verify(bytes), Ok(true)), has_checksum);
    let mut file = with_checksum(String::from_utf8_lossy(bytes).trim_end_matches('\n'));
    assert!(matches!(verify(&file), Ok(true)));
    let text_bytes = file.len() - (BITS + 1);
    let bit = crc32fast::hash(bytes) as usize % (8 * text_bytes);
    if let Some(byte) = file.get_mut(bit / 8) {
        *byte ^= 1 << (bit % 8);
    }
    assert!(matches!(verify(&file), Err(Damaged)));
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    #[test]
    fn any_text_is_accepted_with_its_checksum_and_with_no_changed_byte() {
        let mut rng = SeededRng::new(1);
        for _ in 0..500 {
            let mut bytes = vec![0; rng.index(80)];
            rng.fill(&mut bytes);
            fuzz_checked_text(&bytes);
            let mut file = with_checksum(String::from_utf8_lossy(&bytes).trim_end());
            let (intact, at) = (file.clone(), rng.index(file.len()));
            rng.fill(&mut file[at..=at]);
            assert_eq!(matches!(verify(&file), Ok(true)), file == intact);
            fuzz_checked_text(&file);
        }
    }

    #[test]
    fn no_flipped_bit_gives_another_number() {
        let bytes = with_checksum("1798000000123456");
        assert!(verify(&bytes).unwrap());
        assert!(!verify(b"1798000000123456\n").unwrap());
        // As release 0.5 reads it.
        let parse = |bytes: &[u8]| serde_json::from_slice::<i64>(bytes).ok();
        assert_eq!(parse(&bytes), Some(1_798_000_000_123_456));
        let mut misread = 0;
        for bit in 0..8 * bytes.len() {
            let mut flipped = bytes.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            if parse(&flipped).is_some_and(|number| Some(number) != parse(&bytes)) {
                verify(&flipped).unwrap_err();
                misread += 1;
            }
        }
        assert!(misread > 16);
    }
}
