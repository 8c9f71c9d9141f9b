//! Keys of 32 KiB and more: the engine refuses keys of 64 KiB, so long ones are cut and share a list of entries.
//!
//! ```text
//! first 32,768 bytes of the keys                  piece 0: entries by the rest of their keys
//! the same, 1 as u32 big-endian                   piece 1: the entries that follow
//! ...
//! ```
//!
//! [`Reader`] and [`Writer`] speak of whole keys; nothing above them knows of cut ones. A list is rewritten, piece by
//! piece, when one of its entries changes. That is dear for a partition with a key above 32 KiB and very many rows, and
//! costs nothing to everybody else.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::ops::{Bound, ControlFlow, Range};
use std::sync::Arc;

use backend::{Direction, Engine, Entry, Gc, Ingest, Ingested, Scan, Snapshot, SstableVisitor};
use bytes::Bytes;
use cql_types::length_u32;
use node_commitlog::frame::u32_at;

use super::key::{Kind, parse_space_token, prefix_len};
use super::value::{CUT_LIST, put_bytes, take_bytes};
use crate::error::StorageError;
use crate::panic::catch_panic;

/// The longest key that the engine sees.
pub const CUT_KEY_BYTES: usize = 32_768;

/// A key of exactly that length is in a list, too: the key of a large row's first part begins those of the others.
#[inline]
fn is_cut(key: &[u8]) -> bool {
    key.len() >= CUT_KEY_BYTES
}

/// A piece of a cut list is at most this long, unless one entry is longer.
const PIECE_BYTES: usize = 256 << 10;

/// Where a piece lies. Whole keys of that length do not exist: they are cut.
fn piece_key(cut: &[u8], piece: u32) -> Vec<u8> {
    match piece {
        0 => cut.to_vec(),
        _ => [cut, &piece.to_be_bytes()].concat(),
    }
}

/// The keys of the engine that can hold the entries of `start..end`. An entry of a cut list may lie in any of its pieces.
pub fn engine_keys(start: &[u8], end: &[u8]) -> Range<Vec<u8>> {
    let start = start.get(..CUT_KEY_BYTES).unwrap_or(start);
    let behind_list = end.get(..CUT_KEY_BYTES).map(|cut| piece_key(cut, u32::MAX));
    start.to_vec()..behind_list.unwrap_or_else(|| end.to_vec())
}

/// The inverse of [`piece_key`].
fn piece_number(key: &[u8]) -> u32 {
    let number = key.get(CUT_KEY_BYTES..).and_then(|it| it.try_into().ok());
    number.map_or(0, u32::from_be_bytes)
}

/// The entries of a piece: rest of the key, value; sorted.
fn decode_list(value: &Bytes) -> Result<Vec<(Bytes, Bytes)>, StorageError> {
    let corrupt = || StorageError::corrupt("a list of entries with long keys");
    let entries = split_list(value).ok_or_else(corrupt)?.into_iter();
    Ok(entries
        .map(|(rest, entry)| (value.slice_ref(rest), value.slice_ref(entry)))
        .collect())
}

fn split_list(piece: &[u8]) -> Option<Vec<(&[u8], &[u8])>> {
    let count = u32_at(piece, 1).filter(|_| piece.first() == Some(&CUT_LIST))?;
    let mut at = 5;
    let mut entries = Vec::new();
    for _ in 0..count {
        entries.push((take_bytes(piece, &mut at)?, take_bytes(piece, &mut at)?));
    }
    (at == piece.len()).then_some(entries)
}

/// Whether an entry of the engine is a piece of a cut list.
#[inline]
pub fn is_list(key: &[u8], value: &[u8]) -> bool {
    is_cut(key) && value.first() == Some(&CUT_LIST)
}

/// [`filter_list`] shows so much of the rest of a part's key. More is the path of a long element, which would be copied.
const SHOWN_REST_BYTES: usize = 1 << 20;

fn is_part(key: &[u8]) -> bool {
    parse_space_token(key).is_some_and(|(space, _)| space.is_for_data())
        && prefix_len(key).and_then(|at| key.get(at)) == Some(&Kind::Part.byte())
}

