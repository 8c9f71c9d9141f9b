//! Bounds the tombstones that a page of a serial scan would have, from pages of the same rows that end elsewhere.
//!
//! The warning and the limit for tombstones apply to each page. While the bound is below both, the client would get neither.

/// Neighbours that together have at most this part of a page's rows are kept as one.
const SMALL_PART: u64 = 8;

#[derive(Clone, Copy)]
struct Page {
    rows: u64,
    tombstones: u64,
}

/// Follows the pages of a token range in order, in constant memory.
#[derive(Clone)]
pub(super) struct TombstoneBound {
    /// The most rows of a page.
    page_rows: u64,
    /// The first and the last pages, as far as a page that also covers a neighbouring range can reach.
    ends: Vec<Page>,
    bound: u64,
}

impl TombstoneBound {
    pub(super) const fn new(page_rows: u64) -> Self {
        Self {
            page_rows,
            ends: Vec::new(),
            bound: 0,
        }
    }

    /// No page within the rows so far has more tombstones, wherever it begins.
    pub(super) const fn most_in_a_page(&self) -> u64 {
        self.bound
    }

    pub(super) fn add_page(&mut self, rows: u64, tombstones: u64) {
        let small = self.page_rows / SMALL_PART;
        match self.ends.last_mut() {
            Some(last) if last.rows.saturating_add(rows) <= small => {
                last.rows += rows;
                last.tombstones = last.tombstones.saturating_add(tombstones);
            }
            Some(_) | None => self.ends.push(Page { rows, tombstones }),
        }
        let tail = self.ends.len() - self.reach(self.ends.iter().rev());
        let touched = self.ends.iter().skip(tail).map(|page| page.tombstones);
        self.bound = self.bound.max(touched.fold(0, u64::saturating_add));
        let head = self.reach(self.ends.iter());
        if head < tail {
            self.ends.drain(head..tail);
        }
    }

    /// Adds the range that follows.
    pub(super) fn add_range(&mut self, next: Self) {
        self.bound = self.bound.max(next.bound);
        for page in next.ends {
            self.add_page(page.rows, page.tombstones);
        }
    }

    /// How many of these pages one that begins in the first can touch. It has all rows of those in between.
    fn reach<'p>(&self, pages: impl Iterator<Item = &'p Page>) -> usize {
        let (mut count, mut between) = (0, 0_u64);
        for page in pages {
            if between > self.page_rows {
                break;
            }
            if count > 0 {
                between = between.saturating_add(page.rows);
            }
            count += 1;
        }
        count
    }
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    const PAGE_ROWS: u64 = 16;

    /// The rows and tombstones of the pages of some items, of which the rows are `true`.
    fn pages_of(items: &[bool], mut is_cut: impl FnMut() -> bool) -> Vec<(u64, u64)> {
        let (mut pages, mut page) = (Vec::new(), (0, 0));
        for is_row in items {
            page = (page.0 + u64::from(*is_row), page.1 + u64::from(!*is_row));
            if page.0 == PAGE_ROWS || is_cut() {
                pages.push(std::mem::take(&mut page));
            }
        }
        pages.push(page);
        pages
    }

    #[test]
    fn no_page_of_a_serial_scan_exceeds_the_bound() {
        for seed in 0..300 {
            let mut rng = SeededRng::new(seed);
            let (mut all, mut whole) = (Vec::new(), TombstoneBound::new(PAGE_ROWS));
            for _ in 0..12 {
                let (most, sparseness) = (1 + rng.below(400), 1 + rng.below(6));
                let length = rng.below(most);
                let items = Vec::from_iter((0..length).map(|_| rng.below(sparseness) == 0));
                let mut range = TombstoneBound::new(PAGE_ROWS);
                for (rows, tombstones) in pages_of(&items, || rng.below(30) == 0) {
                    range.add_page(rows, tombstones);
                }
                whole.add_range(range);
                all.extend(items);
            }
            for (_, tombstones) in pages_of(&all, || false) {
                assert!(tombstones <= whole.most_in_a_page(), "seed {seed}");
            }
        }
    }

    #[test]
    fn neither_the_bound_nor_its_memory_grows_with_the_range() {
        let mut range = TombstoneBound::new(PAGE_ROWS);
        for _ in 0..1_000 {
            range.add_page(PAGE_ROWS, 5);
        }
        assert_eq!((range.most_in_a_page(), range.ends.len()), (15, 6));
    }
}
