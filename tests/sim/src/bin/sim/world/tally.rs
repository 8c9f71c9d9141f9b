//! Counts the tasks that are within some section, also if they are cancelled there.

use std::cell::Cell;

#[derive(Default)]
pub(crate) struct Tally(Cell<usize>);

/// Its owner counts until it is dropped.
pub(crate) struct TallyGuard<'a>(&'a Tally);

impl Tally {
    pub(crate) fn enter(&self) -> TallyGuard<'_> {
        self.0.update(|count| count + 1);
        TallyGuard(self)
    }

    pub(crate) fn is_zero(&self) -> bool {
        self.0.get() == 0
    }
}

impl Drop for TallyGuard<'_> {
    fn drop(&mut self) {
        self.0.0.update(|count| count - 1);
    }
}
