//! Other nodes: who this one is to them, what its threads answer, and how it finds its cluster.
//!
//! ```text
//!  listener ─► rpc ──► control thread: messages about the Raft log, discovery requests
//!                └───► shards
//!  outbox of the Raft log ─► address_book: the advertised address, else the topology's ─► connection
//! ```

use std::cell::RefCell;
use std::fmt;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use cql_protocol::Events;
use cql_types::{HostId, ShardId, Uuid, length_usize};
use node_cluster::{ClusterState, LocalNode, StoredIdentity};
use node_config::{InternodeCompression, ServerEncryption};
use node_env::{ColdCollect as _, Env, Published, Rng as _, TaskGroup, injected_bug};
use node_group0::{Discovery, MembershipStore, Outbox, PeerTransport, Versions};
use node_liveness::Liveness;
use node_membership::address_book::AddressBook;
use node_membership::clocks::readings::encode_time;
use node_membership::discovery::{DiscoveryClient, SeedResolver};
use node_membership::group0_recovery::MemberSlot;
use node_membership::heartbeats::{HeartbeatTasks, Heartbeats};
use node_membership::init::wait_for_cluster;
use node_membership::upgrade::HOLD;
use node_rpc::{
    ConnectionOptions, Endpoint, Hello, IncomingConnection, Listener, Network, Peers, Reply,
    ServerThreads, echo, verb,
};
use node_storage::Storage;
use node_tls::NodeTls;
use tokio::sync::mpsc;

use super::group0::check_not_ended;
use super::identity::{check_seed, expected_cluster};
use super::open::Opened;
use crate::certificates::watch;
use crate::error::{BootContext as _, BootError};
use crate::options::NodeOptions;
use crate::tasks::spawn_until_stopped;

/// Connections of other nodes that may wait for one thread to take them. All nodes dial one that is back at once.
pub(super) const CONNECTIONS_QUEUED_MAX: usize = 1_024;

/// Messages about the Raft log that may wait. What does not fit is said again.
const MESSAGES_MAX: usize = 1_024;

/// The longest message between nodes that must get through: an entry of the Raft log, as older versions wrote them.
const MESSAGE_BYTES: usize = 20 << 20;

/// The network and listener that connect a node to others.
pub struct Transport {
    /// The way to them.
    pub network: Arc<dyn Network>,
    /// Where they come in; without it nobody can join this node's cluster here.
    pub listener: Option<Box<dyn Listener>>,
}

impl fmt::Debug for Transport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Transport")
            .field("network", &self.network)
            .finish_non_exhaustive()
    }
}

/// This node, as others know it.
pub(super) fn endpoint(
    env: &Env,
    options: &NodeOptions,
    local: &LocalNode,
    versions: &Versions,
    network: Arc<dyn Network>,
    tasks: &TaskGroup,
) -> Result<Endpoint, BootError> {
    let identity = &options.identity;
    let hello = Hello {
        cluster_name: local.cluster_name.clone(),
        host_id: local.host_id,
        data_center: local.data_center.clone(),
        incarnation: env.rng("incarnation").next_u64(),
        address: (identity.listen_address, identity.storage_port).into(),
        features: versions
            .features
            .iter()
            .chain(options.group0.holds_upgrade.then_some(&HOLD))
            .map(ToString::to_string)
            .cold_collect(),
        claims: Default::default(),
        shards: local.shards,
        // A node takes as much from another as from all clients together.
        max_in_flight_bytes: length_usize(options.query.request_bytes).max(MESSAGE_BYTES),
        // What a client may get of a row must get here first. Reads ask for such rows only after reserving memory for them.
        max_response_bytes: Some(length_usize(options.large_responses.part_bytes_max())),
        time: 0,
    };
    let options = &options.config.options;
    let links = ConnectionOptions {
        tls: tls(
            env,
            &options.server_encryption_options,
            hello.address.ip(),
            tasks,
        )?,
        compress_local_dc: options.internode_compression == InternodeCompression::All,
        compress_remote_dc: options.internode_compression != InternodeCompression::None,
    };
    Ok(Endpoint::new(hello, network, links, env))
}

fn tls(
    env: &Env,
    wanted: &ServerEncryption,
    address: std::net::IpAddr,
    tasks: &TaskGroup,
) -> Result<Option<Published<NodeTls>>, BootError> {
    let ServerEncryption {
        is_on,
        require_endpoint_verification,
        tls: Some(ref options),
    } = *wanted
    else {
        return Ok(None);
    };
    let is_required = !options.optional;
    let (tls, renewal) = watch(env, options, move |credentials| {
        let mut tls = NodeTls::new(credentials, require_endpoint_verification)?;
        if require_endpoint_verification {
            tls.check_own_address(address)?;
        }
        (tls.encrypts_outbound, tls.is_required) = (is_on, is_required);
        Ok(tls)
    })
    .context("use server_encryption_options")?;
    spawn_until_stopped(tasks, "internode certificate reload", Box::pin(renewal))?;
    Ok(Some(tls))
}

