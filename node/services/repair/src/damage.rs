//! Restores from the other replicas what a damaged block held.
//!
//! A restore waits for no node that is out or excluded, and for no transition, since that may be
//! waiting for the restore.

use std::sync::Arc;

use cql_schema::Table;
use cql_types::{HostId, TableId, Token};
use node_cluster::ClusterState;
use node_env::injected_bug;
use node_env::spawn::offload;
use node_replica::LossCause;
use node_storage::{LostRange, SpaceRange};

use crate::error::{NodeError, RepairError};
use crate::local_session::written_hosts;
use crate::losses::{Sources, lost_rows};
use crate::participant::Participant;
use crate::session::{Restored, Session};
use crate::tasks::{RepairJob, RestoreFailure};

/// One cut is enough, unless the other replicas find more damage meanwhile.
const CUTS_MAX: usize = 3;

/// Restores all lost rows that have other replicas. Returns the last failure, if any.
#[expect(
    clippy::result_large_err,
    reason = "it runs rarely, and waits for other nodes"
)]
pub(crate) async fn restore_all(
    local: &Participant,
    request: Option<&RepairJob>,
) -> Result<(), RestoreFailure> {
    let storage = local.node.storage.for_repair();
    if storage.lost_ranges().is_empty() {
        return Ok(());
    }
    let failure = |table, error| RestoreFailure { table, error };
    let released = release_unused(local).await;
    released.map_err(|error| failure(None, error))?;
    // Each restored part changes the list.
    let first_loss = |range| {
        let losses = storage.lost_ranges();
        let within = losses.iter().filter_map(|lost| lost.within(range));
        within.min_by_key(|lost| lost.first)
    };
    let (state, mut outcome) = (local.node.states.load(), Ok(()));
    for part in lost_rows(&state, &storage.lost_ranges()) {
        let (table, mut rest) = (part.table.id, part.range);
        let request =
            request.filter(|job| job.scope.tables.contains(&state.tablets.base_of(table)));
        // Tokens that cannot be restored must not hold up those behind them.
        while let Some(mut range) = first_loss(rest) {
            if let Err(error) = restore(local, table, &mut range, request).await {
                outcome = Err(failure(Some(table), error));
            }
            match range.last.next().filter(|next| *next <= rest.last) {
                Some(next) => rest.first = next,
                None => break,
            }
        }
    }
    let dead = local.node.storage.dead_ranges();
    for dead in dead.iter().flat_map(|dead| [*dead, dead.companion()]) {
        let ended = mark_restored(local, losses_in(local, dead), dead).await;
        ended.map_err(|error| failure(None, error))?;
    }
    outcome
}

async fn release_unused(local: &Participant) -> Result<(), RepairError> {
    let (state, storage) = (local.node.states.load(), local.node.storage.for_repair());
    let release = move || {
        state.allocated_spaces().map_or(Ok(()), |spaces| {
            let ranges = spaces.into_iter();
            storage.release_unused(&Vec::from_iter(
                ranges.map(|(space, first, last)| SpaceRange { space, first, last }),
            ))
        })
    };
    Ok(offload(&local.node.env.spawn, "release unused lost keys", release).await??)
}

fn losses_in(local: &Participant, range: SpaceRange) -> Vec<LostRange> {
    let mut losses = local.node.storage.for_repair().lost_ranges();
    losses.retain(|lost| lost.within(range).is_some());
    losses
}

/// Restores the first tokens of a range, and cuts the range to those that it has tried.
async fn restore(
    local: &Participant,
    table: TableId,
    range: &mut SpaceRange,
    request: Option<&RepairJob>,
) -> Result<(), RepairError> {
    let (node, state) = (&local.node, local.node.states.load());
    let map = state.tablets.get(table);
    let tablet = map.and_then(|map| map.tablet(range.first));
    let is_stored = state.space(table, range.first) == Some(range.space);
    let (Some(table), Some(tablet), true) = (state.schema.table_by_id(table), tablet, is_stored)
    else {
        return Ok(());
    };
    range.last = range.last.min(tablet.last_token);
    // The session compares whole partitions, which several losses may touch. One that is found
    // later is not erased, and so must not end.
    let (own, losses) = (state.local.host_id, losses_in(local, *range));
    // A space may span tablets that this node does not have.
    if tablet.storage_on(own).is_none() {
        return mark_restored(local, losses, *range).await;
    }
    let replicas = written_hosts(tablet);
    if let Some(transition) = &tablet.transition
        && (!replicas.contains(&own) || injected_bug!(node.env.bugs, RestoreWaitsForTransition))
    {
        return Err(RepairError::InTransition(transition.stage.stored()));
    }
    let sources = Sources::of(
        &state,
        (table, &replicas),
        &node.liveness.down.load(),
        request.and_then(|job| job.scope.hosts.as_ref()),
    );
    let may_return =
        |host: &&HostId| sources.live.is_empty() && !state.topology.is_excluded(**host);
    if let Some(&host) = (sources.awaited.first()).or(sources.absent.iter().find(may_return)) {
        return Err(RepairError::Node {
            host,
            address: node.name_of(host),
            error: NodeError::Down,
        });
    }
    let restore = Restore {
        local,
        state: &state,
        table,
        replicas: &replicas,
        losses: &losses,
        request,
    };
    let has_met_damage = restore.fetch(&sources.live, range).await?;
    let absent = sources.absent.iter().copied().map(Some);
    restore
        .finish(
            *range,
            absent.chain(has_met_damage.then_some(None)).collect(),
        )
        .await
}