/// Shows `visit` the entries of a piece with their keys, and returns what its decisions make of the piece. A damaged piece
/// is kept unseen. The keys are whole, but for those of parts above a megabyte.
///
/// A removed piece leaves a gap, at which release 0.5 would end the list.
pub fn filter_list(key: &[u8], piece: &[u8], mut visit: impl FnMut(&[u8], &[u8]) -> Gc) -> Gc {
    let (Some(cut), Some(entries)) = (key.get(..CUT_KEY_BYTES), split_list(piece)) else {
        return Gc::Keep;
    };
    let (mut whole, mut left, mut is_changed) = (cut.to_vec(), Vec::new(), false);
    for (rest, value) in entries {
        whole.truncate(CUT_KEY_BYTES);
        let (front, back) = rest.split_at(rest.len().min(SHOWN_REST_BYTES));
        whole.extend_from_slice(front);
        if !back.is_empty() && !is_part(&whole) {
            whole.extend_from_slice(back);
        }
        let verdict = visit(&whole, value);
        is_changed |= verdict != Gc::Keep;
        match verdict {
            Gc::Keep => left.push((rest, Cow::Borrowed(value))),
            Gc::Replace(value) => left.push((rest, Cow::Owned(value))),
            Gc::Remove => {}
        }
    }
    if !is_changed {
        return Gc::Keep;
    }
    if left.is_empty() {
        return Gc::Remove;
    }
    let mut piece = vec![CUT_LIST];
    piece.extend_from_slice(&length_u32(left.len()).to_le_bytes());
    for (rest, value) in left {
        put_bytes(rest, &mut piece);
        put_bytes(&value, &mut piece);
    }
    Gc::Replace(piece)
}

/// The rest of the first key in a piece.
fn first_rest(piece: &Bytes) -> Result<&[u8], StorageError> {
    take_bytes(piece, &mut 5).ok_or(StorageError::corrupt("a list of entries with long keys"))
}

/// The map at one moment, by whole keys. Cloning shares the snapshot.
#[derive(Clone)]
pub struct Reader {
    snapshot: Arc<dyn Snapshot>,
}

impl Reader {
    /// Takes a snapshot of the engine.
    #[inline]
    pub fn new(engine: &dyn Engine) -> Self {
        Self {
            snapshot: engine.snapshot(),
        }
    }

    /// Reads an existing snapshot.
    #[inline]
    pub fn of(snapshot: Arc<dyn Snapshot>) -> Self {
        Self { snapshot }
    }

    /// Reads all that is left, also what a lost block may have superseded. So no row that it returns may be written or sent.
    pub fn for_flush(engine: &dyn Engine) -> Self {
        Self {
            snapshot: engine.survivors(),
        }
    }

