//! The next step of a tablet towards its replication, whatever the load and whoever is down.

use std::mem::discriminant;

use cql_schema::{Keyspace, Replication};
use cql_types::HostId;
use node_cluster::{ClusterNode, TabletReplica, Topology};
use system_tables::types::{NodeRequest, NodeState};

use super::homes::has_replica;

/// The nodes that one replication factor counts: a data center, or the cluster.
#[derive(Debug)]
pub(crate) struct Domain<'a> {
    /// `None` for the cluster, where racks do not count, as on the ring.
    pub(crate) data_center: Option<&'a str>,
    pub(crate) factor: usize,
    /// Those that accept tablets.
    pub(crate) nodes: Vec<(HostId, &'a ClusterNode)>,
}

impl<'a> Domain<'a> {
    fn new(topology: &'a Topology, data_center: Option<&'a str>, factor: u32) -> Self {
        let mut domain = Self {
            data_center,
            factor: factor as usize,
            nodes: Vec::new(),
        };
        let usable = topology
            .present()
            .filter(|(_, node)| node.accepts_tablets());
        domain.nodes = usable.filter(|(_, node)| domain.covers(node)).collect();
        domain
    }

    pub(crate) fn covers(&self, node: &ClusterNode) -> bool {
        self.data_center.is_none_or(|name| node.data_center == name)
    }

    /// The replicas that it can have now.
    pub(crate) fn reachable(&self) -> usize {
        self.factor.min(self.nodes.len())
    }

    /// The nodes that could take another replica.
    pub(crate) fn free(
        &self,
        replicas: &[TabletReplica],
    ) -> impl Iterator<Item = (HostId, &'a ClusterNode)> {
        let nodes = self.nodes.iter().copied();
        nodes.filter(move |(host, _)| !has_replica(replicas, *host))
    }

    fn has_free(&self, replicas: &[TabletReplica]) -> bool {
        self.free(replicas).next().is_some()
    }

    /// Where it is, for a message.
    pub(crate) fn place(&self) -> String {
        self.data_center.map_or_else(
            || "the cluster".to_owned(),
            |name| format!("data center {name}"),
        )
    }
}

/// A change that a tablet needs.
#[derive(Debug)]
pub(crate) enum Step<'r> {
    /// All replicas are excluded, and it begins anew.
    Recreate,
    /// The replica of this node goes to a free one.
    Replace(HostId, &'r Domain<'r>),
    /// The replica of this node has nowhere to go, and is given up.
    Abandon(HostId),
    Add(&'r Domain<'r>),
    /// One of these nodes has a replica too many.
    Shrink(Vec<HostId>),
}

/// What the replication of one keyspace demands.
#[derive(Debug)]
pub(crate) struct Rules<'a> {
    pub(crate) topology: &'a Topology,
    pub(crate) domains: Vec<Domain<'a>>,
    /// For the last replica, if no domain has a node for it.
    pub(crate) anywhere: Domain<'a>,
    /// The replication that gives the homes.
    pub(crate) replication: Replication,
    /// Whether no domain has a node. Replicas elsewhere are then all that there is.
    pub(crate) is_homeless: bool,
    changes_strategy: bool,
}

/// The replication that the tablets of a keyspace are to have.
pub(crate) fn goal_of<'a>(topology: &'a Topology, keyspace: &'a Keyspace) -> &'a Replication {
    let change = topology.replication_changes.get(&*keyspace.name);
    change.map_or(&keyspace.replication, |change| &change.goal)
}

/// Whether a node is being drained.
pub(crate) fn is_leaving(node: &ClusterNode) -> bool {
    !node.is_excluded
        && (node.request == Some(NodeRequest::Leave) || node.state == NodeState::Decommissioning)
}

/// How many more racks a tablet is in after a move, given the racks of its other replicas.
pub(crate) fn rack_gain(others: &[&str], from: &ClusterNode, to: &ClusterNode) -> i8 {
    i8::from(others.contains(&from.rack.as_str())) - i8::from(others.contains(&to.rack.as_str()))
}

