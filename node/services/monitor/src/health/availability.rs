//! What clients can do with the user tables. `/health`, the metrics, `nodetool` and the console all read this one value.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use node_api::reports::Selection;
use node_api::{DataProblem, Lack, Series, StandbyStatus, TabletsLacking};
use node_cluster::ClusterState;
use node_env::{ColdSort as _, Metric, metrics};
use node_topology::unreachable_factors;

use super::outages::Outages;
use super::restores::{Restore, restore_metrics, restore_problems};
use super::standby::StandbyHealth;
use super::tablets::{Gap, Need, Survey, TableGaps};
use super::words;

/// One node that is down concerns all tables, so their number is bounded.
const SERIES_MAX: usize = 100;

/// Keyspaces whose factor gets a sentence.
const FACTORS_MAX: usize = 5;

/// The tables that lack the same.
struct Group {
    need: Need,
    /// By name.
    tables: Vec<Arc<TableGaps>>,
    tablets: u64,
    /// `None` if worse lacks say it all.
    sentence: Option<Sentence>,
}

struct Sentence {
    tablets: String,
    since: Duration,
    cause: String,
    remedy: String,
}

/// All that follows from one state of the cluster and its outages.
#[derive(Default)]
pub(super) struct Assessment {
    state_version: Option<u64>,
    survey: Survey,
    /// The worst first.
    groups: Vec<Group>,
    factors: Vec<String>,
    /// The keyspaces whose replication is changing.
    changing: Vec<String>,
    tablets: u64,
    strong_without_quorum: u64,
}

impl Assessment {
    pub(super) fn is_of(&self, state: &ClusterState, outages: &Outages) -> bool {
        self.state_version == Some(state.version) && self.survey.outages == *outages
    }

    pub(super) fn next(&self, state: &ClusterState, outages: Outages, now: Duration) -> Self {
        let survey = self.survey.next(state, outages, now);
        let mut by_need = BTreeMap::<Need, Vec<_>>::new();
        for table in survey.tables.values() {
            for need in table.gaps.keys() {
                let tables = by_need.entry(need.clone()).or_default();
                tables.push(Arc::clone(table));
            }
        }
        let groups = by_need
            .into_iter()
            .map(|(need, tables)| Group::new(state, &survey.outages, need, tables));
        let tables = survey.tables.values();
        let strong = tables
            .clone()
            .filter(|one| one.table.is_strongly_consistent);
        Self {
            state_version: Some(state.version),
            groups: groups.collect(),
            factors: unreachable_factors(state),
            changing: state
                .topology
                .replication_changes
                .keys()
                .map(ToString::to_string)
                .collect(),
            tablets: tables.map(|one| one.tablets()).sum(),
            strong_without_quorum: strong.map(|one| one.lacking(Lack::Quorum)).sum(),
            survey,
        }
    }
}

impl Group {
    fn new(
        state: &ClusterState,
        outages: &Outages,
        need: Need,
        mut tables: Vec<Arc<TableGaps>>,
    ) -> Self {
        tables.cold_sort_by_key(|one| words::full_name(&one.table));
        let mut group = Self {
            need,
            tables,
            tablets: 0,
            sentence: None,
        };
        group.tablets = group.gaps().map(|(_, gap)| gap.tablets).sum();
        group.sentence = group.sentence(state, outages);
        group
    }

    fn gaps(&self) -> impl Iterator<Item = (&TableGaps, &Gap)> {
        let tables = self.tables.iter();
        tables.filter_map(|one| Some((&**one, one.gaps.get(&self.need)?)))
    }

