//! The metrics of a shard's replica.

node_env::counters! {
    /// What one shard did with the requests of other nodes.
    pub struct ReplicaCounters {
        /// Writes, reads by key and updates of other nodes that were forwarded to another shard.
        forwarded: node_env::Counter = "messina_replica_requests_forwarded_total",
    }
}
