//! The monitor's task: takes samples, and responds to requests.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use cql_schema::{Internals, describe_index, describe_table, describe_table_briefly};
use cql_types::{HostId, ShardId, WriteTime};
use futures_util::future::{LocalBoxFuture, join_all};
use futures_util::stream::{StreamExt as _, poll_fn};
use node_api::reports::{MonitorRequest, Report, Selection};
use node_api::{AdminApi, AdminError};
use node_cluster::ClusterState;
use node_env::metrics::{Reading, Value as Number};
use node_rpc::Peers;
use serde_json::value::to_raw_value;
use serde_json::{Value, json};
use tokio::sync::{mpsc, watch};

use super::events::Events;
use super::history::{History, INTERVAL_MS};
use super::hot_keys::HotKeys;
use super::moves::MoveProgress;
use super::peer_history::PeerHistory;
use super::queue::MonitorJob;
use super::sampler::Sampler;
use super::statement_history::StatementHistory;
use super::{
    checklist, clients, cluster, diagnostics, event_sources, findings, keyspaces, large_data,
    peer_history, requests, statements, tables, tablets, tasks, transactions,
};
use crate::context::MonitorContext;
use crate::health::{HealthMonitor, StopCheck};
use crate::upgrade;

/// Requests of each queue that run at a time.
const CONCURRENT_MAX: usize = 8;

/// Dropped tables are forgotten after so many samples.
const SAMPLES_PER_CLEANUP: usize = 12;

/// What the monitor starts from, on the operator's thread.
pub struct MonitorInit {
    /// The handles that reports are built from.
    pub node: Arc<MonitorContext>,
    /// The node as the REST API sees it.
    pub admin: Arc<dyn AdminApi>,
    /// The node's view of its cluster.
    pub health: HealthMonitor,
    /// The progress of tablet moves, which the status shows too.
    pub moves: MoveProgress,
    /// The requests for reports of this node, and for those of the cluster.
    pub queues: [mpsc::Receiver<MonitorJob>; 2],
}

impl MonitorInit {
    /// Takes samples and responds to requests; never ends.
    pub fn run(self) -> LocalBoxFuture<'static, ()> {
        // With the box, this is compiled here, and not in each crate that awaits it.
        Box::pin(async move {
            let started = self.node.env.clock.request_time().millis();
            let monitor = &Monitor {
                started,
                peers: Peers::new(self.node.endpoint.clone(), ShardId(0)),
                stop_check: StopCheck::new(Arc::clone(&self.node)),
                health: self.health,
                node: self.node,
                admin: self.admin,
                moves: self.moves,
                history: RefCell::default(),
                events: RefCell::default(),
                hot_keys: HotKeys::default(),
                contended_keys: HotKeys::default(),
                statements: StatementHistory::default(),
            };
            let serving = self.queues.map(|mut queue| {
                poll_fn(move |context| queue.poll_recv(context))
                    .for_each_concurrent(CONCURRENT_MAX, |job| monitor.serve(job))
            });
            let copying = monitor.peer_history();
            monitor.history.borrow_mut().advance(started);
            let (sampled, samples) = watch::channel((started / INTERVAL_MS - 1) * INTERVAL_MS);
            tokio::join!(
                monitor.take_samples(sampled),
                event_sources::watch(&monitor.node, &monitor.events, started),
                checklist::warn_of_ignored_restrictions(&monitor.node),
                copying.run(samples),
                join_all(serving),
            );
        })
    }
}

struct Monitor {
    node: Arc<MonitorContext>,
    admin: Arc<dyn AdminApi>,
    health: HealthMonitor,
    stop_check: StopCheck,
    peers: Peers,
    moves: MoveProgress,
    /// In milliseconds since the epoch.
    started: i64,
    history: RefCell<History>,
    events: RefCell<Events>,
    hot_keys: HotKeys,
    contended_keys: HotKeys,
    statements: StatementHistory,
}

