//! Fits steps into a [`DiskBudget`].

use std::collections::BTreeMap;

use backend::DiskBudget;

use super::claims::Held;
use super::piece::Piece;
use super::step::Limit;
use crate::state::State;
use crate::version::{DataFile, Version};

/// A step is not cut to less than this, or than a quarter of a file if that is less.
const CUT_BYTES_MIN: u64 = 16 << 10;

/// An SSTable may have this much besides its entries.
const OVERHEAD_BYTES: u64 = 4 << 10;

/// A file of which only this part lives is as good as free, because that is rewritten at once.
pub(super) const REMNANT_SHARE: u64 = 16;

/// Files that many groups share go only after several steps, so a step may borrow this part of the
/// loan against inputs whose files stay for now.
const ADVANCE_SHARE: u64 = 8;

/// The disk space that the next step may use, after what the running ones may.
#[derive(Clone, Copy, Debug)]
pub(super) struct Room {
    pub(super) is_short: bool,
    pub(super) spare_bytes: u64,
    pub(super) loan_bytes: u64,
}

impl Room {
    pub(super) fn new(budget: Option<&dyn DiskBudget>, running: &[Held]) -> Self {
        let reserved = running
            .iter()
            .fold(0, |sum: u64, it| sum.saturating_add(it.reserved_bytes));
        let spare_bytes = budget.map_or(u64::MAX, DiskBudget::spare_bytes);
        let loan_bytes = budget.map_or(u64::MAX, DiskBudget::loan_bytes_max);
        Self {
            is_short: budget.is_some_and(DiskBudget::is_short),
            spare_bytes: spare_bytes.saturating_sub(reserved),
            loan_bytes: loan_bytes.max(spare_bytes).saturating_sub(reserved),
        }
    }

    /// The limit of a piece, and the space that it may take; `None` if it does not fit.
    ///
    /// A piece that `frees_files` belongs to the rewrite of all that lives in its files. `is_urgent`
    /// lets it use spare bytes on inputs that a checkpoint links.
    pub(super) fn fit(
        &self,
        state: &State,
        version: &Version,
        piece: &Piece<'_>,
        request: Request,
    ) -> Option<(Limit, u64)> {
        let is_linked = || {
            piece
                .inputs
                .iter()
                .any(|it| is_linked(state, &it.physical.file))
        };
        if self.is_short && !request.is_urgent && is_linked() {
            return None;
        }
        let file_bytes = request.step_bytes;
        // The index and the filter are written after the cut.
        let usable = self.spare_bytes - self.spare_bytes / 8;
        let cut = piece.cut_bytes(file_bytes).min(usable);
        let expected = piece.bytes.min(piece.cut_bytes(file_bytes));
        let from_spare = (Limit::CutAt(cut), expected.min(self.spare_bytes));
        if expected <= usable {
            return Some(from_spare);
        }
        let may_cut = usable >= CUT_BYTES_MIN.min(file_bytes / 4).max(1);
        if request.may_borrow && !is_linked() {
            let repaid = self.repaid_bytes(version, piece, request.frees_files);
            let most = piece.bytes.saturating_mul(2).saturating_add(OVERHEAD_BYTES);
            let most = most
                .min(self.loan_bytes)
                .min(repaid.saturating_add(self.spare_bytes));
            // Nobody knows how much of the inputs is garbage, so it may fit although they do not.
            if most > self.spare_bytes && (most >= piece.bytes || !may_cut) {
                return Some((Limit::Whole(most), most));
            }
        }
        may_cut.then_some(from_spare)
    }

    /// The bytes that a piece gives back, at once or within the next steps.
    fn repaid_bytes(&self, version: &Version, piece: &Piece<'_>, frees_files: bool) -> u64 {
        let mut replaced = BTreeMap::<u64, u64>::new();
        for sstable in &piece.inputs {
            let range = sstable.range();
            let is_within = piece.area.keys.intersection(&range) == range;
            let bytes = replaced.entry(sstable.physical.file.number).or_default();
            *bytes += if is_within { sstable.bytes } else { 0 };
        }
        let files = replaced
            .iter()
            .filter_map(|(number, bytes)| Some((version.file(*number)?, *bytes)));
        let freed = files.map(|(used, bytes)| {
            let left = used.live_bytes.saturating_sub(bytes);
            let goes = left <= used.file.bytes / REMNANT_SHARE
                || frees_files && used.live_bytes <= self.loan_bytes;
            if goes {
                used.file.bytes.saturating_sub(left)
            } else {
                0
            }
        });
        let freed: u64 = freed.sum();
        let advance = piece
            .bytes
            .saturating_sub(freed)
            .min(self.loan_bytes / ADVANCE_SHARE);
        freed + advance
    }
}

/// What [`Room::fit`] needs to know of a step.
#[derive(Clone, Copy, Debug)]
pub(super) struct Request {
    pub(super) step_bytes: u64,
    pub(super) may_borrow: bool,
    pub(super) frees_files: bool,
    pub(super) is_urgent: bool,
}

fn is_linked(state: &State, file: &DataFile) -> bool {
    // If the file cannot be examined, the step finds out why.
    state
        .files
        .file_system
        .is_linked(file.handle.path())
        .unwrap_or(false)
}
