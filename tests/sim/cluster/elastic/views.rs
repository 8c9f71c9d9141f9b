//! Materialized views and global indexes follow their base table: at rest each replica of a view equals the base.

mod backlog;
mod base_reads;
mod builders;
mod builds;
mod dropped;
mod erasure;
mod injected_bugs;
mod shards;
mod stale_replicas;
mod writes;

use std::collections::BTreeSet;

use cql_mutation::{IndexEntry, Partitions, ReadCommand, index_partition};
use cql_protocol::OutgoingParameters;
use cql_schema::IndexTarget;
use cql_types::Consistency::{self, All, One};
use cql_types::{CqlType, TableId};
use node_env::InjectedBugs;
use node_env::metrics::{Reading, Value};
use tokio::time::sleep;

use super::super::Member;
use super::{Cluster, SECOND, until};

const BASE: &str = "CREATE TABLE k.t (p int, c int, a int, b int, x text, PRIMARY KEY (p, c))";
const BY_A: &str = "CREATE MATERIALIZED VIEW k.by_a AS SELECT a, p, c, b, x FROM k.t \
                    WHERE a IS NOT NULL AND p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (a, p, c)";
const BY_C: &str = "CREATE MATERIALIZED VIEW k.by_c AS SELECT c, p, b FROM k.t \
                    WHERE p IS NOT NULL AND c IS NOT NULL PRIMARY KEY (c, p)";
const INDEX: &str = "CREATE INDEX on_a ON k.t (a)";
/// The values of `a` are below this.
const VALUES: i32 = 6;

type Rows = BTreeSet<Vec<Option<Vec<u8>>>>;

fn insert(p: i32, c: i32, a: i32) -> String {
    format!("INSERT INTO k.t (p, c, a, b) VALUES ({p}, {c}, {a}, {c})")
}

impl Member {
    async fn select(&self, level: Consistency, statement: &str) -> Rows {
        let mut client = self.node.connect(0).await.unwrap();
        let response = client
            .query_with(statement, &OutgoingParameters::new(level))
            .await;
        response.unwrap().cells().into_iter().collect()
    }

    fn table_id(&self, name: &str) -> Option<TableId> {
        Some(self.state().schema.table("k", name)?.id)
    }

    /// The sum over its shards.
    fn metric(&self, name: &str) -> u64 {
        let metrics = self
            .node
            .shards
            .iter()
            .flat_map(|shard| shard.replica.stats().metrics);
        let values =
            metrics
                .filter(|metric| metric.name == name)
                .map(|metric| match metric.reading {
                    Reading::Counter(Value::Integer(value))
                    | Reading::Gauge(Value::Integer(value)) => value,
                    other => panic!("{name} is {other:?}"),
                });
        values.reduce(|a, b| a + b).unwrap()
    }

    fn has_pending_view_updates(&self) -> bool {
        self.node
            .shards
            .iter()
            .any(|shard| shard.replica.view_backlog().has_pending())
    }

    /// The partitions of the base rows that its replica of the index has under a value, a row at a time.
    async fn index_entries(&self, value: i32) -> Option<Vec<Vec<u8>>> {
        let state = self.state();
        let index = state.views().find(|view| view.is_index())?;
        let key =
            index_partition(&CqlType::Int, IndexTarget::Whole, &[&value.to_be_bytes()]).unwrap();
        let replica = &self.node.shards[state.owner(index.id, index.token(&key))?.index()].replica;
        let command = ReadCommand::all_of(
            index,
            Partitions::Keys(vec![key]),
            self.node.shared.env.clock.expiry_seconds(),
        );
        let rows = replica
            .read(index, &command, state.tablets.moves())
            .await
            .unwrap()
            .result;
        let entries = rows
            .iter()
            .map(|row| IndexEntry::decode(index, row.clustering.unwrap()).unwrap());
        let mut keys = Vec::from_iter(entries.map(|entry| entry.key.to_vec()));
        keys.sort();
        Some(keys)
    }
}

impl Cluster {
    /// With the base table, and these views built.
    async fn with_views(bugs: InjectedBugs, nodes: u8, factor: usize, views: &[&str]) -> Self {
        let cluster = Self::with_bugs(bugs, nodes, factor, BASE).await;
        cluster.create_views(views).await;
        cluster
    }

    async fn create_views(&self, views: &[&str]) {
        for view in views {
            self.members[0].run(One, view).await;
        }
        self.await_builds().await;
    }

    async fn await_builds(&self) {
        let count = self
            .members
            .iter()
            .map(|member| member.state().views().count())
            .max()
            .unwrap();
        let has_all = |member: &Member| {
            let state = member.state();
            state
                .views()
                .filter(|view| state.is_view_built(view.id))
                .count()
                == count
        };
        until("all views are built", || self.members.iter().all(has_all)).await;
    }

    async fn await_view_updates(&self) {
        // Writes that have not reached all base replicas yet bring more.
        sleep(3 * SECOND).await;
        until("all view updates are delivered", || {
            !self.members.iter().any(Member::has_pending_view_updates)
        })
        .await;
    }

    async fn await_hints(&self) {
        for _ in 0..2 {
            self.await_view_updates().await;
            until("all hints are delivered", || {
                self.members
                    .iter()
                    .all(|member| member.node.shared.hint_backlog.queues() == 0)
            })
            .await;
        }
    }

    /// How a view replica differs from the base, if one does. Reads at ONE, which a replica serves itself, repair no view.
    async fn divergence(&self) -> Option<String> {
        let base = self.members[0]
            .select(All, "SELECT p, c, b, a, x FROM k.t")
            .await;
        self.await_view_updates().await;
        let by_a = Rows::from_iter(base.iter().filter(|row| row[3].is_some()).cloned());
        let by_c = Rows::from_iter(base.iter().map(|row| row[..3].to_vec()));
        for member in &self.members {
            for (view, columns, expected) in
                [("by_a", "p, c, b, a, x", &by_a), ("by_c", "p, c, b", &by_c)]
            {
                if member.table_id(view).is_some() {
                    let found = member
                        .select(One, &format!("SELECT {columns} FROM k.{view}"))
                        .await;
                    if let Some(row) = found.symmetric_difference(expected).next() {
                        return Some(format!(
                            "{view} on node {}: {row:?}, surplus: {}",
                            member.number,
                            found.contains(row)
                        ));
                    }
                }
            }
            for value in 0..VALUES {
                let rows = by_a
                    .iter()
                    .filter(|row| row[3].as_deref() == Some(&value.to_be_bytes()));
                let expected = Vec::from_iter(rows.filter_map(|row| row[0].clone()));
                if member
                    .index_entries(value)
                    .await
                    .is_some_and(|found| found != expected)
                {
                    return Some(format!("the index on node {} under {value}", member.number));
                }
            }
        }
        None
    }

    async fn assert_views_equal_base(&self) {
        self.await_hints().await;
        assert_eq!(self.divergence().await, None);
    }

    /// A partition whose only replica does not have the view rows of a value of `a`, and that value.
    fn apart_from_view(&self) -> (&Member, i32) {
        let (base, state) = (self.replicas(0).0[0], self.members[0].state());
        let view = state.schema.table("k", "by_a").unwrap();
        let is_elsewhere = |value: &i32| {
            let key = cql_types::PartitionKey::from_components(&[&value.to_be_bytes()]).unwrap();
            base.state().owner(view.id, view.token(&key)).is_none()
        };
        (base, (0..100).find(is_elsewhere).unwrap())
    }
}
