//! A node made of constants, which remembers what was asked of it.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use cql_types::{HostId, Token, Uuid, WriteTime};
use futures_util::FutureExt;
use futures_util::future::{BoxFuture, pending, ready};
use node_api::reports::{MonitorRequest, Selection};
use node_api::{
    AdminApi, AdminError, Endpoint, Identity, IndexRebuild, IndexRecall, Keyspace, KeyspaceOwner,
    Liveness, LogLevel, LogLevels, Loggers, Membership, Mode, NodeStatus, Operation, OptionKind,
    OptionRow, Placement, Progress, RaftAdminOp, RecallRequest, Series, Services, ShardStatus,
    Stream, StreamTotals, Tablet, TabletMove, Target, Task, TaskModule, TaskState, TopologyStatus,
    UnknownLogger, ViewBuildStatus, ViewCheckResult,
};
use node_env::injection::InjectionPoint;
use node_env::metrics::Histogram;
use node_env::{Injections, Published, Sampling, metrics};

/// How the fake node behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Behavior {
    /// It answers.
    Serves,
    /// It boots.
    Boots,
    /// It never answers what takes time.
    Hangs,
    /// Its work fails.
    Fails,
    /// It answers, and is being decommissioned.
    Leaves,
}

/// A node made of constants.
pub(crate) struct FakeNode {
    pub(crate) behavior: Behavior,
    sampling: Published<Sampling>,
    /// Work that it was asked for, in order.
    pub(crate) operations: Mutex<Vec<String>>,
}

impl FakeNode {
    pub(crate) fn new(behavior: Behavior) -> Arc<Self> {
        let operations = Mutex::default();
        Arc::new(Self {
            behavior,
            operations,
            sampling: Published::new(Sampling::default()),
        })
    }

    fn known<T>(&self, value: T) -> Result<T, AdminError> {
        match self.behavior {
            Behavior::Boots => Err(AdminError::Starting),
            Behavior::Serves | Behavior::Hangs | Behavior::Fails | Behavior::Leaves => Ok(value),
        }
    }

    fn work(&self, operations: String) -> BoxFuture<'static, Result<(), AdminError>> {
        self.operations.lock().unwrap().push(operations);
        let why = "no space left on the device; free some".to_owned();
        match self.behavior {
            Behavior::Serves | Behavior::Leaves => ready(Ok(())).boxed(),
            Behavior::Boots => ready(Err(AdminError::Starting)).boxed(),
            Behavior::Hangs => pending().boxed(),
            Behavior::Fails => ready(Err(AdminError::Failed { why })).boxed(),
        }
    }
}

impl AdminApi for FakeNode {
    fn mode(&self) -> Mode {
        match self.behavior {
            Behavior::Boots => Mode::Starting,
            Behavior::Serves | Behavior::Hangs | Behavior::Fails => Mode::Normal,
            Behavior::Leaves => Mode::Leaving,
        }
    }

    fn uptime(&self) -> Duration {
        Duration::from_millis(90_061_007)
    }

    fn native_transport(&self) -> bool {
        self.behavior != Behavior::Boots
    }

    fn disk_bytes(&self) -> u64 {
        5 << 30
    }

    fn identity(&self) -> Result<Identity, AdminError> {
        let address = IpAddr::V4(Ipv4Addr::LOCALHOST);
        self.known(Identity {
            host_id: "11111111-2222-4333-8444-555555555555".to_owned(),
            cluster_name: "Test <1>".to_owned(),
            release_version: "3.0.8".to_owned(),
            program_version: "0.1.0".to_owned(),
            schema_version: "aaaaaaaa-bbbb-1ccc-8ddd-eeeeeeeeeeee".to_owned(),
            partitioner: "org.apache.cassandra.dht.Murmur3Partitioner".to_owned(),
            snitch: "org.apache.cassandra.locator.SimpleSnitch".to_owned(),
            address,
            native: (address, 9_042),
            metrics: Some((address, 9_180)),
        })
    }

