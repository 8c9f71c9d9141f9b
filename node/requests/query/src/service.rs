//! State that the connections of one shard share.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;

use cql_protocol::{Limits, Supported};
use node_coordinator::Coordinator;
use node_env::{Env, FailStop, InjectedBugs, Reader, Sampling, Setting};
use node_group0::Group0Handle;

use crate::client_memory::ClientMemory;
use crate::client_registry::ConnectedClients;
use crate::clients::Clients;
use crate::counters::RequestCounters;
use crate::events::EventHub;
use crate::exec::Executor;
use crate::policy::Policy;
use crate::request_memory::RequestMemory;
use crate::routing::TABLETS_ROUTING;

/// State shared by the connections of one shard.
pub struct Service {
    /// Runs requests.
    pub executor: Executor,
    /// Where events come from.
    pub(crate) events: EventHub,
    /// The response to OPTIONS.
    pub(crate) supported: Supported,
    /// Limits of frames.
    pub(crate) limits: Limits,
    /// The memory of large requests, of all shards.
    pub(crate) requests: RequestMemory,
    /// The memory of requests in flight and of responses that wait.
    pub(crate) client_memory: ClientMemory,
    /// The connections' request counters.
    pub counters: Arc<RequestCounters>,
    /// Whose they are.
    pub(crate) connected: Arc<ConnectedClients>,
    /// Once the node has ended, no response leaves.
    pub(crate) fail_stop: FailStop,
    pub(crate) sampling: Setting<Sampling>,
    pub(crate) policy: RefCell<Reader<Policy>>,

    pub(crate) bugs: InjectedBugs,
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
            unreachable!("each shard has a client registry");
        };
        let mut supported = clients.supported();
        supported.push((
            "SCYLLA_HOST_ID".to_owned(),
            vec![coordinator.state().local.host_id.to_string()],
        ));
        if let Some(awareness) = clients.shard_awareness {
            supported.extend(awareness.supported(&coordinator.state().local, coordinator.shard()));
        }
        if !clients.offers_extensions {
            supported.retain(|(key, _)| !key.starts_with("SCYLLA_") && key != TABLETS_ROUTING);
        }
        let executor = Executor::new(
            coordinator,
            clients,
            group0,
            Arc::clone(&counters),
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
            client_memory: ClientMemory::new(clients.client_memory_bytes),
            counters,
            connected: Arc::clone(connected),
            fail_stop: env.fail_stop.clone(),
            sampling: Setting::from(&clients.sampling),
            policy: RefCell::new(clients.policy.subscribe()),

            bugs: env.bugs,
        }
    }

    /// Bytes that large requests take now, over all shards.
    #[must_use]
    pub fn taken_bytes(&self) -> u64 {
        self.requests.taken_bytes()
    }
}
