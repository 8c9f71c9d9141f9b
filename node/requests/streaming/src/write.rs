//! Writes the streamed rows of a table with views.
//!
//! A pending replica may have a newer write to a row than its source. Neither has seen both versions, so the view row of the older
//! one is retracted here or never.

use std::time::Duration;

use cql_mutation::Mutation;
use node_cluster::ClusterState;
use node_replica::{ApplyError, Fence, Replica, ViewWriter, WriteBatch, WriteError};

use crate::job::StreamJob;

/// Mutations of about so many bytes are derived and logged in one poll.
const FRAME_BYTES: usize = 16 << 10;
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Writes mutations while `is_open` holds, and waits until they are synced.
pub(crate) async fn write_rows(
    replica: &Replica,
    job: &StreamJob,
    mutations: Vec<Mutation>,
    is_open: &dyn Fn(&ClusterState) -> bool,
) -> Result<(), WriteError> {
    // A stream holds no version of the topology: its session fences it.
    let origin = Fence {
        version: i64::MAX,
        truncation: Some(job.truncation),
    }
    .into();
    let bytes_max = FRAME_BYTES.min(replica.store().batch_max() / 4);
    let mut mutations = mutations.into_iter().peekable();
    while let Some(first) = mutations.next() {
        let (mut bytes, mut frame) = (WriteBatch::bytes_of([&first]), vec![first]);
        frame.extend(std::iter::from_fn(|| {
            mutations.next_if(|next| {
                bytes += WriteBatch::bytes_of([next]);
                bytes <= bytes_max
            })
        }));
        loop {
            match ViewWriter::write_streamed(replica, frame.clone(), origin, is_open)
                .await
                .map_err(WriteError::from)
            {
                Err(WriteError::Overloaded(_)) => tokio::time::sleep(RETRY_INTERVAL).await,
                written => break written?,
            }
        }
        tokio::task::yield_now().await;
    }
    // Also in periodic mode: the source may delete its rows next.
    let accepted = replica.store().status().accepted;
    replica.store().require_sync(accepted);
    replica
        .store()
        .durable(accepted)
        .await
        .map_err(ApplyError::Log)?;
    Ok(())
}
