//! Schema agreement: a change of schema or roles is acknowledged when the other nodes have applied it, since its client may
//! send its next request to any of them.

use std::rc::Rc;

use cql_types::{HostId, Uuid};
use futures_util::future::join_all;
use node_cluster::ClusterState;
use node_env::Deadline;
use node_replica::{LocalShards, SCHEMA_TIMEOUT};
use node_rpc::verb;

use crate::peer_schemas::PeerSchemas;
use crate::remote_replicas::RemoteReplicas;

/// Compares the schema of this node with those of the others.
pub struct SchemaAgreement {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) remote: Rc<RemoteReplicas>,
    pub(crate) schemas: PeerSchemas,
}

impl SchemaAgreement {
    /// Waits until all nodes that live have the change with this id and the schema of this node, or for some seconds.
    /// Returns the addresses of those that serve and have not confirmed it, if there are any.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn wait(&self, id: impl FnOnce(&ClusterState) -> Uuid) -> Option<String> {
        let state = self.local.state();
        let (own, change, schema) = (state.local.host_id, id(&state), state.schema.version());
        let others = state.topology.present().map(|(host, _)| host);
        let others: Vec<HostId> = others
            .filter(|host| *host != own && self.remote.is_up(&state, *host))
            .collect();
        drop(state);
        let deadline = Deadline::after(SCHEMA_TIMEOUT);
        let waiting = others.iter().map(|host| async {
            let known = self.remote.call( *host, &verb::AWAIT_SCHEMA, change.as_bytes(), deadline);
            match known.await {
                Ok(_) => {
                    self.schemas.note(*host, schema);
                    None
                }
                Err(error) => {
                    tracing::debug!(node = %*host, %error, "node did not confirm the schema change");
                    Some(*host)
                }
            }
        });
        let late = join_all(waiting).await.into_iter().flatten();
        let topology = &self.local.state().topology;
        topology.format_addresses(late.filter(|host| topology.is_member(*host)))
    }

    /// The other members that this node has not heard since it started.
    #[must_use]
    pub fn unheard(&self) -> Vec<HostId> {
        let state = self.local.state();
        let others = state.topology.present().map(|(host, _)| host);
        let others =
            others.filter(|host| *host != state.local.host_id && state.topology.is_member(*host));
        others.filter(|host| !self.schemas.knows(*host)).collect()
    }

    /// Whether another node is known to have a newer schema.
    #[must_use]
    pub fn is_behind(&self) -> bool {
        self.schemas.is_ahead_of(&self.local.state())
    }
}
