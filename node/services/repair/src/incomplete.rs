//! The ranges whose loss was ended or passed by without some replica, and the file `INCOMPLETE` that keeps them.
//!
//! A write that only that replica and this node had may be missing there. Earlier releases ignore the file.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use cql_types::{HostId, Seconds, TableId, Token, Uuid};
use node_cluster::{ClusterState, PurgeHold};
use node_env::files::{read_optional, replace_file};
use node_env::{Env, FileError, Files, SyncPoint, offload};
use node_rpc::body;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::error::RepairError;

const FILE: &str = "INCOMPLETE";
const NEW_FILE: &str = "INCOMPLETE.new";
const SYNC: SyncPoint = SyncPoint("incomplete.file");
/// A table has one entry of about 100 bytes for each missing replica.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// The tokens of a table that may lack the writes of one replica.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IncompleteRange {
    table: u128,
    truncation: i64,
    /// The node that was left out; `None` for replicas that had lost the same tokens.
    host: Option<u128>,
    first: i64,
    last: i64,
    /// The second at which it was last left out.
    since: i64,
    /// The later repair times that its tablets had by then. They are from clocks that were ahead, and prove nothing.
    times_ahead: BTreeSet<i64>,
    /// Whether the node's purge hold was released, so that it cannot deliver its rows any more. The hold ends when it returns.
    is_too_old: bool,
}

impl IncompleteRange {
    pub(crate) const fn table(&self) -> TableId {
        TableId(Uuid::from_u128(self.table))
    }

    pub(crate) fn host(&self) -> Option<HostId> {
        self.host.map(|host| HostId(Uuid::from_u128(host)))
    }

    pub(crate) const fn tokens(&self) -> (Token, Token) {
        (Token(self.first), Token(self.last))
    }

    pub(crate) const fn since(&self) -> Seconds {
        Seconds(self.since)
    }

    /// The node that may yet bring the missing writes.
    pub(crate) fn awaited(&self, state: &ClusterState) -> Option<HostId> {
        self.host()
            .filter(|host| !self.is_too_old && !state.topology.is_excluded(*host))
    }

    /// Whether a replica of the node was rebuilt without it, under a hold that is released.
    fn has_released_hold(&self, state: &ClusterState) -> bool {
        let (table, (first, last)) = (self.table(), self.tokens());
        let (Some(host), Some(map)) = (self.host(), state.tablets.get(table)) else {
            return false;
        };
        PurgeHold::find(&state.system_cache, table, host).is_some_and(|hold| hold.is_released)
            && map
                .overlapping_ranges(first, last)
                .any(|(_, tablet)| tablet.storage_on(host).is_none())
    }

    /// Whether its rows are gone anyway, or the node is back and all replicas have its writes.
    fn has_ended(&self, state: &ClusterState) -> bool {
        let (table, (first, last)) = (self.table(), self.tokens());
        let map = state.tablets.get(table);
        let Some(map) = map.filter(|_| state.truncation(table).0 == self.truncation) else {
            return true;
        };
        // A node that has lost its replica has a hold until it has delivered the rows. One that has
        // kept it takes part in each repair that gives the tablet a time.
        self.awaited(state).is_some_and(|host| {
            PurgeHold::find(&state.system_cache, table, host).is_none()
                && map.overlapping_ranges(first, last).all(|(first, tablet)| {
                    let repaired = map.repair_times(first).repaired;
                    tablet.replicas.len() == 1
                        || repaired.is_some_and(|time| {
                            time.0 > self.since && !self.times_ahead.contains(&time.0)
                        })
                })
        })
    }
}

/// The possibly incomplete ranges that this node knows of.
pub struct IncompleteRanges {
    env: Env,
    directory: Arc<Path>,
    ranges: Mutex<Vec<IncompleteRange>>,
    /// What the file has. It is locked while the file is written.
    stored: tokio::sync::Mutex<Vec<IncompleteRange>>,
}

impl IncompleteRanges {
    /// Reads the file, if there is one. Blocks.
    pub(crate) fn open(env: &Env, directory: &Path) -> Self {
        let ranges = read(&*env.files, directory).unwrap_or_else(|error| {
            tracing::error!(%error, "failed to read the file INCOMPLETE, which names the ranges that were restored without some replica; look for them in the log, and run `nodetool repair`");
            Vec::new()
        });
        Self {
            env: env.clone(),
            directory: directory.into(),
            stored: tokio::sync::Mutex::new(ranges.clone()),
            ranges: Mutex::new(ranges),
        }
    }

