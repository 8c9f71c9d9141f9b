//! Locations in memory, with outages, lost responses and latency in virtual time.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use encryption::{Random, SeededRandom};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use node_env::{Clock, Rng as _, SeededRng};
use parking_lot::Mutex;

use crate::error::{Error, Fault};
use crate::location::Location;
use crate::storage_class::StorageClass;
use crate::store::{Conditional, Listing, Object, Store, Stores};

/// Pages are short, so that listings overlap with writes.
const PAGE_OBJECTS: usize = 16;

/// How the simulated server behaves. By default it responds at once, and never fails.
#[derive(Clone, Copy, Debug, Default)]
pub struct SimFaults {
    /// Whether every request fails.
    pub is_down: bool,
    /// A request takes a random time of up to this before it has its effect, and again before its response arrives.
    pub latency_max: Duration,
    /// One of so many requests is lost, and one of so many responses; 0 means none.
    pub loses_one_in: u64,
    /// Whether it has no conditional writes.
    pub lacks_conditions: bool,
}

/// The content of each object, and the second at which it was written.
type Contents = BTreeMap<String, (Bytes, i64)>;

#[derive(Debug)]
struct Server {
    locations: BTreeMap<String, Contents>,
    faults: SimFaults,
    rng: SeededRng,
    written_bytes: u64,
}

/// A server with any number of locations, as one client reaches it. Clones are the same client.
#[derive(Clone, Debug)]
pub struct SimStores {
    server: Arc<Mutex<Server>>,
    clock: Arc<dyn Clock>,
    /// All clients draw from it, so that no salt repeats.
    random: Arc<SeededRandom>,
    is_cut_off: Arc<AtomicBool>,
}

impl SimStores {
    /// A server without objects, whose times of modification come from `clock`.
    #[must_use]
    pub fn new(seed: u64, clock: Arc<dyn Clock>) -> Self {
        let server = Server {
            locations: BTreeMap::new(),
            faults: SimFaults::default(),
            rng: SeededRng::new(seed).fork("backup locations"),
            written_bytes: 0,
        };
        Self {
            server: Arc::new(Mutex::new(server)),
            clock,
            random: Arc::new(SeededRandom::new(
                SeededRng::new(seed).fork("backup keys").next_u64(),
            )),
            is_cut_off: Arc::default(),
        }
    }

    /// Another client of the same server, which can be cut off alone.
    #[must_use]
    pub fn client(&self) -> Self {
        Self {
            is_cut_off: Arc::default(),
            ..self.clone()
        }
    }

    /// Makes the requests of this client fail, or succeed again.
    pub fn set_cut_off(&self, is_cut_off: bool) {
        self.is_cut_off.store(is_cut_off, Ordering::Relaxed);
    }

    /// Changes the server for all clients.
    pub fn set_faults(&self, faults: SimFaults) {
        self.server.lock().faults = faults;
    }

    /// The objects of a location as they are stored.
    #[must_use]
    pub fn contents(&self, location: &Location) -> BTreeMap<String, Bytes> {
        let server = self.server.lock();
        let objects = server.locations.get(location.name()).into_iter().flatten();
        BTreeMap::from_iter(objects.map(|(name, (bytes, _))| (name.clone(), bytes.clone())))
    }

    /// Replaces or deletes a stored object behind the back of the clients.
    pub fn set(&self, location: &Location, name: &str, bytes: Option<Bytes>) {
        let mut server = self.server.lock();
        let objects = server
            .locations
            .entry(location.name().to_owned())
            .or_default();
        match bytes {
            Some(bytes) => objects.insert(name.to_owned(), (bytes, self.seconds())),
            None => objects.remove(name),
        };
    }

    /// The bytes of all uploads so far.
    #[must_use]
    pub fn written_bytes(&self) -> u64 {
        self.server.lock().written_bytes
    }

    fn seconds(&self) -> i64 {
        self.clock.wall_micros() / 1_000_000
    }

    /// The way of a request or of a response.
    async fn travel(&self) -> Result<(), Error> {
        let (delay, is_lost) = {
            let mut server = self.server.lock();
            let faults = server.faults;
            let micros = u64::try_from(faults.latency_max.as_micros()).unwrap_or(u64::MAX);
            let is_lost = faults.loses_one_in > 0 && server.rng.one_in(faults.loses_one_in);
            (server.rng.below(micros), is_lost || faults.is_down)
        };
        // Even a request without latency takes time, so that a loop of retries cannot stop the virtual clock.
        tokio::time::sleep(Duration::from_micros(delay.max(1))).await;
        if is_lost || self.is_cut_off.load(Ordering::Relaxed) {
            return Err(Error::new(
                Fault::Unreachable,
                "the server does not respond",
            ));
        }
        Ok(())
    }
}

