//! A real node as a process of its own, for tests and benchmarks: start, kill, start again, look at its log.
//!
//! ```text
//!  Node::start(program, shards) ─► process on 127.0.0.1 and free ports, in a folder of its own
//!    .connect()   .kill()  .terminate()  .start_again(shards)
//!  drop ─► kill -9, and the log is shown if the test is failing
//! ```
//!
//! Nothing here depends on the time that a node needs: it is asked until it answers, and a process that ends early is noticed.
//!
//! Cost: a process; ready within the time the node needs to start.

use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use crate::HANG_TIMEOUT;
use crate::client::{Connection, SUPERUSER};

/// Between two questions.
const PAUSE: Duration = Duration::from_millis(5);

/// Ports for nodes.
///
/// They are below those that systems take for outgoing connections: a client that asks such a port again and again until somebody listens would one day be connected with itself.
/// They are also below those of the Python tests, which run at the same time and know nothing of our reservations.
const PORTS: Range<u16> = 11_000..19_000;

/// A node gets so many consecutive ports.
const PORTS_OF_NODE: u16 = 5;

/// Variables that are meant for the tests; the node would warn of options that it does not know.
const OUR_ENVIRONMENT: [&str; 7] = [
    "MESSINA_UPGRADE_FROM",
    "MESSINA_ORACLE_AGAINST",
    "MESSINA_ORACLE_SEEDS",
    "MESSINA_CRASH_ROUNDS",
    "MESSINA_CRASH_SEED",
    "MESSINA_GOLDEN_AGAINST",
    "MESSINA_DIALOGUE_AGAINST",
];

/// How often another port is tried when another process took the free one.
const STARTS_MAX: usize = 4;

const LOG: &str = "node.log";

/// Bytes of the log that a failing test shows.
const SHOWN_LOG: usize = 16 << 10;

/// A node: its folder, its ports, and its process while it runs.
#[derive(Debug)]
pub struct Node {
    program: PathBuf,
    folder: TempDir,
    arguments: Vec<String>,
    environment: Vec<(String, String)>,
    ip: Ipv4Addr,
    ports: Ports,
    process: Option<Child>,
    /// Where standard error goes.
    log: PathBuf,
}

#[derive(Debug, Clone)]
struct Ports {
    cql: u16,
    shard_aware: u16,
    api: u16,
    prometheus: u16,
    storage: u16,
    /// Holds the first port for UDP, which no node uses. Without it, another test could take the ports while this
    /// node is down, and its node would answer in place of ours.
    _reservation: Arc<UdpSocket>,
}

impl Ports {
    /// Ports that nobody listens on now, and that no other test has reserved.
    fn free() -> Self {
        let firsts = PORTS.step_by(PORTS_OF_NODE.into());
        let count = firsts.len();
        let random = RandomState::new().hash_one(std::process::id());
        let start = usize::try_from(random).unwrap_or(0) % count;
        let mut candidates = firsts.cycle().skip(start).take(count);
        candidates
            .find_map(Self::reserve)
            .unwrap_or_else(|| panic!("no free port in {PORTS:?}"))
    }

    fn reserve(first: u16) -> Option<Self> {
        let reservation = UdpSocket::bind((Ipv4Addr::LOCALHOST, first)).ok()?;
        (first..first + PORTS_OF_NODE)
            .all(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok())
            .then(|| Self {
                cql: first,
                shard_aware: first + 1,
                api: first + 2,
                prometheus: first + 3,
                storage: first + 4,
                _reservation: Arc::new(reservation),
            })
    }
}

/// How an attempt to start ended.
enum Started {
    Ready,
    PortTaken,
}

impl Node {
    /// Starts a node on an empty folder and waits until it answers.
    ///
    /// `arguments` are added to those for folder, ports and shards, and replace the ones that they repeat.
    ///
    /// # Panics
    /// The node does not start; its log is in the message.
    ///
    /// # Cancel safety
    /// Cancelling kills the process.
    pub async fn start(program: impl AsRef<Path>, shards: u32, arguments: &[&str]) -> Self {
        Self::start_logging_to(LOG, program, shards, arguments).await
    }

    /// As [`Node::start`], with another file for the log; a relative path is one in the node's folder.
    ///
    /// # Panics
    /// As [`Node::start`].
    ///
    /// # Cancel safety
    /// As [`Node::start`].
    pub async fn start_logging_to(
        log: impl AsRef<Path>,
        program: impl AsRef<Path>,
        shards: u32,
        arguments: &[&str],
    ) -> Self {
        let mut node = Self::new(program, arguments);
        node.log = node.folder.path().join(log);
        node.start_again(shards).await;
        node
    }

