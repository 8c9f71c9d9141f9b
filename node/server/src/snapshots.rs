//! Carries out the snapshot and backup requests of REST.

use bytes::Bytes;
use node_api::{AdminError, SnapshotRequest, SnapshotTable};
use node_config::Ttl;
use node_env::offload;
use node_snapshot::{Names, StepError, Take, usage};
use tokio::sync::{mpsc, oneshot};

use crate::boot::{NodeShared, QueuedStep};

fn admin_error(error: impl Into<StepError>) -> AdminError {
    match error.into() {
        StepError::Transient(why) => AdminError::Failed { why },
        StepError::Permanent(why) => AdminError::Rejected { why },
    }
}

pub(crate) async fn list(node: NodeShared) -> Result<Vec<(String, SnapshotTable)>, AdminError> {
    let snapshots = node.snapshots;
    let all = offload(&node.env.spawn, "measure snapshots", move || {
        usage(&snapshots)
    })
    .await;
    let tables = all.map_err(admin_error)?.into_iter().map(|one| {
        let table = SnapshotTable {
            keyspace: one.keyspace,
            table: one.table,
            total: one.total,
            live: one.live,
            created_at: one.created_at,
            expires_at: one.expires_at,
        };
        (one.tag, table)
    });
    Ok(tables.collect())
}

pub(crate) async fn change(
    node: NodeShared,
    request: SnapshotRequest,
) -> Result<Vec<String>, AdminError> {
    match request {
        SnapshotRequest::Take {
            tag,
            names,
            skip_flush,
            ttl,
        } => {
            let ttl = ttl.map_or(Ok(Ttl(0)), |text| text.parse());
            let Ttl(ttl) = ttl.map_err(|why| AdminError::Rejected {
                why: format!("invalid ttl: {why}"),
            })?;
            let tag = tag.unwrap_or_else(|| (node.env.clock.write_time().0 / 1_000).to_string());
            let taken = node
                .backups()
                .take(
                    Take {
                        tag,
                        names: Names(names),
                        ttl,
                        skip_flush,
                    },
                    false,
                )
                .await;
            Ok(vec![taken.map_err(admin_error)?.tag.clone()])
        }
        SnapshotRequest::Clear { tag, names } => node
            .snapshots
            .clear(tag, Names(names))
            .await
            .map_err(admin_error),
    }
}

pub(crate) async fn step(
    queue: mpsc::Sender<QueuedStep>,
    request: Bytes,
) -> Result<Bytes, AdminError> {
    let (response, responded) = oneshot::channel();
    queue
        .send((request, response))
        .await
        .map_err(|_| AdminError::Stopping)?;
    responded.await.map_err(|_| AdminError::Stopping)
}