    /// The value of a key.
    #[inline]
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        if is_cut(key) {
            self.get_cut(key)
        } else {
            Ok(catch_panic(|| self.snapshot.get(key))?)
        }
    }

    /// For a key whose newest version may be lost: the merge of the operands that are newer than the loss.
    ///
    /// A long key has no operands, so it gives `None`.
    pub fn get_since_loss(&self, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        if is_cut(key) {
            return Ok(None);
        }
        Ok(catch_panic(|| self.snapshot.get_since_loss(key))?)
    }

    /// Shows `visitor` each SSTable that may have a key in `start..end`, without reading the disk.
    ///
    /// Returns `false` if the engine keeps no properties, or has panicked before it showed them all.
    pub fn visit_sstables(
        &self,
        start: &[u8],
        end: &[u8],
        visitor: &mut SstableVisitor<'_>,
    ) -> bool {
        // An entry of a cut list may lie in any piece of that list.
        let start = start.get(..CUT_KEY_BYTES).unwrap_or(start);
        let behind_list = end.get(..CUT_KEY_BYTES).map(|cut| piece_key(cut, u32::MAX));
        let end = behind_list.as_deref().unwrap_or(end);
        catch_panic(|| Ok(self.snapshot.visit_sstables(start, end, visitor))).unwrap_or(false)
    }

    /// The value of each key; cheapest if they ascend.
    pub fn multi_get(&self, keys: &[&[u8]]) -> Result<Vec<Option<Bytes>>, StorageError> {
        if keys.iter().any(|key| is_cut(key)) {
            return keys.iter().map(|key| self.get(key)).collect();
        }
        let mut values = Vec::with_capacity(keys.len());
        catch_panic(|| self.snapshot.multi_get(keys, &mut values))?;
        Ok(values)
    }

    /// As [`Snapshot::prefetch`]. It does nothing for a long key.
    pub fn prefetch(&self, keys: &[&[u8]]) -> bool {
        catch_panic(|| Ok(self.snapshot.prefetch(keys))).unwrap_or(false)
    }

    #[cold]
    fn get_cut(&self, key: &[u8]) -> Result<Option<Bytes>, StorageError> {
        let (cut, rest) = key.split_at(CUT_KEY_BYTES);
        let Some((_, piece)) = self.piece_of(cut, rest)? else {
            return Ok(None);
        };
        let mut entries = decode_list(&piece)?.into_iter();
        Ok(entries
            .find(|(found, _)| found == rest)
            .map(|(_, value)| value))
    }

    fn piece(&self, cut: &[u8], piece: u32) -> Result<Option<Bytes>, StorageError> {
        Ok(
            match catch_panic(|| self.snapshot.get(&piece_key(cut, piece)))? {
                // Older versions stored the entry whose key is exactly `cut` by itself.
                Some(value) if piece == 0 && value.first() != Some(&CUT_LIST) => {
                    let mut list = vec![CUT_LIST, 1, 0, 0, 0];
                    put_bytes(&[], &mut list);
                    put_bytes(&value, &mut list);
                    Some(list.into())
                }
                found => found,
            },
        )
    }

    /// The first piece from a number on. Lost blocks and compactions leave gaps.
    fn piece_from(&self, cut: &[u8], number: u32) -> Result<Option<(u32, Bytes)>, StorageError> {
        if let Some(piece) = self.piece(cut, number)? {
            return Ok(Some((number, piece)));
        }
        let (start, end) = (piece_key(cut, number), piece_key(cut, u32::MAX));
        let (start, end) = (Bound::Excluded(&*start), Bound::Excluded(&*end));
        let next = catch_panic(|| self.snapshot.scan(start, end, Direction::Forward)?.next())?;
        Ok(next.map(|(key, piece)| (piece_number(&key), piece)))
    }

    /// The last piece that begins at or before an entry, or the first one; `None` if there is no list.
    ///
    /// It takes a few steps forward, each twice as long, and searches between the last two.
    fn piece_of(&self, cut: &[u8], rest: &[u8]) -> Result<Option<(u32, Bytes)>, StorageError> {
        let Some((mut low, mut found)) = self.piece_from(cut, 0)? else {
            return Ok(None);
        };
        let begins_before = |number: u32| -> Result<Option<(u32, Bytes)>, StorageError> {
            match self.piece_from(cut, number)? {
                Some((number, piece)) if first_rest(&piece)? <= rest => Ok(Some((number, piece))),
                Some(_) | None => Ok(None),
            }
        };
        let mut high = low + 1;
        while let Some((number, piece)) = begins_before(high)? {
            (found, low, high) = (piece, number, number * 2);
        }
        while low + 1 < high {
            let middle = low.midpoint(high);
            match begins_before(middle)? {
                Some((number, piece)) => (found, low) = (piece, number),
                None => high = middle,
            }
        }
        Ok(Some((low, found)))
    }

    /// The key in the engine of the piece that has or would have an entry; of a short key, the key itself.
    fn physical_piece<'k>(&self, key: &'k [u8]) -> Result<Cow<'k, [u8]>, StorageError> {
        if !is_cut(key) {
            return Ok(Cow::Borrowed(key));
        }
        let (cut, rest) = key.split_at(CUT_KEY_BYTES);
        let piece = self.piece_of(cut, rest)?.map_or(0, |(number, _)| number);
        Ok(Cow::Owned(piece_key(cut, piece)))
    }

    /// The entries with keys from `start` up to but not including `end`.
    pub fn scan(
        &self,
        start: Vec<u8>,
        end: Vec<u8>,
        direction: Direction,
    ) -> Result<KeyScan, StorageError> {
        let scan = {
            // An entry of a cut list sorts where its piece sorts, so the ranges may have to be a little wider.
            let (first, last) = (self.physical_piece(&start)?, self.physical_piece(&end)?);
            let upper = if is_cut(&end) {
                Bound::Included(&*last)
            } else {
                Bound::Excluded(&*last)
            };
            let lower = Bound::Included(&*first);
            catch_panic(|| self.snapshot.scan(lower, upper, direction))?
        };
        Ok(KeyScan {
            scan,
            wider: is_cut(&start) || is_cut(&end),
            start,
            end,
            direction,
            list: Vec::new(),
        })
    }
}

