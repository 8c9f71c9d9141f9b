//! Where other nodes are: as they have said, as all agree, or as the seeds lead to.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_types::HostId;
use futures_util::future::join_all;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_cluster::ClusterState;
use node_config::{Config, Host};
use node_env::{Deadline, Env, Published};
use node_group0::{Discovery, DiscoveryOutcome};
use node_local::LocalFrame;
use node_rpc::{Hello, Peer, Peers, verb};
use system_tables::TableError;
use system_tables::system::{discovery, peers};

use super::open::Opened;

/// Between two rounds of questions for the cluster.
const ROUND: Duration = Duration::from_millis(100);

/// How long a node may take to say whom it knows.
const ANSWER: Duration = Duration::from_secs(1);

/// How often the log says whom a new node waits for.
const TOLD_EVERY: Duration = Duration::from_secs(10);

/// Between two searches for members that are down: the first time, and at most.
const SEARCH: Duration = Duration::from_secs(1);
const SEARCH_MAX: Duration = Duration::from_secs(20);

/// Where other nodes are.
pub(super) struct Places {
    pub(super) published: Arc<Published<ClusterState>>,
    pub(super) storage_port: u16,
    /// As they said themselves, when they last connected: one that has moved is found before all agree on it.
    pub(super) said: RefCell<BTreeMap<HostId, SocketAddr>>,
}

impl Places {
    pub(super) fn peer(&self, host: HostId) -> Option<Peer> {
        let said = self.said.borrow().get(&host).copied();
        let agreed = || {
            let state = self.published.load();
            let addresses = state.topology.nodes.get(&host)?.addresses?;
            Some((addresses.internal, self.storage_port).into())
        };
        Some(Peer {
            address: said.or_else(agreed)?,
            host_id: Some(host),
        })
    }

    pub(super) fn note(&self, hello: &Hello) {
        let mut said = self.said.borrow_mut();
        self.published
            .load()
            .topology
            .evict_unknown_peers(&mut said);
        said.insert(hello.host_id, hello.address);
    }
}

/// Asks addresses who is there, and whom they know.
#[derive(Clone)]
pub(super) struct Search {
    pub(super) peers: Rc<Peers>,
    pub(super) places: Rc<Places>,
    pub(super) discovery: Rc<RefCell<Discovery>>,
}

impl Search {
    /// Finds a node that belongs to the cluster of this new one; `None` if this one founds it.
    pub(super) async fn discover(
        &self,
        config: &Config,
        env: &Env,
        opened: &mut Opened,
    ) -> Result<Option<HostId>, Box<dyn std::error::Error>> {
        let key = discovery::Key {
            key: "peers".to_owned(),
        };
        let mut told = Deadline::after(ANSWER);
        loop {
            let kept = discovery::read(&opened.image, &key)?;
            self.discovery.borrow_mut().learn(
                kept.iter()
                    .map(|row| (row.ip_addr, self.places.storage_port).into()),
            );
            let unknown_names = self.learn_seeds(config, env).await;
            self.ask_all().await;
            let mut frame = LocalFrame::on(&opened.image);
            for (host, address) in self.discovery.borrow().addresses() {
                let row = discovery::Row {
                    ip_addr: address.ip(),
                    raft_server_id: host.0,
                };
                if !kept.contains(&row) {
                    frame.write(discovery::upsert(&key, &row, env.clock.write_time()))?;
                }
            }
            if !frame.mutations().is_empty() {
                opened.store.wait_for_capacity(frame.bytes()).await?;
                opened.store.write(&frame).await?;
                opened.image = frame.system_cache().clone();
            }
            let found = self.discovery.borrow_mut().decide(unknown_names.is_empty());
            match found {
                Some(DiscoveryOutcome::Join(member)) => {
                    let mut said = self.places.said.borrow_mut();
                    said.extend(self.discovery.borrow().addresses());
                    return Ok(Some(member));
                }
                Some(DiscoveryOutcome::CreateCluster) => return Ok(None),
                None => {}
            }
            let (silent, _) = self.discovery.borrow().pending_requests();
            if silent.is_empty() {
                // Another one is to found the cluster.
                self.discovery.borrow_mut().start_new_round();
            }
            if told.has_passed() {
                told = Deadline::after(TOLD_EVERY);
                tracing::warn!(
                    ?silent,
                    ?unknown_names,
                    "waiting for other nodes: a new cluster begins when all its seeds have answered, and those that did at an \
                     earlier start; an empty workdir forgets these"
                );
            }
            tokio::time::sleep(ROUND).await;
        }
    }

