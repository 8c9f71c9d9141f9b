//! Ends the losses in the system tables of a running node by their [remedies](Remedy), and says what a start would lack.

use std::sync::Arc;
use std::time::Duration;

use cql_types::Space;
use futures_util::future::LocalBoxFuture;
use node_cluster::{ClusterState, FollowUp, REPLACE_NODE, Remedy, remedies};
use node_coordinator::HintBacklog;
use node_env::{Deadline, Env, Published, injected_bug, offload};
use node_local::LocalStore;
use node_storage::{Storage, SystemLosses, VerifyProblem};
use node_strong::StrongHandle;
use system_tables::AnyTable;

/// Operators set the level of these lines with the logger `messina`.
const LOGGER: &str = "messina::damage";

/// How long a remedy waits for the shards before it lets the others have a turn.
const SHARD_TIMEOUT: Duration = Duration::from_secs(30);

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Tables that a message names.
const NAMED_MAX: usize = 5;

/// Requires a check of all views for a reason; the future ends when that is durable.
pub type CheckViews = Box<dyn Fn(&str) -> LocalBoxFuture<'static, ()>>;

/// The parts of a node that have the rows of system tables in memory, or make up for them.
pub struct SystemTableOwners {
    /// The local and group 0 tables.
    pub store: LocalStore,
    /// The Raft state of strongly consistent tablets.
    pub strong: StrongHandle,
    /// Tells the repair schedule of missed writes.
    pub hints: HintBacklog,
    pub check_views: CheckViews,
}