    /// As [`Node::start`], on a folder that `prepare` has filled.
    ///
    /// # Panics
    /// As [`Node::start`].
    ///
    /// # Cancel safety
    /// As [`Node::start`].
    pub async fn start_on(
        prepare: impl FnOnce(&Path),
        program: impl AsRef<Path>,
        shards: u32,
    ) -> Self {
        let mut node = Self::new(program, &[]);
        prepare(&node.workdir());
        node.start_again(shards).await;
        node
    }

    /// Starts the nodes of a cluster, each with so many shards, on loopback addresses that no other test has.
    ///
    /// # Panics
    /// As [`Node::start`].
    ///
    /// # Cancel safety
    /// As [`Node::start`].
    pub async fn start_cluster(
        program: impl AsRef<Path>,
        shards: &[u32],
        arguments: &[&str],
    ) -> Vec<Self> {
        Self::start_cluster_on(|_, _| {}, program, shards, arguments).await
    }

    /// As [`Node::start_cluster`], on folders that `prepare` has filled; it gets the number of each node, from 1.
    ///
    /// # Panics
    /// As [`Node::start`].
    ///
    /// # Cancel safety
    /// As [`Node::start`].
    pub async fn start_cluster_on(
        prepare: impl Fn(u8, &Path),
        program: impl AsRef<Path>,
        shards: &[u32],
        arguments: &[&str],
    ) -> Vec<Self> {
        let mut nodes: Vec<Self> = Vec::new();
        for (number, shards) in (1..).zip(shards) {
            let mut node = match nodes.first() {
                Some(seed) => seed.new_peer(number, arguments),
                None => Self::new_seed(program.as_ref(), arguments),
            };
            prepare(number, &node.workdir());
            node.start_again(*shards).await;
            nodes.push(node);
        }
        nodes
    }

    /// The first node of a cluster, not started yet, on a loopback address that no other cluster has.
    #[must_use]
    pub fn new_seed(program: &Path, arguments: &[&str]) -> Self {
        let [a, b, ..] = RandomState::new()
            .hash_one(std::process::id())
            .to_le_bytes();
        let ip = Ipv4Addr::new(127, a | 1, b, 1);
        Self::member(program, arguments, Ports::free(), ip, ip)
    }

    /// A node for this one's cluster that is not started yet. This one is its seed, and `number` the last byte of its address.
    #[must_use]
    pub fn new_peer(&self, number: u8, arguments: &[&str]) -> Self {
        let [a, b, c, _] = self.ip.octets();
        let ip = Ipv4Addr::new(a, b, c, number);
        Self::member(&self.program, arguments, self.ports.clone(), ip, self.ip)
    }

    fn member(
        program: &Path,
        arguments: &[&str],
        ports: Ports,
        ip: Ipv4Addr,
        seed: Ipv4Addr,
    ) -> Self {
        let mut node = Self::new(program, arguments);
        (node.ip, node.ports) = (ip, ports);
        for (flag, ip) in [
            ("--listen-address", ip),
            ("--rpc-address", ip),
            ("--seeds", seed),
        ] {
            node.arguments.extend([flag.to_owned(), ip.to_string()]);
        }
        node
    }

    /// A single node that is not started yet.
    ///
    /// # Panics
    /// Its folder cannot be created.
    #[must_use]
    pub fn new(program: impl AsRef<Path>, arguments: &[&str]) -> Self {
        let folder = tempfile::Builder::new()
            .prefix("messina-test-")
            .tempdir()
            .unwrap_or_else(|error| panic!("no folder for a node: {error}"));
        Self {
            program: program.as_ref().to_owned(),
            log: folder.path().join(LOG),
            folder,
            arguments: arguments.iter().map(|each| (*each).to_owned()).collect(),
            environment: Vec::new(),
            ip: Ipv4Addr::LOCALHOST,
            ports: Ports::free(),
            process: None,
        }
    }

    /// Starts the node on its folder, with any number of shards, and waits until it answers.
    ///
    /// # Panics
    /// It runs already, or does not start.
    ///
    /// # Cancel safety
    /// Cancelling leaves the process running until the node is dropped.
    pub async fn start_again(&mut self, shards: u32) {
        for _ in 0..STARTS_MAX {
            self.spawn(Some(shards));
            match self.ready().await {
                Started::Ready => return,
                Started::PortTaken => self.ports = Ports::free(),
            }
        }
        panic!("no free port in {STARTS_MAX} attempts\n{}", self.log_tail());
    }

