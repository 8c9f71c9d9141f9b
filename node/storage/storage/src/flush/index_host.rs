//! Lends attached indexes what they need to observe a flush.

use backend::Engine;
use cql_types::{Seconds, Space, Token, WriteTime};
use node_index::flush::FlushHost;

use super::FlushContext;
use crate::spaces::rules::OLDEST_READ_S;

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

    fn dead_tokens(&self) -> impl Fn(Space, Token) -> bool {
        let rules = self.catalogs.spaces.rules();
        move |space, token| rules.is_dead(space, token)
    }

    fn yield_cpu(&self) {
        self.cpu_priority.yield_unless_behind();
    }

    fn count_postings(&self, written: u64, deleted: u64) {
        self.counters.postings_written.add(written);
        self.counters.postings_deleted.add(deleted);
    }

    fn count_skipped_vector(&self) {
        self.counters.vectors_skipped.add(1);
    }
}
