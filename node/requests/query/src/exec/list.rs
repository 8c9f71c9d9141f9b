//! LIST of roles, permissions and service levels.

use std::rc::Rc;
use std::sync::Arc;

use bytes::BytesMut;
use cql_protocol::{ColumnSpec, ColumnsMetadata, ErrorBody};
use node_auth::{AccessList, ListResult, User};
use node_cluster::ClusterState;

use super::offload::OffloadQueue;
use super::read_reply::write_cells;
use crate::authorization::Requester;
use crate::exec::outcome::Outcome;
use crate::failure;
use crate::responder::Responder;
use crate::response::{Response, SyncWait};

/// Builds the result on an offload thread: there may be a hundred thousand grants.
pub(super) fn list(
    state: Arc<ClusterState>,
    offload: Rc<OffloadQueue>,
    responder: Responder,
    requester: Requester,
    list: AccessList,
    text: Arc<str>,
) -> Outcome {
    let listing = move || {
        let user = requester.login.map(|login| User::new(login, &state.access));
        let listed = list.rows(user.as_ref(), &state.access, &state.schema);
        encode(
            responder,
            &listed.map_err(|error| failure::schema(&error, &text))?,
        )
    };
    Outcome::later(responder, async move {
        let _guard = requester.offload_lock.lock().await;
        offload
            .run(listing)
            .await?
            .map(|bytes| Response::new(bytes, SyncWait::NONE))
    })
}

fn encode(responder: Responder, listed: &ListResult) -> Result<BytesMut, ErrorBody> {
    let (
        ListResult {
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
                "column {name} has an unexpected type"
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
