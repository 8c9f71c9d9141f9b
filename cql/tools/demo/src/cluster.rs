//! Starts, kills and adds the nodes, and waits until they see each other.

use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use cql_client::{Environment, Options, connect_with};
use tokio::time::{sleep, timeout};

use crate::addresses::{Claim, check_host, host};
use crate::directory::{Directory, Shop, State};
use crate::process::{Process, last_line};
use crate::settings::{NODES_DEFAULT, NODES_MAX, Settings};

const REPLICATION_FACTOR_MAX: u8 = 3;
const READY_TIMEOUT: Duration = Duration::from_secs(120);
const READY_PAUSE: Duration = Duration::from_millis(100);

/// The fields are dropped in their order: the nodes end before their directory and ports are given up.
pub(crate) struct Cluster {
    /// The nodes that were running when last asked, in the order of their numbers.
    processes: Vec<(u8, Process)>,
    pub(crate) directory: Directory,
    _claim: Claim,
    pub(crate) state: State,
    /// Asked for once, since the system names no path after a build has replaced the file.
    program: PathBuf,
    environment: &'static dyn Environment,
}

impl Cluster {
    /// Returns once all nodes serve, except for those of a resumed demo that have ended.
    pub(crate) async fn start(
        environment: &'static dyn Environment,
        settings: &Settings,
    ) -> Result<Self, String> {
        let program = std::env::current_exe()
            .map_err(|error| format!("cannot find this program's file: {error}"))?;
        let directory = match &settings.directory {
            Some(path) => Directory::kept(path).await?,
            None => Directory::temporary(&std::env::temp_dir())?,
        };
        let saved = directory.load()?;
        let is_new = saved.is_none();
        let (claim, state) = if let Some(state) = saved {
            check_resumable(&state, settings)?;
            (Claim::again(state.ports)?, state)
        } else {
            let claim = Claim::first_free()?;
            let nodes = settings.nodes.unwrap_or(NODES_DEFAULT);
            let (process, time) = (std::process::id(), environment.wall_micros());
            let state = State {
                cluster_name: format!("demo-{process}-{time:x}"),
                ports: claim.ports,
                nodes,
                replication_factor: nodes.min(REPLICATION_FACTOR_MAX),
                shop: if settings.is_empty {
                    Shop::Unwanted
                } else {
                    Shop::Wanted
                },
            };
            (claim, state)
        };
        (1..=state.nodes).try_for_each(check_host)?;
        directory.save(&state)?;
        let mut cluster = Self {
            processes: Vec::new(),
            directory,
            _claim: claim,
            state,
            program,
            environment,
        };
        for node in 1..=cluster.state.nodes {
            cluster.spawn(node)?;
        }
        // A node that was decommissioned, removed or damaged must not keep the user from the data on the others.
        let needed = Vec::from_iter((1..=cluster.state.nodes).filter(|_| is_new));
        cluster.until_ready(&needed).await?;
        Ok(cluster)
    }

    /// The number and the process ID of each node that is running.
    pub(crate) fn running(&mut self) -> Vec<(u8, u32)> {
        self.processes
            .retain_mut(|(_, process)| process.is_running());
        let processes = self.processes.iter();
        Vec::from_iter(processes.map(|(node, process)| (*node, process.id())))
    }

    /// The node that clients are sent to.
    pub(crate) fn first(&mut self) -> u8 {
        self.running().first().map_or(1, |(node, _)| *node)
    }

    /// For each node that is down, what its log says last.
    pub(crate) fn ended(&mut self) -> Vec<String> {
        let down = Vec::from_iter((1..=self.state.nodes).filter(|node| !self.is_running(*node)));
        Vec::from_iter(down.iter().map(|node| self.failure(*node, "has ended")))
    }

    fn is_running(&mut self, node: u8) -> bool {
        self.running().iter().any(|(other, _)| *other == node)
    }

    fn has_majority(&mut self) -> bool {
        2 * self.running().len() > usize::from(self.state.nodes)
    }

    pub(crate) fn list(&mut self) -> String {
        let ports = self.state.ports;
        let lines = (1..=self.state.nodes).map(|node| {
            let status = if self.is_running(node) { "up" } else { "down" };
            let (address, port, console) = (host(node), ports.cql(), ports.console(node));
            format!("Node {node}  {status:4}  {address}:{port}  {console}")
        });
        Vec::from_iter(lines).join("\n")
    }

    pub(crate) fn kill(&mut self, node: u8) -> Result<String, String> {
        self.check_exists(node)?;
        if !self.is_running(node) {
            return Err(format!(
                "node {node} is down already; NODE RESTART {node} starts it"
            ));
        }
        self.processes.retain(|(other, _)| *other != node);
        Ok(self.report(&format!("Killed node {node}.")))
    }

    /// Kills the node first if it is running.
    pub(crate) async fn restart(&mut self, node: u8) -> Result<String, String> {
        self.check_exists(node)?;
        self.processes
            .retain_mut(|(other, process)| *other != node && process.is_running());
        self.spawn(node)?;
        self.until_ready(&[node]).await?;
        Ok(self.report(&format!("Restarted node {node}.")))
    }

