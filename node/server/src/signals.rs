//! Signals: SIGTERM and SIGINT stop the node, SIGHUP makes it read its options again.
//!
//! They have a thread of their own, so that a node ends in time even if all its other threads wait for a disk.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use node_env::{Env, FailStop};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

/// How long a node may take to stop; below the half minute after which service managers kill.
const STOP_DEADLINE: Duration = Duration::from_secs(20);

/// Signals that follow the first within this time repeat it: `timeout` and shells signal a process, and then its group.
const REPEAT_WINDOW: Duration = Duration::from_secs(1);

/// The stop and reload signals that the process has received.
#[derive(Clone, Debug, Default)]
pub(crate) struct Signals {
    /// Cancelled by SIGTERM and SIGINT.
    pub(crate) stop: CancellationToken,
    /// Notified by SIGHUP, which also comes when the terminal closes.
    pub(crate) reload: Arc<Notify>,
}

/// Listens for signals as long as the process lives.
/// After the first that stops the node, another one after [`REPEAT_WINDOW`], or [`STOP_DEADLINE`], ends it as a crash would.
pub(crate) fn listen(env: &Env) -> Signals {
    let signals = Signals::default();
    let (signals_out, fail_stop) = (signals.clone(), env.fail_stop.clone());
    env.spawn.shard(
        "signals",
        Box::new(|| Box::pin(async move { handle(signals_out, fail_stop).await })),
    );
    signals
}

async fn handle(signals_out: Signals, fail_stop: FailStop) {
    let (Ok(mut terminate), Ok(mut interrupt), Ok(mut hangup)) = (
        signal(SignalKind::terminate()),
        signal(SignalKind::interrupt()),
        signal(SignalKind::hangup()),
    ) else {
        tracing::warn!("failed to install signal handlers; the node cannot shut down gracefully");
        return;
    };
    let reloading = async {
        while hangup.recv().await.is_some() {
            signals_out.reload.notify_one();
        }
    };
    let stopping = async {
        either(&mut terminate, &mut interrupt).await;
        tracing::info!("stopping");
        signals_out.stop.cancel();
        let signal = async || either(&mut terminate, &mut interrupt).await;
        enforce_stop_deadline(second_request(signal), &fail_stop).await;
    };
    tokio::join!(reloading, stopping);
}

/// Waits for a signal that is no repetition of the first.
async fn second_request(mut signal: impl AsyncFnMut()) {
    let mut window = pin!(tokio::time::sleep(REPEAT_WINDOW));
    loop {
        tokio::select! {
            // A repetition that has waited for this thread is one all the same.
            biased;
            () = signal() => {}
            () = &mut window => break,
        }
    }
    signal().await;
}

/// Ends a stopping node that has not ended by itself.
async fn enforce_stop_deadline(second_signal: impl Future<Output = ()>, fail_stop: &FailStop) {
    let reason = tokio::select! {
        biased;
        () = second_signal => "received a second stop signal",
        () = tokio::time::sleep(STOP_DEADLINE) => "shutdown timed out",
    };
    fail_stop.end(reason);
}

async fn either(one: &mut Signal, other: &mut Signal) {
    tokio::select! {
        _ = one.recv() => {}
        _ = other.recv() => {}
    }
}

#[cfg(test)]
mod tests {
    use node_env::simulation::run;

    use super::*;

    #[test]
    fn a_node_that_hangs_while_it_stops_is_ended() {
        run(async {
            let fail_stop = FailStop::default();
            let start = tokio::time::Instant::now();
            enforce_stop_deadline(std::future::pending(), &fail_stop).await;
            assert_eq!(start.elapsed().as_secs(), STOP_DEADLINE.as_secs());
            assert_eq!(fail_stop.reason(), Some("shutdown timed out"));
        });
    }

    #[test]
    fn a_signal_that_repeats_the_first_is_ignored() {
        run(async {
            let mut pauses = [0, 1, 900, 500, 7].into_iter();
            let mut next = tokio::time::Instant::now();
            let mut received = 0;
            let mut due = None;
            second_request(async || {
                let at = *due.get_or_insert_with(|| {
                    next += Duration::from_millis(pauses.next().unwrap());
                    next
                });
                tokio::time::sleep_until(at).await;
                (due, received) = (None, received + 1);
            })
            .await;
            assert_eq!(received, 4);
        });
    }
}
