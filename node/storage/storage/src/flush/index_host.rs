//! Lends attached indexes what they need to observe a flush.

use std::sync::Arc;

use backend::Engine;
use cql_types::{Seconds, Space, Token, WriteTime};
use cql_vector::Threads;
use node_index::flush::{DeadTokens, FlushHost};

use super::FlushContext;
use crate::spaces::rules::OLDEST_READ_S;

impl Threads for FlushContext {
    fn map_items<I: Send + Sync + 'static, T: Send + 'static, E: 'static>(
        &self,
        items: Arc<[I]>,
        per_task: usize,
        work: impl Fn(&I) -> Result<T, E> + Send + Sync + 'static,
    ) -> Result<Vec<T>, E> {
        let count = items.len().div_ceil(per_task);
        let task = move |at: usize| {
            let own = items.iter().skip(at * per_task).take(per_task);
            own.map(&work).collect::<Result<Vec<T>, E>>()
        };
        let pause = || self.cpu_priority.yield_unless_behind();
        let parts =
            self.vector_threads
                .run_tasks("vector index", &self.offloaded, count, task, pause)?;
        Ok(parts.into_iter().flatten().collect())
    }
}

impl FlushHost for FlushContext {
    fn engine(&self) -> &dyn Engine {
        &*self.engine
    }

    fn request_time(&self) -> WriteTime {
        self.clock.request_time()
    }

    fn purged_until(&self) -> Seconds {
        self.clock.purge_seconds().before(OLDEST_READ_S)
    }

    fn dead_tokens(&self) -> DeadTokens {
        let rules = self.catalogs.spaces.rules();
        Box::new(move |space: Space, token: Token| rules.is_dead(space, token))
    }

    fn yield_cpu(&self) {
        self.cpu_priority.yield_unless_behind();
    }

    fn count_postings(&self, written: u64, deleted: u64) {
        self.counters.postings_written.add(written);
        self.counters.postings_deleted.add(deleted);
    }

    fn count_skipped_vectors(&self, count: usize) {
        self.counters.vectors_skipped.add(count as u64);
    }
}
