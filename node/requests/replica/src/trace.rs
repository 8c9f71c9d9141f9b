//! Records the steps of a request, for its trace and for EXPLAIN ANALYZE.
//!
//! ```text
//!  Trace::during, ::follow ─► the shard's Tracer has it ─► note ─► Recording
//!                                   └► calls become `traced`, and their responses bring the steps of other nodes
//! ```
//!
//! A shard runs one request at a time, so a trace need not be handed down: it is current while its request is polled, and
//! background work inherits it. The recording ends when nobody has the trace any more.
//!
//! Cost without a trace: a look at one cell for each step.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::future::poll_fn;
use std::net::IpAddr;
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use cql_mutation::{ReadResult, ReadStats, WrittenRows};
use cql_types::{ShardId, TableId};
use node_env::{Deadline, Stopwatch};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

/// Of more steps, as a long scan has them, only the sum is kept.
const STEPS_MAX: usize = 1_000;

/// Something that was done for a request.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Step {
    /// Since the request came to its coordinator. The way to another node counts as no time.
    pub at: Duration,
    /// The node that did it.
    pub node: IpAddr,
    /// The shard there that has seen to it.
    pub shard: u32,
    /// Since the request came to that node.
    pub elapsed: Duration,
    /// What it was.
    pub activity: String,
    /// What it has read.
    pub counts: Counts,
}

/// The work of reads at replicas.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Counts {
    /// Rows that were looked at.
    pub scanned: u64,
    /// Those that lived and passed the filter.
    pub rows: u64,
    /// Their bytes.
    pub bytes: u64,
    /// Dead cells and deletions that were passed.
    pub tombstones: u64,
}

impl Counts {
    /// Both together.
    #[must_use]
    pub fn plus(self, other: Self) -> Self {
        Self {
            scanned: self.scanned.saturating_add(other.scanned),
            rows: self.rows.saturating_add(other.rows),
            bytes: self.bytes.saturating_add(other.bytes),
            tombstones: self.tombstones.saturating_add(other.tombstones),
        }
    }
}

impl std::fmt::Display for Counts {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self {
            scanned,
            rows,
            bytes,
            tombstones,
        } = self;
        write!(
            f,
            "{rows} live rows and {tombstones} tombstone cells ({scanned} rows scanned, {bytes} bytes)"
        )
    }
}

/// Knows whether the request that a shard works on just now is traced. Clones are the same.
#[derive(Clone, Default)]
pub struct Tracer(Rc<RefCell<Option<Trace>>>);

impl Tracer {
    /// Starts a trace of a request on this node and shard.
    #[must_use]
    pub fn begin(&self, node: IpAddr, shard: ShardId) -> (Trace, Recording) {
        let (steps, (open, closed)) = (Rc::default(), mpsc::channel(1));
        let state = TraceState {
            tracer: self.clone(),
            began: Stopwatch::start(),
            node,
            shard,
            steps: Rc::clone(&steps),
            tables: RefCell::default(),
            is_concealed: Cell::new(false),
            _open: open,
        };
        (Trace(Rc::new(state)), Recording { steps, closed })
    }

    /// The trace of the request that is being polled.
    #[inline]
    pub fn current(&self) -> Option<Trace> {
        self.0.borrow().clone()
    }

    /// Adds a step to the current trace, if there is one.
    #[inline(always)]
    pub fn note(&self, activity: impl FnOnce() -> String) {
        if let Some(trace) = self.current() {
            trace.note(activity());
        }
    }

    /// Records that the current request reads or writes a table.
    #[inline(always)]
    pub fn note_table(&self, table: TableId) {
        if let Some(trace) = self.current() {
            trace.note_table(table);
        }
    }

    /// Adds a step for the rows that a shard has read.
    #[inline]
    pub fn note_read(&self, shard: ShardId, read: &ReadResult) {
        if let Some(trace) = self.current() {
            trace.note_read(
                shard,
                read.row_count(),
                read.byte_count() as u64,
                &read.stats,
            );
        }
    }

