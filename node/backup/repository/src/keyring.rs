//! Decides whether a location is encrypted, and keeps its keyring.
//!
//! ```text
//! unencrypted                      nodes without a key use the location
//! encrypted/keyring                the ID of the keyring
//! encrypted/keys/KEYRING-MASTER    the keyring, wrapped by one master key
//! encrypted/copies/                a second copy of `keyring` and `keys/`
//! encrypted/retired/KEYRING-MASTER the tombstone of a master key that must not open it again
//! encrypted/votes/                 the election of the keyring
//! encrypted/objects/               all other objects
//! ```
//!
//! The keyring never changes, so no process can hold an outdated one, and a rotation only adds a file. A new data key would
//! protect little, because a new backup shares most of its objects with older ones.
//!
//! Every backup needs the keyring, so either copy of its files is enough, and a writer replaces a copy that is bad.

use std::sync::Arc;

use bytes::Bytes;
use encryption::{KeyId, Keyring, MasterKeys, Random};
use futures_util::TryStreamExt as _;

use crate::election::elect;
use crate::error::{Error, Fault};
use crate::retirement::store_unless_retired;
use crate::store::{Conditional, Store};
use crate::wrapped::{KEYS, is_id, master_ids, store_wrapped, wrapped_names};

pub(crate) const UNENCRYPTED: &str = "unencrypted";
pub(crate) const ENCRYPTED: &str = "encrypted";
pub(crate) const OBJECTS: &str = "encrypted/objects";
const KEYRING: &str = "encrypted/keyring";
const ID_FILES: [&str; 2] = [KEYRING, "encrypted/copies/keyring"];
const VOTES: &str = "encrypted/votes";

/// The folders of the backups that a command takes. Without a key it leaves no other sign that the location is in use.
pub const FORMAT_1_FOLDERS: [&str; 3] = ["backups", "chunks", "pending"];

const ID_BYTES_MAX: usize = 256;

/// What a location is opened for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Nothing is written. With keys, the location must be encrypted, or whoever can write to it could pass off other data.
    Read,
    /// As [`Self::Read`], but without the keys. It is for an operator who has said that the location is not encrypted.
    ReadUnencrypted,
    /// Objects are also written and deleted. The location must have been created, so a node notices a directory that is not shared
    /// or not mounted.
    Write,
    /// As [`Self::Write`], but a new location is created, and is encrypted if there are keys. Any number of processes may race.
    Create,
}

impl Access {
    pub(crate) const fn writes(self) -> bool {
        matches!(self, Self::Write | Self::Create)
    }
}

async fn has_objects(store: &dyn Store, folder: &str) -> Result<bool, Error> {
    Ok(store.list(folder, None).try_next().await?.is_some())
}

/// Whether a location has an encrypted backup that a command has taken. This needs no key, because names are in the clear.
///
/// # Errors
/// The store fails.
///
/// # Cancel safety
/// Safe.
pub async fn has_encrypted_format_1(store: &dyn Store) -> Result<bool, Error> {
    has_objects(store, &format!("{OBJECTS}/backups")).await
}

async fn is_marked_unencrypted(store: &dyn Store) -> Result<bool, Error> {
    Ok(store.head(UNENCRYPTED).await?.is_some())
}

async fn has_unencrypted_objects(store: &dyn Store) -> Result<bool, Error> {
    for folder in FORMAT_1_FOLDERS {
        if has_objects(store, folder).await? {
            return Ok(true);
        }
    }
    is_marked_unencrypted(store).await
}

/// Whether an error is about one file, so that its copy may still be read.
const fn is_of_file(error: &Error) -> bool {
    matches!(
        error.fault,
        Fault::Damaged | Fault::Unusable | Fault::Archived
    )
}

async fn read_id(store: &dyn Store, name: &str) -> Result<Option<String>, Error> {
    let Some(bytes) = store.get(name, ID_BYTES_MAX).await? else {
        return Ok(None);
    };
    match std::str::from_utf8(&bytes).map(str::trim) {
        Ok(id) if is_id(id) => Ok(Some(id.to_owned())),
        Ok(_) | Err(_) => Err(Error::new(
            Fault::Damaged,
            format!("{name} is damaged; restore it from a copy"),
        )),
    }
}

