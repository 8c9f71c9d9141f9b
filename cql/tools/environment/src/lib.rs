//! The clock, threads and sockets of `messina cql`, `messina copy`, `messina changes` and `messina schema`.
//!
//! It is apart from `cql-client`, so that the commands are compiled without `node-env` and TLS.

mod kafka;
mod tls;
mod tunnels;

use std::collections::HashMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use cql_client::{Environment, Job, KafkaError, KafkaOptions, KafkaTopic, Options, Tls, Tunnels};
use node_env::{Clock as _, SystemClock};
use tokio::net::{TcpStream, lookup_host};
use tokio::sync::Mutex;

use crate::kafka::{BatchBytes, Producer};
use crate::tunnels::TlsTunnels;

struct System {
    clock: SystemClock,
    /// By the name of the topic.
    batch_bytes: Mutex<HashMap<String, BatchBytes>>,
}

/// The environment for the one command of this process. It is never freed.
#[must_use]
pub fn system() -> &'static dyn Environment {
    Box::leak(Box::new(System {
        clock: SystemClock::new(),
        batch_bytes: Mutex::default(),
    }))
}

#[async_trait::async_trait]
impl Environment for System {
    fn monotonic(&self) -> Duration {
        self.clock.monotonic()
    }

    fn wall_micros(&self) -> i64 {
        self.clock.wall_micros()
    }

    fn spawn_thread(&self, name: &str, job: Job) -> io::Result<()> {
        let thread = std::thread::Builder::new().name(name.to_owned());
        thread.spawn(job).map(drop)
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "no node runs here, and each command bounds its jobs"
    )]
    fn spawn_blocking(&self, job: Job) {
        tokio::task::spawn_blocking(job);
    }

    async fn resolve(&self, host: &str, port: u16) -> io::Result<Vec<SocketAddr>> {
        Ok(lookup_host((host, port)).await?.collect())
    }

    async fn probe(&self, address: SocketAddr) -> io::Result<()> {
        TcpStream::connect(address).await.map(drop)
    }

    fn tunnels(&self, tls: &Tls, options: &Options) -> Result<Arc<dyn Tunnels>, String> {
        Ok(Arc::new(TlsTunnels::new(tls, options)?))
    }

    async fn kafka_topic(&self, options: &KafkaOptions) -> Result<Box<dyn KafkaTopic>, KafkaError> {
        let mut all = self.batch_bytes.lock().await;
        let batch_bytes = all.entry(options.topic.clone()).or_default().clone();
        drop(all);
        Ok(Box::new(Producer::open(options, batch_bytes).await?))
    }
}
