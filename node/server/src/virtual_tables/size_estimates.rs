//! `system.size_estimates`: about how much data there is in each tablet that this node holds.
//!
//! The partitions of a table are spread evenly over its tablets, so a few of them stand for all.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use cql_schema::KeyspaceKind;
use cql_types::{Space, TableId, Token};
use node_cluster::ClusterState;
use node_storage::Sample;
use system_tables::system::size_estimates::{Key, Row, TABLE, insert};

use super::view::{NodeView, Rows, RowsResult};

/// Bytes that are read for all tables together, and for each of them at least.
const READ_MAX: u64 = 32 << 20;
const TABLE_READ_MIN: u64 = 16 << 10;

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    let (state, storage) = (&view.state, &view.node.storage);
    let keyspaces = || {
        let all = state.schema.keyspaces();
        all.filter(|keyspace| keyspace.kind == KeyspaceKind::User)
    };
    let tables: usize = keyspaces().map(|keyspace| keyspace.tables.size()).sum();
    let table_max = (READ_MAX / tables.max(1) as u64).max(TABLE_READ_MIN);
    for keyspace in keyspaces() {
        let key = Key {
            keyspace_name: keyspace.name.to_string(),
        };
        // Nobody looks at the data of other keyspaces.
        if !rows.want(&TABLE.key(&key)?) {
            continue;
        }
        for table in keyspace.tables.values() {
            for (space, tablets) in held_tablets(state, table.id) {
                let held = Vec::from_iter(tablets.iter().copied().map(tokens));
                let sample = match space {
                    Some(space) => storage.sample(space, table_max)?.within(&held),
                    None => Sample::default(),
                };
                for ((start, last), tokens) in tablets.into_iter().zip(held) {
                    let estimate = sample.estimate(*tokens.start(), last);
                    let row = Row {
                        table_name: table.name.to_string(),
                        range_start: start.0.to_string(),
                        range_end: last.0.to_string(),
                        mean_partition_size: estimate.partition_bytes.cast_signed(),
                        // An estimate may be beyond what the column holds.
                        partitions_count: i64::try_from(estimate.partitions).unwrap_or(i64::MAX),
                    };
                    rows.add(insert(&key, &row, view.now))?;
                }
            }
        }
    }
    Ok(())
}

/// The last token before a tablet, and its own.
type Bounds = (Token, Token);

fn tokens((start, last): Bounds) -> RangeInclusive<Token> {
    start.next().unwrap_or(start)..=last
}

/// The tablets of a table that this node is a replica of, by the space that stores them.
fn held_tablets(state: &ClusterState, table: TableId) -> BTreeMap<Option<Space>, Vec<Bounds>> {
    let mut held = BTreeMap::<_, Vec<_>>::new();
    let mut start = Token::MIN;
    for tablet in state
        .tablets
        .get(table)
        .into_iter()
        .flat_map(|map| map.tablets())
    {
        let last = tablet.last_token;
        if tablet
            .shard_on(state.local.host_id, state.local.shards)
            .is_some()
        {
            held.entry(state.space(table, last))
                .or_default()
                .push((start, last));
        }
        start = last;
    }
    held
}
