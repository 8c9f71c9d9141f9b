//! Runs a provider on a thread of its own, so that neither its network I/O nor its cryptography delays a shard.

use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use futures_util::future::{BoxFuture, pending};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use node_auth::{ExternalUser, IdentityProvider, ProviderError};
use node_env::{Env, Metric};
use tokio::sync::{Semaphore, mpsc, oneshot};

/// Logins that may be queued or running. A driver opens a connection to each shard at once.
const LOGINS_MAX: usize = 4_096;

type Job = BoxFuture<'static, ()>;

/// The handle of a provider's thread, which ends when the handle is dropped.
#[derive(Debug)]
pub(crate) struct ProviderThread {
    provider: Arc<dyn IdentityProvider>,
    permits: Arc<Semaphore>,
    jobs: mpsc::Sender<Job>,
}

impl ProviderThread {
    pub(crate) fn start(
        provider: Arc<dyn IdentityProvider>,
        env: &Env,
    ) -> Arc<dyn IdentityProvider> {
        let (jobs, queue) = mpsc::channel(LOGINS_MAX);
        let maintained = Arc::clone(&provider);
        let start = move || Box::pin(run(maintained, queue)) as Pin<Box<_>>;
        // The thread stores nothing, so a stopping node need not wait for it.
        drop(env.spawn.shard(provider.name(), Box::new(start)));
        Arc::new(Self {
            provider,
            permits: Arc::new(Semaphore::new(LOGINS_MAX)),
            jobs,
        })
    }
}

async fn run(provider: Arc<dyn IdentityProvider>, mut queue: mpsc::Receiver<Job>) {
    let mut running = FuturesUnordered::from_iter([provider.maintain()]);
    loop {
        tokio::select! {
            job = queue.recv() => match job {
                Some(job) => running.push(job),
                None => return,
            },
            Some(()) = running.next() => {}
        }
    }
}

impl IdentityProvider for ProviderThread {
    fn name(&self) -> &'static str {
        self.provider.name()
    }

    fn accepts(&self, password: &[u8]) -> bool {
        self.provider.accepts(password)
    }

    fn needs_username(&self) -> bool {
        self.provider.needs_username()
    }

    fn authenticate(
        self: Arc<Self>,
        client: IpAddr,
        username: String,
        password: Vec<u8>,
    ) -> BoxFuture<'static, Result<ExternalUser, ProviderError>> {
        Box::pin(async move {
            let permit = Arc::clone(&self.permits).try_acquire_owned().map_err(|_| {
                ProviderError::Unavailable(format!("{LOGINS_MAX} logins are already waiting"))
            })?;
            let (sender, result) = oneshot::channel();
            let provider = Arc::clone(&self.provider);
            let job = async move {
                // The client may have stopped waiting.
                drop(sender.send(provider.authenticate(client, username, password).await));
                drop(permit);
            };
            // A closed queue drops the sender, which ends the wait.
            drop(self.jobs.try_send(job.boxed()));
            let stopped = |_| ProviderError::Unavailable("the node is shutting down".to_owned());
            result.await.map_err(stopped)?
        })
    }

    /// The thread already does the provider's background work.
    fn maintain(self: Arc<Self>) -> BoxFuture<'static, ()> {
        pending().boxed()
    }

    fn metrics(&self) -> Vec<Metric> {
        self.provider.metrics()
    }
}
