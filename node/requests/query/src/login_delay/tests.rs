//! These tests run on tokio's paused clock, so their times are exact.

use std::cell::Cell;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use tokio::time::{Instant, sleep};

use super::guesses::{ADDRESS_THRESHOLD, NAME_THRESHOLD, WINDOW};
use super::*;

const DELAY_MAX: Duration = Duration::from_secs(30);
const CHECK: Duration = Duration::from_millis(50);
const CLIENT: &str = "192.0.2.1";

#[derive(Default)]
struct Node {
    delay: LoginDelay,
    counters: AccessCounters,
    guesses: Cell<usize>,
}

impl Node {
    async fn begin(
        &self,
        client: &str,
        name: &str,
        secret: &str,
    ) -> Result<LoginAttempt, LoginDelayed> {
        let (client, secret) = (client.parse().unwrap(), secret.as_bytes());
        self.delay
            .begin(client, Some(name), secret, DELAY_MAX, &self.counters)
            .await
    }

    /// Every password that begins with `right` is right.
    async fn log_in(&self, name: &str, secret: &str) -> Result<(), LoginDelayed> {
        let attempt = self.begin(CLIENT, name, secret).await?;
        sleep(CHECK).await;
        if secret.starts_with("right") {
            attempt.forget();
        }
        Ok(())
    }

    fn new_guess(&self) -> String {
        self.guesses.replace(self.guesses.get() + 1).to_string()
    }

    /// Begins so many checks as early as it can, and hangs up on each.
    async fn fail(&self, client: &str, name: &str, times: usize) {
        for _ in 0..times {
            while self.begin(client, name, &self.new_guess()).await.is_err() {
                sleep(Duration::from_secs(1)).await;
            }
        }
    }

    fn is_delayed(&self, client: &str, name: &str) -> bool {
        let begun = self.begin(client, name, "right").now_or_never();
        begun
            .and_then(Result::ok)
            .map(LoginAttempt::forget)
            .is_none()
    }
}

#[tokio::test(start_paused = true)]
async fn the_delay_doubles_up_to_its_limit_and_expires() {
    let (node, mut tenths) = (Node::default(), Vec::new());
    for _ in 0..16 {
        let start = Instant::now();
        node.fail(CLIENT, "ann", 1).await;
        tenths.push(start.elapsed().as_millis() / 100);
    }
    assert_eq!(
        tenths,
        [0, 0, 0, 0, 0, 1, 2, 4, 8, 16, 32, 64, 128, 256, 300, 300]
    );
    let rejected = node.log_in("ann", "right").await;
    assert_eq!(rejected, Err(LoginDelayed::Failures { seconds: 30 }));
    sleep(WINDOW).await;
    node.fail(CLIENT, "ann", NAME_THRESHOLD - 1).await;
    assert!(!node.is_delayed(CLIENT, "ann"));
}

/// Returns how many new passwords the connections get checked in 100 s.
async fn checked(connections: usize, name: fn(&str) -> &str) -> usize {
    let (node, checked) = (Node::default(), Cell::new(0));
    let connection = async |_| {
        loop {
            let guess = node.new_guess();
            match node.log_in(name(&guess), &guess).await {
                Ok(()) => checked.set(checked.get() + 1),
                Err(_) => sleep(Duration::from_secs(1)).await,
            }
        }
    };
    let all = join_all((0..connections).map(connection));
    assert!(
        Deadline::after(Duration::from_secs(100))
            .run(all)
            .await
            .is_err()
    );
    checked.get()
}

#[tokio::test(start_paused = true)]
async fn parallel_connections_gain_nothing() {
    for connections in [1, 200] {
        assert_eq!(checked(connections, |_| "ann").await, NAME_THRESHOLD + 10);
        assert_eq!(
            checked(connections, |guess| guess).await,
            ADDRESS_THRESHOLD + 10
        );
    }
}

#[tokio::test(start_paused = true)]
async fn no_success_resets_the_count() {
    let node = Node::default();
    node.fail(CLIENT, "ann", 20).await;
    sleep(DELAY_MAX).await;
    node.log_in("bob", "right").await.unwrap();
    node.log_in("ann", "right").await.unwrap();
    node.fail(CLIENT, "ann", 1).await;
    let rejected = node.log_in("ann", "right").await;
    assert_eq!(rejected, Err(LoginDelayed::Failures { seconds: 30 }));
}

#[tokio::test(start_paused = true)]
async fn a_delay_applies_to_one_name_from_one_network() {
    for (client, same, other) in [
        (CLIENT, "::ffff:192.0.2.1", "::ffff:192.0.2.2"),
        ("2001:db8::1", "2001:db8::ffff:2", "2001:db8:0:1::1"),
    ] {
        let node = Node::default();
        node.fail(client, "ann", 200).await;
        assert!(node.is_delayed(same, "ann") && node.is_delayed(client, " ANN"));
        assert!(!node.is_delayed(other, "ann") && !node.is_delayed(client, "bob"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_pool_is_not_delayed_by_a_stale_password_or_by_earlier_failures() {
    let node = Node::default();
    for earlier in [0, 20] {
        node.fail(CLIENT, "app", earlier).await;
        sleep(DELAY_MAX).await;
        let delayed = node.counters.delayed_logins.get();
        let secrets = ["stale", "right"].repeat(500);
        let logins = join_all(secrets.iter().map(|secret| node.log_in("app", secret))).await;
        assert!(logins.iter().all(Result::is_ok));
        assert_eq!(node.counters.delayed_logins.get(), delayed);
    }
}

#[tokio::test(start_paused = true)]
async fn many_different_valid_tokens_all_log_in() {
    let node = Node::default();
    let tokens = Vec::from_iter((0..300).map(|number| format!("right {number}")));
    let logins = join_all(tokens.iter().map(|token| node.log_in("", token))).await;
    assert!(logins.iter().all(Result::is_ok));
}

#[tokio::test(start_paused = true)]
async fn waits_are_bounded_and_the_right_password_does_not_overtake() {
    let node = Node::default();
    node.fail(CLIENT, "ann", 20).await;
    sleep(DELAY_MAX).await;
    let _hanging = node.begin(CLIENT, "ann", "right").await.unwrap();
    let start = Instant::now();
    let guesses = Vec::from_iter((0..WAITING_MAX).map(|_| node.new_guess()));
    let mut waiting = Vec::from_iter(
        guesses
            .iter()
            .map(|guess| node.log_in("ann", guess).boxed_local()),
    );
    for login in &mut waiting {
        assert!(login.now_or_never().is_none());
    }
    let overloaded = Err(LoginDelayed::Overloaded);
    assert_eq!(node.log_in("ann", "right").now_or_never(), Some(overloaded));
    assert_eq!(join_all(waiting).await, [overloaded; WAITING_MAX]);
    assert_eq!(start.elapsed().as_secs(), WAIT_MAX.as_secs());
}

#[tokio::test(start_paused = true)]
async fn the_table_is_bounded_and_successes_evict_no_failure() {
    let node = Node::default();
    node.fail(CLIENT, "ann", 20).await;
    let clients = (0..2 * SOURCES_MAX).map(|number| format!("2001:db8:{number:x}::1"));
    for client in clients.clone() {
        node.begin(&client, "ann", "right").await.unwrap().forget();
    }
    assert!(node.is_delayed(CLIENT, "ann"));
    for client in clients {
        node.fail(&client, "ann", 1).await;
        assert!(node.delay.sources.lock().len() <= SOURCES_MAX);
    }
}
