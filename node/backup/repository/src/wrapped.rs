//! The files of a location that hold its keyring, wrapped by one master key each.

use std::collections::BTreeSet;

use encryption::{Keyring, MasterKeys};
use futures_util::TryStreamExt as _;

use crate::error::Error;
use crate::store::Store;

pub(crate) const KEYS: &str = "encrypted/keys";
const KEY_FOLDERS: [&str; 2] = [KEYS, "encrypted/copies/keys"];

/// A message names at most so many master keys.
const NAMED_KEYS_MAX: usize = 32;

pub(crate) fn wrapped_names(keyring: &str, master: &str) -> [String; 2] {
    KEY_FOLDERS.map(|folder| format!("{folder}/{keyring}-{master}"))
}

pub(crate) fn is_id(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphanumeric())
}

/// The IDs of the master keys that open a keyring.
pub(crate) async fn master_ids(store: &dyn Store, keyring: &str) -> Result<Vec<String>, Error> {
    let mut ids = BTreeSet::<String>::new();
    for folder in KEY_FOLDERS {
        let (mut objects, prefix) = (store.list(folder, None), format!("{folder}/{keyring}-"));
        while ids.len() < NAMED_KEYS_MAX
            && let Some(object) = objects.try_next().await?
        {
            let id = object.name.strip_prefix(&prefix).filter(|id| is_id(id));
            ids.extend(id.map(str::to_owned));
        }
    }
    Ok(Vec::from_iter(ids))
}

/// Lets the current master key open the keyring, even if that key is retired.
pub(crate) async fn store_wrapped(
    store: &dyn Store,
    keyring: &Keyring,
    keys: &MasterKeys,
) -> Result<(), Error> {
    for name in wrapped_names(&keyring.id().to_string(), &keys.current_id().to_string()) {
        store.put(&name, keyring.wrap(keys).into()).await?;
    }
    Ok(())
}