    fn endpoints(&self) -> Result<Vec<Endpoint>, AdminError> {
        let endpoint = |last, liveness, host_id: &str| Endpoint {
            address: IpAddr::V4(Ipv4Addr::new(127, 0, 0, last)),
            host_id: host_id.to_owned(),
            data_center: "datacenter1".to_owned(),
            rack: format!("rack{last}"),
            liveness,
            membership: match (self.behavior, liveness) {
                (Behavior::Leaves, Liveness::Up) => Membership::Leaving,
                (Behavior::Leaves, Liveness::Down) => Membership::Excluded,
                _ => Membership::Normal,
            },
            tokens: match liveness {
                Liveness::Up => vec![Token(i64::MIN), Token(0), Token(i64::MAX)],
                Liveness::Down => vec![Token(7)],
            },
            rpc_address: IpAddr::V4(Ipv4Addr::new(10, 0, 0, last)),
            disk_bytes: (liveness == Liveness::Up).then(|| self.disk_bytes()),
            schema_version: self
                .identity()
                .ok()
                .filter(|_| liveness == Liveness::Up)
                .map(|node| node.schema_version),
        };
        self.known(vec![
            endpoint(1, Liveness::Up, "11111111-2222-4333-8444-555555555555"),
            endpoint(2, Liveness::Down, "22222222-2222-4333-8444-555555555555"),
        ])
    }

    fn keyspaces(&self) -> Result<Vec<Keyspace>, AdminError> {
        let keyspace = |name: &str, owner, placement, tables: &[&str]| Keyspace {
            name: name.to_owned(),
            owner,
            placement,
            tables: tables.iter().map(|&table| table.to_owned()).collect(),
        };
        let (system, user) = (KeyspaceOwner::System, KeyspaceOwner::User);
        self.known(vec![
            keyspace("shop", user, Placement::Tablets, &["items", "orders"]),
            keyspace("system", system, Placement::Local, &["local", "peers"]),
            keyspace("system_shared", system, Placement::Everywhere, &["roles"]),
        ])
    }

    /// The first node has all tokens, the second the positive ones.
    fn tablets(&self, keyspace: &str, _: &str) -> Result<Vec<Tablet>, AdminError> {
        if keyspace != "shop" {
            return Err(AdminError::UnknownKeyspace(keyspace.to_owned()));
        }
        let nodes = self.endpoints()?;
        let hosts = nodes
            .iter()
            .map(|node| HostId(node.host_id.parse().unwrap()));
        let tablet = |last_token, replicas| Tablet {
            last_token,
            hosts: hosts.clone().take(replicas).collect(),
        };
        Ok(vec![tablet(Token(0), 1), tablet(Token::MAX, 2)])
    }

    fn vnodes(&self, keyspace: &str) -> Result<Vec<Tablet>, AdminError> {
        let mut ranges = self.tablets(keyspace, "")?;
        ranges.last_mut().unwrap().last_token = Token(1 << 62);
        Ok(ranges)
    }

    fn token(&self, _: &str, _: &str, key: &str) -> Result<Token, AdminError> {
        key.parse().map(Token).map_err(|_| AdminError::Rejected {
            why: format!("`{key}` is no number"),
        })
    }

    fn options(&self) -> Vec<OptionRow> {
        let row = |name: &str, value: &str, kind, source: &str, doc: &str| OptionRow {
            name: name.to_owned(),
            value: value.to_owned(),
            kind,
            source: source.to_owned(),
            doc: doc.to_owned(),
        };
        let ttl = |name| row(name, "60", OptionKind::Number, "default", "Seconds.");
        vec![
            ttl("task_ttl_in_seconds"),
            ttl("user_task_ttl_in_seconds"),
            row(
                "stream_io_throughput_mb_per_sec",
                "24",
                OptionKind::Number,
                "default",
                "MiB/s.",
            ),
            row(
                "api_port",
                "10000",
                OptionKind::Number,
                "default",
                "Port of the REST interface.",
            ),
            row(
                "cluster_name",
                "7",
                OptionKind::Text,
                "yaml",
                "The cluster's name.",
            ),
            row(
                "developer_mode",
                "true",
                OptionKind::Flag,
                "cli",
                "Fewer checks.",
            ),
            row("smp", "", OptionKind::Number, "default", "Shards."),
        ]
    }

