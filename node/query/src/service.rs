//! State shared by connections: those of a shard, and those of all shards.

use std::rc::Rc;
use std::sync::Arc;

use cql_protocol::{Compression, ErrorCode, Limits, Supported, Version};
use cql_types::length_usize;
use node_coordinator::Coordinator;
use node_env::{Env, FailStop, Published, Sampling, Setting};
use node_group0::Group0Handle;

use crate::client_memory::ClientMemory;
use crate::connected::ConnectedClients;
use crate::counters::RequestCounters;
use crate::events::EventHub;
use crate::exec::Executor;
use crate::inbound::RequestMemory;
use crate::limits::{QueryLimits, QueryOptions};
use crate::rates::Rates;
use crate::routing::ShardAwareness;
use crate::session::{METADATA_ID, RATE_LIMIT_ERROR};
use crate::statement_cache::StatementCache;

/// A node's state for the clients of all its shards. Clones share it.
#[derive(Debug, Clone)]
pub struct Clients {
    /// Limits of requests; new ones count for the next request.
    pub limits: Published<QueryLimits>,
    /// Which requests are traced unasked.
    pub sampling: Published<Sampling>,
    rates: Rates,
    /// Prepared statements.
    pub statements: StatementCache,
    /// Those who are connected, by shard.
    pub connected: Arc<[Arc<ConnectedClients>]>,
    /// The memory of large requests.
    pub(crate) requests: RequestMemory,
    frame_bytes: usize,
    /// For requests under way and answers that wait, on one shard.
    kept_bytes: usize,
    /// The version of CQL that the node says it speaks.
    cql_version: &'static str,
    shard_awareness: Option<ShardAwareness>,
}

impl Clients {
    /// For a node with so many shards.
    #[must_use]
    pub fn new(options: &QueryOptions, shards: u32, cql_version: &'static str) -> Self {
        // Many small requests may take as much as a few large ones.
        let kept_bytes = options.request_bytes / u64::from(shards);
        Self {
            limits: Published::new(options.limits),
            sampling: Published::new(Sampling::default()),
            rates: Rates::default(),
            statements: StatementCache::new(options.statement_bytes),
            connected: (0..shards).map(|_| Arc::default()).collect(),
            requests: RequestMemory::new(options.request_bytes),
            frame_bytes: options.frame_bytes,
            kept_bytes: length_usize(kept_bytes),
            cql_version,
            shard_awareness: options.shard_awareness,
        }
    }

    /// The part of the answer to OPTIONS that is the same on all shards.
    fn supported(&self) -> Vec<(String, Vec<String>)> {
        let versions = Version::ALL.iter().map(ToString::to_string);
        let compressions = Compression::ALL.iter().map(|one| one.name().to_owned());
        vec![
            ("CQL_VERSION".to_owned(), vec![self.cql_version.to_owned()]),
            ("COMPRESSION".to_owned(), compressions.collect()),
            ("PROTOCOL_VERSIONS".to_owned(), versions.collect()),
            ("CLIENT_OPTIONS".to_owned(), vec![String::new()]),
            (METADATA_ID.to_owned(), vec![String::new()]),
            (
                RATE_LIMIT_ERROR.to_owned(),
                vec![format!("ERROR_CODE={}", ErrorCode::RateLimitError.code())],
            ),
        ]
    }
}

/// State shared by the connections of one shard.
pub struct Service {
    /// Runs requests.
    pub executor: Executor,
    /// Where events come from.
    pub(crate) events: EventHub,
    /// The answer to OPTIONS.
    pub(crate) supported: Supported,
    /// Limits of frames.
    pub(crate) limits: Limits,
    /// The memory of large requests, of all shards.
    pub(crate) requests: RequestMemory,
    /// The memory of requests under way and of answers that wait.
    pub(crate) kept: ClientMemory,
    /// The connections' request counters.
    pub counters: Arc<RequestCounters>,
    /// Whose they are.
    pub(crate) connected: Arc<ConnectedClients>,
    /// Once the node has ended, no answer leaves.
    pub(crate) fail_stop: FailStop,
    pub(crate) sampling: Setting<Sampling>,
}

impl Service {
    /// For the shard of `coordinator`.
    #[must_use]
    pub fn new(
        clients: &Clients,
        coordinator: Rc<Coordinator>,
        group0: Group0Handle,
        events: EventHub,
        counters: Arc<RequestCounters>,
        env: &Env,
    ) -> Self {
        let Some(connected) = clients.connected.get(coordinator.shard().index()) else {
            unreachable!("there are clients for each shard");
        };
        let mut supported = clients.supported();
        supported.push((
            "SCYLLA_HOST_ID".to_owned(),
            vec![coordinator.state().local.host_id.to_string()],
        ));
        if let Some(awareness) = clients.shard_awareness {
            supported.extend(awareness.supported(&coordinator.state().local, coordinator.shard()));
        }
        let executor = Executor::new(
            coordinator,
            clients.statements.clone(),
            group0,
            Setting::from(&clients.limits),
            clients.rates.clone(),
            Arc::clone(&env.spawn),
        );
        Self {
            executor,
            events,
            supported: Supported::new(&supported),
            limits: Limits {
                body: clients.frame_bytes,
                ..Limits::default()
            },
            requests: clients.requests.clone(),
            kept: ClientMemory::new(clients.kept_bytes),
            counters,
            connected: Arc::clone(connected),
            fail_stop: env.fail_stop.clone(),
            sampling: Setting::from(&clients.sampling),
        }
    }

    /// Bytes that large requests take now, over all shards.
    #[must_use]
    pub fn taken_bytes(&self) -> u64 {
        self.requests.taken_bytes()
    }
}
