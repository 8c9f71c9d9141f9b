//! The fake node's [`MonitoringApi`].

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, pending, ready};
use node_api::reports::{MonitorRequest, Selection};
use node_api::{AdminError, Identity, Mode, MonitoringApi, NodeStatus, Series, ShardStatus};
use node_env::metrics;
use node_env::metrics::Histogram;

use super::node::{Behavior, FakeNode};

impl MonitoringApi for FakeNode {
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
            metrics: Some("http://127.0.0.1:9180/metrics".to_owned()),
        })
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
        standby: None,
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
