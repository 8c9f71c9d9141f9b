//! `write`: a replica applies mutations, and answers when they are durable.

use std::rc::Rc;

use bytes::Bytes;
use cql_mutation::Mutation;
use cql_types::HostId;
use node_env::{Deadline, injected_bug};
use node_replica::{ApplyError, Fence};
use node_rpc::{CallError, Reply, Request, Verb, verb};

use super::answer::{of_write, to_written};
use super::write_request::{WriteRequest, decode};
use crate::batch_log::tables_in_entry;
use crate::coordinator::Coordinator;
use crate::error::WriteError;
use crate::truncation::{fence_of, tables_of};
use crate::write::{owner_here, write_error};

impl Coordinator {
    /// Writes to one replica, which may be this node.
    pub(crate) async fn write_to(
        &self,
        host: HostId,
        mutations: Vec<Mutation>,
        fence: Fence,
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        if host == self.state().local.host_id {
            return self.write_here(mutations, fence.into(), deadline).await;
        }
        self.write_there(host, &WriteRequest::new(fence, &mutations), deadline)
            .await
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
        written_by(host, answer.await)
    }

    /// Waits until this node knows the tables of a write, and the truncation that it names.
    pub(super) async fn admit_write(
        &self,
        fence: Fence,
        mutations: &[Mutation],
        deadline: Deadline,
    ) -> Result<(), WriteError> {
        let failed = |why| WriteError::Failed { why };
        for table in tables_of(mutations) {
            self.await_table(table, deadline).await.map_err(failed)?;
        }
        self.await_truncation(
            tables_of(mutations),
            |known| Some(known) >= fence.truncation,
            deadline,
        )
        .await
        .map_err(failed)
    }
}

/// What became of a write that a node was sent.
pub(crate) fn written_by(host: HostId, answer: Result<Bytes, CallError>) -> Result<(), WriteError> {
    to_written(&answer.map_err(|error| {
        let why = format!("node {host}: {error}");
        match error {
            CallError::NotSent(_) => WriteError::Unreachable { why },
            CallError::TooLarge(_) => WriteError::TooLarge {
                why: format!("{why}; write less at a time, or give that node more `memory`"),
            },
            error if error.may_have_executed() => WriteError::Unknown { why },
            _ => WriteError::Failed { why },
        }
    })?)
}

pub(super) fn serve(
    coordinator: &Rc<Coordinator>,
    Request { body, deadline, .. }: Request,
) -> Reply {
    let failed = |error| Reply::Now(Ok(of_write(Err(error))));
    let (mut fence, mut mutations) = match decode(&body) {
        Ok(write) => write,
        Err(why) => return failed(WriteError::Refused { why }),
    };
    coordinator.set_late_entry_aside(&mut mutations);
    let logged = tables_in_entry(&mutations);
    let state = coordinator.state();
    if injected_bug!(coordinator.bugs, SkipWriteFence) {
        fence = fence_of(&state, tables_of(&mutations));
    }
    if owner_here(&state, &mutations) == Some(coordinator.shard())
        && Some(state.last_truncation(tables_of(&mutations))) >= fence.truncation
        && logged
            .iter()
            .all(|table| state.schema.table_by_id(*table).is_some())
        && coordinator.replica.has_room(&mutations)
    {
        mutations = match coordinator.replica.apply(mutations, fence.into()) {
            Ok(position) => return Reply::WhenDurable(position.0, of_write(Ok(()))),
            Err(ApplyError::Moved(mutations)) => mutations,
            Err(error) => return failed(write_error(error)),
        };
    }
    let coordinator = Rc::clone(coordinator);
    Reply::later(async move {
        // So a table that the keeper of a batch does not know later was dropped.
        for table in logged {
            if let Err(why) = coordinator.await_table(table, deadline).await {
                return Ok(of_write(Err(WriteError::Failed { why })));
            }
        }
        Ok(of_write(
            match coordinator.admit_write(fence, &mutations, deadline).await {
                Ok(()) => {
                    coordinator
                        .write_here(mutations, fence.into(), deadline)
                        .await
                }
                refused => refused,
            },
        ))
    })
}
