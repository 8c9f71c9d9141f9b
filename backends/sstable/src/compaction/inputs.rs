//! The inputs of a merge, read in key order with the versions of each key merged.
//!
//! One merge of an engine at a time reads long blocks, and it keeps only that of the current key.

use std::sync::Arc;

use backend::{Error, MergeOperator, Merged};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};

use crate::table::{Cursor, Kind};
use crate::version::{RunId, VirtualSstable};

/// The permit to read long blocks, which a merge takes when it comes to the first.
struct Permit<'a> {
    lock: &'a Mutex<()>,
    guard: Option<MutexGuard<'a, ()>>,
}

impl Permit<'_> {
    /// Moves a cursor. If that refuses a long block, it waits for the permit and moves again.
    #[inline]
    fn move_cursor(
        &mut self,
        cursor: &mut Cursor,
        step: impl Fn(&mut Cursor) -> Result<bool, Error>,
    ) -> Result<bool, Error> {
        match step(cursor) {
            Err(error) if error.is_would_block() => {
                if self.guard.is_none() {
                    self.guard = Some(self.lock.lock());
                }
                cursor.refuse_long_blocks(false);
                step(cursor)
            }
            moved => moved,
        }
    }
}

/// Reads the SSTables of one run, and is always on an entry.
struct Source {
    run: RunId,
    cursor: Cursor,
    /// The end of the cursor's keys, if its SSTable has more.
    end: Option<Bytes>,
    rest: std::vec::IntoIter<VirtualSstable>,
}

impl Source {
    /// Goes to the first entry of the SSTables.
    fn open(
        run: RunId,
        mut rest: std::vec::IntoIter<VirtualSstable>,
        permit: &mut Permit<'_>,
    ) -> Result<Option<Box<Self>>, Error> {
        while let Some(sstable) = rest.next() {
            let table = &sstable.physical.table;
            let mut cursor = table.sequential_cursor();
            cursor.refuse_long_blocks(permit.guard.is_none());
            if permit.move_cursor(&mut cursor, |it| it.seek(&sstable.start))?
                && *cursor.key() < *sstable.end
            {
                let end = (sstable.end <= table.descriptor().last_key).then_some(sstable.end);
                return Ok(Some(Box::new(Self {
                    run,
                    cursor,
                    end,
                    rest,
                })));
            }
        }
        Ok(None)
    }

    #[inline]
    fn advance(mut self: Box<Self>, permit: &mut Permit<'_>) -> Result<Option<Box<Self>>, Error> {
        if permit.move_cursor(&mut self.cursor, Cursor::next)?
            && self
                .end
                .as_deref()
                .is_none_or(|end| self.cursor.key() < end)
        {
            return Ok(Some(self));
        }
        self.cursor.release_long_value();
        Self::open(self.run, self.rest, permit)
    }
}

/// Merges sorted runs. It lends keys and values from their blocks.
pub(super) struct Inputs<'a> {
    /// They descend by key and then ascend by run, so the last has the next key's newest version.
    #[expect(clippy::vec_box, reason = "they move for each entry")]
    sources: Vec<Box<Source>>,
    /// How many of the last sources are on the key that was returned.
    returned: usize,
    operator: Option<Arc<dyn MergeOperator>>,
    merged: Vec<u8>,
    scratch: Vec<u8>,
    permit: Permit<'a>,
}

/// A key, the merge of its versions, and the run of the newest one.
pub(super) type MergedEntry<'a> = (&'a [u8], Kind, &'a [u8], RunId);

impl<'a> Inputs<'a> {
    pub(super) fn new(
        runs: Vec<(RunId, Vec<VirtualSstable>)>,
        operator: Option<Arc<dyn MergeOperator>>,
        long_blocks: &'a Mutex<()>,
    ) -> Result<Self, Error> {
        let mut inputs = Self {
            sources: Vec::with_capacity(runs.len()),
            returned: 0,
            operator,
            merged: Vec::new(),
            scratch: Vec::new(),
            permit: Permit {
                lock: long_blocks,
                guard: None,
            },
        };
        for (run, sstables) in runs {
            if let Some(mut source) = Source::open(run, sstables.into_iter(), &mut inputs.permit)? {
                source.cursor.release_long_value();
                inputs.insert(source, inputs.sources.len());
            }
        }
        Ok(inputs)
    }

    /// Sorts a source in among the first `among`.
    #[inline]
    fn insert(&mut self, mut source: Box<Source>, among: usize) {
        let key = source.cursor.key();
        let (sorted, _) = self.sources.split_at(among);
        let position = sorted.partition_point(|other| {
            let order = other.cursor.key().cmp(key);
            order.then(source.run.cmp(&other.run)).is_gt()
        });
        if position < self.sources.len() {
            source.cursor.release_long_value();
        }
        self.sources.insert(position, source);
    }

    /// Loads the newest version of the next key that is no operand. Older ones are hidden by it.
    #[cold]
    fn load_value(&mut self) -> Result<(), Error> {
        let Some(newest) = self.sources.last() else {
            return Ok(());
        };
        let sources = self.sources.iter().rev();
        let mut versions = sources.take_while(|it| it.cursor.key() == newest.cursor.key());
        let Some(base) = versions.position(|it| it.cursor.kind() != Kind::OPERAND) else {
            return Ok(());
        };
        let base = self.sources.iter_mut().nth_back(base);
        base.map_or(Ok(()), |it| it.cursor.load_value())
    }

    /// The next key. Its kind is a put if a put or a delete lies below its operands (C36).
    #[inline]
    pub(super) fn next(&mut self) -> Result<Option<MergedEntry<'_>>, Error> {
        for waiting in (0..std::mem::take(&mut self.returned)).rev() {
            if let Some(source) = self
                .sources
                .pop()
                .map(|source| source.advance(&mut self.permit))
                .transpose()?
                .flatten()
            {
                self.insert(source, self.sources.len() - waiting);
            }
        }
        if self.permit.guard.is_some() {
            self.load_value()?;
        }
        let Some((newest, others)) = self.sources.split_last() else {
            return Ok(None);
        };
        let (key, mut kind) = (newest.cursor.key(), newest.cursor.kind());
        let mut is_merged = false;
        self.returned = 1;
        for older in others.iter().rev().take_while(|it| it.cursor.key() == key) {
            self.returned += 1;
            if kind != Kind::OPERAND {
                continue;
            }
            if older.cursor.kind() == Kind::DELETE {
                kind = Kind::PUT;
                continue;
            }
            kind = older.cursor.kind();
            let operator = self
                .operator
                .as_ref()
                .ok_or_else(Error::no_merge_operator)?;
            let newer = if is_merged {
                &self.merged
            } else {
                newest.cursor.value()
            };
            self.scratch.clear();
            match operator.merge(key, older.cursor.value(), newer, &mut self.scratch) {
                Merged::Newer => {}
                Merged::Written => {
                    std::mem::swap(&mut self.merged, &mut self.scratch);
                    is_merged = true;
                }
            }
        }
        let value = if is_merged {
            &self.merged
        } else {
            newest.cursor.value()
        };
        Ok(Some((key, kind, value, newest.run)))
    }
}
