//! The encryption of a frame, in place. Its header stays readable, so that blocks can be found without an index.
//!
//! The tag covers the header and replaces the checksum, which would reveal a hash of the content.

use encryption::{FileKey, ReadKey, TAG_LEN};

use crate::block::frame::{Fault, HEADER_BYTES, Seed, seal_header};
use crate::block::input::narrow;

/// The purpose from which the key of a data file is derived.
pub(crate) const PURPOSE: &str = "sstable";

/// The last byte of an encrypted frame's header.
const AES_256_GCM: u8 = 1;

fn describe(header: &mut [u8; HEADER_BYTES], stored_bytes: usize, encryption: u8) {
    header[..8].fill(0);
    header[10..14].copy_from_slice(&narrow(stored_bytes).to_le_bytes());
    header[21] = encryption;
}

/// Encrypts the frame that fills `out` from `start` on. The nonce is its offset in the file.
pub(crate) fn encrypt(out: &mut Vec<u8>, start: usize, seed: Seed, key: &FileKey, nonce: u64) {
    let frame = out.split_at_mut(start).1;
    let Some((header, stored)) = frame.split_first_chunk_mut::<HEADER_BYTES>() else {
        unreachable!("a frame has a header");
    };
    describe(header, stored.len() + TAG_LEN, AES_256_GCM);
    seal_header(header, seed);
    let tag = key.encrypt_detached(nonce, header.as_slice(), stored);
    out.extend_from_slice(&tag);
}

/// Turns a frame into a plain one without checksums, and returns the length of that.
///
/// Whatever the header says, the frame must be authentic, so no plain one can take its place.
#[inline]
pub(crate) fn decrypt(frame: &mut [u8], key: &ReadKey, nonce: u64) -> Result<usize, Fault> {
    let refused = || Fault::Damaged("fails authentication");
    let parts = frame.split_first_chunk_mut::<HEADER_BYTES>();
    let (header, stored) = parts.ok_or_else(refused)?;
    let plain = key.decrypt(nonce, header.as_slice(), stored);
    let stored_bytes = plain.map_err(|_| refused())?.len();
    describe(header, stored_bytes, 0);
    Ok(HEADER_BYTES + stored_bytes)
}

#[cfg(test)]
mod tests {
    use backend::Keyring;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::block::frame::{Part, Payload, peek, seal};

    proptest! {
        #![proptest_config(ProptestConfig { cases: 500, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_frame_comes_back_only_unchanged_and_in_its_place(
            block in prop::collection::vec(any::<u8>(), 0..200),
            at in any::<prop::sample::Index>(),
            change in 1..=u8::MAX,
        ) {
            let (key, seed) = (Keyring::seeded(1).file_key(PURPOSE), Seed::new(5, 7));
            let mut plain = Vec::new();
            Payload::plain(&block).put(&mut plain, Part::Data, seed);
            let mut stored = plain.clone();
            encrypt(&mut stored, 0, seed, &key, 7);
            let found = peek(stored.first_chunk().unwrap(), seed);
            assert_eq!(found, Some((stored.len() as u64, true)));

            let (key, at) = (key.read_key(), at.index(stored.len()));
            let mut changed = stored.clone();
            changed[at] ^= change;
            assert!(decrypt(&mut changed, key, 7).is_err());
            assert!(decrypt(&mut stored.clone()[..at], key, 7).is_err());
            assert!(decrypt(&mut stored.clone(), key, 8).is_err());
            assert!(decrypt(&mut plain.clone(), key, 7).is_err());

            let length = decrypt(&mut stored, key, 7).unwrap();
            stored.truncate(length);
            seal(&mut stored, seed);
            assert_eq!(stored, plain);
        }
    }
}
