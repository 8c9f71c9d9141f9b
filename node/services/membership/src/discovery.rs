//! Finds the cluster of a new node through the seeds, and members that have moved to other addresses.

mod seed_failures;
mod seed_resolver;
mod survey;

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use cql_types::{HostId, Uuid};
use futures_util::future::{LocalBoxFuture, join_all};
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_api::Startup;
use node_cluster::SystemTableCache;
use node_env::{Backoff, ColdCollect as _, ColdFromIter as _, Deadline, Env, Published};
use node_group0::{Discovery, DiscoveryOutcome, Reports, SeedStatus};
use node_local::{LocalFrame, LocalStore};
use node_rpc::{CallError, Peer, Peers, verb};
use system_tables::TableError;
use system_tables::system::{discovery, peers};

use crate::LOGGER;
use crate::address_book::AddressBook;
use seed_failures::{SeedFailure, SeedFailures};
use survey::Survey;

pub use seed_resolver::SeedResolver;

/// Between two rounds of questions for the cluster.
const ROUND_PERIOD: Duration = Duration::from_millis(100);

/// How long a node may take to say whom it knows.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);

/// How often the log says whom a new node waits for.
const WARNING_PERIOD: Duration = Duration::from_secs(10);

/// How long peers may take to forget the former address of a node that has moved.
const DUPLICATE_TIMEOUT: Duration = Duration::from_secs(5);

/// How often a node that leaves out the search for members looks whether there still are relays.
const RELAYS_PERIOD: Duration = Duration::from_secs(5);

/// How often a node that waits to join looks for members.
const JOIN_SEARCH_PERIOD: Duration = Duration::from_secs(5);

/// The wait between two searches for members that are down.
const BACKOFF: Backoff = Backoff::new(Duration::from_secs(1), Duration::from_secs(20));

/// Sends discovery requests to seeds and known peers.
#[derive(Clone)]
pub struct DiscoveryClient {
    /// The connections to other nodes.
    pub peers: Rc<Peers>,
    /// The addresses that discovery adds to.
    pub address_book: Rc<AddressBook>,
    /// What is known of the seeds and their peers so far.
    pub discovery: Rc<RefCell<Discovery>>,
    /// Where the seeds are.
    pub seeds: Rc<SeedResolver>,
    /// The only cluster that this node may join.
    pub cluster_id: Option<Uuid>,
}

