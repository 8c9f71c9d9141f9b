//! The keyring of a data directory: its creation, its checks at a start, and the rotation of its master key.
//!
//! ```text
//!  switching on   KEYRING ─► KEYRING.copy ─► FORMAT names the keyring ─► files are encrypted with it
//!  rotation       KEYRING ─► KEYRING.copy ─► files are encrypted with the new data key
//! ```
//!
//! Each file is replaced by a rename, and a key is used only when both have it. So either file is enough, and one bad sector does
//! not lose the node's data. Since `FORMAT` names the keyring, a lost one is never replaced by a new one.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use backend::{Factory, Feature};
use encryption::{KeyId, Keyring, MasterKeys, Random};
use node_env::files::{read_optional, replace_file};
use node_env::{Env, FileError, FileErrorKind, Files, SyncPoint};
use parking_lot::Mutex;

use super::directories::copies::differ_in_one_bit;
use super::directories::{claim, set_keyring, stored_keyring};
use crate::error::StorageError;
use crate::options::StorageOptions;

/// Operators know these lines by this name.
const LOGGER: &str = "node_storage::keyring_file";

const SYNC_KEYRING: SyncPoint = SyncPoint("storage.keyring");
const FILES: [&str; 2] = ["KEYRING", "KEYRING.copy"];
const NEW_FILE: &str = "KEYRING.new";

