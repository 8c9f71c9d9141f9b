//! Work that continues after the client has its response.

use node_env::TaskGroup;
use node_replica::Tracer;

/// The background tasks of one shard's coordinator. A task inherits the trace of the request that spawns it.
pub(crate) struct BackgroundTasks {
    tasks: TaskGroup,
    tracer: Tracer,
}

impl BackgroundTasks {
    pub(crate) fn new(tracer: Tracer) -> Self {
        Self {
            tasks: TaskGroup::new("coordinator background tasks"),
            tracer,
        }
    }

    /// Runs work that goes on without its client. It must have a deadline.
    pub(crate) fn spawn(&self, name: &'static str, work: impl Future<Output = ()> + 'static) {
        // Only a shard that stops rejects it, and then it is as after a crash.
        let _ = match self.tracer.current() {
            None => self.tasks.spawn(name, work),
            Some(trace) => self
                .tasks
                .spawn(name, async move { trace.follow(work).await }),
        };
    }
}
