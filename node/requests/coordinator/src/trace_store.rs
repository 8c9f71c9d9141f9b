//! Stores traces in `system_traces`, on every live node.
//!
//! Cost: a write for each node. There are no hints: a node that misses a trace does not have it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::Mutation;
use cql_types::{TableId, Uuid, WriteTime};
use futures_util::future::{LocalBoxFuture, join_all};
use node_env::Deadline;
use node_replica::truncation::fence_of;
use node_replica::{LocalShards, Recording, Step};
use node_rpc::verb;
use system_tables::system_traces::{events, node_slow_query_log, sessions};
use system_tables::{Stamp, TableError};

use crate::background::BackgroundTasks;
use crate::counters::CoordinatorCounters;
use crate::remote_replicas::{RemoteReplicas, verb_supported};
use crate::unique_ids::UniqueIds;

/// A client that has asked for a trace waits so long at most for the nodes to have it.
const STORE_TIMEOUT: Duration = Duration::from_millis(500);

/// What is kept of a request beside its steps.
#[derive(Debug)]
pub struct TracedRequest {
    /// When it came.
    pub began: WriteTime,
    /// Until its response was ready.
    pub took: Duration,
    /// Who has sent it.
    pub client: IpAddr,
    /// As which role, if any.
    pub username: Option<String>,
    /// What kind of request it is, in words.
    pub kind: &'static str,
    /// Its text as `query`, and how it was asked.
    pub parameters: BTreeMap<String, String>,
    /// The tables that it names.
    pub tables: BTreeSet<TableId>,
    /// For how many seconds it is kept, if it is one for the log of slow queries.
    pub slow_ttl: Option<u32>,
}

fn micros(time: Duration) -> i32 {
    // The columns end at 35 minutes.
    i32::try_from(time.as_micros()).unwrap_or(i32::MAX)
}

/// Writes the traces of one shard.
pub struct TraceStore {
    pub(crate) local: Rc<LocalShards>,
    pub(crate) remote: Rc<RemoteReplicas>,
    pub(crate) tasks: Rc<BackgroundTasks>,
    pub(crate) ids: Rc<UniqueIds>,
    pub(crate) counters: Arc<CoordinatorCounters>,
    /// Each trace that is being stored in the background holds a clone.
    pub(crate) in_flight: Rc<()>,
}

impl TraceStore {
    /// A session id for a request.
    #[must_use]
    pub fn new_id(&self, request: &TracedRequest) -> Uuid {
        self.ids.timeuuid(request.began.0)
    }

    /// Stores a trace. A failure is logged: it is none of the request.
    ///
    /// # Cancel safety
    /// Some nodes may have it.
    pub fn store(
        &self,
        id: Uuid,
        request: TracedRequest,
        recording: Recording,
    ) -> LocalBoxFuture<'_, ()> {
        // With the box, this is compiled here, and not in each crate that awaits it.
        Box::pin(async move {
            let rows = match self.trace_rows(id, request, recording.steps().await) {
                Ok(rows) => rows,
                Err(error) => unreachable!("a trace does not fit its tables: {error}"),
            };
            let (state, deadline) = (self.local.state(), Deadline::after(STORE_TIMEOUT));
            let is_target = |host: &_| {
                *host == state.local.host_id
                    || verb_supported(&state, &verb::TRACED) && self.remote.is_up(&state, *host)
            };
            let hosts = state
                .topology
                .present()
                .map(|(host, _)| host)
                .filter(is_target);
            let writes = hosts.map(|host| {
                self.remote
                    .writer(host, fence_of(&state, []), deadline)
                    .write(rows.clone())
            });
            for error in join_all(writes).await.into_iter().filter_map(Result::err) {
                tracing::debug!(%id, %error, "failed to store a trace on a node");
            }
        })
    }

    /// The same for a trace that no client waits for. It is dropped while many others are on their way.
    pub fn store_in_background(
        self: &Rc<Self>,
        id: Uuid,
        request: TracedRequest,
        recording: Recording,
    ) {
        const IN_FLIGHT_MAX: usize = 64;
        let (traces, guard) = (Rc::clone(self), Rc::clone(&self.in_flight));
        if Rc::strong_count(&guard) > IN_FLIGHT_MAX {
            return self.counters.traces_dropped.add(1);
        }
        self.tasks.spawn("store a trace", async move {
            traces.store(id, request, recording).await;
            drop(guard);
        });
    }

    fn trace_rows(
        &self,
        session_id: Uuid,
        request: TracedRequest,
        steps: Vec<Step>,
    ) -> Result<Vec<Mutation>, TableError> {
        let TracedRequest {
            began,
            took,
            client,
            username,
            kind,
            parameters,
            tables,
            slow_ttl,
        } = request;
        let state = self.local.state();
        let local = &state.local;
        let (node, port) = (local.listen_address, local.storage_port.into());
        let (stamp, started_at, duration) = (
            Stamp {
                at: began,
                ttl_s: slow_ttl,
            },
            system_tables::Timestamp(began.0 / 1_000),
            micros(took),
        );
        let session = sessions::Row {
            client,
            command: "QUERY".to_owned(),
            coordinator: node,
            coordinator_port: port,
            duration,
            parameters: parameters.clone(),
            request: kind.to_owned(),
            started_at,
        };
        let mut rows = sessions::insert(&sessions::Key { session_id }, &session, stamp);
        let mut at = began.0;
        for step in steps {
            // Steps of one microsecond keep their order.
            at = (at + 1).max(began.0 + i64::from(micros(step.at)));
            let event = events::Row {
                event_id: self.ids.timeuuid(at),
                activity: step.activity,
                source: step.node,
                source_elapsed: micros(step.elapsed),
                source_port: port,
                thread: format!("shard {}", step.shard),
            };
            rows.add(events::insert(&events::Key { session_id }, &event, stamp));
        }
        if slow_ttl.is_some() {
            let slow = node_slow_query_log::Row {
                node_ip: node,
                shard: self.local.shard().0.cast_signed(),
                command: parameters
                    .get("query")
                    .map_or(kind, String::as_str)
                    .to_owned(),
                date: started_at,
                duration,
                parameters,
                session_id,
                source_ip: client,
                table_names: tables
                    .into_iter()
                    .filter_map(|id| state.schema.table_by_id(id))
                    .map(|table| format!("{}.{}", table.keyspace, table.name))
                    .collect(),
                username,
            };
            rows.add(node_slow_query_log::insert(
                &node_slow_query_log::Key {
                    start_time: session_id,
                },
                &slow,
                stamp,
            ));
        }
        rows.into_mutations()
    }
}