#[async_trait]
impl Stores for SimStores {
    async fn open(&self, location: &Location, _creates: bool) -> Result<Arc<dyn Store>, Error> {
        let (client, location) = (self.clone(), location.name().to_owned());
        let store: Arc<dyn Store> = Arc::new(SimStore { client, location });
        Ok(store)
    }

    fn random(&self) -> Arc<dyn Random> {
        self.random.clone()
    }
}

#[derive(Clone, Debug)]
struct SimStore {
    client: SimStores,
    location: String,
}

fn describe(name: &str, (bytes, modified): &(Bytes, i64)) -> Object {
    Object {
        name: name.to_owned(),
        bytes: bytes.len() as u64,
        modified: *modified,
        class: StorageClass::Standard,
    }
}

impl SimStore {
    fn apply<T>(&self, written_bytes: usize, effect: impl FnOnce(&mut Contents) -> T) -> T {
        let mut server = self.client.server.lock();
        server.written_bytes += written_bytes as u64;
        effect(server.locations.entry(self.location.clone()).or_default())
    }

    /// The objects after `after` that begin with `prefix`, and the name after which the listing goes on.
    async fn page(
        self,
        prefix: String,
        after: Option<String>,
    ) -> Result<Option<(Vec<Object>, Option<String>)>, Error> {
        let Some(after) = after else {
            return Ok(None);
        };
        self.client.travel().await?;
        let page = self.apply(0, |objects| {
            let start = Bound::Excluded(after.max(prefix.clone()));
            let below = (objects.range::<String, _>((start, Bound::Unbounded)))
                .take_while(|(name, _)| name.starts_with(&prefix));
            Vec::from_iter(
                below
                    .take(PAGE_OBJECTS)
                    .map(|(name, one)| describe(name, one)),
            )
        });
        self.client.travel().await?;
        let last = page.get(PAGE_OBJECTS - 1).map(|object| object.name.clone());
        Ok(Some((page, last)))
    }
}

#[async_trait]
impl Store for SimStore {
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), Error> {
        self.client.travel().await?;
        let (len, object) = (bytes.len(), (bytes, self.client.seconds()));
        self.apply(len, |objects| objects.insert(name.to_owned(), object));
        self.client.travel().await
    }

    async fn put_if_absent(&self, name: &str, bytes: Bytes) -> Result<Conditional, Error> {
        self.client.travel().await?;
        let lacks_conditions = self.client.server.lock().faults.lacks_conditions;
        let (len, object) = (bytes.len(), (bytes, self.client.seconds()));
        let result = self.apply(len, |objects| {
            if lacks_conditions {
                Conditional::Unsupported
            } else if objects.contains_key(name) {
                Conditional::Exists
            } else {
                objects.insert(name.to_owned(), object);
                Conditional::Written
            }
        });
        self.client.travel().await.map(|()| result)
    }

    async fn get(&self, name: &str, bytes_max: usize) -> Result<Option<Bytes>, Error> {
        self.client.travel().await?;
        let bytes = self.apply(0, |objects| objects.get(name).map(|one| one.0.clone()));
        self.client.travel().await?;
        if bytes.as_ref().is_some_and(|bytes| bytes.len() > bytes_max) {
            return Err(Error::too_long());
        }
        Ok(bytes)
    }

    async fn head(&self, name: &str) -> Result<Option<Object>, Error> {
        self.client.travel().await?;
        let object = self.apply(0, |objects| {
            objects.get(name).map(|one| describe(name, one))
        });
        self.client.travel().await.map(|()| object)
    }

    async fn delete(&self, name: &str) -> Result<(), Error> {
        self.client.travel().await?;
        self.apply(0, |objects| objects.remove(name));
        self.client.travel().await
    }

    fn list(&self, folder: &str, after: Option<&str>) -> Listing {
        let (store, first) = (self.clone(), after.unwrap_or_default().to_owned());
        let prefix = if folder.is_empty() {
            String::new()
        } else {
            format!("{folder}/")
        };
        let next = move |after: Option<String>| store.clone().page(prefix.clone(), after);
        stream::try_unfold(Some(first), next)
            .map_ok(|page| stream::iter(page).map(Ok::<Object, Error>))
            .try_flatten()
            .boxed()
    }
}