/// A scan by whole keys. It owns what it needs and may move to another thread.
pub struct KeyScan {
    scan: Box<dyn Scan>,
    start: Vec<u8>,
    end: Vec<u8>,
    /// Whether the engine's range holds more than what is wanted.
    wider: bool,
    direction: Direction,
    /// Entries of the piece that is being read, the next one last.
    list: Vec<Entry>,
}

impl KeyScan {
    /// The next entry; `None` at the end.
    #[expect(
        clippy::should_implement_trait,
        reason = "callers propagate the error with `?`"
    )]
    #[inline]
    pub fn next(&mut self) -> Result<Option<Entry>, StorageError> {
        loop {
            if let Some(entry) = self.list.pop() {
                return Ok(Some(entry));
            }
            let Some((key, value)) = catch_panic(|| self.scan.next())? else {
                return Ok(None);
            };
            if key.len() >= CUT_KEY_BYTES && value.first() == Some(&CUT_LIST) {
                self.open_piece(key.get(..CUT_KEY_BYTES).unwrap_or(&key), &value)?;
            } else if !self.wider || self.wants(&key) {
                return Ok(Some((key, value)));
            }
        }
    }

    /// Lends the next entries to `visitor` until it breaks. Returns whether it did; if not, the scan has ended.
    pub fn visit(
        &mut self,
        mut visitor: impl FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<bool, StorageError> {
        loop {
            while let Some((key, value)) = self.list.pop() {
                if visitor(&key, &value).is_break() {
                    return Ok(true);
                }
            }
            let (mut piece, mut has_stopped) = (None, false);
            let Self {
                scan,
                start,
                end,
                wider,
                ..
            } = self;
            // One comparison tells the usual entry from those that need a closer look.
            let unusual_from = if *wider { 0 } else { CUT_KEY_BYTES };
            let mut take = |key: &[u8], value: &[u8]| {
                if key.len() >= unusual_from {
                    if is_cut(key) && value.first() == Some(&CUT_LIST) {
                        piece = Some((key.to_vec(), Bytes::copy_from_slice(value)));
                        return ControlFlow::Break(());
                    }
                    if *wider && !(&start[..]..&end[..]).contains(&key) {
                        return ControlFlow::Continue(());
                    }
                }
                let flow = visitor(key, value);
                if flow.is_break() {
                    has_stopped = true;
                }
                flow
            };
            catch_panic(|| scan.visit(&mut take))?;
            let Some((key, value)) = piece else {
                return Ok(has_stopped);
            };
            self.open_piece(key.get(..CUT_KEY_BYTES).unwrap_or(&key), &value)?;
        }
    }

    fn open_piece(&mut self, cut: &[u8], value: &Bytes) -> Result<(), StorageError> {
        for (rest, value) in decode_list(value)? {
            let key = Bytes::from([cut, &rest].concat());
            if self.wants(&key) {
                self.list.push((key, value));
            }
        }
        if self.direction == Direction::Forward {
            self.list.reverse();
        }
        Ok(())
    }

    fn wants(&self, key: &[u8]) -> bool {
        self.start.as_slice() <= key && key < self.end.as_slice()
    }
}

/// A sorted batch by whole keys.
pub struct Writer {
    ingest: Box<dyn Ingest>,
    /// For the older entries of cut lists.
    older: Reader,
    /// The cut list that is being changed.
    open: Option<OpenList>,
}

/// A cut list on its way from its older pieces to its new ones.
struct OpenList {
    cut: Vec<u8>,
    /// Older entries of the piece that was read last, which are not written yet.
    older: VecDeque<(Bytes, Bytes)>,
    /// The number behind that of the last older piece that was read.
    read: u32,
    /// At least so many pieces are stored, also if the reader hides them.
    stored: u32,
    /// New pieces written so far.
    written: u32,
    /// The piece that is being filled, but for its count.
    piece: Vec<u8>,
    entries: u32,
}

impl OpenList {
    fn new(cut: &[u8]) -> Self {
        Self {
            cut: cut.to_vec(),
            older: VecDeque::new(),
            read: 0,
            stored: 0,
            written: 0,
            piece: vec![CUT_LIST, 0, 0, 0, 0],
            entries: 0,
        }
    }

