//! The tasks that a node runs for orders that are repeated until they get a result: those of the leader, and those of restores.
//!
//! The node keeps nothing else of an order. A task that no order has named for the time of its lease stops.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use node_env::Deadline;
use tokio::sync::{Notify, mpsc};

/// The queue holds at most this many tasks.
pub(crate) const QUEUED_MAX: usize = 128;

/// This includes the tasks that have ended, whose results stay until their leases end.
const KEPT_MAX: usize = 1_024;

/// The response to an order waits at most so long for a result.
pub(crate) const WAIT_MAX: Duration = Duration::from_secs(5);

/// A task with its work `W`, and in the end its result `R`.
pub(crate) struct Running<W, R> {
    pub(crate) work: W,
    /// The bytes that it has dealt with, by which the sender sees that it makes progress.
    pub(crate) bytes: Cell<u64>,
    lease: Cell<Deadline>,
    result: RefCell<Option<R>>,
}

impl<W, R: Clone> Running<W, R> {
    pub(crate) fn result_so_far(&self) -> Option<R> {
        self.result.borrow().clone()
    }
}

/// The tasks that have yet to begin.
pub(crate) type Queue<W, R> = mpsc::Receiver<Rc<Running<W, R>>>;

pub(crate) struct TaskTable<K, W, R> {
    tasks: RefCell<BTreeMap<K, Rc<Running<W, R>>>>,
    queue: mpsc::Sender<Rc<Running<W, R>>>,
    lease: Duration,
    ended: Notify,
    stopped: Notify,
}

impl<K: Ord, W, R> TaskTable<K, W, R> {
    pub(crate) fn new(lease: Duration) -> (Self, Queue<W, R>) {
        let (queue, queued) = mpsc::channel(QUEUED_MAX);
        let table = Self {
            tasks: RefCell::new(BTreeMap::new()),
            queue,
            lease,
            ended: Notify::new(),
            stopped: Notify::new(),
        };
        (table, queued)
    }

    /// Stops and forgets the tasks that are no longer wanted, and those whose leases have ended.
    pub(crate) fn stop_unless(&self, is_wanted: impl Fn(&K, &Rc<Running<W, R>>) -> bool) {
        self.tasks.borrow_mut().retain(|key, running| {
            if !is_wanted(key, running) {
                running.lease.set(Deadline::after(Duration::ZERO));
                self.stopped.notify_waiters();
            }
            !running.lease.get().has_passed()
        });
    }

    /// Renews the lease of a task, or else begins it. Returns `None` if the node has too many.
    pub(crate) fn renew_or_begin(
        &self,
        key: K,
        work: impl FnOnce() -> W,
    ) -> Option<Rc<Running<W, R>>> {
        let (mut tasks, lease) = (self.tasks.borrow_mut(), Deadline::after(self.lease));
        if let Some(known) = tasks.get(&key).filter(|one| !one.lease.get().has_passed()) {
            known.lease.set(lease);
            return Some(Rc::clone(known));
        }
        let new = Rc::new(Running {
            work: work(),
            bytes: Cell::new(0),
            lease: Cell::new(lease),
            result: RefCell::new(None),
        });
        if tasks.len() >= KEPT_MAX || self.queue.try_send(Rc::clone(&new)).is_err() {
            return None;
        }
        tasks.insert(key, Rc::clone(&new));
        Some(new)
    }

    /// Returns once one of these tasks has a result, or after `wait`.
    pub(crate) async fn wait_for_any(&self, tasks: &[Rc<Running<W, R>>], wait: Duration) {
        let until_one_ends = async {
            while tasks.iter().all(|one| one.result.borrow().is_none()) {
                self.ended.notified().await;
            }
        };
        let deadline = Deadline::after(wait.min(WAIT_MAX));
        let _has_ended = deadline.run(until_one_ends).await;
    }

    async fn until_lease_ends(&self, running: &Running<W, R>) {
        while !running.lease.get().has_passed() {
            let _may_be_stopped = running.lease.get().run(self.stopped.notified()).await;
        }
    }

    /// Carries out the tasks, so many at once. A task that is stopped is dropped before another takes its place. Never ends.
    pub(crate) async fn run_queued<F: Future<Output = R>>(
        &self,
        mut queued: Queue<W, R>,
        at_once: usize,
        carry_out: impl Fn(Rc<Running<W, R>>) -> F,
    ) {
        let carry_out = &carry_out;
        let run_leased = move |running: Rc<Running<W, R>>| async move {
            tokio::select! {
                biased;
                () = self.until_lease_ends(&running) => {}
                result = Box::pin(carry_out(Rc::clone(&running))) => {
                    *running.result.borrow_mut() = Some(result);
                    self.ended.notify_waiters();
                }
            }
        };
        stream::poll_fn(|context| queued.poll_recv(context))
            .for_each_concurrent(at_once, run_leased)
            .await;
    }
}

#[cfg(test)]
mod tests {
    use node_env::simulation::runtime;
    use tokio::time::sleep;

    use super::*;

    const LEASE: Duration = Duration::from_secs(30);

    /// The work of a task is to sleep for so many seconds.
    async fn with_table(orders: impl AsyncFnOnce(&TaskTable<u8, u64, u64>)) {
        let (table, queued) = TaskTable::<u8, u64, u64>::new(LEASE);
        let working = table.run_queued(queued, 1, |running: Rc<Running<u64, u64>>| async move {
            sleep(Duration::from_secs(running.work)).await;
            running.work
        });
        tokio::select! {
            biased;
            () = orders(&table) => {}
            () = working => unreachable!("it never ends"),
        }
    }

    #[test]
    fn a_task_runs_only_while_orders_name_it() {
        runtime(1).block_on(with_table(async |table| {
            let first = table.renew_or_begin(1, || 50).unwrap();
            for _ in 0..3 {
                sleep(LEASE * 2 / 3).await;
                assert!(Rc::ptr_eq(&first, &table.renew_or_begin(1, || 0).unwrap()));
            }
            assert_eq!(first.result_so_far(), Some(50));
            let forgotten = table.renew_or_begin(2, || 50).unwrap();
            sleep(LEASE * 3).await;
            assert_eq!(forgotten.result_so_far(), None);
        }));
    }

    #[test]
    fn a_task_that_is_stopped_makes_way_at_once() {
        runtime(1).block_on(with_table(async |table| {
            let old = [table.renew_or_begin(1, || 20).unwrap()];
            table.wait_for_any(&old, Duration::from_secs(1)).await;
            table.stop_unless(|_, _| false);
            let new = [table.renew_or_begin(1, || 2).unwrap()];
            table.wait_for_any(&new, WAIT_MAX).await;
            assert_eq!(new[0].result_so_far(), Some(2));
            assert_eq!(old[0].result_so_far(), None);
        }));
    }
}
