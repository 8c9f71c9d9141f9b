//! One execution of a statement, as a value.

use cql_plan::BindContext;
use cql_protocol::{ErrorBody, QueryParameters};
use cql_types::WriteTime;

use crate::failure;
use crate::responder::Responder;
use crate::statement::Statement;
use crate::values::MarkerValues;

/// The statement, parameters and values of a QUERY or an EXECUTE.
pub(super) struct Execution<'r> {
    /// Who is answered.
    pub(super) responder: Responder,
    /// The statement, which is current in the cluster in which it runs.
    pub(super) statement: &'r Statement,
    /// The client's query parameters.
    pub(super) parameters: &'r QueryParameters<'r>,
    /// The values of its markers.
    pub(super) values: MarkerValues<'r>,
    /// Clock and chance, with the client's write time if it sent one.
    pub(super) context: BindContext,
}

impl<'r> Execution<'r> {
    /// An execution with the node's clock and chance.
    ///
    /// # Errors
    /// `INVALID` if the values do not match the markers.
    #[inline]
    pub(super) fn new(
        responder: Responder,
        statement: &'r Statement,
        parameters: &'r QueryParameters<'r>,
        context: BindContext,
    ) -> Result<Self, ErrorBody> {
        let values = MarkerValues::new(&parameters.values, &statement.markers)
            .map_err(|error| failure::plan(&error, &statement.text))?;
        Ok(Self {
            responder,
            statement,
            parameters,
            values,
            context: BindContext {
                timestamp: parameters.timestamp.map_or(context.timestamp, WriteTime),
                ..context
            },
        })
    }
}
