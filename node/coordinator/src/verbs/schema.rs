//! `await_schema`: a change of schema or roles is answered when the other nodes know it, since its client may ask any of them next.
//!
//! The request is the id of the change, 16 bytes; the answer is empty.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use cql_schema::Table;
use cql_types::{HostId, TableId, Uuid, timeuuid_micros};
use futures_util::future::join_all;
use node_cluster::ClusterState;
use node_env::Deadline;
use node_rpc::{HandlerResult, Request, verb};

use crate::coordinator::Coordinator;

/// How long a node that lives is given to hear of a change.
const PATIENCE: Duration = Duration::from_secs(2);

impl Coordinator {
    /// Waits until all nodes that live have the change with this id and the schema of this node, or for some seconds.
    /// Returns the addresses of those that serve and have not confirmed it, if there are any.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn tell_change(
        self: &Rc<Self>,
        id: impl FnOnce(&ClusterState) -> Uuid,
    ) -> Option<String> {
        let state = self.state();
        let (own, change, schema) = (state.local.host_id, id(&state), state.schema.version());
        let others = state.topology.present().map(|(host, _)| host);
        let others: Vec<HostId> = others
            .filter(|host| *host != own && self.nodes.is_up(*host))
            .collect();
        drop(state);
        let deadline = Deadline::after(PATIENCE);
        let waiting = others.iter().map(|host| async {
            let known = self.nodes.call(&self.state(), *host, &verb::AWAIT_SCHEMA, change.as_bytes(), deadline);
            match known.await {
                Ok(_) => {
                    self.nodes.schemas.note(*host, schema);
                    None
                }
                Err(error) => {
                    tracing::debug!(node = %*host, %error, "a node may hear of a change of the schema late");
                    Some(*host)
                }
            }
        });
        let late = join_all(waiting).await.into_iter().flatten();
        let topology = &self.state().topology;
        topology.format_addresses(late.filter(|host| topology.is_normal(*host)))
    }

    /// Whether another node is known to have a newer schema.
    #[must_use]
    pub fn has_old_schema(&self) -> bool {
        self.nodes.schemas.is_ahead_of(&self.state())
    }

    /// A table that another node asks about, which may be ahead of this one by a change or two.
    ///
    /// # Errors
    /// This node does not hear of it soon. It cannot tell whether it lags or the table is gone.
    pub(super) async fn await_table(
        &self,
        table: TableId,
        deadline: Deadline,
    ) -> Result<Arc<Table>, String> {
        let find = || self.state().schema.table_by_id(table).cloned();
        if let Some(table) = find() {
            return Ok(table);
        }
        let heard = self
            .nodes
            .await_state(|state| state.schema.table_by_id(table).is_some());
        let _is_late = Deadline::after(PATIENCE)
            .or_earlier(deadline)
            .run(heard)
            .await;
        find().ok_or_else(|| format!("a replica does not know the table (id {table})"))
    }
}

pub(super) async fn serve(coordinator: Rc<Coordinator>, request: Request) -> HandlerResult {
    let version = Uuid::from_slice(&request.body).map_err(|_| "it is no version of a schema")?;
    let wanted = timeuuid_micros(&version);
    coordinator
        .nodes
        .await_state(|state| timeuuid_micros(&state.newest_change()) >= wanted)
        .await;
    Ok(Bytes::new())
}
