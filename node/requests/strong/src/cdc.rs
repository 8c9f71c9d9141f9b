//! What a Raft group does for change data capture: it captures and logs writes, and tells feeds its write time.

use std::ops::RangeInclusive;

use cql_mutation::cdc::{Capture, CaptureError, Capturer, OldRows, id_of_write};
use cql_mutation::{Mutation, PartitionUpdate};
use cql_schema::Table;
use cql_types::{PartitionKey, Seconds, Token, WriteTime};
use node_replica::cdc::{log_token, take_log_mutations};
use node_replica::{ShardView, WriteCause, WriteError};

use crate::handle::Responder;
use crate::operation::{Outcome, Refusal};

/// So many feeds may wait for the next write of one group. Further ones poll.
const WATCHERS_MAX: usize = 256;

/// Captures a write that has its time.
pub(crate) fn capture(
    table: &Table,
    write: &mut Mutation,
    old_rows: Option<OldRows>,
    (time, now): (WriteTime, Seconds),
) -> Result<(), CaptureError> {
    let id = id_of_write(write.token, time);
    let capturer = Capturer {
        table,
        id,
        time,
        now,
    };
    capturer.capture(&write.key, &mut write.update, old_rows)
}

/// An empty write that only members which know this generation of the log take. Once it is
/// committed, every later leader captures its writes.
pub(crate) fn generation_fence(table: &Table) -> Option<Mutation> {
    let update = PartitionUpdate {
        capture: Capture::without_records(table),
        ..PartitionUpdate::default()
    };
    let key = PartitionKey::from_slice(&[0]).ok()?;
    update
        .capture
        .is_some()
        .then(|| Mutation::new(table, key, update))
}

/// Replaces the captures of committed writes with their change records. These follow all writes, so
/// that `times` still belong to the first mutations. The group's own `last` token places them,
/// because its members agree on that whatever they know of splits.
#[inline]
pub(crate) fn with_log(
    (mut writes, mut times): (Vec<Mutation>, Vec<i64>),
    last: Token,
    state: &ShardView,
) -> (Vec<Mutation>, Vec<i64>) {
    if writes.iter().all(|one| one.update.capture.is_none()) {
        return (writes, times);
    }
    let is_fence = |one: &Mutation| one.update.capture.is_some() && one.update.is_empty();
    let mut fences = writes.iter().map(is_fence);
    times.retain(|_| fences.next() != Some(true));
    writes.retain(|one| !is_fence(one));
    let mut records = Vec::with_capacity(writes.len());
    for write in &mut writes {
        if let Some((route, capture)) = state.route(write.table).zip(write.update.capture.as_ref())
        {
            let token = capture
                .token
                .unwrap_or_else(|| log_token(write.token, last));
            records.extend(take_log_mutations(&route, write, token));
        }
    }
    writes.append(&mut records);
    (writes, times)
}

/// Keeps the change records of writes to some tokens among these tokens.
pub(crate) fn place_within(writes: &mut [Mutation], tokens: &RangeInclusive<Token>) {
    for write in writes.iter_mut().filter(|one| tokens.contains(&one.token)) {
        if let Some(capture) = &mut write.update.capture {
            capture.token = Some(log_token(write.token, *tokens.end()));
        }
    }
}

/// The feeds that wait for a write time above theirs. They do not keep their group awake.
#[derive(Default)]
pub(crate) struct Watchers(Vec<(WriteTime, Responder)>);

impl Watchers {
    pub(crate) fn add(&mut self, after: WriteTime, responder: Responder) {
        self.0.retain(|(_, one)| !one.is_abandoned());
        if self.0.len() >= WATCHERS_MAX {
            let error = WriteError::Overloaded(WriteCause::TabletQueueFull);
            return responder.respond(Err(Refusal::Failed(error)));
        }
        self.0.push((after, responder));
    }

    #[inline]
    pub(crate) fn notify(&mut self, time: WriteTime) {
        for (_, responder) in self.0.extract_if(.., |(after, _)| *after < time) {
            responder.respond(Ok(Outcome::Time(time)));
        }
    }
}
