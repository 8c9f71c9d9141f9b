//! An engine for small maps, kept in memory and written to one file as a whole. It takes operands,
//! tells its changes, moves ranges as files, and encrypts.

use std::sync::{Arc, Mutex};

use backend::directory::DatabaseDirectory;
use backend::{
    Age, Bytes, Capability, Changes, CompactionGoal, DiskBudget, Engine, Error, Export, Factory,
    FileRange, Gc, GcHooks, Health, Import, Ingest, Keyring, OpenOptions, OtherVersions, Progress,
    Snapshot, Stats, Unencrypted,
};

use crate::page::{Map, Page, Reading, Since};
use crate::transfer::{Receiving, Sending};
use crate::writing::{State, Writing, lock};

/// A compaction is due when a key has more versions.
const VERSIONS_MAX: usize = 4;

/// Opens notebooks.
pub struct NotebookFactory;

impl Factory for NotebookFactory {
    fn name(&self) -> &'static str {
        "notebook"
    }

    fn capabilities(&self) -> &'static [Capability] {
        &[Capability::Persistent, Capability::CompactionSteps]
    }

    fn supports_merge(&self) -> bool {
        true
    }

    fn supports_changes(&self) -> bool {
        true
    }

    fn file_format(&self) -> Option<&'static str> {
        Some("notebook-1")
    }

    fn supports_encryption(&self) -> bool {
        true
    }

    fn open(&self, options: &OpenOptions, hooks: Arc<dyn GcHooks>) -> Result<Arc<dyn Engine>, Error> {
        self.open_with_keyring(options, hooks, None)
    }

    fn open_with_keyring(
        &self,
        options: &OpenOptions,
        hooks: Arc<dyn GcHooks>,
        keyring: Option<Arc<Keyring>>,
    ) -> Result<Arc<dyn Engine>, Error> {
        let directory = DatabaseDirectory::open(&options.directory)?;
        directory.refuse_foreign_files(|name| name == "map")?;
        let page = Some(Page::load(directory, &*hooks, keyring)?);
        let shared = Arc::new(Mutex::new(State { page, ..State::default() }));
        Ok(Arc::new(Notebook { shared, hooks, compacting: Mutex::new(()) }))
    }
}

struct Notebook {
    shared: Arc<Mutex<State>>,
    hooks: Arc<dyn GcHooks>,
    /// Held by the one compaction that may run. Reads and ingests go on beside it.
    compacting: Mutex<()>,
}

/// A compaction reads all versions of a key, so only the ingests after its page have others.
struct Later<'a>(&'a Mutex<State>, u64);

impl OtherVersions for Later<'_> {
    fn any(&mut self, age: Age, matches: &mut dyn FnMut(&[u8]) -> bool) -> bool {
        let page = lock(self.0).page.clone();
        match age {
            Age::Older => false,
            Age::Newer => page.is_some_and(|page| page.sequence > self.1 && matches(&page.properties)),
        }
    }
}

impl Notebook {
    fn page(&self) -> Result<Page, Error> {
        lock(&self.shared).page().cloned()
    }

    /// Each key of the page, with the value that the hooks leave it.
    fn visit(&self, page: &Page) -> Result<Vec<(Bytes, Option<Bytes>)>, Error> {
        let (mut run, mut others) = (self.hooks.run(true), Later(&self.shared, page.sequence));
        let mut results = Vec::new();
        for (key, record) in &*page.map {
            let left = page.value(key, record)?.and_then(|value| {
                let verdict = match page.binding.operator {
                    Some(_) => run.visit_partial(key, &value, &mut others),
                    None => run.visit(key, &value),
                };
                match verdict {
                    Gc::Keep => Some(value),
                    Gc::Replace(value) => Some(value.into()),
                    Gc::Remove => None,
                }
            });
            results.push((key.clone(), left));
        }
        Ok(results)
    }
}

impl Engine for Notebook {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.page()?.get(key)
    }

    fn snapshot(&self) -> Arc<dyn Snapshot> {
        Arc::new(Reading(self.page().ok()))
    }

    fn sequence(&self) -> Option<u64> {
        Some(self.page().ok()?.sequence)
    }

    fn changes_since(&self, sequence: u64) -> Option<Arc<dyn Changes>> {
        Some(Arc::new(Since(self.page().ok()?, sequence)))
    }

    fn ingest(&self) -> Result<Box<dyn Ingest>, Error> {
        Writing::begin(&self.shared, None)
    }

    fn export_range(&self, range: &FileRange) -> Result<Arc<dyn Export>, Error> {
        Ok(Arc::new(Sending(Reading(Some(self.page()?)), range.clone())))
    }

    fn import_range(&self, range: &FileRange) -> Result<Box<dyn Import>, Error> {
        self.page()?;
        Ok(Box::new(Receiving::new(Arc::clone(&self.shared), range.clone())))
    }

    /// Every step rewrites the whole file.
    fn compact(&self, goal: CompactionGoal) -> Result<Progress, Error> {
        let _compacting = lock(&self.compacting);
        let old = self.page()?;
        let is_due = (old.is_in_the_clear && old.binding.keyring.is_some())
            || old.map.values().any(|record| record.versions.len() > VERSIONS_MAX);
        if !is_due && (goal == CompactionGoal::Due || old.map.is_empty()) {
            return Ok(Progress::Idle);
        }
        let results = self.visit(&old)?;
        let mut state = lock(&self.shared);
        let (mut map, sequence) = (Map::clone(&state.page()?.map), state.page()?.sequence);
        for (key, value) in results {
            // A key that an ingest has changed meanwhile is left to the next step.
            let record = map.get_mut(&key).filter(|record| record.sequence <= old.sequence);
            match (record, value) {
                (Some(record), Some(value)) => record.versions = vec![value],
                (Some(_), None) => drop(map.remove(&key)),
                (None, _) => {}
            }
        }
        state.install(sequence, map)?;
        let written_bytes = state.page()?.bytes();
        state.compactions += 1;
        state.compacted_bytes += written_bytes;
        Ok(Progress::Worked { read_bytes: old.bytes(), written_bytes })
    }

    fn compact_within(&self, budget: &dyn DiskBudget) -> Result<Progress, Error> {
        let bytes = self.page()?.bytes();
        if bytes > budget.loan_bytes_max() {
            return Ok(Progress::Idle);
        }
        if bytes > budget.spare_bytes() {
            budget.borrow(bytes);
        }
        self.compact(CompactionGoal::Due)
    }

    fn stats(&self) -> Stats {
        let state = lock(&self.shared);
        let records = state.page.iter().flat_map(|page| page.map.values());
        Stats {
            disk_bytes: state.page.as_ref().map_or(0, Page::bytes),
            files: 1,
            entries: records.map(|record| record.versions.len() as u64).sum(),
            runs: 1,
            ingests: state.ingests,
            compactions: state.compactions,
            compaction_written_bytes: state.compacted_bytes,
            runs_limit: None,
            cache_bytes: 0,
            pinned_bytes: 0,
            pending_discards: 0,
        }
    }

    fn unencrypted(&self) -> Unencrypted {
        match self.page() {
            Ok(page) if page.is_in_the_clear => Unencrypted { files: 1, bytes: page.bytes() },
            Ok(_) | Err(_) => Unencrypted::default(),
        }
    }

    fn health(&self) -> Health {
        let state = lock(&self.shared);
        match (&state.page, &state.trouble) {
            (None, _) => Health::Failed { reason: "the notebook is closed".to_owned() },
            (Some(_), Some(reason)) => Health::ReadOnly { reason: reason.clone() },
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