/// The restore of some tokens of one tablet.
struct Restore<'r> {
    local: &'r Participant,
    state: &'r ClusterState,
    table: &'r Arc<Table>,
    replicas: &'r [HostId],
    losses: &'r [LostRange],
    /// The requested repair of this table, if any, which reports the work as its own.
    request: Option<&'r RepairJob>,
}

impl Restore<'_> {
    /// Returns whether a replica was left out that has lost these tokens too.
    async fn fetch(&self, live: &[HostId], range: &mut SpaceRange) -> Result<bool, RepairError> {
        let mut fetched = self.fetch_from(live, range).await;
        // A follower passes no read barrier while it waits for a copy of this very replica.
        if self.table.is_strongly_consistent && live.len() > 1 {
            for source in live {
                if fetched.is_err() {
                    fetched = self.fetch_from(&[*source], range).await;
                }
            }
        }
        fetched
    }

    async fn fetch_from(
        &self,
        sources: &[HostId],
        range: &mut SpaceRange,
    ) -> Result<bool, RepairError> {
        let (node, mut hosts) = (&self.local.node, self.replicas.to_vec());
        hosts.retain(|host| *host == self.state.local.host_id || sources.contains(host));
        if sources.is_empty() {
            return Err(RepairError::NoIntactReplica);
        }
        for _ in 0..=CUTS_MAX {
            let (task, storage) = (
                node.repairs.begin_automatic(self.table.id),
                node.storage.for_repair(),
            );
            let (within, of_table) = (*range, (self.state, self.table));
            let tokens = vec![(within.first.0, within.last.0)];
            let mut session = Session::new(self.local, &task, of_table, self.replicas, tokens);
            let erase = async {
                for lost in self
                    .losses
                    .iter()
                    .filter(|one| one.within(within).is_some())
                {
                    storage.erase_outdated(lost, within).await?;
                }
                Ok(())
            };
            let restored = Box::pin(session.restore(&hosts, erase)).await;
            node.repairs.tasks.forget(&task);
            if let Some(request) = self.request {
                let done = task.job.progress();
                request.update(|progress| {
                    progress.rows_written += done.rows_written;
                    progress.network_bytes += done.network_bytes;
                });
            }
            match restored? {
                Restored::Done { has_met_damage } => return Ok(has_met_damage),
                Restored::CutAt(last) => range.last = Token(last),
            }
        }
        Err(RepairError::BadResponse("its losses keep changing"))
    }

    /// Ends the loss. `missing` has each node that was left out, and `None` for damaged ones.
    async fn finish(
        &self,
        range: SpaceRange,
        missing: Vec<Option<HostId>>,
    ) -> Result<(), RepairError> {
        let (node, table) = (&self.local.node, self.table);
        if !missing.is_empty() && !table.is_strongly_consistent {
            let incomplete = &node.repairs.incomplete;
            for host in missing {
                incomplete.add(self.state, table.id, (range.first, range.last), host);
            }
            // First, so that no crash leaves the range readable and unreported.
            incomplete.save().await?;
            if table.view.is_some() || !table.views().is_empty() {
                let backlog = node.coordinator.view_backlog();
                backlog.losses.note(Some(table.id), LossCause::Restored);
            }
        }
        // A later total of this node may still arrive, and would be overwritten by one that goes on
        // from the restored total.
        if table.is_counter() && !injected_bug!(node.env.bugs, ContinueRestoredTotals) {
            node.storage.for_repair().begin_counter_epoch();
        }
        mark_restored(self.local, self.losses.to_vec(), range).await?;
        node.repairs.counters.restored_ranges.add(1);
        tracing::info!(keyspace = %table.keyspace, table = %table.name, first_token = range.first.0, last_token = range.last.0, "restored a damaged range from the other replicas");
        Ok(())
    }
}

/// Ends what some losses have of a range.
pub(crate) async fn mark_restored(
    local: &Participant,
    mut losses: Vec<LostRange>,
    range: SpaceRange,
) -> Result<(), RepairError> {
    losses.retain(|lost| lost.within(range).is_some());
    if losses.is_empty() {
        return Ok(());
    }
    let storage = local.node.storage.for_repair();
    // This forgets the marks of the range while it still counts as lost.
    storage.save_marks().await?;
    let mark = move || (losses.iter()).try_for_each(|lost| storage.mark_restored(lost, range));
    Ok(offload(&local.node.env.spawn, "mark a range as restored", mark).await??)
}
