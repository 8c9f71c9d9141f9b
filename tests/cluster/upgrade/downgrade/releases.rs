//! Restarts nodes with another release, and checks the state of their upgrade.
//!
//! Without `MESSINA_UPGRADE_FROM`, this build acts as the previous release, with its new features suppressed. That shows how an
//! upgrade is held and finalized, but no change of a format.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;

use cql_protocol::Consistency;
use messina_tests::node::Node;
use messina_tests::program;
use serde_json::Value;

use super::symptoms;
use crate::cluster::backup::files;
use crate::cluster::monitoring::eventually;
use crate::cluster::upgrade::released_program;
use crate::cluster::{OPTIONS, post, request};

const PREVIOUS_RELEASE: &str = "0.5";

/// The cluster feature that finalizes the upgrade, and the first line that `FORMAT` then gets.
const FINALIZED_FEATURE: &str = "data_format_6";
const FINALIZED_FORMAT: &str = "messina data 6";

const HOLD: &str = "MESSINA_HOLD_UPGRADE";
const INJECTIONS: &str = "MESSINA_ERROR_INJECTIONS_AT_STARTUP";

/// The previous release is built without optimisation. One token makes few tablets.
const SLOW_NODES: [&str; 6] = [
    "--read-request-timeout-in-ms=30000",
    "--range-request-timeout-in-ms=60000",
    "--counter-write-request-timeout-in-ms=20000",
    "--cas-contention-timeout-in-ms=20000",
    "--request-timeout-in-ms=60000",
    "--num-tokens=1",
];

/// What a node runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Release {
    Previous,
    /// This build with a hold.
    Held,
    /// This build without a hold.
    Upgraded,
}

pub(super) struct Cluster {
    pub(super) nodes: Vec<Node>,
    /// A node that is down has none.
    releases: Vec<Option<Release>>,
    shards: u32,
    options: Vec<String>,
    is_finalized: bool,
}

impl Cluster {
    /// Creates a cluster with a new node for each release.
    pub(super) async fn create(releases: &[Release], shards: u32, more: &[&str]) -> Self {
        let options = OPTIONS.iter().chain(&SLOW_NODES);
        let mut options = Vec::from_iter(options.map(|word| (*word).to_owned()));
        options.extend(more.iter().map(|word| (*word).to_owned()));
        let mut cluster = Self {
            nodes: Vec::new(),
            releases: Vec::new(),
            shards,
            options,
            is_finalized: false,
        };
        for release in releases {
            cluster.add_node(*release).await;
        }
        cluster
    }

    pub(super) async fn add_node(&mut self, release: Release) {
        let options = Vec::from_iter(self.options.iter().map(String::as_str));
        let number = self.nodes.len();
        let node = match self.nodes.first() {
            Some(seed) => seed.new_peer(u8::try_from(number + 1).unwrap(), &options),
            None => Node::new_seed(program(), &options),
        };
        self.nodes.push(node);
        self.releases.push(None);
        self.start(number, release).await;
    }

    /// Returns as soon as the node responds to a query.
    pub(super) async fn begin_to_serve(&mut self, number: usize, release: Release) {
        let node = &mut self.nodes[number];
        node.set_program(program());
        node.forget_variable(INJECTIONS);
        // A node that goes back keeps its hold, which the previous release must tolerate.
        match (release, released_program()) {
            (Release::Previous, Some(released)) => node.set_program(released),
            (Release::Previous, None) => {
                let suppress = format!("[{{name: suppress_features, value: {FINALIZED_FEATURE}}}]");
                node.set_variable(INJECTIONS, &suppress);
            }
            (Release::Held, _) => node.set_variable(HOLD, "true"),
            (Release::Upgraded, _) => node.forget_variable(HOLD),
        }
        node.start_again(self.shards).await;
        self.releases[number] = Some(release);
    }

    /// Returns when the node has caught up with group 0.
    pub(super) async fn start(&mut self, number: usize, release: Release) {
        self.begin_to_serve(number, release).await;
        symptoms::log_dropped_messages(&self.nodes[number]).await;
        self.until_nodes_agree().await;
        post(&self.nodes[number], "/raft/read_barrier").await;
    }

    pub(super) async fn stop(&mut self, number: usize) {
        assert!(self.nodes[number].terminate().await.success());
        self.releases[number] = None;
    }

    pub(super) fn kill(&mut self, number: usize) {
        self.nodes[number].kill();
        self.releases[number] = None;
    }

    pub(super) async fn restart(&mut self, number: usize, release: Release) {
        self.stop(number).await;
        self.start(number, release).await;
    }

    fn nodes_that(&self, run: impl Fn(Option<Release>) -> bool) -> Vec<&Node> {
        let nodes = self.nodes.iter().zip(&self.releases);
        let chosen = nodes.filter(|(_, release)| run(**release));
        chosen.map(|(node, _)| node).collect()
    }

    fn running(&self) -> Vec<&Node> {
        self.nodes_that(|release| release.is_some())
    }

    /// Those of the running nodes.
    pub(super) fn addresses(&self) -> Vec<SocketAddr> {
        self.running().into_iter().map(Node::address).collect()
    }

    /// Waits until the running nodes know how many they are.
    pub(super) async fn until_nodes_agree(&self) {
        let running = self.running();
        let count = running.len().to_string();
        for node in running {
            node.until_api_says("/failure_detector/count/endpoint/up", &count)
                .await;
        }
    }

