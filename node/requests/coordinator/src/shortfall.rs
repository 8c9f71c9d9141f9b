//! Which consistency levels a tablet cannot reach, counted as requests count them. Pure.

use std::sync::Arc;

use cql_schema::Replication;
use cql_types::{Consistency, HostId};
use node_cluster::{ClusterState, ReplicationChange, Tablet, TabletReplica, Topology};
use smallvec::SmallVec;

use crate::quorum::{Quorum, replication_in_change, total_factor, voter};

/// What a tablet lacks while some of its replicas do not serve.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Shortfall {
    /// Fewer replicas serve than the keyspace asks for.
    pub lacks_replica: bool,
    /// QUORUM fails. A strongly consistent tablet has no majority.
    pub lacks_quorum: bool,
    /// No replica can be read.
    pub lacks_every_replica: bool,
    /// Where LOCAL_QUORUM fails, if the keyspace has several data centers.
    pub data_centers: Vec<Arc<str>>,
}

/// The consistency levels of one keyspace.
#[derive(Clone, Copy, Debug)]
pub struct Levels<'s> {
    topology: &'s Topology,
    /// That of the schema.
    pub replication: &'s Replication,
    /// The `ALTER KEYSPACE` that is under way.
    pub change: Option<&'s ReplicationChange>,
}

impl<'s> Levels<'s> {
    /// `None` if there is no such keyspace.
    #[must_use]
    pub fn of(state: &'s ClusterState, keyspace: &str) -> Option<Self> {
        Some(Self {
            topology: &state.topology,
            replication: &state.schema.keyspace(keyspace)?.replication,
            change: state.topology.replication_changes.get(keyspace),
        })
    }

    /// The replication factor in a data center, or else in the cluster.
    #[must_use]
    pub fn factor(&self, data_center: Option<&str>) -> u32 {
        match (self.replication, data_center) {
            (Replication::NetworkTopology { per_dc }, Some(name)) => {
                per_dc.get(name).copied().unwrap_or(0)
            }
            (replication, _) => total_factor(replication),
        }
    }

    /// What a tablet lacks if only some nodes serve it. An excluded node never does.
    pub fn shortfall(&self, tablet: &Tablet, serves: impl Fn(HostId) -> bool) -> Shortfall {
        let serves = |host| serves(host) && !self.topology.is_excluded(host);
        let sets = tablet.replica_sets();
        let mut found = self.of_set(sets.write, serves);
        if tablet.raft_group.is_some() {
            found.lacks_quorum = tablet.lacks_majority(|host| !serves(host));
            found.data_centers.clear();
        } else if let Some(pending) = sets.pending {
            let new = self.of_set(pending, serves);
            found.lacks_quorum |= new.lacks_quorum;
            found.data_centers.extend(new.data_centers);
            found.data_centers.sort();
            found.data_centers.dedup();
        }
        found.lacks_every_replica = !sets.read.iter().any(|replica| serves(replica.host));
        found.lacks_quorum |= found.lacks_every_replica;
        found.lacks_replica |= found.lacks_quorum || !found.data_centers.is_empty();
        found
    }

    fn of_set(&self, replicas: &[TabletReplica], serves: impl Fn(HostId) -> bool) -> Shortfall {
        let nodes = replicas
            .iter()
            .map(|replica| (replica.host, self.topology.nodes.get(&replica.host)));
        let changing = self.change.map(|change| {
            let data_centers = nodes
                .clone()
                .map(|(_, node)| node.map_or("", |node| &*node.data_center));
            replication_in_change(self.replication, change.floor(), data_centers)
        });
        let replication = changing.as_ref().unwrap_or(self.replication);
        let serving = nodes
            .filter(|(host, _)| serves(*host))
            .filter_map(|(host, node)| voter(host, node));
        let serving: SmallVec<_, 9> = serving.collect();
        let fails = |level, data_center: &str| {
            !Quorum::new(level, replication, data_center, serving.iter().copied()).is_reachable()
        };
        let mut data_centers = Vec::new();
        if let Replication::NetworkTopology { per_dc } = replication {
            let used = per_dc.iter().filter(|(_, factor)| **factor > 0);
            if used.clone().count() > 1 {
                let short = used.filter(|(name, _)| fails(Consistency::LocalQuorum, name));
                data_centers.extend(short.map(|(name, _)| Arc::clone(name)));
            }
        }
        let lacks_replica = fails(Consistency::All, "");
        Shortfall {
            lacks_replica,
            lacks_quorum: lacks_replica && fails(Consistency::Quorum, ""),
            lacks_every_replica: false,
            data_centers,
        }
    }
}
