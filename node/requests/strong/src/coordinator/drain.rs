//! Pauses transactions, and waits for those that are prepared: on one node for a backup, and on all before a DROP.
//!
//! A leader refuses a prepare during a pause. If it held the prepare, the records of the other partitions would stay.

use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::{HostId, TableId, Token};
use futures_util::future::join_all;
use node_cluster::{ClusterFeature, ClusterState};
use node_env::Deadline;
use node_transactions::TransactionId;
use tokio::time::sleep;

use crate::client::StrongClient;
use crate::handle::StrongHandle;
use crate::operation::{Operation, Outcome};
use crate::transaction::shared::{PAUSE_MAX, Tables};
use crate::transaction::step::Step;

const POLL_INTERVAL: Duration = Duration::from_millis(5);

const DROP_TIMEOUT: Duration = Duration::from_secs(10);
const DROP_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A node that takes longer is asked again.
const NODE_TIMEOUT: Duration = Duration::from_secs(1);

/// Has the leaders of this node refuse all prepares for `duration`, and waits until the deadline for those that they have accepted.
///
/// # Cancel safety
/// Safe; the pause ends by itself.
pub async fn pause_transactions(
    groups: &StrongHandle,
    id: u128,
    duration: Duration,
    deadline: Deadline,
) {
    let all = Tables::default();
    groups.transactions().pause(id, Arc::clone(&all), duration);
    let draining = async {
        while groups.has_records(&all).await {
            sleep(POLL_INTERVAL).await;
        }
    };
    let _is_drained = deadline.run(draining).await;
}

/// Whether this node's replica of `first` applies in time all transactions that were committed before, up to the token `last`.
///
/// # Cancel safety
/// Safe.
pub async fn drain_replica(
    groups: &StrongHandle,
    state: &ClusterState,
    (table, first, last): (TableId, Token, Token),
    deadline: Deadline,
) -> bool {
    let Some(table) = state.schema.table_by_id(table) else {
        return false;
    };
    let barrier = Arc::new(Operation::ReadBarrier([first..=last].into()));
    while !deadline.has_passed() {
        if groups
            .ask(
                state,
                (table, first),
                state.local.host_id,
                &barrier,
                deadline,
            )
            .await
            .is_ok()
        {
            return true;
        }
        sleep(POLL_INTERVAL).await;
    }
    false
}

/// A pause on all nodes of the transactions that use some tables. Dropping it ends the pause.
pub struct TablePause {
    client: Rc<StrongClient>,
    id: TransactionId,
    /// A request needs a table for its header.
    table: Arc<Table>,
    /// Whether the last of those transactions has ended in time.
    pub is_drained: bool,
}

/// Sends a [`Step::Pause`] to nodes, and returns those that may still have records.
async fn send(
    client: &StrongClient,
    table: &Arc<Table>,
    hosts: Vec<HostId>,
    pause: &Arc<Operation>,
) -> Vec<HostId> {
    let deadline = Deadline::after(NODE_TIMEOUT);
    let calls = hosts
        .iter()
        .map(|host| client.call_node(*host, table, pause, deadline));
    let responses = join_all(calls).await;
    // A node that has not responded may still accept prepares, unless it is down.
    let live = client.live_nodes();
    let busy = (hosts.into_iter().zip(responses))
        .filter(|(host, one)| !matches!(one, Ok(Outcome::Done)) && live.contains(host));
    busy.map(|(host, _)| host).collect()
}

impl TablePause {
    /// Pauses the transactions that use tables which are about to be dropped, and waits up to 10 s for those that are prepared.
    /// Returns `None` if none of the tables takes transactions.
    ///
    /// # Cancel safety
    /// Safe.
    pub async fn begin(client: &Rc<StrongClient>, mut tables: Vec<Arc<Table>>) -> Option<Self> {
        let is_enabled = client.state().feature_enabled(ClusterFeature::Transactions);
        tables.retain(|table| table.is_strongly_consistent && is_enabled);
        let mut pause = Self {
            table: Arc::clone(tables.first()?),
            client: Rc::clone(client),
            id: TransactionId::new(client.state().newest_change_time(), client.random()),
            is_drained: false,
        };
        let ids = BTreeSet::from_iter(tables.iter().map(|table| table.id));
        let step = Arc::new(Operation::Transaction(pause.id, Step::Pause(ids.into())));
        let (deadline, mut hosts) = (Deadline::after(DROP_TIMEOUT), client.live_nodes());
        const { assert!(2 * DROP_TIMEOUT.as_secs() <= PAUSE_MAX.as_secs()) };
        loop {
            hosts = send(client, &pause.table, hosts, &step).await;
            pause.is_drained = hosts.is_empty();
            if pause.is_drained || deadline.has_passed() {
                return Some(pause);
            }
            sleep(DROP_POLL_INTERVAL).await;
        }
    }
}

impl Drop for TablePause {
    fn drop(&mut self) {
        let (client, table) = (Rc::clone(&self.client), Arc::clone(&self.table));
        let step = Arc::new(Operation::Transaction(
            self.id,
            Step::Pause(Tables::default()),
        ));
        self.client
            .spawn("end of a pause of transactions", async move {
                send(&client, &table, client.live_nodes(), &step).await;
            });
    }
}
