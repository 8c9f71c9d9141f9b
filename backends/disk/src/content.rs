//! The bytes of a file. What was never written reads as zeros and costs no memory, so a reserve of any size is cheap.

use std::collections::BTreeMap;
use std::ops::Range;

const PAGE: usize = 64 << 10;

#[derive(Clone, Default)]
pub(crate) struct Content {
    /// Zeros follow the bytes of a page up to its end.
    pages: BTreeMap<usize, Vec<u8>>,
}

impl Content {
    /// Only zeros follow this position.
    pub(crate) fn end(&self) -> usize {
        let last = self.pages.last_key_value();
        last.map_or(0, |(number, page)| number * PAGE + page.len())
    }

    pub(crate) fn read(&self, offset: usize, mut out: &mut [u8]) {
        for part in cut(offset..offset + out.len(), PAGE) {
            let (target, rest) = out.split_at_mut(part.len());
            let page = self.pages.get(&(part.start / PAGE));
            let stored = page.and_then(|page| page.get(part.start % PAGE..));
            copy_padded(stored.unwrap_or_default(), target);
            out = rest;
        }
    }

    /// Fills `range` from `bytes`, and with zeros where those end.
    pub(crate) fn write(&mut self, range: Range<usize>, mut bytes: &[u8]) {
        for part in cut(range, PAGE) {
            let page = self.pages.entry(part.start / PAGE).or_default();
            let within = part.start % PAGE..part.start % PAGE + part.len();
            page.resize(page.len().max(within.end), 0);
            copy_padded(bytes, page.get_mut(within).unwrap_or_default());
            bytes = bytes.get(part.len()..).unwrap_or_default();
        }
    }

    pub(crate) fn truncate(&mut self, len: usize) {
        self.pages.split_off(&len.div_ceil(PAGE));
        if let Some(page) = self.pages.get_mut(&(len / PAGE)) {
            page.truncate(len % PAGE);
        }
    }
}

/// Cuts a range at the multiples of `unit`.
pub(crate) fn cut(mut range: Range<usize>, unit: usize) -> impl Iterator<Item = Range<usize>> {
    std::iter::from_fn(move || {
        let part = range.start..range.end.min((range.start / unit + 1) * unit);
        range.start = part.end;
        (!part.is_empty()).then_some(part)
    })
}

fn copy_padded(bytes: &[u8], out: &mut [u8]) {
    let (copied, rest) = out.split_at_mut(bytes.len().min(out.len()));
    copied.copy_from_slice(bytes.split_at(copied.len()).0);
    rest.fill(0);
}
