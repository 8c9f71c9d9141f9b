//! What a node has done for scheduled backups.

node_env::counters! {
    /// Counters of a node's part in the jobs of the backup schedule.
    pub struct BackupCounters {
        /// Bytes that this node has read from its snapshots for scheduled backups.
        read_bytes: node_env::Counter = "messina_backup_read_bytes_total",
        /// Bytes of data that this node has uploaded for scheduled backups.
        uploaded_bytes: node_env::Counter = "messina_backup_uploaded_bytes_total",
        /// Bytes of data that this node did not upload, because the location had them.
        reused_bytes: node_env::Counter = "messina_backup_reused_bytes_total",
        /// Bytes of scheduled backups that this node has read and found intact.
        verified_bytes: node_env::Counter = "messina_backup_verified_bytes_total",
        /// Bytes of data that this node has deleted in scheduled prunes.
        pruned_bytes: node_env::Counter = "messina_backup_pruned_bytes_total",
    }
}
