//! Looks up where the seeds are now.
//!
//! A lookup blocks for many seconds while a name server is down, and cannot be cancelled. So each name has a thread of its own,
//! apart from the pool on which shards rely, and a late answer counts for the next round.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use node_config::{Config, Host, Seed};
use node_env::{Deadline, Env};
use tokio::sync::{mpsc, watch};

/// How long a round waits for an answer before it uses the last one.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

type Answer = Result<Vec<IpAddr>, String>;

/// The seeds of a node. Its threads end when it is dropped.
pub struct SeedResolver {
    config: Config,
    storage_port: u16,
    seeds: Vec<(Seed, Source)>,
}

enum Source {
    Address(IpAddr),
    Name(mpsc::Sender<()>, watch::Receiver<Answer>),
}

/// Where the seeds are at one moment.
#[derive(Debug, Default)]
pub(super) struct SeedAddresses {
    /// All addresses but this node's.
    pub(super) others: BTreeSet<SocketAddr>,
    /// The first address of each seed that is not this node. Its further addresses may be interfaces on which no node listens.
    pub(super) firsts: BTreeSet<SocketAddr>,
    /// Whether other nodes with these seeds would ask this node.
    pub(super) has_own: bool,
    /// The names that have no address, each with the reason.
    pub(super) unresolved: Vec<String>,
}

impl SeedResolver {
    /// Starts a thread for each name among the seeds.
    #[must_use]
    pub fn start(config: &Config, storage_port: u16, env: &Env) -> Self {
        let seeds = config.options.seeds.0.iter();
        let seeds = seeds.map(|seed| (seed.clone(), Source::start(&seed.host, env)));
        Self {
            config: config.clone(),
            storage_port,
            seeds: seeds.collect(),
        }
    }

    pub(super) fn has_names(&self) -> bool {
        self.seeds
            .iter()
            .any(|(_, source)| matches!(source, Source::Name(..)))
    }

    pub(super) async fn resolve(&self) -> SeedAddresses {
        let answers = join_all(self.seeds.iter().map(|(_, source)| source.addresses())).await;
        let mut found = SeedAddresses {
            has_own: self.seeds.is_empty(),
            ..SeedAddresses::default()
        };
        for ((seed, _), answer) in self.seeds.iter().zip(answers) {
            match answer {
                Ok(addresses) => self.add(seed, addresses, &mut found),
                Err(_) if self.config.is_own(&seed.host) => {}
                Err(why) => found.unresolved.push(format!("{seed}: {why}")),
            }
        }
        found
    }

    fn add(&self, seed: &Seed, mut addresses: Vec<IpAddr>, found: &mut SeedAddresses) {
        let first = addresses.first().copied();
        // With two stacks each node has two records, and listens on one of them.
        let is_ipv4 = self.config.broadcast_address().is_ipv4();
        if addresses.iter().any(|address| address.is_ipv4() == is_ipv4) {
            addresses.retain(|address| address.is_ipv4() == is_ipv4);
        }
        let count = addresses.len();
        addresses.retain(|address| !self.config.is_own(&Host::Address(*address)));
        let has_own = addresses.len() < count;
        found.has_own |= has_own;
        let port = seed.port.unwrap_or(self.storage_port);
        let socket = |address: &IpAddr| SocketAddr::new(*address, port);
        if !self.config.is_own(&seed.host) {
            // The seed may listen on the other stack, where release 0.4 found it by its first record.
            let is_one_other_node = !has_own && !self.config.options.waits_for_cluster();
            let first = first.as_ref().filter(|_| is_one_other_node);
            let first = first.or(addresses.first()).map(socket);
            found.firsts.extend(first);
            found.others.extend(first);
        }
        found.others.extend(addresses.iter().map(socket));
    }
}

impl Source {
    fn start(host: &Host, env: &Env) -> Self {
        let name = match host {
            Host::Address(address) => return Self::Address(*address),
            Host::Name(name) => name.clone(),
        };
        let (requests, mut inbox) = mpsc::channel(1);
        let (answer, answers) =
            watch::channel(Err("the name server has not answered yet".to_owned()));
        let resolver = Arc::clone(&env.resolver);
        let serving = async move {
            while inbox.recv().await.is_some() {
                drop(answer.send_replace(match resolver.addresses(&name) {
                    Ok(none) if none.is_empty() => Err("the host has no address".to_owned()),
                    found => found.map_err(|error| error.to_string()),
                }));
            }
        };
        env.spawn
            .shard("seed lookup", Box::new(|| Box::pin(serving)));
        Self::Name(requests, answers)
    }

    async fn addresses(&self) -> Answer {
        let (requests, mut answers) = match self {
            Self::Address(address) => return Ok(vec![*address]),
            Self::Name(requests, answers) => (requests, answers.clone()),
        };
        answers.mark_unchanged();
        // A request that is queued already serves this round too.
        let _is_queued = requests.try_send(());
        let _is_new = Deadline::after(ANSWER_TIMEOUT).run(answers.changed()).await;
        answers.borrow().clone()
    }
}

#[cfg(test)]
mod tests {
    use node_config::{Bytes, Loaded, Machine, Sources, load};

    use super::*;

    /// The addresses that the node at 10.0.0.1 waits for, if its seed has these records.
    fn firsts(wait_for_init: bool, records: &[&str]) -> Vec<String> {
        let line = format!(
            "messina --listen-address 10.0.0.1 --seeds seed --wait-for-init={wait_for_init}"
        );
        let sources = Sources {
            arguments: line.split(' ').map(Into::into).collect(),
            environment: Vec::new(),
            read_file: &|_| Err(std::io::ErrorKind::NotFound.into()),
            own_address: &|| panic!("nothing asks for it"),
            machine: Machine {
                processors: 4,
                memory: Bytes(8 << 30),
            },
            engines: &["lsm"],
        };
        let config = match load(sources) {
            Ok(Loaded::Run(config)) => config,
            other => panic!("{other:?}"),
        };
        let resolver = SeedResolver {
            config: Config::clone(&config),
            storage_port: 7000,
            seeds: Vec::new(),
        };
        let records = records.iter().map(|text| text.parse().unwrap()).collect();
        let mut found = SeedAddresses::default();
        resolver.add(&config.options.seeds.0[0], records, &mut found);
        assert!(found.firsts.is_subset(&found.others));
        Vec::from_iter(found.firsts.iter().map(|one| one.ip().to_string()))
    }

    #[test]
    fn a_dual_stack_seed_is_expected_at_its_first_record() {
        assert_eq!(firsts(false, &["fd00::2", "10.0.0.2"]), ["fd00::2"]);
        assert_eq!(firsts(false, &["10.0.0.2", "fd00::2"]), ["10.0.0.2"]);
    }

    #[test]
    fn a_name_of_many_nodes_counts_in_the_own_address_family() {
        assert_eq!(firsts(true, &["fd00::2", "10.0.0.2"]), ["10.0.0.2"]);
        assert_eq!(
            firsts(false, &["fd00::1", "10.0.0.1", "10.0.0.2"]),
            ["10.0.0.2"]
        );
    }
}
