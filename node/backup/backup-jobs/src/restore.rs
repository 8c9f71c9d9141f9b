//! Carries out the orders of restore commands, on a thread that starts with the first one.
//!
//! The node keeps nothing but its running tasks, and stops those that no command has asked for lately.

use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use futures_util::{StreamExt as _, stream};
use node_backup_format::restore::{Action, Done, Failure, Order, Request, Status, Task, encode};
use node_backup_format::{Backups, unpin};
use node_repository::{Access, Fault, Location};
use node_snapshot::{Id, Limits, RestoreStep, StepError};
use tokio::sync::{Semaphore, mpsc, oneshot};

use crate::context::{JobContext, Node, step_error};
use crate::restore_import::Importer;
use crate::restore_list::list_backups;
use crate::restore_plan::plan;
use crate::restore_read::TaskReader;
use crate::task_table::{QUEUED_MAX, Running, TaskTable};

const STEPS_AT_ONCE: usize = 8;

/// A task stops so long after the last order that has named it.
const LEASE: Duration = Duration::from_secs(30);

/// What the tasks of an order share.
struct Terms {
    location: Location,
    is_unencrypted: bool,
    order: Order,
    limits: Limits,
}

type Ordered = Running<(Task, Rc<Terms>), Result<Done, Failure>>;

/// By run and number.
type Tasks = TaskTable<(Id, u64), (Task, Rc<Terms>), Result<Done, Failure>>;

struct Restores {
    node: Node,
    tasks: Tasks,
    tasks_at_once: usize,
    permits: Semaphore,
}

/// Serves the steps of restores, with so many tasks at once. Never ends.
///
/// # Cancel safety
/// Safe; the thread ends too.
pub fn run_restores(
    context: JobContext,
    tasks_at_once: usize,
    mut steps: mpsc::Receiver<RestoreStep>,
) -> LocalBoxFuture<'static, ()> {
    // With the box, this is compiled here, and not in each crate that awaits it.
    Box::pin(async move {
        let first = steps.recv().await;
        let (_running, stopped) = oneshot::channel::<()>();
        let spawn = Arc::clone(&context.env.spawn);
        let start = move || {
            let serving = serve(context, tasks_at_once, (first, steps), stopped);
            Box::pin(serving) as Pin<Box<dyn Future<Output = ()>>>
        };
        drop(spawn.shard("restores", Box::new(start)));
        std::future::pending::<()>().await;
    })
}

async fn serve(
    context: JobContext,
    tasks_at_once: usize,
    (first, mut steps): (Option<RestoreStep>, mpsc::Receiver<RestoreStep>),
    stopped: oneshot::Receiver<()>,
) {
    let (tasks, queued) = Tasks::new(LEASE);
    let restores = &Restores {
        node: Node::new(context),
        tasks,
        tasks_at_once,
        permits: Semaphore::new(tasks_at_once),
    };
    let respond = move |(text, limits, response): RestoreStep| async move {
        drop(response.send(Box::pin(restores.answer(&text, limits)).await));
    };
    let serving = stream::iter(first)
        .chain(stream::poll_fn(|context| steps.poll_recv(context)))
        .for_each_concurrent(STEPS_AT_ONCE, respond);
    // Most of these wait for a permit, which a plan does not need.
    let run_one = move |running: Rc<Ordered>| async move { restores.run_one(&running).await };
    let working = restores.tasks.run_queued(queued, QUEUED_MAX, run_one);
    tokio::select! {
        biased;
        _ = stopped => {}
        () = serving => {}
        () = working => {}
    }
}

impl Restores {
    async fn open_to_read(
        &self,
        location: &Location,
        is_unencrypted: bool,
    ) -> Result<Backups, StepError> {
        let access = if is_unencrypted {
            Access::ReadUnencrypted
        } else {
            Access::Read
        };
        match self.node.open_at(location, access).await {
            Err(error) if error.fault == Fault::NotEncrypted => Err(StepError::Permanent(format!(
                "{}: the node has a key, but the location is not encrypted; if that is as expected, add --unencrypted",
                location.name()
            ))),
            opened => opened.map_err(step_error),
        }
    }

