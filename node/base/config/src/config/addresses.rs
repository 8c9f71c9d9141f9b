//! Addresses and ports: what listens where, what others are told, and whether that fits together.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use super::Config;
use crate::encryption::ClientEncryption;
use crate::host::{Host, Seed};
use crate::problem::{ConfigError, Problem};

fn url(socket: (IpAddr, u16), encryption: &ClientEncryption, path: &str) -> String {
    let scheme = if encryption.tls.is_some() {
        "https"
    } else {
        "http"
    };
    format!("{scheme}://{}/{path}", SocketAddr::from(socket))
}

impl Config {
    /// The hosts whose addresses a node needs before it can start. Look them up, and go on with [`Config::with_hosts`].
    /// Only a configuration without any can be asked for addresses at once.
    pub fn host_names(&self) -> impl Iterator<Item = &str> {
        let own = self.own_hosts().map(|(_, host)| host);
        let seeds = self.options.seeds.0.iter().map(|seed| &seed.host);
        // Such a node need not know whether it is its own seed, so a slow name server does not delay its probes.
        let seeds = seeds.filter(|_| !self.options.waits_for_cluster());
        own.chain(seeds).filter_map(Host::name)
    }

    /// The same configuration, with the addresses that its hosts have, or why they were not found.
    ///
    /// # Errors
    /// A host of this node was not found, or the addresses contradict each other.
    pub fn with_hosts(
        mut self,
        found: BTreeMap<String, Result<Vec<IpAddr>, String>>,
    ) -> Result<Self, ConfigError> {
        let missing = self.own_hosts().filter_map(|(option, host)| {
            let why = found.get(host.name()?)?.as_ref().err()?;
            let hint = format!(
                "cannot resolve host ({why}); use an IP address, or add the name to DNS or /etc/hosts"
            );
            Some(self.problem(option, hint))
        });
        let missing: Vec<Problem> = missing.collect();
        if !missing.is_empty() {
            return Err(ConfigError::Values(missing));
        }
        let hosts = found.into_iter();
        self.hosts = hosts
            .map(|(name, addresses)| (name, addresses.unwrap_or_default()))
            .collect();
        self.checked()
    }

    /// The hosts that this node is, by their options.
    fn own_hosts(&self) -> impl Iterator<Item = (&'static str, &Host)> {
        let options = &self.options;
        let hosts = [
            ("listen_address", Some(&options.listen_address)),
            ("broadcast_address", options.broadcast_address.as_ref()),
            ("rpc_address", Some(&options.rpc_address)),
            (
                "broadcast_rpc_address",
                options.broadcast_rpc_address.as_ref(),
            ),
            ("api_address", options.api_address.as_ref()),
            ("prometheus_address", options.prometheus_address.as_ref()),
        ];
        hosts
            .into_iter()
            .filter_map(|(option, host)| Some((option, host?)))
    }

    /// The address of a host of this node.
    fn address(&self, host: &Host) -> IpAddr {
        match host {
            Host::Address(address) => *address,
            Host::Name(name) => self.found(name).unwrap_or_else(|| {
                unreachable!("{name} is looked up before anybody asks for its address")
            }),
        }
    }

    /// The address that a name had when the node started.
    fn found(&self, name: &str) -> Option<IpAddr> {
        let addresses = self.hosts.get(name)?.iter().copied();
        // IPv4 first, as Java does: the nodes of a mixed network should choose alike.
        addresses.min_by_key(IpAddr::is_ipv6)
    }

    fn listen_address(&self) -> IpAddr {
        self.address(&self.options.listen_address)
    }

    /// Address that other nodes are told.
    #[must_use]
    pub fn broadcast_address(&self) -> IpAddr {
        let advertised = self.options.broadcast_address.as_ref();
        self.address(advertised.unwrap_or(&self.options.listen_address))
    }

    /// Address that drivers are told.
    #[must_use]
    pub fn broadcast_rpc_address(&self) -> IpAddr {
        let advertised = self.options.broadcast_rpc_address.as_ref();
        self.address(advertised.unwrap_or(&self.options.rpc_address))
    }

    /// Where the node listens for other nodes.
    #[must_use]
    pub fn storage(&self) -> (IpAddr, u16) {
        (self.listen_address(), self.options.storage_port)
    }

    /// Where the node listens for drivers.
    #[must_use]
    pub fn native(&self) -> (IpAddr, u16) {
        let address = self.address(&self.options.rpc_address);
        (address, self.options.native_transport_port)
    }

    /// Port where drivers choose the shard.
    #[must_use]
    pub fn shard_aware_port(&self) -> Option<u16> {
        Some(self.options.native_shard_aware_transport_port)
            .filter(|port| *port != 0 && self.options.enable_shard_aware_drivers)
    }

    /// Where the REST interface listens.
    #[must_use]
    pub fn api(&self) -> Option<(IpAddr, u16)> {
        self.admin_socket(self.options.api_address.as_ref(), self.options.api_port)
    }

