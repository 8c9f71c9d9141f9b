//! The map at one moment, its readers, and its file.

use std::collections::BTreeMap;
use std::io;
use std::ops::{Bound, ControlFlow};
use std::sync::Arc;

use backend::directory::DatabaseDirectory;
use backend::{
    Bytes, ChangeVisitor, Changes, Direction, Entry, Error, GcHooks, Keyring, MergeOperator,
    Merged, PropertyHooks, Scan, Snapshot, Sstable, SstableVisitor, Visited,
};

const PURPOSE: &str = "notebook";
const ENCRYPTED: u8 = 1;

#[derive(Clone, Default)]
pub(crate) struct Record {
    /// The number of the last ingest that had the key.
    pub sequence: u64,
    /// The oldest comes first. A deleted key has none.
    pub versions: Vec<Bytes>,
}

pub(crate) type Map = BTreeMap<Bytes, Record>;

/// What a notebook was opened with. The directory stays in use while somebody reads.
pub(crate) struct Binding {
    pub directory: DatabaseDirectory,
    pub keyring: Option<Arc<Keyring>>,
    pub operator: Option<Arc<dyn MergeOperator>>,
    property_hooks: Option<Arc<dyn PropertyHooks>>,
}

#[derive(Clone)]
pub(crate) struct Page {
    pub binding: Arc<Binding>,
    pub map: Arc<Map>,
    pub sequence: u64,
    pub properties: Arc<Vec<u8>>,
    /// Whether there is a file, and it is not encrypted.
    pub is_in_the_clear: bool,
}

impl Page {
    pub fn load(
        directory: DatabaseDirectory,
        hooks: &dyn GcHooks,
        keyring: Option<Arc<Keyring>>,
    ) -> Result<Self, Error> {
        let file = match std::fs::read(directory.path().join("map")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            read => read.map_err(|error| Error::io("read the notebook", error))?,
        };
        let (sequence, map) = match (file.split_first(), &keyring) {
            (None, _) => (0, Map::new()),
            (Some((&ENCRYPTED, _)), None) => {
                return Err(Error::wrong_key("the notebook is encrypted".to_owned()));
            }
            (Some((&ENCRYPTED, document)), Some(keyring)) => {
                let plain = keyring.decrypt(PURPOSE, &[], document);
                decode(&plain.map_err(|error| Error::wrong_key(error.to_string()))?)?
            }
            (Some((_, plain)), _) => decode(plain)?,
        };
        let (operator, property_hooks) = (hooks.merge_operator(), hooks.property_hooks());
        let empty = Self {
            binding: Arc::new(Binding { directory, keyring, operator, property_hooks }),
            map: Arc::default(),
            sequence,
            properties: Arc::default(),
            is_in_the_clear: file.first().is_some_and(|kind| *kind != ENCRYPTED),
        };
        empty.with(map)
    }

    /// A page that has another map.
    pub fn with(&self, map: Map) -> Result<Self, Error> {
        let mut properties = Vec::new();
        if let Some(hooks) = &self.binding.property_hooks {
            let mut collector = hooks.collector();
            for (key, record) in &map {
                collector.add(key, self.value(key, record)?.as_deref());
            }
            properties = collector.finish();
        }
        Ok(Self { map: Arc::new(map), properties: Arc::new(properties), ..self.clone() })
    }

    /// Writes the new file beside the old one, and replaces that when all of it is durable.
    pub fn store(&mut self) -> io::Result<()> {
        let (plain, keyring) = (encode(self.sequence, &self.map), &self.binding.keyring);
        self.is_in_the_clear = keyring.is_none();
        let (kind, body) = match keyring {
            Some(keyring) => (ENCRYPTED, keyring.encrypt(PURPOSE, &[], &plain)),
            None => (0, plain),
        };
        self.binding.directory.replace("map", |file| {
            file.write_all(&[kind])?;
            file.write_all(&body)
        })
    }

    pub fn value(&self, key: &[u8], record: &Record) -> Result<Option<Bytes>, Error> {
        let Some((first, operands)) = record.versions.split_first() else {
            return Ok(None);
        };
        let mut value = first.clone();
        for operand in operands {
            let operator = self.binding.operator.as_ref().ok_or_else(Error::no_merge_operator)?;
            let mut out = Vec::new();
            value = match operator.merge(key, &value, operand, &mut out) {
                Merged::Newer => operand.clone(),
                Merged::Written => out.into(),
            };
        }
        Ok(Some(value))
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.map.get(key).map_or(Ok(None), |record| self.value(key, record))
    }

    pub fn bytes(&self) -> u64 {
        let sizes = self.map.iter().flat_map(|(key, record)| {
            record.versions.iter().map(|version| (key.len() + version.len()) as u64)
        });
        sizes.sum()
    }
}

/// A snapshot; of a closed notebook there is none.
pub(crate) struct Reading(pub Option<Page>);

