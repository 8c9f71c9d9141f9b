//! How a node is doing: filled by the server, shown by REST, by the status page and to Prometheus.

use std::collections::BTreeMap;

use node_api_types::StandbyStatus;
use node_env::metrics::{Histogram, Reading, Value};
use node_env::{Metric, metrics};
use serde::ser::SerializeStruct;
use serde::{Serialize, Serializer};

use crate::aliases::with_aliases;

/// The whole node.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct NodeStatus {
    /// Its state as a member of its cluster.
    pub mode: Mode,
    /// Whether one of its problems keeps it from a part of its work: it refuses writes, or changes of schema and roles.
    #[serde(skip)]
    pub is_impaired: bool,
    /// Whether an operator has closed its CQL ports.
    #[serde(skip)]
    pub is_transport_disabled: bool,
    /// Whether clients should be sent to it.
    pub ready: bool,
    /// Problems that need an operator's attention, each in a sentence without a full stop.
    #[serde(flatten, serialize_with = "under_both_names")]
    pub problems: Vec<String>,
    /// What it knows of the standby, if its cluster is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standby: Option<StandbyStatus>,
    /// Metrics of the node as a whole.
    #[serde(serialize_with = "by_name")]
    pub metrics: Vec<Metric>,
    /// Every shard, in order of its number.
    pub shards: Vec<ShardStatus>,
    /// Every service level, by name.
    pub levels: Vec<LevelStatus>,
}

/// Metrics that share their labels. Series with the same label names have the same metrics, in the same order.
#[derive(Clone, Debug, PartialEq)]
pub struct Series {
    /// Names and values.
    pub labels: Vec<(&'static str, String)>,
    /// Their readings.
    pub metrics: Vec<Metric>,
}

impl Series {
    /// Splits a list where the label names change.
    pub(crate) fn families(all: &[Self]) -> impl Iterator<Item = &[Self]> {
        all.chunk_by(|one, next| one.label_names().eq(next.label_names()))
    }

    pub(crate) fn label_names(&self) -> impl Iterator<Item = &'static str> {
        self.labels.iter().map(|(name, _)| *name)
    }
}

/// One service level, on this node.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct LevelStatus {
    /// Exact, not quoted.
    pub name: String,
    /// How many each role has.
    pub connections: BTreeMap<String, u64>,
    /// The same ones in the same order for every level.
    #[serde(serialize_with = "by_name")]
    pub metrics: Vec<Metric>,
}

/// One shard.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ShardStatus {
    /// Its number, from 0.
    pub shard: u32,
    /// The same ones in the same order for every shard.
    #[serde(serialize_with = "by_name")]
    pub metrics: Vec<Metric>,
}

/// The state of a node as a member of its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Mode {
    /// It boots: reads its logs, or waits for the Raft log.
    Starting,
    /// It serves, while the replicas of the node that it replaces are rebuilt.
    Joining,
    /// It serves.
    Normal,
    /// It is being decommissioned, and serves until it has no tablets.
    Leaving,
    /// It has left the cluster, and is about to stop.
    Decommissioned,
    /// It is shutting down and finishes what it began.
    Draining,
    /// It has finished, everything is durable, and it serves no more.
    Drained,
}

impl Mode {
    /// The word that tools know.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Starting => "STARTING",
            Self::Joining => "JOINING",
            Self::Normal => "NORMAL",
            Self::Leaving => "LEAVING",
            Self::Decommissioned => "DECOMMISSIONED",
            Self::Draining => "DRAINING",
            Self::Drained => "DRAINED",
        }
    }

    /// The number that dashboards know.
    #[must_use]
    pub fn number(self) -> u64 {
        match self {
            Self::Starting => 1,
            Self::Joining => 2,
            Self::Normal => 3,
            Self::Leaving => 4,
            Self::Decommissioned => 5,
            Self::Draining => 6,
            Self::Drained => 7,
        }
    }

    /// The metrics that a node has from its first moment.
    #[must_use]
    pub fn metrics(self, is_ready: bool) -> Vec<Metric> {
        let group0: u64 = match self {
            Self::Starting => 0,
            Self::Joining | Self::Normal | Self::Leaving => 1,
            Self::Decommissioned | Self::Draining | Self::Drained => 2,
        };
        metrics! {
            /// 1 if the node is ready for clients (`/ready` returns 200).
            Gauge "messina_ready" = is_ready,
            /// Operation mode: 1 starting, 2 joining, 3 normal, 4 leaving, 5 decommissioned, 6 draining, 7 drained.
            Gauge "scylla_node_operation_mode" = self.number(),
            /// State of Raft group 0: 0 starting, 1 normal, 2 stopped.
            Gauge "scylla_raft_group0_status" = group0,
        }
    }
}

