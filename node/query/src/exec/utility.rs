//! Statements that look at no values: DDL, TRUNCATE and DESCRIBE.

use bytes::BytesMut;
use cql_protocol::{ColumnsMetadata, Described, ErrorBody, RowsMetadata};
use node_cluster::ClusterState;

use crate::exec::executor::Executor;
use crate::exec::outcome::Outcome;
use crate::exec::rows::finish;
use crate::failure;
use crate::responder::Responder;
use crate::statement::{Utility, UtilityKind};

impl Executor {
    /// Carries out such a statement.
    pub(super) fn utility(
        &self,
        responder: Responder,
        state: &ClusterState,
        utility: &Utility,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        match &utility.kind {
            UtilityKind::Agree(wanted) => return Ok(self.agree(responder, &utility.text, wanted)),
            UtilityKind::Nothing => responder.void(&[], out),
            UtilityKind::Describe(columns, plan) => {
                let rows = plan.rows(&state.schema, &state.local.cluster_name);
                let rows = rows.map_err(|error| failure::plan(&error, &utility.text))?;
                write_text_rows(responder, columns, rows.iter().map(Vec::as_slice), out)?;
            }
        }
        Ok(Outcome::READY)
    }
}

pub(super) fn write_text_rows<'t>(
    responder: Responder,
    columns: &ColumnsMetadata,
    rows: impl Iterator<Item = &'t [String]>,
    out: &mut BytesMut,
) -> Result<(), ErrorBody> {
    let metadata = RowsMetadata {
        columns,
        described: Described::Yes,
        paging_state: None,
    };
    let Responder {
        encoder, stream, ..
    } = responder;
    let mut writer = encoder.rows(out, stream, &metadata);
    for row in rows {
        for cell in row {
            writer.cell(cell.as_bytes());
        }
        writer.end_row();
    }
    finish(writer)
}
