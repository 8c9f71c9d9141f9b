//! Authenticated encryption of files and documents, with AES-256-GCM and HKDF-SHA256.
//!
//! ```text
//! master key ─ wraps ─► keyring of data keys ─ with a purpose and a random salt ─► file key
//! ```
//!
//! - The operator holds the [`MasterKeys`]. They encrypt only the [`Keyring`], so a rotation rewrites one small file.
//! - [`Keyring::file_key`] draws a salt and derives a [`FileKey`]. The file stores its [`KeyHeader`], and each block is encrypted
//!   in place, with its offset or its number as the nonce.
//! - [`Keyring::read_key`] turns a header into a [`ReadKey`], which cannot encrypt. Since only the process that drew a salt
//!   encrypts with it, no crash, recycled file or copied directory repeats a nonce. To append to a file of another process, write a
//!   new header first.
//! - [`Keyring::encrypt`] and [`Keyring::decrypt`] do both for a document that fits in memory.
//! - [`Keyring::hasher`] names content without revealing it.
//!
//! A *purpose* is a constant such as `"sstable"`. It is part of the format, and keeps one kind of file from passing for another.
//! A tag shows that a block is whole and in its place. The format of a file must itself show that no block is missing at its end.
//!
//! Master keys and data keys are wiped when they are dropped. `ring` does not wipe the key schedule of a file key.

// The engine API exports types of this crate.
#![warn(missing_docs)]

mod document;
mod error;
mod file_key;
mod keyring;
mod master_keys;
mod random;
mod secret;
#[cfg(test)]
mod tests;

pub use document::{DOCUMENT_OVERHEAD, DOCUMENT_PREFIX_LEN, is_encrypted};
pub use error::{Error, KeyTextError};
pub use file_key::{FileKey, KeyHeader, ReadKey, TAG_LEN};
pub use keyring::{KeyedHasher, Keyring};
pub use master_keys::MasterKeys;
pub use random::{OsRandom, Random, SeededRandom};
pub use secret::KeyId;
pub use zeroize::Zeroizing;
