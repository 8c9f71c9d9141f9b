//! What the streams of all shards share: their status, counters and the throttle.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cql_types::{HostId, TableId, Token, Uuid};
use node_env::{Metric, NodeClock, metrics};
use parking_lot::Mutex;

use crate::exports::Exports;

/// A stream that this node receives.
#[derive(Debug, Clone, PartialEq)]
pub struct StreamStatus {
    /// The table of its tablet.
    pub table: TableId,
    /// The first token of that.
    pub first: Token,
    /// Its last token.
    pub last: Token,
    /// The node that is read now.
    pub source: HostId,
    /// Bytes received so far.
    pub bytes: u64,
    /// The time since it began.
    pub elapsed: Duration,
    /// How much of it is done, from 0 to 1, by its tokens.
    pub fraction: f64,
}

node_env::counters! {
    /// What this node has streamed.
    pub struct StreamCounters {
        /// Bytes of tablets received from other nodes.
        received_bytes: node_env::Counter = "messina_streaming_received_bytes_total",
        /// Bytes of tablets sent to other nodes.
        sent_bytes: node_env::Counter = "messina_streaming_sent_bytes_total",
        /// Bytes of this node's rows that streams have compared with a source by hashes, instead of receiving them.
        compared_bytes: node_env::Counter = "messina_streaming_compared_bytes_total",
        /// Bytes of tablets that were received as files and installed.
        file_bytes: node_env::Counter = "messina_streaming_file_bytes_total",
        /// Files from other nodes that were refused as damaged, truncated or foreign.
        refused_files: node_env::Counter = "messina_streaming_refused_files_total",
        /// Tablets received completely.
        completed: node_env::Counter = "messina_streaming_completed_total",
        /// Requests for a chunk that failed and were repeated.
        retries: node_env::Counter = "messina_streaming_retries_total",
        /// Tablets that could not be stored, and whose move was rolled back.
        failed: node_env::Counter = "messina_streaming_failed_total",
    }
}

struct Shared {
    clock: Arc<NodeClock>,
    counters: StreamCounters,
    /// By session, each with its start by the monotonic clock.
    active: Mutex<BTreeMap<Uuid, (Duration, StreamStatus)>>,
    /// When the bytes received so far are paid for, by the same clock.
    paid_at: Mutex<Duration>,
    /// The sessions that this node was a source of at its last flush for a stream.
    flushed: Mutex<BTreeSet<Uuid>>,
    /// Held during that flush, so that requests that arrive together share it.
    flushing: tokio::sync::Mutex<()>,
    exports: Exports,
    /// How many parts this node has asked for as files.
    parts: AtomicU64,
}

/// The streams of a node; a clone is the same.
#[derive(Clone)]
pub struct Streams(Arc<Shared>);

/// Lists a stream as active until it is dropped.
pub(crate) struct ActiveStream {
    streams: Streams,
    session: Uuid,
    /// The fractions of the whole stream at which the current table begins and ends.
    pub(crate) span: (f64, f64),
}

impl Streams {
    /// With none active.
    #[must_use]
    pub fn new(clock: Arc<NodeClock>) -> Self {
        Self(Arc::new(Shared {
            clock,
            counters: StreamCounters::default(),
            active: Mutex::default(),
            paid_at: Mutex::default(),
            flushed: Mutex::default(),
            flushing: tokio::sync::Mutex::default(),
            exports: Exports::default(),
            parts: AtomicU64::new(0),
        }))
    }

    /// The streams that this node receives now.
    #[must_use]
    pub fn active(&self) -> Vec<StreamStatus> {
        let (active, now) = (self.0.active.lock(), self.0.clock.monotonic());
        let with_age = |(began, status): &(Duration, StreamStatus)| StreamStatus {
            elapsed: now.saturating_sub(*began),
            ..status.clone()
        };
        active.values().map(with_age).collect()
    }

    /// Bytes received since the start.
    #[must_use]
    pub fn received_bytes(&self) -> u64 {
        self.0.counters.received_bytes.get()
    }

    /// Bytes sent since the start.
    #[must_use]
    pub fn sent_bytes(&self) -> u64 {
        self.0.counters.sent_bytes.get()
    }

    /// The metrics of streaming.
    #[must_use]
    pub fn metrics(&self) -> Vec<Metric> {
        let now = metrics! {
            /// Tablets that this node is receiving.
            Gauge "messina_streaming_active" = self.0.active.lock().len(),
            /// Parts of tablets whose files this node keeps while it sends them.
            Gauge "messina_streaming_open_exports" = self.0.exports.count(),
        };
        [now, self.0.counters.counts()].concat()
    }

    pub(crate) fn counters(&self) -> &StreamCounters {
        &self.0.counters
    }

    pub(crate) fn exports(&self) -> &Exports {
        &self.0.exports
    }

    /// A number that no earlier call has returned.
    pub(crate) fn next_part(&self) -> u64 {
        self.0.parts.fetch_add(1, Ordering::Relaxed)
    }

    pub(crate) async fn lock_flushes(&self) -> tokio::sync::MutexGuard<'_, ()> {
        self.0.flushing.lock().await
    }

    pub(crate) fn is_flushed(&self, session: Uuid) -> bool {
        self.0.flushed.lock().contains(&session)
    }

    pub(crate) fn set_flushed(&self, sessions: BTreeSet<Uuid>) {
        *self.0.flushed.lock() = sessions;
    }

    pub(crate) fn is_active(&self, session: Uuid) -> bool {
        self.0.active.lock().contains_key(&session)
    }

    pub(crate) fn begin(&self, session: Uuid, status: StreamStatus) -> ActiveStream {
        self.0
            .active
            .lock()
            .insert(session, (self.0.clock.monotonic(), status));
        ActiveStream {
            streams: self.clone(),
            session,
            span: (0.0, 1.0),
        }
    }

    /// How long to wait after so many bytes, for all streams together to keep to a rate. 0 is no limit.
    pub fn throttle(&self, bytes: u64, bytes_per_second: u64) -> Duration {
        let (mut paid_at, now) = (self.0.paid_at.lock(), self.0.clock.monotonic());
        *paid_at = match bytes
            .saturating_mul(1_000_000)
            .checked_div(bytes_per_second)
        {
            Some(micros) => now.max(*paid_at) + Duration::from_micros(micros),
            None => now,
        };
        paid_at.saturating_sub(now)
    }
}

impl ActiveStream {
    pub(crate) fn note_chunk(&self, source: HostId, bytes: u64, fraction: f64) {
        self.streams.0.counters.received_bytes.add(bytes);
        let fraction = self.span.0 + (self.span.1 - self.span.0) * fraction;
        if let Some((_, status)) = self.streams.0.active.lock().get_mut(&self.session) {
            (status.source, status.bytes, status.fraction) =
                (source, status.bytes + bytes, fraction);
        }
    }
}

impl Drop for ActiveStream {
    fn drop(&mut self) {
        self.streams.0.active.lock().remove(&self.session);
    }
}
