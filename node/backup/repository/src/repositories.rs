//! The handle with which a node opens locations.

use std::sync::Arc;
use std::time::Duration;

use encryption::MasterKeys;
use node_env::{Env, KeyHolder};

use crate::error::{Error, Fault};
use crate::keyring::{Access, claim_unencrypted};
use crate::location::Location;
use crate::repository::Repository;
use crate::store::Stores;
use crate::workers::{Queue, Workers};

/// Keys that do not fit make the key command run at most so often, because the archive opens its location every few seconds.
const COMMAND_PAUSE: Duration = Duration::from_secs(60);

/// What the requests of a node may take.
#[derive(Clone, Copy, Debug)]
pub struct Resources {
    /// The most threads. They start with the first requests.
    pub threads: usize,
    /// The most bytes in the requests to one location, which encryption holds twice. A longer request runs alone.
    pub bytes_in_flight: usize,
}

/// Opens locations with the credentials and keys of a node. Clones share the threads.
#[derive(Clone, Debug)]
pub struct Repositories {
    stores: Arc<dyn Stores>,
    keys: Option<Arc<KeyHolder>>,
    workers: Arc<Workers>,
}

impl Repositories {
    /// A handle that encrypts if there are keys. It starts no thread yet.
    #[must_use]
    pub fn new(
        env: &Env,
        stores: Arc<dyn Stores>,
        keys: Option<Arc<KeyHolder>>,
        resources: Resources,
    ) -> Self {
        let spawn = Arc::clone(&env.spawn);
        let workers = Arc::new(Workers::new(
            spawn,
            resources.threads,
            resources.bytes_in_flight,
        ));
        Self {
            stores,
            keys,
            workers,
        }
    }

    /// The node's keys for backups.
    #[must_use]
    pub const fn keys(&self) -> Option<&Arc<KeyHolder>> {
        self.keys.as_ref()
    }

    /// Whether the node has keys for backups. Such a node writes no backup in the clear.
    #[must_use]
    pub fn encrypts(&self) -> bool {
        self.keys.is_some()
    }

    /// Whether the node has more than one key for backups, as it does during a rotation.
    #[must_use]
    pub fn has_older_keys(&self) -> bool {
        let keys = self.keys.as_ref();
        keys.is_some_and(|keys| keys.latest().ids().len() > 1)
    }

