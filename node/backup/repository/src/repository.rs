//! An open location.

use std::sync::Arc;

use bytes::Bytes;
use encryption::{MasterKeys, Random};
use futures_util::future::BoxFuture;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use crate::error::{Error, Fault};
use crate::keyring::{self, Access};
use crate::location::Location;
use crate::objects::Objects;
use crate::store::{Conditional, Listing, Object, Store};
use crate::workers::Queue;
use crate::{retirement, wrapped};

/// A node's thread hands over so many objects of a listing at a time.
const PAGE_OBJECTS: usize = 1_000;

/// The objects of a location. Clones share everything, and any thread may use them.
///
/// A name has parts that are separated by `/`. It is not `unencrypted`, is not below `encrypted/`, and is not the folder of another
/// name. **Names are not encrypted**, so they must not have user data, or a hash of it that has not gone through
/// [`Self::content_id`].
///
/// Requests to S3 are retried for about a minute. All methods are cancel safe, but a write may still take effect afterwards.
#[derive(Clone, Debug)]
pub struct Repository {
    name: Arc<str>,
    objects: Arc<Objects>,
    /// A command has none, and does the work on its own thread.
    queue: Option<Queue>,
}

/// A page of a listing, and the rest unless it has ended.
type Page = (Vec<Object>, Option<Listing>);

async fn read_page(mut objects: Listing) -> Result<Page, Error> {
    let mut page = Vec::new();
    while page.len() < PAGE_OBJECTS {
        let Some(object) = objects.try_next().await? else {
            return Ok((page, None));
        };
        page.push(object);
    }
    Ok((page, Some(objects)))
}

async fn next_page(queue: Queue, objects: Option<Listing>) -> Result<Option<Page>, Error> {
    match objects {
        Some(objects) => queue.run(0, Box::pin(read_page(objects))).await.map(Some),
        None => Ok(None),
    }
}

impl Repository {
    /// Opens a location for a command. Nodes use [`crate::Repositories`].
    ///
    /// # Errors
    /// The store fails, or the keys do not fit the location. In the second case nothing is changed.
    pub async fn open(
        store: Arc<dyn Store>,
        location: &Location,
        keys: Option<&MasterKeys>,
        access: Access,
        random: Arc<dyn Random>,
    ) -> Result<Self, Error> {
        let keyring = keyring::unlock(&*store, keys, access, &random).await;
        let keyring = keyring.map_err(|error| error.about(location.name()))?;
        Ok(Self {
            name: location.name().into(),
            objects: Arc::new(Objects::new(store, keyring, access.writes())),
            queue: None,
        })
    }

    pub(crate) fn with_queue(self, queue: Queue) -> Self {
        let queue = Some(queue);
        Self { queue, ..self }
    }

    /// The URL of the location.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Whether its objects are encrypted.
    #[must_use]
    pub fn is_encrypted(&self) -> bool {
        self.objects.keyring.is_some()
    }

    /// What stands for a hash of content in a name: a keyed hash that no rotation changes, or without encryption `hash` itself.
    /// It cannot be reversed, so compare a listing with the IDs of the known hashes.
    #[must_use]
    pub fn content_id(&self, hash: u128) -> u128 {
        self.objects.content_id(hash)
    }

    /// An error that names an object as the errors of this type do.
    pub fn error(&self, fault: Fault, name: &str, why: impl std::fmt::Display) -> Error {
        Error::new(fault, why.to_string()).about(&self.objects.subject(&self.name, name))
    }

