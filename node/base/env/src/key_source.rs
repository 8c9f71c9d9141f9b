//! Loads master keys from a file, or from the output of a command, which can ask any key service.
//!
//! Neither the output of a command nor its text, which may hold a token, appears in an error or in `Debug`.

use std::fmt;
use std::io::{self, Read as _};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{ChildStdout, Command, ExitStatus, Stdio};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use encryption::{KeyTextError, MasterKeys, Zeroizing};
use rustix::io::{ioctl_fionbio, retry_on_intr};
use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process_group, waitid};

use crate::env::Env;
use crate::files::{Access, FileError, Files, read_all};
use crate::spawn::{OffloadError, offload};

const COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// The pipe is emptied so often while the command runs.
const READ_PERIOD: Duration = Duration::from_millis(10);

/// Where master keys come from.
#[derive(Clone, PartialEq, Eq)]
pub enum KeySource {
    /// A file with a key on each line.
    File(PathBuf),
    /// A command of `/bin/sh` that prints such a file within 30 s.
    Command(String),
}

/// Why there are no master keys.
#[derive(Debug, thiserror::Error)]
pub enum KeySourceError {
    /// The key file cannot be read.
    #[error(transparent)]
    File(#[from] FileError),
    /// The text is not a list of keys.
    #[error("{origin} is not a list of master keys: {cause}")]
    Text {
        /// The file, or the output of the command, in words.
        origin: String,
        /// What is wrong with it.
        cause: KeyTextError,
    },
    /// The operating system refused the process, its pipe or its thread.
    #[error("cannot run the key command: {0}")]
    Run(#[from] io::Error),
    /// The command failed.
    #[error(
        "the key command failed ({0}); its output is never shown, so run it yourself as the same user to see why"
    )]
    Failed(ExitStatus),
    /// The command was killed.
    #[error("the key command did not finish within {} s; check that it reaches its key service and asks no question", .0.as_secs())]
    TimedOut(Duration),
    /// The node is busy or stopping.
    #[error(transparent)]
    Offload(#[from] OffloadError),
}

impl KeySource {
    /// The source that a pair of options names. The caller refuses a pair of which both are set.
    #[must_use]
    pub fn of(file: Option<PathBuf>, command: Option<String>) -> Option<Self> {
        file.map(Self::File).or(command.map(Self::Command))
    }

    /// Reads the keys anew. It blocks, so a node calls [`Self::fetch`], and a client command passes [`crate::RealFiles`].
    ///
    /// # Errors
    /// [`KeySourceError`].
    pub fn read_keys(&self, files: &dyn Files) -> Result<MasterKeys, KeySourceError> {
        let (text, origin) = match self {
            Self::File(path) => {
                let file = files.open(path, Access::Read)?;
                let text = read_all(&*file, MasterKeys::TEXT_MAX as u64)?;
                (Zeroizing::new(text), path.display().to_string())
            }
            Self::Command(command) => (
                run(command, COMMAND_TIMEOUT)?,
                "the output of the key command".to_owned(),
            ),
        };
        MasterKeys::parse(&text).map_err(|cause| KeySourceError::Text { origin, cause })
    }

    /// As [`Self::read_keys`], on the offload pool.
    ///
    /// # Errors
    /// [`KeySourceError`].
    ///
    /// # Cancel safety
    /// Safe; a command that is running ends by itself or at its timeout.
    pub async fn fetch(&self, env: &Env) -> Result<MasterKeys, KeySourceError> {
        let (source, files) = (self.clone(), Arc::clone(&env.files));
        let job = move || source.read_keys(&*files);
        offload(&env.spawn, "load the master keys", job).await?
    }
}

impl fmt::Debug for KeySource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
            Self::Command(_) => f.write_str("Command"),
        }
    }
}

