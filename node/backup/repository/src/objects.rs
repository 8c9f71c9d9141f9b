//! The objects of an open location: their stored names, and their encryption.

use std::sync::Arc;

use bytes::Bytes;
use encryption::{DOCUMENT_OVERHEAD, KeyedHasher, Keyring};
use futures_util::{StreamExt as _, future, stream};

use crate::error::{Error, Fault};
use crate::keyring::{ENCRYPTED, OBJECTS, UNENCRYPTED};
use crate::store::{Conditional, Listing, OBJECT_BYTES_MAX, Object, Store};

/// Both purposes are part of the format.
const OBJECT_PURPOSE: &str = "backup object";
const NAME_PURPOSE: &str = "backup name";

#[derive(Debug)]
pub(crate) struct Objects {
    pub(crate) store: Arc<dyn Store>,
    pub(crate) keyring: Option<Keyring>,
    hasher: Option<KeyedHasher>,
    is_writable: bool,
}

fn is_reserved(name: &str) -> bool {
    name == UNENCRYPTED || name.split('/').next() == Some(ENCRYPTED)
}

/// Names may come from manifests, and must not lead out of the location.
fn check_name(name: &str) -> Result<(), Error> {
    if name.split('/').any(|part| ["", ".", ".."].contains(&part))
        || name.contains(char::is_control)
        || is_reserved(name)
    {
        return Err(Error::refused("the name is invalid"));
    }
    Ok(())
}

/// An object as callers know it, or `None` if it is not theirs.
fn visible(mut object: Object, is_encrypted: bool) -> Option<Object> {
    if is_encrypted {
        let name = object.name.strip_prefix(OBJECTS)?.strip_prefix('/')?;
        object.name = name.to_owned();
        object.bytes = object.bytes.saturating_sub(DOCUMENT_OVERHEAD as u64);
    }
    (!is_reserved(&object.name)).then_some(object)
}

impl Objects {
    pub(crate) fn new(store: Arc<dyn Store>, keyring: Option<Keyring>, is_writable: bool) -> Self {
        Self {
            store,
            hasher: keyring.as_ref().map(|one| one.hasher(NAME_PURPOSE)),
            keyring,
            is_writable,
        }
    }

    pub(crate) fn content_id(&self, hash: u128) -> u128 {
        let Some(mut hasher) = self.hasher.clone() else {
            return hash;
        };
        hasher.update(&hash.to_be_bytes());
        let half = hasher.finish().into_iter().take(16);
        half.fold(0_u128, |id, byte| (id << 8) | u128::from(byte))
    }

    fn prefixed(&self, name: &str) -> String {
        if self.keyring.is_none() {
            name.to_owned()
        } else if name.is_empty() {
            OBJECTS.to_owned()
        } else {
            format!("{OBJECTS}/{name}")
        }
    }

    /// The name in the store, for messages.
    pub(crate) fn subject(&self, location: &str, name: &str) -> String {
        format!("{location}/{}", self.prefixed(name))
    }

    fn stored_name(&self, name: &str) -> Result<String, Error> {
        check_name(name).map(|()| self.prefixed(name))
    }

    pub(crate) fn check_writable(&self) -> Result<(), Error> {
        if !self.is_writable {
            return Err(Error::refused("the location is open only for reading"));
        }
        Ok(())
    }

    fn encode(&self, name: &str, bytes: Bytes) -> Result<(String, Bytes), Error> {
        self.check_writable()?;
        let stored = self.stored_name(name)?;
        if bytes.len() > OBJECT_BYTES_MAX {
            return Err(Error::refused("it would be too long to read"));
        }
        let bytes = match &self.keyring {
            Some(keyring) => Bytes::from(keyring.encrypt(OBJECT_PURPOSE, name.as_bytes(), &bytes)),
            None => bytes,
        };
        Ok((stored, bytes))
    }

    pub(crate) async fn put(&self, name: &str, bytes: Bytes) -> Result<(), Error> {
        let (stored, bytes) = self.encode(name, bytes)?;
        self.store.put(&stored, bytes).await
    }

    pub(crate) async fn put_if_absent(
        &self,
        name: &str,
        bytes: Bytes,
    ) -> Result<Conditional, Error> {
        let (stored, bytes) = self.encode(name, bytes)?;
        self.store.put_if_absent(&stored, bytes).await
    }

    /// Bytes can also go wrong on their way here, so an object is called damaged only if two reads and its length agree.
    pub(crate) async fn get(&self, name: &str, bytes_max: usize) -> Result<Option<Bytes>, Error> {
        let (stored, bytes_max) = (self.stored_name(name)?, bytes_max.min(OBJECT_BYTES_MAX));
        let Some(keyring) = &self.keyring else {
            return self.store.get(&stored, bytes_max).await;
        };
        let bytes_max = bytes_max + DOCUMENT_OVERHEAD;
        let Some(first) = self.store.get(&stored, bytes_max).await? else {
            return Ok(None);
        };
        if let Ok(bytes) = keyring.decrypt(OBJECT_PURPOSE, name.as_bytes(), &first) {
            return Ok(Some(bytes.into()));
        }
        let Some(second) = self.store.get(&stored, bytes_max).await? else {
            return Ok(None);
        };
        let error = match keyring.decrypt(OBJECT_PURPOSE, name.as_bytes(), &second) {
            Ok(bytes) => return Ok(Some(bytes.into())),
            Err(error) => error,
        };
        let Some(object) = self.store.head(&stored).await? else {
            return Ok(None);
        };
        Err(if first == second && object.bytes == second.len() as u64 {
            Error::new(Fault::Damaged, format!("it is damaged: {error}"))
        } else {
            Error::new(
                Fault::Unreachable,
                "reads returned different bytes or lengths; check the network, proxies and the storage server",
            )
        })
    }

    pub(crate) async fn head(&self, name: &str) -> Result<Option<Object>, Error> {
        let stored = self.stored_name(name)?;
        let object = self.store.head(&stored).await?;
        Ok(object.and_then(|object| visible(object, self.keyring.is_some())))
    }

    pub(crate) async fn delete(&self, name: &str) -> Result<(), Error> {
        self.check_writable()?;
        let stored = self.stored_name(name)?;
        self.store.delete(&stored).await
    }

    pub(crate) fn list(&self, folder: &str, after: Option<&str>) -> Listing {
        if !folder.is_empty()
            && let Err(error) = check_name(folder)
        {
            return stream::iter([Err(error)]).boxed();
        }
        let after = after.map(|after| self.prefixed(after));
        let is_encrypted = self.keyring.is_some();
        let folder = self.prefixed(folder);
        // The top of a directory may also have files of others.
        let objects = if self.is_writable && !folder.is_empty() {
            self.store.list_and_clean(&folder, after.as_deref())
        } else {
            self.store.list(&folder, after.as_deref())
        };
        objects
            .filter_map(move |listed: Result<Object, Error>| {
                future::ready(listed.map(|one| visible(one, is_encrypted)).transpose())
            })
            .boxed()
    }
}
