//! Hands the tasks of a restore to the nodes, and those of a node that fails to the others.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::try_join_all;
use node_backup_format::restore::{
    Action, Done, Failure, Found, Order, Request, Status, Table, Task, encode,
};
use node_env::Deadline;
use node_repository::Location;
use node_snapshot::{Id, Member, Names, Step, StepError};
use tokio::sync::Semaphore;
use tokio::time::sleep;

use crate::cluster::{Cluster, EXPORTS_AT_ONCE, is_passing};

/// Each node is asked about this often.
const ROUND_MILLIS: usize = 1_000;
const IDLE_PAUSE: Duration = Duration::from_millis(100);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// A node gets no more tasks after so many in a row have failed for a passing reason.
const FAILURES_MAX: u32 = 3;

/// A node that can read the location, and how many tasks it takes at a time.
pub(crate) type Reader = (Member, usize);

/// A location as the nodes are to open it.
#[derive(Clone)]
pub(crate) struct NodeLocation {
    pub(crate) place: Location,
    /// As in [`Request`].
    pub(crate) is_unencrypted: bool,
}

pub(crate) fn restore_step(location: &NodeLocation, action: Action) -> Step {
    Step::Restore(encode(&Request {
        location: location.place.clone(),
        is_unencrypted: location.is_unencrypted,
        action,
    }))
}

/// Names that match no keyspace, for a description of the members alone.
pub(crate) fn no_names() -> Names {
    Names(vec![String::new()])
}

/// What all orders of a phase have in common.
pub(crate) struct Work<'w> {
    pub(crate) cluster: &'w Cluster<'w>,
    pub(crate) location: &'w NodeLocation,
    pub(crate) readers: &'w [Reader],
    pub(crate) tasks: &'w [Task],
    /// By their saved IDs.
    pub(crate) tables: BTreeMap<Id, Table>,
    /// `None` to verify.
    pub(crate) import_bytes: Option<u64>,
}

/// A task that a node has.
struct Assignment {
    number: u64,
    index: usize,
    bytes: u64,
    /// How many nodes were absent when it began.
    absent: usize,
}

/// Gets the position of a task that has ended, and what it has found.
type Finish<'f> = &'f dyn Fn(usize, Vec<Found>);

/// One phase of a restore.
pub(crate) struct Dispatch<'d> {
    work: Work<'d>,
    waiting: RefCell<BTreeSet<usize>>,
    unfinished: RefCell<BTreeSet<usize>>,
    next_number: Cell<u64>,
    readers_left: Cell<usize>,
    bytes: Cell<u64>,
    /// The node that is asked routes only a few steps at a time.
    permits: Semaphore,
}

impl<'d> Dispatch<'d> {
    /// Leaves out the first `done` tasks.
    pub(crate) fn new(work: Work<'d>, done: usize) -> Self {
        let tasks = BTreeSet::from_iter(done..work.tasks.len());
        Self {
            waiting: RefCell::new(tasks.clone()),
            unfinished: RefCell::new(tasks),
            next_number: Cell::new(0),
            readers_left: Cell::new(work.readers.len()),
            bytes: Cell::new(0),
            permits: Semaphore::new(EXPORTS_AT_ONCE),
            work,
        }
    }

    /// All tasks before this one have ended.
    pub(crate) fn first_unfinished(&self) -> usize {
        let first = self.unfinished.borrow().first().copied();
        first.unwrap_or(self.work.tasks.len())
    }

    /// Returns the bytes that the nodes have read. `units` names the tasks for the progress bar.
    pub(crate) async fn run_tasks(&self, units: &str, finish: Finish<'_>) -> Result<u64, String> {
        let (cluster, total) = (self.work.cluster, self.work.tasks.len());
        assert!(!self.work.readers.is_empty(), "a node reads the location");
        let now = cluster.describe(&no_names()).await?.now;
        let names = String::from_iter(self.work.tables.keys().map(ToString::to_string));
        let text = format!("{now} {units} {} {names}", self.first_unfinished());
        let run = Id::checksum(text.as_bytes());
        cluster.progress.begin(units, total);
        cluster.progress.advance(self.first_unfinished(), 0);
        let readers = self.work.readers.iter();
        try_join_all(readers.map(|reader| self.drive(run, reader, finish))).await?;
        assert_eq!(self.first_unfinished(), total, "all tasks have ended");
        Ok(self.bytes.get())
    }

    /// A node takes no more than its share of the last tasks, so that a small restore runs on all nodes too.
    fn assign(&self, own: &mut Vec<Assignment>, tasks_max: usize) {
        let left = self.unfinished.borrow().len();
        let share = left.div_ceil(self.readers_left.get().max(1));
        while own.len() < tasks_max.min(share).max(1) {
            let Some(index) = self.waiting.borrow_mut().pop_first() else {
                break;
            };
            own.push(Assignment {
                number: self.next_number.replace(self.next_number.get() + 1),
                index,
                bytes: 0,
                absent: self.work.cluster.absent().len(),
            });
        }
    }

    fn hand_back(&self, own: &mut Vec<Assignment>) {
        let indexes = own.drain(..).map(|one| one.index);
        self.waiting.borrow_mut().extend(indexes);
    }