    /// The older entry that comes next.
    fn next_older(&mut self, reader: &Reader) -> Result<Option<&(Bytes, Bytes)>, StorageError> {
        while self.older.is_empty() {
            let Some((number, piece)) = reader.piece_from(&self.cut, self.read)? else {
                return Ok(None);
            };
            self.older = decode_list(&piece)?.into();
            self.read = number + 1;
        }
        Ok(self.older.front())
    }

    fn push(
        &mut self,
        rest: &[u8],
        value: &[u8],
        out: &mut dyn Ingest,
    ) -> Result<(), StorageError> {
        if self.entries > 0 && self.piece.len() + rest.len() + value.len() > PIECE_BYTES {
            self.write_piece(out)?;
        }
        put_bytes(rest, &mut self.piece);
        put_bytes(value, &mut self.piece);
        self.entries += 1;
        Ok(())
    }

    fn write_piece(&mut self, out: &mut dyn Ingest) -> Result<(), StorageError> {
        if let Some(count) = self.piece.get_mut(1..5) {
            count.copy_from_slice(&self.entries.to_le_bytes());
        }
        out.put(&piece_key(&self.cut, self.written), &self.piece)?;
        self.piece.truncate(5);
        self.entries = 0;
        self.written += 1;
        Ok(())
    }
}

impl Writer {
    /// Begins; `older` must be the newest state, and no other batch may change its cut lists meanwhile.
    #[inline]
    pub fn new(ingest: Box<dyn Ingest>, older: Reader) -> Self {
        Self {
            ingest,
            older,
            open: None,
        }
    }

    /// Reads the cut lists of all later keys from a newer state. None of those keys may share a list with an earlier one.
    pub fn set_older(&mut self, older: Reader) -> Result<(), StorageError> {
        self.close_list()?;
        self.older = older;
        Ok(())
    }

