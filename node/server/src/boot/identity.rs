//! Who a node is: what its program says, what its configuration says, and what its directory remembers.

use std::sync::Arc;

use cql_protocol::Version;
use cql_types::{HostId, Uuid};
use node_cluster::{ClusterState, JoinOptions, LocalNode, StoredIdentity, SystemTableCache};
use node_env::Env;
use node_group0::Versions;
use node_membership::former_node::FormerNode;
use node_monitor::Program;
use node_rpc::cluster_id_of;
use node_topology::{name_owner, parse_tokens};

use crate::error::{BootContext, BootError};
use crate::options::{Identity, NodeOptions};

/// This program's identity.
pub const PROGRAM: Program = Program {
    version: env!("CARGO_PKG_VERSION"),
    commit: env!("BUILD_COMMIT"),
    long_version: env!("BUILD_LONG_VERSION"),
    opt_level: env!("BUILD_OPT_LEVEL"),
    build_mode: if cfg!(debug_assertions) {
        "debug"
    } else {
        "release"
    },
    build_id: env!("CARGO_PKG_VERSION"),
};

/// What drivers branch on: the version with which those of Cassandra and ScyllaDB and cqlsh work.
pub const VERSIONS: Versions = Versions {
    release: "5.0.0",
    cql: "3.4.7",
    protocol: Version::GREATEST.number(),
    features: node_cluster::ClusterFeature::NAMES,
};

impl Identity {
    /// Refuses what cannot change any more: keyspaces name the data center, and drivers and other nodes go by the rest.
    fn check(&self, persisted: &StoredIdentity) -> Result<(), BootError> {
        let bits = i32::from(self.ignore_msb);
        let options = [
            ("cluster_name", &persisted.cluster_name, &self.cluster_name),
            ("dc", &persisted.data_center, &self.data_center),
            ("rack", &persisted.rack, &self.rack),
            (
                "murmur3_partitioner_ignore_msb_bits",
                &persisted.ignore_msb.unwrap_or(bits).to_string(),
                &bits.to_string(),
            ),
        ];
        let changed = options
            .into_iter()
            .find(|(_, persisted, now)| persisted != now);
        changed.map_or(Ok(()), |(option, persisted, now)| {
            Err(BootError {
                action: "use the data directory",
                why: format!(
                    "it belongs to a node whose {option} is {persisted:?}, but the configuration has {now:?}; \
                     set {option} to {persisted:?} or use another workdir"
                ),
            })
        })
    }
}

/// Who this node is: the node that the directory belongs to, or a new one.
pub(super) fn identify(
    env: &Env,
    options: &NodeOptions,
    system_cache: &SystemTableCache,
) -> Result<Arc<LocalNode>, BootError> {
    let identity = &options.identity;
    let persisted = StoredIdentity::read(system_cache).context("read the node's identity")?;
    if let Some(persisted) = &persisted {
        identity.check(persisted)?;
        check_cluster_id(options, system_cache)?;
    } else if let Some(tokens) = &identity.join.initial_token {
        parse_tokens(tokens).context("use initial_token")?;
    }
    let host_id = match persisted {
        Some(persisted) => persisted.host_id,
        None => node_group0::new_host_id(&mut env.rng("host id")),
    };
    Ok(Arc::new(LocalNode {
        bugs: env.bugs,
        join: options.identity.join.clone(),
        host_id,
        cluster_name: identity.cluster_name.clone(),
        deployment_name: options
            .config
            .options
            .deployment_name
            .clone()
            .filter(|name| !name.is_empty()),
        data_center: identity.data_center.clone(),
        rack: identity.rack.clone(),
        listen_address: identity.listen_address,
        storage_port: identity.storage_port,
        rpc_address: identity.rpc_address,
        native_port: identity.native_port,
        shards: options.storage.shards,
        ignore_msb: identity.ignore_msb,
    }))
}

/// The option `cluster_id`.
pub(super) fn expected_cluster(options: &NodeOptions) -> Option<Uuid> {
    options.config.options.cluster_id().map(Uuid::from_u128)
}

/// Refuses the directory of a member of another cluster than the options name.
fn check_cluster_id(
    options: &NodeOptions,
    system_cache: &SystemTableCache,
) -> Result<(), BootError> {
    let Some(expected) = expected_cluster(options) else {
        return Ok(());
    };
    let ids = node_group0::cluster_ids(system_cache).context("read the node's identity")?;
    let other = cluster_id_of(&ids).filter(|_| !ids.contains(&expected));
    other.map_or(Ok(()), |id| {
        Err(BootError {
            action: "use the data directory",
            why: format!(
                "it belongs to the cluster with the ID {id}, but cluster_id is {expected}; correct cluster_id or use another workdir"
            ),
        })
    })
}

/// Passes on the member that discovery has found for a new node; refuses to found a cluster with options that presume one.
pub(super) fn check_seed(
    seed: Option<HostId>,
    join: &JoinOptions,
) -> Result<Option<HostId>, BootError> {
    let why = match (seed, &join.replace) {
        (None, Some(node)) => format!(
            "this node is to replace {node}, but no seed belongs to a cluster; set seeds to live nodes of that cluster"
        ),
        (None, None) if join.num_tokens == 0 && join.initial_token.is_none() => {
            "this node has join_ring: false, and no seed belongs to a cluster; start a node that owns data first, and set seeds to it".to_owned()
        }
        _ => return Ok(seed),
    };
    Err(BootError {
        action: "form a new cluster",
        why,
    })
}

/// Makes room for a new node if the directory's has left. That needs both options: the name keeps the
/// new node from joining unasked, and `wait_for_init` or `cluster_id` keeps it from creating a cluster.
pub(super) fn succeed_former_node(
    env: &Env,
    options: &NodeOptions,
) -> Result<Option<FormerNode>, BootError> {
    if options.identity.join.name.is_none() || !options.config.options.waits_for_cluster() {
        return Ok(None);
    }
    let former = FormerNode::new(&env.files, &options.storage);
    former
        .rename_files()
        .context("reuse the data directory of a node that has left")?;
    Ok(Some(former))
}

/// Refuses a member that has the name of another, since commands would then act on the wrong node.
pub(super) fn check_name(state: &ClusterState) -> Result<(), BootError> {
    if let Some(name) = &state.local.join.name
        && let Some(owner) = name_owner(&state.topology, name)
        && owner != state.local.host_id
    {
        return Err(BootError {
            action: "use the data directory",
            why: format!(
                "it belongs to node {}, but the node_name {name} belongs to node {owner}; use the data directory of that node, or another name",
                state.local.host_id
            ),
        });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_that_owns_data_and_replaces_none_founds_a_cluster() {
        let ordinary = JoinOptions::default();
        assert_eq!(check_seed(None, &ordinary).unwrap(), None);
        let replacing = JoinOptions {
            replace: Some("10.0.0.2".to_owned()),
            ..ordinary.clone()
        };
        for join in [
            replacing,
            JoinOptions {
                num_tokens: 0,
                ..ordinary
            },
        ] {
            check_seed(None, &join).unwrap_err();
            check_seed(Some(HostId::default()), &join).unwrap();
        }
    }
}
