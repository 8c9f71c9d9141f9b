//! Other nodes: who this one is to them, what its threads answer, and how it finds its cluster.
//!
//! ```text
//!  listener ─► door ─► control thread: messages about the agreed log, questions of new nodes
//!                └───► shards
//!  outbox of the agreed log ─► places: where a node said that it is, else where all agree that it is ─► connection
//! ```

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_types::{HostId, ShardId, length_usize};
use futures_util::future::join_all;
use node_cluster::{ClusterState, LocalNode};
use node_config::{Config, Host, InternodeCompression, ServerEncryption};
use node_env::files::{Access, read_all};
use node_env::{Deadline, Env, Published, Rng as _, TaskGroup};
use node_group0::{Discovery, DiscoveryOutcome, OtherNodes, Outbox};
use node_local::LocalFrame;
use node_query::Events;
use node_rpc::{
    Arrival, Credentials, Endpoint, Handlers, Hello, LinkOptions, Listener, Network, Peer, Peers,
    Reply, Threads, Tls, echo, verb,
};
use node_storage::Storage;
use system_tables::system::discovery;
use tokio::sync::mpsc;

use super::error::{BootContext as _, BootError, spawn_until_stopped};
use super::liveness::{Heard, Liveness, Phase};
use super::open::Opened;
use super::options::NodeOptions;

/// Connections of other nodes that may wait for one thread to take them.
pub(super) const ARRIVALS_MAX: usize = 128;

/// Messages about the agreed log that may wait. What does not fit is said again.
const MESSAGES_MAX: usize = 1_024;

/// The longest message between nodes that must get through: an entry of the agreed log, as older versions wrote them.
const MESSAGE_BYTES: usize = 20 << 20;

/// Between two rounds of questions for the cluster.
const ROUND: Duration = Duration::from_millis(100);

/// How long a node may take to say whom it knows.
const ANSWER: Duration = Duration::from_secs(1);

/// How often the log says whom a new node waits for.
const TOLD_EVERY: Duration = Duration::from_secs(10);

/// The network and listener that connect a node to others.
pub struct Wire {
    /// The way to them.
    pub network: Arc<dyn Network>,
    /// Where they come in; without it nobody can join this node's cluster here.
    pub listener: Option<Box<dyn Listener>>,
}

impl fmt::Debug for Wire {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Wire")
            .field("network", &self.network)
            .finish_non_exhaustive()
    }
}

/// This node, as others know it.
pub(super) fn endpoint(
    env: &Env,
    options: &NodeOptions,
    local: &LocalNode,
    network: Arc<dyn Network>,
) -> Result<Endpoint, BootError> {
    let identity = &options.identity;
    let hello = Hello {
        cluster_name: local.cluster_name.clone(),
        host_id: local.host_id,
        data_center: local.data_center.clone(),
        incarnation: env.rng("incarnation").next_u64(),
        address: (identity.listen_address, identity.storage_port).into(),
        features: Default::default(),
        shards: local.shards,
        // A node takes as much from another as from all clients together.
        takes: length_usize(options.query.request_bytes).max(MESSAGE_BYTES),
        time: 0,
    };
    let options = &options.config.options;
    let links = LinkOptions {
        tls: tls(env, &options.server_encryption_options).doing("use server_encryption_options")?,
        compresses_near: options.internode_compression == InternodeCompression::All,
        compresses_far: options.internode_compression != InternodeCompression::None,
    };
    Ok(Endpoint::new(hello, network, links, env))
}

fn tls(env: &Env, wanted: &ServerEncryption) -> Result<Option<Tls>, Box<dyn std::error::Error>> {
    const FILE_MAX: u64 = 4 << 20;
    let Some([certificate, key, authorities]) = &wanted.files else {
        return Ok(None);
    };
    let read = |path| read_all(&*env.files.open(path, Access::Read)?, FILE_MAX);
    let mut tls = Tls::new(Credentials {
        certificate: &read(certificate)?,
        key: &read(key)?,
        authorities: &read(authorities)?,
        checks_address: wanted.require_endpoint_verification,
    })?;
    (tls.dials, tls.is_required) = (wanted.is_on, !wanted.optional);
    Ok(Some(tls))
}

