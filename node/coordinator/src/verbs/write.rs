//! `write`: a replica applies mutations, and answers when they are durable.
//!
//! ```text
//! topology version i64, little-endian    mutations, as in the batch log
//! ```

use std::rc::Rc;

use bytes::Bytes;
use cql_mutation::Mutation;
use cql_types::HostId;
use node_env::Deadline;
use node_rpc::{Answer, Request, Verb, verb};

use super::answer::{of_write, to_written};
use crate::batch_log;
use crate::coordinator::Coordinator;
use crate::error::WriteError;

/// A write, encoded once for all replicas; clones share the bytes.
#[derive(Clone)]
pub(crate) struct WriteRequest(Bytes);

impl WriteRequest {
    /// `version` is that of the topology by which the replicas were found.
    pub(crate) fn new(version: i64, mutations: &[Mutation]) -> Self {
        let mut out = version.to_le_bytes().to_vec();
        batch_log::encode(mutations, &mut out);
        Self(out.into())
    }

    /// The mutations once more, for a replica that has missed them.
    pub(crate) fn mutations(&self) -> Vec<Mutation> {
        match decode(&self.0) {
            Ok((_, mutations)) => mutations,
            Err(why) => unreachable!("this node cannot read its own write: {why}"),
        }
    }

    pub(super) fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

fn decode(bytes: &[u8]) -> Result<(i64, Vec<Mutation>), String> {
    let (version, mutations) = bytes.split_first_chunk().ok_or("it is too short")?;
    Ok((i64::from_le_bytes(*version), batch_log::decode(mutations)?))
}

impl Coordinator {
    /// Writes to one replica, which may be this node.
    pub(crate) async fn write_to(
        &self,
        host: HostId,
        mutations: Vec<Mutation>,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        if host == self.state().local.host_id {
            return self.write_here(mutations, None, deadline).await;
        }
        let request = WriteRequest::new(self.state().topology.version, &mutations);
        self.write_there(host, &request, deadline).await
    }

    /// Writes to a replica on another node.
    pub(crate) async fn write_there(
        &self,
        host: HostId,
        request: &WriteRequest,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        self.call_to_write(host, &verb::WRITE, request.as_bytes(), deadline)
            .await
    }

    pub(super) async fn call_to_write(
        &self,
        host: HostId,
        verb: &'static Verb,
        request: &[u8],
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let answer = self
            .nodes
            .call(&self.state(), host, verb, request, deadline);
        let answer = answer.await.map_err(|error| {
            let why = format!("node {host}: {error}");
            if error.may_be_done() {
                WriteError::Unknown { why }
            } else {
                WriteError::Failed { why }
            }
        })?;
        to_written(&answer)
    }

    /// The mutations of a request, once this node knows their tables, unless the request is fenced off.
    pub(super) async fn admit_write(
        &self,
        body: &[u8],
        deadline: Deadline,
    ) -> Result<Vec<Mutation>, WriteError> {
        let (version, mutations) = decode(body).map_err(|why| WriteError::Refused { why })?;
        for mutation in &mutations {
            self.await_table(mutation.table, deadline)
                .await
                .map_err(|why| WriteError::Failed { why })?;
        }
        let fence = self.state().topology.fence_version;
        if version < fence {
            let why = format!(
                "it was sent under version {version} of the topology, and those before {fence} are over"
            );
            return Err(WriteError::Failed { why });
        }
        Ok(mutations)
    }
}

pub(super) async fn serve(coordinator: Rc<Coordinator>, request: Request) -> Answer {
    let written = async {
        let mutations = coordinator
            .admit_write(&request.body, request.deadline)
            .await?;
        coordinator
            .write_here(mutations, None, request.deadline)
            .await
    };
    Ok(of_write(written.await))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_is_none_is_named() {
        let empty = WriteRequest::new(7, &[]);
        assert_eq!(empty.as_bytes(), [7, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(decode(empty.as_bytes()), Ok((7, Vec::new())));
        assert!(decode(b"short").is_err());
        assert!(decode(&[9; 40]).is_err());
    }
}
