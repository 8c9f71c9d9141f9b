//! Blocking access to a node of `messina_tests::node`, and the figures that benchmarks read from it.

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use messina_tests::node::Node as Process;

use crate::BenchResult;
use crate::arguments::Arguments;
use crate::pipeline::Pipeline;
use crate::stopwatch::{Stopwatch, sleep};
use crate::usage::Usage;

const STARTUP_TIMEOUT: Duration = Duration::from_secs(300);

/// The pause between attempts to connect, which is the resolution of all startup times.
const RETRY_INTERVAL: Duration = Duration::from_micros(200);

const NO_SHARD_AWARE_PORT: [&str; 2] = ["--native-shard-aware-transport-port", "0"];
const NO_API: [&str; 2] = ["--api-port", "0"];

/// A node on an empty directory. Spawning does not wait for it, and dropping kills it.
#[derive(Debug)]
pub struct Node(Process);

impl Node {
    /// Starts a node without the REST API.
    #[must_use]
    pub fn spawn(program: &Path, arguments: &[&str]) -> Self {
        Self::spawn_with_api(program, &[arguments, &NO_API].concat())
    }

    /// Starts a node with the REST API, which [`Node::rest`] and [`Node::nodetool`] need.
    #[must_use]
    pub fn spawn_with_api(program: &Path, arguments: &[&str]) -> Self {
        let arguments = [arguments, &NO_SHARD_AWARE_PORT].concat();
        Self::spawned(Process::new_seed(program, &arguments))
    }

    /// Starts a node with `shards`, and with the `--program`, `--memory` and `--sync` of the command line.
    ///
    /// # Errors
    /// One of these options is missing, or the program does not exist.
    pub fn spawn_with(arguments: &Arguments, shards: u16) -> BenchResult<Self> {
        let memory: String = arguments.get("memory")?;
        let sync: String = arguments.get("sync")?;
        let smp = shards.to_string();
        let options = [
            "--memory",
            &memory,
            "--smp",
            &smp,
            "--commitlog-sync",
            &sync,
        ];
        Ok(Self::spawn(&arguments.program()?, &options))
    }

    /// Starts a node of this one's cluster without the REST API; `number` is the last byte of its address.
    #[must_use]
    pub fn spawn_peer(&self, number: u8, arguments: &[&str]) -> Self {
        self.spawn_peer_with_api(number, &[arguments, &NO_API].concat())
    }

    /// As [`Node::spawn_peer`], with the REST API.
    #[must_use]
    pub fn spawn_peer_with_api(&self, number: u8, arguments: &[&str]) -> Self {
        let arguments = [arguments, &NO_SHARD_AWARE_PORT].concat();
        Self::spawned(self.0.new_peer(number, &arguments))
    }

    fn spawned(mut process: Process) -> Self {
        process.spawn(None);
        Self(process)
    }

    /// Sends a request to the REST API, and returns the body of the response.
    ///
    /// # Errors
    /// The request fails, or the node has no REST API.
    pub fn rest(&self, method: &str, path: &str) -> BenchResult<String> {
        match block_on(self.0.api(method, path))?? {
            (200, body) => Ok(body),
            (status, body) => Err(format!("{method} {path} failed with {status}: {body}").into()),
        }
    }

    /// Runs a command of `nodetool` to its end.
    ///
    /// # Errors
    /// The command fails, or the node has no REST API.
    pub fn nodetool(&self, command: &str) -> BenchResult {
        block_on(self.0.nodetool(&[command]))?
            .map_err(|why| format!("nodetool {command} failed: {why}"))?;
        Ok(())
    }

    /// `kill -9`; returns once the process is gone.
    pub fn kill(&mut self) {
        self.0.kill();
    }

    /// Starts the killed node again on its directory and does not wait for it.
    pub fn restart(&mut self) {
        self.0.spawn(None);
    }

    /// Where it listens.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        self.0.address()
    }

    /// The first connection to a node that starts: tries until it answers.
    ///
    /// # Errors
    /// It ends, or does not answer in time.
    pub fn connect(&mut self) -> BenchResult<Pipeline> {
        let watch = Stopwatch::start();
        loop {
            match Pipeline::open(self.address()) {
                Ok(connection) => return Ok(connection),
                Err(error) if watch.elapsed() > STARTUP_TIMEOUT => return Err(error),
                Err(_) => {}
            }
            if let Some(status) = self.0.try_exit() {
                return Err(format!("the node exited with {status}: {}", self.0.log()).into());
            }
            sleep(RETRY_INTERVAL);
        }
    }

    /// The resource usage of the node's process.
    #[must_use]
    pub fn usage(&self) -> Usage {
        Usage::of(self.0.pid())
    }

    /// The sum of a metric over its labels.
    ///
    /// # Errors
    /// The node does not answer, or has no such metric.
    pub fn metric(&self, name: &str) -> BenchResult<f64> {
        let text = block_on(self.0.metrics())??;
        let mut found = None;
        for line in text.lines() {
            let Some((key, value)) = line.rsplit_once(' ') else {
                continue;
            };
            if key.split('{').next() == Some(name) {
                *found.get_or_insert(0.0) += value.parse::<f64>()?;
            }
        }
        found.ok_or_else(|| format!("metric {name} not found").into())
    }

    /// Bytes of its files that are allocated on disk.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn disk_bytes(&self) -> BenchResult<u64> {
        Ok(allocated(&self.0.workdir())?)
    }

    /// The same for the engine's files alone, with those that a compaction is writing.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn engine_bytes(&self) -> BenchResult<u64> {
        Ok(allocated(&self.engine_directory())?)
    }

    /// Drops the engine's files from the page cache. The node must not be compacting.
    ///
    /// # Errors
    /// A file cannot be opened.
    pub fn evict_engine_files(&self) -> BenchResult {
        Ok(evict(&self.engine_directory())?)
    }

    fn engine_directory(&self) -> PathBuf {
        self.0.workdir().join("data/engine")
    }
}

fn block_on<T>(future: impl Future<Output = T>) -> io::Result<T> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_io()
        .build()?;
    Ok(runtime.block_on(future))
}

fn evict(directory: &Path) -> io::Result<()> {
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            evict(&entry.path())?;
        } else {
            let file = File::open(entry.path())?;
            rustix::fs::fadvise(&file, 0, None, rustix::fs::Advice::DontNeed)?;
        }
    }
    Ok(())
}

fn allocated(directory: &Path) -> io::Result<u64> {
    use std::os::unix::fs::MetadataExt as _;
    let mut bytes = 0;
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        bytes += if entry.file_type()?.is_dir() {
            allocated(&entry.path())?
        } else {
            // Files may vanish while the node works.
            entry
                .metadata()
                .map_or(0, |metadata| metadata.blocks() * 512)
        };
    }
    Ok(bytes)
}
