//! The format of a document: a magic, a key header, the ciphertext, and the tag. Each document has a key of its own, and the nonce 0.

use crate::error::Error;
use crate::file_key::{FileKey, KeyHeader, TAG_LEN};

/// No text in UTF-8 begins with the first byte. The last byte is the version.
const MAGIC: &[u8; 8] = b"\x89MESENC\x01";

/// The bytes of an encrypted document before its ciphertext.
pub const DOCUMENT_PREFIX_LEN: usize = MAGIC.len() + KeyHeader::LEN;

/// The bytes that encryption adds to a document.
pub const DOCUMENT_OVERHEAD: usize = DOCUMENT_PREFIX_LEN + TAG_LEN;

/// Whether `bytes` begin as an encrypted document does. Eight bytes are enough to tell.
pub fn is_encrypted(bytes: &[u8]) -> bool {
    bytes.starts_with(MAGIC)
}

pub(crate) fn encode(key: &FileKey, associated: &[u8], plaintext: &[u8]) -> Vec<u8> {
    let mut document = Vec::with_capacity(plaintext.len() + DOCUMENT_OVERHEAD);
    document.extend_from_slice(MAGIC);
    document.extend_from_slice(&key.header().to_bytes());
    document.extend_from_slice(plaintext);
    key.encrypt_tail(0, associated, &mut document, DOCUMENT_PREFIX_LEN);
    document
}

/// The header of a document, and its ciphertext with the tag.
pub(crate) fn split(document: &mut [u8]) -> Result<(KeyHeader, &mut [u8]), Error> {
    if !is_encrypted(document) {
        return Err(Error::NotEncrypted);
    }
    let (_, rest) = document.split_at_mut(MAGIC.len());
    let (header, block) = rest
        .split_first_chunk_mut::<{ KeyHeader::LEN }>()
        .ok_or(Error::Corrupt)?;
    Ok((KeyHeader::from_bytes(header), block))
}
