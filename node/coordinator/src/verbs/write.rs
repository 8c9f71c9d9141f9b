//! `write`: a replica applies mutations, and answers when they are durable.
//!
//! ```text
//! topology version i64    truncation i64, if the top bit of the version is set    mutations, as in the batch log
//! little-endian
//! ```

use std::rc::Rc;

use bytes::{Buf as _, Bytes};
use cql_mutation::Mutation;
use cql_types::{HostId, WriteTime};
use node_env::Deadline;
use node_replica::{Origin, Write, WriteBatch};
use node_rpc::{Answer, Request, Verb, verb};

use super::answer::{of_write, to_written};
use crate::batch_log;
use crate::coordinator::Coordinator;
use crate::error::WriteError;
use crate::truncation::tables_of;

const NAMES_TRUNCATION: i64 = i64::MIN;

/// A write, encoded once for all replicas; clones share the bytes.
#[derive(Clone)]
pub(crate) struct WriteRequest(Bytes);

impl WriteRequest {
    /// `version` is that of the topology by which the replicas were found.
    pub(crate) fn new(version: i64, truncation: Option<WriteTime>, mutations: &[Mutation]) -> Self {
        let mut out = Vec::with_capacity(16 + WriteBatch::bytes_of(mutations));
        out.extend(
            truncation
                .map_or(version, |_| version | NAMES_TRUNCATION)
                .to_le_bytes(),
        );
        out.extend(truncation.iter().flat_map(|time| time.0.to_le_bytes()));
        batch_log::encode(mutations, &mut out);
        Self(out.into())
    }

    /// The mutations once more, for a replica that has missed them.
    pub(crate) fn mutations(&self) -> Vec<Mutation> {
        match decode(&self.0) {
            Ok((_, write)) => write.mutations,
            Err(why) => unreachable!("this node cannot read its own write: {why}"),
        }
    }

    pub(crate) fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

fn decode(mut bytes: &[u8]) -> Result<(i64, Write), String> {
    let mut number = || bytes.try_get_i64_le().map_err(|_| "it is too short");
    let version = number()?;
    let truncation = (version & NAMES_TRUNCATION != 0)
        .then(number)
        .transpose()?
        .map(WriteTime);
    let write = Write {
        mutations: batch_log::decode(bytes)?,
        origin: Origin {
            assigned: None,
            truncation,
        },
    };
    Ok((version & !NAMES_TRUNCATION, write))
}

impl Coordinator {
    /// Writes to one replica, which may be this node.
    pub(crate) async fn write_to(
        &self,
        host: HostId,
        mutations: Vec<Mutation>,
        truncation: Option<WriteTime>,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        if host == self.state().local.host_id {
            return self
                .write_here(
                    mutations,
                    Origin {
                        assigned: None,
                        truncation,
                    },
                    deadline,
                )
                .await;
        }
        let request = WriteRequest::new(self.state().topology.version, truncation, &mutations);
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
    ) -> Result<Write, WriteError> {
        let (version, write) = decode(body).map_err(|why| WriteError::Refused { why })?;
        for mutation in &write.mutations {
            self.await_table(mutation.table, deadline)
                .await
                .map_err(|why| WriteError::Failed { why })?;
        }
        if let Some(named) = write.origin.truncation {
            let heard = self.await_truncation(
                tables_of(&write.mutations),
                |known| known >= named,
                deadline,
            );
            heard.await.map_err(|why| WriteError::Failed { why })?;
        }
        let fence = self.state().topology.fence_version;
        if version < fence {
            let why = format!(
                "it was sent under version {version} of the topology, and those before {fence} are over"
            );
            return Err(WriteError::Failed { why });
        }
        Ok(write)
    }
}

pub(super) async fn serve(coordinator: Rc<Coordinator>, request: Request) -> Answer {
    let written = async {
        let Write { mutations, origin } = coordinator
            .admit_write(&request.body, request.deadline)
            .await?;
        coordinator
            .write_here(mutations, origin, request.deadline)
            .await
    };
    Ok(of_write(written.await))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_that_is_none_is_named() {
        let empty = WriteRequest::new(7, None, &[]);
        assert_eq!(empty.as_bytes(), [7, 0, 0, 0, 0, 0, 0, 0]);
        assert_eq!(decode(empty.as_bytes()).unwrap().1.origin.truncation, None);
        let named = WriteRequest::new(7, Some(WriteTime(9)), &[]);
        assert_eq!(
            named.as_bytes(),
            [7, 0, 0, 0, 0, 0, 0, 0x80, 9, 0, 0, 0, 0, 0, 0, 0]
        );
        let (version, write) = decode(named.as_bytes()).unwrap();
        assert_eq!((version, write.origin.truncation), (7, Some(WriteTime(9))));
        assert!(decode(b"short").is_err());
        assert!(decode(&[9; 40]).is_err());
    }
}
