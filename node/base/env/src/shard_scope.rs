//! Finds blocking reads on shards, in builds with the feature `simulation`.
//!
//! A simulated node has one thread, so a shard is known by its tasks. Offloaded jobs and loops are
//! not among them.

use crate::fail_stop::FailStop;

tokio::task_local! {
    static CURRENT: ShardScope;
}

/// Marks code as that of a shard, which must not wait for the disk. The default marks nothing.
///
/// With the feature `simulation`, tasks that it starts in a [`TaskGroup`](crate::TaskGroup) inherit
/// the mark.
#[derive(Clone, Debug, Default)]
pub struct ShardScope(Option<FailStop>);

impl ShardScope {
    /// A blocking read within the scope ends this node.
    #[must_use]
    pub fn new(fail_stop: &FailStop) -> Self {
        Self(Some(fail_stop.clone()))
    }

    /// Polls `work` within the scope.
    pub fn run<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, work)
    }

    /// Calls `work` within the scope.
    pub fn call<T>(self, work: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(self, work)
    }

    /// The scope of the task that runs.
    pub(crate) fn current() -> Self {
        CURRENT.try_with(Self::clone).unwrap_or_default()
    }

    /// Announces a read that may wait for the disk. `what` completes "a shard has waited to ...".
    #[inline]
    pub fn check_may_block(what: &'static str) {
        if cfg!(feature = "simulation")
            && let Self(Some(fail_stop)) = Self::current()
        {
            fail_stop.end(format_args!(
                "a shard has waited to {what}; read on an offload thread or a read thread"
            ));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;
    use crate::simulation::run;
    use crate::spawn::SimSpawnOptions;
    use crate::{SimMachine, TaskGroup, offload};

    #[test]
    fn the_tasks_of_a_shard_must_not_block_but_its_jobs_may() {
        run(async {
            let mut machine = SimMachine::new(1, SimSpawnOptions::default());
            let (env, tasks) = (machine.boot(), TaskGroup::new("shard"));
            let spawn = Arc::clone(&env.spawn);
            let task = async move {
                let job = || ShardScope::check_may_block("read in a job");
                offload(&spawn, "read", job).await.unwrap();
                ShardScope::check_may_block("read in a task");
            };
            let scope = ShardScope::new(&env.fail_stop);
            scope.call(|| tasks.spawn("task", task)).unwrap();
            ShardScope::check_may_block("read elsewhere");
            tokio::time::sleep(Duration::from_secs(1)).await;
            let reason = env.fail_stop.reason().unwrap();
            assert!(reason.contains("read in a task"), "{reason}");
        });
    }
}
