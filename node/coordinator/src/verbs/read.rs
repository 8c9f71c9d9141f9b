//! `read`: a replica answers a `ReadCommand` with a `ReadResult`, the live rows of a part of a page.

use std::fmt::Display;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::{ReadCommand, ReadResult};
use cql_schema::Table;
use cql_types::HostId;
use node_env::Deadline;
use node_rpc::{Answer, Request, Verb, verb};

use super::answer::{of_read, to_read};
use crate::coordinator::Coordinator;
use crate::error::ReadError;

/// Enough for most commands.
const COMMAND_BYTES: usize = 128;

impl Coordinator {
    /// The rows of one replica, which may be this node.
    pub(crate) async fn read_from(
        self: &Rc<Self>,
        host: HostId,
        table: &Arc<Table>,
        command: &ReadCommand,
        deadline: Deadline,
    ) -> Result<ReadResult, ReadError> {
        if host == self.state().local.host_id {
            return self.read_here(table, command, deadline).await;
        }
        self.call_to_read(host, &verb::READ, command, deadline, ReadResult::decode)
            .await
    }

    pub(super) async fn call_to_read<T, E: Display>(
        &self,
        host: HostId,
        verb: &'static Verb,
        command: &ReadCommand,
        deadline: Deadline,
        decode: impl FnOnce(&Bytes) -> Result<T, E>,
    ) -> Result<T, ReadError> {
        let mut request = Vec::with_capacity(COMMAND_BYTES);
        command.encode(&mut request);
        let answer = self
            .nodes
            .call(&self.state(), host, verb, &request, deadline);
        // A replica that was not reached has not failed: drivers try again after a timeout, and not after a failure.
        let answer = answer.await.map_err(|error| ReadError::Timeout {
            why: format!("node {host}: {error}"),
        })?;
        decode(&to_read(&answer)?).map_err(|error| ReadError::Failed {
            why: format!("the answer of node {host} cannot be read: {error}"),
        })
    }

    /// The command of a request, once this node knows its table.
    pub(super) async fn admit_read(
        &self,
        request: &Request,
    ) -> Result<(Arc<Table>, ReadCommand), ReadError> {
        let failed = |why| ReadError::Failed { why };
        let command =
            ReadCommand::decode(&request.body).map_err(|error| failed(error.to_string()))?;
        let table = self
            .await_table(command.table, request.deadline)
            .await
            .map_err(failed)?;
        Ok((table, command))
    }
}

pub(super) async fn rows(
    coordinator: &Rc<Coordinator>,
    request: &Request,
) -> Result<ReadResult, ReadError> {
    let (table, command) = coordinator.admit_read(request).await?;
    coordinator
        .read_here(&table, &command, request.deadline)
        .await
}

pub(super) async fn serve(coordinator: Rc<Coordinator>, request: Request) -> Answer {
    Ok(of_read(
        rows(&coordinator, &request).await,
        ReadResult::encode,
    ))
}
