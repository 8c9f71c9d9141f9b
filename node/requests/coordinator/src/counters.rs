//! The metrics of the coordinator.

node_env::counters! {
    /// What the coordinators of all shards did about replicas that lag, and for large aggregates. Another request that goes well counts nothing here.
    pub struct CoordinatorCounters {
        /// Reads whose replicas had different digests.
        digest_mismatches: node_env::Counter = "messina_read_digest_mismatches_total",
        /// Reads by an attached index that united the candidates of their replicas, because digests differed or could not decide.
        index_reconciliations: node_env::Counter = "messina_read_index_reconciliations_total",
        /// Mutations sent to replicas by read repair.
        read_repairs: node_env::Counter = "messina_read_repairs_total",
        /// Reads that were sent to an additional replica because another was slow.
        speculative_reads: node_env::Counter = "messina_speculative_reads_total",
        /// Read responses of other nodes that were malformed or contained rows that were not requested.
        bad_responses: node_env::Counter = "messina_read_bad_answers_total",
        /// Requests to aggregate a part of a token range that this node's shards have completed.
        ranges_aggregated: node_env::Counter = "messina_aggregate_requests_total",
        /// Paxos attempts that were preempted by another coordinator's ballot.
        cas_contention: node_env::Counter = "messina_lwt_contention_total",
        /// Lightweight transactions that waited for an earlier one on the same partition and shard.
        cas_queued: node_env::Counter = "messina_lwt_queued_total",
        /// Paxos proposals of other requests that were finished and committed.
        cas_recovered: node_env::Counter = "messina_lwt_recovered_total",
        /// Hints that were stored.
        hints_written: node_env::Counter = "messina_hints_written_total",
        /// Hints acknowledged by their target node.
        hints_sent: node_env::Counter = "messina_hints_sent_total",
        /// Pages of hints that could not be delivered and will be retried.
        hint_send_errors: node_env::Counter = "messina_hints_send_errors_total",
        /// Missed writes without a hint: hints are disabled, the hint window has passed, or the hint could not be stored.
        hints_dropped: node_env::Counter = "messina_hints_dropped_total",
        /// Hints discarded without being applied: their table was dropped or truncated, or they were too old, or their target rejected them.
        hints_discarded: node_env::Counter = "messina_hints_discarded_total",
        /// Traces of sampled or slow requests that were dropped because too many trace writes were in flight.
        traces_dropped: node_env::Counter = "messina_traces_dropped_total",
        /// Writes that were rejected because too many hints were in flight.
        writes_refused_for_hints: node_env::Counter = "scylla_storage_proxy_coordinator_writes_failed_due_to_too_many_in_flight_hints",
        /// Batchlog rows, live or deleted, scanned by periodic replays.
        batch_rows_visited: node_env::Counter = "messina_batchlog_rows_visited_total",
        /// Attempts to replay a logged batch that its coordinator did not complete.
        batch_replays: node_env::Counter = "scylla_batchlog_manager_total_write_replay_attempts",
    }
}