    /// Notes that a loss of this node was made up for without a node, or with `None` without a damaged replica.
    pub fn add(
        &self,
        state: &ClusterState,
        table: TableId,
        (Token(first), Token(last)): (Token, Token),
        host: Option<HostId>,
    ) {
        if let Some(table) = state.schema.table_by_id(table) {
            let node = state.topology.format_addresses(host);
            tracing::warn!(keyspace = %table.keyspace, table = %table.name, first_token = first, last_token = last, node, "a range is possibly incomplete: after damage, it may lack writes that only this node and an absent or damaged replica had");
        }
        // A CDC log is repaired and delivered with its base.
        let table = state.tablets.base_of(table);
        let mut new = IncompleteRange {
            table: table.0.as_u128(),
            truncation: state.truncation(table).0,
            host: host.map(|host| host.0.as_u128()),
            first,
            last,
            since: self.env.clock.expiry_seconds().0,
            times_ahead: BTreeSet::new(),
            is_too_old: false,
        };
        let mut ranges = self.ranges.lock();
        let key = |one: &IncompleteRange| (one.table, one.truncation, one.host);
        if let Some(position) = ranges.iter().position(|old| key(old) == key(&new)) {
            let old = ranges.remove(position);
            (new.first, new.last) = (first.min(old.first), last.max(old.last));
            new.since = new.since.max(old.since);
            new.is_too_old = old.is_too_old;
        }
        if let Some(map) = state.tablets.get(table) {
            let tablets = map.overlapping_ranges(Token(new.first), Token(new.last));
            let times = tablets.filter_map(|(first, _)| map.repair_times(first).repaired);
            let ahead = times.map(|time| time.0).filter(|time| *time > new.since);
            new.times_ahead = ahead.collect();
        }
        ranges.push(new);
    }

    /// Those that have not ended. It forgets the others.
    pub(crate) fn open_ranges(&self, state: &ClusterState) -> Vec<IncompleteRange> {
        let mut ranges = self.ranges.lock();
        for one in ranges.iter_mut() {
            one.is_too_old |= one.has_released_hold(state);
        }
        ranges.retain(|one| !one.has_ended(state));
        ranges.clone()
    }

    /// Forgets those that an operator has taken note of, unless they have grown since.
    pub(crate) fn forget(&self, known: &[IncompleteRange]) {
        self.ranges.lock().retain(|one| !known.contains(one));
    }

    /// Makes them durable as they are now.
    pub(crate) async fn save(&self) -> Result<(), RepairError> {
        let mut stored = self.stored.lock().await;
        let ranges = self.ranges.lock().clone();
        if ranges != *stored {
            let (files, directory) = (Arc::clone(&self.env.files), Arc::clone(&self.directory));
            let bytes = encode(&ranges);
            let work = move || write(&*files, &directory, &bytes);
            offload(&self.env.spawn, "save the incomplete ranges", work).await??;
            *stored = ranges;
        }
        Ok(())
    }
}

/// CBOR, and its CRC-32.
fn encode(ranges: &[IncompleteRange]) -> Vec<u8> {
    let mut bytes = body::to_bytes(&ranges);
    bytes.extend(crc32fast::hash(&bytes).to_le_bytes());
    bytes
}

fn decode(bytes: &[u8]) -> Option<Vec<IncompleteRange>> {
    let (list, checksum) = bytes.split_last_chunk()?;
    let is_intact = crc32fast::hash(list) == u32::from_le_bytes(*checksum);
    let ranges: Vec<IncompleteRange> = is_intact.then(|| body::from_bytes(list).ok())??;
    (ranges.iter().all(|one| one.first <= one.last)).then_some(ranges)
}

/// Parses any bytes as a file whose checksum is right.
pub(crate) fn fuzz(bytes: &[u8]) {
    let mut file = bytes.to_vec();
    file.extend(crc32fast::hash(bytes).to_le_bytes());
    if let Some(ranges) = decode(&file) {
        assert_eq!(decode(&encode(&ranges)), Some(ranges));
    }
}

fn read(
    files: &dyn Files,
    directory: &Path,
) -> Result<Vec<IncompleteRange>, Box<dyn std::error::Error>> {
    let Some(bytes) = read_optional(files, &directory.join(FILE), FILE_BYTES_MAX)? else {
        return Ok(Vec::new());
    };
    Ok(decode(&bytes).ok_or("it is damaged")?)
}

fn write(files: &dyn Files, directory: &Path, bytes: &[u8]) -> Result<(), FileError> {
    let (new, path) = (directory.join(NEW_FILE), directory.join(FILE));
    replace_file(files, &new, &path, bytes, SYNC, SYNC)
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    #[test]
    fn any_range_comes_back_and_changed_bytes_cause_no_panic() {
        let mut rng = SeededRng::new(1);
        for _ in 0..500 {
            let [table, host] = [(); 2].map(|()| u128::from_le_bytes(rng.uuid_bytes()));
            let [truncation, first, last, since] = [(); 4].map(|()| rng.next_u64().cast_signed());
            let ranges = vec![IncompleteRange {
                table,
                truncation,
                host: rng.one_in(2).then_some(host),
                first,
                last,
                since,
                times_ahead: BTreeSet::from([rng.next_u64().cast_signed()]),
                is_too_old: rng.one_in(2),
            }];
            let mut bytes = body::to_bytes(&ranges);
            assert_eq!(decode(&encode(&ranges)), (first <= last).then_some(ranges));
            let at = rng.index(bytes.len());
            rng.fill(&mut bytes[at..=at]);
            fuzz(&bytes);
        }
    }

    #[test]
    fn every_flipped_bit_of_the_file_is_noticed() {
        let ranges = vec![IncompleteRange {
            table: u128::MAX,
            truncation: 0,
            host: Some(7),
            first: -5,
            last: 5,
            since: 1,
            times_ahead: BTreeSet::from([2]),
            is_too_old: false,
        }];
        let bytes = encode(&ranges);
        assert_eq!(decode(&bytes), Some(ranges));
        for bit in 0..8 * bytes.len() {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(decode(&damaged), None);
        }
    }
}