impl<'a> Rules<'a> {
    pub(crate) fn new(topology: &'a Topology, keyspace: &Keyspace, goal: &'a Replication) -> Self {
        // Only a node alone creates tables with another strategy or no replicas; they keep one.
        let simple = |rf: u32| {
            (
                vec![Domain::new(topology, None, rf)],
                Replication::Simple { rf },
            )
        };
        let (domains, replication) = match goal {
            Replication::NetworkTopology { per_dc } => {
                let factors = per_dc.iter().filter(|(_, rf)| **rf > 0);
                let domains = factors.map(|(name, rf)| Domain::new(topology, Some(name), *rf));
                (domains.collect(), goal.clone())
            }
            Replication::Simple { rf } => simple(1.max(*rf)),
            Replication::Local | Replication::Everywhere => simple(1),
        };
        let is_homeless = domains.iter().all(|domain| domain.nodes.is_empty());
        Self {
            topology,
            domains,
            anywhere: Domain::new(topology, None, 1),
            replication: if is_homeless {
                Replication::Simple { rf: 1 }
            } else {
                replication
            },
            is_homeless,
            changes_strategy: discriminant(goal) != discriminant(&keyspace.replication),
        }
    }

    /// The replicas that a tablet can have now, in all domains.
    pub(crate) fn reachable(&self) -> usize {
        self.domains
            .iter()
            .map(Domain::reachable)
            .sum::<usize>()
            .max(1)
    }