impl Snapshot for Reading {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.0.as_ref().ok_or(Error::Closed)?.get(key)
    }

    fn scan(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Result<Box<dyn Scan>, Error> {
        Ok(Box::new(Scanning {
            page: self.0.clone().ok_or(Error::Closed)?,
            start: start.map(Bytes::copy_from_slice),
            end: end.map(Bytes::copy_from_slice),
            direction,
        }))
    }

    /// The file is the only SSTable.
    fn visit_sstables(&self, _start: &[u8], _end: &[u8], visitor: &mut SstableVisitor<'_>) -> bool {
        let Some(page) = &self.0 else {
            return false;
        };
        if let Some((first_key, last_key)) = page.map.keys().next().zip(page.map.keys().next_back()) {
            let (disk_bytes, properties) = (page.bytes(), &page.properties[..]);
            visitor(0, Sstable { first_key, last_key, disk_bytes, properties });
        }
        true
    }
}

/// A scan: what is left of its range.
struct Scanning {
    page: Page,
    start: Bound<Bytes>,
    end: Bound<Bytes>,
    direction: Direction,
}

impl Scan for Scanning {
    fn next(&mut self) -> Result<Option<Entry>, Error> {
        use Bound::{Excluded, Included};
        // The standard library panics for ranges that end before they begin.
        let is_empty = match (&self.start, &self.end) {
            (Included(start), Included(end)) => start > end,
            (Included(start) | Excluded(start), Included(end) | Excluded(end)) => start >= end,
            _ => false,
        };
        if is_empty {
            return Ok(None);
        }
        let left = self.page.map.range((self.start.clone(), self.end.clone()));
        let mut living = left.filter(|(_, record)| !record.versions.is_empty());
        let next = match self.direction {
            Direction::Forward => living.next(),
            Direction::Reverse => living.next_back(),
        };
        let Some((key, record)) = next else {
            return Ok(None);
        };
        match self.direction {
            Direction::Forward => self.start = Excluded(key.clone()),
            Direction::Reverse => self.end = Excluded(key.clone()),
        }
        Ok(self.page.value(key, record)?.map(|value| (key.clone(), value)))
    }
}

/// The records of a page that are newer than a sequence number.
pub(crate) struct Since(pub Page, pub u64);

impl Changes for Since {
    fn visit(&self, start: &[u8], end: &[u8], visitor: &mut ChangeVisitor<'_>) -> Result<(), Error> {
        let Self(page, sequence) = self;
        let records = page.map.range(Bytes::copy_from_slice(start)..);
        for (key, record) in records.take_while(|(key, _)| &key[..] < end) {
            let value = page.value(key, record)?;
            let visited = match &value {
                Some(value) if record.sequence > *sequence => Visited::Changed(value),
                old => Visited::Skipped { bytes: old.as_ref().map_or(0, Bytes::len) },
            };
            if visitor(key, visited) == ControlFlow::Break(()) {
                break;
            }
        }
        Ok(())
    }
}

pub(crate) fn corrupt(what: &str) -> Error {
    Error::Corrupt { what: what.to_owned() }
}

pub(crate) fn put_number(out: &mut Vec<u8>, number: u64) {
    out.extend_from_slice(&number.to_le_bytes());
}

pub(crate) fn put_part(out: &mut Vec<u8>, part: &[u8]) {
    put_number(out, part.len() as u64);
    out.extend_from_slice(part);
}

pub(crate) fn take_number(input: &mut &[u8]) -> Result<u64, Error> {
    let (number, rest) = input.split_first_chunk().ok_or_else(|| corrupt("a number is cut off"))?;
    *input = rest;
    Ok(u64::from_le_bytes(*number))
}

pub(crate) fn take_part<'a>(input: &mut &'a [u8]) -> Result<&'a [u8], Error> {
    let length = take_number(input)? as usize;
    let (part, rest) = input.split_at_checked(length).ok_or_else(|| corrupt("a part is cut off"))?;
    *input = rest;
    Ok(part)
}

fn encode(sequence: u64, map: &Map) -> Vec<u8> {
    let mut out = Vec::new();
    put_number(&mut out, sequence);
    for (key, record) in map {
        put_part(&mut out, key);
        put_number(&mut out, record.sequence);
        put_number(&mut out, record.versions.len() as u64);
        record.versions.iter().for_each(|version| put_part(&mut out, version));
    }
    out
}

fn decode(mut input: &[u8]) -> Result<(u64, Map), Error> {
    let input = &mut input;
    let (sequence, mut map) = (take_number(input)?, Map::new());
    while !input.is_empty() {
        let key = Bytes::copy_from_slice(take_part(input)?);
        let mut record = Record { sequence: take_number(input)?, versions: Vec::new() };
        for _ in 0..take_number(input)? {
            record.versions.push(Bytes::copy_from_slice(take_part(input)?));
        }
        map.insert(key, record);
    }
    Ok((sequence, map))
}
