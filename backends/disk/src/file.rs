//! One file, what a power cut makes of it, and its damage.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::chance::{Chance, Guarantees, Survival};
use crate::content::{Content, cut};
use crate::error::DiskError;

/// With [`Guarantees::SectorsAndOrder`], so many bytes reach the disk whole or not at all.
pub const SECTOR: usize = 512;

/// What a write has replaced.
struct Undo {
    range: Range<usize>,
    /// Zeros follow these bytes.
    before: Vec<u8>,
}

impl Undo {
    fn before(&self, part: &Range<usize>) -> &[u8] {
        let rest = self.before.get(part.start - self.range.start..);
        let rest = rest.unwrap_or_default();
        rest.get(..part.len()).unwrap_or(rest)
    }

    fn part(&self, range: Range<usize>) -> Self {
        let before = self.before(&range).to_vec();
        Self { range, before }
    }
}

/// The bytes in both ranges, if there are any.
fn overlap(one: &Range<usize>, other: &Range<usize>) -> Option<Range<usize>> {
    Some(one.start.max(other.start)..one.end.min(other.end)).filter(|both| !both.is_empty())
}

/// The parts of `range` before and after `hole`.
fn around(range: &Range<usize>, hole: &Range<usize>) -> impl Iterator<Item = Range<usize>> + use<> {
    let sides = [0..hole.start, hole.end..usize::MAX];
    sides
        .map(|side| overlap(range, &side))
        .into_iter()
        .flatten()
}

pub(crate) struct File {
    pub(crate) inode: u64,
    /// How many names it has.
    pub(crate) links: u64,
    guarantees: Guarantees,
    content: Content,
    len: usize,
    synced_len: usize,
    /// The writes that a power cut may lose, oldest first.
    unsynced: Vec<Undo>,
    /// Writes whose sync has failed. A later sync saves only those bytes that were written again.
    dropped: Vec<Undo>,
    unreadable: Vec<Range<usize>>,
}

impl File {
    pub(crate) fn new(inode: u64, guarantees: Guarantees) -> Self {
        Self {
            inode,
            links: 0,
            guarantees,
            content: Content::default(),
            len: 0,
            synced_len: 0,
            unsynced: Vec::new(),
            dropped: Vec::new(),
            unreadable: Vec::new(),
        }
    }

    /// A durable copy without a name.
    pub(crate) fn copy(&self) -> Self {
        Self {
            content: self.content.clone(),
            len: self.len,
            synced_len: self.len,
            unreadable: self.unreadable.clone(),
            ..Self::new(self.inode, self.guarantees)
        }
    }

    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// Only zeros follow so many bytes.
    pub(crate) fn written(&self) -> usize {
        self.content.end()
    }

    /// Returns how many bytes there were.
    pub(crate) fn read(&self, offset: usize, out: &mut [u8]) -> Result<usize, DiskError> {
        let Some(range) = overlap(&(offset..offset.saturating_add(out.len())), &(0..self.len))
        else {
            return Ok(0);
        };
        let is_hit = |bad| overlap(bad, &range).is_some();
        if self.unreadable.iter().any(is_hit) {
            return Err(DiskError::Unreadable);
        }
        self.content.read(offset, out.split_at_mut(range.len()).0);
        Ok(range.len())
    }

    pub(crate) fn write(&mut self, offset: usize, bytes: &[u8]) {
        let range = offset..offset + bytes.len();
        if !range.is_empty() {
            self.remember(range.clone());
            self.make_readable(&range);
            self.len = self.len.max(range.end);
            self.content.write(range, bytes);
        }
    }

    pub(crate) fn set_len(&mut self, len: usize) {
        if len < self.content.end() {
            self.remember(len..self.content.end());
        }
        self.cut_to(len);
    }

    /// Nothing may show up behind the end when the file grows again.
    fn cut_to(&mut self, len: usize) {
        self.content.truncate(len);
        self.make_readable(&(len..usize::MAX));
        self.len = len;
    }

    fn make_readable(&mut self, range: &Range<usize>) {
        let left = self.unreadable.iter().flat_map(|bad| around(bad, range));
        self.unreadable = left.collect();
    }

