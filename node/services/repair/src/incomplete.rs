//! The possibly incomplete ranges that this node reports, and the file `INCOMPLETE` that keeps them until they end.
//!
//! The file needs neither a quorum nor a finalized upgrade. Earlier releases ignore it.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use cql_types::{HostId, TableId, Token};
use node_cluster::{ClusterState, IncompleteRange};
use node_env::files::{read_optional, replace_file};
use node_env::{Env, FileError, Files, Rng as _, SeededRng, SyncPoint, offload};
use node_rpc::body;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::error::RepairError;

const FILE: &str = "INCOMPLETE";
const NEW_FILE: &str = "INCOMPLETE.new";
const SYNC: SyncPoint = SyncPoint("incomplete.file");
/// A table has one entry of about 150 bytes for each missing replica.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// The possibly incomplete ranges that come from the losses of this node.
pub struct IncompleteRanges {
    env: Env,
    directory: Arc<Path>,
    ranges: Mutex<Vec<IncompleteRange>>,
    /// What the file has. It is locked while the file is written.
    stored: tokio::sync::Mutex<Vec<IncompleteRange>>,
    ids: Mutex<SeededRng>,
    pub(crate) has_new: Notify,
    /// It is locked while group 0 is told of the ranges, so that no report is older than the one before.
    pub(crate) turn: tokio::sync::Mutex<()>,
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
            ids: Mutex::new(env.rng("incomplete ranges")),
            has_new: Notify::new(),
            turn: tokio::sync::Mutex::new(()),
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
            id: self.ids.lock().next_u64().cast_signed(),
            reporter: state.local.host_id.0.as_u128(),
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
            if !old.is_ended_in_group0(state) {
                new.widen(&old);
            }
        }
        if let Some(map) = state.tablets.get(table) {
            let tablets = map.overlapping_ranges(Token(new.first), Token(new.last));
            let times = tablets.filter_map(|(first, _)| map.repair_times(first).compared());
            let ahead = times.map(|time| time.0).filter(|time| *time > new.since);
            new.times_ahead = ahead.collect();
        }
        ranges.push(new);
        self.has_new.notify_one();
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.ranges.lock().is_empty()
    }

    /// Those of this node that have not ended. It forgets the others.
    pub(crate) fn own_ranges(&self, state: &ClusterState) -> Vec<IncompleteRange> {
        let mut ranges = self.ranges.lock();
        let open = ranges.iter().filter(|one| !one.is_ended_in_group0(state));
        let open = Vec::from_iter(open.filter_map(|one| one.reviewed(state)));
        ranges.clone_from(&open);
        open
    }

    /// Those of all nodes that have not ended.
    pub(crate) fn open_ranges(&self, state: &ClusterState) -> Vec<IncompleteRange> {
        IncompleteRange::all_open(state, &self.own_ranges(state))
    }

    /// Forgets those that an operator has taken note of, unless they have grown since.
    pub(crate) fn forget(&self, known: &[IncompleteRange]) {
        let name = |one: &IncompleteRange| (one.reporter, one.id);
        let mut ranges = self.ranges.lock();
        ranges.retain(|one| known.iter().all(|other| name(other) != name(one)));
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
    use super::*;

    #[test]
    fn any_range_comes_back_and_changed_bytes_cause_no_panic() {
        let mut rng = SeededRng::new(1);
        for _ in 0..500 {
            let [reporter, table, host] = [(); 3].map(|()| u128::from_le_bytes(rng.uuid_bytes()));
            let [truncation, first, last, since] = [(); 4].map(|()| rng.next_u64().cast_signed());
            let ranges = vec![IncompleteRange {
                id: rng.next_u64().cast_signed(),
                reporter,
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
            id: 3,
            reporter: 4,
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
