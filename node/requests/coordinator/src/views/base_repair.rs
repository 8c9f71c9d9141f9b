//! Repairs the base replicas whose pages a view build has found to differ.
//!
//! A write that is older than the view has derived no retraction. If a replica still lacked it after the build, a late hint of
//! the write before it would assert a view row that nobody retracts.

use cql_mutation::{Mutation, PageLimit, ReadCommand, ReplicaRows, reconcile_narrowed};
use cql_schema::Table;
use cql_types::HostId;
use futures_util::future::join_all;
use node_env::{Deadline, injected_bug};
use node_replica::truncation::fence_of;
use node_replica::{Fence, LossCause, ShardView, WriteError};

use super::delivery::ViewDelivery;
use crate::read::REPAIR_BYTES;
use crate::remote_replicas::FencedWriter;

/// Writes to each replica what its page lacks, up to the end of the shortest page. The pages answer `command` in `state`.
/// Returns whether no replica was left out.
pub(super) async fn repair_base<'p>(
    delivery: &ViewDelivery,
    state: &ShardView,
    base: &Table,
    command: &ReadCommand,
    pages: impl Iterator<Item = (HostId, &'p ReplicaRows)>,
) -> Result<bool, WriteError> {
    let (hosts, pages): (Vec<HostId>, Vec<&ReplicaRows>) = pages.unzip();
    if pages.iter().skip(1).all(|page| Some(page) == pages.first())
        || injected_bug!(state.local.bugs, BuildWithoutRepair)
    {
        return Ok(true);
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
    let repairs = hosts.iter().zip(&pages).map(async |(host, page)| {
        let writer = delivery.remote.writer(*host, fence, deadline);
        let missing = || merged.missing_in(page, base, bytes);
        let written = match writer.write_each(missing()).await {
            Err(error) if error.is_rejection() => {
                write_acceptable(delivery, writer, missing()).await
            }
            written => written,
        };
        match written {
            // As with a node that is down, its own build repairs it, unless that has passed these rows.
            Err(error) if error.is_full_disk() && *host != state.local.host_id => Ok(false),
            written => written.map(|()| true),
        }
    });
    let mut outcomes = join_all(repairs).await.into_iter();
    outcomes.try_fold(true, |all, outcome| outcome.map(|one| all && one))
}

/// Writes the mutations that a replica takes. No retry of the others would succeed, so a check of the views follows.
async fn write_acceptable(
    delivery: &ViewDelivery,
    writer: FencedWriter<'_>,
    mutations: Vec<Mutation>,
) -> Result<(), WriteError> {
    for mutation in mutations {
        match writer.write(vec![mutation.clone()]).await {
            Err(error) if error.is_rejection() => {
                delivery.note_loss(&[mutation], LossCause::TooLarge)
            }
            written => written?,
        }
    }
    Ok(())
}
