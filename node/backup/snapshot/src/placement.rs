//! Notices whether tablets have moved between nodes while an import or a snapshot ran.
//!
//! Equal placements before and after prove nothing: a replica that has moved away and back has lost what it had imported, and
//! has copied the tablet from one that may not have had the rows yet.

use std::pin::pin;
use std::sync::Arc;

use node_cluster::{ClusterState, Tablet, Tablets};
use node_env::Published;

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

/// Runs `work`, and returns its result and whether any tablet may have moved between nodes
/// meanwhile. Moves between the shards of a node do not count.
///
/// # Cancel safety
/// As that of `work`.
pub async fn watch_moves<T>(
    published: &Published<ClusterState>,
    work: impl Future<Output = T>,
) -> (T, bool) {
    let (mut states, mut work) = (published.subscribe(), pin!(work));
    let mut tablets = states.seen().tablets.clone();
    let mut version = states.seen().topology.version;
    let (mut has_moved, mut done) = (tablets.has_transitions(), None);
    loop {
        let state = states.load();
        has_moved |= may_have_moved(&tablets, &state.tablets, state.topology.version - version);
        tablets.clone_from(&state.tablets);
        version = state.topology.version;
        if let Some(result) = done {
            return (result, has_moved);
        }
        tokio::select! {
            biased;
            _ = states.changed() => {}
            result = &mut work => done = Some(result),
        }
    }
}

/// Whether a replica may have moved between nodes from one state to another, `versions` later.
fn may_have_moved(before: &Tablets, after: &Tablets, versions: i64) -> bool {
    let has_other_hosts = |old: &Tablet, new: &Tablet| {
        let hosts = old.replicas.iter().map(|replica| replica.host);
        hosts.ne(new.replicas.iter().map(|replica| replica.host))
    };
    after.has_transitions()
        || versions >= RETURN_VERSIONS_MIN
        || after
            .changes_since(before)
            .filter_map(|table| table.before.zip(table.after))
            .flat_map(|(old, new)| new.changes_since(old))
            .any(|change| has_other_hosts(change.before, change.after))
}

#[cfg(test)]
mod tests {
    use cql_types::{HostId, TableId, Uuid};
    use node_cluster::TabletMap;

    use super::*;

    #[test]
    fn a_move_between_shards_is_no_move_between_nodes() {
        let placed = |host: u128, shards: u32| {
            let host = HostId(Uuid::from_u128(host));
            let mut tablets = Tablets::default();
            let map = TabletMap::even(host, shards, 4);
            tablets.set(TableId(Uuid::from_u128(9)), Some(map), host);
            tablets
        };
        let before = placed(1, 1);
        assert!(!may_have_moved(&before, &placed(1, 4), 1));
        assert!(may_have_moved(&before, &placed(2, 1), 1));
        assert!(may_have_moved(&before, &before, RETURN_VERSIONS_MIN));
    }
}