    /// Checks the directories, the features and the status. While a node is down or not upgraded, `finalize` must change nothing.
    pub(super) async fn check_upgrade(&self) {
        let obstacles = self.nodes_that(|release| !is_this_build(release));
        if !self.is_finalized && !obstacles.is_empty() {
            for node in self.nodes_that(is_this_build) {
                let refusal = node.nodetool(&["upgrade", "finalize"]).await.unwrap_err();
                let is_named = |other: &&Node| refusal.contains(&other.address().ip().to_string());
                assert!(obstacles.iter().all(is_named), "{refusal}");
            }
        }
        self.assert_formats(self.is_finalized);
        self.until_status_is_right().await;
        for node in self.running() {
            assert_feature(node, self.is_finalized).await;
        }
    }

    /// Runs `nodetool upgrade finalize`, which must not return before every node has raised its data format.
    pub(super) async fn finalize(&mut self) {
        let node = self.nodes.last().unwrap();
        // It is refused if a slow node is late with its confirmation.
        let refusal = async || {
            let response = node.nodetool(&["upgrade", "finalize"]).await;
            response.map_or_else(|why| format!("finalize: {why}"), |_| String::new())
        };
        eventually(refusal, String::is_empty).await;
        self.assert_formats(true);
        self.until_finalized().await;
    }

    pub(super) async fn until_finalized(&mut self) {
        self.is_finalized = true;
        self.until_status_is_right().await;
        self.check_upgrade().await;
    }

    /// Checks both directories of every node.
    pub(super) fn assert_formats(&self, are_finalized: bool) {
        for node in &self.nodes {
            for file in ["data/FORMAT", "commitlog/FORMAT"] {
                let format = std::fs::read_to_string(node.workdir().join(file)).unwrap();
                let is_finalized = format.lines().next() == Some(FINALIZED_FORMAT);
                let address = node.address();
                assert_eq!(is_finalized, are_finalized, "{file} of {address}: {format}");
            }
        }
    }

    /// It waits, because the status counts a slow node as unreachable.
    async fn until_status_is_right(&self) {
        let stage = |release: Option<Release>| match release {
            None => "unreachable",
            Some(Release::Previous) => "earlier_release",
            Some(Release::Held | Release::Upgraded) if self.is_finalized => "finalized",
            Some(Release::Held) => "held",
            Some(Release::Upgraded) => "upgraded",
        };
        let downgrade = if self.is_finalized {
            "impossible"
        } else {
            "possible"
        };
        let is_right = |status: Value| {
            let Some(listed) = status["nodes"].as_array() else {
                return false;
            };
            let is_listed = |(node, release): (&Node, &Option<Release>)| {
                let address = node.address().ip().to_string();
                let mut listed = listed.iter();
                listed.any(|one| one["address"] == address && one["stage"] == stage(*release))
            };
            status["previous_release"] == PREVIOUS_RELEASE
                && status["is_finalized"] == self.is_finalized
                && status["downgrade"] == downgrade
                && listed.len() == self.nodes.len()
                && self.nodes.iter().zip(&self.releases).all(is_listed)
        };
        for node in self.nodes_that(is_this_build) {
            let status = async || {
                let response = node.nodetool(&["upgrade", "status", "--json"]).await;
                response.unwrap_or_else(|why| why)
            };
            let holds = |text: &String| serde_json::from_str::<Value>(text).is_ok_and(is_right);
            eventually(status, holds).await;
        }
    }

    pub(super) fn assert_no_symptoms(&self) {
        self.nodes.iter().for_each(symptoms::assert_none);
    }

    /// Kills all nodes. The previous release must then refuse their directories, and change no file. Only the real one can.
    pub(super) async fn assert_previous_release_refuses(mut self) {
        self.assert_no_symptoms();
        let Some(released) = released_program() else {
            return;
        };
        self.nodes.iter_mut().for_each(Node::kill);
        for node in &mut self.nodes {
            let before = digests(node);
            node.set_program(&released);
            assert!(!node.start_until_exit(self.shards).await.success());
            assert!(node.log().contains("which this version cannot read"));
            assert_eq!(digests(node), before);
        }
    }
}

fn is_this_build(release: Option<Release>) -> bool {
    matches!(release, Some(Release::Held | Release::Upgraded))
}

/// Checks whether the node knows that the cluster has enabled the feature that finalizes the upgrade.
pub(super) async fn assert_feature(node: &Node, is_enabled: bool) {
    let select = format!(
        "SELECT host_id FROM system.topology \
         WHERE enabled_features CONTAINS '{FINALIZED_FEATURE}' ALLOW FILTERING"
    );
    let rows = request(node, Consistency::One, &select).await.unwrap();
    assert_eq!(rows > 0, is_enabled, "{}", node.address());
}

/// The size and checksum of each file of a stopped node. The reserves are large and empty, so they are not read.
fn digests(node: &Node) -> BTreeMap<PathBuf, (u64, Option<u32>)> {
    let digests = files(node.workdir()).into_iter().map(|path| {
        let is_reserve = path.to_string_lossy().ends_with("reserve");
        let checksum = (!is_reserve).then(|| crc32fast::hash(&std::fs::read(&path).unwrap()));
        let size = path.metadata().unwrap().len();
        (path, (size, checksum))
    });
    digests.collect()
}
