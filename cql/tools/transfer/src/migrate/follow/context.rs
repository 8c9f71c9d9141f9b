//! What the followers of all tables share. They run in one task.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cql_types::Uuid;
use tokio::sync::{Mutex, Semaphore};

use crate::error::Error;
use crate::fault::Backoff;
use crate::migrate::constraints::Constraints;
use crate::migrate::masks::MaskCheck;
use crate::migrate::standby::Standby;
use crate::migrate::state::State;
use crate::source::Cluster;

pub(crate) struct Settings<'a> {
    /// The `CLIENT_ID` of this process.
    pub(crate) follower: Uuid,
    pub(crate) keyspaces: &'a [String],
    /// As `keyspace.table`, without quotes.
    pub(crate) excluded: Vec<String>,
    pub(crate) replication: Option<&'a str>,
    pub(crate) copies_schema: bool,
    pub(crate) copies_rows: bool,
    /// Whether the target refuses other writers.
    pub(crate) is_read_only: bool,
    pub(crate) masks: MaskCheck<'a>,
    pub(crate) jobs: usize,
    pub(crate) retry_timeout: Duration,
}

pub(crate) struct Context<'a> {
    pub(crate) from: &'a Cluster,
    pub(crate) to: &'a Cluster,
    /// `None` if the target cannot store positions, which the state file then has.
    pub(crate) standby: Option<Standby<'a>>,
    /// The source, if it is recent enough to be followed in order and to become a standby.
    pub(crate) source: Option<Standby<'a>>,
    /// With the state file.
    pub(crate) constraints: &'a Constraints<'a>,
    /// What the standby has stored, and the progress since.
    cache: State,
    pub(crate) settings: Settings<'a>,
    /// One table is copied at a time.
    pub(super) copying: Mutex<()>,
    /// Cassandra does not take schema changes at once safely.
    pub(super) altering: Mutex<()>,
    /// Bounds the pages that are applied at once.
    pub(super) applying: Semaphore,
    /// For each table, up to which microsecond the target has its changes; `None` until it is copied.
    pub(super) current_at: RefCell<BTreeMap<String, Option<i64>>>,
    /// The changes of this run.
    pub(super) applied: Cell<u64>,
    /// Whether followers end when they have caught up.
    pub(crate) is_finishing: Cell<bool>,
    /// The IDs of the standby's tables whose follower this process has been.
    pub(super) owned: RefCell<BTreeSet<Uuid>>,
    /// By the ID of the target's table.
    pub(super) paces: RefCell<BTreeMap<String, Pace>>,
    /// The tables whose TTL columns it has warned of.
    pub(super) expiring: RefCell<BTreeSet<String>>,
    /// The parts of the schema that the target has refused.
    pub(crate) refused: Cell<u64>,
}

impl<'a> Context<'a> {
    pub(crate) async fn new(
        [from, to]: [&'a Cluster; 2],
        standby: Option<Standby<'a>>,
        constraints: &'a Constraints<'a>,
        settings: Settings<'a>,
    ) -> Result<Self, Error> {
        Ok(Self {
            from,
            to,
            standby,
            source: Standby::of(from).await?,
            constraints,
            cache: State::in_memory(),
            copying: Mutex::new(()),
            altering: Mutex::new(()),
            applying: Semaphore::new(settings.jobs),
            settings,
            current_at: RefCell::default(),
            applied: Cell::new(0),
            is_finishing: Cell::new(false),
            owned: RefCell::default(),
            paces: RefCell::default(),
            expiring: RefCell::default(),
            refused: Cell::new(0),
        })
    }

    /// The progress of all tables, by their quoted names.
    pub(crate) const fn state(&self) -> &State {
        match self.standby {
            Some(_) => &self.cache,
            None => self.constraints.state,
        }
    }

    /// A source of release 0.5 has no ID.
    pub(super) fn source_id(&self) -> &str {
        self.source.as_ref().map_or("", |source| &source.id)
    }

    pub(crate) fn backoff(&self) -> Backoff {
        Backoff::new(self.from.environment, self.settings.retry_timeout)
    }

    pub(crate) fn is_excluded(&self, keyspace: &str, name: &str) -> bool {
        (self.settings.excluded).contains(&format!("{keyspace}.{name}"))
    }

    /// Notes that the target has the changes of a table up to a microsecond.
    pub(super) fn show(&self, table: &str, current_at: i64) {
        if let Some(shown) = self.current_at.borrow_mut().get_mut(table) {
            *shown = (*shown).max(Some(current_at));
        }
    }

    pub(super) fn count_applied(&self, changes: usize) {
        self.applied.update(|count| count + changes as u64);
    }
}

/// Why the followers of the tables have ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    CaughtUp,
    /// The tables must be set up again.
    Stale,
}

/// What a table waits for. It outlasts schema changes, which could otherwise make the table wait for ever.
#[derive(Default)]
pub(super) struct Pace {
    /// The monotonic time from which no earlier write is in flight; `None` if one may just have been sent.
    pub(super) settled_at: Option<Duration>,
    /// The microsecond that the feed must reach for the copied rows to be exact.
    pub(super) exact_at: Option<i64>,
}
