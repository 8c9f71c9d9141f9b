//! The most requested partitions of a node: sampled for the last minute, or counted while an operator waits.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_types::{PartitionKey, to_literal, to_text};
use node_api::AdminError;
use node_api::reports::{Selection, TopPartitions};
use node_cluster::ClusterState;
use node_env::ColdSort as _;
use node_query::stats::{HotKey, KeyWatch};
use serde::Serialize;
use serde_json::{Value, json};

use super::tables::user_tables;
use crate::context::MonitorContext;

/// A minute of samples.
const PERIODS_MAX: usize = 12;
const KEYS_PER_PERIOD: usize = 32;

/// Fewer samples of a key may be chance.
const SAMPLES_MIN: u64 = 4;

struct Period {
    keys: Vec<HotKey>,
    requests: u64,
    elapsed: Duration,
}

/// A partition in its busiest period.
#[derive(Serialize)]
pub(super) struct KeyRate {
    pub(super) keyspace: String,
    pub(super) table: String,
    key: String,
    pub(super) kind: &'static str,
    /// Per second.
    pub(super) rate: f64,
    /// The key's share of the node's requests for partitions.
    pub(super) share: f64,
}

#[derive(Default)]
pub(super) struct HotKeys {
    periods: RefCell<VecDeque<Period>>,
    is_watching: Cell<bool>,
}

impl HotKeys {
    pub(super) fn sample(&self, node: &MonitorContext, elapsed: Duration) {
        let samples = Vec::from_iter(node.clients.stats.iter().map(|shard| shard.keys.take()));
        let requests = samples.iter().map(|sample| sample.requests).sum();
        self.add(
            samples.into_iter().flat_map(|sample| sample.keys),
            requests,
            elapsed,
        );
    }

    /// Counts the requests that have waited for a lock on this node's leaders, in place of all that it coordinates.
    pub(super) fn sample_lock_waits(&self, node: &MonitorContext, elapsed: Duration) {
        let mut waits = node.strong.transactions().take_lock_waits();
        // The first sample of a partition gives its key, which a transaction that reads nothing does not name.
        waits.cold_sort_by_key(|(wait, _)| wait.key.is_empty());
        let requests = waits.iter().map(|(_, count)| count).sum();
        let keys = waits.into_iter().map(|(wait, count)| HotKey {
            table: wait.table,
            token: wait.token,
            is_write: true,
            key: wait.key,
            count,
            error: 0,
            samples: 1,
        });
        self.add(keys, requests, elapsed);
    }

    fn add(&self, keys: impl Iterator<Item = HotKey>, requests: u64, elapsed: Duration) {
        let keys = merged(keys)
            .into_iter()
            .filter(|key| key.samples >= SAMPLES_MIN)
            .take(KEYS_PER_PERIOD)
            .collect();
        let mut periods = self.periods.borrow_mut();
        periods.truncate(PERIODS_MAX - 1);
        periods.push_front(Period {
            keys,
            requests,
            elapsed,
        });
    }

    /// The partitions of user tables, most requested first.
    pub(super) fn hottest(&self, state: &ClusterState, selection: &Selection) -> Vec<KeyRate> {
        let periods = self.periods.borrow();
        let mut all = Vec::from_iter(periods.iter().flat_map(|period| {
            period.keys.iter().map(|key| {
                let count = (key.count - key.error) as f64;
                (
                    count / period.elapsed.as_secs_f64(),
                    count / period.requests as f64,
                    key,
                )
            })
        }));
        all.cold_sort_by(|(one, ..), (other, ..)| other.total_cmp(one));
        let mut seen = BTreeSet::new();
        all.retain(|(_, _, key)| {
            system_tables::catalog::find(key.table).is_none()
                && seen.insert((key.table, key.token, key.is_write))
        });
        let rates = all.into_iter().filter_map(|(rate, share, key)| {
            let table = state
                .schema
                .table_by_id(key.table)
                .filter(|table| selection.includes(&table.keyspace, &table.name))?;
            Some(KeyRate {
                keyspace: table.keyspace.to_string(),
                table: table.name.to_string(),
                key: key_text(table, key),
                kind: if key.is_write { "write" } else { "read" },
                rate,
                share,
            })
        });
        rates.take(selection.limit).collect()
    }

    /// # Cancel safety
    /// Safe; the counting ends.
    pub(super) async fn top_partitions(
        &self,
        node: &MonitorContext,
        top: &TopPartitions,
        selection: &Selection,
    ) -> Result<Value, AdminError> {
        if self.is_watching.replace(true) {
            return Err(AdminError::Busy(
                "another toppartitions is running on this node",
            ));
        }
        let watching = Watching(node, &self.is_watching);
        let tables = Arc::new(
            user_tables(&node.published.load(), selection)
                .filter(|table| !table.is_cdc_log())
                .map(|table| table.id)
                .collect(),
        );
        watching.set(Some(&KeyWatch {
            tables,
            capacity: top.capacity,
        }));
        tokio::time::sleep(top.duration).await;
        let (keys, state) = (watching.set(None), node.published.load());
        let list = |is_write| {
            let rows = keys.iter().filter(|key| key.is_write == is_write).filter_map(|key| {
                let table = state.schema.table_by_id(key.table)?;
                Some(json!({ "table": format!("{}.{}", table.keyspace, table.name), "partition": key_text(table, key), "count": key.count, "error": key.error }))
            });
            Value::from_iter(rows.take(selection.limit))
        };
        Ok(json!({ "read": list(false), "write": list(true) }))
    }
}

/// Ends the watch of all shards when it is dropped.
struct Watching<'n>(&'n MonitorContext, &'n Cell<bool>);

impl Watching<'_> {
    fn set(&self, watch: Option<&KeyWatch>) -> Vec<HotKey> {
        merged(
            self.0
                .clients
                .stats
                .iter()
                .flat_map(|shard| shard.keys.watch(watch.cloned())),
        )
    }
}

impl Drop for Watching<'_> {
    fn drop(&mut self) {
        self.set(None);
        self.1.set(false);
    }
}

/// Adds up the shards; most requested first.
fn merged(keys: impl Iterator<Item = HotKey>) -> Vec<HotKey> {
    let mut sums = BTreeMap::<_, HotKey>::new();
    for key in keys {
        sums.entry((key.table, key.token, key.is_write))
            .and_modify(|sum| {
                sum.count += key.count;
                sum.error += key.error;
                sum.samples += key.samples;
            })
            .or_insert(key);
    }
    let mut keys = Vec::from_iter(sums.into_values());
    keys.cold_sort_by_key(|key| Reverse(key.count - key.error));
    keys
}

/// With colons between its columns, as `nodetool getendpoints` takes it.
pub(super) fn format_key(table: &Table, key: &[u8]) -> Option<String> {
    let (key, columns) = (
        PartitionKey::from_bytes(key.to_vec().into()).ok()?,
        table.partition_key(),
    );
    let values = columns.iter().zip(key.components(columns.len()).ok()?);
    Some(
        Vec::from_iter(values.map(|(column, value)| {
            to_text(&column.ty, value).unwrap_or_else(|| to_literal(&column.ty, value))
        }))
        .join(":"),
    )
}

fn key_text(table: &Table, key: &HotKey) -> String {
    format_key(table, &key.key).unwrap_or_else(|| format!("(a key with token {})", key.token.0))
}