    fn sentence(&self, state: &ClusterState, outages: &Outages) -> Option<Sentence> {
        let worse = match self.need.0 {
            Lack::EveryReplica => None,
            Lack::Quorum | Lack::LocalQuorum => Some(Lack::EveryReplica),
            Lack::WriteQuorum => Some(Lack::Quorum),
            Lack::Replica => Some(Lack::WriteQuorum),
        };
        let is_news = |(table, gap): &(&TableGaps, &Gap)| {
            worse.is_none_or(|worse| gap.tablets > table.lacking(worse))
        };
        let gaps = Vec::from_iter(self.gaps().filter(is_news));
        let since = gaps.iter().map(|(_, gap)| gap.since).min()?;
        let hosts = BTreeSet::from_iter(gaps.iter().flat_map(|(_, gap)| &gap.hosts).copied());
        let (cause, remedy) = outages.explain(state, &hosts).unwrap_or_else(|| {
            (
                "they have fewer replicas than their replication factor".to_owned(),
                "follow new replicas with `messina nodetool tasks`, and if none come, add nodes or lower the factor".to_owned(),
            )
        });
        let shares = gaps
            .iter()
            .map(|(one, gap)| words::share(&one.table, gap.tablets, one.tablets()));
        Some(Sentence {
            tablets: words::tables(shares),
            since,
            cause,
            remedy,
        })
    }

    fn problem(&self, now: Duration) -> Option<DataProblem> {
        let Sentence {
            tablets,
            since,
            cause,
            remedy,
        } = self.sentence.as_ref()?;
        let (lack, place) = (self.need.0, self.need.1.as_deref().unwrap_or_default());
        let (effect, what) = match lack {
            Lack::EveryReplica => ("unavailable".to_owned(), "every replica"),
            Lack::Quorum => ("unavailable at QUORUM".to_owned(), "a quorum"),
            Lack::LocalQuorum => (
                format!("unavailable at LOCAL_QUORUM in data center {place}"),
                "a local quorum",
            ),
            Lack::WriteQuorum => ("read-only at QUORUM".to_owned(), "a quorum for writes"),
            Lack::Replica => ("under-replicated".to_owned(), "a replica"),
        };
        let age = words::duration(now.saturating_sub(*since));
        Some(DataProblem {
            kind: lack.as_str().to_owned(),
            subject: place.to_owned(),
            text: format!("Data is {effect}: {tablets} have lacked {what} for {age} ({cause})"),
            remedy: remedy.clone(),
        })
    }
}

/// The user tables at one moment.
pub struct DataHealth {
    pub(super) assessment: Arc<Assessment>,
    pub(super) restores: Vec<Restore>,
    /// The views and indexes that are not rebuilt yet.
    pub(super) rebuilds: Vec<DataProblem>,
    /// The conversions that wait.
    pub(super) conversions: Vec<DataProblem>,
    /// The tablets whose merge does not end.
    pub(super) frozen: Option<DataProblem>,
    pub(super) standby: StandbyHealth,
    /// On the monotonic clock.
    pub(super) now: Duration,
    /// The same in milliseconds since the epoch.
    pub(super) wall_millis: i64,
}

impl DataHealth {
    /// How many tablets lack something. One that lacks a local quorum counts for each such data center.
    #[must_use]
    pub fn lacking(&self, lack: Lack) -> u64 {
        let groups = self.assessment.groups.iter();
        let same = groups.filter(|group| group.need.0 == lack);
        same.map(|group| group.tablets).sum()
    }

    /// How many strongly consistent tablets have no majority. An idle group does not notice that by itself.
    pub(crate) fn strong_without_quorum(&self) -> u64 {
        self.assessment.strong_without_quorum
    }

    /// What is known of the standby, if the cluster is one.
    #[must_use]
    pub fn standby(&self) -> Option<StandbyStatus> {
        self.standby.status.clone()
    }

    pub(crate) fn data_problems(&self) -> Vec<DataProblem> {
        let Assessment {
            groups,
            factors,
            changing,
            ..
        } = &*self.assessment;
        let factors = factors.iter().take(FACTORS_MAX).map(|line| {
            let (text, remedy) = line.rsplit_once("; ").unwrap_or((line, ""));
            DataProblem {
                kind: "replication_factor".to_owned(),
                subject: text.to_owned(),
                text: format!("A factor exceeds the nodes: {text}"),
                remedy: remedy.to_owned(),
            }
        });
        // Until its end, levels are counted from the replicas that a tablet has, so none seems to be missing.
        let changing = changing.iter().take(FACTORS_MAX).map(|keyspace| DataProblem {
            kind: "replication_change".to_owned(),
            subject: keyspace.clone(),
            text: format!("The ALTER KEYSPACE of {keyspace} is not finished: its tablets may lack their new replicas"),
            remedy: "follow it with `messina nodetool tasks`".to_owned(),
        });
        let lacks = groups.iter().filter_map(|group| group.problem(self.now));
        lacks
            .chain(self.frozen.clone())
            .chain(factors)
            .chain(changing)
            .chain(restore_problems(&self.restores))
            .chain(self.standby.problems.iter().cloned())
            .chain(self.rebuilds.iter().cloned())
            .chain(self.conversions.iter().cloned())
            .collect()
    }