/// The control thread's internode RPC.
pub(super) struct ControlRpc {
    endpoint: Endpoint,
    peers: Rc<Peers>,
    address_book: Rc<AddressBook>,
    heartbeats: Rc<Heartbeats>,
    discovery: Rc<RefCell<Discovery>>,
    seeds: Rc<SeedResolver>,
    cluster_id: Option<Uuid>,
    inbox: mpsc::Receiver<(HostId, Bytes)>,
    pub(super) member: MemberSlot,
}

impl ControlRpc {
    /// Lets other nodes in, and answers those that ask the control thread.
    pub(super) fn open(
        env: &Env,
        endpoint: &Endpoint,
        options: &NodeOptions,
        published: &Arc<Published<ClusterState>>,
        listener: Option<Box<dyn Listener>>,
        shards: Vec<mpsc::Sender<IncomingConnection>>,
        tasks: &TaskGroup,
    ) -> Result<Self, BootError> {
        let local = Arc::clone(&published.load().local);
        let storage_port = options.identity.storage_port;
        let address_book = Rc::new(AddressBook {
            published: Arc::clone(published),
            storage_port,
            advertised: RefCell::default(),
        });
        let address = (local.listen_address, storage_port).into();
        let discovery = Discovery::new(address, local.host_id, []);
        let discovery = Rc::new(RefCell::new(discovery));
        let (messages, inbox) = mpsc::channel(MESSAGES_MAX);
        let (noted, known) = (Rc::clone(&address_book), Rc::clone(&address_book));
        let (responder, own) = (Rc::clone(&discovery), endpoint.clone());
        let heartbeats = Rc::new(Heartbeats::default());
        let (recorder, clock) = (Rc::clone(&heartbeats), Arc::clone(&env.clock));
        let note_hello = {
            let (heartbeats, states, clock) = (
                Rc::clone(&heartbeats),
                Arc::clone(published),
                Arc::clone(&clock),
            );
            move |hello: &Hello| {
                heartbeats
                    .hellos
                    .note(hello, &states.load().topology, clock.monotonic())
            }
        };
        let (note_raft_hello, note_discovery_hello) = (note_hello.clone(), note_hello.clone());
        // In a large cluster, most nodes get no message of group 0 from one that has moved.
        let (beating, relaying) = (Rc::clone(&address_book), Rc::clone(&address_book));
        let (relayed, relay_clock) = (Rc::clone(&heartbeats), Arc::clone(&clock));
        let member = MemberSlot::default();
        let handlers = member
            .handlers()
            .with(&verb::ECHO, echo)
            .with(&verb::GROUP0, move |message| {
                noted.note(&message.from);
                note_raft_hello(&message.from);
                // With a full queue it is lost, and said again.
                let _ = messages.try_send((message.from.host_id, message.body));
                Reply::Now(Ok(Bytes::new()))
            })
            .with(&verb::HEARTBEAT, move |heartbeat| {
                let (host, now) = (heartbeat.from.host_id, clock.monotonic());
                let noted = recorder.record(host, &heartbeat.body, now);
                note_hello(&heartbeat.from);
                beating.note(&heartbeat.from);
                Reply::Now(noted.map(|()| encode_time(&clock)))
            })
            .with(&verb::RELAY, move |update| {
                relaying.note(&update.from);
                let (relay, now) = (update.from.host_id, relay_clock.monotonic());
                Reply::Now(relayed.record_update(relay, &update.body, now))
            })
            .with(&verb::DISCOVER, move |request| {
                note_discovery_hello(&request.from);
                own.membership().note_member(&request.from);
                let state = known.published.load();
                let is_member = state.topology.is_member(local.host_id);
                known.note(&request.from);
                let mut responder = responder.borrow_mut();
                responder.set_group(own.membership().group(), own.membership().group_history());
                responder.learn(known.members());
                let response =
                    responder.handle_request(request.from.address, &request.body, is_member);
                Reply::Now(response.map(Bytes::from))
            });
        let (control, incoming) = mpsc::channel(CONNECTIONS_QUEUED_MAX);
        let serving = endpoint.serve_all(handlers, incoming);
        spawn_until_stopped(tasks, "internode connections", serving)?;
        if let Some(listener) = listener {
            let (endpoint, threads) = (endpoint.clone(), ServerThreads { control, shards });
            let receiving = async move { endpoint.listen(listener, threads).await };
            spawn_until_stopped(tasks, "internode listener", Box::pin(receiving))?;
        }
        Ok(Self {
            endpoint: endpoint.clone(),
            peers: Rc::new(Peers::new(endpoint.clone(), ShardId(0))),
            address_book,
            heartbeats,
            discovery,
            seeds: Rc::new(SeedResolver::start(&options.config, storage_port, env)),
            cluster_id: expected_cluster(options),
            inbox,
            member,
        })
    }

