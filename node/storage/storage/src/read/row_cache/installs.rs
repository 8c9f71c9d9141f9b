//! The key ranges into which ingests are installing, and when the last one ended in each.
//!
//! An ingest covers a few token ranges, so it stops the fills of these and of no others.

use std::sync::atomic::{AtomicU64, Ordering::SeqCst};

use crate::layout::key::parse_space_token;

/// Ranges share so many slots.
pub(super) const SLOTS: u16 = 1 << 14;

/// A space has a range for each value of so many high bits of its tokens.
const RANGE_BITS: u32 = 10;

/// A slot has its number of installs above these bits, and in them the epoch at which the last one ended.
const EPOCH_BITS: u32 = 48;
const ONE_INSTALL: u64 = 1 << EPOCH_BITS;

/// When a read began, relative to installs.
#[derive(Clone, Copy)]
pub(crate) struct Epoch(u64);

pub(super) struct Installs {
    /// It advances once for each install, so reads rarely find its cache line changed.
    epoch: AtomicU64,
    slots: Box<[AtomicU64]>,
}

/// The neighbouring ranges of a space, which one shard owns, have neighbouring slots.
#[inline]
pub(super) fn slot_of(key: &[u8]) -> u16 {
    const GOLDEN_RATIO: u64 = 0x9E37_79B9_7F4A_7C15;
    let slot = parse_space_token(key).map_or(0, |(space, token)| {
        let first = u64::from(space.0).wrapping_mul(GOLDEN_RATIO) >> (u64::BITS - SLOTS.ilog2());
        first + (token.unsigned() >> (u64::BITS - RANGE_BITS))
    });
    u16::try_from(slot % u64::from(SLOTS)).unwrap_or(0)
}

impl Installs {
    pub(super) fn new() -> Self {
        Self {
            epoch: AtomicU64::new(0),
            slots: (0..SLOTS).map(|_| AtomicU64::new(0)).collect(),
        }
    }

    #[inline]
    pub(super) fn epoch(&self) -> Epoch {
        Epoch(self.epoch.load(SeqCst))
    }

    fn slot(&self, slot: u16) -> &AtomicU64 {
        match self.slots.get(usize::from(slot)) {
            Some(slot) => slot,
            None => unreachable!("there are {SLOTS} slots"),
        }
    }

    /// Whether no install into the range of a key is under way, or has ended since `epoch`.
    pub(super) fn is_unchanged_since(&self, key: &[u8], epoch: Epoch) -> bool {
        self.slot(slot_of(key)).load(SeqCst) <= epoch.0
    }

    pub(super) fn begin(&self, slot: u16) {
        self.slot(slot).fetch_add(ONE_INSTALL, SeqCst);
    }

    /// Ends an install that has begun in each of `slots`.
    pub(super) fn end(&self, slots: impl Iterator<Item = u16>) {
        let epoch = self.epoch.fetch_add(1, SeqCst) + 1;
        let ended = |state: u64| {
            let (installs, last) = (state >> EPOCH_BITS, state % ONE_INSTALL);
            Some(installs.checked_sub(1)? << EPOCH_BITS | last.max(epoch))
        };
        for slot in slots {
            let had_begun = self.slot(slot).try_update(SeqCst, SeqCst, ended).is_ok();
            assert!(had_begun, "an install ended that had not begun");
        }
    }
}
