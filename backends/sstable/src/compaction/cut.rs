//! Where a step ends before the end of its keys.

use super::claims::Claim;
use crate::state::State;

/// A step asks whether its thread is wanted each time that it has read this part of a file.
const LOOK_SHARE: u64 = 64;

/// Decides for one step.
pub(super) struct Cut<'a> {
    state: &'a State,
    claim: &'a Claim<'a>,
    bytes_max: u64,
    /// The bytes since the last look; `None` if the step must not give way.
    read_bytes: Option<u64>,
}

impl<'a> Cut<'a> {
    pub(super) fn new(
        state: &'a State,
        claim: &'a Claim<'a>,
        bytes_max: u64,
        may_give_way: bool,
    ) -> Self {
        Self {
            state,
            claim,
            bytes_max,
            read_bytes: may_give_way.then_some(0),
        }
    }

    /// Whether the step ends before an entry or a block of so many bytes: it has written enough, it is
    /// cancelled, or a crowded group needs its thread.
    #[inline]
    pub(super) fn is_before(&mut self, bytes: usize, written_bytes: u64) -> bool {
        if let Some(read_bytes) = &mut self.read_bytes {
            if *read_bytes > self.state.sizes.file_bytes / LOOK_SHARE {
                if self.state.take_wish_for_a_thread() {
                    return true;
                }
                *read_bytes = 0;
            }
            *read_bytes += bytes as u64;
        }
        written_bytes > self.bytes_max || self.claim.is_cancelled()
    }
}
