//! Log lines and errors that operators and their tests go by.

use std::io::{Read as _, Seek as _};
use std::time::Duration;

use node_env::Injections;
use node_env::injection::Action;
use node_group0::{Group0Error, StopCause};
use tokio::time::sleep;
use tracing::subscriber::NoSubscriber;
use tracing::{Dispatch, Level};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::layer::SubscriberExt as _;

use super::batchlog_replay::{ROUND, TABLE, leave_entry};
use super::{HEAL_TIMEOUT, cluster_of, isolate};
use crate::machine::run;

/// Requires that a module logs these lines, each given by its start and its end, in this order.
fn assert_logs(module: &str, scenario: impl Future<Output = ()>, expected: &[[&str; 2]]) {
    // With a single subscriber, the thread of another test can disable a line for all.
    let _second = Dispatch::new(NoSubscriber::new());
    let (mut file, mut log) = (tempfile::tempfile().unwrap(), String::new());
    let lines = tracing_subscriber::fmt::layer()
        .without_time()
        .with_target(false)
        .with_ansi(false)
        .with_writer(file.try_clone().unwrap());
    let subscriber = tracing_subscriber::registry()
        .with(lines)
        .with(Targets::new().with_target(module, Level::DEBUG));
    tracing::subscriber::with_default(subscriber, || run(1, scenario));
    file.rewind().unwrap();
    file.read_to_string(&mut log).unwrap();
    let mut lines = log.lines().map(str::trim);
    for [start, end] in expected {
        assert!(
            lines.any(|line| line.starts_with(start) && line.ends_with(end)),
            "no `{start} {end}` in:\n{log}"
        );
    }
}

#[test]
fn every_line_about_an_injection_names_it() {
    let scenario = async {
        let (_network, members) = cluster_of(2, 1, &[]).await;
        members[0].inject("skip_batch_replay", Action::AwaitMessage);
        sleep(ROUND + Injections::MESSAGE_TIMEOUT).await;
        members[0].end_injections();
    };
    let point = "point=\"skip_batch_replay\"";
    assert_logs(
        "node_env::injection",
        scenario,
        &[
            [
                "DEBUG injection point enabled",
                &format!("{point} action=AwaitMessage"),
            ],
            ["DEBUG injection point triggered", point],
            ["DEBUG injection point waiting", point],
            ["WARN injection point timed out", point],
            ["DEBUG injection point disabled", "point=skip_batch_replay"],
        ],
    );
}

#[test]
fn a_replay_logs_whether_it_cleans_up_and_has_replayed_all() {
    let scenario = async {
        let (_network, members) = cluster_of(2, 1, &[TABLE]).await;
        members[0].inject("skip_batch_replay", Action::Fail);
        members[1].set_options(|options| options.replays_per_cleanup = 2);
        members[1].inject("storage_proxy_fail_replay_batch", Action::Fail);
        leave_entry(&members[0], "k.t", 0..10).await;
        sleep(ROUND).await;
        members[1].end_injections();
        sleep(ROUND).await;
    };
    assert_logs(
        "node_coordinator::batchlog",
        scenario,
        &[
            ["DEBUG starting batchlog replay", "cleanup=false"],
            ["WARN failed to replay", "all_replayed=false"],
            ["DEBUG starting batchlog replay", "cleanup=true"],
            [
                "INFO batchlog replay completed",
                "batches=1 all_replayed=true",
            ],
        ],
    );
}

#[test]
fn a_group0_operation_ends_with_its_timeout_or_the_shutdown_whichever_is_first() {
    run(1, async {
        let (network, mut members) = cluster_of(3, 1, &[]).await;
        isolate(&network, 3);
        let member = members.remove(2);
        let group0 = member.node.shared.group0.clone();
        let error = group0.read_barrier(HEAL_TIMEOUT).await.unwrap_err();
        assert!(matches!(error, Group0Error::Timeout { .. }), "{error}");

        let stop = async {
            sleep(Duration::from_secs(1)).await;
            member.node.stop().await;
        };
        let (started, queued, ()) = tokio::join!(biased; group0.read_barrier(HEAL_TIMEOUT), group0.read_barrier(HEAL_TIMEOUT), stop);
        assert!(
            matches!(
                started,
                Err(Group0Error::OutcomeUnknown(StopCause::Shutdown))
            ),
            "{started:?}"
        );
        assert!(matches!(queued, Err(Group0Error::Stopping)), "{queued:?}");
    });
}
