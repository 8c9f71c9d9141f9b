//! Notebook: an engine for small maps, kept in memory and written to one file as a whole.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, Read};
use std::ops::Bound;
use std::sync::{Arc, Mutex, PoisonError};

use backend::directory::DatabaseDirectory;
use backend::{
    Bytes, CompactionGoal, Direction, Engine, Entry, Error, Factory, Feature, Gc, GcHooks, Health,
    Ingest, Ingested, MAX_KEY_BYTES, MAX_VALUE_BYTES, OpenOptions, Progress, Scan, Snapshot, Stats,
};

type Map = BTreeMap<Bytes, Bytes>;

/// Opens notebooks.
pub(crate) struct NotebookFactory;

impl Factory for NotebookFactory {
    fn name(&self) -> &'static str {
        "notebook"
    }

    fn features(&self) -> Vec<Feature> {
        vec![Feature::Persistent, Feature::CompactionSteps]
    }

    fn open(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
    ) -> Result<Arc<dyn Engine>, Error> {
        let directory = DatabaseDirectory::open(&options.directory)?;
        directory.refuse_foreign_files(|name| name == "map")?;
        let map = read_map(&directory).map_err(|error| Error::io("read the notebook", error))?;
        let page = Page {
            map: Arc::new(map),
            directory: Arc::new(directory),
        };
        let shared = Arc::new(Mutex::new(State {
            page: Some(page),
            ..State::default()
        }));
        Ok(Arc::new(Notebook { shared, hooks }))
    }
}

/// The map at one moment. The directory stays in use while somebody reads.
#[derive(Clone)]
struct Page {
    map: Arc<Map>,
    directory: Arc<DatabaseDirectory>,
}

#[derive(Default)]
struct State {
    /// `None` once closed.
    page: Option<Page>,
    ingesting: bool,
    /// Why the last write failed, if it did.
    trouble: Option<String>,
    ingests: u64,
    compactions: u64,
    compacted_bytes: u64,
}

impl State {
    fn page(&self) -> Result<&Page, Error> {
        self.page.as_ref().ok_or(Error::Closed)
    }

    /// Writes a new map beside the old one, and turns the page when all of it is durable.
    fn install(&mut self, map: Map) -> Result<(), Error> {
        let directory = Arc::clone(&self.page()?.directory);
        if let Err(error) = write_map(&directory, &map) {
            self.trouble = Some(error.to_string());
            return Err(Error::io("write the notebook", error));
        }
        self.trouble = None;
        self.page = Some(Page {
            map: Arc::new(map),
            directory,
        });
        Ok(())
    }
}

struct Notebook {
    shared: Arc<Mutex<State>>,
    hooks: Arc<dyn GcHooks>,
}

fn lock(shared: &Mutex<State>) -> std::sync::MutexGuard<'_, State> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Engine for Notebook {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        Ok(lock(&self.shared).page()?.map.get(key).cloned())
    }

    fn snapshot(&self) -> Arc<dyn Snapshot> {
        Arc::new(Reading(lock(&self.shared).page.clone()))
    }

    fn ingest(&self) -> Result<Box<dyn Ingest>, Error> {
        let mut state = lock(&self.shared);
        state.page()?;
        if std::mem::replace(&mut state.ingesting, true) {
            return Err(Error::IngestInProgress);
        }
        Ok(Box::new(Writing {
            changes: Vec::new(),
            done: Ingested::default(),
            failed: false,
            shared: Arc::clone(&self.shared),
        }))
    }

    /// Nothing is ever due. Rewriting everything shows the hooks every key.
    fn compact(&self, goal: CompactionGoal) -> Result<Progress, Error> {
        let mut state = lock(&self.shared);
        let old = Arc::clone(&state.page()?.map);
        if goal == CompactionGoal::Due || old.is_empty() {
            return Ok(Progress::Idle);
        }
        let mut hooks = self.hooks.run(true);
        let mut map = Map::new();
        for (key, value) in &*old {
            match hooks.visit(key, value) {
                Gc::Keep => drop(map.insert(key.clone(), value.clone())),
                Gc::Replace(value) => drop(map.insert(key.clone(), value.into())),
                Gc::Remove => {}
            }
        }
        let (read_bytes, written_bytes) = (bytes(&old), bytes(&map));
        state.install(map)?;
        state.compactions += 1;
        state.compacted_bytes += written_bytes;
        Ok(Progress::Worked {
            read_bytes,
            written_bytes,
        })
    }

    fn stats(&self) -> Stats {
        let state = lock(&self.shared);
        let map = state.page.as_ref().map(|page| Arc::clone(&page.map));
        let map = map.unwrap_or_default();
        Stats {
            disk_bytes: bytes(&map),
            files: 1,
            entries: map.len() as u64,
            runs: 1,
            ingests: state.ingests,
            compactions: state.compactions,
            compaction_written_bytes: state.compacted_bytes,
            ..Stats::default()
        }
    }

    fn health(&self) -> Health {
        let state = lock(&self.shared);
        match (&state.page, &state.trouble) {
            (None, _) => Health::Failed {
                reason: "the notebook is closed".to_owned(),
            },
            (Some(_), Some(reason)) => Health::ReadOnly {
                reason: reason.clone(),
            },
            (Some(_), None) => Health::Ok,
        }
    }

    fn close(&self) -> Result<(), Error> {
        let mut state = lock(&self.shared);
        if state.ingesting {
            return Err(Error::IngestInProgress);
        }
        state.page = None;
        Ok(())
    }
}