    /// Runs another program from the next start on.
    pub fn set_program(&mut self, program: impl AsRef<Path>) {
        program.as_ref().clone_into(&mut self.program);
    }

    /// Sets an environment variable from the next start on.
    pub fn set_variable(&mut self, name: &str, value: &str) {
        self.environment.push((name.to_owned(), value.to_owned()));
    }

    /// Leaves out a variable of [`Node::set_variable`] from the next start on.
    pub fn forget_variable(&mut self, name: &str) {
        self.environment.retain(|(other, _)| other != name);
    }

    /// Leaves an option out from the next start on.
    pub fn forget_option(&mut self, flag: &str) {
        if let Some(place) = self.arguments.iter().position(|word| word == flag) {
            self.arguments.drain(place..place + 2);
        }
    }

    /// Starts the node with further arguments, and does not wait for it.
    ///
    /// # Panics
    /// It runs already.
    pub fn begin_start(&mut self, shards: u32, more: &[&str]) {
        self.arguments
            .extend(more.iter().map(|each| (*each).to_owned()));
        self.spawn(Some(shards));
    }

    /// Starts the node and kills it while it is starting.
    ///
    /// # Panics
    /// It runs already, or ends by itself.
    ///
    /// # Cancel safety
    /// Cancelling leaves the process running until the node is dropped.
    pub async fn start_and_kill(&mut self, shards: u32, after: Duration) {
        self.spawn(Some(shards));
        sleep(after).await;
        self.kill();
    }

    /// Starts the node and waits until it has ended by itself.
    ///
    /// # Panics
    /// It runs already, or does not end in time.
    ///
    /// # Cancel safety
    /// Cancelling leaves the process running until the node is dropped.
    pub async fn start_until_exit(&mut self, shards: u32) -> ExitStatus {
        self.spawn(Some(shards));
        self.exit().await
    }

    /// Where drivers connect.
    #[must_use]
    pub fn address(&self) -> SocketAddr {
        (self.ip, self.ports.cql).into()
    }

    /// The port of the metrics.
    #[must_use]
    pub fn metrics_port(&self) -> u16 {
        self.ports.prometheus
    }

    /// The folder that the node keeps its data in.
    #[must_use]
    pub fn workdir(&self) -> PathBuf {
        self.folder.path().join("data")
    }

    /// Opens a connection, as the superuser if there are logins.
    ///
    /// # Panics
    /// The node does not answer.
    ///
    /// # Cancel safety
    /// Cancelling closes the connection.
    pub async fn connect(&self) -> Connection {
        async {
            Connection::open(self.address())
                .await?
                .log_in(SUPERUSER, SUPERUSER)
                .await
        }
        .await
        .unwrap_or_else(|error| panic!("cannot connect: {error}\n{}", self.log_tail()))
    }

    /// `kill -9`; returns once the process is gone.
    ///
    /// # Panics
    /// The process has ended before.
    pub fn kill(&mut self) {
        let Some(mut process) = self.process.take() else {
            panic!("there is no process to kill");
        };
        if let Ok(Some(status)) = process.try_wait() {
            panic!("the node ended by itself: {status}\n{}", self.log_tail());
        }
        process
            .kill()
            .and_then(|()| process.wait())
            .unwrap_or_else(|error| panic!("kill: {error}"));
    }

    /// SIGTERM, and waits until the process has ended by itself.
    ///
    /// # Panics
    /// It does not end in time.
    ///
    /// # Cancel safety
    /// Cancelling leaves the process to the destructor.
    pub async fn terminate(&mut self) -> ExitStatus {
        self.signal(Signal::TERM);
        self.exit().await
    }

