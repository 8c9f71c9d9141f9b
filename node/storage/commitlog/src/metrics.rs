//! The metrics of a commit log.

use node_env::{Counter, counters};

counters! {
    /// Counts of one commit log.
    pub struct LogCounters {
        /// Records written to the commit log.
        frames: Counter = "messina_log_frames_total",
        /// Bytes written to the commit log, padding included.
        bytes: Counter = "messina_log_written_bytes_total",
        /// Commit log syncs.
        syncs: Counter = "messina_log_syncs_total",
        /// Responses that waited for a commit log sync.
        waits: Counter = "messina_log_waits_total",
        /// Commit log segments created.
        segments_created: Counter = "messina_log_segments_made_total",
        /// Commit log segments recycled.
        segments_recycled: Counter = "messina_log_segments_recycled_total",
        /// Commit log segments removed.
        segments_removed: Counter = "messina_log_segments_removed_total",
    }
}
