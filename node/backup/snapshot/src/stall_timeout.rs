//! Bounds the waits of a step, so that a node that is stuck says what it waits for.

use std::pin::pin;
use std::time::Duration;

use node_env::Deadline;

use crate::error::StepError;

/// The seconds that one wait may last; `None` leaves it to the timeout of the step.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StallTimeout(pub(crate) Option<u32>);

impl StallTimeout {
    pub(crate) async fn wait<F: Future>(self, what: &str, work: F) -> Result<F::Output, StepError> {
        self.wait_unless(what, || false, work).await
    }

    /// The time does not count while the node `is_progressing` with something that `work` waits for.
    pub(crate) async fn wait_unless<F: Future>(
        self,
        what: &str,
        is_progressing: impl Fn() -> bool,
        work: F,
    ) -> Result<F::Output, StepError> {
        let Some(seconds) = self.0 else {
            return Ok(work.await);
        };
        let (mut work, mut waited) = (pin!(work), 0);
        loop {
            if let Ok(output) = Deadline::after(Duration::from_secs(1)).run(&mut work).await {
                return Ok(output);
            }
            waited = if is_progressing() { 0 } else { waited + 1 };
            if waited >= seconds.max(1) {
                return Err(StepError::stall(what, seconds));
            }
        }
    }
}