    fn set_option(&self, name: &str, value: &str) -> Result<(), AdminError> {
        match name {
            "smp" => Err(AdminError::Rejected {
                why: "cannot be changed on a running node".to_owned(),
            }),
            _ => {
                self.operations
                    .lock()
                    .unwrap()
                    .push(format!("{name}={value}"));
                Ok(())
            }
        }
    }

    fn disconnect(&self, address: IpAddr) {
        let operations = format!("disconnect {address}");
        self.operations.lock().unwrap().push(operations);
    }

    fn confirm_clock(&self) -> BoxFuture<'static, Result<(), AdminError>> {
        self.operations
            .lock()
            .unwrap()
            .push("trust the clock".to_owned());
        Box::pin(async { Ok(()) })
    }

    fn status(&self) -> BoxFuture<'static, NodeStatus> {
        match self.behavior {
            Behavior::Hangs => pending().boxed(),
            Behavior::Fails => ready(broken_status()).boxed(),
            Behavior::Serves | Behavior::Boots | Behavior::Leaves => {
                let mode = self.mode();
                ready(NodeStatus {
                    mode,
                    ready: mode == Mode::Normal,
                    ..status()
                })
                .boxed()
            }
        }
    }

    fn series(&self) -> BoxFuture<'static, Vec<Series>> {
        let of_table = |table: &str| Series {
            labels: vec![("keyspace", "shop".to_owned()), ("table", table.to_owned())],
            metrics: metrics! {
                /// Partitions.
                Gauge "messina_table_partitions" = table.len(),
            },
        };
        ready(vec![of_table("orders"), of_table("a\"b")]).boxed()
    }

    fn monitor(
        &self,
        request: MonitorRequest,
        selection: Selection,
    ) -> BoxFuture<'static, Result<String, AdminError>> {
        if let MonitorRequest::OkToStop(stop) = &request {
            let reason = "k.t would lack a quorum".to_owned();
            let verdict = node_api::StopVerdict {
                ok: stop.allows_low_replication,
                nodes: vec!["127.0.0.1".to_owned()],
                reasons: Vec::from_iter((!stop.allows_low_replication).then_some(reason)),
                is_final: !stop.allows_low_replication,
                warnings: Vec::new(),
            };
            self.operations.lock().unwrap().push(format!("{stop:?}"));
            return ready(Ok(serde_json::json!(verdict).to_string())).boxed();
        }
        ready(Ok(
            serde_json::json!([format!("{request:?}"), selection]).to_string()
        ))
        .boxed()
    }

    fn flush(&self, target: Target) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("flush {target}"))
    }

    fn compact(&self, target: Target) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("compact {target}"))
    }

    fn compaction_status(&self) -> node_api::CompactionStatus {
        node_api::CompactionStatus {
            auto_compaction: true,
            completed: 7,
            failed: 1,
            written_bytes: 3 << 20,
            sorted_runs: 4,
            compactions: vec![node_api::Compaction {
                id: Uuid::from_u128(2).to_string(),
                ks: "shop".to_owned(),
                cf: "orders".to_owned(),
                task_type: "Major compaction".to_owned(),
                completed: 250,
                total: Some(1_000),
                unit: "keys".to_owned(),
                sstables: Some(3),
            }],
        }
    }

    fn compaction_history(&self) -> Vec<node_api::CompactionRecord> {
        vec![node_api::CompactionRecord {
            id: Uuid::from_u128(1).to_string(),
            ks: "*".to_owned(),
            cf: "*".to_owned(),
            compaction_type: "Compaction".to_owned(),
            compacted_at: 1_700_000_000_000,
            duration_ms: 12,
            bytes_in: 586,
            bytes_out: 275,
        }]
    }

    fn maintain(
        &self,
        request: node_api::Maintenance,
    ) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("{request:?}"))
    }

    fn rebuild_indexes(&self, wanted: IndexRebuild) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("{wanted:?}"))
    }

    fn index_recall(
        &self,
        request: RecallRequest,
    ) -> BoxFuture<'static, Result<IndexRecall, AdminError>> {
        let recall = IndexRecall {
            samples: request.samples.into(),
            recall: Some(0.975),
        };
        self.work(format!("{request:?}"))
            .map(move |done| done.map(|()| recall))
            .boxed()
    }

    fn move_tablet(
        &self,
        wanted: TabletMove,
        force: bool,
    ) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("{wanted}{}", if force { ", forced" } else { "" }))
    }

    fn operate(&self, operation: Operation) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("{operation:?}"))
    }

    fn dry_run(&self, change: &node_api::DryRun) -> Result<node_api::Stakes, AdminError> {
        let is_refused = matches!(change, node_api::DryRun::RemoveNode(removal) if !removal.allows_fewer_replicas);
        Ok(node_api::Stakes {
            effects: vec![format!("{change:?}")],
            refusal: is_refused.then(|| "too few nodes".to_owned()),
        })
    }

    fn recover_tablets(
        &self,
        force: bool,
    ) -> BoxFuture<'static, Result<Vec<node_api::LostTablet>, AdminError>> {
        let lost = node_api::LostTablet {
            keyspace: "shop".to_owned(),
            table: "orders".to_owned(),
            first_token: 0,
            last_token: 9,
            survivor: "10.0.0.1".to_owned(),
        };
        self.work(format!("recover tablets, force: {force}"))
            .map(|done| done.map(|()| vec![lost]))
            .boxed()
    }

    fn role_upgrade_state(&self) -> &'static str {
        "not_upgraded"
    }

    fn begin_role_upgrade(&self) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work("upgrade roles".to_owned())
    }

    fn import_roles(
        &self,
        how: node_api::RoleImport,
    ) -> BoxFuture<'static, Result<node_api::ImportedRoles, AdminError>> {
        let imported = node_api::ImportedRoles {
            roles: 2,
            existing_roles: vec!["cassandra".to_owned()],
            ..Default::default()
        };
        self.work(format!("{how:?}"))
            .map(|done| done.map(|()| imported))
            .boxed()
    }

    fn views(&self, keyspace: &str) -> Result<Vec<String>, AdminError> {
        match keyspace {
            "shop" => Ok(vec!["by_customer".to_owned(), "by_state".to_owned()]),
            "system" => Ok(Vec::new()),
            _ => Err(AdminError::UnknownKeyspace(keyspace.to_owned())),
        }
    }

    fn view_build_statuses(
        &self,
        keyspace: &str,
        view: &str,
    ) -> Result<Vec<(IpAddr, ViewBuildStatus)>, AdminError> {
        self.views(keyspace)?;
        let second = match view {
            "by_state" => ViewBuildStatus::Started,
            _ => ViewBuildStatus::Success,
        };
        let node = |number| Ipv4Addr::new(127, 0, 0, number).into();
        Ok(vec![(node(1), ViewBuildStatus::Success), (node(2), second)])
    }

    fn snapshots(
        &self,
    ) -> BoxFuture<'static, Result<Vec<(String, node_api::SnapshotTable)>, AdminError>> {
        let table = node_api::SnapshotTable {
            keyspace: "shop".to_owned(),
            table: "orders".to_owned(),
            total: 4_096,
            live: 1_024,
            created_at: 1_700_000_000_000,
            expires_at: None,
            directory: None,
        };
        Box::pin(async { Ok(vec![("monday".to_owned(), table)]) })
    }

    fn change_snapshots(
        &self,
        request: node_api::SnapshotRequest,
    ) -> BoxFuture<'static, Result<Vec<String>, AdminError>> {
        let work = self.work(format!("{request:?}"));
        Box::pin(async { work.await.map(|()| vec!["monday".to_owned()]) })
    }

    fn cluster_snapshots(
        &self,
    ) -> BoxFuture<'static, Result<node_api::ClusterSnapshots, AdminError>> {
        let own = self.snapshots();
        Box::pin(async {
            let on_two_nodes = |(tag, table): (String, node_api::SnapshotTable)| {
                let mut sum = node_api::ClusterSnapshotTable::new(tag, table.clone());
                sum.add_node(&table);
                sum
            };
            Ok(node_api::ClusterSnapshots {
                tables: own.await?.into_iter().map(on_two_nodes).collect(),
                nodes: 3,
                failures: Vec::new(),
            })
        })
    }

    fn change_cluster_snapshots(
        &self,
        request: node_api::SnapshotRequest,
    ) -> BoxFuture<'static, Result<node_api::ClusterSnapshotChange, AdminError>> {
        let tags = self.change_snapshots(request);
        Box::pin(async {
            Ok(node_api::ClusterSnapshotChange {
                tags: tags.await?,
                nodes: 3,
                warning: None,
            })
        })
    }

    fn backup_step(
        &self,
        request: axum::body::Bytes,
    ) -> BoxFuture<'static, Result<axum::body::Bytes, AdminError>> {
        Box::pin(async { Ok(request) })
    }

    fn check_view(
        &self,
        keyspace: &str,
        view: &str,
        repair: bool,
    ) -> BoxFuture<'static, Result<ViewCheckResult, AdminError>> {
        let missing = if view == "by_state" { 2 } else { 0 };
        let result = ViewCheckResult {
            base_rows: 10,
            view_rows: 10,
            missing,
            repaired: if repair { missing } else { 0 },
            ..ViewCheckResult::default()
        };
        let work = self.work(format!("check {keyspace}.{view}, repair: {repair}"));
        work.map(move |done| done.map(|()| result)).boxed()
    }

    fn repair(&self, request: &node_api::RepairRequest) -> Result<node_api::RepairId, AdminError> {
        self.operations.lock().unwrap().push(format!("{request:?}"));
        let number = if request.tables == ["stock"] { 2 } else { 1 };
        Ok(node_api::RepairId {
            number,
            task: Uuid::from_u128(0x10 + u128::from(number)),
        })
    }

    fn drain_tasks(&self, module: TaskModule) {
        let operation = format!("drain {}", module.as_str());
        self.operations.lock().unwrap().push(operation);
    }

    fn tasks(&self, module: TaskModule) -> Vec<Task> {
        let task = |id, kind: &str, description: &str| Task {
            id: Uuid::from_u128(id),
            kind: kind.to_owned(),
            description: description.to_owned(),
            started: Some(1_700_000_000_000),
            ..Task::default()
        };
        let of_tablet = |task| Task {
            keyspace: "shop".to_owned(),
            table: "orders".to_owned(),
            entity: "0".to_owned(),
            ..task
        };
        let ended = Some(1_700_000_060_000);
        match module {
            TaskModule::Restore => Vec::new(),
            TaskModule::Repair => [
                (1, TaskState::Done),
                (2, TaskState::Failed("127.0.0.2 is down".to_owned())),
            ]
            .map(|(number, state)| Task {
                state,
                ended,
                entity: number.to_string(),
                ..task(0x10 + number, "repair", "8 tablets")
            })
            .into(),
            _ if self.behavior != Behavior::Leaves => Vec::new(),
            TaskModule::NodeOps => vec![
                Task {
                    state: TaskState::Done,
                    ended,
                    ..task(1, "bootstrap", "127.0.0.2 joins")
                },
                Task {
                    state: TaskState::Failed("it was cancelled".to_owned()),
                    ended,
                    ..task(2, "decommission", "127.0.0.1 leaves")
                },
                Task {
                    is_abortable: true,
                    entity: "11111111-2222-4333-8444-555555555555".to_owned(),
                    progress: Some(Progress {
                        units: "tablets",
                        completed: 3,
                        total: 8,
                    }),
                    ..task(3, "decommission", "127.0.0.1 leaves")
                },
            ],
            TaskModule::Tablets => vec![of_tablet(task(4, "migration", "its node leaves"))],
            TaskModule::ViewCheck => Vec::new(),
            TaskModule::Streaming => vec![Task {
                parent: Some(Uuid::from_u128(4)),
                ..of_tablet(task(5, "stream", "from 127.0.0.2"))
            }],
        }
    }

    fn topology(&self) -> BoxFuture<'static, TopologyStatus> {
        ready(TopologyStatus {
            balancing_enabled: true,
            tablets_in_transition: 1,
            tablets_missing_replicas: 5,
            ranges_to_clean: 2,
            waiting: vec!["node 127.0.0.2 is down".to_owned()],
        })
        .boxed()
    }

    fn streams(&self) -> Vec<Stream> {
        let stream = Stream {
            keyspace: "shop".to_owned(),
            table: "orders".to_owned(),
            first_token: "-9".to_owned(),
            last_token: "0".to_owned(),
            peer: "127.0.0.2".to_owned(),
            bytes: 3 << 20,
            seconds: 2.0,
            fraction: 0.25,
        };
        Vec::from_iter((self.behavior == Behavior::Leaves).then_some(stream))
    }

    fn stream_totals(&self) -> StreamTotals {
        StreamTotals {
            received_bytes: 7 << 20,
            sent_bytes: 1 << 30,
        }
    }

    fn sampling(&self) -> &Published<Sampling> {
        &self.sampling
    }

    fn leader(&self) -> HostId {
        HostId::default()
    }

    fn raft_admin(
        &self,
        task: RaftAdminOp,
        timeout: Duration,
    ) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("{task:?} within {timeout:?}"))
    }

    fn recovery_status(&self) -> BoxFuture<'static, Result<node_api::RecoveryStatus, AdminError>> {
        Box::pin(async {
            Ok(node_api::RecoveryStatus {
                has_quorum: true,
                founder: "a".to_owned(),
                nodes: Vec::new(),
                data_loss: None,
            })
        })
    }

    fn data_at_risk(&self, _: &[String]) -> Result<node_api::DataAtRisk, AdminError> {
        Ok(node_api::DataAtRisk::default())
    }

    fn recover(&self, dead: Vec<String>) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("recover without {dead:?}"))
    }

    fn hint_time(&self) -> BoxFuture<'static, WriteTime> {
        Box::pin(async { WriteTime(100) })
    }

    /// Those before the present time are.
    fn hints_delivered(&self, until: WriteTime, _: Vec<HostId>) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if until >= WriteTime(100) {
                std::future::pending::<()>().await;
            }
        })
    }
}

