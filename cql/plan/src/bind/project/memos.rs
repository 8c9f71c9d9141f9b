//! Keeps what is computed of static columns for the rows of one partition.

use crate::expr::Memo;

/// The values that are the same for all rows of a partition. Each is computed when it is first needed.
#[derive(Debug, Default)]
pub(super) struct Memos<'r> {
    partition: Option<&'r [u8]>,
    values: Vec<Memo>,
}

impl<'r> Memos<'r> {
    /// Makes room for `count` values of the partition with this key, unless it is the present one.
    #[inline]
    pub(super) fn enter(&mut self, key: &'r [u8], count: usize) {
        if count > 0 && !self.partition.is_some_and(|old| std::ptr::eq(old, key)) {
            self.partition = Some(key);
            self.values.clear();
            self.values.resize_with(count, Memo::new);
        }
    }

    pub(super) fn get(&self, index: usize) -> Option<&Memo> {
        self.values.get(index)
    }
}
