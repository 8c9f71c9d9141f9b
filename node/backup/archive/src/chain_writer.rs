//! Makes the chain of this node in its spool: numbers the objects, bounds them, and records what it gives up. It blocks.
//!
//! # Invariants
//! * An object is uploaded only after a state that counts it is stored, so no number is used for two objects.
//! * The stored positions are never beyond a frame that is neither in a stored object nor in a stored gap.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use node_cluster::HexId;
use node_env::injected_bug;
use serde::{Deserialize, Serialize};

use crate::format::{Blocks, compress, encode};
use crate::handle::Shared;
use crate::names::{Cause, Document, Entry, Kind, SKEW_MICROS};
use crate::packer::Packed;
use crate::spaces::Spaces;
use crate::spool::Spooled;

/// An object takes no further block beyond this length.
const OBJECT_BYTES: usize = 8 << 20;

/// An object is made at least this often, so that an idle node shows that it has had no writes.
const OBJECT_MICROS: i64 = 15_000_000;

/// An object is also made after so many bytes of frames, which keep their segments although few of them may be archived.
const HELD_BYTES_MAX: usize = 32 << 20;

/// An idle node makes so many objects in 17 days.
const OBJECTS_MAX: usize = 100_000;

/// A backup serves as a base only if it begins more than the skew after a gap, by another clock.
const BASE_DELAY_MICROS: i64 = 2 * SKEW_MICROS;

/// What a restart needs. Field names are file format.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Stored {
    pub(crate) timeline: HexId,
    /// The run of the process whose logs `positions` are in.
    pub(crate) generation: u32,
    /// By shard, the last frame that is done with.
    pub(crate) positions: BTreeMap<u32, u64>,
    pub(crate) next: u64,
    pub(crate) until: i64,
    /// The end of the chain by its names, if an unresolved transaction has kept that before `until`.
    #[serde(default)]
    held_at: Option<i64>,
    pub(crate) newest: i64,
    /// Why all writes since `until` are given up.
    pub(crate) lost: Option<Cause>,
    /// If the clock has gone back since then, the earliest time that such a write may have.
    lost_since: Option<i64>,
    /// The last time at which most nodes had the time of this one; `None` once a gap has the times after it.
    pub(crate) agreed_until: Option<i64>,
    needs_base_at: Option<i64>,
    must_end: bool,
    /// The members of the last state.
    hosts: BTreeSet<HexId>,
    /// The checksums of the last documents.
    schema: Option<HexId>,
    members: Option<HexId>,
    pub(crate) spaces: Spaces,
}

impl Stored {
    pub(crate) fn decode(bytes: Vec<u8>) -> Option<Self> {
        let json = Blocks::verify("", Bytes::from(bytes)).and_then(Blocks::into_document);
        serde_json::from_slice(&json.ok()?).ok()
    }
}

fn to_json(stored: &Stored) -> Vec<u8> {
    let Ok(json) = serde_json::to_vec(stored) else {
        unreachable!("its maps have numbers as keys")
    };
    json
}

pub(crate) struct ChainWriter {
    shared: Arc<Shared>,
    host: HexId,
    pub(crate) stored: Stored,
    /// The most bytes that may wait in the spool.
    pub(crate) bytes_max: u64,
    /// The blocks of the next object, their length, and the latest time in them.
    open: Vec<Vec<u8>>,
    open_bytes: usize,
    open_newest: i64,
    /// The earliest time of a transaction in them.
    open_oldest: i64,
    /// By shard, the last frame that has come here.
    pub(crate) received: BTreeMap<u32, u64>,
    /// The length of the frames since the stored positions.
    pub(crate) held_bytes: usize,
    /// Set once all frames of a turn are added: no transaction before this time is still to come.
    pub(crate) resolved: Option<i64>,
    /// Objects that the stored state does not count yet.
    staged: Vec<Spooled>,
    is_dirty: bool,
}

