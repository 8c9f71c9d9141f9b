//! What REST and a node that is still starting tell each other: why it waits, and that it is to create the cluster.

use std::time::Duration;

use node_env::{Deadline, Published};
use tokio::sync::{Mutex, SetOnce, mpsc, oneshot};

/// The node answers within a round of questions to its seeds. This is below the timeout of a request.
const INIT_TIMEOUT: Duration = Duration::from_secs(8);

/// The start of a node, as operators see it.
#[derive(Debug)]
pub struct Startup {
    wait: Published<Option<String>>,
    has_cluster: SetOnce<()>,
    requests: mpsc::Sender<InitRequest>,
    inbox: Mutex<mpsc::Receiver<InitRequest>>,
}

/// An operator's request to create the cluster.
#[derive(Debug)]
pub struct InitRequest {
    /// How many seeds must respond, this node included.
    pub nodes: usize,
    /// Takes the decision to create the cluster, or the reason against it.
    pub reply: oneshot::Sender<Result<(), String>>,
}

impl Default for Startup {
    fn default() -> Self {
        let (requests, inbox) = mpsc::channel(1);
        Self {
            wait: Published::new(None),
            has_cluster: SetOnce::new(),
            requests,
            inbox: Mutex::new(inbox),
        }
    }
}

impl Startup {
    /// What the node waits for, if it does.
    #[must_use]
    pub fn wait(&self) -> Option<String> {
        Option::clone(&self.wait.load())
    }

    /// Sets what the probes say until the node has started.
    pub fn set_wait(&self, wait: Option<String>) {
        self.wait.publish(wait);
    }

    /// Notes that the cluster is durable on this node or another.
    pub fn set_has_cluster(&self) {
        let _was_known = self.has_cluster.set(());
    }

    /// Waits for a request whose sender still waits.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn next_init(&self) -> InitRequest {
        let mut inbox = self.inbox.lock().await;
        loop {
            match inbox.recv().await {
                Some(request) if request.reply.is_closed() => {}
                Some(request) => return request,
                None => unreachable!("the inbox has its own sender"),
            }
        }
    }

    /// Has the cluster created unless it exists. Returns whether this call has created it.
    ///
    /// # Errors
    /// Why there is no cluster yet. The call can be repeated.
    ///
    /// # Cancel safety
    /// The cluster may be created all the same.
    pub async fn init(&self, nodes: usize) -> Result<bool, String> {
        let asking = async {
            let (reply, decision) = oneshot::channel();
            self.requests
                .send(InitRequest { nodes, reply })
                .await
                .ok()?;
            decision.await.ok()
        };
        let creating = async {
            tokio::select! {
                biased;
                Some(decision) = asking => decision?,
                _ = self.has_cluster.wait() => return Ok(false),
            }
            self.has_cluster.wait().await;
            Ok(true)
        };
        let outcome = Deadline::after(INIT_TIMEOUT).run(creating).await;
        outcome.unwrap_or_else(|_| {
            Err(self
                .wait()
                .unwrap_or_else(|| "the node is starting".to_owned()))
        })
    }
}
