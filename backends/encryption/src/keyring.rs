//! The data keys of a node or a backup location, and the file that wraps them.
//!
//! | bytes | content |
//! |---|---|
//! | 8 | The magic, whose last byte is the version |
//! | 40 | A key header, with the ID of the master key |
//! | 32 for each key, and 16 | The encrypted data keys, oldest first, and the tag |
//! | 32 | The SHA-256 of all that, which tells damage from a wrong master key |

use std::fmt;
use std::sync::Arc;

use parking_lot::RwLock;
use ring::{digest, hmac};
use zeroize::Zeroizing;

use crate::document;
use crate::error::Error;
use crate::file_key::{FileKey, KeyHeader, ReadKey, TAG_LEN};
use crate::master_keys::MasterKeys;
use crate::random::{Random, SeededRandom};
use crate::secret::{KEY_LEN, KeyId, Secret};

const MAGIC: &[u8; 7] = b"\x89MESKEY";
const VERSION: u8 = 1;
const PURPOSE: &str = "keyring";
const CHECKSUM_LEN: usize = 32;

/// This allows a rotation every day for 44 years.
const KEYS_MAX: usize = 1 << 14;

/// Data keys. New files use the newest one, and no key is ever removed.
pub struct Keyring {
    /// The list is never empty, and begins with the oldest key.
    keys: RwLock<Vec<Secret>>,
    random: Arc<dyn Random>,
}

impl Keyring {
    /// The most bytes that [`Self::wrap`] returns.
    pub const FILE_MAX: usize =
        MAGIC.len() + 1 + KeyHeader::LEN + KEYS_MAX * KEY_LEN + TAG_LEN + CHECKSUM_LEN;

    /// A new keyring with one key. Store it durably before anything is encrypted with it.
    pub fn generate(random: Arc<dyn Random>) -> Self {
        let keys = RwLock::new(vec![draw(&*random)]);
        Self { keys, random }
    }

    /// A keyring for tests, whose keys and salts depend only on `seed`.
    pub fn seeded(seed: u64) -> Self {
        Self::generate(Arc::new(SeededRandom::new(seed)))
    }

    /// Opens a file of [`Self::wrap`] with whichever of the master keys wrapped it.
    pub fn open(file: &[u8], masters: &MasterKeys, random: Arc<dyn Random>) -> Result<Self, Error> {
        let (header, block) = split(file)?;
        let needed = header.key_id();
        let Some(master) = masters.all().find(|key| key.id() == needed) else {
            let given = masters.ids();
            return Err(Error::WrongMasterKey { needed, given });
        };
        let mut block = Zeroizing::new(block.to_vec());
        let plaintext = ReadKey::new(master, PURPOSE, &header)
            .decrypt(0, &[], block.as_mut_slice())
            .map_err(|_| Error::DamagedKeyring)?;
        let (keys, rest) = plaintext.as_chunks::<KEY_LEN>();
        if keys.is_empty() || !rest.is_empty() {
            return Err(Error::DamagedKeyring);
        }
        let keys = RwLock::new(keys.iter().map(Secret::new).collect());
        Ok(Self { keys, random })
    }

    /// The ID of the master key that a file of [`Self::wrap`] needs.
    pub fn wrapped_by(file: &[u8]) -> Result<KeyId, Error> {
        Ok(split(file)?.0.key_id())
    }

    /// The file that stores the keyring under the current master key.
    pub fn wrap(&self, masters: &MasterKeys) -> Vec<u8> {
        let key = FileKey::new(masters.current(), PURPOSE, &*self.random);
        let keys = self.keys.read();
        let start = MAGIC.len() + 1 + KeyHeader::LEN;
        // The buffer never grows, so it leaves no key behind in freed memory.
        let mut file = Vec::with_capacity(start + keys.len() * KEY_LEN + TAG_LEN + CHECKSUM_LEN);
        file.extend_from_slice(MAGIC);
        file.push(VERSION);
        file.extend_from_slice(&key.header().to_bytes());
        for data_key in keys.iter() {
            file.extend_from_slice(data_key.bytes());
        }
        key.encrypt_tail(0, &[], &mut file, start);
        let checksum = digest::digest(&digest::SHA256, &file);
        file.extend_from_slice(checksum.as_ref());
        file
    }

    /// A copy with one more data key. Store it durably, and only then [`Self::adopt`] it, or a crash could lose a key that is in use.
    pub fn rotated(&self) -> Result<Self, Error> {
        let mut keys = self.keys.read().clone();
        if keys.len() >= KEYS_MAX {
            return Err(Error::KeyringFull(keys.len()));
        }
        keys.push(draw(&*self.random));
        Ok(Self {
            keys: RwLock::new(keys),
            random: Arc::clone(&self.random),
        })
    }

    /// Adds the keys that only `other`, a stored version of this keyring, has. New files use the last key that was added.
    pub fn adopt(&self, other: &Self) -> Result<(), Error> {
        let (expected, found) = (self.id(), other.id());
        if expected != found {
            return Err(Error::OtherKeyring { expected, found });
        }
        let mut added = other.keys.read().clone();
        let mut keys = self.keys.write();
        added.retain(|new| keys.iter().all(|key| key.id() != new.id()));
        if keys.len() + added.len() > KEYS_MAX {
            return Err(Error::KeyringFull(keys.len()));
        }
        keys.append(&mut added);
        Ok(())
    }

