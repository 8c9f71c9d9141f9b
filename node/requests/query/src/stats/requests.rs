//! Latencies and errors by kind of request, and by table.

use node_env::LatencyHistogram;

use super::profile::{ErrorClass, Profile, RequestClass};

/// The requests of one kind.
#[derive(Clone, Debug, Default)]
pub struct ClassStats {
    /// Until the response is written; failed requests count too.
    pub latency: LatencyHistogram,
    /// In the order of [`ErrorClass::ALL`].
    pub errors: [u64; ErrorClass::ALL.len()],
}

impl ClassStats {
    pub(super) fn record(&mut self, profile: &Profile, micros: u64, requests: u64) {
        self.latency.record(micros, requests);
        if let Some(errors) = profile
            .error
            .and_then(|error| self.errors.get_mut(error as usize))
        {
            *errors += requests;
        }
    }

    /// Adds other requests.
    pub fn merge(&mut self, other: &Self) {
        self.latency.merge(&other.latency);
        for (errors, more) in self.errors.iter_mut().zip(other.errors) {
            *errors += more;
        }
    }
}

/// The requests that were coordinated for one table. A batch counts for the table of its first statement.
#[derive(Clone, Debug, Default)]
pub struct TableRequests {
    /// Of all kinds.
    pub count: u64,
    /// Reads of named partitions.
    pub reads: LatencyHistogram,
    /// Range scans.
    pub scans: LatencyHistogram,
    /// Writes of all kinds.
    pub writes: LatencyHistogram,
    /// Error responses, also to statements that name the table and could not be parsed or planned.
    pub errors: u64,
    /// Live rows that were read.
    pub rows: u64,
    /// Tombstones that were read.
    pub tombstones: u64,
    /// The most in one request.
    pub max_tombstones: u32,
}

impl TableRequests {
    pub(super) fn record(&mut self, profile: &Profile, micros: u64, requests: u64) {
        self.errors += profile.error.map_or(0, |_| requests);
        let latency = match profile.class {
            RequestClass::Read => &mut self.reads,
            RequestClass::Scan => &mut self.scans,
            RequestClass::Write
            | RequestClass::Batch
            | RequestClass::Lwt
            | RequestClass::Transaction
            | RequestClass::Counter => &mut self.writes,
            RequestClass::Other | RequestClass::Feed => return,
        };
        latency.record(micros, requests);
        self.count += requests;
        self.rows += u64::from(profile.rows);
        self.tombstones += u64::from(profile.tombstones) * requests;
        self.max_tombstones = self.max_tombstones.max(profile.tombstones);
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.count += other.count;
        self.reads.merge(&other.reads);
        self.scans.merge(&other.scans);
        self.writes.merge(&other.writes);
        self.errors += other.errors;
        self.rows += other.rows;
        self.tombstones += other.tombstones;
        self.max_tombstones = self.max_tombstones.max(other.max_tombstones);
    }
}