async fn keyring_id(store: &dyn Store) -> Result<Option<String>, Error> {
    let (mut ids, mut damage) = (Vec::<String>::new(), None);
    for name in ID_FILES {
        match read_id(store, name).await {
            Ok(id) => ids.extend(id),
            Err(error) if is_of_file(&error) => damage = damage.or(Some(error)),
            Err(error) => return Err(error),
        }
    }
    // The file has no checksum, but an ID with a changed character names no keyring.
    if let [first, second] = ids.as_slice()
        && first != second
        && master_ids(store, first).await?.is_empty()
    {
        return Ok(Some(second.clone()));
    }
    match (ids.into_iter().next(), damage) {
        (None, Some(error)) => Err(error),
        (id, _) => Ok(id),
    }
}

fn not_encrypted(access: Access) -> Error {
    let remedy = if access.writes() {
        "encrypted backups need a location of their own"
    } else {
        "if that is as expected, repeat the command without a key"
    };
    let why = format!("a key is set, but the location is not encrypted; {remedy}");
    Error::new(Fault::NotEncrypted, why)
}

fn not_created() -> Error {
    Error::new(
        Fault::Missing,
        "no backup has been begun there; check the name, and that a directory is mounted and shared by all nodes",
    )
}

fn lost_keyring() -> Error {
    let why = format!(
        "it is encrypted, but {KEYRING} or the files in {KEYS} are missing; restore them from a copy"
    );
    Error::new(Fault::Missing, why)
}

/// Fails if a process without keys must not use the location. The caller adds the remedy, which differs for commands and nodes.
async fn check_unencrypted(store: &dyn Store, access: Access) -> Result<(), Error> {
    // Release 0.4 does not know about encryption, and what it has put beside encrypted objects stays readable.
    if !has_objects(store, ENCRYPTED).await?
        || !access.writes() && has_unencrypted_objects(store).await?
    {
        return Ok(());
    }
    let needed = match keyring_id(store).await? {
        Some(id) => format!(
            " with the master key {}",
            master_ids(store, &id).await?.join(" or ")
        ),
        None => String::new(),
    };
    let why = format!("it is encrypted{needed}, but no key is set");
    Err(Error::new(Fault::WrongKey, why))
}

/// Lets a node without keys write. Each side writes its own mark before it looks for the other's, so of a node with keys and one
/// without that race for a new location, at most one goes on.
pub(crate) async fn claim_unencrypted(store: &dyn Store, access: Access) -> Result<(), Error> {
    if is_marked_unencrypted(store).await? {
        return check_unencrypted(store, access).await;
    }
    if access != Access::Create {
        return Err(not_created());
    }
    store.put(UNENCRYPTED, Bytes::new()).await?;
    check_unencrypted(store, access).await
}

/// Replaces the copies of the ID, and of the keyring under the current master key, that are missing or cannot be read.
async fn heal(
    store: &dyn Store,
    keyring: &Keyring,
    keys: &MasterKeys,
    random: &Arc<dyn Random>,
) -> Result<(), Error> {
    let id = keyring.id().to_string();
    for name in ID_FILES {
        match read_id(store, name).await {
            Ok(Some(found)) if found == id => {}
            Err(error) if !is_of_file(&error) => return Err(error),
            Ok(_) | Err(_) => store.put(name, Bytes::from(format!("{id}\n"))).await?,
        }
    }
    for name in wrapped_names(&id, &keys.current_id().to_string()) {
        match read_wrapped(store, &name, &id, keys, random).await {
            Ok(Some(_)) => {}
            Err(error) if !is_of_file(&error) => return Err(error),
            Ok(None) | Err(_) => store_unless_retired(store, &name, keyring, keys).await?,
        }
    }
    Ok(())
}

/// Returns the ID of the keyring that all processes use.
async fn create(
    store: &dyn Store,
    keys: &MasterKeys,
    random: &Arc<dyn Random>,
) -> Result<String, Error> {
    let keyring = Keyring::generate(Arc::clone(random));
    let own = keyring.id().to_string();
    store_wrapped(store, &keyring, keys).await?;
    let elected = elect(store, VOTES, &own).await?;
    if elected != own {
        // If it stays, nobody reads it.
        for name in wrapped_names(&own, &keys.current_id().to_string()) {
            let _is_deleted = store.delete(&name).await;
        }
    }
    // The condition also covers a network file system whose listings lag.
    let id = Bytes::from(format!("{elected}\n"));
    if store.put_if_absent(KEYRING, id.clone()).await? == Conditional::Unsupported {
        store.put(KEYRING, id).await?;
    }
    keyring_id(store).await?.ok_or_else(lost_keyring)
}

