//! What enabled points do, who gets which message, and when a point is disabled.

use std::cell::Cell;
use std::rc::Rc;

use rstest::rstest;
use tokio::time::{Instant, sleep};

use super::*;
use crate::simulation::run;
use crate::tasks::TaskGroup;

const SYNC: InjectionPoint = InjectionPoint::new("log_before_sync", "before a frame is synced");
const ONCE: Times = Times::Once { skip: 0 };

fn registry() -> Injections {
    let injections = Injections::new();
    injections.register(&[SYNC]);
    injections
}

fn enabled(action: Action, times: Times) -> Injections {
    let injections = registry();
    let none = Parameters::new();
    injections.enable(SYNC.name, action, times, none).unwrap();
    injections
}

fn parameters(name: &str, value: &str) -> Parameters {
    Parameters::from([(name.to_owned(), value.to_owned())])
}

/// Tasks that wait at the point, and how many of them have gone on.
struct Waiters {
    group: TaskGroup,
    gone_on: Rc<Cell<u32>>,
}

impl Waiters {
    fn new() -> Self {
        Self {
            group: TaskGroup::new("waiters"),
            gone_on: Rc::default(),
        }
    }

    fn add(&self, work: impl Future<Output = ()> + 'static) {
        let gone_on = Rc::clone(&self.gone_on);
        let counted = async move {
            work.await;
            gone_on.set(gone_on.get() + 1);
        };
        self.group.spawn("waits", counted).unwrap();
    }

    /// How many have gone on, once all have done what they can.
    async fn gone_on(&self) -> u32 {
        sleep(Duration::from_secs(1)).await;
        self.gone_on.get()
    }
}

#[test]
fn a_point_fails_once_when_due() {
    let injections = registry();
    assert_eq!(injections.check(SYNC), Ok(()));
    let injections = enabled(Action::Fail, Times::Once { skip: 1 });
    assert_eq!(injections.check(SYNC), Ok(()));
    assert!(injections.is_enabled(SYNC));
    let injected = Injected { point: SYNC.name };
    assert_eq!(injections.check(SYNC), Err(injected));
    assert!(!injections.is_enabled(SYNC));
    assert_eq!(injections.check(SYNC), Ok(()));
    assert_eq!(injections.hits(SYNC), 2);
}

#[test]
#[should_panic(expected = "injected panic `log_before_sync`")]
fn a_point_panics() {
    drop(enabled(Action::Panic, Times::Always).check(SYNC));
}

#[test]
fn an_unknown_name_gets_advice() {
    let injections = registry();
    let advice = |name: &str| injections.disable(name).unwrap_err().to_string();
    assert_eq!(
        advice("log_befor_sync"),
        "there is no injection point `log_befor_sync`; did you mean `log_before_sync`?"
    );
    assert!(advice("nothing").ends_with("lists those of a running node"));
}

#[test]
fn a_point_can_be_enabled_before_it_is_known() {
    let injections = Injections::new();
    for name in [SYNC.name, "log_befor_sync"] {
        injections.enable_early(name, Action::Fail, Times::Always, Parameters::new());
    }
    assert!(injections.check(SYNC).is_err());
    assert_eq!(injections.unregistered().len(), 2);
    injections.register(&[SYNC]);
    let names = injections.unregistered().into_iter();
    let names: Vec<String> = names.map(|point| point.name).collect();
    assert_eq!(names, ["log_befor_sync"]);
    assert_eq!(injections.list().len(), 1);
}

#[test]
fn code_at_a_point_reads_and_publishes_parameters() {
    let (one, other) = (registry(), registry());
    one.enable(SYNC.name, Action::Fail, ONCE, parameters("bytes", "7"))
        .unwrap();
    assert!(other.enter(SYNC).is_none(), "registries do not share");
    let activation = one.enter(SYNC).unwrap();
    assert_eq!(
        (activation.get("bytes"), activation.get("rows")),
        (Some("7"), None)
    );
    activation.set("written", "3");
    let seen = one.state(SYNC.name).unwrap();
    assert_eq!(seen.parameters.get("written").unwrap(), "3");
    // While it lasts, the one activation that the point was enabled for is the only one that acts.
    assert!(one.is_enabled(SYNC) && one.enter(SYNC).is_none());
    drop(activation);
    assert!(!one.is_enabled(SYNC));
}

