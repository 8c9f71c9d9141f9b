//! Sends the ranges of an aggregate to their shards, and merges the partial states.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::pin::pin;
use std::time::Duration;

use cql_mutation::{Partitions, Position, ReadCommand, ReadStats};
use cql_plan::{PartialStates, RangeAggregates};
use cql_schema::{KeyspaceKind, Table};
use cql_types::{Consistency, HostId, length_u32, length_usize};
use futures_util::future::{Either, select};
use futures_util::{TryStreamExt as _, stream};
use node_cluster::ClusterFeature;
use node_env::Deadline;
use node_env::scheduler::FlowId;
use node_replica::messages::aggregate::{AggregateRequest, AggregateResponse, PageCounts};
use node_replica::{ReadError, ShardView};
use node_rpc::{CallError, RemoteError, verb};
use tokio::sync::{Semaphore, SemaphorePermit};

use super::pages::{AggregateError, aggregate_pages};
use super::placement::{Placement, TokenRange};
use super::tombstones::TombstoneBound;
use crate::aggregate_queues::REQUESTS_MAX;
use crate::coordinator::Coordinator;
use crate::options::RequestOptions;
use crate::plan::ReadPath;

/// The most bytes of the requests that a shard has in flight. Commands with long filters get fewer.
const REQUEST_BYTES_MAX: usize = 1 << 20;

/// A shard has so many requests in flight for each shard of the cluster. Each takes its own turns, so more would crowd out other clients.
const REQUESTS_PER_SHARD: usize = 8;

/// A replica gets no more time for a request, however long the statement's timeout is.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(10);

/// A request is late after its time divided by this. A replica begins no page after a quarter, so it is rarely late if it is well.
const LATE_DIVISOR: u32 = 3;

/// For so long a statement sends nothing to a node that was late or has not responded.
const NODE_BACKOFF: Duration = Duration::from_secs(10);

/// Whether other shards or nodes could aggregate the rows of a command behind its first page.
#[must_use]
pub fn can_aggregate_in_parallel(
    coordinator: &Coordinator,
    state: &ShardView,
    table: &Table,
    command: &ReadCommand,
    level: Consistency,
) -> bool {
    let keyspace = || state.schema.keyspace(&table.keyspace);
    matches!(command.partitions, Partitions::Range { .. })
        && command.resume.is_none()
        && (state.local.shards > 1 || state.has_remote_replicas(table.id))
        && state.feature_enabled(ClusterFeature::ParallelAggregates)
        && keyspace().is_some_and(|keyspace| keyspace.kind == KeyspaceKind::User)
        && matches!(
            coordinator.plan_read(state, table, command, level),
            Ok(ReadPath::Paged(_))
        )
}

/// The rest of an aggregate for which [`can_aggregate_in_parallel`] holds, and whose first page has been read.
pub struct ParallelAggregation<'a> {
    /// The coordinator of the statement.
    pub coordinator: &'a Coordinator,
    /// What is computed.
    pub aggregates: &'a RangeAggregates,
    /// It resumes behind the first page.
    pub command: &'a ReadCommand,
    /// The level, and the timeout of each page.
    pub options: RequestOptions,
    /// The number of rows in the first page, and its cost.
    pub first_page: (u64, ReadStats),
    /// A page with more tombstones draws a warning.
    pub tombstone_warn: u64,
    /// Gets the same of each further page, and returns whether to go on.
    pub on_progress: &'a dyn Fn(u64, &ReadStats) -> bool,
}

