//! Pauses of a simulated node: its tasks or its disk get no turn while time goes on.

use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::task::ready;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Sleep, sleep_until};

use crate::deadline::Deadline;

tokio::task_local! {
    static CURRENT: Pause;
}

/// Holds up whatever it governs; a clone is the same.
#[derive(Clone, Debug, Default)]
pub struct Pause {
    until: Arc<Mutex<Option<Deadline>>>,
}

impl Pause {
    /// From now on, for so long.
    pub fn hold(&self, time: Duration) {
        *self.until.lock() = Some(Deadline::after(time));
    }

    /// Runs `work` whenever there is no pause. With the feature `simulation` the same goes for the tasks that it starts in a
    /// [`TaskGroup`](crate::TaskGroup), and for theirs.
    pub fn scope<F: Future>(self, work: F) -> impl Future<Output = F::Output> {
        let (mut work, mut timer) = (Box::pin(work), None::<Pin<Box<Sleep>>>);
        CURRENT.scope(
            self.clone(),
            poll_fn(move |context| {
                let until = *self.until.lock();
                if let Some(until) = until.filter(|until| !until.has_passed()) {
                    ready!(
                        timer
                            .insert(Box::pin(sleep_until(until.instant())))
                            .as_mut()
                            .poll(context)
                    );
                }
                work.as_mut().poll(context)
            }),
        )
    }

    /// That of the task that runs.
    #[cfg(feature = "simulation")]
    pub(crate) fn current() -> Self {
        CURRENT.try_with(Self::clone).unwrap_or_default()
    }
}
