//! The bytes of one simulated file, and what a loss of power makes of them.

use std::io;
use std::ops::Range;

use crate::mix::Dice;

/// What a write has replaced.
#[derive(Clone)]
struct Undo {
    written: Range<usize>,
    /// Zeros follow these bytes.
    before: Vec<u8>,
}

/// The content of a file.
#[derive(Clone, Default)]
pub(crate) struct File {
    /// Zeros follow these bytes up to `size`, so allocated space costs no memory.
    bytes: Vec<u8>,
    size: usize,
    synced_size: usize,
    /// The writes that a crash may lose, oldest first.
    unsynced: Vec<Undo>,
    /// Writes whose sync has failed. A later sync does not save them.
    dropped: Vec<Undo>,
}

impl File {
    pub(crate) fn size(&self) -> usize {
        self.size
    }

    /// The bytes up to the last one that was written.
    pub(crate) fn written(&mut self) -> &mut [u8] {
        &mut self.bytes
    }

    pub(crate) fn read(&self, offset: usize, out: &mut [u8]) -> io::Result<()> {
        if offset.saturating_add(out.len()) > self.size {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        copy_padded(self.bytes.get(offset..).unwrap_or_default(), out);
        Ok(())
    }

    pub(crate) fn write(&mut self, offset: usize, bytes: &[u8]) {
        let written = offset..offset + bytes.len();
        let stored = offset..written.end.min(self.bytes.len());
        let before = self.bytes.get(stored).unwrap_or_default().to_vec();
        self.dropped
            .retain(|undo| undo.written.end <= offset || written.end <= undo.written.start);
        self.bytes.resize(self.bytes.len().max(written.end), 0);
        copy_padded(
            bytes,
            self.bytes.get_mut(written.clone()).unwrap_or_default(),
        );
        self.extend_to(written.end);
        self.unsynced.push(Undo { written, before });
    }

    pub(crate) fn extend_to(&mut self, size: usize) {
        self.size = self.size.max(size);
    }

    pub(crate) fn sync(&mut self) {
        self.unsynced.clear();
        self.synced_size = self.size;
    }

    pub(crate) fn fail_sync(&mut self) {
        self.dropped.append(&mut self.unsynced);
    }

    /// Each write that is not durable stays, goes, or loses its beginning or its end.
    pub(crate) fn crash(&mut self, dice: &mut Dice) {
        if self.unsynced.is_empty() && self.dropped.is_empty() && self.size == self.synced_size {
            return;
        }
        let keeps_all = dice.below(3) == 0;
        let undos = self.dropped.drain(..).chain(self.unsynced.drain(..));
        for Undo { written, before } in undos.rev().filter(|_| !keeps_all) {
            let cut = dice.below(written.len() + 1);
            let lost = match dice.below(4) {
                0 => continue,
                1 => 0..cut,
                2 => cut..written.len(),
                _ => 0..written.len(),
            };
            let target = written.start + lost.start..written.start + lost.end;
            copy_padded(
                before.get(lost.start..).unwrap_or_default(),
                self.bytes.get_mut(target).unwrap_or_default(),
            );
        }
        if !keeps_all && dice.below(2) == 0 {
            self.size = self.synced_size + dice.below(self.size - self.synced_size + 1);
            self.bytes.truncate(self.size);
        }
        self.sync();
    }
}

/// Fills `out` from `bytes`, and with zeros where those end.
fn copy_padded(bytes: &[u8], out: &mut [u8]) {
    let (copied, rest) = out.split_at_mut(bytes.len().min(out.len()));
    copied.copy_from_slice(bytes.split_at(copied.len()).0);
    rest.fill(0);
}
