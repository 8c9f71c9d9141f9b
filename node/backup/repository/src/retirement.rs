//! Stops a master key from opening a location, also while writers that have it replace the missing files of the keyring.
//!
//! A retirement writes a tombstone and then deletes the key's files. A writer puts such a file and then looks for the tombstone. So
//! at least one of them deletes the file. Each ends by writing the keyring or by seeing that another key opens it, so a race
//! leaves some key.

use bytes::Bytes;
use encryption::{Keyring, MasterKeys};

use crate::error::{Error, Fault};
use crate::store::Store;
use crate::wrapped::{is_id, master_ids, store_wrapped, wrapped_names};

fn tombstone(keyring: &Keyring, master: &str) -> String {
    format!("encrypted/retired/{}-{master}", keyring.id())
}

pub(crate) async fn is_retired(
    store: &dyn Store,
    keyring: &Keyring,
    master: &str,
) -> Result<bool, Error> {
    let name = tombstone(keyring, master);
    Ok(store.head(&name).await?.is_some())
}

/// Whether a key that is not retired opens the keyring.
async fn has_live_key(store: &dyn Store, keyring: &Keyring) -> Result<bool, Error> {
    let id = keyring.id().to_string();
    for master in master_ids(store, &id).await? {
        if !is_retired(store, keyring, &master).await? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Writes the file `name` of the keyring under the current master key, unless that key is retired before or meanwhile.
pub(crate) async fn store_unless_retired(
    store: &dyn Store,
    name: &str,
    keyring: &Keyring,
    keys: &MasterKeys,
) -> Result<(), Error> {
    let master = keys.current_id().to_string();
    if is_retired(store, keyring, &master).await? {
        return Ok(());
    }
    // A write that fails may have taken effect too.
    let written = store.put(name, keyring.wrap(keys).into()).await;
    if !is_retired(store, keyring, &master).await? || !has_live_key(store, keyring).await? {
        return written;
    }
    let deleted = store.delete(name).await;
    if has_live_key(store, keyring).await != Ok(true) {
        return store.put(name, keyring.wrap(keys).into()).await;
    }
    deleted
}

/// Takes back the retirement of the current master key. Only an operator's command does so, because a node may have an old list.
pub(crate) async fn reinstate(
    store: &dyn Store,
    keyring: &Keyring,
    keys: &MasterKeys,
) -> Result<(), Error> {
    let master = keys.current_id().to_string();
    if !is_retired(store, keyring, &master).await? {
        return Ok(());
    }
    let name = tombstone(keyring, &master);
    store.delete(&name).await?;
    store_wrapped(store, keyring, keys).await
}

/// Refuses to retire the key `retired` before anything is changed.
pub(crate) async fn check_retirement(
    store: &dyn Store,
    keyring: &Keyring,
    keys: &MasterKeys,
    retired: Option<&str>,
) -> Result<(), Error> {
    let Some(retired) = retired else {
        return Ok(());
    };
    if retired == keys.current_id().to_string() {
        return Err(Error::refused(format!(
            "{retired} is the first of the given keys; put the key that stays on the first line"
        )));
    }
    let [name, copy] = wrapped_names(&keyring.id().to_string(), retired);
    if !is_id(retired) || store.head(&name).await?.is_none() && store.head(&copy).await?.is_none() {
        // The text is not quoted, because it may be a key that was mistaken for its ID.
        let why =
            "the key to retire does not open it; give an ID as `messina backup rekey` prints it";
        return Err(Error::new(Fault::Missing, why));
    }
    Ok(())
}

/// Removes the copies of the keyring that the master key `retired` opens.
pub(crate) async fn retire(
    store: &dyn Store,
    keyring: &Keyring,
    keys: &MasterKeys,
    retired: &str,
) -> Result<(), Error> {
    let [name, copy] = wrapped_names(&keyring.id().to_string(), retired);
    let mark = tombstone(keyring, retired);
    store.put(&mark, Bytes::new()).await?;
    store.delete(&name).await?;
    store.delete(&copy).await?;
    // If two commands retire each other's keys at once, the last request is still a write.
    store_wrapped(store, keyring, keys).await
}
