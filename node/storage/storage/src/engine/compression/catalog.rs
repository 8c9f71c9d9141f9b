//! The level and the dictionaries of each compressed space, and which spaces are due for training.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::{Error, Published};
use cql_schema::Table;
use cql_types::Space;
use parking_lot::Mutex;
use zstd_safe::DCtx;

use super::codec::{self, Compressor, Dictionary};
use crate::layout::key::parse_space_token;

/// A space that has a dictionary is sampled again after so many bytes, and then after four times as many each time.
const RETRAINING_BYTES: u64 = 32 << 20;

#[derive(Clone, Default)]
pub(crate) struct SpaceCompression {
    /// Its table, as `keyspace.table`.
    pub(crate) name: String,
    /// `None` unless its table asks for Zstandard.
    pub(crate) level: Option<i8>,
    /// The newest is last.
    pub(crate) dictionaries: Vec<Arc<Dictionary>>,
    /// One of them is stored only once.
    pub(crate) lacks_copy: bool,
}

/// The compressed spaces at one moment.
pub(crate) type Spaces = BTreeMap<Space, SpaceCompression>;

/// The same, behind a reference count that one thread has to itself.
pub(crate) type ThreadSpaces = Arc<Arc<Spaces>>;

#[derive(Default)]
struct Schedule {
    due: BTreeSet<Space>,
    /// The bytes written since the last sample, and how many make the next one due.
    written: BTreeMap<Space, (u64, u64)>,
}

#[derive(Default)]
pub(crate) struct CompressionCatalog {
    spaces: Mutex<Arc<Spaces>>,
    /// Until then, reads need not look for compressed rows.
    may_have_compressed_rows: AtomicBool,
    schedule: Mutex<Schedule>,
    for_reads: ForReads,
}

/// The spaces as of the last change of their dictionaries. It changes under the lock of `spaces`, so it has all that a writer has.
struct ForReads(Published<Arc<Spaces>, ThreadSpaces>);

impl Default for ForReads {
    fn default() -> Self {
        Self(Published::new(Arc::default()))
    }
}

impl CompressionCatalog {
    pub(crate) fn load(&self) -> Arc<Spaces> {
        Arc::clone(&self.spaces.lock())
    }

    /// The dictionaries for a read. It writes nothing that other threads share.
    pub(crate) fn load_for_read(&self) -> ThreadSpaces {
        self.for_reads
            .0
            .with(|all| Arc::new(Arc::clone(all)), Arc::clone)
    }

    pub(crate) fn may_have_compressed_rows(&self) -> bool {
        self.may_have_compressed_rows.load(Ordering::Acquire)
    }

    pub(crate) fn expect_compressed_rows(&self) {
        self.may_have_compressed_rows.store(true, Ordering::Release);
    }

    pub(crate) fn dictionary_count(&self) -> usize {
        let spaces = self.load();
        let all = spaces.values().flat_map(|one| &one.dictionaries);
        BTreeSet::from_iter(all.map(|one| one.id)).len()
    }

    /// Takes the level of a space from the options of its table.
    pub(crate) fn define(&self, space: Space, table: &Table) {
        let (level, mut spaces) = (table.options.zstd_level(), self.spaces.lock());
        let known = spaces.get(&space);
        if level.is_none() && known.is_none() {
            return;
        }
        if known.is_none_or(|known| known.level != level) {
            let mut schedule = self.schedule.lock();
            schedule.written.insert(space, (0, RETRAINING_BYTES));
            if known.is_none_or(|known| known.dictionaries.is_empty()) {
                schedule.due.insert(space);
            }
        }
        let entry = Arc::make_mut(&mut spaces).entry(space).or_default();
        (entry.name, entry.level) = (format!("{}.{}", table.keyspace, table.name), level);
    }