impl ChainWriter {
    pub(crate) fn resume(shared: Arc<Shared>, host: HexId, stored: Stored, bytes_max: u64) -> Self {
        {
            let mut progress = shared.progress.lock();
            (progress.lost, progress.needs_base_at) = (stored.lost, stored.needs_base_at);
            progress.must_end = stored.must_end.then_some(stored.timeline);
        }
        shared.spool.reset(Some(stored.timeline), stored.next);
        shared.spool.publish(Vec::new(), stored.until);
        Self {
            shared,
            host,
            bytes_max,
            open: Vec::new(),
            open_bytes: 0,
            open_newest: 0,
            open_oldest: i64::MAX,
            received: stored.positions.clone(),
            held_bytes: 0,
            resolved: None,
            staged: Vec::new(),
            is_dirty: true,
            stored,
        }
    }

    /// Begins a chain. `is_complete` says that no base backup of the timeline needs an earlier write of this node.
    pub(crate) fn start(
        shared: Arc<Shared>,
        (timeline, host): (HexId, HexId),
        (generation, positions): (u32, BTreeMap<u32, u64>),
        is_complete: bool,
        bytes_max: u64,
    ) -> Self {
        let now = shared.now();
        shared.spool.reset(Some(timeline), 0);
        let stored = Stored {
            timeline,
            generation,
            positions,
            // This is beyond the numbers of earlier runs, if their state is lost.
            next: u64::from(generation) << 32,
            until: now,
            held_at: None,
            newest: now,
            lost: None,
            lost_since: None,
            agreed_until: Some(0),
            needs_base_at: (!is_complete).then(|| now.saturating_add(BASE_DELAY_MICROS)),
            must_end: false,
            hosts: BTreeSet::new(),
            schema: None,
            members: None,
            spaces: Spaces::default(),
        };
        let mut writer = Self::resume(shared, host, stored, bytes_max);
        let from = if is_complete { 0 } else { now };
        writer.append(Kind::Start, (from, now, now), &[]);
        writer
    }

    /// Gives up all writes from the end of the chain until [`Self::advance`] finds that it can go on.
    pub(crate) fn lose(&mut self, cause: Cause) {
        (self.open, self.open_bytes, self.open_newest) = (Vec::new(), 0, 0);
        self.forget_documents();
        if self.stored.lost.is_none() {
            tracing::error!(%cause, "writes are not being archived; a restore may need a later base backup");
            (self.stored.lost, self.is_dirty) = (Some(cause), true);
            let mut progress = self.shared.progress.lock();
            progress.lost = Some(cause);
            progress.gaps += 1;
        }
    }

    /// Gives up all writes because other nodes have outvoted the clock.
    pub(crate) fn lose_to_clock(&mut self) {
        self.lose(Cause::Clock);
        // A chain that is ahead claims times that are still to come. The gap cannot wait, because the node may never be corrected.
        let Stored { until, newest, .. } = self.stored;
        if let Some(agreed) = self.stored.agreed_until
            && agreed.saturating_add(SKEW_MICROS) < until
            && self.append(Kind::Gap(Cause::Clock), (agreed, until, newest), &[])
        {
            self.stored.agreed_until = None;
        }
    }

    /// A member that is gone may have taken writes with it, so the span is complete again only after a new base backup.
    pub(crate) fn follow_members(&mut self, hosts: BTreeSet<HexId>) {
        if !self.stored.hosts.is_subset(&hosts) {
            let due = self.shared.now().saturating_add(BASE_DELAY_MICROS);
            self.shared.progress.lock().needs_base_at = Some(due);
        }
        self.is_dirty |= self.stored.hosts != hosts;
        self.stored.hosts = hosts;
    }

    pub(crate) fn ask_for_new_timeline(&mut self) {
        tracing::warn!("the clock has gone back behind a backup; asking for a new timeline");
        (self.stored.must_end, self.is_dirty) = (true, true);
        self.shared.progress.lock().must_end = Some(self.stored.timeline);
    }

