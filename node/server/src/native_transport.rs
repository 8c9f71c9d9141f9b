//! The CQL ports, which an operator can close and open again.
//!
//! They are really closed, so that the TCP check of a load balancer fails.

use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;

use futures_util::future::{LocalBoxFuture, join_all, pending};
use node_api::AdminError;
use node_env::{Published, TaskGroup};
use node_query::Clients;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use crate::error::{BootContext as _, BootError};
use crate::listener::{Accepted, ClientListener};
use crate::sockets::{ShardAssignment, accept, bind};
use crate::tasks::spawn_until_stopped;

const ACTION: &str = "listen for CQL clients";

type Request = (bool, oneshot::Sender<Result<(), AdminError>>);

/// The handle of the task that accepts clients.
#[derive(Clone)]
pub(crate) struct NativeTransport(mpsc::Sender<Request>);

struct Acceptor {
    /// The regular port, and the shard-aware one if there is one.
    addresses: Vec<SocketAddr>,
    clients: Arc<ClientListener>,
    shards: Vec<mpsc::Sender<Accepted>>,
    stops_cql: CancellationToken,
    is_disabled: Published<bool>,
    /// Owns the sockets; never ends.
    accepting: LocalBoxFuture<'static, ()>,
    /// Closes the connections that they have accepted.
    closing: CancellationToken,
}

impl NativeTransport {
    /// Starts accepting on the regular and the shard-aware port; `stops_cql` ends that for good.
    pub(crate) fn start(
        state: &Clients,
        (regular, shard_aware): (TcpListener, Option<TcpListener>),
        clients: Arc<ClientListener>,
        shards: Vec<mpsc::Sender<Accepted>>,
        tasks: &TaskGroup,
        stops_cql: &CancellationToken,
    ) -> Result<Self, BootError> {
        let sockets = Vec::from_iter([regular].into_iter().chain(shard_aware));
        let addresses: Result<_, _> = sockets.iter().map(TcpListener::local_addr).collect();
        let mut acceptor = Acceptor {
            addresses: addresses.context(ACTION)?,
            clients,
            shards,
            stops_cql: stops_cql.clone(),
            is_disabled: state.is_transport_disabled.clone(),
            accepting: Box::pin(pending()),
            closing: stops_cql.child_token(),
        };
        acceptor.accept_on(sockets)?;
        let (requests, mut incoming) = mpsc::channel::<Request>(1);
        let accepting = async move {
            loop {
                tokio::select! {
                    biased;
                    Some((is_enabled, reply)) = incoming.recv() => drop(reply.send(acceptor.switch(is_enabled))),
                    () = &mut acceptor.accepting => {}
                }
            }
        };
        spawn_until_stopped(tasks, "accept", Box::pin(accepting))?;
        Ok(Self(requests))
    }

    /// Connections answer their requests in flight before they close, which this does not wait for.
    pub(crate) async fn set_enabled(&self, is_enabled: bool) -> Result<(), AdminError> {
        let (reply, response) = oneshot::channel();
        self.0
            .send((is_enabled, reply))
            .await
            .map_err(|_| AdminError::Stopping)?;
        response.await.unwrap_or(Err(AdminError::Stopping))
    }
}

impl Acceptor {
    fn accept_on(&mut self, sockets: Vec<TcpListener>) -> Result<(), BootError> {
        let assignments = [ShardAssignment::RoundRobin, ShardAssignment::ByPort];
        let loops = sockets
            .into_iter()
            .zip(assignments)
            .map(|(socket, assignment)| {
                accept(
                    socket,
                    &self.clients,
                    self.shards.clone(),
                    assignment,
                    self.closing.clone(),
                )
            });
        let loops = join_all(loops.collect::<Result<Vec<_>, _>>()?);
        self.accepting = Box::pin(async {
            loops.await;
            pending().await
        });
        Ok(())
    }

    fn switch(&mut self, is_enabled: bool) -> Result<(), AdminError> {
        if !is_enabled {
            self.accepting = Box::pin(pending());
            std::mem::replace(&mut self.closing, self.stops_cql.child_token()).cancel();
        } else if self.stops_cql.is_cancelled() {
            return Err(AdminError::Rejected {
                why: "the node is drained or leaving; only a restart opens its CQL ports"
                    .to_owned(),
            });
        } else if *self.is_disabled.load() {
            let options = ["native_transport_port", "native_shard_aware_transport_port"];
            let sockets = self
                .addresses
                .iter()
                .zip(options)
                .map(|(address, option)| bind(*address, option, ACTION));
            let sockets: Result<_, _> = sockets.collect();
            sockets
                .and_then(|sockets| self.accept_on(sockets))
                .map_err(|error| AdminError::Failed {
                    why: error.to_string(),
                })?;
        }
        self.is_disabled.publish(!is_enabled);
        Ok(())
    }
}
