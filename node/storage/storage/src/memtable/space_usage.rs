//! How much of a memtable each space takes.
//!
//! Most writes go to the space of the write before. They only compare it, and the growth is booked when the space changes.

use std::collections::BTreeMap;

use cql_types::Space;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Usage {
    pub(crate) partitions: usize,
    pub(crate) bytes: usize,
}

impl Usage {
    /// Adds what the whole memtable has gained from `before` to `now`; its bytes may have shrunk.
    fn grow(&mut self, before: Self, now: Self) {
        self.partitions += now.partitions - before.partitions;
        self.bytes = (self.bytes + now.bytes).saturating_sub(before.bytes);
    }
}

#[derive(Debug, Default)]
pub(super) struct SpaceUsage {
    /// The space of the last change, and the whole memtable before the first change in a row to that space.
    current: Option<(Space, Usage)>,
    booked: BTreeMap<Space, Usage>,
}

impl SpaceUsage {
    /// Precedes each change of `space`; `total` is the whole memtable.
    #[inline]
    pub(super) fn enter(&mut self, space: Space, total: Usage) {
        if self.current.is_none_or(|(current, _)| current != space) {
            self.switch(space, total);
        }
    }

    #[inline(never)]
    fn switch(&mut self, space: Space, total: Usage) {
        if let Some((left, before)) = self.current.replace((space, total)) {
            self.booked.entry(left).or_default().grow(before, total);
        }
    }

    pub(super) fn by_space(&self, total: Usage) -> BTreeMap<Space, Usage> {
        let mut all = self.booked.clone();
        if let Some((space, before)) = self.current {
            all.entry(space).or_default().grow(before, total);
        }
        all
    }
}