/// A node with two shards, and a metric of every kind.
pub(crate) fn status() -> NodeStatus {
    let metrics = metrics! {
        /// Seconds since the process started.
        Gauge "messina_uptime_seconds" = 90_061.007_f64,
        /// Bytes that can still be written.
        Gauge "messina_disk_free_bytes" = 107_374_182_400_u64,
        /// By how much the clock <has> jumped.
        Gauge "messina_clock_jump_seconds" = 0_u64,
        /// Seconds of processor time used.
        Counter "process_cpu_seconds_total" = 1.75_f64,
        /// Threads.
        Gauge "process_threads" = None::<u64>,
        /// Times that the schema got another version.
        Counter "scylla_database_schema_changed" = 803_u64,
    };
    NodeStatus {
        levels: vec![node_api::LevelStatus {
            name: "default".to_owned(),
            connections: [("anonymous".to_owned(), 2)].into(),
            metrics: Vec::new(),
        }],
        mode: Mode::Normal,
        is_impaired: false,
        is_transport_disabled: false,
        ready: true,
        problems: Vec::new(),
        metrics,
        shards: vec![shard(0), shard(1)],
    }
}

/// The same with two problems.
fn broken_status() -> NodeStatus {
    let problems = [
        "The engine cannot write: no space left on the device",
        "Shard 1 takes no writes until a restart: sync: I/O error",
    ];
    NodeStatus {
        levels: vec![node_api::LevelStatus {
            name: "default".to_owned(),
            connections: [("anonymous".to_owned(), 2)].into(),
            metrics: Vec::new(),
        }],
        is_impaired: true,
        ready: false,
        problems: problems.map(str::to_owned).to_vec(),
        ..status()
    }
}

