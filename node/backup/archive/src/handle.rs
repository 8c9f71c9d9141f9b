//! What the rest of a node sees of its archive.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use cql_mutation::Mutation;
use cql_types::WriteTime;
use node_cluster::HexId;
use node_env::{Deadline, Env, InjectedBugs, Metric, NodeClock, metrics};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::names::Cause;
use crate::spool::Spool;

/// Beyond this lag, the loss of the cluster would lose more writes than is promised.
const LAG_MAX: Duration = Duration::from_secs(60);

const FINISH_INTERVAL: Duration = Duration::from_millis(20);

/// Returns the earliest time of a transaction that the node has yet to apply, or `i64::MAX`.
pub type UnresolvedSince = Box<dyn Fn() -> i64 + Send + Sync>;

#[derive(Debug, Default)]
pub(crate) struct Progress {
    /// Why writes are being given up.
    pub(crate) lost: Option<Cause>,
    pub(crate) gaps: u64,
    pub(crate) uploaded_bytes: u64,
    pub(crate) upload_failures: u64,
    /// The uploader has had to leave out an object.
    pub(crate) has_damaged_file: bool,
    /// When to ask for a new base backup.
    pub(crate) needs_base_at: Option<i64>,
    /// The timeline that must end, because the clock has gone back behind one of its backups.
    pub(crate) must_end: Option<HexId>,
    /// Somebody waits for the writes up to this time.
    pub(crate) wanted_until: Option<i64>,
}

pub(crate) struct Shared {
    pub(crate) spool: Spool,
    pub(crate) progress: Mutex<Progress>,
    /// The writes that the next turn archives again for a base backup, each with the last truncation of its table.
    pub(crate) undelivered: Mutex<Vec<(WriteTime, Mutation)>>,
    /// The archiver has work before its next turn.
    pub(crate) woken: Notify,
    pub(crate) bugs: InjectedBugs,
    pub(crate) transactions: OnceLock<UnresolvedSince>,
    clock: Arc<NodeClock>,
}

impl Shared {
    /// The chain must not pass this time.
    pub(crate) fn unresolved_since(&self) -> i64 {
        self.transactions.get().map_or(i64::MAX, |since| since())
    }

    pub(crate) fn now(&self) -> i64 {
        self.clock.newest_time().0
    }
}

/// The archive of a node. Clones share it, and any thread may use them.
#[derive(Clone)]
pub struct Archive(pub(crate) Arc<Shared>);

impl Archive {
    pub(crate) fn new(env: &Env, spool: Spool) -> Self {
        Self(Arc::new(Shared {
            spool,
            progress: Mutex::default(),
            undelivered: Mutex::default(),
            woken: Notify::new(),
            bugs: env.bugs,
            transactions: OnceLock::new(),
            clock: Arc::clone(&env.clock),
        }))
    }

    /// The age of the oldest write that the location may lack; `None` if writes are not archived.
    #[must_use]
    pub fn lag(&self) -> Option<Duration> {
        // The hold of a node that is starting has no time.
        let held = Some(self.0.unresolved_since()).filter(|since| *since > 0);
        let until = self.0.spool.uploaded_until()?.min(held.unwrap_or(i64::MAX));
        let lag = self.0.now().saturating_sub(until);
        Some(Duration::from_micros(u64::try_from(lag).unwrap_or(0)))
    }

    /// Uploads all writes up to now, and returns whether that was done in time. What is left stays for the next start.
    ///
    /// # Cancel safety
    /// Safe; the upload goes on.
    pub async fn finish(&self, timeout: Duration) -> bool {
        let (shared, deadline) = (&self.0, Deadline::after(timeout));
        let now = shared.now();
        shared.progress.lock().wanted_until = Some(now);
        let spool = &shared.spool;
        while spool.uploaded_until().is_some_and(|until| until <= now)
            || spool.ended.oldest(1).is_some()
        {
            if deadline.has_passed() {
                tracing::warn!("the newest writes of this node are not in the archive yet");
                return false;
            }
            shared.woken.notify_one();
            tokio::time::sleep(FINISH_INTERVAL).await;
        }
        true
    }

    /// What an operator should know, if anything. It names no location.
    #[must_use]
    pub fn problem(&self) -> Option<String> {
        const MANUAL: &str = "see docs/reference/backups.md#the-archive-of-writes";
        let (lag, lost) = (self.lag()?, self.0.progress.lock().lost);
        match lost {
            Some(cause) => Some(format!(
                "Writes are not being archived, because {cause}; {MANUAL}"
            )),
            None => (lag > LAG_MAX).then(|| {
                let seconds = lag.as_secs();
                let held = self.0.now().saturating_sub(self.0.unresolved_since());
                let is_held = u128::try_from(held).is_ok_and(|held| held > LAG_MAX.as_micros() / 2);
                let cause = if is_held {
                    ", and waits for a blocked transaction"
                } else {
                    ""
                };
                format!("The archive of writes is {seconds} s behind{cause}; {MANUAL}")
            }),
        }
    }

    /// The metrics of the archive.
    #[must_use]
    pub fn metrics(&self) -> Vec<Metric> {
        let (lag, (_, waiting_bytes)) = (self.lag(), self.0.spool.size());
        let progress = self.0.progress.lock();
        metrics! {
            /// 1 if this node archives its writes for a point-in-time restore.
            Gauge "messina_archive_enabled" = lag.is_some(),
            /// Age of the oldest write of this node that the archive may lack.
            Gauge "messina_archive_lag_seconds" = lag.map_or(0_u64, |lag| lag.as_secs()),
            /// Bytes of archived writes that wait on this node's disk for their upload.
            Gauge "messina_archive_waiting_bytes" = waiting_bytes,
            /// Bytes of archived writes that were uploaded.
            Counter "messina_archive_uploaded_bytes_total" = progress.uploaded_bytes,
            /// Uploads of archived writes that have failed, and are retried.
            Counter "messina_archive_upload_failures_total" = progress.upload_failures,
            /// Times that this node has given up writes, which leaves a gap in the archive.
            Counter "messina_archive_gaps_total" = progress.gaps,
        }
    }
}
