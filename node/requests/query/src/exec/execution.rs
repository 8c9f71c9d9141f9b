//! One execution of a statement, as a value.

use cql_plan::{BindContext, Paging, PlanError};
use cql_protocol::{ColumnsMetadata, Described, ErrorBody, QueryParameters};
use cql_types::{Seconds, WriteTime};
use node_cluster::ClusterState;

use super::expiry::{IGNORED_NOW, takes_client_time};
use crate::authorization::Caller;
use crate::failure;
use crate::limits::QueryLimits;
use crate::responder::Responder;
use crate::statement::{Statement, StatementKind};
use crate::values::MarkerValues;

/// The statement, parameters and values of a QUERY or an EXECUTE.
pub(super) struct Execution<'r> {
    /// Who is answered.
    pub(super) responder: Responder,
    /// Who asks, and was admitted.
    pub(super) caller: &'r Caller,
    /// The statement, which is current in the cluster in which it runs.
    pub(super) statement: &'r Statement,
    /// The client's query parameters.
    pub(super) parameters: &'r QueryParameters<'r>,
    /// The values of its markers.
    pub(super) values: MarkerValues<'r>,
    /// Time and random number, with the client's write time if it sent one.
    pub(super) context: BindContext,
}

impl<'r> Execution<'r> {
    /// The page that the client asks for, within the limits of a page or of a whole response.
    #[inline]
    pub(super) fn paging(&self, is_paged: bool, limits: &QueryLimits) -> Paging<'r> {
        // One more than allowed: who comes there fails, and too much is seen without being held.
        Paging {
            rows: self.parameters.page_size,
            state: self.parameters.paging_state,
            bytes: if is_paged {
                limits.page_bytes
            } else {
                limits.unpaged_bytes + 1
            },
            tombstones: limits.tombstone_fail + 1,
        }
    }

    /// The warning for a client that has said in vain what time it is.
    #[inline]
    pub(super) fn time_warning(&self) -> Option<String> {
        let is_ignored = self.parameters.now.is_some() && !takes_client_time(&self.statement.kind);
        is_ignored.then(|| IGNORED_NOW.to_owned())
    }

    /// Whether the response describes these columns.
    #[inline]
    pub(super) fn described(&self, columns: &ColumnsMetadata) -> Described {
        match self.parameters.metadata_id {
            Some(id) if id != columns.id() => Described::AsChanged,
            // Without metadata IDs, the Java driver keeps the columns of its first PREPARE.
            None if self.statement.reads_renamed => Described::Yes,
            _ if self.parameters.skip_metadata => Described::No,
            _ => Described::Yes,
        }
    }

    #[inline]
    pub(super) const fn pages_name_table(&self) -> bool {
        self.statement.pages_name_table
    }

    /// An execution with the node's clock and RNG.
    ///
    /// # Errors
    /// `UNAUTHORIZED`; `INVALID` if the values do not match the markers.
    #[inline(always)]
    pub(super) fn new(
        responder: Responder,
        caller: &'r Caller,
        state: &ClusterState,
        statement: &'r Statement,
        parameters: &'r QueryParameters<'r>,
        context: BindContext,
    ) -> Result<Self, ErrorBody> {
        caller.admit(statement, None, parameters.consistency, state)?;
        let values = MarkerValues::new(&parameters.values, &statement.markers)
            .map_err(|error| wrong_values(error, statement, parameters))?;
        Ok(Self::admitted(
            responder, caller, statement, parameters, values, context,
        ))
    }

    /// An execution of a statement that its caller was admitted to, with a value for each marker.
    #[inline]
    pub(super) fn admitted(
        responder: Responder,
        caller: &'r Caller,
        statement: &'r Statement,
        parameters: &'r QueryParameters<'r>,
        values: MarkerValues<'r>,
        context: BindContext,
    ) -> Self {
        Self {
            responder,
            caller,
            statement,
            parameters,
            values,
            context: BindContext {
                timestamp: parameters.timestamp.map_or(context.timestamp, WriteTime),
                now: parameters
                    .now
                    .filter(|_| takes_client_time(&statement.kind))
                    .map_or(context.now, |now| Seconds(now.into())),
                ..context
            },
        }
    }
}

#[cold]
fn wrong_values(
    mut error: PlanError,
    statement: &Statement,
    parameters: &QueryParameters<'_>,
) -> ErrorBody {
    const GOCQL: &str =
        "gocql sends values only if it prepares the statement; end it with the comment -- batch";
    if matches!(statement.kind, StatementKind::Transaction(_))
        && statement.fingerprint.is_none()
        && parameters.values.is_empty()
    {
        error.help = Some(GOCQL.to_owned());
    }
    failure::plan(&error, &statement.text)
}
