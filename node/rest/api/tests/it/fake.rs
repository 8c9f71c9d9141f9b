//! A node made of constants, which remembers what was asked of it.

mod config;
mod group0;
mod hints;
mod log_levels;
mod membership;
mod monitoring;
mod node;
mod progress;
pub(crate) mod queries;
mod ring;
mod roles;
mod snapshots;
mod storage;
mod views;

use std::sync::Arc;

use cql_types::Uuid;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use node_api::{
    AdminApi, AdminError, ConfigApi, Group0Api, HintApi, MembershipApi, MonitoringApi, Operation,
    Progress, ProgressApi, RingApi, RoleApi, Services, SnapshotApi, StorageApi, Task, TaskModule,
    TaskState, ViewApi, ViewCheckResult,
};
use node_env::Injections;
use node_env::injection::InjectionPoint;

use log_levels::FakeLoggers;
pub(crate) use monitoring::status;
pub(crate) use node::{Behavior, FakeNode};

impl AdminApi for FakeNode {
    fn monitoring(&self) -> &dyn MonitoringApi {
        self
    }

    fn ring(&self) -> &dyn RingApi {
        self
    }

    fn progress(&self) -> &dyn ProgressApi {
        self
    }

    fn config(&self) -> &dyn ConfigApi {
        self
    }

    fn storage(&self) -> &dyn StorageApi {
        self
    }

    fn snapshots(&self) -> &dyn SnapshotApi {
        self
    }

    fn hints(&self) -> &dyn HintApi {
        self
    }

    fn membership(&self) -> &dyn MembershipApi {
        self
    }

    fn group0(&self) -> &dyn Group0Api {
        self
    }

    fn roles(&self) -> &dyn RoleApi {
        self
    }

    fn views(&self) -> &dyn ViewApi {
        self
    }

    fn operate(&self, operation: Operation) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("{operation:?}"))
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
            TaskModule::Restore
            | TaskModule::Hints
            | TaskModule::RowTtl
            | TaskModule::Backup
            | TaskModule::ViewBuild
            | TaskModule::IndexBuild
            | TaskModule::Compaction => Vec::new(),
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
        startup: Arc::default(),
        log_levels: FakeLoggers::new(),
        injections: Some(injections),
        guard: None,
        requires_login: false,
        queries: queries::queries(false),
        host_names: None,
        metrics: Some("http://127.0.0.1:9180/metrics".to_owned()),
    }
}