    /// The domain in which the replica of a node counts.
    pub(crate) fn domain_of(&self, host: HostId) -> Option<&Domain<'a>> {
        let node = self.topology.nodes.get(&host)?;
        self.domains.iter().find(|domain| domain.covers(node))
    }

    /// The node, if it keeps its replicas.
    pub(crate) fn staying(&self, host: HostId) -> Option<&'a ClusterNode> {
        let node = self.topology.nodes.get(&host);
        node.filter(|node| !node.is_excluded && !is_leaving(node))
    }

    fn members(
        &self,
        domain: &Domain<'_>,
        replicas: &[TabletReplica],
    ) -> impl Iterator<Item = HostId> {
        let hosts = replicas.iter().map(|replica| replica.host);
        hosts.filter(move |host| {
            self.topology
                .nodes
                .get(host)
                .is_some_and(|node| domain.covers(node))
        })
    }

    /// The racks of the replicas that stay in a domain, except that of one node; none where racks do not count.
    pub(crate) fn racks(
        &self,
        domain: &Domain<'_>,
        replicas: &[TabletReplica],
        except: Option<HostId>,
    ) -> Vec<&'a str> {
        let hosts = self.members(domain, replicas);
        let hosts = hosts.filter(|host| domain.data_center.is_some() && Some(*host) != except);
        hosts
            .filter_map(|host| Some(self.staying(host)?.rack.as_str()))
            .collect()
    }

    /// Where the replica of a node needs a successor; `None` if there are too many anyway.
    fn vacancy(&self, host: HostId, replicas: &[TabletReplica]) -> Option<&Domain<'a>> {
        match self.domain_of(host) {
            Some(domain) => {
                (self.members(domain, replicas).count() <= domain.factor).then_some(domain)
            }
            None => self.is_homeless.then_some(&self.anywhere),
        }
    }

    /// Whether the domain of a node has fewer of these replicas than its factor.
    pub(crate) fn lacks(&self, host: HostId, replicas: &[TabletReplica]) -> bool {
        self.domain_of(host)
            .is_some_and(|domain| self.members(domain, replicas).count() < domain.factor)
    }

    /// Whether the replica of a node may go without a successor: its node goes too, or enough others are left.
    pub(crate) fn can_spare(&self, host: HostId, replicas: &[TabletReplica]) -> bool {
        self.staying(host).is_none()
            || self
                .domain_of(host)
                .is_none_or(|domain| self.surplus(domain, replicas) > 0)
    }

    /// By how many the replicas on nodes that are not excluded exceed the factor of a domain.
    pub(crate) fn surplus(&self, domain: &Domain<'_>, replicas: &[TabletReplica]) -> usize {
        let members = self.members(domain, replicas);
        let live = members.filter(|host| !self.topology.is_excluded(*host));
        live.count().saturating_sub(domain.factor)
    }

    /// How many replicas a domain has yet to get, as far as it has nodes.
    pub(crate) fn shortfall(&self, domain: &Domain<'_>, replicas: &[TabletReplica]) -> usize {
        let count = self.members(domain, replicas).count();
        domain.reachable().saturating_sub(count)
    }

    /// The step that takes a replica off an excluded node.
    pub(crate) fn rebuild(&self, replicas: &[TabletReplica]) -> Option<Step<'_>> {
        let hosts = replicas.iter().map(|replica| replica.host);
        let mut excluded = hosts.filter(|host| self.topology.is_excluded(*host));
        if excluded.clone().count() == replicas.len() {
            return (!self.anywhere.nodes.is_empty()).then_some(Step::Recreate);
        }
        excluded.find_map(|host| {
            let domain = self.vacancy(host, replicas)?;
            if domain.has_free(replicas) {
                return Some(Step::Replace(host, domain));
            }
            // Until it has left, a replacement may be on its way.
            let node = self.topology.nodes.get(&host);
            node.is_none_or(|node| node.state == NodeState::Left)
                .then_some(Step::Abandon(host))
        })
    }

    /// The step that takes a replica off a leaving node; `None` if [`Rules::reach_factor`] does.
    ///
    /// # Errors
    /// The domain, which has no node for it.
    pub(crate) fn drain(
        &self,
        host: HostId,
        replicas: &[TabletReplica],
    ) -> Result<Option<Step<'_>>, &Domain<'a>> {
        let Some(domain) = self.vacancy(host, replicas) else {
            return Ok(None);
        };
        let is_forced = self
            .topology
            .nodes
            .get(&host)
            .is_some_and(|node| node.is_forced);
        let mut others = replicas.iter().filter(|replica| replica.host != host);
        if domain.has_free(replicas) {
            Ok(Some(Step::Replace(host, domain)))
        } else if is_forced && others.any(|replica| !self.topology.is_excluded(replica.host)) {
            Ok(Some(Step::Abandon(host)))
        } else if is_forced && self.anywhere.has_free(replicas) {
            Ok(Some(Step::Replace(host, &self.anywhere)))
        } else {
            Err(domain)
        }
    }

    /// The step towards the factors: all replicas are added before one is dropped.
    pub(crate) fn reach_factor(&self, replicas: &[TabletReplica]) -> Option<Step<'_>> {
        let count = |domain| self.members(domain, replicas).count();
        let mut domains = self.domains.iter();
        if let Some(domain) =
            domains.find(|domain| count(domain) < domain.factor && domain.has_free(replicas))
        {
            return Some(Step::Add(domain));
        }
        if let Some(domain) = self
            .domains
            .iter()
            .find(|domain| count(domain) > domain.factor)
        {
            return Some(Step::Shrink(self.members(domain, replicas).collect()));
        }
        let hosts = replicas.iter().map(|replica| replica.host);
        let outside = Vec::from_iter(hosts.clone().filter(|host| self.domain_of(*host).is_none()));
        let is_kept = |host| !outside.contains(&host) && self.staying(host).is_some();
        if !outside.is_empty() && !self.is_homeless && hosts.clone().any(is_kept) {
            return Some(Step::Shrink(outside));
        }
        // SimpleStrategy has ignored racks.
        hosts.filter(|_| self.changes_strategy).find_map(|host| {
            let (domain, from) = (self.domain_of(host)?, self.staying(host)?);
            let others = self.racks(domain, replicas, Some(host));
            let gains = domain
                .free(replicas)
                .any(|(_, to)| rack_gain(&others, from, to) > 0);
            gains.then_some(Step::Replace(host, domain))
        })
    }

    /// Whether a tablet has the replicas of its replication, as far as there are nodes.
    pub(crate) fn is_reached(&self, replicas: &[TabletReplica]) -> bool {
        self.rebuild(replicas).is_none() && self.reach_factor(replicas).is_none()
    }
}