/// How a node is doing, in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Health {
    /// It serves, and has no problem.
    Ok,
    /// It does all of its work, but something needs attention.
    Degraded,
    /// It cannot do all of its work.
    Unhealthy,
    /// It does not serve yet.
    Starting,
    /// It shuts down.
    Stopping,
}

impl Health {
    /// As `/health` and the status page say it.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Degraded => "degraded",
            Self::Unhealthy => "unhealthy",
            Self::Starting => "starting",
            Self::Stopping => "stopping",
        }
    }
}

impl NodeStatus {
    /// That of a node which cannot be asked yet.
    pub(crate) fn starting() -> Self {
        Self {
            mode: Mode::Starting,
            is_impaired: false,
            is_transport_disabled: false,
            ready: false,
            problems: Vec::new(),
            standby: None,
            metrics: Mode::Starting.metrics(false),
            shards: Vec::new(),
            levels: Vec::new(),
        }
    }

    /// Its mode and problems in one word.
    #[must_use]
    pub fn health(&self) -> Health {
        match self.mode {
            Mode::Starting => Health::Starting,
            Mode::Decommissioned | Mode::Draining | Mode::Drained => Health::Stopping,
            Mode::Joining | Mode::Normal | Mode::Leaving if self.is_impaired => Health::Unhealthy,
            // A liveness probe must not restart it while it hands over its hints, or rebuilds replicas.
            Mode::Joining | Mode::Leaving if !self.ready => Health::Degraded,
            // It has not heard of enough other nodes since its start, and does not count them as down yet.
            Mode::Normal if !self.ready && !self.is_transport_disabled => Health::Starting,
            Mode::Joining | Mode::Normal | Mode::Leaving if self.problems.is_empty() => Health::Ok,
            Mode::Joining | Mode::Normal | Mode::Leaving => Health::Degraded,
        }
    }

    /// Each metric of shards, with its reading on each.
    pub(crate) fn of_shards(&self) -> impl Iterator<Item = Vec<(u32, &Metric)>> {
        let metrics = self.shards.first().map_or(0, |shard| shard.metrics.len());
        (0..metrics).map(move |index| {
            let shards = self.shards.iter();
            shards
                .filter_map(|shard| Some((shard.shard, shard.metrics.get(index)?)))
                .collect()
        })
    }
}

/// Whether a metric repeats others of ours under a name of the ecosystem.
pub(crate) fn has_scylla_name(metric: &Metric) -> bool {
    metric.name.starts_with("scylla_")
}

/// The JSON field `problems`, and the same list under the name that released versions gave it.
pub(crate) fn under_both_names<S: Serializer>(
    problems: &[String],
    serializer: S,
) -> Result<S::Ok, S::Error> {
    serializer.collect_map([("problems", problems), ("troubles", problems)])
}

/// Names and readings as a JSON object.
fn by_name<S: Serializer>(metrics: &[Metric], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_map(
        with_aliases(metrics)
            .iter()
            .map(|metric| (metric.name, Json(&metric.reading))),
    )
}

/// A number, `null` if it is unknown, or the sum and the buckets of a histogram.
struct Json<'m>(&'m Reading);

impl Serialize for Json<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Reading::Counter(value) | Reading::Gauge(value) => match value {
                Value::Integer(count) => serializer.serialize_u64(*count),
                Value::Float(measured) => serializer.serialize_f64(*measured),
                Value::Unknown => serializer.serialize_none(),
            },
            Reading::Histogram(Histogram { sum, buckets }) => {
                let mut histogram = serializer.serialize_struct("Histogram", 2)?;
                histogram.serialize_field("sum", sum)?;
                histogram.serialize_field("buckets", buckets)?;
                histogram.end()
            }
        }
    }
}