/// Some system tables that have lost keys, by ascending space.
pub struct LostTables(Vec<(Space, &'static dyn AnyTable)>);

impl LostTables {
    /// Those with a wanted remedy.
    pub fn of(losses: &SystemLosses, is_wanted: impl Fn(Remedy) -> bool) -> Self {
        if losses.is_empty() {
            return Self(Vec::new());
        }
        let all = remedies().into_iter();
        let lost = all.filter(|(space, _, remedy)| is_wanted(*remedy) && losses.touches(*space));
        Self(Vec::from_iter(lost.map(|(space, table, _)| (space, table))))
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[must_use]
    pub fn spaces(&self) -> Vec<Space> {
        Vec::from_iter(self.0.iter().map(|(space, _)| *space))
    }

    /// Such as "system.local, system.peers".
    #[must_use]
    pub fn names(&self) -> String {
        let names = self.0.iter().take(NAMED_MAX).map(|(_, table)| {
            let declaration = table.declaration();
            format!("{}.{}", declaration.keyspace, declaration.name)
        });
        let names = Vec::from_iter(names).join(", ");
        match self.0.len().saturating_sub(NAMED_MAX) {
            0 => names,
            more => format!("{names} and {more} more"),
        }
    }
}

/// The spaces of the system tables that a start reads whole, ascending.
#[must_use]
pub fn spaces_read_at_start() -> Vec<Space> {
    let read = remedies().into_iter().filter(|(_, table, remedy)| {
        table.home() != system_tables::HomeKind::ShardLocal || *remedy == Remedy::RewriteOrRebuild
    });
    Vec::from_iter(read.map(|(space, ..)| space))
}

const fn is_cached(remedy: Remedy) -> bool {
    matches!(remedy, Remedy::RewriteOrReplace | Remedy::RewriteOrFetch)
}

impl SystemTableOwners {
    /// Applies each remedy that is due, and returns the first failure. Each can be repeated.
    pub(crate) async fn end_losses(
        &self,
        env: &Env,
        states: &Published<ClusterState>,
        storage: &Storage,
    ) -> Result<(), String> {
        if storage.system_losses().is_empty() || injected_bug!(env.bugs, LocalLossWithoutRemedy) {
            return Ok(());
        }
        let mut outcome = self.rewrite_cached(storage.system_losses()).await;
        outcome = outcome.and(release_unused(storage.system_losses()).await);
        for then in [FollowUp::Nothing, FollowUp::Repair, FollowUp::CheckViews] {
            let given_up = self.give_up(storage.system_losses(), then, env, states);
            outcome = outcome.and(given_up.await);
        }
        outcome.and(self.rewrite_raft_state(storage.system_losses()).await)
    }

    async fn rewrite_cached(&self, losses: SystemLosses) -> Result<(), String> {
        let lost = LostTables::of(&losses, is_cached);
        if lost.is_empty() {
            return Ok(());
        }
        losses.erase_outdated(&lost.spaces()).await.map_err(text)?;
        for (_, table) in &lost.0 {
            self.store.rewrite(table.id()).await.map_err(text)?;
        }
        losses.end(&lost.spaces()).await.map_err(text)?;
        tracing::warn!(target: LOGGER, table = lost.names(), "a damaged block held rows of system tables; wrote them again from memory");
        Ok(())
    }

    async fn rewrite_raft_state(&self, losses: SystemLosses) -> Result<(), String> {
        let lost = LostTables::of(&losses, |remedy| remedy == Remedy::RewriteOrRebuild);
        if lost.is_empty() {
            return Ok(());
        }
        losses.erase_outdated(&lost.spaces()).await.map_err(text)?;
        let rewritten = Deadline::after(SHARD_TIMEOUT).run(self.strong.rewrite_state());
        if !matches!(rewritten.await, Ok(true)) {
            let why = "a replica of a strongly consistent tablet is starting, moving between shards, or has failed";
            return Err(why.to_owned());
        }
        losses.end(&lost.spaces()).await.map_err(text)?;
        tracing::warn!(target: LOGGER, "a damaged block held Raft state of strongly consistent tablets; wrote it again from memory");
        Ok(())
    }

    /// The follow-up comes first, because the loss is the only evidence that outlasts a crash.
    async fn give_up(
        &self,
        losses: SystemLosses,
        follow_up: FollowUp,
        env: &Env,
        states: &Published<ClusterState>,
    ) -> Result<(), String> {
        let with = |erases_outdated| Remedy::GiveUp {
            erases_outdated,
            then: follow_up,
        };
        let lost = LostTables::of(&losses, |one| one == with(true) || one == with(false));
        if lost.is_empty() {
            return Ok(());
        }
        match follow_up {
            FollowUp::Nothing => {}
            FollowUp::Repair => {
                let state = states.load();
                let tables = state.user_tablets_with_logs().map(|(id, _)| id);
                let now = env.clock.expiry_seconds();
                self.hints.missed_writes().note_all(tables, now);
            }
            FollowUp::CheckViews => {
                let required =
                    (self.check_views)("a damaged block held pending view updates or checks");
                let required = Deadline::after(SHARD_TIMEOUT).run(required).await;
                required.map_err(|_| "the checks of the views could not be stored")?;
            }
        }
        let erased = LostTables::of(&losses, |one| one == with(true));
        losses
            .erase_outdated(&erased.spaces())
            .await
            .map_err(text)?;
        losses.end(&lost.spaces()).await.map_err(text)?;
        tracing::warn!(target: LOGGER, table = lost.names(), ?follow_up, "a damaged block held rows of system tables that have no other copy; gave them up");
        Ok(())
    }
}

fn text(error: impl ToString) -> String {
    error.to_string()
}

/// Ends the losses in the spaces that no system table has, and those that lie between the keys of two tables.
async fn release_unused(losses: SystemLosses) -> Result<(), String> {
    let used = remedies();
    let spaces = (Space::STORE.0 + 1..Space::FIRST_DYNAMIC.0).map(Space);
    let needs_remedy =
        |space: Space| losses.touches(space) && used.iter().any(|(one, ..)| *one == space);
    let others = Vec::from_iter(spaces.filter(|space| !needs_remedy(*space)));
    losses.end(&others).await.map_err(text)
}

/// What the node has lost of all that it cannot start without.
fn lacking_at_start(state: &ClusterState, storage: &Storage) -> Option<String> {
    let losses = storage.system_losses();
    let is_alone = state.topology.present().nth(1).is_none();
    let lost = LostTables::of(&losses, |remedy| {
        remedy == Remedy::RewriteOrReplace
            || remedy == Remedy::RewriteOrFetch && is_alone
            || remedy == Remedy::RewriteOrRebuild && !storage.is_finalized()
    });
    if lost.is_empty() {
        (losses.touches(Space::STORE)).then(|| "storage metadata".to_owned())
    } else {
        Some(format!("rows of {}", lost.names()))
    }
}

/// The problems for the health check.
#[must_use]
pub fn problems(state: &ClusterState, storage: &Storage) -> Vec<String> {
    let losses = storage.system_losses();
    let lacking = lacking_at_start(state, storage).map(|what| {
        format!(
            "Do not stop this node, because it could not start again until it has written the {what} that a damaged block held. \
             That takes seconds. If it lasts, free disk space and look for errors in the log, and failing that, {REPLACE_NODE}"
        )
    });
    let raft = LostTables::of(&losses, |remedy| remedy == Remedy::RewriteOrRebuild);
    let raft = (!raft.is_empty() && lacking.is_none()).then(|| {
        "A damaged block held Raft state of strongly consistent tablets, which the node writes again within seconds. If that \
         lasts, restart the node, and its replicas of those tablets are rebuilt"
            .to_owned()
    });
    Vec::from_iter(lacking.into_iter().chain(raft))
}

/// Why a node must not be stopped now, as the rest of a sentence about it.
#[must_use]
pub fn stop_obstacle(state: &ClusterState, storage: &Storage) -> Option<String> {
    if let Some(what) = lacking_at_start(state, storage) {
        return Some(format!(
            "could not start again, because a damaged block held {what}; wait until it has written them again, and if that \
             lasts, see `messina nodetool health` on it, or replace this node"
        ));
    }
    if let Some(VerifyProblem::Damaged { .. }) = storage.verifier().problem() {
        return Some(
            "may not start again, because verification keeps failing for some of its data files; run `messina nodetool compact` \
             and then `messina nodetool verify` on it, and if those fail, replace this node"
                .to_owned(),
        );
    }
    storage.engine().damage().awaits_compaction.then(|| {
        "has a damaged block, and may need its keys to start again; wait until a compaction has found them, and run \
         `messina nodetool enableautocompaction` on it if compactions are paused"
            .to_owned()
    })
}

/// Before an orderly stop, reads what the next start needs, and waits for the remedy of any damage there. Nothing else reads
/// those blocks while the node runs, and afterwards their copy in memory is gone.
///
/// # Cancel safety
/// Safe.
pub async fn prepare_stop(
    env: &Env,
    states: &Published<ClusterState>,
    storage: &Storage,
    deadline: Deadline,
) {
    let spaces = Arc::new([vec![Space::STORE], spaces_read_at_start()].concat());
    let (read, engine) = (Arc::clone(&spaces), storage.clone());
    let isolate = move || engine.isolate_damage(&read);
    let prepared = async {
        let isolated = offload(&env.spawn, "read the system tables", isolate).await;
        if let Ok(Err(error)) = isolated {
            tracing::warn!(target: LOGGER, %error, "failed to read the system tables before the stop; the next start may fail too");
        }
        let is_lost = |losses: SystemLosses| spaces.iter().any(|space| losses.touches(*space));
        while is_lost(storage.system_losses()) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    if deadline.run(prepared).await.is_err()
        && let Some(table) = lacking_at_start(&states.load(), storage)
    {
        tracing::error!(target: LOGGER, table, "stopping with a loss that may keep the node from starting again");
    }
}
