//! The error responses of a shard, by statement and kind.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use cql_types::WriteTime;

use super::description::Description;
use super::profile::ErrorClass;

/// Of one shard, between two visits of the monitor.
const FAILURES_MAX: usize = 64;

/// The errors of one kind that one statement got.
#[derive(Clone, Debug)]
pub struct Failure {
    /// `None` for a request that had none or was not looked at, such as a login or one that was shed.
    pub statement: Option<Arc<Description>>,
    /// Their kind.
    pub error: ErrorClass,
    /// How many there were.
    pub count: u64,
    /// When the last one was sent.
    pub time: WriteTime,
    /// The client that got a recent one.
    pub client: IpAddr,
    /// The role of that client.
    pub role: Option<Arc<str>>,
    /// The message that it got, without passwords.
    pub message: String,
}

#[derive(Debug, Default)]
pub(super) struct Failures {
    /// By the digest of the statement, and the kind.
    pub(super) kept: BTreeMap<(u64, ErrorClass), Failure>,
    /// All errors, also those that were pushed out.
    pub(super) counts: BTreeMap<ErrorClass, u64>,
}

impl Failures {
    /// Counts an error. Only the first of its statement and kind is described, so that a flood costs little.
    pub(super) fn add(
        &mut self,
        statement: u64,
        error: ErrorClass,
        time: WriteTime,
        first: impl FnOnce() -> Failure,
    ) {
        let key = (statement, error);
        *self.counts.entry(error).or_default() += 1;
        if let Some(known) = self.kept.get_mut(&key) {
            (known.count, known.time) = (known.count + 1, time);
            return;
        }
        if self.kept.len() >= FAILURES_MAX {
            let rarest = self
                .kept
                .iter()
                .min_by_key(|(_, one)| (one.count, one.time));
            if let Some(rarest) = rarest.map(|(key, _)| *key) {
                self.kept.remove(&rarest);
            }
        }
        self.kept.insert(key, first());
    }
}