    /// Notes what the disk holds of bytes that are about to change.
    fn remember(&mut self, range: Range<usize>) {
        let dirty = match self.guarantees {
            Guarantees::SectorsAndOrder => {
                range.start / SECTOR * SECTOR..range.end.next_multiple_of(SECTOR)
            }
            Guarantees::Nothing => range.clone(),
        };
        let mut written_again = Vec::new();
        for undo in std::mem::take(&mut self.dropped) {
            written_again.extend(overlap(&undo.range, &dirty).map(|part| undo.part(part)));
            let left = around(&undo.range, &dirty).map(|part| undo.part(part));
            self.dropped.extend(left);
        }
        self.unsynced.splice(..0, written_again);
        let mut before = vec![0; range.end.min(self.written()).saturating_sub(range.start)];
        self.content.read(range.start, &mut before);
        self.unsynced.push(Undo { range, before });
    }

    pub(crate) fn sync(&mut self) {
        self.unsynced.clear();
        self.synced_len = self.len;
    }

    /// What the sync should have written stays visible, and may never reach the disk.
    pub(crate) fn fail_sync(&mut self) {
        self.dropped.append(&mut self.unsynced);
    }

    pub(crate) fn lose_power(&mut self, chance: &mut Chance) {
        if self.unsynced.is_empty() && self.dropped.is_empty() && self.len == self.synced_len {
            return;
        }
        let len = if self.guarantees == Guarantees::SectorsAndOrder || chance.one_in(3) {
            self.lose_sectors(chance)
        } else {
            self.tear_writes(chance)
        };
        self.cut_to(len);
        self.dropped.clear();
        self.sync();
    }

    /// Each sector goes back to one of its versions since the last sync. Returns the length that is left.
    fn lose_sectors(&mut self, chance: &mut Chance) -> usize {
        let (survival, count) = (Survival::choose(chance), self.unsynced.len());
        let mut kept_by_sector = BTreeMap::new();
        for (nth, undo) in self.unsynced.iter().enumerate().rev() {
            for part in cut(undo.range.clone(), SECTOR) {
                let kept = kept_by_sector.entry(part.start / SECTOR);
                if nth >= *kept.or_insert_with(|| survival.kept_of(count, chance)) {
                    self.content.write(part.clone(), undo.before(&part));
                }
            }
        }
        for undo in self.dropped.iter().rev() {
            self.content.write(undo.range.clone(), &undo.before);
        }
        if survival.keeps(chance) {
            self.len
        } else {
            self.synced_len
        }
    }

    /// Each write stays, goes, or loses its beginning or its end. Returns the length that is left.
    fn tear_writes(&mut self, chance: &mut Chance) -> usize {
        if chance.one_in(3) {
            return self.len;
        }
        for undo in self.dropped.iter().chain(&self.unsynced).rev() {
            let Range { start, end } = undo.range;
            let tear = start + chance.below(end - start + 1);
            let lost = match chance.below(4) {
                0 => continue,
                1 => start..tear,
                2 => tear..end,
                _ => start..end,
            };
            self.content.write(lost.clone(), undo.before(&lost));
        }
        if chance.one_in(2) {
            return self.len;
        }
        self.len.min(self.synced_len) + chance.below(self.len.abs_diff(self.synced_len) + 1)
    }

    /// Changes bytes behind everybody's back, also in the versions that a power cut may bring back. `change` gets the bytes of
    /// `range`, which must lie in the file.
    pub(crate) fn damage(&mut self, range: Range<usize>, change: impl Fn(&mut [u8])) {
        let mut bytes = vec![0; range.len()];
        self.content.read(range.start, &mut bytes);
        change(&mut bytes);
        self.content.write(range.clone(), &bytes);
        for undo in self.dropped.iter_mut().chain(&mut self.unsynced) {
            let Some(part) = overlap(&undo.range, &range) else {
                continue;
            };
            let len = undo.before.len().max(part.end - undo.range.start);
            undo.before.resize(len, 0);
            let old = undo.before.iter_mut().skip(part.start - undo.range.start);
            let new = bytes.iter().skip(part.start - range.start);
            old.zip(new).for_each(|(old, new)| *old = *new);
        }
    }

    pub(crate) fn fail_reads(&mut self, range: Range<usize>) {
        self.unreadable.push(range);
    }
}