    /// Where the metrics are.
    #[must_use]
    pub fn prometheus(&self) -> Option<(IpAddr, u16)> {
        let host = self.options.prometheus_address.as_ref();
        self.admin_socket(host, self.options.prometheus_port)
    }

    /// The URL of the console, unless the REST API is disabled.
    #[must_use]
    pub fn console_url(&self) -> Option<String> {
        Some(url(self.api()?, &self.options.api_encryption_options, ""))
    }

    /// The URL that Prometheus scrapes, unless its port is disabled.
    #[must_use]
    pub fn metrics_url(&self) -> Option<String> {
        let encryption = &self.options.prometheus_encryption_options;
        Some(url(self.prometheus()?, encryption, "metrics"))
    }

    /// Where the node listens for operators, if it does.
    fn admin_socket(&self, host: Option<&Host>, port: u16) -> Option<(IpAddr, u16)> {
        let address = self.address(host.unwrap_or(&self.options.listen_address));
        Some((address, port)).filter(|(_, port)| *port != 0)
    }

    /// Addresses and ports that cannot be, or not together.
    pub(super) fn address_conflicts(&self) -> Vec<Problem> {
        let mut problems = self.port_conflicts();
        for (advertised, listens, other) in [
            (
                self.broadcast_rpc_address(),
                "rpc_address",
                "broadcast_rpc_address",
            ),
            (
                self.broadcast_address(),
                "listen_address",
                "broadcast_address",
            ),
        ] {
            if advertised.is_unspecified() {
                let hint = format!(
                    "a wildcard address cannot be advertised; set {other} to a reachable address"
                );
                problems.push(self.problem(listens, hint));
            }
        }
        problems
    }

    /// The seeds that are not this node itself. Without any it is the first of its cluster.
    pub fn other_seeds(&self) -> impl Iterator<Item = &Seed> {
        let seeds = self.options.seeds.0.iter();
        seeds.filter(|seed| !self.is_own(&seed.host))
    }

    /// Whether the seeds named no other node at the start. A name can stand for this node and for others.
    #[must_use]
    pub fn is_own_only_seed(&self) -> bool {
        let is_ipv4 = self.broadcast_address().is_ipv4();
        let names = self
            .options
            .seeds
            .0
            .iter()
            .filter_map(|seed| seed.host.name());
        let records = names.filter_map(|name| self.hosts.get(name)).flatten();
        let mut records = records.filter(|address| address.is_ipv4() == is_ipv4);
        self.other_seeds().next().is_none()
            && records.all(|address| self.is_own(&Host::Address(*address)))
    }

    /// Whether a seed is this node itself.
    #[must_use]
    pub fn is_own(&self, seed: &Host) -> bool {
        let own = [self.broadcast_address(), self.listen_address()];
        // Options files come with 127.0.0.1 as their seed: on a node with an address in a network that is itself.
        let in_network = !own.iter().any(IpAddr::is_loopback);
        let is_own =
            |address: &IpAddr| own.contains(address) || in_network && address.is_loopback();
        match seed {
            Host::Address(address) => is_own(address),
            Host::Name(name) => self.hosts.get(name).into_iter().flatten().any(is_own),
        }
    }

    /// Warnings of names that mean this machine on itself and something else elsewhere. Many systems have their own name in
    /// `/etc/hosts` with an address such as 127.0.1.1.
    pub(super) fn loopback_warnings(&self) -> impl Iterator<Item = String> {
        let admin_options = ["api_address", "prometheus_address"];
        let hosts = self.own_hosts();
        let hosts = hosts.filter(move |(option, _)| !admin_options.contains(option));
        hosts.filter_map(|(option, host)| {
            let name = host.name()?;
            let address = self.found(name).filter(IpAddr::is_loopback)?;
            Some(format!(
                "{option} is {name}, which resolves to the loopback address {address} and is unreachable \
                 from other machines; use an IP address"
            ))
        })
    }

    /// Ports that two listeners want.
    fn port_conflicts(&self) -> Vec<Problem> {
        let native = self.native();
        let shard_aware = self.shard_aware_port().map(|port| (native.0, port));
        let listeners = [
            ("native_transport_port", Some(native)),
            ("native_shard_aware_transport_port", shard_aware),
            ("storage_port", Some(self.storage())),
            ("api_port", self.api()),
            ("prometheus_port", self.prometheus()),
        ];
        let mut taken: Vec<(&'static str, (IpAddr, u16))> = Vec::new();
        let mut problems = Vec::new();
        for (name, listener) in listeners {
            let Some((address, port)) = listener else {
                continue;
            };
            let clash = taken.iter().find(|(_, (other, taken_port))| {
                *taken_port == port
                    && (*other == address || other.is_unspecified() || address.is_unspecified())
            });
            if let Some((other, _)) = clash {
                problems.push(
                    self.problem(name, format!("conflicts with {other}; choose another port")),
                );
            }
            taken.push((name, (address, port)));
        }
        problems
    }
}
