//! Runs `messina restore` through a simulated node, and repeats it after a crash.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use cql_types::ShardId;
use futures_util::future::LocalBoxFuture;
use node_backup::{Contact, restore_through};
use node_env::{Deadline, Rng as _, SeededRng};
use node_nodetool::Console;
use node_rpc::Peers;
use node_snapshot::{StepError, route};
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

use super::clients::until_all_serve;
use crate::world::{Host, TIMEOUT, World, random_duration};

/// A crash comes at one of so many first steps, which is about the length of a restore.
const STEPS_MAX: u64 = 50;

/// The command has shorter timeouts of its own.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(900);

/// The node that the command asks.
struct Router {
    host: Rc<Host>,
    steps_left: Cell<u64>,
    /// Notified by the step that leaves none.
    has_reached_step: Notify,
}

fn no_response() -> StepError {
    StepError::Transient("the node does not respond".to_owned())
}

impl Contact for Router {
    fn send_step(&self, request: Bytes) -> LocalBoxFuture<'_, Result<Bytes, StepError>> {
        if self.steps_left.get() == 1 {
            self.has_reached_step.notify_one();
        }
        self.steps_left.update(|left| left.saturating_sub(1));
        Box::pin(async move {
            let routing = self.host.call(TIMEOUT, async |node| {
                let peers = Peers::new(node.endpoint.clone(), ShardId(0));
                route(node.backups(), &peers, request).await
            });
            routing.await.ok_or_else(no_response)
        })
    }

    fn check_view<'a>(
        &'a self,
        keyspace: &'a str,
        view: &'a str,
    ) -> LocalBoxFuture<'a, Result<u64, StepError>> {
        Box::pin(async move {
            let checking = self.host.call(TIMEOUT, async |node| {
                messina::check_view(&node, keyspace, view, true).await
            });
            match checking.await.ok_or_else(no_response)? {
                Ok(result) => Ok(result.unrepaired()),
                Err(error) => Err(StepError::Transient(error.to_string())),
            }
        })
    }
}

fn log(text: &str) {
    tracing::info!("restore: {}", text.trim_end());
}

/// A node and the step of a crash; with 0 there is none.
async fn choose_router(world: &World, step: u64, rng: &mut SeededRng) -> Router {
    until_all_serve(world).await;
    Router {
        host: world.host(rng.index(world.hosts().len())),
        steps_left: Cell::new(step),
        has_reached_step: Notify::new(),
    }
}

async fn run_through(router: &Router, arguments: &[&str]) -> Result<String, String> {
    let console = Console {
        write: &log,
        is_terminal: false,
    };
    let running = timeout(COMMAND_TIMEOUT, restore_through(router, arguments, console));
    let result = running.await.expect("the restore does not end");
    tracing::info!(?arguments, ?result, "operator: restore");
    result
}

/// Runs the command once, without a fault.
pub(crate) async fn restore_calmly(
    world: &World,
    arguments: &[&str],
    rng: &mut SeededRng,
) -> Result<String, String> {
    run_through(&choose_router(world, 0, rng).await, arguments).await
}

/// In a quarter of the cases the command or a node crashes. The output is `None` if the command was killed after its last change.
pub(crate) async fn restore_under_faults(
    world: &World,
    arguments: &[&str],
    is_refusal: impl Fn(&str) -> bool,
    rng: &mut SeededRng,
) -> Result<Option<String>, String> {
    let step = u64::from(rng.one_in(4)) * rng.between(1, STEPS_MAX);
    let router = choose_router(world, step, rng).await;
    let victim = world.host(rng.index(world.hosts().len()));
    let (kills_node, delay) = (rng.one_in(2), random_duration(rng, 20));
    let has_crashed = Cell::new(false);
    let crashing = async {
        router.has_reached_step.notified().await;
        sleep(delay).await;
        has_crashed.set(true);
        if kills_node {
            world.count("nodes killed during a restore");
            victim.kill();
            std::future::pending::<()>().await;
        }
        world.count("killed restores");
    };
    let mut result = tokio::select! {
        biased;
        result = run_through(&router, arguments) => result,
        () = crashing => Err("the command was killed".to_owned()),
    };
    let deadline = Deadline::after(TIMEOUT);
    loop {
        match result {
            Ok(output) => return Ok(Some(output)),
            Err(why) if !has_crashed.get() || is_refusal(&why) => return Err(why),
            // The check of the rows shows whether the restore had really ended.
            Err(why) if why.contains("has rows or tombstones") => return Ok(None),
            Err(why) => assert!(!deadline.has_passed(), "a restore keeps failing: {why}"),
        }
        sleep(Duration::from_secs(1)).await;
        result = restore_calmly(world, arguments, rng).await;
    }
}
