//! Ranges that move between two notebooks.
//!
//! A cursor is the last key that was sent, without its prefix. A chunk has a checksum, the ID of its
//! transfer, its cursor, whether it is the last, and the entries.

use std::ops::Bound;
use std::sync::{Arc, Mutex};

use backend::{
    Bytes, Direction, EntryCheck, Error, Export, FileRange, Import, Ingest, Snapshot,
};

use crate::page::{Map, Reading, Record, corrupt, put_number, put_part, take_number, take_part};
use crate::writing::{State, Writing, lock};

/// FNV-1a.
fn checksum(bytes: &[u8]) -> u64 {
    let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, step)
}

pub(crate) struct Sending(pub Reading, pub FileRange);

impl Export for Sending {
    fn read(&self, cursor: &[u8], bytes: usize) -> Result<Vec<u8>, Error> {
        let Self(snapshot, range) = self;
        let (start, end) = range.bounds();
        let start = match cursor.split_first() {
            Some((_, last)) => Bound::Excluded([&range.prefix[..], last].concat()),
            None => Bound::Included(start),
        };
        let end = end.as_deref().map_or(Bound::Unbounded, Bound::Excluded);
        let mut scan = snapshot.scan(start.as_ref().map(Vec::as_slice), end, Direction::Forward)?;
        let (mut entries, mut is_last) = (Vec::new(), true);
        while let Some((key, value)) = scan.next()? {
            if entries.len() > bytes {
                is_last = false;
                break;
            }
            put_part(&mut entries, &key[range.prefix.len()..]);
            put_part(&mut entries, &value);
        }
        let mut body = Vec::new();
        put_part(&mut body, &range.id.to_le_bytes());
        put_part(&mut body, cursor);
        put_number(&mut body, is_last.into());
        body.append(&mut entries);
        Ok([&checksum(&body).to_le_bytes()[..], &body].concat())
    }
}

pub(crate) struct Receiving {
    range: FileRange,
    records: Map,
    /// A zero byte comes before the key, which may be empty.
    cursor: Option<Vec<u8>>,
    failed: bool,
    shared: Arc<Mutex<State>>,
}

impl Receiving {
    pub fn new(shared: Arc<Mutex<State>>, range: FileRange) -> Self {
        Self { range, records: Map::new(), cursor: Some(Vec::new()), failed: false, shared }
    }

    fn take(&mut self, mut chunk: &[u8], check: &mut EntryCheck<'_>) -> Result<(), Error> {
        let chunk = &mut chunk;
        if take_number(chunk)? != checksum(chunk) {
            return Err(corrupt("a chunk has a wrong checksum"));
        }
        if take_part(chunk)? != self.range.id.to_le_bytes() || Some(take_part(chunk)?) != self.cursor() {
            return Err(corrupt("a chunk is not the one that was asked for"));
        }
        let (is_last, mut cursor) = (take_number(chunk)? != 0, Vec::new());
        while !chunk.is_empty() {
            let (rest, value) = (take_part(chunk)?, take_part(chunk)?);
            let key = [&self.range.prefix[..], rest].concat();
            if check(&key, Some(value)).is_break() {
                return Err(Error::IngestFailed);
            }
            let versions = vec![Bytes::copy_from_slice(value)];
            self.records.insert(key.into(), Record { sequence: 0, versions });
            cursor = [&[0][..], rest].concat();
        }
        self.cursor = (!is_last).then_some(cursor);
        Ok(())
    }

    fn whole(&self) -> Result<Map, Error> {
        let is_whole = !self.failed && self.cursor.is_none();
        is_whole.then(|| self.records.clone()).ok_or(Error::IngestFailed)
    }
}

impl Import for Receiving {
    fn cursor(&self) -> Option<&[u8]> {
        self.cursor.as_deref()
    }

    fn add(&mut self, chunk: &[u8], check: &mut EntryCheck<'_>) -> Result<(), Error> {
        let taken = if self.failed { Err(Error::IngestFailed) } else { self.take(chunk, check) };
        self.failed = taken.is_err();
        taken
    }

    fn snapshot(&self) -> Result<Arc<dyn Snapshot>, Error> {
        let page = lock(&self.shared).page()?.with(self.whole()?)?;
        Ok(Arc::new(Reading(Some(page))))
    }

    fn into_ingest(self: Box<Self>) -> Result<Box<dyn Ingest>, Error> {
        Writing::begin(&self.shared, Some((self.range.clone(), self.whole()?)))
    }
}
