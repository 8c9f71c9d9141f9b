//! Tasks of a shard: each has a name, each belongs to a group, and a group ends as a whole.
//!
//! A group lives on one runtime, like the shard that owns it; its futures need not be `Send`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::rc::Rc;
use std::task::Poll;

use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;

use crate::deadline::Deadline;
use crate::fail_stop::FailStop;
use crate::polls;
use crate::spawn::panic_text;

/// The group is closing: nothing new is begun.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this part of the node is shutting down")]
pub struct GroupClosed;

/// A task that panicked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskPanic {
    /// The task's name.
    pub task: String,
    /// The words of the panic.
    pub text: String,
}

/// The owner of tasks on one runtime. Dropping it drops the tasks where they wait.
pub struct TaskGroup {
    inner: Rc<Group>,
}

struct Group {
    name: String,
    stop: CancellationToken,
    state: RefCell<State>,
    changed: Notify,
    /// Ended by a panic of a task, if the node cannot do without any of them.
    fail_stop: Option<FailStop>,
}

#[derive(Default)]
struct State {
    next: u64,
    running: BTreeMap<u64, RunningTask>,
    closed: bool,
    panicked: Option<TaskPanic>,
}

struct RunningTask {
    name: String,
    abort: Option<AbortHandle>,
}

impl TaskGroup {
    /// An empty group of tasks that nobody else relies on, such as connections: one that panics is logged, the others go on.
    /// The name appears in logs.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self::with(name, None)
    }

    /// An empty group of tasks that the node cannot do without: a panic of any ends the node.
    #[must_use]
    pub fn vital(name: &str, fail_stop: &FailStop) -> Self {
        Self::with(name, Some(fail_stop.clone()))
    }

    fn with(name: &str, fail_stop: Option<FailStop>) -> Self {
        let inner = Group {
            name: name.to_owned(),
            stop: CancellationToken::new(),
            state: RefCell::default(),
            changed: Notify::new(),
            fail_stop,
        };
        Self {
            inner: Rc::new(inner),
        }
    }

    /// Starts a task on this runtime.
    ///
    /// # Errors
    /// [`GroupClosed`] once the group is closing; the future is dropped.
    pub fn spawn(
        &self,
        name: impl Into<String>,
        future: impl Future<Output = ()> + 'static,
    ) -> Result<(), GroupClosed> {
        self.spawn_boxed(name.into(), Box::pin(future))
    }

    /// Not generic: tokio's task machinery would be compiled once for each future.
    #[expect(
        clippy::disallowed_methods,
        reason = "this is the wrapper that other crates must use"
    )]
    fn spawn_boxed(
        &self,
        name: String,
        future: Pin<Box<dyn Future<Output = ()>>>,
    ) -> Result<(), GroupClosed> {
        let number = {
            let mut state = self.inner.state.borrow_mut();
            if state.closed {
                return Err(GroupClosed);
            }
            state.next += 1;
            let number = state.next;
            state
                .running
                .insert(number, RunningTask { name, abort: None });
            number
        };
        let guard = TaskGuard {
            inner: self.inner.clone(),
            number,
        };
        #[cfg(feature = "simulation")]
        let future = crate::pause::Pause::current().scope(future);
        #[cfg(feature = "simulation")]
        let future = crate::shard_scope::ShardScope::current().run(future);
        let task = tokio::task::spawn_local(async move {
            let mut future = pin!(future);
            let ended = poll_fn(|context| {
                let start = polls::begin();
                let polled = catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(context)));
                if let Some(start) = start {
                    polls::end(start, || guard.name());
                }
                match polled {
                    Ok(Poll::Pending) => Poll::Pending,
                    Ok(Poll::Ready(())) => Poll::Ready(None),
                    Err(payload) => Poll::Ready(Some(panic_text(&*payload))),
                }
            });
            if let Some(text) = ended.await {
                guard.panicked(text);
            }
            drop(guard);
        });
        if let Some(running) = self.inner.state.borrow_mut().running.get_mut(&number) {
            running.abort = Some(task.abort_handle());
        }
        Ok(())
    }

    /// Cancelled when the group is asked to stop: every task waits for it beside its work, in a `biased` select,
    /// first.
    #[must_use]
    pub fn stop_token(&self) -> CancellationToken {
        self.inner.stop.clone()
    }

    /// Names of the tasks that run, in the order they were started.
    #[must_use]
    pub fn running(&self) -> Vec<String> {
        self.inner
            .state
            .borrow()
            .running
            .values()
            .map(|running| running.name.clone())
            .collect()
    }

    /// Asks all tasks to stop, waits until `deadline`, then drops those that did not.
    /// Returns the names of those, which is a bug of theirs.
    ///
    /// # Cancel safety
    /// Safe: asked to stop they stay.
    pub async fn close(&self, deadline: Deadline) -> Vec<String> {
        self.inner.state.borrow_mut().closed = true;
        self.inner.stop.cancel();
        let all_left = async {
            loop {
                let changed = self.inner.changed.notified();
                if self.inner.state.borrow().running.is_empty() {
                    return;
                }
                changed.await;
            }
        };
        if deadline.run(all_left).await.is_ok() {
            return Vec::new();
        }
        let left = self.running();
        tracing::warn!(group = %self.inner.name, tasks = ?left, "tasks did not stop in time");
        self.inner.abort_all();
        left
    }

    /// Waits for the first panic of a task.
    ///
    /// # Cancel safety
    /// Safe; the panic is kept.
    pub async fn panicked(&self) -> TaskPanic {
        loop {
            let changed = self.inner.changed.notified();
            let panicked = self.inner.state.borrow().panicked.clone();
            match panicked {
                Some(panic) => return panic,
                None => changed.await,
            }
        }
    }
}