    async fn run<T: Send + 'static>(
        &self,
        name: &str,
        bytes: usize,
        request: BoxFuture<'static, Result<T, Error>>,
    ) -> Result<T, Error> {
        let result = match &self.queue {
            Some(queue) => queue.run(bytes, request).await,
            None => request.await,
        };
        result.map_err(|error| self.error(error.fault, name, error.message))
    }

    /// Writes or replaces an object, atomically and durably.
    ///
    /// # Errors
    /// The store fails, or the object is longer than [`crate::OBJECT_BYTES_MAX`].
    pub async fn put(&self, name: &str, bytes: Bytes) -> Result<(), Error> {
        let (objects, own, len) = (Arc::clone(&self.objects), name.to_owned(), bytes.len());
        let request = async move { objects.put(&own, bytes).await };
        self.run(name, len, Box::pin(request)).await
    }

    /// Writes an object unless one has that name. Not every store can do that, so nothing may rely on it for safety.
    ///
    /// # Errors
    /// As [`Self::put`].
    pub async fn put_if_absent(&self, name: &str, bytes: Bytes) -> Result<Conditional, Error> {
        let (objects, own, len) = (Arc::clone(&self.objects), name.to_owned(), bytes.len());
        let request = async move { objects.put_if_absent(&own, bytes).await };
        self.run(name, len, Box::pin(request)).await
    }

    /// Reads an object, if there is one. The request counts as `bytes_max` bytes in flight, so give the length if it is known.
    ///
    /// # Errors
    /// The store fails. The object is [`Fault::Damaged`] if it is longer, or if it was not encrypted under this name.
    pub async fn get(&self, name: &str, bytes_max: usize) -> Result<Option<Bytes>, Error> {
        let (objects, own) = (Arc::clone(&self.objects), name.to_owned());
        let request = async move { objects.get(&own, bytes_max).await };
        self.run(name, bytes_max, Box::pin(request)).await
    }

    /// Reads an object that must exist.
    ///
    /// # Errors
    /// As [`Self::get`], and [`Fault::Missing`].
    pub async fn get_existing(&self, name: &str, bytes_max: usize) -> Result<Bytes, Error> {
        let bytes = self.get(name, bytes_max).await?;
        bytes.ok_or_else(|| self.error(Fault::Missing, name, "it is missing"))
    }

    /// Describes an object, if there is one, with its length before encryption.
    ///
    /// # Errors
    /// The store fails.
    pub async fn head(&self, name: &str) -> Result<Option<Object>, Error> {
        let (objects, own) = (Arc::clone(&self.objects), name.to_owned());
        let request = async move { objects.head(&own).await };
        self.run(name, 0, Box::pin(request)).await
    }

    /// Deletes an object, which need not exist.
    ///
    /// # Errors
    /// The store fails.
    pub async fn delete(&self, name: &str) -> Result<(), Error> {
        let (objects, own) = (Arc::clone(&self.objects), name.to_owned());
        let request = async move { objects.delete(&own).await };
        self.run(name, 0, Box::pin(request)).await
    }

    /// The objects at any depth below `folder` whose whole names are greater than `after`, with their lengths before encryption.
    /// `folder` does not end with `/`, and is empty for the whole location. Objects that are written meanwhile may be left out.
    /// If the location is open for writes, it also removes the temporary files and empty folders in `folder` that are over a day old.
    pub fn list(&self, folder: &str, after: Option<&str>) -> Listing {
        let mut objects = self.objects.list(folder, after);
        if let Some(queue) = self.queue.clone() {
            let next = move |rest: Option<Listing>| next_page(queue.clone(), rest);
            objects = stream::try_unfold(Some(objects), next)
                .map_ok(|page| stream::iter(page).map(Ok::<Object, Error>))
                .try_flatten()
                .boxed();
        }
        let subject = self.objects.subject(&self.name, folder);
        objects.map_err(move |error| error.about(&subject)).boxed()
    }

    /// Whether the master key with this ID was retired from the location.
    ///
    /// # Errors
    /// The store fails.
    pub async fn has_retired(&self, master: String) -> Result<bool, Error> {
        let objects = Arc::clone(&self.objects);
        let request = async move {
            match &objects.keyring {
                Some(keyring) => retirement::is_retired(&*objects.store, keyring, &master).await,
                None => Ok(false),
            }
        };
        self.run("", 0, Box::pin(request)).await
    }

    /// Returns the IDs of the master keys that open the location, after it has stopped the key with the ID `retired` from doing
    /// so. It is for commands, and `keys` are those with which the location was opened. The first of them opens it afterwards, even
    /// if it was retired.
    ///
    /// # Errors
    /// The store fails, the location is not encrypted, or `retired` is the first of `keys` or does not open the location.
    pub async fn rekey(
        &self,
        keys: &MasterKeys,
        retired: Option<&str>,
    ) -> Result<Vec<String>, Error> {
        let (store, about) = (&*self.objects.store, |error: Error| error.about(&self.name));
        self.objects.check_writable().map_err(about)?;
        let Some(keyring) = &self.objects.keyring else {
            return Err(about(Error::new(
                Fault::NotEncrypted,
                "it is not encrypted",
            )));
        };
        let checked = retirement::check_retirement(store, keyring, keys, retired).await;
        checked.map_err(about)?;
        let reinstated = retirement::reinstate(store, keyring, keys).await;
        reinstated.map_err(about)?;
        if let Some(retired) = retired {
            let removed = retirement::retire(store, keyring, keys, retired).await;
            removed.map_err(about)?;
        }
        let id = keyring.id().to_string();
        wrapped::master_ids(store, &id).await.map_err(about)
    }
}