    /// The ID of the oldest data key, which identifies the keyring across rotations.
    pub fn id(&self) -> KeyId {
        self.keys.read().first().expect("it has a key").id()
    }

    /// The ID of the data key of new files.
    pub fn current_id(&self) -> KeyId {
        self.keys.read().last().expect("it has a key").id()
    }

    /// The number of data keys.
    pub fn key_count(&self) -> usize {
        self.keys.read().len()
    }

    /// A key that has never been used, for a new file or for a new run of appends.
    pub fn file_key(&self, purpose: &str) -> FileKey {
        let key = self.keys.read().last().expect("it has a key").clone();
        FileKey::new(&key, purpose, &*self.random)
    }

    /// The key that decrypts the file with this header. The only error is [`Error::UnknownDataKey`].
    pub fn read_key(&self, purpose: &str, header: &KeyHeader) -> Result<ReadKey, Error> {
        let (keys, id) = (self.keys.read(), header.key_id());
        let key = keys.iter().rfind(|key| key.id() == id);
        let key = key.ok_or(Error::UnknownDataKey(id))?;
        Ok(ReadKey::new(key, purpose, header))
    }

    /// Encrypts a document. `associated`, such as its name, is not stored, and decryption needs the same bytes.
    pub fn encrypt(&self, purpose: &str, associated: &[u8], plaintext: &[u8]) -> Vec<u8> {
        document::encode(&self.file_key(purpose), associated, plaintext)
    }

    /// The inverse of [`Self::encrypt`].
    pub fn decrypt(
        &self,
        purpose: &str,
        associated: &[u8],
        document: &[u8],
    ) -> Result<Vec<u8>, Error> {
        let mut bytes = document.to_vec();
        let len = self
            .decrypt_in_place(purpose, associated, &mut bytes)?
            .len();
        bytes.drain(..document::DOCUMENT_PREFIX_LEN);
        bytes.truncate(len);
        Ok(bytes)
    }

    /// Decrypts a document without a copy. The plaintext begins at [`crate::DOCUMENT_PREFIX_LEN`].
    /// Only [`Error::Corrupt`] leaves `document` changed.
    pub fn decrypt_in_place<'a>(
        &self,
        purpose: &str,
        associated: &[u8],
        document: &'a mut [u8],
    ) -> Result<&'a mut [u8], Error> {
        let (header, block) = document::split(document)?;
        let key = self.read_key(purpose, &header)?;
        key.decrypt(0, associated, block)
    }

    /// HMAC-SHA256 under a key that depends only on the oldest data key and `purpose`, so that rotations change no name.
    pub fn hasher(&self, purpose: &str) -> KeyedHasher {
        let keys = self.keys.read();
        let key = keys.first().expect("it has a key").hash_key(purpose);
        KeyedHasher(hmac::Context::with_key(&key))
    }

    /// The result of [`Self::hasher`] for `bytes`.
    pub fn keyed_hash(&self, purpose: &str, bytes: &[u8]) -> [u8; 32] {
        let mut hasher = self.hasher(purpose);
        hasher.update(bytes);
        hasher.finish()
    }
}

impl fmt::Debug for Keyring {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Keyring({})", self.id())
    }
}

/// A keyed hash in progress. Cloning a new one is cheaper than deriving its key again.
#[derive(Debug, Clone)]
pub struct KeyedHasher(hmac::Context);

impl KeyedHasher {
    /// Appends `bytes` to the input.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// The hash of the input.
    pub fn finish(self) -> [u8; 32] {
        let hash = self.0.sign();
        hash.as_ref().try_into().expect("SHA-256 has 32 bytes")
    }
}

fn draw(random: &dyn Random) -> Secret {
    let mut bytes = Zeroizing::new([0; KEY_LEN]);
    random.fill(bytes.as_mut_slice());
    Secret::new(&bytes)
}

/// The header of a keyring file, and its ciphertext with the tag.
fn split(file: &[u8]) -> Result<(KeyHeader, &[u8]), Error> {
    let (body, checksum) = file
        .split_last_chunk::<CHECKSUM_LEN>()
        .ok_or(Error::DamagedKeyring)?;
    if file.len() > Keyring::FILE_MAX
        || digest::digest(&digest::SHA256, body).as_ref() != checksum.as_slice()
    {
        return Err(Error::DamagedKeyring);
    }
    let (&version, rest) = body
        .strip_prefix(MAGIC)
        .and_then(<[u8]>::split_first)
        .ok_or(Error::DamagedKeyring)?;
    if version != VERSION {
        return Err(Error::NewerKeyring(version));
    }
    let (header, block) = rest
        .split_first_chunk::<{ KeyHeader::LEN }>()
        .ok_or(Error::DamagedKeyring)?;
    Ok((KeyHeader::from_bytes(header), block))
}
