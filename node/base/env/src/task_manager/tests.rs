//! The queue, the history and aborts.

use std::future::pending;
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join;
use tokio::time::sleep;

use super::*;
use crate::sim_machine::SimMachine;
use crate::simulation::run;
use crate::spawn::SimSpawnOptions;

fn manager() -> TaskManager<char> {
    let env = SimMachine::new(1, SimSpawnOptions::default()).boot();
    let limits = TaskLimits {
        queued_max: 2,
        ended_max: 2,
    };
    TaskManager::new(&env, "test", limits)
}

fn jobs(tasks: &[Arc<Task<char>>]) -> String {
    tasks.iter().map(|task| task.job).collect()
}

#[test]
fn the_queue_is_bounded_and_served_in_order() {
    run(async {
        let tasks = manager();
        let enqueue = |job| tasks.enqueue(job, |other| *other == job);
        let _bypasses = tasks.start('s', Abortable::Yes);
        let later = async {
            sleep(Duration::from_secs(1)).await;
            [enqueue('a').unwrap(), enqueue('b').unwrap()]
        };
        let (next, [a, b]) = join(tasks.await_queued(), later).await;
        assert_eq!((next.id, a.number, b.number), (a.id, Some(1), Some(2)));
        assert_eq!(enqueue('c').unwrap_err(), QueueFull(2));
        assert_eq!(enqueue('b').unwrap().id, b.id);

        assert!(tasks.end(&a, Ok(())));
        assert_eq!(tasks.next_queued().unwrap().id, b.id);
        let again = enqueue('a').unwrap();
        assert_ne!(again.id, a.id);
        assert_eq!(again.number, Some(3));
    });
}

#[test]
fn the_history_drops_what_ended_first_and_never_a_pending_task() {
    run(async {
        let tasks = manager();
        let [_a, b, c, d, e] = ['a', 'b', 'c', 'd', 'e'].map(|job| tasks.start(job, Abortable::No));
        for task in [&c, &d, &b] {
            tasks.end(task, Ok(()));
        }
        tasks.forget(&e);
        assert!(e.has_ended());
        assert_eq!(jobs(&tasks.list()), "abd");
        assert_eq!(jobs(&tasks.history()), "db");
        assert_eq!(jobs(&tasks.pending()), "a");
        assert_eq!(tasks.abort(c.id), Err(AbortError::Unknown));
    });
}

#[test]
fn only_the_first_outcome_counts() {
    run(async {
        let tasks = manager();
        let task = tasks.enqueue('a', |_| false).unwrap();
        assert!(task.status().waiting.is_some());
        task.set_progress(Progress::percent(40));
        assert_eq!(task.status().waiting, None);
        sleep(Duration::from_secs(3)).await;
        assert_eq!(tasks.abort(task.id), Ok(()));
        assert!(!tasks.end(&task, Ok(())));
        task.set_waiting(Some("too late".to_owned()));
        let expected = TaskStatus {
            state: TaskState::Failed(ABORTED.to_owned()),
            ended: Some(task.started + 3_000),
            progress: Some(Progress::percent(40)),
            waiting: None,
        };
        assert_eq!(task.status(), expected);
        assert_eq!(task.outcome().await, Err(ABORTED.to_owned()));
        assert_eq!(tasks.abort(task.id), Err(AbortError::Ended));
    });
}

#[test]
fn an_abort_drops_the_work_unless_that_is_unsafe() {
    run(async {
        let tasks = manager();
        let abort = async || tasks.abort(tasks.pending()[0].id);
        let work = async || {
            sleep(Duration::from_secs(1)).await;
            Err::<(), _>("no space")
        };
        let aborted = join(tasks.run('a', Abortable::Yes, work()), abort()).await;
        assert_eq!(aborted, (None, Ok(())));
        let failed = join(tasks.run('b', Abortable::No, work()), abort()).await;
        assert_eq!(
            failed,
            (Some(Err("no space")), Err(AbortError::NotAbortable))
        );
        let outcome = tasks.list()[1].outcome().await;
        assert_eq!(outcome, Err("no space".to_owned()));
    });
}

#[test]
fn a_dropped_run_fails_its_task() {
    run(async {
        let tasks = manager();
        let running = tasks.run('a', Abortable::No, pending::<Result<(), String>>());
        assert_eq!(running.now_or_never(), None);
        assert_eq!(jobs(&tasks.pending()), "");
        let outcome = tasks.list()[0].outcome().await;
        assert_eq!(outcome, Err("its command was interrupted".to_owned()));
    });
}
