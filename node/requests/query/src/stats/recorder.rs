//! Records the requests of one shard.

use std::cell::{Cell, RefCell};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use cql_mutation::{Mutation, ReadResult, ReadStats};
use cql_schema::Schema;
use cql_types::{Seconds, TableId, Token, Uuid, length_u32};
use node_coordinator::{ReadError, ReadPage, Recording, Step, TracedRequest};
use node_env::polls::{self, LongPoll};
use node_env::{LatencyHistogram, NodeClock, Sampling, Setting};

use super::description::Description;
use super::failures::Failure;
use super::hot_keys::KeySampler;
use super::passwords;
use super::profile::{ErrorClass, Profile, RequestClass, Subject};
use super::recent_uses::Use;
use super::shard::{Recorded, ShardStats};
use super::slow_queries::{self, SlowQuery};
use super::statements::{self, Tracked};
use crate::limits::QueryLimits;

/// So many different uses of tables in one second take no lock when they come again.
const NOTED_USES_MAX: usize = 8;

/// Statements that are found without the lock.
const RECENT: usize = 64;

/// The slot of no table.
const NO_TABLE: u32 = u32::MAX;

/// The buffer for the partitions of a batch keeps space for so many.
const PARTITIONS_RETAINED: usize = 256;

/// A slow query keeps so many steps from each end of its trace.
const STEPS_PER_END: usize = 32;

/// Requests that began together, and have the same profile.
pub(crate) struct Completed {
    pub(crate) began: Duration,
    pub(crate) profile: Profile,
    pub(crate) requests: u64,
}

/// A statement that the statistics have, as of a generation.
#[derive(Clone, Copy, Default)]
struct Known {
    digest: u64,
    generation: u64,
    table_slot: u32,
}

/// The profile of the request that the shard works on.
#[derive(Default)]
pub(crate) struct CurrentProfile(Cell<Profile>);

impl CurrentProfile {
    #[inline]
    pub(crate) fn get(&self) -> Profile {
        self.0.get()
    }

    #[inline]
    pub(crate) fn set(&self, profile: Profile) {
        self.0.set(profile);
    }

    #[inline]
    pub(crate) fn update(&self, change: impl FnOnce(Profile) -> Profile) {
        self.0.update(change);
    }

    /// Ends a step of the request. If the present poll turns out long, it is reported with the request's statement.
    #[inline]
    pub(crate) fn take(&self) -> Profile {
        let profile = self.0.take();
        polls::note_statement(profile.statement);
        profile
    }
}

/// Holds the profile of the request that the shard works on. Its connection puts it here before each step, and takes it after.
pub(crate) struct Recorder {
    pub(crate) current: CurrentProfile,
    recent: [Cell<Known>; RECENT],
    /// The partitions of a batch, each with the index of its mutation.
    partitions: RefCell<Vec<(Token, TableId, usize)>>,
    /// The uses that were noted last, and the second in which that began.
    noted_uses: RefCell<(Seconds, Vec<(TableId, Use)>)>,
    stats: Arc<ShardStats>,
    sampling: Setting<Sampling>,
    limits: Setting<QueryLimits>,
    clock: Arc<NodeClock>,
}

impl Recorder {
    pub(crate) fn new(
        stats: Arc<ShardStats>,
        sampling: Setting<Sampling>,
        limits: Setting<QueryLimits>,
        clock: Arc<NodeClock>,
    ) -> Self {
        Self {
            current: CurrentProfile::default(),
            recent: std::array::from_fn(|_| Cell::default()),
            partitions: RefCell::default(),
            noted_uses: RefCell::new((Seconds::MIN, Vec::new())),
            stats,
            sampling,
            limits,
            clock,
        }
    }

    /// Measures the polls of this thread from now on.
    pub(crate) fn measure_polls(&self) {
        let (stats, clock) = (Arc::clone(&self.stats), Arc::clone(&self.clock));
        let report = move |poll: LongPoll| stats.add_long_poll(clock.request_time(), poll);
        polls::measure_thread(Arc::clone(&self.stats.polls), Box::new(report));
    }

    #[inline]
    pub(crate) fn keys(&self) -> &KeySampler {
        &self.stats.keys
    }

    /// The request writes these mutations. Each partition counts once, however many statements of a batch name it.
    #[inline]
    pub(crate) fn writes(&self, mutations: &[Mutation]) {
        match mutations {
            [one] => self.keys().observe(one.table, &one.key, true, || one.token),
            several => self.writes_several(several),
        }
    }