    /// The ID of the process.
    ///
    /// # Panics
    /// It does not run.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.process.as_ref().expect("the node runs").id()
    }

    /// Sends a signal to the process.
    ///
    /// # Panics
    /// It does not run.
    pub fn signal(&self, signal: Signal) {
        let pid = i32::try_from(self.pid()).ok().and_then(Pid::from_raw);
        if let Some(pid) = pid {
            kill_process(pid, signal).unwrap_or_else(|error| panic!("{signal:?}: {error}"));
        }
    }

    /// Waits until the process has ended by itself.
    ///
    /// # Panics
    /// It does not end in time.
    ///
    /// # Cancel safety
    /// Cancelling leaves the process to the destructor.
    pub async fn exit(&mut self) -> ExitStatus {
        timeout(HANG_TIMEOUT, self.ended())
            .await
            .unwrap_or_else(|_| panic!("it does not end\n{}", self.log_tail()))
    }

    /// The status of the process if it has ended by itself.
    ///
    /// # Panics
    /// It was not started.
    pub fn try_exit(&mut self) -> Option<ExitStatus> {
        let process = self.process.as_mut().expect("the node was started");
        let status = process
            .try_wait()
            .unwrap_or_else(|error| panic!("waiting for the node: {error}"))?;
        self.process = None;
        Some(status)
    }

    /// Waits until the REST interface answers a question in this way.
    ///
    /// # Panics
    /// It does not in time.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn until_api_says(&self, path: &str, expected: &str) {
        let says = async {
            while !matches!(self.api("GET", path).await, Ok((200, response)) if response == expected)
            {
                sleep(PAUSE).await;
            }
        };
        timeout(HANG_TIMEOUT, says)
            .await
            .unwrap_or_else(|_| panic!("{path} never says {expected}\n{}", self.log_tail()));
    }

    /// Asks the REST interface, with the node's token if it has one; gives the status and the body.
    ///
    /// # Errors
    /// The interface does not answer.
    ///
    /// # Cancel safety
    /// Cancelling closes the connection; the request may have had its effect.
    pub async fn api(&self, method: &str, path: &str) -> io::Result<(u16, String)> {
        let bearer = self.token().map(|token| format!("Bearer {token}"));
        self.api_as(bearer.as_deref(), method, path).await
    }

    /// As [`Node::api`], with this `Authorization` header or none.
    ///
    /// # Errors
    /// The interface does not answer.
    ///
    /// # Cancel safety
    /// As [`Node::api`].
    pub async fn api_as(
        &self,
        authorization: Option<&str>,
        method: &str,
        path: &str,
    ) -> io::Result<(u16, String)> {
        http((self.ip, self.ports.api), authorization, method, path).await
    }

    /// Runs `messina nodetool` against this node, and gives its standard output.
    ///
    /// # Errors
    /// It has failed; the text is its standard error.
    ///
    /// # Cancel safety
    /// Cancelling leaves the command running until it ends, at the latest with the node.
    pub async fn nodetool(&self, arguments: &[&str]) -> Result<String, String> {
        self.tool("nodetool", arguments, &[]).await
    }

    /// As [`Node::nodetool`], for any subcommand, with no environment variables but these.
    ///
    /// # Errors
    /// Its standard error, if it fails.
    pub async fn tool(
        &self,
        name: &str,
        arguments: &[&str],
        environment: &[(&str, &str)],
    ) -> Result<String, String> {
        let mut command = self.tool_command(name, arguments);
        command.envs(environment.iter().copied());
        #[expect(
            clippy::disallowed_methods,
            reason = "a test of real processes has no offload pool"
        )]
        let output = spawn_blocking(move || command.output()).await;
        let output = output.map_err(io::Error::other).flatten();
        let output = output.map_err(|error| error.to_string())?;
        if output.status.success() {
            Ok(String::from_utf8_lossy(&output.stdout).into_owned())
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into_owned())
        }
    }

    /// As [`Self::tool`], without waiting for it.
    ///
    /// # Panics
    /// It cannot be started.
    #[must_use]
    pub fn spawn_tool(&self, name: &str, arguments: &[&str]) -> crate::tool::RunningTool {
        crate::tool::RunningTool::spawn(self.tool_command(name, arguments))
            .unwrap_or_else(|error| panic!("cannot start {name}: {error}"))
    }

    /// The command line of [`Node::tool`], for a test that needs both of its outputs.
    #[must_use]
    pub fn tool_command(&self, name: &str, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command
            .env_clear()
            .args([name, "--host", &self.ip.to_string()])
            .args(["--port", &self.ports.api.to_string()])
            .args(arguments);
        command
    }

    /// The token for REST, which a node with an authenticator has.
    #[must_use]
    pub fn token(&self) -> Option<String> {
        let file = std::fs::read_to_string(self.workdir().join("data/rest.token"));
        Some(file.ok()?.trim().to_owned())
    }

    /// The metrics in Prometheus' text format.
    ///
    /// # Errors
    /// The interface does not answer.
    ///
    /// # Cancel safety
    /// Yes.
    pub async fn metrics(&self) -> io::Result<String> {
        Ok(
            http((self.ip, self.ports.prometheus), None, "GET", "/metrics")
                .await?
                .1,
        )
    }

    /// What the node has logged, of all its starts; nothing if its log is a device, which may have no end.
    #[must_use]
    pub fn log(&self) -> String {
        let is_file = std::fs::metadata(&self.log).is_ok_and(|log| log.is_file());
        let bytes = if is_file {
            std::fs::read(&self.log).unwrap_or_default()
        } else {
            Vec::new()
        };
        String::from_utf8_lossy(&bytes).into_owned()
    }

    fn log_tail(&self) -> String {
        let log = self.log();
        let start = log.ceil_char_boundary(log.len().saturating_sub(SHOWN_LOG));
        format!(
            "--- log of {} ---\n{}--- end of the log ---",
            self.program.display(),
            log.get(start..).unwrap_or_default()
        )
    }

    /// Starts the process, by default with the node's own number of shards, and does not wait for it.
    ///
    /// # Panics
    /// It runs already, or the program cannot be run.
    pub fn spawn(&mut self, shards: Option<u32>) {
        assert!(self.process.is_none(), "the node runs already");
        let log = File::options().create(true).append(true).open(&self.log);
        let log = log.unwrap_or_else(|error| panic!("no log file: {error}"));
        let mut command = Command::new(&self.program);
        for ours in OUR_ENVIRONMENT {
            command.env_remove(ours);
        }
        let defaults = [
            ("--workdir", self.workdir().display().to_string()),
            ("--native-transport-port", self.ports.cql.to_string()),
            (
                "--native-shard-aware-transport-port",
                self.ports.shard_aware.to_string(),
            ),
            ("--api-port", self.ports.api.to_string()),
            ("--prometheus-port", self.ports.prometheus.to_string()),
            ("--storage-port", self.ports.storage.to_string()),
        ];
        let smp = shards.map(|shards| ("--smp", shards.to_string()));
        for (flag, value) in defaults.into_iter().chain(smp) {
            // The node rejects a flag that is given twice.
            if !self.arguments.iter().any(|word| word == flag) {
                command.args([flag, &value]);
            }
        }
        let process = command
            .envs(self.environment.iter().cloned())
            .args(&self.arguments)
            .current_dir(self.folder.path())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .unwrap_or_else(|error| panic!("{}: {error}", self.program.display()));
        self.process = Some(process);
    }

    /// Waits until the node answers a query.
    async fn ready(&mut self) -> Started {
        let address = self.address();
        let log_before = self.log().len();
        let responses = async {
            loop {
                if let Ok(mut connection) = Connection::open(address).await
                    && (connection.needs_login
                        || connection
                            .query("SELECT key FROM system.local")
                            .await
                            .is_ok())
                {
                    return;
                }
                sleep(PAUSE).await;
            }
        };
        let ended = tokio::select! {
            () = responses => return Started::Ready,
            status = self.ended() => Some(status),
            () = sleep(HANG_TIMEOUT) => None,
        };
        let log = self.log();
        let new = log.get(log_before..).unwrap_or_default().to_lowercase();
        match ended {
            Some(_) if new.contains("in use") => Started::PortTaken,
            Some(status) => panic!("the node did not start: {status}\n{}", self.log_tail()),
            None => panic!("the node does not answer\n{}", self.log_tail()),
        }
    }

    async fn ended(&mut self) -> ExitStatus {
        loop {
            match self.try_exit() {
                Some(status) => return status,
                None => sleep(PAUSE).await,
            }
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            // The process may have ended by itself; there is nobody to tell in a destructor.
            drop(process.kill());
            drop(process.wait());
        }
        if std::thread::panicking() {
            eprintln!("{}", self.log_tail());
        }
    }
}

/// One request of HTTP/1.1 on a connection of its own.
async fn http(
    address: (Ipv4Addr, u16),
    authorization: Option<&str>,
    method: &str,
    path: &str,
) -> io::Result<(u16, String)> {
    let mut stream = TcpStream::connect(address).await?;
    let authorization =
        authorization.map_or_else(String::new, |value| format!("Authorization: {value}\r\n"));
    let request = format!(
        "{method} {path} HTTP/1.1\r\nHost: 127.0.0.1\r\n{authorization}Connection: close\r\nContent-Length: 0\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await?;
    let status = response
        .split_whitespace()
        .nth(1)
        .and_then(|status| status.parse().ok())
        .ok_or_else(|| io::Error::other(format!("this is no HTTP: {response}")))?;
    let body = response.split_once("\r\n\r\n").map_or("", |(_, body)| body);
    Ok((status, body.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::Ports;

    #[test]
    fn ports_stay_reserved_while_nobody_listens_on_them() {
        let ports = Ports::free();
        assert!(Ports::reserve(ports.cql).is_none());
    }
}