async fn find_or_create(
    store: &dyn Store,
    keys: &MasterKeys,
    access: Access,
    random: &Arc<dyn Random>,
) -> Result<String, Error> {
    if let Some(id) = keyring_id(store).await? {
        return Ok(id);
    }
    if has_objects(store, OBJECTS).await? {
        // Another process may have created the keyring just now.
        return keyring_id(store).await?.ok_or_else(lost_keyring);
    }
    if has_unencrypted_objects(store).await? {
        return Err(not_encrypted(access));
    }
    if access != Access::Create {
        return Err(not_created());
    }
    create(store, keys, random).await
}

async fn read_wrapped(
    store: &dyn Store,
    name: &str,
    id: &str,
    keys: &MasterKeys,
    random: &Arc<dyn Random>,
) -> Result<Option<Keyring>, Error> {
    let Some(file) = store.get(name, Keyring::FILE_MAX).await? else {
        return Ok(None);
    };
    match Keyring::open(&file, keys, Arc::clone(random)) {
        Ok(keyring) if keyring.id().to_string() == id => Ok(Some(keyring)),
        Ok(_) => Err(Error::new(
            Fault::Damaged,
            "it is the keyring of another location",
        )),
        Err(error @ encryption::Error::NewerKeyring(_)) => {
            Err(Error::new(Fault::Unusable, error.to_string()))
        }
        Err(error) => Err(Error::new(Fault::Damaged, error.to_string())),
    }
}

/// Returns the keyring, and the master key that has opened it.
async fn unwrap_keyring(
    store: &dyn Store,
    id: &str,
    keys: &MasterKeys,
    random: &Arc<dyn Random>,
) -> Result<(Keyring, KeyId), Error> {
    let mut damage = None;
    for master in keys.ids() {
        for name in wrapped_names(id, &master.to_string()) {
            match read_wrapped(store, &name, id, keys, random).await {
                Ok(Some(keyring)) => return Ok((keyring, master)),
                Ok(None) => {}
                Err(error) if is_of_file(&error) => damage = damage.or(Some(error.about(&name))),
                Err(error) => return Err(error),
            }
        }
    }
    if let Some(error) = damage {
        return Err(error);
    }
    let needed = master_ids(store, id).await?;
    if needed.is_empty() {
        return Err(lost_keyring());
    }
    let given = Vec::from_iter(keys.ids().iter().map(KeyId::to_string));
    let (needed, given) = (needed.join(" or "), given.join(", "));
    let why = format!(
        "it is encrypted with the master key {needed}, but the given keys are {given}; add the key {needed} as a further line"
    );
    Err(Error::new(Fault::WrongKey, why))
}

/// Returns the keyring of an encrypted location. If `access` writes, the first of the keys opens the location from now on,
/// unless it is retired.
pub(crate) async fn unlock(
    store: &dyn Store,
    keys: Option<&MasterKeys>,
    access: Access,
    random: &Arc<dyn Random>,
) -> Result<Option<Keyring>, Error> {
    let (Some(keys), false) = (keys, access == Access::ReadUnencrypted) else {
        check_unencrypted(store, access).await?;
        return Ok(None);
    };
    let id = find_or_create(store, keys, access, random).await?;
    let (keyring, master) = unwrap_keyring(store, &id, keys, random).await?;
    if access.writes() {
        if is_marked_unencrypted(store).await? {
            return Err(not_encrypted(access));
        }
        if master != keys.current_id() {
            for name in wrapped_names(&id, &keys.current_id().to_string()) {
                store_unless_retired(store, &name, &keyring, keys).await?;
            }
        }
        // A prune must still be able to open a full location.
        if let Err(error) = heal(store, &keyring, keys, random).await {
            tracing::warn!(%error, "failed to check or replace the copies of the keyring of a backup location");
        }
    }
    Ok(Some(keyring))
}
