//! Notices whether the tablets of an import have moved while it ran.
//!
//! Equal placements before and after prove nothing: a replica that has moved away and back has lost what it had imported, and
//! has copied the tablet from one that may not have had the rows yet.

use std::pin::pin;
use std::sync::Arc;

use node_cluster::ClusterState;

use crate::chunk::Chunk;
use crate::error::StepError;
use crate::import::{Target, moved};
use crate::service::BackupService;

/// A replica cannot leave and return within fewer topology versions: one removes it, and two begin and end its return.
const RETURN_VERSIONS_MIN: i64 = 3;

/// Runs the imports that were routed by `routed`, and fails if a tablet of their chunks may have moved since.
///
/// # Cancel safety
/// As that of `imports`.
pub(crate) async fn unless_moved<T>(
    service: &BackupService,
    routed: &Arc<ClusterState>,
    (target, chunks): (Target, &[Chunk]),
    imports: impl Future<Output = Result<T, StepError>>,
) -> Result<T, StepError> {
    let mut work = pin!(async {
        let imported = imports.await?;
        // The replicas may have seen moves that this node has not applied yet.
        service.barrier().await.map(|()| imported)
    });
    let placement = target.placement(routed, chunks);
    let (mut states, mut version) = (service.states.subscribe(), routed.topology.version);
    let (mut has_moved, mut done) = (false, None);
    loop {
        let state = states.load();
        has_moved |= state.topology.version - version >= RETURN_VERSIONS_MIN
            || target.placement(state, chunks) != placement;
        version = state.topology.version;
        if let Some(imported) = done {
            return if has_moved {
                Err(moved())
            } else {
                Ok(imported)
            };
        }
        // The imports run to their end in any case, so that a repeated step does not add to their memory.
        tokio::select! {
            biased;
            _ = states.changed() => {}
            result = &mut work => done = Some(result?),
        }
    }
}
