//! What operators and the balancer see of storage: counters, samples, compactions and recurring errors.

pub(crate) mod compaction_log;
pub(crate) mod last_error;
pub(crate) mod request_samples;
pub(crate) mod stats;
pub(crate) mod table_activity;