/// Answers the connections that come to this thread; never ends.
pub(super) async fn answer(
    endpoint: Endpoint,
    handlers: Handlers,
    mut arrivals: mpsc::Receiver<Arrival>,
) {
    let handlers = Rc::new(handlers);
    let connections = TaskGroup::new("connections of other nodes");
    while let Some(arrival) = arrivals.recv().await {
        let (endpoint, handlers) = (endpoint.clone(), Rc::clone(&handlers));
        let answered = async move { endpoint.answer(arrival, handlers).await };
        if connections.spawn("connection", answered).is_err() {
            return;
        }
    }
}

/// Where other nodes are.
pub(super) struct Places {
    published: Arc<Published<ClusterState>>,
    storage_port: u16,
    /// As they said themselves, when they last connected: one that has moved is found before all agree on it.
    said: RefCell<BTreeMap<HostId, SocketAddr>>,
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

    fn note(&self, hello: &Hello) {
        self.said.borrow_mut().insert(hello.host_id, hello.address);
    }
}

/// The control thread among other nodes.
pub(super) struct Control {
    peers: Rc<Peers>,
    places: Rc<Places>,
    heard: Rc<Heard>,
    discovery: Rc<RefCell<Discovery>>,
    inbox: mpsc::Receiver<(HostId, Bytes)>,
    storage_port: u16,
}