    /// As [`Tracer::note_read`], for rows that went straight into a response.
    #[inline]
    pub fn note_written(&self, shard: ShardId, written: &WrittenRows) {
        if let Some(trace) = self.current() {
            trace.note_read(shard, written.rows, written.bytes, &written.stats);
        }
    }
}

/// Takes the steps of one request. Clones are the same.
#[derive(Clone)]
pub struct Trace(Rc<TraceState>);

struct TraceState {
    tracer: Tracer,
    began: Stopwatch,
    node: IpAddr,
    shard: ShardId,
    steps: Rc<RefCell<Vec<Step>>>,
    tables: RefCell<BTreeSet<TableId>>,
    is_concealed: Cell<bool>,
    _open: mpsc::Sender<()>,
}

impl Trace {
    /// Does some of the request's work.
    pub fn during<T>(&self, work: impl FnOnce() -> T) -> T {
        /// A panic costs one connection, and must not leave its trace to the others.
        struct Restore<'t>(&'t Tracer, Option<Trace>);
        impl Drop for Restore<'_> {
            fn drop(&mut self) {
                self.0.0.replace(self.1.take());
            }
        }
        let tracer = &self.0.tracer;
        let _restore = Restore(tracer, tracer.0.replace(Some(self.clone())));
        work()
    }

    /// The same for work that waits.
    ///
    /// # Cancel safety
    /// That of the work.
    pub async fn follow<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        poll_fn(|context| self.during(|| work.as_mut().poll(context))).await
    }

    /// The time since it began.
    #[must_use]
    pub fn elapsed(&self) -> Duration {
        self.0.began.elapsed()
    }

    /// The tables that were read or written.
    #[must_use]
    pub fn tables(&self) -> BTreeSet<TableId> {
        self.0.tables.borrow().clone()
    }

    #[cold]
    fn note_table(&self, table: TableId) {
        self.0.tables.borrow_mut().insert(table);
    }

    /// Adds a step.
    #[cold]
    pub fn note(&self, activity: String) {
        self.note_with(activity, Counts::default());
    }

    #[cold]
    fn note_read(&self, shard: ShardId, rows: u64, bytes: u64, stats: &ReadStats) {
        let counts = Counts {
            scanned: stats.rows_scanned,
            rows,
            bytes,
            tombstones: stats.tombstones,
        };
        self.note_with(format!("Read {counts} on shard {shard}"), counts);
    }

    fn note_with(&self, activity: String, counts: Counts) {
        let at = self.elapsed();
        self.add(Step {
            at,
            node: self.0.node,
            shard: self.0.shard.0,
            elapsed: at,
            activity,
            counts,
        });
    }

    /// Adds a last step, and drops all later ones.
    pub fn conceal(&self, why: &str) {
        self.note(why.to_owned());
        self.0.is_concealed.set(true);
    }

    /// Adds a step, which may be of another node.
    pub fn add(&self, mut step: Step) {
        if self.0.is_concealed.get() {
            return;
        }
        let mut steps = self.0.steps.borrow_mut();
        if steps.len() == STEPS_MAX
            && let Some(last) = steps.pop()
        {
            step.counts = step.counts.plus(last.counts);
            step.activity = format!("Further steps read {}", step.counts);
        }
        steps.push(step);
    }
}

/// The steps of a [`Trace`].
pub struct Recording {
    steps: Rc<RefCell<Vec<Step>>>,
    closed: mpsc::Receiver<()>,
}

impl Recording {
    /// The steps until now, in the order of their times.
    #[must_use]
    pub fn steps_so_far(&self) -> Vec<Step> {
        let mut steps = self.steps.borrow().clone();
        steps.sort_by_key(|step| step.at);
        steps
    }

    /// In the order of their times, once the trace is dropped. Replicas that respond after the client could be are waited for, a little.
    ///
    /// # Cancel safety
    /// The steps are lost.
    pub async fn steps(mut self) -> Vec<Step> {
        const STRAGGLERS: Duration = Duration::from_millis(200);
        let _timed_out = Deadline::after(STRAGGLERS).run(self.closed.recv()).await;
        let mut steps = self.steps.take();
        steps.sort_by_key(|step| step.at);
        steps
    }
}
