//! The requests that a fast path has sent before it handed its read to the general one.

use cql_mutation::ReadResult;
use cql_types::HostId;
use node_env::Stopwatch;
use node_replica::{Completion, ReadError};

/// The requests of the read of one row. The general read takes them for its own.
pub(super) struct SentRequests {
    /// The version of the topology that names their replicas.
    pub(super) version: i64,
    /// Runs since they were sent.
    pub(super) began: Stopwatch,
    pub(super) rows: Option<SentRequest<ReadResult>>,
    /// The request of the verb `row_digest`.
    pub(super) digest: Option<SentRequest<u128>>,
}

/// A request to another node, whose response may have come.
pub(super) struct SentRequest<T> {
    pub(super) host: HostId,
    pub(super) response: Completion<Result<T, ReadError>>,
}

impl<T> SentRequest<T> {
    pub(super) async fn into_response(self) -> Result<T, ReadError> {
        self.response.await?
    }
}
