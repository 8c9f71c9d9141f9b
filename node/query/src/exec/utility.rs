//! Statements that look at no values: DDL, TRUNCATE, DESCRIBE and those about roles.

use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use cql_protocol::{ColumnSpec, ColumnsMetadata, ErrorBody};
use node_auth::{Listed, User};

use super::describe::Page;
use super::rows::write_cells;
use crate::answer::{Answer, Hold};
use crate::caller::Asker;
use crate::exec::executor::Executor;
use crate::exec::outcome::Outcome;
use crate::failure;
use crate::responder::Responder;
use crate::statement::{Utility, UtilityKind};

impl Executor {
    /// Carries out such a statement.
    pub(super) fn utility(
        &self,
        responder: Responder,
        asker: Asker,
        page: &Page,
        utility: &Utility,
        out: &mut BytesMut,
    ) -> Result<Outcome, ErrorBody> {
        match &utility.kind {
            UtilityKind::Agree(wanted) => {
                return Ok(self.agree(responder, utility, wanted, asker));
            }
            UtilityKind::List(list) => {
                let (state, offload, list, text) = (
                    self.coordinator.state().shared(),
                    Rc::clone(&self.offload),
                    list.clone(),
                    Arc::clone(&utility.text),
                );
                // There may be a hundred thousand grants.
                let listing = move || {
                    let user = asker.login.map(|login| User::new(login, &state.access));
                    let listed = list.rows(user.as_ref(), &state.access, &state.schema);
                    answer(
                        responder,
                        &listed.map_err(|error| failure::definition(&error, &text))?,
                    )
                };
                return Ok(Outcome::later(responder, async move {
                    let _turn = asker.offloading.lock().await;
                    offload
                        .run(listing)
                        .await?
                        .map(|bytes| Answer::new(bytes, Hold::NONE))
                }));
            }
            UtilityKind::Nothing => responder.void(&[], out),
            UtilityKind::Describe(columns, plan) => {
                self.describe(responder, &utility.text, columns, plan, page, out)?;
            }
        }
        Ok(Outcome::READY)
    }
}

fn answer(responder: Responder, listed: &Listed) -> Result<BytesMut, ErrorBody> {
    let (
        Listed {
            table: [keyspace, table],
            columns,
            rows,
        },
        mut out,
    ) = (listed, BytesMut::new());
    let specs = Vec::from_iter(columns.iter().map(|(name, ty)| ColumnSpec {
        keyspace,
        table,
        name,
        ty,
    }));
    let rows = rows.iter().map(|row| {
        row.iter().zip(columns).map(|(cell, (name, ty))| {
            let mut bytes = Vec::new();
            assert_eq!(
                cql_types::encode(cell.as_ref()?, ty, &mut bytes),
                Ok(()),
                "{name} has another type"
            );
            Some(bytes)
        })
    });
    if columns.is_empty() {
        responder.void(&[], &mut out);
    } else {
        write_cells(
            responder,
            &ColumnsMetadata::new(&specs),
            rows,
            None,
            &mut out,
        )?;
    }
    Ok(out)
}
