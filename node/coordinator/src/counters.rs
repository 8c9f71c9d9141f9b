//! The metrics of the coordinator.

node_env::counters! {
    /// What the coordinators of all shards did about replicas that lag. A request that goes well counts nothing here.
    pub struct CoordinatorCounters {
        /// Reads whose replicas had different digests.
        digest_mismatches: node_env::Counter = "messina_read_digest_mismatches_total",
        /// Mutations that reads sent to replicas that lacked them.
        read_repairs: node_env::Counter = "messina_read_repairs_total",
        /// Reads that asked one more replica because another was slow.
        speculative_reads: node_env::Counter = "messina_speculative_reads_total",
        /// Answers of other nodes that could not be read, or had rows that nobody asked for.
        bad_answers: node_env::Counter = "messina_read_bad_answers_total",
        /// Hints that were stored.
        hints_written: node_env::Counter = "messina_hints_written_total",
        /// Hints that their node has taken.
        hints_sent: node_env::Counter = "messina_hints_sent_total",
        /// Pages of hints that their node did not take, and that are sent again.
        hint_send_errors: node_env::Counter = "messina_hints_send_errors_total",
        /// Missed writes without a hint: hints are off, the node is down for too long, or there was no room.
        hints_dropped: node_env::Counter = "messina_hints_dropped_total",
        /// Hints that came to nothing: their table was dropped or truncated, or they were too old or too large.
        hints_discarded: node_env::Counter = "messina_hints_discarded_total",
        /// Traces of sampled or slow requests that were not stored, because many others were on their way.
        traces_dropped: node_env::Counter = "messina_traces_dropped_total",
        /// Writes that were refused because too many hints waited for the disk.
        writes_refused_for_hints: node_env::Counter = "scylla_storage_proxy_coordinator_writes_failed_due_to_too_many_in_flight_hints",
        /// Rows of the batch log, dead or alive, that rounds of replays have looked at.
        batch_rows_visited: node_env::Counter = "messina_batchlog_rows_visited_total",
        /// Attempts to finish a logged batch that its coordinator has left.
        batch_replays: node_env::Counter = "scylla_batchlog_manager_total_write_replay_attempts",
    }
}