    /// The outer error is one of the node that is asked.
    async fn send_order(
        &self,
        run: Id,
        member: &Member,
        own: &[Assignment],
    ) -> Result<Result<Vec<Status>, StepError>, String> {
        let work = &self.work;
        let tasks = own.iter().filter_map(|one| {
            let task = work.tasks.get(one.index)?;
            Some((one.number, task.clone()))
        });
        let wait_millis = ROUND_MILLIS * EXPORTS_AT_ONCE / work.readers.len().max(EXPORTS_AT_ONCE);
        let _permit = self.permits.acquire().await;
        let order = Order {
            run,
            wait_millis: u32::try_from(wait_millis).unwrap_or(0),
            tables: work.tables.clone(),
            import_bytes: work.import_bytes,
            tasks: tasks.collect(),
        };
        let step = restore_step(work.location, Action::Work(order));
        let members = std::slice::from_ref(member);
        let sending = work
            .cluster
            .on_each_within::<String>(Duration::ZERO, members, step);
        let absent = || StepError::Permanent(format!("node {} is left out", member.address));
        let response = sending.await?.pop().ok_or_else(absent);
        Ok(response.and_then(|(_, text)| Status::decode_all(&text?)))
    }

    /// Keeps one node busy until all tasks have ended, or that node is of no more use.
    async fn drive(&self, run: Id, reader: &Reader, finish: Finish<'_>) -> Result<(), String> {
        let (cluster, (member, tasks_max)) = (self.work.cluster, reader);
        let (mut own, mut failures, mut deadline) = (Vec::new(), 0, None::<Deadline>);
        while !self.unfinished.borrow().is_empty() {
            self.assign(&mut own, *tasks_max);
            if own.is_empty() {
                sleep(IDLE_PAUSE).await;
                continue;
            }
            let (error, repeats) = match self.send_order(run, member, &own).await? {
                Ok(statuses) => {
                    deadline = None;
                    let noted = self.note_statuses(&mut own, statuses, &mut failures, finish);
                    let Some(error) = noted.await? else {
                        continue;
                    };
                    let error = error.context(&format!("node {}", member.address));
                    (error, failures < FAILURES_MAX)
                }
                Err(error) => {
                    if deadline.is_none() {
                        cluster.progress.note(&format!("retrying: {error}"));
                    }
                    let timeout = cluster.retry_timeout();
                    let end = deadline.get_or_insert_with(|| Deadline::after(timeout));
                    (error, !end.has_passed())
                }
            };
            if repeats && is_passing(&error) {
                // A node that is not reached may be gone, and its tasks must not wait for it.
                if deadline.is_some() {
                    self.hand_back(&mut own);
                }
                sleep(RETRY_PAUSE).await;
                continue;
            }
            self.hand_back(&mut own);
            self.readers_left.update(|count| count - 1);
            if self.readers_left.get() == 0 && !self.unfinished.borrow().is_empty() {
                return Err(error.into());
            }
            cluster.warn(&format!("{error}; the other nodes read in its place"));
            break;
        }
        Ok(())
    }

    /// Returns the error if the node has failed to read. `failures` counts how often it has done so in a row.
    async fn note_statuses(
        &self,
        own: &mut Vec<Assignment>,
        statuses: Vec<Status>,
        failures: &mut u32,
        finish: Finish<'_>,
    ) -> Result<Option<StepError>, String> {
        let (cluster, mut of_reader) = (self.work.cluster, None);
        if statuses.len() != own.len() {
            return Err("a node has responded with the states of other tasks".to_owned());
        }
        for (mut one, status) in std::mem::take(own).into_iter().zip(statuses) {
            let bytes = status.bytes.saturating_sub(one.bytes);
            one.bytes = status.bytes;
            let shown = usize::try_from(bytes).unwrap_or(0);
            cluster.progress.advance(0, shown);
            match status.result {
                None => own.push(one),
                Some(Ok(Done::Read(found))) => {
                    *failures = 0;
                    self.bytes.update(|sum| sum.saturating_add(one.bytes));
                    self.unfinished.borrow_mut().remove(&one.index);
                    cluster.progress.advance(1, 0);
                    finish(one.index, found);
                }
                Some(Ok(Done::Planned(_))) => {
                    return Err("a node has responded with the result of another task".to_owned());
                }
                Some(Err(failure)) => {
                    of_reader = self.overcome(failure, one.absent).await?.or(of_reader);
                    self.waiting.borrow_mut().insert(one.index);
                }
            }
        }
        *failures += u32::from(of_reader.is_some());
        Ok(of_reader)
    }

    /// Succeeds if a task that has failed is worth repeating, and returns the error if it was that of its reader.
    async fn overcome(&self, failure: Failure, absent: usize) -> Result<Option<StepError>, String> {
        let cluster = self.work.cluster;
        let why: String = match failure {
            Failure::Reader(error) => return Ok(Some(error)),
            Failure::Final(why) => return Err(why),
            Failure::Full(full) => {
                for (host, why) in &full {
                    cluster.give_up_full(*host, why);
                }
                Vec::from_iter(full.into_iter().map(|(_, why)| why)).join("\n")
            }
            Failure::Import(error) => {
                if is_passing(&error) {
                    cluster.give_up_down(&cluster.describe(&no_names()).await?.members);
                }
                error.into()
            }
        };
        if cluster.absent().len() > absent {
            Ok(None)
        } else {
            Err(why)
        }
    }
}
