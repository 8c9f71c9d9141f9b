//! Generated passwords and role names. A password leaves the coordinator only in the response, and as its hash.

use bytes::BytesMut;
use cql_protocol::{ColumnSpec, ColumnsMetadata, Described, ErrorBody, ErrorKind, RowsMetadata};
use cql_syntax::Secret;
use cql_types::CqlType;

use super::read_reply::finish;
use crate::responder::Responder;
use crate::statement::Group0Statement;

/// What one execution of a statement has generated, by the name of its column.
pub(super) struct Generated(Vec<(&'static str, Secret)>);

impl Generated {
    /// Completes a statement; `None` if it generates nothing. The node's own generator is predictable, so this asks the kernel.
    pub(super) fn fill_in(statement: &mut Group0Statement) -> Result<Option<Self>, ErrorBody> {
        let Group0Statement::Access(change) = statement else {
            return Ok(None);
        };
        let random = || {
            let mut bytes = [0; 16];
            getrandom::fill(&mut bytes).map(|()| u128::from_le_bytes(bytes))
        };
        let values = change.generate(random).map_err(|error| {
            ErrorBody::new(
                ErrorKind::ServerError,
                format!("the system gave no random bytes: {error}"),
            )
        })?;
        Ok((!values.is_empty()).then_some(Self(values)))
    }

    pub(super) fn respond(
        &self,
        responder: Responder,
        warnings: &[String],
        out: &mut BytesMut,
    ) -> Result<(), ErrorBody> {
        let specs = Vec::from_iter(self.0.iter().map(|(name, _)| ColumnSpec {
            keyspace: "system_auth",
            table: name,
            name,
            ty: &CqlType::Text,
        }));
        let metadata = RowsMetadata {
            columns: &ColumnsMetadata::new(&specs),
            described: Described::Yes,
            paging_state: None,
        };
        let mut writer = responder
            .encoder
            .rows(out, responder.head(warnings), &metadata);
        for (_, Secret(value)) in &self.0 {
            writer.cell(value.as_bytes());
        }
        writer.end_row();
        finish(writer)
    }
}
