//! Repairs the base replicas whose pages a view build has found to differ.
//!
//! A write that is older than the view has derived no retraction. If a replica still lacked it after the build, a late hint of
//! the write before it would assert a view row that nobody retracts.

use cql_mutation::{PageLimit, ReadCommand, ReplicaRows, reconcile_narrowed};
use cql_schema::Table;
use cql_types::HostId;
use futures_util::future::join_all;
use node_env::Deadline;
use node_replica::truncation::fence_of;
use node_replica::{Fence, LossCause, ShardView, WriteError};

use super::delivery::ViewDelivery;
use crate::read::REPAIR_BYTES;

/// Writes to each replica what its page lacks, up to the end of the shortest page. The pages answer `command` in `state`.
pub(super) async fn repair_base<'p>(
    delivery: &ViewDelivery,
    state: &ShardView,
    base: &Table,
    command: &ReadCommand,
    pages: impl Iterator<Item = (HostId, &'p ReplicaRows)>,
) -> Result<(), WriteError> {
    let (hosts, pages): (Vec<HostId>, Vec<&ReplicaRows>) = pages.unzip();
    if pages.windows(2).all(|pair| pair[0] == pair[1]) {
        return Ok(());
    }
    // Together the pages may have more rows than the limit, and the build passes all of them.
    let unlimited = ReadCommand {
        page: PageLimit::NONE,
        ..command.clone()
    };
    let mut pages = Vec::from_iter(pages.into_iter().cloned());
    let merged = reconcile_narrowed(&unlimited, base, &mut pages).0.merged;
    let fence = Fence {
        version: state.topology.version,
        ..fence_of(state, [base.id])
    };
    let deadline = Deadline::after(delivery.options.get().range_timeout);
    let bytes = REPAIR_BYTES.min(delivery.local.batch_max() / 2);
    let writes = hosts.iter().zip(&pages).map(|(host, page)| {
        let writer = delivery.remote.writer(*host, fence, deadline);
        writer.write_each(merged.missing_in(page, base, bytes))
    });
    let errors = join_all(writes).await.into_iter().filter_map(Result::err);
    for error in errors {
        if !error.is_rejection() {
            return Err(error);
        }
        // No retry would be taken either, so the build continues, and a check of the view follows.
        let losses = &delivery.local.replica().view_backlog().losses;
        losses.note(Some(base.id), LossCause::TooLarge);
    }
    Ok(())
}