    /// Calls the members that an old node knows, until one answers or none does. Their hellos may reveal an older copy, which
    /// must not start group 0: as the only voter it would commit entries in the place of those that it has forgotten.
    pub(super) async fn greet_members(&self, opened: &Opened) -> Result<(), TableError> {
        let deadline = Deadline::after(ANSWER);
        let members = peers::scan(&opened.image)?.into_iter();
        let calls = members.map(|(key, row)| {
            let peer = Peer {
                address: (key.peer, self.places.storage_port).into(),
                host_id: row.host_id.map(HostId),
            };
            self.peers.call(peer, &verb::ECHO, b"", deadline)
        });
        let mut calls = FuturesUnordered::from_iter(calls);
        while let Some(Err(_)) = calls.next().await {}
        Ok(())
    }

    /// Looks for members that are down at other addresses; never ends. One that has moved calls the others, but when all have, as
    /// containers do, only the names of the seeds are left.
    pub(super) async fn find_moved(
        self,
        config: Config,
        env: Env,
        down: Published<BTreeSet<HostId>>,
    ) {
        self.greet_seeds(&config, &env).await;
        let (mut down, mut rest) = (down.subscribe(), SEARCH);
        loop {
            while down.load().is_empty() {
                down.changed().await;
                rest = SEARCH;
            }
            self.learn_seeds(&config, &env).await;
            let members = Vec::from_iter(
                self.places
                    .published
                    .load()
                    .topology
                    .present()
                    .filter_map(|(host, _)| self.places.peer(host)),
            );
            self.discovery
                .borrow_mut()
                .learn(members.iter().map(|member| member.address));
            self.discovery.borrow_mut().start_new_round();
            self.ask_all().await;
            self.places.said.borrow_mut().extend(
                self.discovery
                    .borrow()
                    .addresses()
                    .filter(|(host, _)| down.load().contains(host)),
            );
            tokio::time::sleep(rest).await;
            rest = SEARCH_MAX.min(2 * rest);
        }
    }

    /// A node that is alone calls nobody else. If its seeds belong to another cluster, their refusal says so in its log.
    async fn greet_seeds(&self, config: &Config, env: &Env) {
        let mut states = self.places.published.subscribe();
        while states.load().topology.nodes.is_empty() {
            states.changed().await;
        }
        let is_alone = states.seen().topology.present().nth(1).is_none();
        drop(states);
        if is_alone {
            self.learn_seeds(config, env).await;
            self.ask_all().await;
        }
    }

    /// Looks up where the seeds are now; gives the names that nobody knows.
    async fn learn_seeds(&self, config: &Config, env: &Env) -> Vec<String> {
        let mut unknown = Vec::new();
        for seed in config.other_seeds() {
            let port = seed.port.unwrap_or(self.places.storage_port);
            let addresses = match &seed.host {
                Host::Address(address) => Ok(vec![*address]),
                Host::Name(name) => env.resolve(name, Deadline::after(ANSWER)).await,
            };
            match addresses {
                Ok(addresses) => {
                    // Its first address is enough: the others lead to the same node.
                    let place = addresses.first().map(|address| (*address, port).into());
                    self.discovery.borrow_mut().learn(place);
                }
                Err(error) => unknown.push(format!("{seed}: {error}")),
            }
        }
        unknown
    }

    async fn ask_all(&self) {
        let (silent, question) = self.discovery.borrow().pending_requests();
        join_all(silent.iter().map(|address| self.ask(*address, &question))).await;
    }

    async fn ask(&self, address: SocketAddr, question: &[u8]) {
        let peer = Peer {
            address,
            host_id: None,
        };
        let deadline = Deadline::after(ANSWER);
        let asked = self.peers.call(peer, &verb::DISCOVER, question, deadline);
        let answer = asked.await.map_err(|error| error.to_string());
        let answered = answer.and_then(|answer| {
            let mut discovery = self.discovery.borrow_mut();
            let answered = discovery.handle_response(address, &answer);
            answered.map_err(|bad| bad.to_string())
        });
        if let Err(why) = answered {
            tracing::debug!(%address, why, "a seed does not answer yet");
        }
    }
}