impl fmt::Debug for TaskGroup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TaskGroup")
            .field("name", &self.inner.name)
            .finish_non_exhaustive()
    }
}

impl Drop for TaskGroup {
    fn drop(&mut self) {
        self.inner.state.borrow_mut().closed = true;
        self.inner.stop.cancel();
        self.inner.abort_all();
    }
}

impl Group {
    fn abort_all(&self) {
        // Collected first: a task that is dropped leaves, which changes the map.
        let handles: Vec<AbortHandle> = self
            .state
            .borrow()
            .running
            .values()
            .filter_map(|running| running.abort.clone())
            .collect();
        handles.iter().for_each(AbortHandle::abort);
    }
}

/// Signs a task off however it ends.
struct TaskGuard {
    inner: Rc<Group>,
    number: u64,
}

impl TaskGuard {
    fn name(&self) -> String {
        let state = self.inner.state.borrow();
        let running = state.running.get(&self.number);
        running.map_or_else(String::new, |running| running.name.clone())
    }

    fn panicked(&self, text: String) {
        let (group, task) = (&self.inner.name, self.name());
        let mut state = self.inner.state.borrow_mut();
        match &self.inner.fail_stop {
            Some(fail_stop) => {
                fail_stop.end(format_args!(
                    "the task `{task}` of `{group}` panicked: {text}"
                ));
            }
            None => tracing::error!(%group, task, panic = %text, "a task panicked"),
        }
        state.panicked.get_or_insert(TaskPanic { task, text });
    }
}

impl Drop for TaskGuard {
    fn drop(&mut self) {
        self.inner.state.borrow_mut().running.remove(&self.number);
        self.inner.changed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::simulation::run;

    #[test]
    fn tasks_are_named_and_leave() {
        run(async {
            let group = TaskGroup::new("shard 0");
            group.spawn("short", async {}).unwrap();
            group.spawn("long", std::future::pending()).unwrap();
            assert_eq!(group.running(), ["short", "long"]);
            tokio::task::yield_now().await;
            assert_eq!(group.running(), ["long"]);
        });
    }

    #[test]
    fn a_group_closes_when_its_tasks_obey() {
        run(async {
            let group = TaskGroup::new("shard 0");
            let stop = group.stop_token();
            group
                .spawn("obedient", async move { stop.cancelled().await })
                .unwrap();
            assert!(
                group
                    .close(Deadline::after(Duration::from_secs(1)))
                    .await
                    .is_empty()
            );
            assert_eq!(group.spawn("late", async {}), Err(GroupClosed));
        });
    }

    #[test]
    fn a_task_that_does_not_stop_is_named_and_dropped() {
        run(async {
            let group = TaskGroup::new("shard 0");
            group.spawn("deaf", std::future::pending()).unwrap();
            assert_eq!(
                group.close(Deadline::after(Duration::from_secs(1))).await,
                ["deaf"]
            );
            tokio::task::yield_now().await;
            assert!(group.running().is_empty());
        });
    }

    #[test]
    fn dropping_a_group_drops_its_tasks() {
        run(async {
            let group = TaskGroup::new("shard 0");
            let held = Rc::new(());
            let inside = held.clone();
            group
                .spawn("holder", async move {
                    std::future::pending::<()>().await;
                    drop(inside);
                })
                .unwrap();
            drop(group);
            tokio::task::yield_now().await;
            assert_eq!(Rc::strong_count(&held), 1);
        });
    }

    #[test]
    fn a_panic_is_reported_and_the_others_go_on() {
        run(async {
            let group = TaskGroup::new("shard 0");
            group
                .spawn("unlucky", async { panic!("out of luck") })
                .unwrap();
            group.spawn("other", std::future::pending()).unwrap();
            let expected = TaskPanic {
                task: "unlucky".into(),
                text: "out of luck".into(),
            };
            assert_eq!(group.panicked().await, expected);
            assert_eq!(group.running(), ["other"]);
        });
    }

    #[test]
    fn a_panic_of_a_vital_task_ends_the_node() {
        run(async {
            let fail_stop = FailStop::default();
            let group = TaskGroup::vital("shard 0", &fail_stop);
            group
                .spawn("store", async { panic!("out of luck") })
                .unwrap();
            fail_stop.ended().await;
            assert_eq!(
                fail_stop.reason(),
                Some("the task `store` of `shard 0` panicked: out of luck")
            );
        });
    }
}
