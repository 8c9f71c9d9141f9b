//! The key of one file, which encrypts and decrypts blocks in place and allocates nothing.

use std::sync::atomic::{AtomicU64, Ordering};

use ring::aead::{Aad, LessSafeKey, Nonce, Tag};

use crate::error::Error;
use crate::random::Random;
use crate::secret::{KeyId, Secret};

/// The bytes that encryption adds to a block.
pub const TAG_LEN: usize = 16;

/// What a file stores so that its key can be derived again. It is not secret. A modified header gives another key, so every block fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct KeyHeader {
    key: KeyId,
    salt: [u8; 32],
}

impl KeyHeader {
    /// The bytes of a header: the ID of the data key, then the salt.
    pub const LEN: usize = 40;

    /// The stored form.
    pub fn to_bytes(&self) -> [u8; Self::LEN] {
        let mut bytes = [0; Self::LEN];
        let (key, salt) = bytes.split_at_mut(self.key.0.len());
        key.copy_from_slice(&self.key.0);
        salt.copy_from_slice(&self.salt);
        bytes
    }

    /// The inverse of [`Self::to_bytes`].
    pub fn from_bytes(bytes: &[u8; Self::LEN]) -> Self {
        let [a, b, c, d, e, f, g, h, salt @ ..] = *bytes;
        let key = KeyId([a, b, c, d, e, f, g, h]);
        Self { key, salt }
    }

    /// The data key that the file needs.
    pub fn key_id(&self) -> KeyId {
        self.key
    }
}

/// The key of a file that this process writes. It cannot be cloned or rebuilt, and it never takes a nonce twice.
#[derive(Debug)]
pub struct FileKey {
    read: ReadKey,
    next_nonce: AtomicU64,
}

impl FileKey {
    pub(crate) fn new(secret: &Secret, purpose: &str, random: &dyn Random) -> Self {
        let mut salt = [0; 32];
        random.fill(&mut salt);
        let key = secret.id();
        Self {
            read: ReadKey::new(secret, purpose, &KeyHeader { key, salt }),
            next_nonce: AtomicU64::new(0),
        }
    }

    /// The header that the file must store.
    pub fn header(&self) -> KeyHeader {
        self.read.header
    }

    /// The key that decrypts what this one encrypts.
    pub fn read_key(&self) -> &ReadKey {
        &self.read
    }

    /// Encrypts `data` in place, and returns its tag. The tag also covers `associated`, which is not stored.
    ///
    /// # Panics
    /// Unless `nonce` is above all earlier nonces of this key, and below `u64::MAX`. A failed write must be retried with the same
    /// encrypted bytes, or with a new key.
    pub fn encrypt_detached(
        &self,
        nonce: u64,
        associated: &[u8],
        data: &mut [u8],
    ) -> [u8; TAG_LEN] {
        let next = nonce.checked_add(1).expect("the nonce is not the last");
        let lowest = self.next_nonce.fetch_max(next, Ordering::Relaxed);
        assert!(nonce >= lowest, "the nonces of a key must increase");
        let cipher = &self.read.cipher;
        let tag = cipher
            .seal_in_place_separate_tag(widen(nonce), Aad::from(associated), data)
            .expect("a block is below 64 GiB");
        tag.as_ref().try_into().expect("a tag has 16 bytes")
    }

    /// Encrypts all but the last [`TAG_LEN`] bytes of `block` in place, and overwrites those with the tag.
    ///
    /// # Panics
    /// If `block` has no room for the tag, or as [`Self::encrypt_detached`] does.
    pub fn encrypt(&self, nonce: u64, associated: &[u8], block: &mut [u8]) {
        let (data, tag) = block
            .split_last_chunk_mut::<TAG_LEN>()
            .expect("the block has room for its tag");
        *tag = self.encrypt_detached(nonce, associated, data);
    }

    /// Encrypts `buffer` from the index `start` on in place, and appends the tag.
    ///
    /// # Panics
    /// If `start` is beyond the buffer, or as [`Self::encrypt_detached`] does.
    pub fn encrypt_tail(&self, nonce: u64, associated: &[u8], buffer: &mut Vec<u8>, start: usize) {
        let tag = self.encrypt_detached(nonce, associated, buffer.split_at_mut(start).1);
        buffer.extend_from_slice(&tag);
    }
}

/// A key that only decrypts. It takes about 600 bytes, and a few microseconds to derive, so keep it while its file is open.
#[derive(Debug, Clone)]
pub struct ReadKey {
    header: KeyHeader,
    cipher: LessSafeKey,
}

impl ReadKey {
    pub(crate) fn new(secret: &Secret, purpose: &str, header: &KeyHeader) -> Self {
        Self {
            header: *header,
            cipher: secret.cipher(&header.salt, purpose),
        }
    }

    /// The header that this key was derived from.
    pub fn header(&self) -> KeyHeader {
        self.header
    }

    /// Decrypts `data` in place. After [`Error::Corrupt`], `data` holds neither the plaintext nor the ciphertext.
    pub fn decrypt_detached(
        &self,
        nonce: u64,
        associated: &[u8],
        data: &mut [u8],
        tag: &[u8; TAG_LEN],
    ) -> Result<(), Error> {
        let (associated, tag) = (Aad::from(associated), Tag::from(*tag));
        self.cipher
            .open_in_place_separate_tag(widen(nonce), associated, tag, data, 0..)
            .map(|_| ())
            .map_err(|_| Error::Corrupt)
    }

    /// Decrypts a block that ends with its tag in place, and returns the plaintext, which is all of it but the tag.
    /// After [`Error::Corrupt`], `block` holds neither the plaintext nor the ciphertext.
    pub fn decrypt<'a>(
        &self,
        nonce: u64,
        associated: &[u8],
        block: &'a mut [u8],
    ) -> Result<&'a mut [u8], Error> {
        let (data, tag) = block
            .split_last_chunk_mut::<TAG_LEN>()
            .ok_or(Error::Corrupt)?;
        self.decrypt_detached(nonce, associated, data, tag)?;
        Ok(data)
    }
}

fn widen(nonce: u64) -> Nonce {
    let [a, b, c, d, e, f, g, h] = nonce.to_be_bytes();
    Nonce::assume_unique_for_key([0, 0, 0, 0, a, b, c, d, e, f, g, h])
}