    /// Takes up the membership of a node that had a cluster before this start, unless its peers refuse it.
    pub(super) async fn resume(
        &self,
        env: &Env,
        options: &NodeOptions,
        opened: &Opened,
    ) -> Result<(), BootError> {
        // Before anybody is answered: a slow disk may keep the first state away while a new node asks all that it knows.
        if !injected_bug!(env.bugs, DenyClusterWhileStarting) {
            self.discovery.borrow_mut().mark_member();
        }
        let discovery = self.discovery_client();
        let members = discovery.stored_members(&opened.system_cache);
        let mut members = members.context("discover the cluster")?;
        discovery.locate(&mut members).await;
        let may_have_relays = options.group0.relaying.is_large(members.len() + 1);
        let asks_all = may_have_relays && !injected_bug!(env.bugs, StartAfterFirstPing);
        let pinged = discovery.ping_members(&members, asks_all).await;
        pinged.context("use the data directory")?;
        let membership = self.endpoint.membership();
        if membership.lost_generation().is_some() || membership.superseded_by().is_some() {
            // The guard is storing its refusal.
            env.fail_stop.ended().await;
        }
        check_not_ended(env)
    }

    /// Finds the member through which a new node joins; `None` if it creates the cluster.
    pub(super) async fn discover(
        &self,
        env: &Env,
        options: &NodeOptions,
        opened: &mut Opened,
    ) -> Result<Option<HostId>, BootError> {
        let (client, startup) = (self.discovery_client(), &*options.startup);
        let join = &options.identity.join;
        let seed = if options.config.options.waits_for_cluster() {
            let stored = StoredIdentity::read(&opened.system_cache);
            let has_begun_join = stored.context("read the node's identity")?.is_some();
            let may_create = check_seed(None, join).map(drop).map_err(|error| error.why);
            let membership = self.endpoint.membership();
            wait_for_cluster(
                &client,
                membership,
                env,
                startup,
                has_begun_join,
                may_create,
            )
            .await
        } else {
            let found = client.discover(startup, env, &mut opened.store, &mut opened.system_cache);
            found.await.context("discover the cluster")?
        };
        startup.set_wait(None);
        if let Some(id) = self.cluster_id {
            let mut store = MembershipStore::new(&opened.store, env);
            store
                .save_cluster_id(id)
                .await
                .context("store the cluster ID")?;
        }
        check_seed(seed, join)
    }

    /// The search for the cluster, and for members that have moved.
    fn discovery_client(&self) -> DiscoveryClient {
        DiscoveryClient {
            peers: Rc::clone(&self.peers),
            address_book: Rc::clone(&self.address_book),
            discovery: Rc::clone(&self.discovery),
            seeds: Rc::clone(&self.seeds),
            cluster_id: self.cluster_id,
        }
    }

    /// Starts the search for members that are down at other addresses.
    pub(super) fn track_addresses(
        &self,
        env: &Env,
        heartbeats: &HeartbeatTasks,
        tasks: &TaskGroup,
    ) -> Result<(), BootError> {
        let discovery = self.discovery_client();
        let (down, reports) = (
            heartbeats.liveness.down.clone(),
            heartbeats.group0_reports.clone(),
        );
        let book = Rc::clone(&self.address_book);
        let searching = discovery.track_address_changes(env.clone(), down, reports);
        let tracking = async move {
            tokio::join!(searching, book.follow_topology());
        };
        spawn_until_stopped(tasks, "address discovery", Box::pin(tracking))
    }

    pub(super) fn heartbeat_tasks(
        &self,
        env: &Env,
        (storage, strong): (Storage, node_strong::StrongHandle),
        events: Vec<mpsc::Sender<Events>>,
    ) -> HeartbeatTasks {
        HeartbeatTasks {
            endpoint: self.endpoint.clone(),
            has_advanced: Rc::default(),
            heartbeats: Rc::clone(&self.heartbeats),
            peers: Rc::clone(&self.peers),
            address_book: Rc::clone(&self.address_book),
            clock: Arc::clone(&env.clock),
            published: Arc::clone(&self.address_book.published),
            storage,
            strong,
            group0_reports: Default::default(),
            liveness: Liveness::starting(),
            has_stalled_shard: Published::new(false),
            schemas: self.heartbeats.schemas.clone(),
            events,
        }
    }

    /// The way of the Raft log to the other nodes.
    pub(super) fn into_transport(self, seed: Option<HostId>) -> PeerTransport {
        let Self {
            peers,
            address_book,
            inbox,
            ..
        } = self;
        let names = Rc::clone(&address_book);
        let name = Box::new(move |host: HostId| match names.peer(host) {
            Some(peer) => peer.address.ip().to_string(),
            None => host.to_string(),
        });
        let outbox: Outbox = Box::new(move |to, message| match address_book.peer(to) {
            Some(peer) => peers.notify(peer, &verb::GROUP0, &message),
            None => tracing::debug!(%to, "dropping a Raft message: the node's address is unknown"),
        });
        PeerTransport {
            seeds: Vec::from_iter(seed),
            inbox,
            outbox,
            name,
        }
    }
}