    /// They must be durable.
    pub(crate) fn set_dictionaries(&self, space: Space, dictionaries: Vec<Arc<Dictionary>>) {
        self.expect_compressed_rows();
        let mut spaces = self.spaces.lock();
        let entry = Arc::make_mut(&mut spaces).entry(space).or_default();
        (entry.dictionaries, entry.lacks_copy) = (dictionaries, false);
        self.for_reads.0.replace(Arc::clone(&spaces));
    }

    pub(crate) fn note_missing_copy(&self, space: Space) {
        let mut spaces = self.spaces.lock();
        Arc::make_mut(&mut spaces)
            .entry(space)
            .or_default()
            .lacks_copy = true;
        self.schedule.lock().due.insert(space);
    }

    /// Nothing is left of these spaces.
    pub(crate) fn forget(&self, gone: &BTreeSet<Space>) {
        let mut spaces = self.spaces.lock();
        Arc::make_mut(&mut spaces).retain(|space, _| !gone.contains(space));
        self.for_reads.0.replace(Arc::clone(&spaces));
        let mut schedule = self.schedule.lock();
        schedule.written.retain(|space, _| !gone.contains(space));
    }

    /// Counts bytes of compressible values that were ingested.
    pub(crate) fn count_written(&self, space: Space, bytes: u64) {
        let mut schedule = self.schedule.lock();
        if let Some((written, limit)) = schedule.written.get_mut(&space) {
            *written += bytes;
            if written >= limit {
                schedule.due.insert(space);
            }
        }
    }

    /// Makes the spaces due that were written since their last sample. Returns how many are due.
    pub(crate) fn schedule_written(&self) -> usize {
        let Schedule { due, written } = &mut *self.schedule.lock();
        let changed = written.iter().filter(|(_, (bytes, _))| *bytes > 0);
        due.extend(changed.map(|(space, _)| *space));
        due.len()
    }

    /// A space to sample. It stays due until [`Self::sampled`].
    pub(crate) fn next_due(&self) -> Option<Space> {
        self.schedule.lock().due.first().copied()
    }

    /// With `missing_bytes`, the sample was too small by so much.
    pub(crate) fn sampled(&self, space: Space, missing_bytes: Option<u64>) {
        let mut schedule = self.schedule.lock();
        schedule.due.remove(&space);
        if let Some((written, limit)) = schedule.written.get_mut(&space) {
            *limit = missing_bytes.unwrap_or(written.saturating_mul(4).max(RETRAINING_BYTES));
            *written = 0;
        }
    }
}

/// Replaces the content of `output` with the plain form of a compressed entry.
pub(crate) fn decompress(
    spaces: &Spaces,
    (key, stored): (&[u8], &[u8]),
    output: &mut Vec<u8>,
) -> Result<(), Error> {
    thread_local! {
        static CONTEXT: RefCell<DCtx<'static>> = RefCell::default();
    }
    let space = parse_space_token(key).and_then(|(space, _)| spaces.get(&space));
    let dictionaries = space.map_or(&[][..], |space| &space.dictionaries);
    CONTEXT.with_borrow_mut(|context| codec::decompress(context, dictionaries, stored, output))
}

/// The compressor of the space that a run of ascending keys is in.
pub(crate) struct Compressors {
    pub(crate) spaces: Arc<Spaces>,
    level_max: i8,
    current: Option<(Space, Option<Compressor>)>,
}

impl Compressors {
    pub(crate) fn new(spaces: Arc<Spaces>, level_max: i8) -> Self {
        Self {
            spaces,
            level_max,
            current: None,
        }
    }

    /// `None` if the rows of the space are to be plain.
    pub(crate) fn of(&mut self, space: Space) -> Option<&mut Compressor> {
        if self
            .current
            .as_ref()
            .is_none_or(|(known, _)| *known != space)
        {
            let compressor = self.spaces.get(&space).and_then(|wanted| {
                let level = wanted.level?.min(self.level_max);
                Compressor::new(wanted.dictionaries.last()?, level)
            });
            self.current = Some((space, compressor));
        }
        self.current.as_mut()?.1.as_mut()
    }
}