fn shard(shard: u32) -> ShardStatus {
    let base = 100 * u64::from(shard + 1);
    let requests = Histogram {
        sum: 0.001 * base as f64,
        buckets: vec![(0.000_064, 10), (0.004_096, base), (f64::INFINITY, 1)],
    };
    let metrics = metrics! {
        /// Batches of writes accepted.
        Counter "messina_writes_total" = base + 1,
        /// Bytes written to the log.
        Counter "messina_log_written_bytes_total" = base << 10,
        /// Tablets that the shard owns.
        Gauge "messina_shard_tablets" = base + 2,
        /// 1 if the shard takes writes.
        Gauge "messina_shard_writable" = true,
        /// How long requests took.
        Histogram "messina_request_seconds" = requests,
        /// Batches of writes, accepted or refused.
        Counter "scylla_database_total_writes" = base + 3,
    };
    ShardStatus { shard, metrics }
}

/// Two loggers.
pub(crate) struct FakeLoggers {
    levels: Mutex<BTreeMap<String, LogLevel>>,
}

impl FakeLoggers {
    pub(crate) fn new() -> Arc<Self> {
        let names = ["node_query", "node_storage"];
        let levels = names.map(|name| (name.to_owned(), LogLevel::Info));
        let levels = Mutex::new(BTreeMap::from(levels));
        Arc::new(Self { levels })
    }
}