    /// A write uses a table in a way that a strongly consistent one refuses. That takes a lock about once a second.
    #[inline(never)]
    pub(crate) fn note_use(&self, table: TableId, kind: Use) {
        let (second, noted) = &mut *self.noted_uses.borrow_mut();
        let now = self.clock.last_request_time().seconds();
        if std::mem::replace(second, now) != now {
            noted.clear();
        }
        if !noted.contains(&(table, kind)) {
            noted.truncate(NOTED_USES_MAX - 1);
            noted.push((table, kind));
            let uses = &mut self.stats.recorded.lock().uses;
            uses.note((table, kind), self.clock.monotonic());
        }
    }

    #[inline(never)]
    fn writes_several(&self, mutations: &[Mutation]) {
        for [one, next] in mutations.array_windows() {
            if one.table != next.table {
                self.note_use(one.table, Use::BatchWith(next.table));
                self.note_use(next.table, Use::BatchWith(one.table));
            }
        }
        let partitions = &mut *self.partitions.borrow_mut();
        let all = mutations.iter().enumerate();
        partitions.extend(all.map(|(index, one)| (one.token, one.table, index)));
        partitions.sort_unstable();
        partitions.dedup_by_key(|(token, table, _)| (*token, *table));
        for one in partitions
            .drain(..)
            .filter_map(|(.., at)| mutations.get(at))
        {
            self.keys().observe(one.table, &one.key, true, || one.token);
        }
        partitions.shrink_to(PARTITIONS_RETAINED);
    }

    /// The request executes this statement, or a batch that begins with it.
    #[inline]
    pub(crate) fn begin(
        &self,
        Subject { digest, class }: Subject,
        begins_batch: bool,
        describe: impl FnOnce() -> Arc<Description>,
    ) {
        let digest = digest | u64::from(begins_batch);
        let Some(recent) = self.recent.get((digest >> 56) as usize % RECENT) else {
            unreachable!("the remainder is an index")
        };
        let generation = self.stats.generation.load(Ordering::Relaxed);
        if (recent.get().digest, recent.get().generation) != (digest, generation) {
            let table_slot = self.register(digest, describe);
            recent.set(Known {
                digest,
                generation,
                table_slot,
            });
        }
        self.current.set(Profile {
            statement: digest,
            table: recent.get().table_slot,
            class: if begins_batch {
                RequestClass::Batch
            } else {
                class
            },
            ..Profile::default()
        });
    }

    /// The request has a statement that could not be planned, or that neither reads nor writes rows. Its errors count for the
    /// table that it names. `used` is the keyspace of the session.
    #[cold]
    pub(crate) fn begin_unplanned(&self, text: &str, used: Option<&str>, schema: &Schema) {
        let description = Description::unplanned(text, used, schema);
        let statement = description.digest;
        let table = self.register(statement, || Arc::new(description));
        self.current.update(|profile| Profile {
            statement,
            table,
            ..profile
        });
    }

    /// Returns the slot of the table.
    #[inline(never)]
    fn register(&self, digest: u64, describe: impl FnOnce() -> Arc<Description>) -> u32 {
        let Recorded {
            tables,
            table_slots,
            statements,
            ..
        } = &mut *self.stats.recorded.lock();
        if let Some(known) = statements.get(&digest) {
            return known.table_slot;
        }
        if statements::evict(statements) {
            self.stats.generation.fetch_add(1, Ordering::Relaxed);
        }
        let description = describe();
        let slot = description.table.map_or(NO_TABLE, |table| {
            let slot = table_slots.entry(table);
            length_u32(*slot.or_insert_with(|| tables.insert(Default::default())))
        });
        statements.insert(digest, Tracked::new(description, slot));
        slot
    }

    /// A request has got an error response with this message.
    #[cold]
    pub(crate) fn failed(
        &self,
        profile: &Profile,
        message: &[u8],
        client: IpAddr,
        role: Option<&Arc<str>>,
    ) {
        let Some(error) = profile.error else { return };
        let Recorded {
            statements,
            failures,
            ..
        } = &mut *self.stats.recorded.lock();
        let time = self.clock.request_time();
        failures.add(profile.statement, error, time, || {
            let statement = statements.get(&profile.statement);
            let statement = statement.map(|known| Arc::clone(&known.stats.description));
            // Nothing is known of a statement that was forgotten while it ran.
            let may_have_password = statement
                .as_ref()
                .map_or(profile.statement != 0, |known| known.may_have_password);
            Failure {
                message: passwords::message(&String::from_utf8_lossy(message), may_have_password),
                statement,
                error,
                count: 1,
                time,
                client,
                role: role.cloned(),
            }
        });
    }

    /// Its values have shown what kind of request it is.
    #[inline]
    pub(crate) fn classify(&self, class: RequestClass) {
        self.current.update(|profile| Profile { class, ..profile });
    }