/// The output of a command. It has more than [`MasterKeys::TEXT_MAX`] bytes if it was cut short.
fn run(command: &str, timeout: Duration) -> Result<Zeroizing<Vec<u8>>, KeySourceError> {
    // With a process group of its own, a whole pipeline can be killed.
    let mut child = Command::new("/bin/sh")
        .args(["-c", command])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .process_group(0)
        .spawn()?;
    let pid = Pid::from_child(&child);
    let stdout = child.stdout.take().expect("the output is piped");
    let output = read_until_exit(stdout, pid, timeout);
    let has_ended = matches!(&output, Ok(text) if text.len() <= MasterKeys::TEXT_MAX);
    if !has_ended {
        // The child is not reaped yet, so its ID is still its own. The call fails if the group has ended meanwhile.
        let _ = kill_process_group(pid, Signal::KILL);
    }
    let status = child.wait()?;
    if has_ended && !status.success() {
        return Err(KeySourceError::Failed(status));
    }
    output
}

/// It does not wait for the end of the output, which an agent that the command has started may keep open.
/// It leaves the child for the caller to reap.
fn read_until_exit(
    mut stdout: ChildStdout,
    pid: Pid,
    timeout: Duration,
) -> Result<Zeroizing<Vec<u8>>, KeySourceError> {
    ioctl_fionbio(&stdout, true).map_err(io::Error::from)?;
    let (sender, exit) = mpsc::sync_channel(1);
    let options = WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
    let wait = move || retry_on_intr(|| waitid(WaitId::Pid(pid), options)).map(drop);
    std::thread::Builder::new()
        .name("key command".to_owned())
        .spawn(move || sender.send(wait()).is_ok())?;

    let limit = MasterKeys::TEXT_MAX + 1;
    // The buffer never grows, so it leaves no key behind in freed memory.
    let mut text = Zeroizing::new(Vec::with_capacity(2 * limit));
    for _ in 0..timeout.as_millis() / READ_PERIOD.as_millis() {
        let exited = exit.recv_timeout(READ_PERIOD).ok().transpose();
        let has_exited = exited.map_err(io::Error::from)?.is_some();
        let room = (limit - text.len()) as u64;
        match stdout.by_ref().take(room).read_to_end(&mut text) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error.into()),
            _ if has_exited || text.len() == limit => return Ok(text),
            _ => {}
        }
    }
    Err(KeySourceError::TimedOut(timeout))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::files::RealFiles;

    const KEY: &str = "000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f";

    fn read(command: &str) -> Result<MasterKeys, KeySourceError> {
        KeySource::Command(command.to_owned()).read_keys(&RealFiles)
    }

    #[test]
    fn a_command_prints_the_keys() {
        let keys = read(&format!("echo noise >&2; echo {KEY} | cat")).unwrap();
        assert_eq!(keys.ids(), MasterKeys::parse(KEY.as_bytes()).unwrap().ids());
    }

    #[test]
    fn a_command_may_leave_an_agent_that_holds_its_output() {
        // The agent ends when the pipe is closed.
        let agent = "while sleep 1 && echo; do :; done &";
        let keys = read(&format!("{agent} echo {KEY}")).unwrap();
        assert_eq!(keys.ids().len(), 1);
    }

    #[test]
    fn an_error_shows_neither_the_command_nor_its_output() {
        for (command, expected) in [
            ("echo secret; echo secret >&2; exit 3", "exit status: 3"),
            ("echo secret", "line 1 is not a key"),
            ("true secret", "it has no key"),
            ("yes secret", "longer than 65536 bytes"),
        ] {
            let error = read(command).unwrap_err();
            let source = KeySource::Command(command.to_owned());
            let text = format!("{error} {error:?} {source:?}");
            assert!(
                text.contains(expected) && !text.contains("secret"),
                "{text}"
            );
        }
    }

    #[test]
    fn a_command_that_hangs_is_killed() {
        for command in ["sleep 600 | cat", "exec >&-; sleep 600"] {
            let result = run(command, Duration::from_millis(10));
            assert!(matches!(result, Err(KeySourceError::TimedOut(_))));
        }
    }
}
