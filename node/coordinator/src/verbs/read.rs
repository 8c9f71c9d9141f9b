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
use cql_types::{HostId, TableId, WriteTime};
use node_env::Deadline;
use node_rpc::{CallError, RemoteError, Reply, Request, Verb, verb};

use super::answer::{of_read, to_read};
use crate::coordinator::Coordinator;
use crate::error::ReadError;
use crate::truncation::{means_former_table, truncation_to_name};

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
        let decode = |answer: &Bytes| ReadResult::decode_response(answer, command);
        self.call_to_read(host, &verb::READ, command, deadline, decode)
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
        let request = encode(truncation_to_name(&self.state(), [command.table]), command);
        let answer = self
            .nodes
            .call(&self.state(), host, verb, &request, deadline);
        let answer = answer.await.map_err(|error| unanswered(host, error))?;
        decode(&to_read(&answer)?)
            .inspect_err(|_| self.counters.bad_answers.add(1))
            .map_err(|error| ReadError::Failed {
                why: format!("the answer of node {host} cannot be read: {error}"),
            })
    }

    /// The table of a request, once this node knows it and the truncation that the request names.
    pub(super) async fn admit_read(
        &self,
        table: TableId,
        named: WriteTime,
        deadline: Deadline,
    ) -> Result<Arc<Table>, ReadError> {
        let table = self
            .await_table(table, deadline)
            .await
            .map_err(|why| ReadError::Failed { why })?;
        let heard = self.await_truncation([table.id], |known| known >= named, deadline);
        heard.await.map_err(|why| ReadError::Timeout { why })?;
        // The one that was waited for may have been the creation of another table with this id.
        let state = self.state();
        let current = state.schema.table_by_id(table.id);
        let current = current.filter(|_| !means_former_table(&state, table.id, named));
        current.cloned().ok_or_else(|| ReadError::Failed {
            why: format!("a replica does not know the table (id {})", table.id),
        })
    }
}

fn unanswered(host: HostId, error: CallError) -> ReadError {
    match error {
        CallError::Remote(RemoteError::TooLarge(why)) => ReadError::Refused {
            why: format!(
                "node {host} has {why}; select fewer columns, or single elements, such as m['key'], or give this node \
                 more `memory`"
            ),
        },
        CallError::TooLarge(why) => ReadError::Refused {
            why: format!(
                "the read is too large for node {host}: {why}; name fewer or shorter values, or give that node more `memory`"
            ),
        },
        // A replica that was not reached has not failed: drivers try again after a timeout, and not after a failure.
        error => ReadError::Timeout {
            why: format!("node {host}: {error}"),
        },
    }
}

pub(super) fn encode(truncation: Option<WriteTime>, command: &ReadCommand) -> Vec<u8> {
    let mut request = Vec::with_capacity(COMMAND_BYTES);
    if let Some(WriteTime(time @ 1..)) = truncation {
        request.push(NAMES_TRUNCATION);
        request.extend(time.to_le_bytes());
    }
    command.encode(&mut request);
    request
}

pub(super) fn decode(body: &[u8]) -> Result<(WriteTime, ReadCommand), ReadError> {
    let (named, command) = match body.split_first_chunk::<9>() {
        Some(([NAMES_TRUNCATION, time @ ..], rest)) => (i64::from_le_bytes(*time), rest),
        Some(_) | None => (0, body),
    };
    let command = ReadCommand::decode(command).map_err(|error| ReadError::Failed {
        why: error.to_string(),
    })?;
    Ok((WriteTime(named), command))
}

pub(super) fn serve(coordinator: &Rc<Coordinator>, request: Request) -> Reply {
    serve_as(coordinator, &request, ReadResult::encode)
}

/// Answers with some form of the rows; in this turn if they take a few look-ups on this shard.
pub(super) fn serve_as(
    coordinator: &Rc<Coordinator>,
    request: &Request,
    form: fn(&ReadResult, &mut Vec<u8>),
) -> Reply {
    let now = |read| Reply::Now(Ok(of_read(read, form)));
    let (named, command) = match decode(&request.body) {
        Ok(read) => read,
        Err(error) => return now(Err(error)),
    };
    let state = coordinator.state();
    if let Some(table) = state.schema.table_by_id(command.table)
        && state.last_truncation([table.id]) >= named
        && !means_former_table(&state, table.id, named)
    {
        match coordinator.read_here_now(table, &command) {
            Ok(Some((rows, position))) if coordinator.is_durable(position) => return now(Ok(rows)),
            Ok(Some((rows, position))) => {
                return Reply::WhenDurable(position.0, of_read(Ok(rows), form));
            }
            Ok(None) => {}
            Err(error) => return now(Err(error)),
        }
    }
    let (coordinator, deadline) = (Rc::clone(coordinator), request.deadline);
    Reply::later(async move {
        let rows = async {
            let table = coordinator
                .admit_read(command.table, named, deadline)
                .await?;
            coordinator.read_here(&table, &command, deadline).await
        };
        Ok(of_read(rows.await, form))
    })
}
