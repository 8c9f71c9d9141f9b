//! The clients connected to one shard: registered there, listed from any thread.

use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use cql_protocol::Version;
use node_env::Counter;
use node_tls::TlsSession;
use parking_lot::Mutex;

/// Clients that are listed while their shard may have to wait; some microseconds.
const LIST_BATCH: usize = 256;

/// Options of one client that are noted, of whatever length. Drivers send a dozen.
const OPTIONS_MAX: usize = 32;

/// Bytes that their names and values may have; an option that does not fit is left out.
const OPTION_BYTES_MAX: usize = 4 << 10;

/// A client, as it introduced itself.
#[derive(Debug, Clone)]
pub struct ConnectedClient {
    /// Where it comes from.
    pub address: SocketAddr,
    /// The version of the protocol that it speaks; `None` before its STARTUP.
    pub version: Option<Version>,
    /// The options of its STARTUP.
    pub options: BTreeMap<String, String>,
    /// What TLS has agreed on.
    pub encrypted: Option<TlsSession>,
    /// The role that it has logged in as.
    pub role: Option<Arc<str>>,
    /// The roles that decide its service level: its own, or the mapped roles of an external user.
    pub direct_roles: Vec<Arc<str>>,
    /// Whether it is a connection on which a driver only follows the cluster.
    pub is_control: bool,
    /// The keyspace of its last USE.
    pub keyspace: Option<Arc<str>>,
    /// The requests that it has sent.
    pub requests: Arc<Counter>,
    /// The bytes of its requests in flight and of its responses that wait.
    pub memory_bytes: Arc<AtomicU64>,
}

impl ConnectedClient {
    /// The bytes that it holds now.
    #[must_use]
    pub fn memory(&self) -> u64 {
        self.memory_bytes.load(Ordering::Relaxed)
    }
}

/// The clients of a shard, in the order in which they came.
#[derive(Debug, Default)]
pub struct ConnectedClients {
    registry: Mutex<Registry>,
}

#[derive(Debug, Default)]
struct Registry {
    next: u64,
    clients: BTreeMap<u64, Arc<ConnectedClient>>,
}

/// A client's entry in the registry, removed on drop.
#[derive(Debug)]
pub(crate) struct ClientRegistration {
    clients: Arc<ConnectedClients>,
    number: u64,
    /// As listed, so that a request takes no lock.
    keyspace: Option<Arc<str>>,
    pub(crate) requests: Arc<Counter>,
    pub(crate) memory_bytes: Arc<AtomicU64>,
}

impl ConnectedClients {
    /// Registers a client before its STARTUP.
    pub(crate) fn register(self: &Arc<Self>, address: SocketAddr) -> ClientRegistration {
        let (requests, memory_bytes) = (Arc::default(), Arc::default());
        let client = ConnectedClient {
            address,
            version: None,
            options: BTreeMap::new(),
            encrypted: None,
            role: None,
            direct_roles: Vec::new(),
            is_control: false,
            keyspace: None,
            requests: Arc::clone(&requests),
            memory_bytes: Arc::clone(&memory_bytes),
        };
        let mut registry = self.registry.lock();
        let number = registry.next;
        registry.next += 1;
        registry.clients.insert(number, Arc::new(client));
        ClientRegistration {
            clients: Arc::clone(self),
            number,
            keyspace: None,
            requests,
            memory_bytes,
        }
    }

    /// The most bytes that one client holds.
    #[must_use]
    pub fn largest_memory(&self) -> u64 {
        self.iter().map(|client| client.memory()).max().unwrap_or(0)
    }

    /// The clients. Those that come or go meanwhile may be among them or not.
    pub fn iter(&self) -> impl Iterator<Item = Arc<ConnectedClient>> {
        let mut listed = VecDeque::new();
        let mut from = Bound::Unbounded;
        std::iter::from_fn(move || {
            if listed.is_empty() {
                let registry = self.registry.lock();
                let next = registry.clients.range((from, Bound::Unbounded));
                for (number, client) in next.take(LIST_BATCH) {
                    from = Bound::Excluded(*number);
                    listed.push_back(Arc::clone(client));
                }
            }
            listed.pop_front()
        })
    }
}

