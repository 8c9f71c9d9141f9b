//! The state of one read of a row that waits for its row, for a digest, or for both.

use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{Order, PageLimit, ReadCommand, ReadResult, RowRead};
use cql_schema::Table;
use cql_types::{HostId, Token};
use node_cluster::VersionHold;
use node_env::{Deadline, InjectedBugs, Stopwatch, injected_bug};
use node_replica::{
    Completions, Fallback, LogPosition, Promise, ReadError, ReadMode, RequestContext, Trace,
    TracedCall,
};

use super::outcome::ReadOutcome;
use super::sent::SentRequest;
use crate::plan::Replicas;

/// A read in flight. It outlives its client until all its requests have their responses.
pub(super) struct RowInFlight {
    /// Tells it from earlier reads in the same slot.
    pub(super) serial: u64,
    pub(super) table: Arc<Table>,
    pub(super) token: Token,
    pub(super) read: RowRead,
    pub(super) limits: Limits,
    pub(super) replicas: Replicas,
    pub(super) context: RequestContext,
    pub(super) began: Stopwatch,
    /// When the general read takes over.
    pub(super) hand_over_at: Deadline,
    pub(super) rows: Call<ReadResult>,
    /// The position of this shard's log that the rows depend on.
    pub(super) depends_on: LogPosition,
    pub(super) digest: Option<Call<u128>>,
    /// `None` once the read is complete or handed over.
    pub(super) client: Option<Client>,
}

/// What a client's command has beyond its [`RowRead`].
#[derive(Clone, Copy)]
pub(super) struct Limits {
    order: Order,
    row_limit: Option<u64>,
    per_partition_limit: Option<u64>,
    pub(super) page: PageLimit,
}

/// What a read holds while the fast path is responsible for it.
pub(super) struct Client {
    pub(super) promise: Promise<Result<ReadOutcome, ReadError>>,
    pub(super) trace: Option<Trace>,
    pub(super) _version: Rc<VersionHold>,
}

/// The request of a read to one replica.
pub(super) struct Call<T> {
    pub(super) host: HostId,
    pub(super) traced: Option<Box<TracedCall>>,
    response: Response<T>,
}

enum Response<T> {
    Awaited,
    Received(Result<T, ReadError>),
    /// It is awaited, and goes to the general read.
    HandedOver(Promise<Result<T, ReadError>>),
    /// It was passed on, or will never come.
    Gone,
}

/// What follows from the responses so far.
pub(super) enum Status {
    Open,
    /// The rows reach the level.
    Confirmed,
    /// The general read must decide.
    Undecided(Fallback),
}

impl Limits {
    #[inline]
    pub(super) fn of(command: &ReadCommand) -> Self {
        Self {
            order: command.order,
            row_limit: command.row_limit,
            per_partition_limit: command.per_partition_limit,
            page: command.page,
        }
    }

    /// The command that these limits and `read` were made of.
    pub(super) fn command(&self, read: &RowRead) -> ReadCommand {
        ReadCommand {
            order: self.order,
            row_limit: self.row_limit,
            per_partition_limit: self.per_partition_limit,
            page: self.page,
            ..read.clone().into_command()
        }
    }
}

impl<T> Call<T> {
    /// A request that is in flight.
    #[inline]
    pub(super) fn sent(host: HostId, traced: Option<Box<TracedCall>>) -> Self {
        Self {
            host,
            traced,
            response: Response::Awaited,
        }
    }

    /// A request that this shard has served itself.
    #[inline]
    pub(super) fn served(host: HostId, response: T) -> Self {
        Self {
            host,
            traced: None,
            response: Response::Received(Ok(response)),
        }
    }

    #[inline]
    pub(super) fn receive(&mut self, response: Result<T, ReadError>) {
        match std::mem::replace(&mut self.response, Response::Gone) {
            Response::Awaited => self.response = Response::Received(response),
            Response::HandedOver(promise) => promise.complete(response),
            Response::Received(_) | Response::Gone => unreachable!("a request has two responses"),
        }
    }

    /// Ends a request that another shard of this node has declined.
    pub(super) fn decline(&mut self) {
        self.response = Response::Gone;
    }

    fn is_awaited(&self) -> bool {
        matches!(self.response, Response::Awaited | Response::HandedOver(_))
    }

    /// Takes the response, if it has come and is no error.
    #[inline]
    pub(super) fn take(&mut self) -> Option<T> {
        match std::mem::replace(&mut self.response, Response::Gone) {
            Response::Received(Ok(response)) => Some(response),
            other => {
                self.response = other;
                None
            }
        }
    }

    /// Passes the response to the general read, now or when it comes.
    pub(super) fn hand_over(
        &mut self,
        completions: &Completions<Result<T, ReadError>>,
    ) -> Option<SentRequest<T>> {
        let (promise, response) = completions.begin();
        match std::mem::replace(&mut self.response, Response::Gone) {
            Response::Awaited => self.response = Response::HandedOver(promise),
            Response::Received(received) => promise.complete(received),
            Response::HandedOver(_) => unreachable!("a request was handed over twice"),
            Response::Gone => return None,
        }
        let host = self.host;
        Some(SentRequest { host, response })
    }
}

impl RowInFlight {
    /// Whether a response has yet to come, which will look for this read in its slot.
    #[inline]
    pub(super) fn awaits_responses(&self) -> bool {
        self.rows.is_awaited() || self.digest.as_ref().is_some_and(Call::is_awaited)
    }

    #[inline]
    pub(super) fn status(&self, bugs: InjectedBugs) -> Status {
        let digest = self.digest.as_ref().map(|call| &call.response);
        if let Some(Response::Received(Err(_))) = digest {
            return Status::Undecided(Fallback::NotConfirmed);
        }
        let rows = match &self.rows.response {
            Response::Awaited => return Status::Open,
            Response::Received(Ok(rows)) => rows,
            Response::Received(Err(ReadError::RowOutgrowsPage)) => {
                return Status::Undecided(Fallback::LongRow);
            }
            Response::Received(Err(_)) | Response::HandedOver(_) | Response::Gone => {
                return Status::Undecided(Fallback::ReadFailed);
            }
        };
        let size = ReadMode::ShortRow.check_size(|| rows.byte_count() as u64);
        if rows.more.is_some() || size.is_err() {
            return Status::Undecided(Fallback::LongRow);
        }
        match digest {
            None => Status::Confirmed,
            Some(Response::Awaited) => Status::Open,
            Some(Response::Received(Ok(digest)))
                if *digest == rows.row_digest() || injected_bug!(bugs, IgnoreRowDigest) =>
            {
                Status::Confirmed
            }
            Some(Response::Received(_) | Response::HandedOver(_) | Response::Gone) => {
                Status::Undecided(Fallback::NotConfirmed)
            }
        }
    }
}