    /// What needs attention, each in a sentence without a full stop.
    #[must_use]
    pub fn problems(&self) -> Vec<String> {
        let all = self.data_problems().into_iter();
        all.map(|one| format!("{}; {}", one.text, one.remedy))
            .collect()
    }

    fn entries(&self, selection: &Selection) -> impl Iterator<Item = (&Need, &TableGaps, &Gap)> {
        let groups = self.assessment.groups.iter();
        groups
            .flat_map(|group| group.gaps().map(move |(one, gap)| (&group.need, one, gap)))
            .filter(move |(_, one, _)| selection.includes(&one.table.keyspace, &one.table.name))
    }

    fn row(&self, ((lack, place), one, gap): (&Need, &TableGaps, &Gap)) -> TabletsLacking {
        let age = self.now.saturating_sub(gap.since);
        let millis = i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
        TabletsLacking {
            keyspace: one.table.keyspace.to_string(),
            table: one.table.name.to_string(),
            lacks: *lack,
            data_center: place.as_deref().map(str::to_owned),
            tablets: gap.tablets,
            of_tablets: one.tablets(),
            seconds: age.as_secs(),
            since: self.wall_millis.saturating_sub(millis),
        }
    }

    /// For REST.
    #[must_use]
    pub fn report(&self, selection: &Selection) -> node_api::Availability {
        let entries = self.entries(selection).take(selection.limit);
        node_api::Availability {
            tablets: self.assessment.tablets,
            lacking: entries.map(|entry| self.row(entry)).collect(),
            total: self.entries(selection).count(),
            problems: self.data_problems(),
        }
    }

    pub(crate) fn metrics(&self) -> Vec<Metric> {
        let tablets = metrics! {
            /// Tablets of the cluster on which fewer replicas serve than their replication factor, as this node sees it.
            Gauge "messina_tablets_under_replicated" = self.lacking(Lack::Replica),
            /// Those whose writes fail at QUORUM, if only because of full disks.
            Gauge "messina_tablets_without_write_quorum" = self.lacking(Lack::WriteQuorum),
            /// Those whose reads fail at QUORUM too.
            Gauge "messina_tablets_without_quorum" = self.lacking(Lack::Quorum),
            /// Those on which no replica serves.
            Gauge "messina_tablets_without_replica" = self.lacking(Lack::EveryReplica),
            /// Tablets in several data centers for which LOCAL_QUORUM fails, counted for each data center where it does.
            Gauge "messina_tablets_without_local_quorum" = self.lacking(Lack::LocalQuorum),
            /// Replication factors of keyspaces with tables that exceed the nodes of their data center.
            Gauge "messina_replication_factors_unreachable" = self.assessment.factors.len(),
        };
        [
            tablets,
            restore_metrics(&self.restores),
            self.standby.metrics(),
        ]
        .concat()
    }

    /// The Prometheus series of the tables that lack the most.
    pub fn series(&self) -> Vec<Series> {
        let all = Selection::default();
        let worst = self.entries(&all).take(SERIES_MAX);
        worst.map(|entry| lacking_series(self.row(entry))).collect()
    }
}

pub(crate) fn lacking_series(row: TabletsLacking) -> Series {
    Series {
        labels: vec![
            ("keyspace", row.keyspace),
            ("table", row.table),
            ("lacks", row.lacks.as_str().to_owned()),
            ("data_center", row.data_center.unwrap_or_default()),
        ],
        metrics: metrics! {
            /// Tablets of a table that lack `every_replica`, a `quorum`, the `local_quorum` of a data center, a `write_quorum` or a `replica`; only the worst 100 series, in that order.
            Gauge "messina_table_tablets_lacking" = row.tablets,
            /// For how long this node has seen any.
            Gauge "messina_table_tablets_lacking_seconds" = row.seconds,
        },
    }
}