impl ClientRegistration {
    /// Records the version and the options of the client's STARTUP.
    pub(crate) fn set_startup_options<'a>(
        &self,
        version: Version,
        options: impl Iterator<Item = (&'a str, &'a str)>,
    ) {
        let mut left = OPTION_BYTES_MAX;
        let fits = |(name, value): &(&str, &str)| {
            let rest = left.checked_sub(name.len() + value.len());
            left = rest.unwrap_or(left);
            rest.is_some()
        };
        let options = options.filter(fits).take(OPTIONS_MAX);
        let options = options.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let options = options.collect();
        self.update(|client| (client.version, client.options) = (Some(version), options));
    }

    /// Lists the keyspace of the session, if it has changed.
    #[inline]
    pub(crate) fn follow_keyspace(&mut self, keyspace: Option<&Arc<str>>) {
        if let Some(new) = keyspace
            && !self
                .keyspace
                .as_ref()
                .is_some_and(|old| Arc::ptr_eq(old, new))
        {
            self.keyspace = keyspace.cloned();
            self.update(|client| client.keyspace = keyspace.cloned());
        }
    }

    /// Changes what is listed.
    pub(crate) fn update(&self, change: impl FnOnce(&mut ConnectedClient)) {
        if let Some(client) = self.clients.registry.lock().clients.get_mut(&self.number) {
            change(Arc::make_mut(client));
        }
    }
}

impl Drop for ClientRegistration {
    fn drop(&mut self) {
        self.clients.registry.lock().clients.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(port: usize) -> SocketAddr {
        ([127, 0, 0, 1], u16::try_from(port).unwrap()).into()
    }

    #[test]
    fn many_clients_are_listed_once_while_others_come_and_go() {
        let clients = Arc::<ConnectedClients>::default();
        let count = LIST_BATCH * 3;
        let mut connected: Vec<_> = (0..count).map(|n| clients.register(address(n))).collect();
        let mut listed = Vec::new();
        for client in clients.iter() {
            if listed.is_empty() {
                // One of the first part, which is listed already, and one of the last.
                connected.truncate(count - 1);
                connected.remove(1);
            }
            listed.push(usize::from(client.address.port()));
        }
        assert_eq!(listed, (0..count - 1).collect::<Vec<_>>());
        assert_eq!(clients.iter().count(), count - 2);
        connected.clear();
        assert!(clients.iter().next().is_none());
    }

    #[test]
    fn the_memory_of_a_client_is_listed_until_it_leaves() {
        let clients = Arc::<ConnectedClients>::default();
        let [small, large] = [1, 2].map(|port| clients.register(address(port)));
        // This copies the entry, because it is being listed.
        let _listed = Vec::from_iter(clients.iter());
        large.update(|client| client.is_control = true);
        small.memory_bytes.store(10, Ordering::Relaxed);
        large.memory_bytes.store(500, Ordering::Relaxed);
        assert_eq!(clients.largest_memory(), 500);
        drop(large);
        assert_eq!(clients.largest_memory(), 10);
    }

    #[test]
    fn a_client_that_says_much_is_noted_in_part() {
        let clients = Arc::<ConnectedClients>::default();
        let client = clients.register(address(1));
        let novel = "x".repeat(OPTION_BYTES_MAX);
        let options = [
            ("DRIVER_NAME", "a"),
            ("NOVEL", &novel),
            ("CQL_VERSION", "3"),
        ];
        client.set_startup_options(Version::V4, options.into_iter());
        let registry = clients.iter().next().unwrap();
        assert_eq!(registry.version, Some(Version::V4));
        let names: Vec<&String> = registry.options.keys().collect();
        assert_eq!(names, ["CQL_VERSION", "DRIVER_NAME"]);

        // Each takes more than its bytes.
        let small: Vec<String> = (0..2_000).map(|n| n.to_string()).collect();
        let small = small.iter().map(|name| (name.as_str(), ""));
        client.set_startup_options(Version::V4, small);
        let registry = clients.iter().next().unwrap();
        assert_eq!(registry.options.len(), OPTIONS_MAX);
    }
}
