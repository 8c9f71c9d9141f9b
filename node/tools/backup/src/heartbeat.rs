//! Lets one `backup` or `prune` at a time work on a location.
//!
//! It rewrites `pending/heartbeat` every second. Another command is refused if it sees the file change, and takes over if it does
//! not. That needs no clocks that agree, and no locks, which S3 and network file systems lack.

use std::hash::{BuildHasher as _, RandomState};
use std::pin::pin;
use std::time::Duration;

use node_env::Deadline;
use node_nodetool::remote::ProgressBar;
use node_repository::Fault;
use tokio::time::sleep;

use crate::repository::Repository;

const PATH: &str = "pending/heartbeat";

const BEAT_INTERVAL: Duration = Duration::from_secs(1);

/// A command whose file has not changed for so long is dead.
const SILENCE: Duration = Duration::from_secs(6);

/// Of two commands that begin together, the one that has written last goes on.
const LOOK_INTERVAL: Duration = Duration::from_millis(100);

/// What a command does if it cannot write its first heartbeat.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IfUnwritable {
    Fail,
    /// It is the way to free a full location, where no backup can begin either.
    GoOn,
}

struct Heartbeat<'h> {
    repository: &'h Repository,
    /// How the file of this command begins.
    owner: String,
}

impl Heartbeat<'_> {
    async fn write(&self, count: u64) -> Result<(), String> {
        self.repository
            .write(PATH, format!("{}{count}\n", self.owner).into())
            .await
    }

    /// A missing file counts too: the command that took over has ended.
    async fn is_taken_over(&self) -> Result<bool, String> {
        let content = self.repository.read(PATH).await?;
        Ok(content.is_none_or(|content| !content.starts_with(self.owner.as_bytes())))
    }

    fn refusal(&self) -> String {
        format!(
            "another backup or prune is running on {}; wait for its end, or use another location",
            self.repository.name
        )
    }

    async fn await_silence(&self, progress: &ProgressBar) -> Result<(), String> {
        let first = match self.repository.read(PATH).await {
            // A running command would have replaced it.
            Err(error) if matches!(error.fault, Fault::Archived | Fault::Damaged) => None,
            read => read?,
        };
        if let Some(first) = first {
            progress
                .note("checking whether the previous command on this location is still running");
            let silence = Deadline::after(SILENCE);
            while !silence.has_passed() {
                sleep(BEAT_INTERVAL / 2).await;
                match self.repository.read(PATH).await? {
                    Some(content) if content != first => return Err(self.refusal()),
                    Some(_) => {}
                    None => break,
                }
            }
        }
        Ok(())
    }

    /// Returns whether the location is still this command's. The work itself reports a storage that fails.
    async fn beat(&self, count: u64) -> bool {
        let is_taken_over = self.is_taken_over().await;
        if is_taken_over == Ok(false) {
            let _is_written = self.write(count).await;
        }
        is_taken_over != Ok(true)
    }
}

/// Does `work` unless another command is working on the location.
pub(crate) async fn alone(
    repository: &Repository,
    progress: &ProgressBar,
    if_unwritable: IfUnwritable,
    work: impl Future<Output = Result<String, String>>,
) -> Result<String, String> {
    let process = std::process::id();
    let heartbeat = Heartbeat {
        repository,
        owner: format!(
            "process {process} {:016x} ",
            RandomState::new().hash_one(process)
        ),
    };
    heartbeat.await_silence(progress).await?;
    match heartbeat.write(0).await {
        Err(why) if if_unwritable == IfUnwritable::GoOn => {
            progress.note(&format!(
                "warning: {why}; going on, so start no backup on this location meanwhile"
            ));
            return work.await;
        }
        written => written?,
    }
    sleep(LOOK_INTERVAL).await;
    if heartbeat.is_taken_over().await? {
        return Err(heartbeat.refusal());
    }
    let (mut work, mut count) = (pin!(work), 0);
    let result = loop {
        tokio::select! {
            result = &mut work => break result,
            () = sleep(BEAT_INTERVAL) => count += 1,
        }
        let mut beat = pin!(heartbeat.beat(count));
        tokio::select! {
            result = &mut work => {
                // A write that is cancelled may still bring the file back.
                beat.await;
                break result;
            }
            is_own = &mut beat => if !is_own {
                return Err(format!(
                    "another backup or prune has taken over {}, because this one had stalled", repository.name
                ));
            }
        }
    };
    if heartbeat.is_taken_over().await == Ok(false) {
        // If it stays, the next command only waits a moment.
        let _is_deleted = repository.delete(PATH).await;
    }
    result
}