#[test]
fn a_scope_disables_what_it_enabled_and_nothing_else() {
    let injections = registry();
    let enable = || {
        let none = Parameters::new();
        injections.enable_within(SYNC.name, Action::Fail, Times::Always, none)
    };
    let scope = enable().unwrap();
    assert!(injections.check(SYNC).is_err());
    drop(scope);
    assert_eq!(injections.check(SYNC), Ok(()));
    let (older, newer) = (enable().unwrap(), enable().unwrap());
    drop(older);
    assert!(injections.is_enabled(SYNC));
    drop(newer);
    assert!(!injections.is_enabled(SYNC));
}

#[test]
fn a_message_that_does_not_come_is_an_error() {
    run(async {
        let injections = enabled(Action::AwaitMessage, Times::Always);
        let start = Instant::now();
        assert!(injections.pass(SYNC).await.is_err());
        assert_eq!(start.elapsed(), Injections::MESSAGE_TIMEOUT);
        let mut activation = injections.enter(SYNC).unwrap();
        let waited = activation.wait_for_message(Messages::Own, Deadline::after(Duration::ZERO));
        assert_eq!(waited.await, Err(DeadlinePassed));
    });
}

#[rstest]
#[case::shared(Action::AwaitMessage, [2, 3, 3])]
#[case::own(Action::AwaitOwnMessage, [1, 1, 2])]
fn messages_let_waiters_go_on(#[case] action: Action, #[case] gone_on: [u32; 3]) {
    run(async {
        let injections = enabled(action, Times::Always);
        let waiters = Waiters::new();
        let wait = || {
            let injections = injections.clone();
            waiters.add(async move { injections.pass(SYNC).await.unwrap() });
        };
        wait();
        wait();
        injections.reached(SYNC, 2).await;
        assert_eq!(waiters.gone_on().await, 0);
        injections.message(SYNC.name).unwrap();
        let after_message = waiters.gone_on().await;
        wait();
        let after_late_one = waiters.gone_on().await;
        injections.message(SYNC.name).unwrap();
        let after_second = waiters.gone_on().await;
        assert_eq!([after_message, after_late_one, after_second], gone_on);
        // Messages count from when the point was enabled.
        let none = Parameters::new();
        injections.enable(SYNC.name, action, ONCE, none).unwrap();
        assert_eq!(waiters.gone_on().await, 3);
        wait();
        assert_eq!(waiters.gone_on().await, 3);
        injections.message(SYNC.name).unwrap();
        assert_eq!(waiters.gone_on().await, 4);
        assert!(!injections.is_enabled(SYNC));
    });
}

#[test]
fn messages_of_both_kinds_are_counted_apart() {
    let injections = enabled(Action::Custom, Times::Always);
    injections.message(SYNC.name).unwrap();
    let mut one = injections.enter(SYNC).unwrap();
    let mut other = injections.enter(SYNC).unwrap();
    assert!(one.poll_for_message(Messages::Own) && !other.poll_for_message(Messages::Own));
    assert!(one.poll_for_message(Messages::Shared) && other.poll_for_message(Messages::Shared));
    assert!(!one.poll_for_message(Messages::Shared));
}

#[rstest]
#[case::late(Action::Delay(Duration::from_secs(3_600)))]
#[case::waiting(Action::AwaitMessage)]
fn a_disabled_point_holds_up_nobody(#[case] action: Action) {
    run(async {
        let injections = enabled(action, Times::Always);
        let waiters = Waiters::new();
        let activation = injections.clone();
        waiters.add(async move { activation.pass(SYNC).await.unwrap() });
        let mut polling = injections.enter(SYNC).unwrap();
        assert!(!polling.poll_for_message(Messages::Own));
        assert_eq!(waiters.gone_on().await, 0);
        injections.disable_all();
        assert_eq!(waiters.gone_on().await, 1);
        assert!(polling.poll_for_message(Messages::Own));
        assert!(polling.poll_for_message(Messages::Own));
    });
}

#[test]
fn a_delay_ends_by_itself() {
    run(async {
        let injections = enabled(Action::Delay(Duration::from_secs(1)), Times::Always);
        let start = Instant::now();
        injections.pass(SYNC).await.unwrap();
        assert_eq!(start.elapsed(), Duration::from_secs(1));
        assert_eq!(injections.check(SYNC), Ok(()));
    });
}
