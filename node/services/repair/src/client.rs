//! Sends the steps of one session to its nodes.

use std::cell::Cell;

use bytes::Bytes;
use cql_types::{HostId, TableId};
use futures_util::future::join_all;
use node_env::Deadline;
use node_rpc::body;
use serde::de::DeserializeOwned;

use crate::error::{NodeError, RepairError};
use crate::message::{Request, Step};
use crate::participant::Participant;
use crate::remote::{STEP_TIMEOUT, call_remote};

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
            .map_err(|error| self.blame(host, error))
    }

    /// Has the first of some replicas relay a step that names them all. Returns the result of each.
    pub(crate) async fn relay<T: DeserializeOwned>(
        &self,
        hosts: &[HostId],
        step: impl FnOnce(Vec<u128>) -> Step,
    ) -> Result<Vec<T>, RepairError> {
        let Some(&relay) = hosts.first() else {
            unreachable!("a step is relayed to no replica")
        };
        let step = step(hosts.iter().map(|host| host.0.as_u128()).collect());
        let results: Vec<Result<T, NodeError>> = self.call(relay, step).await?;
        if results.len() != hosts.len() {
            return Err(RepairError::BadResponse("its relay leaves a replica out"));
        }
        let results = hosts.iter().zip(results);
        results
            .map(|(host, result)| result.map_err(|error| self.blame(*host, error)))
            .collect()
    }

    fn blame(&self, host: HostId, error: NodeError) -> RepairError {
        RepairError::Node {
            host,
            address: self.local.node.name_of(host),
            error,
        }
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
        let is_write = matches!(step, Step::Apply(_));
        let request = body::to_bytes(&Request {
            session: self.session,
            table: self.table.0.as_u128(),
            step,
        });
        let own = self.local.node.states.load().local.host_id;
        if host == own {
            // Storage bounds the wait of a write, which must not be cancelled.
            let deadline = if is_write {
                Deadline::never()
            } else {
                Deadline::after(STEP_TIMEOUT)
            };
            let response = deadline.run(self.local.serve(host, &request)).await;
            return response.map_err(|late| NodeError::Failed(late.to_string()));
        }
        let response = call_remote(&self.local.node, host, &request).await?;
        let bytes = (request.len() + response.len()) as u64;
        self.network_bytes.update(|sum| sum + bytes);
        Ok(response)
    }
}
