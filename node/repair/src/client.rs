//! Sends the steps of one session to its nodes.

use std::cell::Cell;

use bytes::Bytes;
use cql_types::{HostId, TableId};
use futures_util::future::join_all;
use node_env::Deadline;
use node_rpc::{Peer, body, verb};
use serde::de::DeserializeOwned;

use crate::error::{NodeError, RepairError};
use crate::message::{Request, Step};
use crate::participant::{Participant, STEP_TIMEOUT};

pub(crate) struct SessionClient<'p> {
    pub(crate) local: &'p Participant,
    pub(crate) session: u64,
    pub(crate) table: TableId,
    /// What was sent and received since this was last taken.
    pub(crate) network_bytes: Cell<u64>,
}

impl SessionClient<'_> {
    pub(crate) async fn call<T: DeserializeOwned>(
        &self,
        host: HostId,
        step: Step,
    ) -> Result<T, RepairError> {
        let response = Box::pin(self.send(host, step)).await;
        response
            .and_then(|bytes| body::from_bytes(&bytes)?)
            .map_err(|error| RepairError::Node {
                host,
                address: self.local.node.name_of(host),
                error,
            })
    }

    /// Waits for all, also if one fails, so that no step outlasts its session.
    pub(crate) async fn call_all<T: DeserializeOwned>(
        &self,
        hosts: &[HostId],
        step: Step,
    ) -> Result<Vec<T>, RepairError> {
        join_all(hosts.iter().map(|host| self.call(*host, step.clone())))
            .await
            .into_iter()
            .collect()
    }

    async fn send(&self, host: HostId, step: Step) -> Result<Bytes, NodeError> {
        let (node, deadline) = (&self.local.node, Deadline::after(STEP_TIMEOUT));
        let is_write = matches!(step, Step::Apply(_));
        let request = body::to_bytes(&Request {
            session: self.session,
            table: self.table.0.as_u128(),
            step,
        });
        let state = node.states.load();
        if host == state.local.host_id {
            // Storage bounds the wait of a write, which must not be cancelled.
            let response = if is_write {
                Deadline::never()
            } else {
                deadline
            }
            .run(self.local.serve(host, &request))
            .await;
            return response.map_err(|late| NodeError::Failed(late.to_string()));
        }
        let addresses = state
            .topology
            .nodes
            .get(&host)
            .and_then(|node| node.addresses)
            .ok_or(NodeError::Down)?;
        let peer = Peer {
            address: (addresses.internal, state.local.storage_port).into(),
            host_id: Some(host),
        };
        drop(state);
        let is_down = async {
            let mut down = node.down.subscribe();
            while node.is_up(host) {
                down.changed().await;
            }
        };
        let response = tokio::select! {
            biased;
            () = is_down => return Err(NodeError::Down),
            response = node.peers.call(peer, &verb::REPAIR, &request, deadline) => response?,
        };
        let bytes = (request.len() + response.len()) as u64;
        self.network_bytes.update(|sum| sum + bytes);
        node.repairs.counters.network_bytes.add(bytes);
        Ok(response)
    }
}