impl Monitor {
    fn peer_history(&self) -> PeerHistory<'_> {
        PeerHistory {
            node: &self.node,
            peers: &self.peers,
            history: &self.history,
            events: &self.events,
            started: self.started,
        }
    }

    /// Sends the time of each sample to `sampled`.
    async fn take_samples(&self, sampled: watch::Sender<i64>) {
        let (mut sampler, own) = (Sampler::new(), self.node.published.load().local.host_id);
        let (node, clock) = (&self.node, &self.node.env.clock);
        let (mut last, mut warned) = (clock.monotonic(), WriteTime::MIN);
        let mut long_polls = statements::LongPollLog::default();
        loop {
            for _ in 0..SAMPLES_PER_CLEANUP {
                // All nodes sample at the same times, so that their rates add up.
                let now = clock.request_time().millis();
                let next = (now + INTERVAL_MS * 3 / 2) / INTERVAL_MS * INTERVAL_MS;
                tokio::time::sleep(Duration::from_millis(next.abs_diff(now))).await;
                let now = clock.monotonic();
                let elapsed = now.saturating_sub(std::mem::replace(&mut last, now));
                let sample = sampler.take(node, elapsed).await;
                self.history.borrow_mut().advance(next);
                self.history.borrow_mut().add(own, next, sample);
                sampled.send_replace(next);
                self.hot_keys.sample(node, elapsed);
                self.contended_keys.sample_lock_waits(node, elapsed);
                self.statements.collect(node);
                self.moves.observe(node);
                warned = statements::warn_of_tombstones(node, warned);
                long_polls.check(node);
            }
            tables::forget_dropped(node);
        }
    }

    async fn serve(&self, job: MonitorJob) {
        let MonitorJob {
            request,
            selection,
            mut response,
        } = job;
        tokio::select! {
            biased;
            () = response.closed() => {}
            json = self.respond(request, selection) => drop(response.send(json)),
        }
    }

    async fn respond(
        &self,
        request: MonitorRequest,
        mut selection: Selection,
    ) -> Result<String, AdminError> {
        let node = &self.node;
        check_names(&node.published.load(), &selection)?;
        resolve_node(&node.published.load(), &mut selection)?;
        let gather = async |report| {
            let local = self.report(report, &selection);
            Ok::<_, AdminError>(
                cluster::gather(
                    node,
                    &self.peers,
                    self.admin.ring().endpoints()?,
                    (report, &selection),
                    local,
                )
                .await,
            )
        };
        Ok(match request {
            MonitorRequest::Local(report @ (Report::Timeline | Report::Events)) => {
                match self.peer_history().relayed_report(report, &selection).await {
                    Some(relayed) => relayed.to_string(),
                    None => self.report(report, &selection).await.to_string(),
                }
            }
            MonitorRequest::Local(report) => self.report(report, &selection).await.to_string(),
            MonitorRequest::Cluster(Report::History) => {
                let mut nodes = gather(Report::History).await?;
                self.peer_history().copy_down_nodes(selection.since).await;
                for down in nodes.iter_mut().filter(|one| !one.up) {
                    let history = self.history.borrow();
                    let host =
                        parse_host(&down.host_id).filter(|host| history.span(*host).is_some());
                    let kept = host.map(|host| history.requests(host, selection.since));
                    down.report = kept.and_then(|kept| to_raw_value(&kept).ok());
                }
                cluster::to_json(node, &nodes)
            }
            MonitorRequest::Cluster(report) => cluster::to_json(node, &gather(report).await?),
            MonitorRequest::OkToStop(request) => {
                let ask = async |host| self.stop_check.ask(&self.peers, &request, host).await;
                cluster::encode(&self.stop_check.run(&request, ask).await?)
            }
            MonitorRequest::Diagnostics => diagnostics::of_cluster(node, &*self.admin)?.to_string(),
            MonitorRequest::OfNode(host_id, report) => {
                let mut endpoints = self.admin.ring().endpoints()?;
                endpoints.retain(|endpoint| endpoint.host_id == host_id);
                let (request, local) = ((report, &selection), self.report(report, &selection));
                let nodes = cluster::gather(node, &self.peers, endpoints, request, local).await;
                let unknown = || AdminError::Rejected {
                    why: format!("no node has the host id {host_id:.64}"),
                };
                cluster::encode(nodes.first().ok_or_else(unknown)?)
            }
            MonitorRequest::Tablets => {
                let nodes = gather(Report::Moves).await?;
                cluster::encode(&tablets::map(&node.published.load(), &selection, &nodes))
            }
            MonitorRequest::TopPartitions(top) => self
                .hot_keys
                .top_partitions(node, &top, &selection)
                .await?
                .to_string(),
        })
    }

    async fn report(&self, report: Report, selection: &Selection) -> Value {
        let (node, state) = (&self.node, self.node.published.load());
        let host = selection.node.as_deref().and_then(parse_host);
        match report {
            Report::Overview => self.overview().await,
            Report::Availability => json!(self.health.data().report(selection)),
            Report::Standing => json!(self.stop_check.answer(host.is_some()).await),
            Report::History => {
                let (history, since) = (self.history.borrow(), selection.since);
                match host {
                    Some(host) => peer_history::report(
                        &history,
                        host,
                        since,
                        self.started,
                        node.program.version,
                    ),
                    None => history.requests(state.local.host_id, since),
                }
            }
            Report::Timeline => self.history.borrow().timeline(host, selection.since),
            Report::Events => json!(self.events.borrow().list(selection)),
            Report::Keyspaces => keyspaces::report(&state, selection),
            Report::Requests => requests::report(node),
            Report::Tables => json!(tables::report(node, selection).await),
            Report::Schema => {
                let names = selection.keyspace.as_ref().zip(selection.table.as_ref());
                let table = names.and_then(|(keyspace, table)| state.schema.table(keyspace, table));
                let indexes = table.into_iter().flat_map(|table| {
                    let indexes = table.indexes().iter();
                    indexes.map(move |index| describe_index(table, index))
                });
                json!({
                    "cql": table.map(|table| describe_table(table, Internals::Hide)),
                    "brief": table.map(|table| describe_table_briefly(table)),
                    "indexes": Vec::from_iter(indexes),
                })
            }
            Report::HotKeys => json!({ "keys": self.hot_keys.hottest(&state, selection) }),
            Report::Transactions => json!({
                "contended": self.contended_keys.hottest(&state, selection),
                "transactions": transactions::list(node, selection),
            }),
            Report::LargeData => large_data::report(node, selection),
            Report::Statements => {
                let activity = self.statements.since(node, selection.since);
                statements::costliest(node, &activity, selection)
            }
            Report::Errors => {
                let activity = self.statements.since(node, selection.since);
                statements::errors(node, &activity, selection)
            }
            Report::Diagnostics => {
                let findings = findings::all(node, &self.hot_keys, &self.moves, &self.statements);
                diagnostics::of_node(node, &*self.admin, json!(findings)).await
            }
            Report::SlowQueries => statements::slow(node),
            Report::Clients => clients::report(node),
            Report::Tasks => tasks::report(&*self.admin).await,
            Report::Warnings => json!({ "warnings": crate::warnings::warnings() }),
            Report::Checklist => json!(checklist::report(node).await),
            Report::Moves => self.moves.report(),
        }
    }

    async fn overview(&self) -> Value {
        let status = self.admin.monitoring().status().await;
        let gauge = |name: &str| {
            let all = status
                .metrics
                .iter()
                .chain(status.shards.iter().flat_map(|shard| &shard.metrics));
            let values =
                all.filter(|metric| metric.name == name)
                    .map(|metric| match metric.reading {
                        Reading::Gauge(Number::Integer(value)) => Some(value),
                        _ => None,
                    });
            values.sum::<Option<u64>>()
        };
        let has_backup = gauge("messina_backup_last_success_timestamp_seconds") > Some(0);
        let backup_age = gauge("messina_backup_age_seconds").filter(|_| has_backup);
        let known = |name: &str| gauge(name).filter(|seconds| *seconds > 0);
        let restorable_age = known("messina_backup_restorable_timestamp_seconds")
            .and(gauge("messina_backup_restorable_age_seconds"));
        json!({
            "health": status.health().as_str(),
            "mode": status.mode,
            "version": self.node.program.version,
            "commit": self.node.program.commit,
            "uptime_seconds": self.admin.monitoring().uptime().as_secs(),
            "shards": self.node.requests.len(),
            "problems": status.problems,
            "data_problems": self.health.data().data_problems(),
            "findings": findings::all(&self.node, &self.hot_keys, &self.moves, &self.statements),
            "scattered_failures": findings::scattered_failures(&self.node, &self.statements),
            "disk_bytes": self.admin.monitoring().disk_bytes(),
            "disk_free_bytes": gauge("messina_disk_free_bytes"),
            "memtable_bytes": gauge("messina_memtable_bytes"),
            "sample": self.history.borrow().newest(self.node.published.load().local.host_id),
            "resident_bytes": gauge("process_resident_memory_bytes"),
            "connections": gauge("messina_connections"),
            "tablets": gauge("messina_tablets"),
            "hint_queues": gauge("messina_hint_queues"),
            "backup_scheduled": gauge("messina_backup_scheduled"),
            "backup_age_seconds": backup_age,
            "restorable_age_seconds": restorable_age,
            "restore_checked_at": known("messina_backup_check_timestamp_seconds"),
            "upgrade": upgrade::overview(&self.node),
            "standby": status.standby,
        })
    }
}

fn parse_host(id: &str) -> Option<HostId> {
    id.parse().ok().map(HostId)
}

/// Leaves the selected node as its host id. That of a node which has left still selects its past.
fn resolve_node(state: &ClusterState, selection: &mut Selection) -> Result<(), AdminError> {
    if let Some(name) = &mut selection.node {
        let known = parse_host(name).filter(|host| state.topology.nodes.contains_key(host));
        let host = known.or_else(|| state.topology.find_node(name));
        let host = host.ok_or_else(|| AdminError::Rejected {
            why: format!("the cluster has no node `{name:.64}`; `messina nodetool status` lists the host ids and addresses"),
        })?;
        *name = host.to_string();
    }
    Ok(())
}

fn check_names(state: &ClusterState, selection: &Selection) -> Result<(), AdminError> {
    match (selection.keyspace.clone(), selection.table.clone()) {
        (Some(keyspace), _) if state.schema.keyspace(&keyspace).is_none() => {
            Err(AdminError::UnknownKeyspace(keyspace))
        }
        (Some(keyspace), Some(table)) if state.schema.table(&keyspace, &table).is_none() => {
            Err(AdminError::UnknownTable { keyspace, table })
        }
        _ => Ok(()),
    }
}
