//! Encrypts and decrypts the bodies of frames.
//!
//! Each use of a segment has a key of its own, and the nonce of a frame is its sequence. A frame whose write has failed moves to
//! another segment, so no key encrypts a sequence twice. The checksum covers the ciphertext, so replay needs no key to tell a torn
//! tail from damage.

use encryption::{FileKey, ReadKey};

use crate::frame::{self, HEADER, SharedValue, u32_at, u64_at};
use crate::segment::LogId;

/// The purpose of the keys of segments, which is part of the format.
pub(crate) const PURPOSE: &str = "commitlog";

/// What the tag covers besides the body. The key stands for the segment, and the nonce for the sequence.
fn associated(log: LogId, durable_before: u64) -> [u8; 16] {
    (u128::from(log.number()) | (u128::from(durable_before) << 64)).to_le_bytes()
}

/// Encrypts frames for one segment.
pub(crate) struct FrameCipher<'a> {
    pub(crate) key: &'a FileKey,
    pub(crate) log: LogId,
    pub(crate) salt: u64,
    /// Every frame up to this sequence is durable.
    pub(crate) durable: u64,
}

impl FrameCipher<'_> {
    /// Appends the first of `frames` to `out`, encrypted and sealed, and returns the others; `None` if there is no whole frame.
    ///
    /// It works on a copy, because the memtable shares long values, and a failed write needs the plaintext again.
    pub(crate) fn seal_first<'f>(
        &self,
        frames: &'f [u8],
        shared: &[SharedValue],
        out: &mut Vec<u8>,
    ) -> Option<&'f [u8]> {
        let (length, sequence) = (u32_at(frames, 0)? as usize, u64_at(frames, 16)?);
        let size = frame::size(length);
        let own = size.checked_sub(frame::shared_bytes(shared))?;
        let (first, others) = frames.split_at_checked(own)?;
        let start = out.len();
        out.reserve(size);
        for chunk in frame::chunks(first, shared) {
            out.extend_from_slice(chunk);
        }
        let copy = out.get_mut(start..)?;
        let body = copy.get_mut(HEADER..HEADER + length)?;
        self.key
            .encrypt(sequence, &associated(self.log, self.durable), body);
        frame::seal(copy, &[], self.salt, self.durable)?;
        Some(others)
    }
}

/// Decrypts a body in place, and returns the length of the plaintext at its start; `None` if the tag does not match.
pub(crate) fn decrypt(
    key: &ReadKey,
    log: LogId,
    sequence: u64,
    durable_before: u64,
    body: &mut [u8],
) -> Option<usize> {
    let plaintext = key.decrypt(sequence, &associated(log, durable_before), body);
    plaintext.ok().map(|plaintext| plaintext.len())
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use encryption::{Keyring, TAG_LEN};

    use super::*;
    use crate::frame::Kind;

    #[test]
    fn a_frame_comes_back_only_in_its_place() {
        let (keyring, log) = (Keyring::seeded(1), LogId::from_number(1 << 32));
        let key = keyring.file_key(PURPOSE);
        let shared = [SharedValue {
            at: 2,
            bytes: Bytes::from_static(b"long value"),
        }];
        let (mut plain, mut out) = (Vec::new(), Vec::new());
        frame::append(&mut plain, 42, Kind::Encrypted, &shared, |out| {
            out.extend_from_slice(b"a  here");
            out.extend_from_slice(&[0; TAG_LEN]);
        });
        let cipher = FrameCipher {
            key: &key,
            log,
            salt: 7,
            durable: 40,
        };
        let others = cipher.seal_first(&plain, &shared, &mut out).unwrap();
        assert!(others.is_empty());

        let (frame, size) = frame::parse(&out, 7).unwrap();
        assert_eq!((frame.kind, size), (Kind::Encrypted, out.len()));
        let open = |key: &FileKey, log, sequence, durable| {
            let mut body = frame.body.to_vec();
            let length = decrypt(key.read_key(), log, sequence, durable, &mut body)?;
            body.truncate(length);
            Some(body)
        };
        assert_eq!(open(&key, log, 42, 40).unwrap(), b"a long value here");
        assert_eq!(open(&key, log, 43, 40), None);
        assert_eq!(open(&key, log, 42, 39), None);
        assert_eq!(open(&key, LogId::from_number(2 << 32), 42, 40), None);
        assert_eq!(open(&keyring.file_key(PURPOSE), log, 42, 40), None);
    }
}
