//! A client command of `messina` that runs while a test goes on.

use std::process::{Child, Command};
use std::time::Duration;

use tempfile::NamedTempFile;
use tokio::time::{sleep, timeout};

use crate::HANG_TIMEOUT;

/// Dropping it kills the process, as `kill -9` does.
pub struct RunningTool {
    process: Child,
    /// Standard output and error.
    output: NamedTempFile,
}

impl RunningTool {
    pub(crate) fn spawn(mut command: Command) -> std::io::Result<Self> {
        let output = NamedTempFile::new()?;
        let file = output.as_file();
        command.stdout(file.try_clone()?).stderr(file.try_clone()?);
        let process = command.spawn()?;
        Ok(Self { process, output })
    }

    /// Waits until it has written a text.
    ///
    /// # Panics
    /// It does not within [`HANG_TIMEOUT`].
    ///
    /// # Cancel safety
    /// Yes.
    pub async fn until_it_says(&mut self, text: &str) {
        let said = || std::fs::read_to_string(self.output.path()).unwrap_or_default();
        let looking = async {
            while !said().contains(text) {
                sleep(Duration::from_millis(20)).await;
            }
        };
        let found = timeout(HANG_TIMEOUT, looking).await;
        assert!(found.is_ok(), "no `{text}` in: {}", said());
    }
}

impl Drop for RunningTool {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}
