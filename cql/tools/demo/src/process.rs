//! The process of a node, which never outlives the demo.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use crate::addresses::host;
use crate::directory::{Directory, State};

/// Set for a node whose standard input is a pipe from a demo. A node refuses unknown names that begin with `MESSINA_`.
const CHILD_VARIABLE: &str = "STARTED_BY_MESSINA_DEMO";

/// A node gets no other variables, since they could give it the options, credentials or service manager of a real one.
const INHERITED_VARIABLES: [&str; 2] = ["LD_LIBRARY_PATH", "RUST_BACKTRACE"];

const OPTIONS: [&str; 6] = [
    "--smp=1",
    "--memory=256MB",
    "--commitlog-segment-size-in-mb=8",
    // With one shard it has no use.
    "--native-shard-aware-transport-port=0",
    // A statement outlasts an election even on a busy laptop.
    "--read-request-timeout-in-ms=10000",
    "--write-request-timeout-in-ms=10000",
];

/// How much of the end of a log is searched for its last line.
const LOG_TAIL_BYTES: u64 = 4096;

/// In a node that a demo has started, ends the process as soon as the demo has ended. Elsewhere it does nothing.
pub fn end_with_demo() {
    if std::env::var_os(CHILD_VARIABLE).is_none() {
        return;
    }
    let thread = std::thread::Builder::new().name("demo".to_owned());
    let watching = thread.spawn(|| {
        // The system closes the other end of the pipe however the demo ends.
        let _closed = io::copy(&mut io::stdin(), &mut io::sink());
        std::process::exit(0);
    });
    if watching.is_err() {
        std::process::exit(1);
    }
}

/// Dropping it kills the node, which loses no acknowledged write.
pub(crate) struct Process(Child);

impl Process {
    pub(crate) fn start(
        program: &Path,
        directory: &Directory,
        state: &State,
        node: u8,
    ) -> io::Result<Self> {
        let log = File::options()
            .create(true)
            .append(true)
            .open(directory.log(node))?;
        let inherited = INHERITED_VARIABLES
            .into_iter()
            .filter_map(|name| Some((name, std::env::var_os(name)?)));
        // The first node founds the cluster, and a later one joins through any earlier one that is up.
        let seeds = Vec::from_iter((1..node.max(2)).map(|seed| host(seed).to_string()));
        Command::new(program)
            .args(OPTIONS)
            .args([
                format!("--cluster-name={}", state.cluster_name),
                format!("--seeds={}", seeds.join(",")),
                // The REST API and the metrics use the first of these addresses too.
                format!("--listen-address={}", host(node)),
                format!("--rpc-address={}", host(node)),
                format!("--native-transport-port={}", state.ports.cql()),
                format!("--api-port={}", state.ports.rest()),
                format!("--prometheus-port={}", state.ports.metrics()),
                format!("--storage-port={}", state.ports.storage()),
            ])
            .arg("--workdir")
            .arg(directory.workdir(node))
            .env_clear()
            .envs(inherited)
            .env(CHILD_VARIABLE, "1")
            // The terminal sends Ctrl-C to the demo's group, where it only cancels a statement.
            .process_group(0)
            .stdin(Stdio::piped())
            // A node prints nothing there, but so it holds the lock for as long as it lives.
            .stdout(directory.lock.try_clone()?)
            .stderr(log)
            .spawn()
            .map(Self)
    }

    pub(crate) fn id(&self) -> u32 {
        self.0.id()
    }

    pub(crate) fn is_running(&mut self) -> bool {
        matches!(self.0.try_wait(), Ok(None))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ended = self.0.kill();
        let _status = self.0.wait();
    }
}

/// A temporary log is gone by the time that the user reads an error, so the error quotes it.
pub(crate) fn last_line(log: &Path) -> io::Result<String> {
    let mut file = File::open(log)?;
    let start = file.metadata()?.len().saturating_sub(LOG_TAIL_BYTES);
    file.seek(SeekFrom::Start(start))?;
    let mut tail = Vec::new();
    file.take(LOG_TAIL_BYTES).read_to_end(&mut tail)?;
    let tail = String::from_utf8_lossy(&tail);
    let line = tail.trim_end().lines().next_back();
    Ok(line.unwrap_or_default().to_owned())
}
