//! The handle with which a node opens locations.

use std::sync::Arc;
use std::time::Duration;

use encryption::MasterKeys;
use node_env::{Deadline, Env, KeySource, KeySourceError};
use parking_lot::Mutex;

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

#[derive(Debug)]
struct Keys {
    env: Env,
    source: KeySource,
    latest: Mutex<Arc<MasterKeys>>,
    /// When keys that do not fit may be loaded again. It is held meanwhile, so that other callers wait for the new keys.
    next_refresh: tokio::sync::Mutex<Deadline>,
}

impl Keys {
    /// A list that has only lost older keys changes nothing. So a location that was down during a rotation can still get the
    /// new key after the operator has removed the old one.
    async fn reload(&self) -> Result<(), KeySourceError> {
        let keys = self.source.fetch(&self.env).await?;
        let mut latest = self.latest.lock();
        let known = latest.ids();
        if keys.current_id() != latest.current_id()
            || keys.ids().iter().any(|id| !known.contains(id))
        {
            *latest = Arc::new(keys);
        }
        Ok(())
    }

    async fn refresh(&self) {
        if let Err(error) = self.reload().await {
            tracing::warn!(%error, "failed to reload the master keys of backups");
        }
    }

    /// A file costs nothing to read, so a corrected one counts at once.
    async fn refresh_after_wrong_key(&self) {
        let mut next = self.next_refresh.lock().await;
        if next.has_passed() {
            self.refresh().await;
            if matches!(self.source, KeySource::Command(_)) {
                *next = Deadline::after(COMMAND_PAUSE);
            }
        }
    }
}

/// Opens locations with the credentials and keys of a node. Clones share the threads.
#[derive(Clone, Debug)]
pub struct Repositories {
    stores: Arc<dyn Stores>,
    keys: Option<Arc<Keys>>,
    workers: Arc<Workers>,
}

impl Repositories {
    /// A handle that encrypts if there is a source of keys. It starts no thread yet.
    ///
    /// # Errors
    /// The keys cannot be loaded.
    pub async fn new(
        env: &Env,
        stores: Arc<dyn Stores>,
        source: Option<KeySource>,
        resources: Resources,
    ) -> Result<Self, KeySourceError> {
        let mut keys = None;
        if let Some(source) = source {
            let latest = Mutex::new(Arc::new(source.fetch(env).await?));
            let env = env.clone();
            keys = Some(Arc::new(Keys {
                env,
                source,
                latest,
                next_refresh: tokio::sync::Mutex::new(Deadline::after(Duration::ZERO)),
            }));
        }
        let spawn = Arc::clone(&env.spawn);
        let workers = Arc::new(Workers::new(
            spawn,
            resources.threads,
            resources.bytes_in_flight,
        ));
        Ok(Self {
            stores,
            keys,
            workers,
        })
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
        keys.is_some_and(|keys| keys.latest.lock().ids().len() > 1)
    }

    /// Loads the keys again. A failure is only logged, so that an outage of the key service does not stop backups.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn refresh_keys(&self) {
        if let Some(keys) = &self.keys {
            keys.refresh().await;
        }
    }

    /// Loads the keys again, and lets the first one open a location. A location in the clear needs nothing.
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
        if let Err(error) = keys.reload().await {
            return Err(Error::refused(error.to_string()));
        }
        let repository = match self.open_once(location, Access::Write).await {
            Err(error) if error.fault == Fault::NotEncrypted => return Ok(()),
            opened => opened?,
        };
        // After a success, the operator removes the other keys.
        let first = keys.latest.lock().current_id().to_string();
        if repository.has_retired(first.clone()).await? {
            let why = format!(
                "the first key, {first}, was retired from it; put another key first, or run `messina backup rekey` with these keys to use it again"
            );
            return Err(Error::refused(why).about(location.name()));
        }
        Ok(())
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
                keys.refresh().await;
            } else {
                match self.open_once(location, access).await {
                    Err(error) if error.fault == Fault::WrongKey => {}
                    opened => return opened,
                }
                keys.refresh_after_wrong_key().await;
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
        let queue = Queue::new(&self.workers, location);
        let keys = self
            .keys
            .as_ref()
            .map(|keys| Arc::clone(&keys.latest.lock()));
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