impl DiscoveryClient {
    /// Finds a node that belongs to the cluster of this new one; `None` if this one founds it.
    pub fn discover<'a>(
        &'a self,
        startup: &'a Startup,
        env: &'a Env,
        store: &'a mut LocalStore,
        system_cache: &'a mut SystemTableCache,
    ) -> LocalBoxFuture<'a, Result<Option<HostId>, Box<dyn Error>>> {
        Box::pin(self.find_member(startup, env, store, system_cache))
    }

    async fn find_member(
        &self,
        startup: &Startup,
        env: &Env,
        store: &mut LocalStore,
        system_cache: &mut SystemTableCache,
    ) -> Result<Option<HostId>, Box<dyn Error>> {
        let key = discovery::Key {
            key: "peers".to_owned(),
        };
        let mut next_warning = Deadline::after(RESPONSE_TIMEOUT);
        let mut failures = SeedFailures::default();
        // Peers may ask during the first lookup.
        self.discovery.borrow_mut().set_unresolved_seed(true);
        loop {
            let stored = discovery::read(system_cache, &key)?;
            self.discovery.borrow_mut().learn(
                stored
                    .iter()
                    .map(|row| (row.ip_addr, self.address_book.storage_port).into()),
            );
            let seeds = self.seeds.resolve().await;
            // A further address of a name counts once a node has responded there.
            let mut further = &seeds.others - &seeds.firsts;
            // These may have found a member since, while a silent node holds up the next round.
            further.extend(self.discovery.borrow().resolving_peers());
            let request = self.discovery.borrow().request();
            join_all(further.iter().map(|address| self.query(*address, &request))).await;
            self.discovery.borrow_mut().learn(seeds.firsts);
            let unknown_names = seeds.unresolved;
            let has_unresolved = !unknown_names.is_empty();
            self.discovery
                .borrow_mut()
                .set_unresolved_seed(has_unresolved);
            let round = self.query_all().await;
            let mut frame = LocalFrame::on(system_cache);
            for (host, address) in self.discovery.borrow().addresses() {
                let row = discovery::Row {
                    ip_addr: address.ip(),
                    raft_server_id: host.0,
                };
                if !stored.contains(&row) {
                    frame.write(discovery::upsert(&key, &row, env.clock.write_time()))?;
                }
            }
            if !frame.mutations().is_empty() {
                store.wait_for_capacity(frame.bytes()).await?;
                store.write(&frame).await?;
                *system_cache = frame.system_cache().clone();
            }
            let found = self.discovery.borrow_mut().decide();
            match found {
                Some(DiscoveryOutcome::Join(member)) => {
                    let mut advertised = self.address_book.advertised.borrow_mut();
                    advertised.extend(self.discovery.borrow().addresses());
                    return Ok(Some(member));
                }
                Some(DiscoveryOutcome::CreateCluster) => return Ok(None),
                None => {}
            }
            let founder = self.discovery.borrow().addresses().min();
            failures.record(round, founder.is_some() || has_unresolved)?;
            if next_warning.has_passed() {
                next_warning = Deadline::after(WARNING_PERIOD);
                let mut silent = Vec::from_iter(failures.describe().chain(unknown_names));
                silent.extend(self.discovery.borrow().resolving_peers().map(|peer| {
                    format!("node {peer} (it cannot resolve a seed, which its log names)")
                }));
                let wait = match founder.filter(|_| silent.is_empty()) {
                    Some((_, address)) => format!(
                        "node {address} is to create the cluster, and its log says what it waits for"
                    ),
                    None => format!(
                        "{}; a new cluster forms only when all seeds, and all nodes \
                         discovered by an earlier start, have responded; empty the workdir to forget the latter",
                        silent.join(", ")
                    ),
                };
                tracing::warn!(target: LOGGER, "waiting for other nodes: {wait}");
                startup.set_wait(Some(format!("waiting for other nodes: {wait}")));
            }
            let (pending, _) = self.discovery.borrow().pending_requests();
            if pending.is_empty() {
                // Another one is to found the cluster.
                self.discovery.borrow_mut().start_new_round();
            }
            tokio::time::sleep(ROUND_PERIOD).await;
        }
    }

    /// The other members of the cluster, as the last run has stored them.
    pub fn stored_members(&self, system_cache: &SystemTableCache) -> Result<Vec<Peer>, TableError> {
        let members = peers::scan(system_cache)?
            .into_iter()
            .map(|(key, row)| Peer {
                address: (key.peer, self.address_book.storage_port).into(),
                host_id: row.host_id.map(HostId),
            });
        Ok(members.collect())
    }

    /// Corrects the stored addresses of members by the names of the seeds, since all may have moved while this node was down.
    pub fn locate<'a>(&'a self, members: &'a mut [Peer]) -> LocalBoxFuture<'a, ()> {
        Box::pin(self.correct_addresses(members))
    }

    async fn correct_addresses(&self, members: &mut [Peer]) {
        if !self.seeds.has_names() {
            return;
        }
        let found = BTreeMap::cold_from_iter(self.survey().await.members(None).unwrap_or_default());
        for member in members {
            if let Some(address) = member.host_id.and_then(|host| found.get(&host)) {
                member.address = *address;
            }
        }
        self.address_book.advertised.borrow_mut().extend(found);
    }

    /// Keeps a node that waits to join informed of the members, which may move or go away meanwhile.
    async fn track_join_contacts(&self, contacts: &Published<Vec<HostId>>) {
        let is_waiting = || {
            let state = self.address_book.published.load();
            state.local.join.waits && state.topology.nodes.is_empty()
        };
        let mut next = Deadline::after(JOIN_SEARCH_PERIOD);
        while is_waiting() {
            if next.has_passed() {
                let members = self
                    .survey()
                    .await
                    .members(self.cluster_id)
                    .unwrap_or_default();
                contacts.publish(Vec::from_iter(members.iter().map(|(host, _)| *host)));
                self.address_book.advertised.borrow_mut().extend(members);
                next = Deadline::after(JOIN_SEARCH_PERIOD);
            }
            tokio::time::sleep(ROUND_PERIOD).await;
        }
    }

    /// Asks every address that the seeds have now, and no other.
    pub(crate) async fn survey(&self) -> Survey {
        let seeds = self.seeds.resolve().await;
        let request = self.discovery.borrow().request();
        let responses = join_all(seeds.others.iter().map(async |address| {
            let response = self
                .call(*address, &request)
                .await
                .map_err(|failure| failure.why)?;
            SeedStatus::decode(&response).map_err(|bad| bad.to_string())
        }))
        .await;
        let mut survey = Survey {
            responses: BTreeMap::new(),
            failures: seeds.unresolved,
            has_own: seeds.has_own,
        };
        for (address, response) in seeds.others.into_iter().zip(responses) {
            match response {
                Ok(status) => _ = survey.responses.insert(address, status),
                Err(why) => survey.failures.push(format!("{address} ({why})")),
            }
        }
        survey
    }

    /// Calls the members that an old node knows, until one answers or none does. Their hellos may reveal an older copy, which
    /// must not start group 0: as the only voter it would commit entries in the place of those that it has forgotten.
    ///
    /// They may also say that this node runs at another address. A copy must not serve then, as its writes would reach nobody.
    ///
    /// In a large cluster only the relays may know either, so with `asks_all` it waits for every member.
    pub fn ping_members<'a>(
        &'a self,
        members: &'a [Peer],
        asks_all: bool,
    ) -> LocalBoxFuture<'a, Result<(), String>> {
        Box::pin(self.ping_until_unique(members, asks_all))
    }

    async fn ping_until_unique(&self, members: &[Peer], asks_all: bool) -> Result<(), String> {
        let give_up_at = Deadline::after(DUPLICATE_TIMEOUT);
        while let Some(duplicate) = self.ping(members, asks_all).await {
            if give_up_at.has_passed() {
                return Err(format!(
                    "{}, or stop the other node first if this one is to take its place",
                    connection_failure(&duplicate)
                ));
            }
            tokio::time::sleep(ROUND_PERIOD).await;
        }
        Ok(())
    }

    /// The refusal of a member that hears this node from another address. Without `asks_all`, one that accepts it overrules that.
    async fn ping(&self, members: &[Peer], asks_all: bool) -> Option<CallError> {
        let deadline = Deadline::after(RESPONSE_TIMEOUT);
        let call = |peer: &Peer| self.peers.call(*peer, &verb::ECHO, b"", deadline);
        let mut calls = FuturesUnordered::from_iter(members.iter().map(call));
        let mut duplicate = None;
        while let Some(response) = calls.next().await {
            if response.is_ok() && !asks_all {
                return None;
            }
            duplicate = response
                .err()
                .filter(CallError::is_duplicate_host_id)
                .or(duplicate);
        }
        duplicate
    }

    /// Looks for members that are down at other addresses; never ends. One that has moved calls the others, but when all have, as
    /// containers do, only the names of the seeds are left.
    pub fn track_address_changes(
        self,
        env: Env,
        down: Published<BTreeSet<HostId>>,
        reports: Reports,
    ) -> LocalBoxFuture<'static, ()> {
        Box::pin(self.search_moved_members(env, down, reports))
    }

    async fn search_moved_members(
        self,
        env: Env,
        down: Published<BTreeSet<HostId>>,
        reports: Reports,
    ) {
        self.track_join_contacts(&reports.join_contacts).await;
        self.probe_seeds().await;
        let (mut down, mut retries) = (down.subscribe(), 0_u32);
        let mut rng = env.rng("discovery backoff");
        loop {
            while down.load().is_empty() {
                self.discovery.borrow_mut().forget_addresses();
                down.changed().await;
                retries = 0;
            }
            if !reports.relays.load().is_empty() && !self.misses_half(down.load()) {
                // A search asks all nodes for all addresses. One that has moved finds the others, which are up, by itself.
                let _is_time = tokio::time::timeout(RELAYS_PERIOD, down.changed()).await;
                continue;
            }
            let found = self.search().await.into_iter();
            let found = found.filter(|(host, _)| down.load().contains(host));
            self.address_book.advertised.borrow_mut().extend(found);
            tokio::time::sleep(BACKOFF.with_jitter(retries, &mut rng)).await;
            retries = retries.saturating_add(1);
        }
    }

    /// Asks the seeds, the members and this node's callers, and then the addresses that those name. Returns who has responded.
    async fn search(&self) -> Vec<(HostId, SocketAddr)> {
        let seeds = self.seeds.resolve().await.others.into_iter();
        self.discovery
            .borrow_mut()
            .learn(seeds.chain(self.address_book.members()));
        self.discovery.borrow_mut().start_new_round();
        let silent = self.query_all().await;
        let (named, request) = self.discovery.borrow().pending_requests();
        let named = named
            .into_iter()
            .filter(|address| !silent.contains_key(address));
        join_all(named.map(|address| self.query(address, &request))).await;
        // Every restart of a container leaves an address behind, and these would fill the list.
        let mut discovery = self.discovery.borrow_mut();
        let found = Vec::from_iter(discovery.addresses());
        discovery.forget_addresses();
        discovery.learn(found.iter().map(|(_, address)| *address));
        found
    }

    fn misses_half(&self, down: &BTreeSet<HostId>) -> bool {
        let state = self.address_book.published.load();
        2 * down.len() >= state.topology.present().count()
    }

    /// A node that is alone calls nobody else. If its seeds belong to another cluster, their refusal says so in its log.
    async fn probe_seeds(&self) {
        let mut states = self.address_book.published.subscribe();
        while states.load().topology.nodes.is_empty() {
            states.changed().await;
        }
        let is_alone = states.seen().topology.present().nth(1).is_none();
        drop(states);
        if is_alone {
            self.survey().await;
        }
    }

    /// Asks all that have not responded yet; gives those that still have not.
    async fn query_all(&self) -> BTreeMap<SocketAddr, SeedFailure> {
        let (pending, request) = self.discovery.borrow().pending_requests();
        let queries = pending.iter().map(async |address| {
            let failure = self.query(*address, &request).await.err()?;
            tracing::debug!(target: LOGGER, %address, why = failure.why, "no response from seed yet");
            Some((*address, failure))
        });
        join_all(queries).await.into_iter().flatten().cold_collect()
    }

    async fn call(&self, address: SocketAddr, request: &[u8]) -> Result<Bytes, SeedFailure> {
        let peer = Peer {
            address,
            host_id: None,
        };
        let deadline = Deadline::after(RESPONSE_TIMEOUT);
        let call = self.peers.call(peer, &verb::DISCOVER, request, deadline);
        call.await.map_err(|error| SeedFailure {
            why: connection_failure(&error),
            has_other_name: error.is_other_cluster_name(),
        })
    }

    async fn query(&self, address: SocketAddr, request: &[u8]) -> Result<(), SeedFailure> {
        let response = self.call(address, request).await?;
        let mut discovery = self.discovery.borrow_mut();
        let handled = discovery.handle_response(address, &response);
        handled.map_err(|bad| SeedFailure {
            why: bad.to_string(),
            has_other_name: false,
        })
    }
}

/// Why a call has failed, without what became of its request: these calls change nothing.
fn connection_failure(error: &CallError) -> String {
    if let CallError::NotSent(why) = error {
        why.to_string()
    } else {
        error.to_string()
    }
}