    /// Sets the value of a key. Keys must ascend.
    #[inline]
    pub fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), StorageError> {
        if is_cut(key) {
            self.change(key, Some(value))
        } else {
            self.close_list()?;
            Ok(self.ingest.put(key, value)?)
        }
    }

    /// Removes a key, which need not exist. Keys must ascend.
    #[inline]
    pub fn delete(&mut self, key: &[u8]) -> Result<(), StorageError> {
        if is_cut(key) {
            self.change(key, None)
        } else {
            self.close_list()?;
            Ok(self.ingest.delete(key)?)
        }
    }

    /// Adds an operand, which the engine merges with the older value.
    ///
    /// # Panics
    /// If the key is not shorter than [`CUT_KEY_BYTES`]: the engine cannot merge an entry of a cut list.
    #[inline]
    pub fn merge(&mut self, key: &[u8], operand: &[u8]) -> Result<(), StorageError> {
        assert!(!is_cut(key), "an operand needs a short key");
        self.close_list()?;
        Ok(self.ingest.merge(key, operand)?)
    }

    /// Installs the batch, atomically and durably.
    pub fn finish(mut self) -> Result<Ingested, StorageError> {
        self.close_list()?;
        Ok(self.ingest.finish()?)
    }

    /// Writes the list that has a piece again, without gaps, and without that piece if the reader hides it. Keys must ascend.
    pub fn rewrite_list(&mut self, piece: &[u8]) -> Result<(), StorageError> {
        let (cut, _) = piece.split_at(CUT_KEY_BYTES);
        self.close_other_list(cut)?;
        let open = self.open.get_or_insert_with(|| OpenList::new(cut));
        open.stored = open.stored.max(piece_number(piece).saturating_add(1));
        Ok(())
    }

    fn close_other_list(&mut self, cut: &[u8]) -> Result<(), StorageError> {
        if self.open.as_ref().is_some_and(|open| open.cut != cut) {
            self.close_list()?;
        }
        Ok(())
    }

    fn change(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), StorageError> {
        let (cut, rest) = key.split_at(CUT_KEY_BYTES);
        self.close_other_list(cut)?;
        let open = self.open.get_or_insert_with(|| OpenList::new(cut));
        while let Some((older, _)) = open.next_older(&self.older)?
            && *older <= *rest
            && let Some((older, value)) = open.older.pop_front()
        {
            if older != rest {
                open.push(&older, &value, &mut *self.ingest)?;
            }
        }
        match value {
            Some(value) => open.push(rest, value, &mut *self.ingest),
            None => Ok(()),
        }
    }

    fn close_list(&mut self) -> Result<(), StorageError> {
        let Some(mut open) = self.open.take() else {
            return Ok(());
        };
        while open.next_older(&self.older)?.is_some()
            && let Some((rest, value)) = open.older.pop_front()
        {
            open.push(&rest, &value, &mut *self.ingest)?;
        }
        if open.entries > 0 {
            open.write_piece(&mut *self.ingest)?;
        }
        for left in open.written..open.read.max(open.stored) {
            self.ingest.delete(&piece_key(&open.cut, left))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use backend::{Factory as _, KeepAll, OpenOptions};
    use backend_memory::{MemoryDisk, MemoryFactory};
    use cql_types::{PartitionKey, Space, Token};

    use super::*;
    use crate::key::PartitionPrefix;

    #[test]
    fn the_entries_behind_a_lost_piece_are_found() {
        const PIECES: u8 = 6;
        let key = |number: u8| [vec![7; CUT_KEY_BYTES], vec![number]].concat();
        for lost in 0..PIECES {
            let factory = MemoryFactory::new(MemoryDisk::new());
            let engine = factory
                .open(&OpenOptions::new("/engine"), Arc::new(KeepAll))
                .unwrap();
            let mut writer = Writer::new(engine.ingest().unwrap(), Reader::new(&*engine));
            let value = vec![1; PIECE_BYTES];
            for number in 0..PIECES {
                writer.put(&key(number), &value).unwrap();
            }
            writer.finish().unwrap();
            let mut ingest = engine.ingest().unwrap();
            let piece = piece_key(&key(0)[..CUT_KEY_BYTES], lost.into());
            ingest.delete(&piece).unwrap();
            ingest.finish().unwrap();

            let reader = Reader::new(&*engine);
            for number in 0..PIECES {
                assert_eq!(reader.get(&key(number)).unwrap().is_some(), number != lost);
            }
            let mut scan = reader
                .scan(key(0), key(PIECES), Direction::Forward)
                .unwrap();
            let found = std::iter::from_fn(|| scan.next().unwrap()).count();
            assert_eq!(found, usize::from(PIECES - 1));
        }
    }

    #[test]
    fn a_filter_does_not_copy_the_long_element_in_the_key_of_a_part() {
        let partition = PartitionKey::from_slice(b"k").unwrap();
        let prefix = PartitionPrefix::new(Space::FIRST_DYNAMIC, Token(1), &partition);
        let (mut key, _) = prefix.parts_of(&[]);
        key.resize(CUT_KEY_BYTES + 2 * SHOWN_REST_BYTES, 7);
        let (cut, rest) = key.split_at(CUT_KEY_BYTES);
        let piece_with = |value: &[u8]| {
            let mut piece = vec![CUT_LIST, 1, 0, 0, 0];
            put_bytes(rest, &mut piece);
            put_bytes(value, &mut piece);
            piece
        };
        let verdict = filter_list(cut, &piece_with(b"old"), |shown, _| {
            assert_eq!(shown.len(), CUT_KEY_BYTES + SHOWN_REST_BYTES);
            Gc::Replace(b"new".to_vec())
        });
        assert_eq!(verdict, Gc::Replace(piece_with(b"new")));
    }

    #[test]
    fn an_entry_that_an_older_version_stored_at_the_cut_joins_the_list() {
        let factory = MemoryFactory::new(MemoryDisk::new());
        let engine = factory
            .open(&OpenOptions::new("/engine"), Arc::new(KeepAll))
            .unwrap();
        let (exact, longer) = (vec![7; CUT_KEY_BYTES], vec![7; CUT_KEY_BYTES + 1]);
        let mut ingest = engine.ingest().unwrap();
        ingest.put(&exact, b"old").unwrap();
        ingest.finish().unwrap();
        let value = |key| Reader::new(&*engine).get(key).unwrap();
        assert_eq!((value(&exact), value(&longer)), (Some("old".into()), None));

        let mut writer = Writer::new(engine.ingest().unwrap(), Reader::new(&*engine));
        writer.put(&longer, b"new").unwrap();
        writer.finish().unwrap();
        assert_eq!(
            (value(&exact), value(&longer)),
            (Some("old".into()), Some("new".into()))
        );
    }
}