/// An ingest: changes in key order, which nobody sees before they are in the file.
struct Writing {
    changes: Vec<(Bytes, Option<Bytes>)>,
    done: Ingested,
    failed: bool,
    shared: Arc<Mutex<State>>,
}

impl Writing {
    fn add(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Error> {
        let value_bytes = value.map_or(0, <[u8]>::len);
        let last = self.changes.last();
        let mistake = if self.failed {
            Some(Error::IngestFailed)
        } else if !(1..=MAX_KEY_BYTES).contains(&key.len()) {
            Some(Error::KeyLength { bytes: key.len() })
        } else if value_bytes > MAX_VALUE_BYTES {
            Some(Error::ValueLength { bytes: value_bytes })
        } else if last.is_some_and(|(last, _)| key <= &last[..]) {
            Some(Error::OutOfOrder)
        } else {
            None
        };
        if let Some(mistake) = mistake {
            self.failed = true;
            return Err(mistake);
        }
        match value {
            Some(_) => self.done.puts += 1,
            None => self.done.deletes += 1,
        }
        self.done.bytes += (key.len() + value_bytes) as u64;
        self.changes.push((
            Bytes::copy_from_slice(key),
            value.map(Bytes::copy_from_slice),
        ));
        Ok(())
    }
}

impl Ingest for Writing {
    fn put(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        self.add(key, Some(value))
    }

    fn delete(&mut self, key: &[u8]) -> Result<(), Error> {
        self.add(key, None)
    }

    fn finish(mut self: Box<Self>) -> Result<Ingested, Error> {
        if self.failed {
            return Err(Error::IngestFailed);
        }
        let mut state = lock(&self.shared);
        if !self.changes.is_empty() {
            let mut map = Map::clone(&state.page()?.map);
            for (key, value) in self.changes.drain(..) {
                match value {
                    Some(value) => map.insert(key, value),
                    None => map.remove(&key),
                };
            }
            state.install(map)?;
        }
        state.ingests += 1;
        drop(state);
        Ok(self.done)
    }

    fn abort(self: Box<Self>) {}
}

impl Drop for Writing {
    fn drop(&mut self) {
        lock(&self.shared).ingesting = false;
    }
}

/// A snapshot; of a closed notebook there is none.
struct Reading(Option<Page>);

impl Snapshot for Reading {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let page = self.0.as_ref().ok_or(Error::Closed)?;
        Ok(page.map.get(key).cloned())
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
        let mut left = self.page.map.range((self.start.clone(), self.end.clone()));
        let next = match self.direction {
            Direction::Forward => left.next(),
            Direction::Reverse => left.next_back(),
        };
        let next = next.map(|(key, value)| (key.clone(), value.clone()));
        if let Some((key, _)) = &next {
            match self.direction {
                Direction::Forward => self.start = Excluded(key.clone()),
                Direction::Reverse => self.end = Excluded(key.clone()),
            }
        }
        Ok(next)
    }
}

fn bytes(map: &Map) -> u64 {
    let entries = map.iter();
    entries
        .map(|(key, value)| (key.len() + value.len()) as u64)
        .sum()
}

/// The file has each key and each value after its length.
fn write_map(directory: &DatabaseDirectory, map: &Map) -> io::Result<()> {
    directory.replace("map", |file| {
        for part in map.iter().flat_map(|(key, value)| [key, value]) {
            let length = u32::try_from(part.len()).map_err(io::Error::other)?;
            file.write_all(&length.to_le_bytes())?;
            file.write_all(part)?;
        }
        Ok(())
    })
}

fn read_map(directory: &DatabaseDirectory) -> io::Result<Map> {
    let mut file = match File::open(directory.path().join("map")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Map::new()),
        opened => io::BufReader::new(opened?),
    };
    let mut parts = Vec::new();
    let mut length = [0; 4];
    while !file.fill_buf()?.is_empty() {
        file.read_exact(&mut length)?;
        let mut part = vec![0; u32::from_le_bytes(length) as usize];
        file.read_exact(&mut part)?;
        parts.push(Bytes::from(part));
    }
    let mut parts = parts.into_iter();
    Ok(std::iter::from_fn(|| parts.next().zip(parts.next())).collect())
}
