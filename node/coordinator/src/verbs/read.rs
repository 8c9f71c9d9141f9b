//! `read`: a replica answers a `ReadCommand` with a `ReadResult`, the live rows of a part of a page.
//!
//! The command of a table that was truncated follows `00` and the time of that, an i64, little-endian; so also in `digest` and
//! `versions`.

use std::fmt::Display;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::{ReadCommand, ReadResult};
use cql_schema::Table;
use cql_types::{HostId, WriteTime};
use node_env::Deadline;
use node_rpc::{Answer, Request, Verb, verb};

use super::answer::{of_read, to_read};
use crate::coordinator::Coordinator;
use crate::error::ReadError;
use crate::truncation::truncation_to_name;

/// No command begins with this.
const NAMES_TRUNCATION: u8 = 0;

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
        if let Some(WriteTime(time @ 1..)) = truncation_to_name(&self.state(), [command.table]) {
            request.push(NAMES_TRUNCATION);
            request.extend(time.to_le_bytes());
        }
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
        let (named, command) = match request.body.split_first_chunk::<9>() {
            Some(([NAMES_TRUNCATION, time @ ..], rest)) => (i64::from_le_bytes(*time), rest),
            Some(_) | None => (0, &request.body[..]),
        };
        let command = ReadCommand::decode(command).map_err(|error| failed(error.to_string()))?;
        let table = self
            .await_table(command.table, request.deadline)
            .await
            .map_err(failed)?;
        let heard = self.await_truncation(
            [table.id],
            |known| known >= WriteTime(named),
            request.deadline,
        );
        heard.await.map_err(|why| ReadError::Timeout { why })?;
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