    /// Loads the keys again. A failure is only logged, so that an outage of the key service does not stop backups.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn refresh_keys(&self) {
        if let Some(keys) = &self.keys {
            drop(keys.read(Duration::ZERO).await);
        }
    }

    /// Loads the keys again, and lets the first one open a location, even if only a former key opens it so far. A location in the
    /// clear needs nothing.
    ///
    /// # Errors
    /// The keys cannot be loaded, the first one was retired from the location, or as [`Self::open`].
    ///
    /// # Cancel safety
    /// Safe; it may still take effect.
    pub async fn rekey(&self, location: &Location) -> Result<(), Error> {
        let Some(keys) = &self.keys else {
            return Ok(());
        };
        location.check()?;
        let read = keys.read(Duration::ZERO).await;
        let given = read.unwrap_or_else(|error| Err(error.to_string()));
        let given = given.map_err(Error::refused)?;
        let all = match keys.former() {
            Some(former) => Arc::new(given.followed_by(&former)),
            None => Arc::clone(&given),
        };
        let repository = match self.open_with(location, Some(all), Access::Write).await {
            Err(error) if error.fault == Fault::NotEncrypted => return Ok(()),
            opened => opened?,
        };
        // After a success, the operator removes the other keys.
        let first = given.current_id().to_string();
        if repository.has_retired(first.clone()).await? {
            let why = format!(
                "the first key, {first}, was retired from it; put another key first, or run `messina backup rekey` with these keys to use it again"
            );
            return Err(Error::refused(why).about(location.name()));
        }
        keys.forget_former(&given);
        Ok(())
    }

    /// Finds out whether these keys open a location. It writes nothing.
    ///
    /// # Errors
    /// As [`Self::open`].
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn try_keys(&self, location: &Location, keys: Arc<MasterKeys>) -> Result<(), Error> {
        location.check()?;
        let opening = self.open_with(location, Some(keys), Access::Read);
        opening.await.map(drop)
    }

    /// Opens a location, which takes a few requests. Open it again for each job and after an error, because this reads the
    /// credentials. It also reloads the keys for [`Access::Create`], and if those that it has do not fit. For the latter
    /// it runs a key command at most once a minute.
    ///
    /// # Errors
    /// The node may not use the location, the store fails, or the node's keys do not fit.
    ///
    /// # Cancel safety
    /// Safe; the location may still be created.
    pub async fn open(&self, location: &Location, access: Access) -> Result<Repository, Error> {
        location.check()?;
        if let Some(keys) = &self.keys {
            if access == Access::Create {
                self.refresh_keys().await;
            } else {
                match self.open_once(location, access).await {
                    Err(error) if error.fault == Fault::WrongKey => {}
                    opened => return opened,
                }
                drop(keys.read(COMMAND_PAUSE).await);
            }
        }
        self.open_once(location, access).await
    }

    /// Opens a location for reads with the keys that a fresh start would have. The keys in memory stay as they are.
    ///
    /// # Errors
    /// The keys cannot be loaded, or as [`Self::open`].
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn open_as_after_start(&self, location: &Location) -> Result<Repository, Error> {
        location.check()?;
        let mut fresh = None;
        if let Some(keys) = &self.keys {
            let fetched = keys.source.fetch(&keys.env).await;
            let fetched = fetched.map_err(|error| Error::refused(error.to_string()))?;
            fresh = Some(Arc::new(fetched));
        }
        let (queue, access) = (Queue::new(&self.workers, location), Access::Read);
        let opening = open_here(Arc::clone(&self.stores), fresh, location.clone(), access);
        let opened = queue.run(0, Box::pin(opening)).await;
        let repository = opened.map_err(|error| self.with_key_remedy(error, access))?;
        Ok(repository.with_queue(queue))
    }

    async fn open_once(&self, location: &Location, access: Access) -> Result<Repository, Error> {
        let keys = self.keys.as_ref().map(|keys| keys.latest());
        let opened = self.open_with(location, keys, access).await;
        let is_wrong = |result: &Result<Repository, Error>| matches!(result, Err(error) if error.fault == Fault::WrongKey);
        // The former keys are tried alone, so that a key which got into the source by mistake gains nothing without a rotation.
        let former = self.keys.as_ref().and_then(|keys| keys.former());
        if former.is_some() && is_wrong(&opened) {
            let again = self.open_with(location, former, access).await;
            if !is_wrong(&again) {
                return again;
            }
        }
        opened
    }

    async fn open_with(
        &self,
        location: &Location,
        keys: Option<Arc<MasterKeys>>,
        access: Access,
    ) -> Result<Repository, Error> {
        let queue = Queue::new(&self.workers, location);
        let opening = open_here(Arc::clone(&self.stores), keys, location.clone(), access);
        let opened = queue.run(0, Box::pin(opening)).await;
        let repository = opened.map_err(|error| self.with_key_remedy(error, access))?;
        Ok(repository.with_queue(queue))
    }

    /// An operator reads the error in the output of a command, and must not take it for one of the command's keys.
    fn with_key_remedy(&self, mut error: Error, access: Access) -> Error {
        if error.fault == Fault::WrongKey {
            error.message += if self.keys.is_none() {
                " on the node; give the nodes that key with the option backup_encryption_key_file, and restart them"
            } else if access == Access::ReadUnencrypted {
                " with --unencrypted; leave that flag out"
            } else {
                " to the node's keys, which are those of backup_encryption_key_file or _command, or else its master keys"
            };
        }
        error
    }
}

async fn open_here(
    stores: Arc<dyn Stores>,
    keys: Option<Arc<MasterKeys>>,
    location: Location,
    access: Access,
) -> Result<Repository, Error> {
    let store = stores.open(&location, access == Access::Create).await?;
    let (keys, random) = (keys.as_deref(), stores.random());
    let opening = Repository::open(Arc::clone(&store), &location, keys, access, random);
    let repository = opening.await?;
    if access.writes() && !repository.is_encrypted() {
        let claimed = claim_unencrypted(&*store, access).await;
        claimed.map_err(|error| error.about(location.name()))?;
    }
    Ok(repository)
}
