//! A shard on a thread of its own: opens its store, serves connections until it is told to stop, flushes.

use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use node_env::{Deadline, InjectionPoint, Injections, LoopHandle, ShardScope, TaskGroup};
use node_query::{CloseReason, Service};
use node_roles::rest_guard::AuditQueue;
use node_storage::ShardStore;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use crate::boot::{Shard, ShardInit};
use crate::error::BootError;
use crate::listener::{Accepted, AcceptedSocket, ClientListener};
use crate::tasks::spawn_until_stopped;

/// A connection begins, in a task that only its client relies on.
pub(crate) const CONNECTION_BEGINS: InjectionPoint = InjectionPoint::new(
    "connection_begins",
    "a shard has accepted a client connection",
);

/// Connections that may wait for one shard to take them.
const ACCEPT_QUEUE: usize = 1_024;

/// How long requests may take that run when the node stops.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(4);

/// How long it may then take to transfer the leadership of strongly consistent tablets.
const TRANSFER_TIMEOUT: Duration = Duration::from_millis(1_500);

/// How long the store of a stopping shard may take to flush.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(6);

/// How long a stopping shard waits for its own tasks.
const TASK_TIMEOUT: Duration = Duration::from_secs(1);

/// A running shard, as the control thread sees it.
pub(crate) struct ShardThread {
    /// Takes new connections.
    pub(crate) connections: mpsc::Sender<Accepted>,
    /// Cancelled when it has closed all connections, and takes no more.
    pub(crate) clients_closed: CancellationToken,
    stop: CancellationToken,
    thread: LoopHandle,
}

/// How a shard is told to end its work: first that for clients, then the rest.
struct Stops {
    stops_cql: CancellationToken,
    clients_closed: CancellationToken,
    stop: CancellationToken,
}

impl ShardThread {
    /// Starts it; the future waits until it serves, which it does for clients until `stops_cql` is cancelled.
    pub(crate) fn start(
        init: ShardInit,
        clients: Arc<ClientListener>,
        audit: Option<AuditQueue>,
        stops_cql: CancellationToken,
    ) -> impl Future<Output = Result<Self, BootError>> + use<> {
        let (connections, incoming) = mpsc::channel(ACCEPT_QUEUE);
        let (ready, started) = oneshot::channel();
        let (stop, clients_closed) = (CancellationToken::new(), CancellationToken::new());
        let stops = Stops {
            stops_cql,
            clients_closed: clients_closed.clone(),
            stop: stop.clone(),
        };
        let name = format!("shard {}", init.number());
        let spawn = Arc::clone(&init.env().spawn);
        let scope = ShardScope::new(&init.env().fail_stop);
        let start = move || {
            let running = run(init, clients, audit, incoming, stops, ready);
            Box::pin(scope.run(Box::pin(running))) as Pin<Box<dyn Future<Output = ()>>>
        };
        let thread = spawn.shard(&name, Box::new(start));
        async {
            match started.await {
                Ok(Ok(())) => Ok(Self {
                    connections,
                    clients_closed,
                    stop,
                    thread,
                }),
                Ok(Err(error)) => Err(error),
                Err(_) => Err(BootError {
                    action: "start a shard",
                    why: "its thread panicked; see the log".to_owned(),
                }),
            }
        }
    }

    /// Asks it to stop once its connections are closed; returns at once.
    pub(crate) fn stop(&self) {
        self.stop.cancel();
    }

    /// Waits until it has stopped.
    ///
    /// # Cancel safety
    /// Safe.
    pub(crate) async fn stopped(&self) {
        self.thread.ended().await;
    }
}

async fn run(
    init: ShardInit,
    clients: Arc<ClientListener>,
    audit: Option<AuditQueue>,
    incoming: mpsc::Receiver<Accepted>,
    stops: Stops,
    ready: oneshot::Sender<Result<(), BootError>>,
) {
    let name = format!("shard {}", init.number());
    let (injections, unsynced_file) = (init.env().injections.clone(), init.unsynced_file().clone());
    let started = init.start().and_then(|shard| {
        if let Some(audit) = audit {
            let storing = audit.store(Rc::clone(shard.service.executor.coordinator()));
            spawn_until_stopped(&shard.tasks, "REST audit", storing)?;
        }
        Ok(shard)
    });
    let shard = match started {
        Ok(shard) => shard,
        Err(error) => {
            let _ = ready.send(Err(error));
            return;
        }
    };
    shard.service.executor.measure_polls();
    shard.replay_batchlog().await;
    let Shard {
        service,
        replica,
        tasks,
        ..
    } = shard;
    let connections = Rc::new(TaskGroup::new("connections"));
    // The one who waits has not gone: it awaits this.
    let _ = ready.send(Ok(()));
    take_connections(
        incoming,
        &clients,
        &service,
        &connections,
        &injections,
        &stops.stops_cql,
    )
    .await;
    connections.close(Deadline::after(DRAIN_TIMEOUT)).await;
    let coordinator = service.executor.coordinator();
    let transferring = coordinator
        .strong()
        .handle()
        .transfer_leaderships(coordinator.shard());
    if Deadline::after(TRANSFER_TIMEOUT)
        .run(transferring)
        .await
        .is_err()
    {
        tracing::warn!(
            "stopping as the Raft leader of some tablets; their other replicas will hold elections"
        );
    }
    coordinator.flush_hints().await;
    stops.clients_closed.cancel();
    // Otherwise the start of the node has failed, and nobody will ask.
    if stops.stops_cql.is_cancelled() && !stops.stop.is_cancelled() {
        stops.stop.cancelled().await;
        coordinator.flush_hints().await;
    }
    close(replica.store(), &name, FLUSH_TIMEOUT).await;
    let log = replica.store().status();
    if log.durable < log.accepted {
        unsynced_file.keep();
    }
    tasks.close(Deadline::after(TASK_TIMEOUT)).await;
}

