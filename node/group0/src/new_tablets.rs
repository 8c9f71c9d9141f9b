//! How many tablets a new table gets, on which nodes, and what its client is told of that. Pure.
//!
//! Tables do not move yet, so a replica on a lost node is missing for ever, and a node that is left out never gets one.

use std::collections::BTreeMap;
use std::time::Duration;

use cql_schema::{Keyspace, Replication, SchemaError};
use cql_types::HostId;
use node_cluster::{ClusterState, Seat, TabletMap, leave_out, place, usual_tablet_count};

use crate::tablets::{TABLET_BYTES, seats};

/// Tablets that a new table has at least, so that it can be spread over the shards and nodes that come later.
const TABLETS_MIN: u32 = 16;

/// A node that is down for so long is not merely restarting; it also loses its vote then.
const LONG_DOWN: Duration = Duration::from_secs(10);

/// What each further replica adds to [`TABLET_BYTES`].
const REPLICA_BYTES: usize = 80;

/// What the placement of a table depends on, beside the state.
pub(crate) struct Circumstances<'a> {
    /// For how long nodes have been down.
    pub(crate) downtimes: &'a BTreeMap<HostId, Duration>,
    /// The bytes that its tablets may take if the keyspace asks for more than usual.
    pub(crate) bytes_max: usize,
}

/// The tablets of a new table of a keyspace.
///
/// # Errors
/// There are too few nodes for the replicas that the keyspace names.
pub(crate) fn new_tablets(
    state: &ClusterState,
    keyspace: &Keyspace,
    circumstances: &Circumstances<'_>,
    warnings: &mut Vec<String>,
) -> Result<TabletMap, SchemaError> {
    let (mut seats, factor) = (seats(state), factor(&keyspace.replication));
    let mut replication = &keyspace.replication;
    if seats.is_empty() {
        let local = &state.local;
        seats.push(Seat {
            host: local.host_id,
            shards: local.shards,
            data_center: local.data_center.clone(),
            rack: local.rack.clone(),
        });
        replication = &Replication::Simple { rf: 1 };
        warnings.extend((factor > 1).then(|| {
            format!(
                "the table has 1 replica, and keyspace {} asks for {factor}: it gets no more when nodes join, so QUORUM stays \
                 UNAVAILABLE until it is created anew",
                keyspace.name
            )
        }));
    }
    let mut down = Vec::from_iter(circumstances.downtimes);
    down.sort_by_key(|(_, downtime)| std::cmp::Reverse(**downtime));
    let (left_out, needed): (Vec<_>, Vec<_>) = down.into_iter().partition(|(host, downtime)| {
        **downtime >= LONG_DOWN && leave_out(&mut seats, replication, **host)
    });
    let usual = usual_tablet_count(&seats, TABLETS_MIN);
    let count = tablet_count(keyspace, usual, circumstances.bytes_max, warnings);
    let map = place(&seats, replication, count).map_err(SchemaError::invalid)?;
    let has_replica = |host: &HostId| {
        let mut replicas = map.tablets().iter().flat_map(|tablet| &tablet.replicas);
        replicas.any(|replica| replica.host == *host)
    };
    let left_out = left_out.into_iter().map(|(host, _)| *host);
    warnings.extend(state.topology.format_addresses(left_out).map(|nodes| {
        format!("the table has no replicas on nodes that are down ({nodes}), and gets none when they are back")
    }));
    let needed = needed
        .into_iter()
        .map(|(host, _)| *host)
        .filter(has_replica);
    warnings.extend(state.topology.format_addresses(needed).map(|nodes| {
        format!(
            "the table has replicas on nodes that are down ({nodes}), so ALL and TRUNCATE fail until they are back; if they are \
             lost, add nodes to their racks and create the table anew"
        )
    }));
    Ok(map)
}

/// The replicas of each tablet, in all data centers.
fn factor(replication: &Replication) -> u32 {
    match replication {
        Replication::Local | Replication::Everywhere => 1,
        Replication::Simple { rf } => *rf,
        Replication::NetworkTopology { per_dc } => {
            per_dc.values().copied().fold(0, u32::saturating_add)
        }
    }
}

/// The `initial` of the keyspace, rounded up to a power of two, as far as that fits.
fn tablet_count(
    keyspace: &Keyspace,
    usual: u32,
    bytes_max: usize,
    warnings: &mut Vec<String>,
) -> u32 {
    let Some(initial) = keyspace.tablets.and_then(|tablets| tablets.initial) else {
        return usual;
    };
    let further = factor(&keyspace.replication).saturating_sub(1) as usize;
    let fitting = bytes_max / (TABLET_BYTES + further * REPLICA_BYTES);
    let mut count = initial.next_power_of_two();
    while count > usual && count as usize > fitting {
        count /= 2;
    }
    if count < initial {
        warnings.push(format!(
            "the table has {count} tablets, and keyspace {} asks for {initial}: more do not fit into a Raft log entry, or into \
             the memory for tablets",
            keyspace.name
        ));
    }
    count
}