    /// It has read so many more.
    #[inline]
    pub(crate) fn read(&self, rows: u64, stats: &ReadStats) {
        // Only an aggregate can read billions, and then the exact number tells nothing.
        let add = |sum: u32, more: u64| {
            u32::try_from(more.saturating_add(sum.into())).unwrap_or(u32::MAX)
        };
        self.current.update(|profile| Profile {
            rows: add(profile.rows, rows),
            // Rows that are copied from a cache, or that hold only static cells, are not scanned.
            rows_scanned: add(profile.rows_scanned, stats.rows_scanned.max(rows)),
            tombstones: add(profile.tombstones, stats.tombstones),
            ..profile
        });
    }

    /// It has read a page, or failed to.
    #[inline]
    pub(crate) fn read_page(&self, page: Result<&ReadPage, &ReadError>) {
        match page {
            Ok(page) => self.read(
                page.parts.iter().map(ReadResult::row_count).sum(),
                &page.stats,
            ),
            Err(ReadError::Tombstones(tombstones)) => {
                let stats = ReadStats {
                    tombstones: *tombstones,
                    ..ReadStats::default()
                };
                self.read(0, &stats);
            }
            Err(_) => {}
        }
    }

    /// Counts requests whose responses were written.
    pub(crate) fn record(&self, completed: &[Completed], now: Duration, client: IpAddr) {
        let threshold = self.sampling.get().threshold;
        let recorded = &mut *self.stats.recorded.lock();
        for Completed {
            began,
            profile,
            requests,
        } in completed
        {
            let latency = now.saturating_sub(*began);
            let micros = LatencyHistogram::micros(latency);
            if let Some(class) = recorded.classes.get_mut(profile.class as usize) {
                class.record(profile, micros, *requests);
            }
            if profile.statement == 0 {
                continue;
            }
            // An idle feed would otherwise rank as the most expensive statement.
            let is_poll = profile.class == RequestClass::Feed;
            let micros = if is_poll { 0 } else { micros };
            if let Some(table) = recorded.tables.get_mut(profile.table as usize) {
                table.record(profile, micros, *requests);
            }
            if let Some(statement) = recorded.statements.get_mut(&profile.statement) {
                statement.stats.record(profile, micros, *requests, now);
            }
            if (latency >= threshold || self.has_many_tombstones(profile))
                && !profile.is_logged
                && !is_poll
            {
                self.log(recorded, profile, micros, client, None, None);
            }
        }
    }

    /// The request was traced, and has its response: keeps it with its steps if it was slow.
    pub(crate) fn traced(
        &self,
        request: &TracedRequest,
        id: Option<Uuid>,
        recording: &Recording,
        error: Option<ErrorClass>,
    ) {
        let profile = Profile {
            error,
            is_logged: true,
            ..self.current.get()
        };
        if self.is_slow(request.took, self.sampling.get().threshold)
            || self.has_many_tombstones(&profile)
        {
            let mut steps = recording.steps_so_far();
            if steps.len() > 2 * STEPS_PER_END {
                steps.drain(STEPS_PER_END..steps.len() - STEPS_PER_END);
            }
            let micros = LatencyHistogram::micros(request.took);
            self.log(
                &mut self.stats.recorded.lock(),
                &profile,
                micros,
                request.client,
                id,
                Some(steps.into()),
            );
            self.current.set(profile);
        }
    }

    /// Whether the request at hand is a slow query if it took so long.
    pub(crate) fn is_slow(&self, took: Duration, threshold: Duration) -> bool {
        took >= threshold && self.current.get().class != RequestClass::Feed
    }

    #[inline]
    fn has_many_tombstones(&self, profile: &Profile) -> bool {
        profile.tombstones > 0 && u64::from(profile.tombstones) > self.limits.get().tombstone_warn
    }

    #[cold]
    fn log(
        &self,
        recorded: &mut Recorded,
        profile: &Profile,
        micros: u64,
        client: IpAddr,
        trace_id: Option<Uuid>,
        steps: Option<Arc<[Step]>>,
    ) {
        let statement = recorded.statements.get(&profile.statement);
        if let Some(statement) = statement.map(|known| &known.stats.description)
            && let (Some(table), Some(_)) = (statement.table, &statement.plan)
        {
            let query = SlowQuery {
                time: self.clock.request_time(),
                text: Arc::clone(&statement.text),
                begins_batch: statement.begins_batch,
                table,
                client,
                micros,
                tombstones: profile.tombstones,
                error: profile.error,
                trace_id,
                steps,
            };
            slow_queries::push(&mut recorded.slow_queries, query);
        }
    }
}
