//! The latest requests of a shard that were slow or read many tombstones.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::Arc;

use cql_types::{TableId, Uuid, WriteTime};
use node_coordinator::Step;

use super::profile::ErrorClass;

const QUERIES_MAX: usize = 64;

/// Of one statement, so that a frequent one does not push out all others.
const REPEATS_MAX: usize = 4;

/// One such request.
#[derive(Clone, Debug)]
pub struct SlowQuery {
    /// When it ended.
    pub time: WriteTime,
    /// Its statement, without literals.
    pub text: Arc<str>,
    /// Whether that was the first of a batch.
    pub begins_batch: bool,
    /// Its table.
    pub table: TableId,
    /// Where it came from.
    pub client: IpAddr,
    /// Its latency.
    pub micros: u64,
    /// Tombstones that it read.
    pub tombstones: u32,
    /// How it failed.
    pub error: Option<ErrorClass>,
    /// Its session in `system_traces`.
    pub trace_id: Option<Uuid>,
    /// The beginning and end of its trace, if it had one.
    pub steps: Option<Arc<[Step]>>,
}

pub(super) fn push(queries: &mut VecDeque<SlowQuery>, query: SlowQuery) {
    let repeats = queries
        .iter()
        .enumerate()
        .filter(|(_, old)| Arc::ptr_eq(&old.text, &query.text));
    if repeats.clone().count() >= REPEATS_MAX {
        // Traces are rare, so the last one stays.
        let traced = repeats
            .clone()
            .rfind(|(_, old)| old.steps.is_some())
            .map(|(at, _)| at);
        if let Some(oldest) = repeats.map(|(at, _)| at).find(|at| Some(*at) != traced) {
            queries.remove(oldest);
        }
    } else if queries.len() == QUERIES_MAX {
        queries.pop_front();
    }
    queries.push_back(query);
}