impl ParallelAggregation<'_> {
    /// The states of all further rows. `None` if it was stopped, or only a serial scan tells what the client must get.
    ///
    /// # Errors
    /// A page that no replica has aggregated could not be read from this shard either, and a serial scan would fail too.
    ///
    /// # Cancel safety
    /// Safe; the other shards and nodes stop.
    pub async fn run(&self) -> Result<Option<PartialStates>, ReadError> {
        let progress = Progress {
            plan: self,
            requests_max: self.requests_max(),
            states: RefCell::new(self.aggregates.empty_states()),
            tombstones: RefCell::default(),
            avoided: RefCell::default(),
            fallback: Semaphore::new(1),
        };
        let finished = progress.aggregate_all().await;
        let why = match finished {
            Ok(()) => return Ok(Some(progress.states.into_inner())),
            // A serial scan joins neighbouring tablets, so it may ask other replicas. It also needs less memory.
            Err(AggregateError::Read(
                ReadError::Timeout(_)
                | ReadError::TooFewResponses { .. }
                | ReadError::Overloaded(_),
            )) => "a page has not got its responses or its memory",
            Err(AggregateError::Read(error)) => return Err(error),
            Err(AggregateError::NeedsSerialScan(why)) => why,
        };
        let activity = || format!("Beginning again with a serial scan, because {why}");
        self.coordinator.note(activity);
        Ok(None)
    }

    fn check_tombstones(&self, bound: &TombstoneBound) -> Result<(), AggregateError> {
        let most = bound.most_in_a_page();
        if most > self.tombstone_warn || most >= self.command.page.tombstones {
            return Err(AggregateError::TOMBSTONES);
        }
        Ok(())
    }

    /// How many requests such as those of this statement the shard may have in flight.
    fn requests_max(&self) -> usize {
        let state = self.coordinator.state();
        let nodes = state.topology.nodes.values();
        let shards = length_usize(nodes.map(|node| u64::from(node.shards)).sum());
        let by_bytes = REQUEST_BYTES_MAX / encoded_len(self.command);
        let by_shards = shards.saturating_mul(REQUESTS_PER_SHARD);
        by_bytes.min(by_shards).clamp(1, REQUESTS_MAX)
    }

    /// The command that reads a range from its start or from a position.
    fn command_for(&self, range: &TokenRange, resume: Option<&Position>) -> ReadCommand {
        ReadCommand {
            partitions: Partitions::Range {
                start: Bound::Included(range.first),
                end: Bound::Included(range.last),
            },
            resume: resume.cloned().map(Box::new),
            ..self.command.clone()
        }
    }

    fn request_time(&self) -> Duration {
        let reader = &self.coordinator.reader;
        let timeout = reader.page_timeout(self.command, self.options);
        timeout.min(REQUEST_TIME_MAX)
    }

    /// Checks a response, which may be of another node.
    fn decode(&self, response: AggregateResponse, range: &TokenRange) -> Option<Partial> {
        let more = match response.more.as_slice() {
            [] => None,
            bytes => Some(Box::new(Position::decode(bytes).ok()?)),
        };
        let is_in_range = more.as_ref().is_none_or(|at| {
            at.is_in(self.aggregates.table()) && (range.first..=range.last).contains(&at.token)
        });
        let states = self.aggregates.decode_states(&response.states)?;
        is_in_range.then_some(Partial {
            states,
            more,
            pages: response.pages,
        })
    }
}

/// What one request has added up.
struct Partial {
    states: PartialStates,
    more: Option<Box<Position>>,
    pages: Vec<PageCounts>,
}

/// What the ranges of one statement share.
struct Progress<'p> {
    plan: &'p ParallelAggregation<'p>,
    requests_max: usize,
    states: RefCell<PartialStates>,
    /// The tombstone bounds of the finished ranges, by rank.
    tombstones: RefCell<BTreeMap<usize, TombstoneBound>>,
    /// The nodes that were late or have not responded, and until when they get no requests. The failure detector may not miss them.
    avoided: RefCell<BTreeMap<HostId, Deadline>>,
    /// This shard reads one range at a time, so that it needs no more memory than for a serial scan.
    fallback: Semaphore,
}

