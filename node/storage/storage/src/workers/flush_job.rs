//! The jobs of the flush workers, and what each of them locks.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use cql_types::{Space, Token};
use node_env::injected_bug;
use tokio::sync::oneshot;

use crate::flush::copy::{CopiedRows, RowCopy};
use crate::flush::dictionaries::Training;
use crate::flush::erase::EraseOutdated;
use crate::flush::file_install::FileJob;
use crate::flush::lost_metadata::RewriteMetadata;
use crate::flush::memtable::MemtableFlush;
use crate::flush::metadata::MetadataChange;
use crate::flush::range_locks::{DICTIONARIES, LockSet};
use crate::flush::{FlushContext, FlushJob};
use crate::garbage::tombstone_gc::{GcJob, GcPlan, TombstoneGc};
use crate::index_build::{IndexBuilder, SliceJob, SlicePlan};
use crate::layout::key::{FRONT, SpaceToken, parse_space_token};
use crate::memtable::{Memtable, Origin};

/// Work that has not begun. It takes its snapshot and its rules only when it has its lock.
pub(super) enum Job {
    Flush(Arc<Memtable>),
    Copy(CopiedRows, Box<(Memtable, oneshot::Sender<Memtable>)>),
    Files(Box<FileJob>),
    Store(MetadataChange),
    EraseOutdated(Range<Vec<u8>>),
    RewriteMetadata(Range<Vec<u8>>),
    TrainDictionary,
    TombstoneGc(Arc<TombstoneGc>, GcPlan),
    IndexSlice(Arc<IndexBuilder>, SlicePlan),
}

impl Job {
    pub(super) fn lock_set(&self, context: &FlushContext) -> LockSet {
        if injected_bug!(context.bugs, ConcurrentFlushes) {
            return LockSet::default();
        }
        if !context.is_concurrent {
            return LockSet::everything();
        }
        match self {
            Self::Flush(_) if injected_bug!(context.bugs, OperandWithoutRangeLock) => {
                LockSet::default()
            }
            Self::IndexSlice(..) if injected_bug!(context.bugs, IndexWithoutFlushWait) => {
                LockSet::default()
            }
            Self::Files(_) if injected_bug!(context.bugs, FilesWithoutRangeLock) => {
                LockSet::default()
            }
            Self::Flush(memtable) => LockSet::of_tokens(memtable.tokens()),
            Self::Copy(rows, _) => LockSet::of_ranges(rows.ranges()),
            Self::Files(job) => LockSet::of_ranges([job.files.range]),
            Self::Store(change) => change.lock_set(),
            Self::EraseOutdated(keys) => {
                LockSet::between(token_of(&keys.start), token_of(&keys.end))
            }
            Self::RewriteMetadata(_) | Self::TrainDictionary => LockSet::of_ranges([DICTIONARIES]),
            Self::TombstoneGc(_, plan) => plan.lock_set(),
            Self::IndexSlice(_, plan) => plan.lock_set(),
        }
    }

    /// The spaces that it must lock whole if it writes any of their tokens.
    pub(super) fn whole_spaces(&self, context: &FlushContext) -> BTreeSet<Space> {
        // The flush of a shard locks the lists of a vector index only when it has merged its rows.
        if matches!(self, Self::Flush(memtable) if matches!(memtable.origin(), Origin::Log(_))) {
            return BTreeSet::new();
        }
        // Those lists mix all tokens. An index that nobody has described yet may be one.
        let indexes = context.catalogs.indexes.load();
        let may_have_lists = indexes.marks().keys().copied().chain(indexes.defined());
        let spaces = may_have_lists.filter(|id| match indexes.definition(*id) {
            Some((_, index)) => index.vector().is_some(),
            None => !indexes.is_dropped(*id),
        });
        spaces.map(|id| id.space).collect()
    }

    /// The disk space that it needs from the reserve; `None` for background work, which waits for space instead.
    pub(super) fn disk_bytes(&self) -> Option<u64> {
        match self {
            Self::Flush(memtable) => Some(memtable.bytes() as u64),
            // Imports are refused before the node is full.
            Self::Copy(..)
            | Self::Files(_)
            | Self::Store(_)
            | Self::EraseOutdated(_)
            | Self::RewriteMetadata(_)
            | Self::TrainDictionary => Some(0),
            Self::TombstoneGc(..) | Self::IndexSlice(..) => None,
        }
    }

    /// The caller must hold the lock.
    pub(super) fn begin(self, context: &FlushContext) -> Box<dyn FlushJob> {
        match self {
            Self::Flush(memtable) => Box::new(MemtableFlush::new(memtable, context)),
            Self::Copy(rows, large) => Box::new(RowCopy::new(rows, *large, context)),
            Self::Files(job) => Box::new(job.begin(context)),
            Self::Store(change) => Box::new(change),
            Self::EraseOutdated(keys) => Box::new(EraseOutdated::new(keys, context)),
            Self::RewriteMetadata(keys) => Box::new(RewriteMetadata(keys)),
            Self::TrainDictionary => Box::new(Training),
            Self::TombstoneGc(gc, plan) => Box::new(GcJob::new(gc, plan, context)),
            Self::IndexSlice(builder, plan) => Box::new(SliceJob::new(builder, plan, context)),
        }
    }
}

/// The token in which a bound lies. A bound that is shorter than a token lies just before the one that it begins.
fn token_of(bound: &[u8]) -> SpaceToken {
    let mut front = bound.to_vec();
    front.resize(FRONT, 0);
    let (space, token) = parse_space_token(&front).unwrap_or((Space::STORE, Token::MIN));
    SpaceToken::new(space, token)
}
