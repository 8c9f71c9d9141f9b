//! Errors. None of them holds key material.

use crate::secret::KeyId;

/// Why bytes cannot be decrypted, or a keyring cannot be rotated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The tag does not match, or the bytes are too few to have one.
    #[error("the encrypted data was modified, truncated or moved")]
    Corrupt,
    /// The bytes do not begin with the magic of a document.
    #[error("the data is not encrypted, or its header is damaged")]
    NotEncrypted,
    /// The header names a data key that the keyring lacks.
    #[error(
        "the keyring lacks the data key {0}: the data was encrypted with another keyring, or its header is damaged"
    )]
    UnknownDataKey(KeyId),
    /// None of the master keys wrapped the keyring.
    #[error(
        "the keyring needs the master key {needed}, but the given keys are {}; add that key as a further line",
        list(.given)
    )]
    WrongMasterKey {
        /// The key that wrapped the keyring.
        needed: KeyId,
        /// The keys that were given.
        given: Vec<KeyId>,
    },
    /// The keyring fails its checksum or its tag.
    #[error("the keyring is damaged; restore it from a copy")]
    DamagedKeyring,
    /// The keyring is whole, but has an unknown version.
    #[error("the keyring has format {0}, which needs a newer release")]
    NewerKeyring(u8),
    /// Two keyrings do not descend from one.
    #[error("the keyring {found} is not a version of the keyring {expected}")]
    OtherKeyring {
        /// The keyring in use.
        expected: KeyId,
        /// The keyring that was offered.
        found: KeyId,
    },
    /// The keyring has no room for another data key.
    #[error("the keyring has {0} data keys, and cannot be rotated again")]
    KeyringFull(usize),
}

/// Why a text is not a list of master keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyTextError {
    /// The text has only blank lines and comments.
    #[error("it has no key; make one with `openssl rand -hex 32`")]
    Empty,
    /// The line with this number, counted from 1, is not a key.
    #[error(
        "line {0} is not a key of 32 bytes in hexadecimal or Base64; make one with `openssl rand -hex 32`"
    )]
    Malformed(usize),
    /// The line with this number is a placeholder.
    #[error("the key on line {0} repeats one byte; make a random one with `openssl rand -hex 32`")]
    Constant(usize),
    /// The text is longer than this many bytes.
    #[error("it is longer than {0} bytes; it must hold only keys, one on each line")]
    TooLong(usize),
}

fn list(keys: &[KeyId]) -> String {
    Vec::from_iter(keys.iter().map(KeyId::to_string)).join(", ")
}
