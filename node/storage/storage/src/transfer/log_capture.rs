//! What the archive of writes needs of the commit logs: the frames of this run as they become durable, and those of earlier runs.

use std::sync::Arc;

use cql_types::Space;

use crate::commitlog::reader::{KnownLog, LogReader, OnMissing, ReplayError};
use crate::commitlog::{Capture, LogId};
use crate::layout::metadata_keys::RETIRED;
use crate::node::Node;
use crate::store::batch::BatchReader;

/// The encoded mutations in the body of a frame, each with its time in microseconds and its space. That is the time at which
/// the shard accepted it, unless it has [its own](crate::ArchiveTime). `None` if writes were not archived then.
#[must_use]
pub fn dated_mutations(body: &[u8]) -> Option<impl Iterator<Item = (i64, Space, &[u8])>> {
    let (accepted_at, own) = BatchReader::new(body)?.times()?;
    let (mut batch, mut own) = (BatchReader::new(body)?, own.peekable());
    let mutations = std::iter::from_fn(move || batch.next().flatten());
    Some(mutations.zip(0..).map(move |((space, bytes), position)| {
        let own = own.next_if(|one| one.mutation == position);
        (own.map_or(accepted_at, |one| one.time), space, bytes)
    }))
}

/// Whether the body of a frame has an [assigned time](crate::WriteBatch::assigned).
#[must_use]
pub fn has_assigned_time(body: &[u8]) -> bool {
    BatchReader::new(body).is_some_and(|batch| batch.assigned.is_some())
}

/// The logs of the shards. Cloning shares them.
#[derive(Clone)]
pub struct ShardLogs(pub(crate) Arc<Node>);

impl ShardLogs {
    /// Hands over the frames of this run.
    #[must_use]
    pub fn capture(&self) -> &Arc<Capture> {
        &self.0.capture
    }

    /// The number of this run of the process, from 1 on.
    #[must_use]
    pub fn generation(&self) -> u32 {
        self.0.generation
    }

    /// The logs of earlier runs that may have frames. They stay until [`crate::Storage::replay`].
    #[must_use]
    pub fn old(&self) -> Vec<LogId> {
        let logs = self.0.old_logs.iter();
        let logs = logs.filter(|(id, known)| id.shard != LogId::LOCAL && known.flushed != RETIRED);
        logs.map(|(id, _)| *id).collect()
    }

    /// Calls `visit` with the body of each frame of an old log after the sequence `after`, whether it was flushed or not. Blocks.
    ///
    /// # Errors
    /// The log lacks some of these frames.
    pub fn read_old(
        &self,
        id: LogId,
        after: u64,
        visit: &mut dyn FnMut(&[u8]),
    ) -> Result<(), ReplayError> {
        let known = self.0.old_logs.get(&id).copied().unwrap_or_default();
        let wanted = KnownLog {
            flushed: after,
            // A flush may be ahead of the log, which then lacks writes that the node has.
            durable: known.durable.max(known.flushed),
            first_segment: None,
        };
        let mut log = LogReader::open(&self.0.log_location(id), wanted, OnMissing::Fail)?;
        while let Some(frame) = log.next()? {
            visit(frame.body);
        }
        Ok(())
    }
}