    fn waiting(&self) -> (usize, u64) {
        let (count, bytes) = self.shared.spool.size();
        let staged: u64 = self.staged.iter().map(|one| one.1).sum();
        (count + self.staged.len(), bytes + staged)
    }

    /// Returns whether the object is stored. Otherwise writes are given up.
    fn append(&mut self, kind: Kind, times: (i64, i64, i64), blocks: &[Vec<u8>]) -> bool {
        let (count, bytes) = self.waiting();
        let new_bytes: usize = blocks.iter().map(Vec::len).sum();
        if count >= OBJECTS_MAX || bytes + new_bytes as u64 > self.bytes_max {
            self.lose(Cause::Backlog);
            return false;
        }
        let (timeline, (from, until, newest)) = (self.stored.timeline, times);
        assert!(
            0 <= from && from <= until && until <= newest,
            "the times of an archived object are out of order"
        );
        // A transaction holds back only the names, so that other writes are still uploaded in time.
        let held_at = self.stored.held_at;
        let resolved = self
            .resolved
            .map(|time| time.max(held_at.unwrap_or(self.stored.until)));
        let entry = Entry {
            sequence: self.stored.next,
            from: from.min(held_at.unwrap_or(from)),
            until: until.min(resolved.or(held_at).unwrap_or(until)),
            newest,
            kind,
        };
        let object = encode(&entry.content_name(timeline, self.host), blocks);
        match self.shared.spool.write(timeline, &entry, &object) {
            Ok(bytes) => self.staged.push((entry, bytes)),
            Err(error) => {
                if self.stored.lost.is_none() {
                    tracing::warn!(%error, "failed to write to the archive spool");
                }
                self.lose(Cause::Disk);
                return false;
            }
        }
        self.stored.next += 1;
        self.stored.held_at = Some(entry.until).filter(|end| *end < until);
        (self.stored.until, self.stored.newest, self.is_dirty) = (until, newest, true);
        true
    }

    /// Lets the next documents be added even if they have not changed.
    pub(crate) fn forget_documents(&mut self) {
        (self.stored.schema, self.stored.members) = (None, None);
    }

    /// Adds a document unless it is the same as the last one. It describes the state after `change`, which was seen at `seen`.
    pub(crate) fn describe(&mut self, document: Document, change: i64, seen: i64, bytes: &[u8]) {
        let checksum = Some(HexId::checksum(bytes));
        let last = match document {
            Document::Schema => &mut self.stored.schema,
            Document::Members => &mut self.stored.members,
        };
        if self.stored.lost.is_some() || std::mem::replace(last, checksum) == checksum {
            return;
        }
        // The time of group 0 never goes back, so it may be ahead of all clocks.
        let kind = Kind::Refers {
            document,
            change: change.max(0),
            at: change.min(seen).max(0),
        };
        let Stored { until, newest, .. } = self.stored;
        self.append(kind, (until, until, newest), &[compress(bytes)]);
    }

    pub(crate) fn add(&mut self, packed: Packed) {
        if packed.is_incomplete {
            self.lose(Cause::Log);
        }
        for block in packed.blocks {
            if !self.open.is_empty() && self.open_bytes + block.len() > OBJECT_BYTES {
                self.seal(self.stored.until);
            }
            if self.stored.lost.is_some() {
                return;
            }
            self.open_bytes += block.len();
            self.open.push(block);
            self.open_newest = self.open_newest.max(packed.newest);
            self.open_oldest = self.open_oldest.min(packed.oldest.unwrap_or(i64::MAX));
        }
    }

    /// Makes an object of the open blocks. No write before `until` is still to come.
    pub(crate) fn seal(&mut self, until: i64) {
        let (from, open) = (self.stored.until, std::mem::take(&mut self.open));
        self.open_bytes = 0;
        let until = until.max(from);
        let newest = until.max(self.stored.newest).max(self.open_newest);
        // A follower may learn of a transaction after its chain has passed that time, and a restore must still find it.
        let from = std::mem::replace(&mut self.open_oldest, i64::MAX).clamp(0, from);
        if self.stored.lost.is_none() {
            self.append(Kind::Writes, (from, until, newest), &open);
        }
    }