impl Progress<'_> {
    async fn aggregate_all(&self) -> Result<(), AggregateError> {
        let plan = self.plan;
        let (rows, stats) = plan.first_page;
        if stats.is_index_building {
            return Err(AggregateError::INDEX_BUILDING);
        }
        let mut bound = TombstoneBound::new(plan.command.page.rows);
        bound.add_page(rows, stats.tombstones);
        plan.check_tombstones(&bound)?;
        let queues = self.with_placement(|placement| placement.queues(plan.command));
        let queues = queues.ok_or(AggregateError::NeedsSerialScan("the table is gone"))?;
        plan.coordinator.note(|| {
            let count: usize = queues.iter().map(Vec::len).sum();
            format!("Aggregating {count} token ranges in parallel")
        });
        stream::iter(queues.into_iter().map(Ok::<_, AggregateError>))
            .try_for_each_concurrent(self.requests_max, |queue| self.aggregate_queue(queue))
            .await?;
        for range in self.tombstones.take().into_values() {
            bound.add_range(range);
        }
        plan.check_tombstones(&bound)
    }

    async fn aggregate_queue(&self, queue: Vec<TokenRange>) -> Result<(), AggregateError> {
        for range in queue {
            self.aggregate_range(&range).await?;
        }
        Ok(())
    }

    async fn aggregate_range(&self, range: &TokenRange) -> Result<(), AggregateError> {
        let plan = self.plan;
        let first = plan.command.resume.as_ref().filter(|_| range.rank == 0);
        let mut resume = first.cloned();
        let mut bound = TombstoneBound::new(plan.command.page.rows);
        loop {
            let partial = self.next_pages(range, resume.as_deref()).await?;
            for page in partial.pages {
                bound.add_page(page.rows, page.tombstones);
                let stats = ReadStats {
                    rows_scanned: page.scanned,
                    tombstones: page.tombstones,
                    ..ReadStats::default()
                };
                if !(plan.on_progress)(page.rows, &stats) {
                    return Err(AggregateError::NeedsSerialScan("it was stopped"));
                }
            }
            plan.check_tombstones(&bound)?;
            plan.aggregates
                .merge_states(&mut self.states.borrow_mut(), partial.states, range.rank);
            resume = partial.more;
            if resume.is_none() {
                self.tombstones.borrow_mut().insert(range.rank, bound);
                return Ok(());
            }
        }
    }

    /// Adds up the next pages of a range. While other statements have all requests of the shard, it goes on as a serial scan
    /// would, so it never waits for them. What takes memory is on the heap, and exists only with a permit.
    async fn next_pages(
        &self,
        range: &TokenRange,
        resume: Option<&Position>,
    ) -> Result<Partial, AggregateError> {
        let in_flight = &self.plan.coordinator.aggregate_requests;
        let weight = length_u32(REQUESTS_MAX / self.requests_max);
        let request = tokio::select! {
            biased;
            request = in_flight.acquire_many(weight) => request,
            permit = self.fallback.acquire() => {
                let why = "other aggregates have all of its requests";
                return Box::pin(self.fall_back(range, resume, why, permit.ok())).await;
            }
        };
        let token = resume.map_or(range.first, |at| at.token);
        let Some(host) = self.with_placement(|placement| placement.host_for(range, token)) else {
            drop(request);
            return self
                .fall_back_in_turn(range, resume, "no replica can take it")
                .await;
        };
        Box::pin(self.ask_or_fall_back(host, range, resume, request.ok())).await
    }

    /// Asks a replica. If another node is late, this shard reads the same pages too, and the first success counts.
    async fn ask_or_fall_back(
        &self,
        host: HostId,
        range: &TokenRange,
        resume: Option<&Position>,
        request: Option<SemaphorePermit<'_>>,
    ) -> Result<Partial, AggregateError> {
        let mut asking = Box::pin(async move {
            let asked = self.ask_replica(host, range, resume).await;
            drop(request);
            asked
        });
        // This node is late because it is busy, and a second read would only add to that.
        let in_time = if self.is_here(host) {
            Ok(asking.as_mut().await)
        } else {
            let late = Deadline::after(self.plan.request_time() / LATE_DIVISOR);
            late.run(asking.as_mut()).await
        };
        match in_time {
            Ok(Ok(partial)) => return Ok(partial),
            Ok(Err(why)) => {
                drop(asking);
                return self.fall_back_in_turn(range, resume, &why).await;
            }
            Err(_) => {}
        }
        let reading = pin!(self.fall_back_in_turn(range, resume, "its replica is late"));
        match select(asking, reading).await {
            Either::Left((Ok(partial), _)) => Ok(partial),
            Either::Left((Err(_), reading)) => reading.await,
            // A busy replica may refuse the second read, and still finish the first.
            Either::Right((Err(AggregateError::Read(error)), asking)) => {
                asking.await.map_err(|_| AggregateError::Read(error))
            }
            Either::Right((read, _)) => {
                self.avoid(host);
                read
            }
        }
    }

    fn is_here(&self, host: HostId) -> bool {
        host == self.plan.coordinator.state().local.host_id
    }

    /// This node is never avoided, because a scan at ONE must read its own replicas.
    fn avoid(&self, host: HostId) {
        if !self.is_here(host) {
            let until = Deadline::after(NODE_BACKOFF);
            self.avoided.borrow_mut().insert(host, until);
        }
    }

    /// Has the shard of a replica add up the next pages of a range.
    async fn ask_replica(
        &self,
        host: HostId,
        range: &TokenRange,
        resume: Option<&Position>,
    ) -> Result<Partial, String> {
        let (plan, coordinator) = (self.plan, self.plan.coordinator);
        let local = &coordinator.local;
        let trace = local.tracer().current();
        let trace = trace.map(|trace| (trace.elapsed(), trace));
        // The state must not be held while the request runs, since topology changes wait for it.
        let (request, is_here) = {
            let state = local.state();
            let flow = coordinator.scheduler().current_flow();
            let request = AggregateRequest {
                level: plan.options.level,
                is_traced: trace.is_some(),
                table_version: plan.aggregates.table().version,
                shard: local.shard(),
                flow: flow.map_or(0, FlowId::number),
                topology_version: state.topology.version,
                truncation: state.last_truncation([plan.command.table]),
                aggregates: plan.aggregates.as_bytes().to_vec(),
                command: plan.command_for(range, resume),
            };
            (request, host == state.local.host_id)
        };
        let deadline = Deadline::after(plan.request_time());
        let mut response = if is_here {
            let queues = &coordinator.aggregate_queues;
            queues.ask_owner(local, None, request, deadline).await?
        } else {
            self.ask_node(host, &request.to_bytes(), deadline).await?
        };
        if let Some((sent, trace)) = trace {
            for mut step in std::mem::take(&mut response.steps) {
                step.at = step.at.saturating_add(sent);
                trace.add(step);
            }
        }
        let partial = plan.decode(response, range);
        partial.ok_or_else(|| "the response does not fit the request".to_owned())
    }

    async fn ask_node(
        &self,
        host: HostId,
        request: &[u8],
        deadline: Deadline,
    ) -> Result<AggregateResponse, String> {
        let remote = &self.plan.coordinator.writer.remote;
        let response = remote.call(host, &verb::AGGREGATE, request, deadline).await;
        let response = response.map_err(|error| {
            if !matches!(error, CallError::Remote(RemoteError::Rejected(_))) {
                self.avoid(host);
            }
            format!("node {host} has failed: {error}")
        })?;
        AggregateResponse::from_bytes(&response)
            .ok_or_else(|| format!("the response of node {host} is malformed"))
    }

    async fn fall_back_in_turn(
        &self,
        range: &TokenRange,
        resume: Option<&Position>,
        why: &str,
    ) -> Result<Partial, AggregateError> {
        let permit = self.fallback.acquire().await;
        Box::pin(self.fall_back(range, resume, why, permit.ok())).await
    }

    /// Reads the next pages of a range as a serial scan does, so that an error is the one which that would give.
    async fn fall_back(
        &self,
        range: &TokenRange,
        resume: Option<&Position>,
        why: &str,
        _permit: Option<SemaphorePermit<'_>>,
    ) -> Result<Partial, AggregateError> {
        let (plan, coordinator) = (self.plan, self.plan.coordinator);
        coordinator.note(|| format!("Reading a token range from this shard, because {why}"));
        let command = plan.command_for(range, resume);
        let until = Deadline::after(plan.request_time() / 4);
        let pages = aggregate_pages(coordinator, plan.aggregates, command, plan.options, until);
        let partial = plan.decode(pages.await?, range);
        partial.ok_or(AggregateError::NeedsSerialScan("a page has left its range"))
    }

    fn with_placement<T>(&self, choose: impl FnOnce(&Placement<'_>) -> T) -> T {
        let coordinator = self.plan.coordinator;
        let (state, avoided) = (coordinator.state(), self.avoided.borrow());
        let is_usable = |host: HostId| {
            coordinator.writer.remote.is_up(&state, host)
                && avoided.get(&host).is_none_or(|until| until.has_passed())
        };
        choose(&Placement {
            state: &state,
            table: self.plan.aggregates.table(),
            level: self.plan.options.level,
            is_usable: &is_usable,
        })
    }
}

fn encoded_len(command: &ReadCommand) -> usize {
    let mut bytes = Vec::new();
    command.encode(&mut bytes);
    bytes.len()
}