async fn take_connections(
    mut incoming: mpsc::Receiver<Accepted>,
    clients: &Arc<ClientListener>,
    service: &Rc<Service>,
    connections: &Rc<TaskGroup>,
    injections: &Injections,
    stop: &CancellationToken,
) {
    loop {
        let accepted = tokio::select! {
            biased;
            () = stop.cancelled() => return,
            socket = incoming.recv() => match socket {
                Some(socket) => socket,
                None => return,
            },
        };
        let AcceptedSocket {
            socket,
            descriptor,
            closing,
        } = match accepted {
            Accepted::Socket(socket) => socket,
            Accepted::Rest(connection) => {
                let (service, clients) = (Rc::clone(service), Arc::clone(clients));
                let served = connections.spawn("connection", async move {
                    let _open = service.counters.connected();
                    clients.serve_rest(*connection, Rc::clone(&service)).await;
                });
                if served.is_err() {
                    return;
                }
                continue;
            }
        };
        let peer = socket.peer_addr();
        let socket = peer.and_then(|peer| Ok((peer, tokio::net::TcpStream::from_std(socket)?)));
        let (peer, socket) = match socket {
            Ok(socket) => socket,
            Err(error) => {
                tracing::debug!(%error, "connection closed before it was served");
                continue;
            }
        };
        let (service, clients) = (Rc::clone(service), Arc::clone(clients));
        let injections = injections.clone();
        let served = connections.spawn("connection", async move {
            let _descriptor = descriptor;
            let _open = service.counters.connected();
            if injections.check(CONNECTION_BEGINS).is_err() {
                return;
            }
            if let Some(ended) = clients
                .serve(socket, peer, Rc::clone(&service), closing)
                .await
            {
                log_end(peer, ended);
            }
        });
        if served.is_err() {
            return;
        }
    }
}

/// A connection that ends other than by the will of its client is told at the usual level: the client may have no log.
fn log_end(peer: SocketAddr, ended: CloseReason) {
    match ended {
        CloseReason::ByClient | CloseReason::ByNode | CloseReason::ByFailStop => {
            tracing::debug!(%peer, ?ended, "connection closed");
        }
        CloseReason::Protocol(why) => {
            tracing::info!(
                %peer,
                why = why.to_string(),
                "protocol error; closing the client connection"
            );
        }
        CloseReason::Version(why) => {
            tracing::debug!(
                %peer,
                why = why.to_string(),
                "client requested an unsupported protocol version; drivers downgrade automatically"
            );
        }
        CloseReason::EventsOverflow => {
            tracing::warn!(
                %peer,
                "client is not reading its events; closing the connection"
            );
        }
        CloseReason::Stalled(bytes) => {
            tracing::warn!(
                %peer,
                bytes,
                "client is not reading its responses, and others need their memory; closing the connection"
            );
        }
        CloseReason::Tls => {
            tracing::info!(%peer, "a client begins with TLS, but client_encryption_options is not enabled; closing the connection")
        }
        CloseReason::LoginRevoked => {
            tracing::info!(%peer, "external login has expired or was revoked; closing the connection")
        }
        CloseReason::RoleRecreated => {
            tracing::info!(%peer, "the client's role was dropped and created again; closing the connection")
        }
        CloseReason::NoLogin => {
            tracing::info!(%peer, "client did not authenticate; closing the connection")
        }
        CloseReason::Io(error) => tracing::info!(%peer, %error, "client connection failed"),
    }
}

/// Brings the memtables of a stopping store into the engine, if that is quick, and ends its log.
pub(crate) async fn close(store: &ShardStore, name: &str, timeout: Duration) {
    if let Err(error) = store.close(Deadline::after(timeout)).await {
        tracing::warn!(store = name, %error, "store did not close cleanly; the next start will replay its commit log");
    }
}