/// Why a keyring was not opened or rotated. No key is lost after any of them.
#[derive(Debug, thiserror::Error)]
pub enum KeyringError {
    /// The directory is encrypted, and the node has no master key.
    #[error(
        "{} is encrypted; set encryption_key_file or encryption_key_command. To switch encryption off, replace the node",
        .0.display()
    )]
    NoMasterKey(PathBuf),
    /// The engine cannot encrypt.
    #[error(
        "the engine `{0}` does not support encryption at rest; use the engine `sstable`, to which `messina convert` changes \
         existing data, or remove the key option"
    )]
    Unsupported(&'static str),
    /// Both files are missing or damaged.
    #[error(
        "{} and its copy are missing or damaged, and the data cannot be read without them; restore one of them, or replace the node",
        .0.display()
    )]
    Lost(PathBuf),
    /// A file belongs to other data.
    #[error("{} is the keyring {found} of another node, and this data needs {needed}; restore the right file", .file.display())]
    Foreign {
        /// The keyring file.
        file: PathBuf,
        /// The ID of its keyring.
        found: KeyId,
        /// The ID that `FORMAT` names.
        needed: String,
    },
    /// A file needs another master key or a newer release, or takes no further key.
    #[error("{}: {cause}", .file.display())]
    Refused {
        /// The keyring file.
        file: PathBuf,
        /// What is wrong.
        cause: encryption::Error,
    },
    /// A file cannot be read or written.
    #[error(transparent)]
    File(#[from] FileError),
    /// The directories cannot be taken into use.
    #[error(transparent)]
    Storage(#[from] StorageError),
}

/// The keyring of a running node, and its files.
pub struct KeyringFile {
    copies: Copies,
    keyring: Arc<Keyring>,
    /// The master key that wraps both files.
    master: Mutex<KeyId>,
    /// Two rotations would share the temporary file.
    rotating: Mutex<()>,
}

impl KeyringFile {
    /// Opens the keyring of a data directory, or creates it. It rotates if the first master key is a new one. Blocks.
    ///
    /// It comes before [`crate::Storage::open`], whose `Env` must then have the keyring.
    ///
    /// # Errors
    /// [`KeyringError`]. A wrong key, a lost keyring or an unfit engine changes nothing on disk.
    pub fn open(
        env: &Env,
        options: &StorageOptions,
        factory: &dyn Factory,
        masters: &MasterKeys,
    ) -> Result<Self, KeyringError> {
        if !Feature::Encryption.is_supported_by(factory) {
            return Err(KeyringError::Unsupported(factory.name()));
        }
        let copies = Copies::of(env, &options.directory);
        // A claim may write, so a refusal comes first.
        copies.read_at_start(masters)?;
        let files = &*env.files;
        let _locks = claim(files, options, factory, &mut env.rng("directories"))?;
        let found = copies.read_at_start(masters)?;
        let keyring = copies.complete(found, masters)?;
        // The process that wrote a file may have been killed before its name was durable.
        files.sync_dir(&options.directory, SYNC_KEYRING)?;
        let (named, id) = (stored_keyring(files, &options.directory)?, keyring.id());
        if named != Some(id.to_string()) {
            set_keyring(files, options, id.to_string())?;
        }
        if named.is_none() {
            tracing::info!(target: LOGGER, master_key = %masters.current_id(), "switched on encryption at rest");
        }
        Ok(Self {
            copies,
            keyring: Arc::new(keyring),
            master: Mutex::new(masters.current_id()),
            rotating: Mutex::default(),
        })
    }

    /// Refuses an encrypted directory, for a node without master keys. It writes nothing. Blocks.
    ///
    /// # Errors
    /// [`KeyringError::NoMasterKey`], or the files'.
    pub fn check_absent(env: &Env, directory: &Path) -> Result<(), KeyringError> {
        // A keyring that `FORMAT` does not name yet has encrypted nothing.
        match stored_keyring(&*env.files, directory)? {
            Some(_) => Err(KeyringError::NoMasterKey(directory.to_owned())),
            None => Ok(()),
        }
    }

    /// The keyring, which gains a key at each rotation.
    #[must_use]
    pub const fn keyring(&self) -> &Arc<Keyring> {
        &self.keyring
    }

    /// The master key that the next start needs.
    #[must_use]
    pub fn master_key(&self) -> KeyId {
        *self.master.lock()
    }

    /// Fails as a start with these keys would. It writes nothing. Blocks.
    ///
    /// # Errors
    /// [`KeyringError`].
    pub fn check(&self, masters: &MasterKeys) -> Result<(), KeyringError> {
        let _alone = self.rotating.lock();
        let needed = Some(self.keyring.id().to_string());
        self.copies.read_usable(masters, needed).map(drop)
    }

    /// Wraps the keyring with the first of `masters`, and adds a data key, unless that master key wraps it already.
    /// It also rewrites a file that is missing or damaged, or whose master key is lost. Blocks.
    ///
    /// # Errors
    /// [`KeyringError`].
    pub fn rotate(&self, masters: &MasterKeys) -> Result<(), KeyringError> {
        let _alone = self.rotating.lock();
        let refused = |cause| self.copies.refused(cause);
        // A file that the keys do not open is no obstacle, because this process has every data key that was used.
        let mut found = self
            .copies
            .read_all(masters, Some(self.keyring.id().to_string()))?;
        let stored = if let Some(stored) = &found.keyring {
            let known = stored.key_count();
            stored.adopt(&self.keyring).map_err(refused)?;
            found.is_complete &= stored.key_count() == known;
            self.copies.complete(found, masters)?
        } else {
            let rotated = self.keyring.rotated().map_err(refused)?;
            self.copies.store(&rotated, masters)?;
            tracing::info!(target: LOGGER, master_key = %masters.current_id(), "wrote the keyring from memory");
            rotated
        };
        // An earlier try may have failed before a name was durable.
        self.copies
            .files
            .sync_dir(&self.copies.directory, SYNC_KEYRING)?;
        self.keyring.adopt(&stored).map_err(refused)?;
        *self.master.lock() = masters.current_id();
        Ok(())
    }
}

/// The two files.
struct Copies {
    files: Arc<dyn Files>,
    random: Arc<dyn Random>,
    directory: PathBuf,
}

/// What the files hold.
struct Found {
    /// The keys of all whole files.
    keyring: Option<Keyring>,
    /// Whether both files are whole and equal.
    is_complete: bool,
    /// Whether a file is wrapped by a master key that is not the first.
    has_older_master: bool,
    /// The refusal of a whole file that the master keys do not open, unless the other file has more keys.
    locked: Option<KeyringError>,
}

impl Copies {
    fn of(env: &Env, directory: &Path) -> Self {
        Self {
            files: Arc::clone(&env.files),
            random: Arc::clone(&env.key_random),
            directory: directory.to_owned(),
        }
    }

    fn first_path(&self) -> PathBuf {
        let [first, _] = FILES;
        self.directory.join(first)
    }

    fn refused(&self, cause: encryption::Error) -> KeyringError {
        let file = self.first_path();
        KeyringError::Refused { file, cause }
    }

    fn read_at_start(&self, masters: &MasterKeys) -> Result<Found, KeyringError> {
        let needed = stored_keyring(&*self.files, &self.directory)?;
        self.read_usable(masters, needed)
    }

    fn read_usable(
        &self,
        masters: &MasterKeys,
        needed: Option<String>,
    ) -> Result<Found, KeyringError> {
        let is_encrypted = needed.is_some();
        let mut found = self.read_all(masters, needed)?;
        // That file may have a key that the other one lacks.
        if let Some(error) = found.locked.take() {
            return Err(error);
        }
        if is_encrypted && found.keyring.is_none() {
            return Err(KeyringError::Lost(self.first_path()));
        }
        Ok(found)
    }

    fn read_all(
        &self,
        masters: &MasterKeys,
        needed: Option<String>,
    ) -> Result<Found, KeyringError> {
        let (mut all, mut whole) = (None::<Keyring>, Vec::<Vec<u8>>::new());
        let mut locked = Vec::new();
        for name in FILES {
            let file = self.directory.join(name);
            let bytes = match read_optional(&*self.files, &file, Keyring::FILE_MAX as u64) {
                Ok(Some(bytes)) => bytes,
                Ok(None) => continue,
                Err(error) if is_lost(&error) => continue,
                Err(error) => return Err(error.into()),
            };
            let keyring = match Keyring::open(&bytes, masters, Arc::clone(&self.random)) {
                Ok(keyring) => keyring,
                Err(encryption::Error::DamagedKeyring) => continue,
                Err(cause @ encryption::Error::WrongMasterKey { .. }) => {
                    locked.push((bytes.len(), KeyringError::Refused { file, cause }));
                    continue;
                }
                Err(cause) => return Err(KeyringError::Refused { file, cause }),
            };
            let found = keyring.id();
            // An ID that is so close is this one, after a flipped bit in `FORMAT`.
            let is_foreign = |id: &String| {
                let found = found.to_string();
                *id != found && !differ_in_one_bit(id.as_bytes(), found.as_bytes())
            };
            if let Some(needed) = needed.clone().filter(is_foreign) {
                return Err(KeyringError::Foreign {
                    file,
                    found,
                    needed,
                });
            }
            if let Some(first) = &all {
                first.adopt(&keyring).map_err(|cause| self.refused(cause))?;
            } else {
                all = Some(keyring);
            }
            whole.push(bytes);
        }
        let current = Ok(masters.current_id());
        Ok(Found {
            keyring: all,
            is_complete: matches!(whole.as_slice(), [first, second] if first == second),
            has_older_master: !locked.is_empty()
                || whole.iter().any(|one| Keyring::wrapped_by(one) != current),
            // A crash during the replacement of a lost master key leaves the shorter, older file under that key.
            locked: locked
                .into_iter()
                .find(|(len, _)| whole.iter().all(|one| one.len() <= *len))
                .map(|(_, error)| error),
        })
    }

    /// Returns a keyring that both files hold under the first master key.
    fn complete(&self, found: Found, masters: &MasterKeys) -> Result<Keyring, KeyringError> {
        let keyring = match found.keyring {
            None => Keyring::generate(Arc::clone(&self.random)),
            Some(old) if found.has_older_master => {
                old.rotated().map_err(|cause| self.refused(cause))?
            }
            Some(keyring) if found.is_complete => return Ok(keyring),
            Some(keyring) => {
                tracing::warn!(target: LOGGER, "a keyring file is missing, damaged or out of date; rewriting both");
                keyring
            }
        };
        self.store(&keyring, masters)?;
        if found.has_older_master {
            tracing::info!(target: LOGGER, master_key = %masters.current_id(), "rotated the master key");
        }
        Ok(keyring)
    }

    fn store(&self, keyring: &Keyring, masters: &MasterKeys) -> Result<(), FileError> {
        let (bytes, new) = (keyring.wrap(masters), self.directory.join(NEW_FILE));
        for name in FILES {
            let (files, path) = (&*self.files, self.directory.join(name));
            replace_file(files, &new, &path, &bytes, SYNC_KEYRING, SYNC_KEYRING)?;
        }
        Ok(())
    }
}

/// Whether the content of a file is gone, as opposed to out of reach for now.
fn is_lost(error: &FileError) -> bool {
    [FileErrorKind::TooLarge, FileErrorKind::Device].contains(&error.kind)
}
