//! Starts the tasks of the services.
//!
//! Each crate that awaits an `async fn` compiles it again. So a service returns a boxed future from
//! a function that is neither generic nor `async`, and its code is generated once, in its own crate.

use std::rc::Rc;
use std::sync::Arc;

use futures_util::future::LocalBoxFuture;
use node_coordinator::Coordinator;
use node_env::TaskGroup;

use crate::error::{BootContext as _, BootError};

/// Starts a task that ends when its group is closed.
pub(crate) fn spawn_until_stopped(
    tasks: &TaskGroup,
    name: &'static str,
    work: LocalBoxFuture<'static, ()>,
) -> Result<(), BootError> {
    let stop = tasks.stop_token();
    tasks
        .spawn(name, async move {
            stop.run_until_cancelled_owned(work).await;
        })
        .context("start a task")
}

/// Lets `work` take its turns on the shard as a service level with all shares would.
pub(crate) fn scheduled(
    coordinator: &Coordinator,
    work: LocalBoxFuture<'static, ()>,
) -> LocalBoxFuture<'static, ()> {
    Box::pin(Rc::clone(coordinator.scheduler()).scope(Arc::default(), work))
}