    async fn answer(&self, text: &str, limits: Limits) -> Result<String, StepError> {
        let Request {
            location,
            is_unencrypted,
            action,
        } = Request::decode(text)?;
        let open = async || {
            let opened = self.node.open_at(&location, Access::Write).await;
            opened.map_err(step_error)
        };
        // The command goes on without this node or without a pin, and a repetition would only hold it up.
        let refused = |error: node_repository::Error| StepError::Permanent(error.message);
        match action {
            Action::Check(id) => {
                let backups = self.open_to_read(&location, is_unencrypted).await?;
                backups.root(id).await.map_err(refused)?;
                // A second task waits for each one that runs, so the node does not idle until the next order.
                Ok(encode(&(2 * self.tasks_at_once)))
            }
            Action::Pin(id, owner) => {
                let backups = open().await?;
                let pinned = node_backup_format::pin(&backups, id, owner).await;
                pinned.map(|_| encode(&())).map_err(refused)
            }
            Action::Unpin(id, owner) => {
                let backups = open().await?;
                let unpinned = unpin(&backups, id, owner).await;
                unpinned.map(|()| encode(&())).map_err(refused)
            }
            Action::List => {
                let backups = self.open_to_read(&location, is_unencrypted).await?;
                Ok(encode(&list_backups(&backups).await.map_err(refused)?))
            }
            Action::Work(order) => {
                let terms = Terms {
                    location: location.clone(),
                    is_unencrypted,
                    order,
                    limits,
                };
                self.follow_order(Rc::new(terms)).await
            }
        }
    }

    /// Begins the new tasks of an order, stops the others of its run, and returns how far they are.
    async fn follow_order(&self, terms: Rc<Terms>) -> Result<String, StepError> {
        let (order, mut tasks) = (&terms.order, Vec::new());
        self.tasks.stop_unless(|(run, number), _| {
            *run != order.run || order.tasks.iter().any(|(other, _)| other == number)
        });
        for (number, task) in &order.tasks {
            let work = || (task.clone(), Rc::clone(&terms));
            let Some(running) = self.tasks.renew_or_begin((order.run, *number), work) else {
                let why = "the node is busy with other restores";
                return Err(StepError::Transient(why.to_owned()));
            };
            tasks.push(running);
        }
        let wait = Duration::from_millis(order.wait_millis.into());
        self.tasks.wait_for_any(&tasks, wait).await;
        let statuses = tasks.iter().map(|one| Status {
            bytes: one.bytes.get(),
            result: one.result_so_far(),
        });
        Ok(encode(&Vec::from_iter(statuses)))
    }

    async fn run_one(&self, running: &Ordered) -> Result<Done, Failure> {
        let (node, task, terms) = (&self.node, &running.work.0, &*running.work.1);
        let _permit = if matches!(task, Task::Plan(_)) {
            None
        } else {
            Some(self.permits.acquire().await)
        };
        let opening = self.open_to_read(&terms.location, terms.is_unencrypted);
        let backups = opening.await.map_err(Failure::Reader)?;
        let reader = TaskReader {
            node,
            backups: &backups,
            tables: &terms.order.tables,
            bytes: &running.bytes,
        };
        let import_bytes = terms.order.import_bytes;
        let importer = import_bytes.map(|bytes| Importer::new(node, &terms.limits, bytes));
        match (task, importer) {
            (Task::Plan(wanted), _) => {
                let planned = Box::pin(plan(node, &backups, wanted)).await?;
                return Ok(Done::Planned(Box::new(planned)));
            }
            (Task::Part { host, part, .. }, None) => {
                return reader.check_part(*host, part).await.map(Done::Read);
            }
            (Task::Part { host, part, skip }, Some(importer)) => {
                Box::pin(reader.load_part((*host, part), skip, importer)).await?;
            }
            (Task::Writes(writes), importer) => {
                Box::pin(reader.read_writes(writes, importer)).await?;
            }
        }
        Ok(Done::Read(Vec::new()))
    }
}