    /// Makes an object or ends a gap, if that is due. All frames before `until` have been added. Returns whether a gap has ended.
    pub(crate) fn advance(&mut self, until: i64, is_clock_wrong: bool) -> bool {
        let now = self.shared.now();
        let back = now.saturating_add(SKEW_MICROS);
        let has_gone_back = back < self.stored.newest;
        if is_clock_wrong || has_gone_back || back < self.open_newest {
            self.lose(Cause::Clock);
        }
        // Writes have come since the clock went back, and go on coming until the gap ends.
        let earliest = now.saturating_sub(SKEW_MICROS).max(0);
        if has_gone_back && self.stored.lost_since.is_none_or(|since| earliest < since) {
            (self.stored.lost_since, self.is_dirty) = (Some(earliest), true);
        }
        let (end, wanted) = (self.stored.until, self.shared.progress.lock().wanted_until);
        let is_due = until.saturating_sub(end) >= OBJECT_MICROS
            || wanted.is_some_and(|wanted| end <= wanted && wanted < until);
        let Some(cause) = self.stored.lost else {
            let is_full = self.open_bytes >= OBJECT_BYTES / 2 || self.held_bytes >= HELD_BYTES_MAX;
            if is_due || is_full || !self.staged.is_empty() {
                self.seal_received(until);
            }
            return false;
        };
        self.stored.positions.clone_from(&self.received);
        // With room for just one object, each would end in another gap, and ask for another backup.
        let (count, bytes) = self.waiting();
        let has_room = count <= OBJECTS_MAX / 2 && bytes <= self.bytes_max / 2;
        let can_end = has_gone_back || (has_room && is_due);
        if is_clock_wrong || !can_end {
            return false;
        }
        // If the clock was behind only for a while, the writes that were given up all came after the end of the chain.
        let (from, newest) = if has_gone_back {
            (self.stored.lost_since.unwrap_or(now).min(end), now)
        } else {
            (end, now.max(self.stored.newest))
        };
        let times = (from, until.clamp(from, newest), newest);
        let kind = if injected_bug!(self.shared.bugs, IgnoreArchiveGap) {
            Kind::Writes
        } else {
            Kind::Gap(cause)
        };
        if !self.append(kind, times, &[]) {
            return false;
        }
        tracing::info!("writes are archived again; asking for a new base backup");
        (self.stored.lost, self.stored.lost_since) = (None, None);
        let mut progress = self.shared.progress.lock();
        progress.lost = None;
        progress.needs_base_at = Some(newest.saturating_add(BASE_DELAY_MICROS));
        true
    }

    fn seal_received(&mut self, until: i64) {
        self.seal(until);
        (self.open_newest, self.held_bytes) = (0, 0);
        self.stored.positions.clone_from(&self.received);
    }

    /// The logs of earlier runs have been added, and those of this one have no frame yet.
    pub(crate) fn end_recovery(&mut self, generation: u32) {
        self.received.clear();
        self.seal_received(self.stored.until);
        self.stored.generation = generation;
    }

    /// Stores the state if it has changed, and lets the new objects be uploaded.
    pub(crate) fn commit(&mut self) {
        // A tablet may come and go before the next object, and a restart must still understand its frames.
        self.is_dirty |= std::mem::take(&mut self.stored.spaces.has_unstored);
        let needs_base_at = self.shared.progress.lock().needs_base_at;
        if !std::mem::take(&mut self.is_dirty) && needs_base_at == self.stored.needs_base_at {
            return;
        }
        self.stored.needs_base_at = needs_base_at;
        let (spool, json) = (&self.shared.spool, to_json(&self.stored));
        if let Err(error) = spool.write_state(&encode("", &[compress(&json)])) {
            tracing::warn!(%error, "failed to save the state of the archive; a restart now would leave a gap");
        }
        spool.publish(std::mem::take(&mut self.staged), self.stored.until);
    }
}