    pub(crate) async fn add(&mut self) -> Result<String, String> {
        if self.state.nodes >= NODES_MAX {
            return Err(format!("a demo has at most {NODES_MAX} nodes"));
        }
        if !self.has_majority() {
            return Err(
                "a node can join only while a majority is up; restart one with NODE RESTART"
                    .to_owned(),
            );
        }
        let node = self.state.nodes + 1;
        check_host(node)?;
        self.state.nodes = node;
        self.directory.save(&self.state)?;
        self.spawn(node)?;
        self.until_ready(&[node]).await?;
        let address = self.state.ports.client_options(node).address();
        Ok(self.report(&format!("Added node {node} at {address}.")))
    }

    fn check_exists(&self, node: u8) -> Result<(), String> {
        if (1..=self.state.nodes).contains(&node) {
            Ok(())
        } else {
            Err(format!("there is no node {node}; NODE lists the nodes"))
        }
    }

    fn report(&mut self, done: &str) -> String {
        let up = self.running().len();
        let nodes = usize::from(self.state.nodes);
        let warning = outage(up, nodes, self.state.replication_factor.into());
        format!("{done} Nodes up: {up} of {nodes}.{warning}")
    }

    fn spawn(&mut self, node: u8) -> Result<(), String> {
        let process = Process::start(&self.program, &self.directory, &self.state, node)
            .map_err(|error| format!("cannot start node {node}: {error}"))?;
        self.processes.push((node, process));
        self.processes.sort_by_key(|(node, _)| *node);
        Ok(())
    }

    /// Waits until each running node takes all the others for members that are up. It fails if a `needed` node ends, or if all do.
    async fn until_ready(&mut self, needed: &[u8]) -> Result<(), String> {
        let mut awaited = 1;
        let waiting = async {
            'nodes: loop {
                let nodes = Vec::from_iter(self.running().into_iter().map(|(node, _)| node));
                let ended = needed.iter().copied().find(|node| !nodes.contains(node));
                if let Some(ended) = ended.or(nodes.is_empty().then_some(1)) {
                    return Err(self.failure(ended, "has ended"));
                }
                for node in &nodes {
                    awaited = *node;
                    let options = self.state.ports.client_options(*node);
                    let seen = live_members(self.environment, &options).await;
                    let seen = seen.unwrap_or_default();
                    let is_seen = |other: &u8| seen.contains(&IpAddr::V4(host(*other)));
                    if !nodes.iter().all(is_seen) {
                        sleep(READY_PAUSE).await;
                        continue 'nodes;
                    }
                }
                return Ok(());
            }
        };
        let outcome = timeout(READY_TIMEOUT, waiting).await;
        outcome.unwrap_or_else(|_| {
            let what = format!("does not see all nodes after {READY_TIMEOUT:?}");
            Err(self.failure(awaited, &what))
        })
    }

    fn failure(&self, node: u8, what: &str) -> String {
        let line = last_line(&self.directory.log(node)).unwrap_or_default();
        format!("node {node} {what}; the last line of its log is: {line}")
    }
}

fn check_resumable(state: &State, settings: &Settings) -> Result<(), String> {
    if settings.nodes.is_some_and(|nodes| nodes != state.nodes) {
        return Err(format!(
            "the demo in this directory has --nodes {}; leave the flag out, and add nodes with NODE ADD",
            state.nodes
        ));
    }
    if settings.is_empty && state.shop != Shop::Unwanted {
        return Err(
            "the demo in this directory has the shop; leave --empty out, or give --dir another directory"
                .to_owned(),
        );
    }
    Ok(())
}

/// What stops working while only so many nodes are up.
fn outage(up: usize, nodes: usize, replication_factor: usize) -> &'static str {
    if 2 * up <= nodes {
        "\nThat is no majority: schema changes and transactions can fail until NODE RESTART brings one back."
    } else if 2 * nodes.saturating_sub(up) >= replication_factor {
        "\nSome rows may have no majority of their replicas until NODE RESTART brings a node back."
    } else {
        ""
    }
}

/// The members that are up, as one node sees them; `None` while it does not serve.
async fn live_members(
    environment: &'static dyn Environment,
    options: &Options,
) -> Option<Vec<IpAddr>> {
    let options = Options {
        single_coordinator: true,
        ..options.clone()
    };
    let session = connect_with(environment, &options, |builder| {
        builder.fetch_schema_metadata(false)
    });
    let session = session.await.ok()?;
    let query = "SELECT peer, status, up FROM system.cluster_status";
    let result = session.query_unpaged(query, ()).await.ok()?;
    let result = result.into_rows_result().ok()?;
    let rows = result.rows::<(IpAddr, String, bool)>().ok()?.flatten();
    let live = rows.filter(|(_, status, is_up)| *is_up && status == "NORMAL");
    Some(live.map(|(peer, ..)| peer).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_loss_of_any_majority_is_told() {
        for (up, nodes, replication_factor, start) in [
            (1, 1, 1, ""),
            (2, 3, 3, ""),
            (4, 5, 3, ""),
            (0, 1, 1, "\nThat"),
            (1, 2, 2, "\nThat"),
            (1, 3, 3, "\nThat"),
            (2, 4, 3, "\nThat"),
            (3, 5, 3, "\nSome"),
            (2, 3, 1, "\nSome"),
        ] {
            let told = outage(up, nodes, replication_factor);
            assert_eq!(told.split(' ').next(), Some(start), "{up} of {nodes}");
        }
    }
}
