//! `system.size_estimates`: about how much data there is in each tablet.
//!
//! The partitions of a table are spread evenly over its tablets, so a few of them stand for all.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use cql_schema::KeyspaceKind;
use cql_types::{Space, Token};
use node_storage::{Estimate, Sample};
use system_tables::system::size_estimates::{Key, Row, TABLE, insert};

use super::view::{Added, NodeView, Rows};

/// Bytes that are read for all tables together, and for each of them at least.
const READ_MAX: u64 = 32 << 20;
const TABLE_READ_MIN: u64 = 16 << 10;

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> Added {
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
            let map = state.tablets.get(table.id);
            let mut samples: BTreeMap<Space, Sample> = BTreeMap::new();
            let mut start = Token::MIN;
            for tablet in map.into_iter().flat_map(|map| map.tablets()) {
                let last = tablet.last_token;
                let estimate = match state.space(table.id, last) {
                    Some(space) => {
                        let sample = match samples.entry(space) {
                            Entry::Occupied(known) => known.into_mut(),
                            Entry::Vacant(new) => new.insert(storage.sample(space, table_max)?),
                        };
                        sample.estimate(start.next().unwrap_or(start), last)
                    }
                    None => Estimate::default(),
                };
                let row = Row {
                    table_name: table.name.to_string(),
                    range_start: start.0.to_string(),
                    range_end: last.0.to_string(),
                    mean_partition_size: estimate.partition_bytes.cast_signed(),
                    // An estimate may be beyond what the column holds.
                    partitions_count: i64::try_from(estimate.partitions).unwrap_or(i64::MAX),
                };
                rows.add(insert(&key, &row, view.now))?;
                start = last;
            }
        }
    }
    Ok(())
}
