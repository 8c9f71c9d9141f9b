//! The environment of a node: clock, files, DNS and threads in one value, passed to the components built on them.

use std::borrow::Cow;
use std::fmt;
use std::io;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;

use encryption::{Keyring, OsRandom, Random};

use crate::clock::{Clock, SystemClock};
use crate::deadline::Deadline;
use crate::fail_stop::FailStop;
use crate::fast_paths::FastPaths;
use crate::files::{FileError, FileErrorKind, FileOperation, Files, RealFiles};
use crate::injected_bug::InjectedBugs;
use crate::injection::Injections;
use crate::memory_budget::MemoryBudget;
use crate::node_clock::NodeClock;
use crate::process_memory::ProcessMemory;
use crate::resolver::{Resolver, SystemResolver};
use crate::rng::SeededRng;
use crate::spawn::{RealSpawn, RealSpawnOptions, Spawn, offload};
use crate::throttle::BackgroundBudget;

/// The outside world of one node; a clone is the same world.
#[derive(Clone)]
pub struct Env {
    /// The node's clock.
    pub clock: Arc<NodeClock>,
    /// The node's files.
    pub files: Arc<dyn Files>,
    /// The keys of the node's files, if it encrypts them. It must be set before the storage opens.
    pub keyring: Option<Arc<Keyring>>,
    /// The source of keys and salts: the operating system's, except in a simulation.
    pub key_random: Arc<dyn Random>,
    /// The hosts that the node can name.
    pub resolver: Arc<dyn Resolver>,
    /// Where the node's work goes.
    pub spawn: Arc<dyn Spawn>,
    /// The time that the node's background jobs may take together.
    pub background: BackgroundBudget,
    /// The memory of the process, if the node has one to itself. A simulated node has none.
    pub process_memory: Option<Arc<dyn ProcessMemory>>,
    /// The limit of the resident size, and the reservations against it. A simulated node has no limit.
    pub memory: MemoryBudget,
    /// Points at which tests make things go wrong.
    pub injections: Injections,
    /// Ends the node on a fatal error.
    pub fail_stop: FailStop,
    /// The bug that a simulation has switched on, if any.
    pub bugs: InjectedBugs,
    /// Whether requests take their fast paths, which only a simulation disables.
    pub fast_paths: FastPaths,
    rng: SeededRng,
}

impl Env {
    /// The real world, seeded by the operating system.
    ///
    /// # Errors
    /// The operating system gives no threads for the offload pool.
    pub fn real(options: RealSpawnOptions) -> io::Result<Self> {
        let mut env = Self::new(
            Arc::new(SystemClock::new()),
            Arc::new(RealFiles),
            Arc::new(SystemResolver),
            Arc::new(RealSpawn::new(options)?),
            SeededRng::from_system(),
        );
        env.background = BackgroundBudget::on_real_threads();
        Ok(env)
    }

    /// A world made of parts.
    #[must_use]
    pub fn new(
        clock: Arc<dyn Clock>,
        files: Arc<dyn Files>,
        resolver: Arc<dyn Resolver>,
        spawn: Arc<dyn Spawn>,
        rng: SeededRng,
    ) -> Self {
        let clock = Arc::new(NodeClock::new(clock));
        Self {
            clock,
            files,
            keyring: None,
            key_random: Arc::new(OsRandom),
            resolver,
            fail_stop: spawn.fail_stop().clone(),
            spawn,
            background: BackgroundBudget::default(),
            process_memory: None,
            memory: MemoryBudget::default(),
            injections: Injections::new(),
            bugs: InjectedBugs::NONE,
            fast_paths: FastPaths::ENABLED,
            rng,
        }
    }

    /// The random stream of one user, by a name that only this user has, such as `shard 3 elections`.
    /// The same name gives the same stream again.
    #[must_use]
    pub fn rng(&self, user: &str) -> SeededRng {
        self.rng.fork(user)
    }

    /// The bytes to store for a file that is written whole: encrypted if the node has a keyring.
    /// `purpose` names the kind of file, and is part of its format.
    #[must_use]
    pub fn encrypt<'a>(&self, purpose: &str, content: &'a [u8]) -> Cow<'a, [u8]> {
        match &self.keyring {
            Some(keyring) => Cow::Owned(keyring.encrypt(purpose, &[], content)),
            None => Cow::Borrowed(content),
        }
    }

    /// The inverse of [`Self::encrypt`], for the bytes of the file at `path`. A file from before encryption comes back as it is.
    ///
    /// # Errors
    /// The file was modified, or the node lacks its key.
    pub fn decrypt(
        &self,
        purpose: &str,
        path: &Path,
        stored: Vec<u8>,
    ) -> Result<Vec<u8>, FileError> {
        if !encryption::is_encrypted(&stored) {
            return Ok(stored);
        }
        let failed =
            |why: &str| FileError::plain(FileOperation::Read, path, FileErrorKind::Device, why);
        let Some(keyring) = &self.keyring else {
            return Err(failed(
                "it is encrypted; set encryption_key_file or encryption_key_command",
            ));
        };
        let content = keyring.decrypt(purpose, &[], &stored);
        content.map_err(|error| failed(&error.to_string()))
    }

    /// The addresses that a host has now, in the order in which they should be tried; at least one.
    ///
    /// # Errors
    /// Nobody knows the host, or there is no answer by the deadline.
    ///
    /// # Cancel safety
    /// Safe; a question that is in flight ends by itself.
    pub async fn resolve(&self, host: &str, deadline: Deadline) -> io::Result<Vec<IpAddr>> {
        let (resolver, name) = (Arc::clone(&self.resolver), host.to_owned());
        let lookup = offload(&self.spawn, "look up a host", move || {
            resolver.addresses(&name)
        });
        let timed_out = |_| io::Error::new(io::ErrorKind::TimedOut, "the DNS lookup timed out");
        let result = deadline.run(lookup).await.map_err(timed_out)?;
        let addresses = result.map_err(io::Error::other)??;
        if addresses.is_empty() {
            return Err(io::Error::new(
                io::ErrorKind::NotFound,
                "the host has no address",
            ));
        }
        Ok(addresses)
    }
}

impl fmt::Debug for Env {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Env")
            .field("clock", &self.clock)
            .field("files", &self.files)
            .field("hosts", &self.resolver)
            .field("spawn", &self.spawn)
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use cql_types::WriteTime;

    use super::*;
    use crate::clock::SimClock;

    #[test]
    fn the_real_world_is_there() {
        let env = Env::real(RealSpawnOptions::default()).unwrap();
        assert!(env.clock.write_time() > WriteTime(SimClock::START_MICROS));
        assert!(format!("{env:?}").contains("RealFiles"));
    }
}