impl Control {
    /// Lets other nodes in, and answers those that ask the control thread.
    pub(super) fn open(
        env: &Env,
        endpoint: &Endpoint,
        options: &NodeOptions,
        published: &Arc<Published<ClusterState>>,
        listener: Option<Box<dyn Listener>>,
        shards: Vec<mpsc::Sender<Arrival>>,
        tasks: &TaskGroup,
    ) -> Result<Self, BootError> {
        let local = Arc::clone(&published.load().local);
        let storage_port = options.identity.storage_port;
        let places = Rc::new(Places {
            published: Arc::clone(published),
            storage_port,
            said: RefCell::default(),
        });
        let address = (local.listen_address, storage_port).into();
        let discovery = Discovery::new(address, local.host_id, []);
        let discovery = Rc::new(RefCell::new(discovery));
        let (messages, inbox) = mpsc::channel(MESSAGES_MAX);
        let (noted, known) = (Rc::clone(&places), Rc::clone(&places));
        let asked = Rc::clone(&discovery);
        let heard = Rc::new(Heard::default());
        let (listening, clock) = (Rc::clone(&heard), Arc::clone(&env.clock));
        let handlers = Handlers::default()
            .with(&verb::ECHO, echo)
            .with(&verb::GROUP0, move |message| {
                noted.note(&message.from);
                // With a full queue it is lost, and said again.
                let _ = messages.try_send((message.from.host_id, message.body));
                Reply::Now(Ok(Bytes::new()))
            })
            .with(&verb::ALIVE, move |says| {
                let (host, now) = (says.from.host_id, clock.monotonic());
                let noted = listening.note(host, &says.body, now);
                Reply::Now(noted.map(|()| Bytes::new()))
            })
            .with(&verb::DISCOVER, move |question| {
                let state = known.published.load();
                let is_member = state.topology.is_normal(local.host_id);
                let from = question.from.address;
                let answer = asked.borrow_mut().answer(from, &question.body, is_member);
                Reply::Now(answer.map(Bytes::from).map_err(|bad| bad.to_string()))
            });
        let (control, arrivals) = mpsc::channel(ARRIVALS_MAX);
        let answering = answer(endpoint.clone(), handlers, arrivals);
        spawn_until_stopped(tasks, "connections of other nodes", answering)?;
        if let Some(listener) = listener {
            let (endpoint, threads) = (endpoint.clone(), Threads { control, shards });
            let receiving = async move { endpoint.receive(listener, threads).await };
            spawn_until_stopped(tasks, "door for other nodes", receiving)?;
        }
        Ok(Self {
            peers: Rc::new(Peers::new(endpoint.clone(), ShardId(0))),
            places,
            heard,
            discovery,
            inbox,
            storage_port,
        })
    }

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
        let mut told = Deadline::after(TOLD_EVERY);
        loop {
            let kept = discovery::read(&opened.image, &key)?;
            self.discovery.borrow_mut().learn(
                kept.iter()
                    .map(|row| (row.ip_addr, self.storage_port).into()),
            );
            self.learn_seeds(config, env).await;
            let (silent, question) = self.discovery.borrow().questions();
            join_all(silent.iter().map(|address| self.ask(*address, &question))).await;
            let mut frame = LocalFrame::on(&opened.image);
            for (host, address) in self.discovery.borrow().places() {
                let row = discovery::Row {
                    ip_addr: address.ip(),
                    raft_server_id: host.0,
                };
                if !kept.contains(&row) {
                    frame.write(discovery::upsert(&key, &row, env.clock.write_time()))?;
                }
            }
            if !frame.mutations().is_empty() {
                opened.store.make_room(frame.bytes()).await?;
                opened.store.write(&frame).await?;
                opened.image = frame.image().clone();
            }
            let found = self.discovery.borrow_mut().decide();
            match found {
                Some(DiscoveryOutcome::Member(member)) => {
                    let mut said = self.places.said.borrow_mut();
                    said.extend(self.discovery.borrow().places());
                    return Ok(Some(member));
                }
                Some(DiscoveryOutcome::Nobody) => return Ok(None),
                None => {}
            }
            let (silent, _) = self.discovery.borrow().questions();
            if silent.is_empty() {
                // Another one is to found the cluster.
                self.discovery.borrow_mut().ask_again();
            }
            if told.has_passed() {
                told = Deadline::after(TOLD_EVERY);
                tracing::warn!(
                    ?silent,
                    "waiting for other nodes: a new cluster begins when all its seeds have answered"
                );
            }
            tokio::time::sleep(ROUND).await;
        }
    }

    /// Looks up where the seeds are now.
    async fn learn_seeds(&self, config: &Config, env: &Env) {
        for seed in config.other_seeds() {
            let port = seed.port.unwrap_or(self.storage_port);
            let addresses = match &seed.host {
                Host::Address(address) => Ok(vec![*address]),
                Host::Name(name) => env.look_up(name, Deadline::after(ANSWER)).await,
            };
            match addresses {
                Ok(addresses) => {
                    // Its first address is enough: the others lead to the same node.
                    let place = addresses.first().map(|address| (*address, port).into());
                    self.discovery.borrow_mut().learn(place);
                }
                Err(error) => tracing::debug!(%seed, %error, "a seed is not found yet"),
            }
        }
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
            let answered = discovery.answered(address, &answer);
            answered.map_err(|bad| bad.to_string())
        });
        if let Err(why) = answered {
            tracing::debug!(%address, why, "a seed does not answer yet");
        }
    }

    /// The liveness monitor for the other nodes.
    pub(super) fn liveness(
        &self,
        env: &Env,
        storage: Storage,
        events: Vec<mpsc::Sender<Events>>,
    ) -> Liveness {
        Liveness {
            heard: Rc::clone(&self.heard),
            peers: Rc::clone(&self.peers),
            places: Rc::clone(&self.places),
            clock: Arc::clone(&env.clock),
            published: Arc::clone(&self.places.published),
            storage,
            phase: Published::new(Phase::Starting),
            down: Published::new(BTreeSet::new()),
            reports: Published::new(BTreeMap::new()),
            events,
        }
    }

    /// The way of the agreed log to the other nodes.
    pub(super) fn into_others(self, seed: Option<HostId>) -> OtherNodes {
        let Self {
            peers,
            places,
            inbox,
            ..
        } = self;
        let outbox: Outbox = Box::new(move |to, message| match places.peer(to) {
            Some(peer) => peers.notify(peer, &verb::GROUP0, &message),
            None => tracing::debug!(%to, "nobody knows where a node is"),
        });
        OtherNodes {
            seeds: Vec::from_iter(seed),
            inbox,
            outbox,
        }
    }
}