impl LogLevels for FakeLoggers {
    fn levels(&self) -> BTreeMap<String, LogLevel> {
        self.levels.lock().unwrap().clone()
    }

    fn set(&self, which: Loggers<'_>, level: LogLevel) -> Result<(), UnknownLogger> {
        let mut levels = self.levels.lock().unwrap();
        match which {
            Loggers::All => levels.values_mut().for_each(|known| *known = level),
            Loggers::One(name) => match levels.get_mut(name) {
                Some(known) => *known = level,
                None => {
                    return Err(UnknownLogger {
                        name: name.to_owned(),
                    });
                }
            },
        }
        Ok(())
    }
}

/// Everything that the endpoints work on, around a fake node.
pub(crate) fn services(node: Arc<FakeNode>) -> Services {
    let injections = Injections::new();
    injections.register(&[
        InjectionPoint::new(
            "flush_before_ingest",
            "before a flush hands rows to the engine",
        ),
        InjectionPoint::new("log_before_sync", "before frames of the log are synced"),
    ]);
    Services {
        admin: Arc::new(tokio::sync::SetOnce::from(node as Arc<dyn AdminApi>)),
        log_levels: FakeLoggers::new(),
        injections: Some(injections),
        guard: None,
        host_names: None,
        metrics: Some((Ipv4Addr::LOCALHOST, 9_180).into()),
    }
}
