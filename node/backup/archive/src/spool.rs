//! The objects that wait on this node's disk for the location, and the file that says how the chain goes on. Its methods block.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use node_cluster::HexId;
use node_env::files::{Access, read_optional, remove_optional, replace_file};
use node_env::{Env, FileError, FileErrorKind, SyncPoint};
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::names::{Entry, Kind};

/// The objects and the state of the spool, before the commit log releases their frames.
const SYNC_ARCHIVE: SyncPoint = SyncPoint("archive.spool");

const STATE: &str = "STATE";
const NEW_STATE: &str = "STATE.new";
const PURPOSE: &str = "archive spool";
const FILE_BYTES_MAX: u64 = 1 << 30;

/// An object and the length of its file.
pub(crate) type Spooled = (Entry, u64);

#[derive(Debug, Default)]
struct Waiting {
    timeline: Option<HexId>,
    entries: BTreeMap<u64, Spooled>,
    /// The first time and the number of each entry. If the clock has gone back, the oldest entry does not have the earliest time.
    times: BTreeSet<(i64, u64)>,
    bytes: u64,
    /// The end of the chain, with what waits.
    until: i64,
}

fn time_of(entry: &Entry) -> (i64, u64) {
    let is_start = entry.kind == Kind::Start;
    let time = if is_start { entry.until } else { entry.from };
    (time, entry.sequence)
}

impl Waiting {
    fn add(&mut self, (entry, bytes): Spooled) {
        self.bytes += bytes;
        self.times.insert(time_of(&entry));
        self.entries.insert(entry.sequence, (entry, bytes));
    }
}

/// The objects of one timeline that may be uploaded.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    waiting: Mutex<Waiting>,
    /// There is something to upload.
    pub(crate) added: Notify,
}

impl Queue {
    pub(crate) fn timeline(&self) -> Option<HexId> {
        self.waiting.lock().timeline
    }

    /// The first objects that wait, if any do.
    pub(crate) fn oldest(&self, count: usize) -> Option<(HexId, Vec<Entry>)> {
        let waiting = self.waiting.lock();
        let entries = Vec::from_iter(waiting.entries.values().take(count).map(|one| one.0));
        let timeline = waiting.timeline.filter(|_| !entries.is_empty())?;
        Some((timeline, entries))
    }

    pub(crate) fn has(&self, timeline: HexId, entry: &Entry) -> bool {
        let waiting = self.waiting.lock();
        waiting.timeline == Some(timeline) && waiting.entries.contains_key(&entry.sequence)
    }

    fn remove(&self, timeline: HexId, entry: &Entry) {
        let mut waiting = self.waiting.lock();
        if waiting.timeline == Some(timeline)
            && let Some((removed, bytes)) = waiting.entries.remove(&entry.sequence)
        {
            waiting.times.remove(&time_of(&removed));
            waiting.bytes -= bytes;
        }
    }
}

pub(crate) struct Spool {
    env: Env,
    directory: PathBuf,
    pub(crate) current: Queue,
    /// What is left of the timeline before. Its location may be gone for good, so it holds up nothing, and no restart keeps it.
    pub(crate) ended: Queue,
}

fn file_name(timeline: HexId, entry: &Entry) -> String {
    format!("{timeline}.{entry}")
}

impl Spool {
    pub(crate) fn new(env: &Env, directory: PathBuf) -> Self {
        Self {
            env: env.clone(),
            directory,
            current: Queue::default(),
            ended: Queue::default(),
        }
    }

    pub(crate) fn may_exist(&self) -> bool {
        !matches!(self.env.files.entry(&self.directory), Ok(None))
    }

    pub(crate) fn free_bytes(&self) -> u64 {
        let files = &self.env.files;
        let parent = self.directory.parent().unwrap_or(&self.directory);
        files.available_space(parent).unwrap_or(0)
    }

    /// An encrypted file can be read only under the name `name`.
    fn encrypt<'a>(&self, name: &str, plain: &'a [u8]) -> Cow<'a, [u8]> {
        match &self.env.keyring {
            Some(keys) => keys.encrypt(PURPOSE, name.as_bytes(), plain).into(),
            None => plain.into(),
        }
    }

    fn write_file(&self, name: &str, plain: &[u8]) -> Result<u64, FileError> {
        let (files, path) = (&self.env.files, self.directory.join(name));
        let bytes = self.encrypt(name, plain);
        let file = match files.create(&path, 0, SYNC_ARCHIVE) {
            Err(error) if matches!(error.kind, FileErrorKind::NotFound | FileErrorKind::Exists) => {
                files.create_dir_all(&self.directory, SYNC_ARCHIVE)?;
                self.remove_file(name);
                files.create(&path, 0, SYNC_ARCHIVE)?
            }
            created => created?,
        };
        let written = file.write_at(0, &bytes);
        let synced = written.and_then(|()| file.sync_data(SYNC_ARCHIVE));
        synced.inspect_err(|_| self.remove_file(name))?;
        Ok(bytes.len() as u64)
    }

    /// `None` if it is gone, or cannot be decrypted.
    fn read_file(&self, name: &str) -> Result<Option<Vec<u8>>, FileError> {
        let path = self.directory.join(name);
        let Some(bytes) = read_optional(&*self.env.files, &path, FILE_BYTES_MAX)? else {
            return Ok(None);
        };
        // A file in the clear is from before the node had a key.
        if !encryption::is_encrypted(&bytes) {
            return Ok(Some(bytes));
        }
        let keyring = self.env.keyring.as_deref();
        Ok(keyring.and_then(|keys| keys.decrypt(PURPOSE, name.as_bytes(), &bytes).ok()))
    }

    /// Encrypts the files from before the node had a key. They would stay, because such a node uploads nothing in the clear.
    /// It comes before anything else uses the spool.
    pub(crate) fn encrypt_plain_files(&self) {
        if self.env.keyring.is_none() {
            return;
        }
        self.remove_file(NEW_STATE);
        for file in self.env.files.list(&self.directory).unwrap_or_default() {
            if let Err(error) = self.encrypt_if_plain(&file.name) {
                tracing::warn!(%error, "failed to encrypt a file of the archive spool");
            }
        }
    }

    fn encrypt_if_plain(&self, name: &str) -> Result<(), FileError> {
        let (files, path) = (&*self.env.files, self.directory.join(name));
        let mut header = [0; 8];
        files.open(&path, Access::Read)?.read_at(0, &mut header)?;
        if encryption::is_encrypted(&header) {
            return Ok(());
        }
        let Some(plain) = self.read_file(name)? else {
            return Ok(());
        };
        let (new, bytes) = (self.directory.join(NEW_STATE), self.encrypt(name, &plain));
        replace_file(files, &new, &path, &bytes, SYNC_ARCHIVE, SYNC_ARCHIVE)
    }

    fn remove_file(&self, name: &str) {
        if let Err(error) = remove_optional(&*self.env.files, &self.directory.join(name)) {
            tracing::warn!(%error, "failed to remove a file of the archive spool");
        }
    }

    /// Stores an object. It is not uploaded before [`Self::publish`].
    pub(crate) fn write(
        &self,
        timeline: HexId,
        entry: &Entry,
        object: &[u8],
    ) -> Result<u64, FileError> {
        let name = file_name(timeline, entry);
        self.write_file(&name, object)
    }

    pub(crate) fn read(
        &self,
        timeline: HexId,
        entry: &Entry,
    ) -> Result<Option<Vec<u8>>, FileError> {
        self.read_file(&file_name(timeline, entry))
    }

    pub(crate) fn read_state(&self) -> Result<Option<Vec<u8>>, FileError> {
        self.read_file(STATE)
    }

    /// Replaces the state, after the objects before it. If that fails there is none, so that the next start begins with a gap.
    pub(crate) fn write_state(&self, state: &[u8]) -> Result<(), FileError> {
        let (files, directory) = (&self.env.files, &self.directory);
        let replace = || {
            match files.sync_dir(directory, SYNC_ARCHIVE) {
                Err(error) if error.kind == FileErrorKind::NotFound => {
                    files.create_dir_all(directory, SYNC_ARCHIVE)?;
                }
                synced => synced?,
            }
            let (new, path) = (directory.join(NEW_STATE), directory.join(STATE));
            let bytes = self.encrypt(STATE, state);
            replace_file(&**files, &new, &path, &bytes, SYNC_ARCHIVE, SYNC_ARCHIVE)
        };
        replace().inspect_err(|_: &FileError| {
            self.remove_file(STATE);
            drop(files.sync_dir(directory, SYNC_ARCHIVE));
        })
    }

    /// The current timeline has ended. What waits of it takes the place of what is left of an earlier one.
    pub(crate) fn end_timeline(&self) {
        if self.current.oldest(1).is_none() {
            return;
        }
        self.discard(&self.ended);
        // Both are locked, so that nobody finds an object in neither.
        let (mut current, mut ended) = (self.current.waiting.lock(), self.ended.waiting.lock());
        *ended = std::mem::take(&mut *current);
        self.ended.added.notify_one();
    }

    /// Gives up all objects of a queue.
    pub(crate) fn discard(&self, queue: &Queue) {
        if let Some((timeline, entries)) = queue.oldest(usize::MAX) {
            entries.iter().for_each(|one| self.remove(timeline, one));
        }
    }

    /// Keeps the objects of a timeline that are numbered below `next` and those of the ended one, and removes all others. With a
    /// `next` of 0 the state goes too.
    pub(crate) fn reset(&self, timeline: Option<HexId>, next: u64) {
        let mut waiting = Waiting {
            timeline,
            ..Waiting::default()
        };
        let prefix = timeline.map(|timeline| format!("{timeline}."));
        let ended = self.ended.timeline().map(|ended| format!("{ended}."));
        for file in self.env.files.list(&self.directory).unwrap_or_default() {
            if (ended.as_deref()).is_some_and(|ended| file.name.starts_with(ended)) {
                continue;
            }
            let own = prefix
                .as_deref()
                .and_then(|one| file.name.strip_prefix(one));
            match own.and_then(Entry::parse) {
                Some(entry) if entry.sequence < next => waiting.add((entry, file.len)),
                None if file.name == STATE && next > 0 => {}
                Some(_) | None => self.remove_file(&file.name),
            }
        }
        *self.current.waiting.lock() = waiting;
    }

    /// Lets objects be uploaded. `until` is the end of the chain with them.
    pub(crate) fn publish(&self, objects: Vec<Spooled>, until: i64) {
        let mut waiting = self.current.waiting.lock();
        waiting.until = until;
        for object in objects {
            waiting.add(object);
        }
        self.current.added.notify_one();
    }

    /// An object is in the location, or is given up. Its file goes last, so one that waits and has no file is damaged.
    pub(crate) fn remove(&self, timeline: HexId, entry: &Entry) {
        self.current.remove(timeline, entry);
        self.ended.remove(timeline, entry);
        self.remove_file(&file_name(timeline, entry));
    }

    /// How many objects of the current timeline wait, and their bytes.
    pub(crate) fn size(&self) -> (usize, u64) {
        let waiting = self.current.waiting.lock();
        (waiting.entries.len(), waiting.bytes)
    }

    /// The time before which no write waits for its upload; `None` if writes are not archived.
    pub(crate) fn uploaded_until(&self) -> Option<i64> {
        let waiting = self.current.waiting.lock();
        let first = waiting.times.first().map_or(i64::MAX, |first| first.0);
        waiting.timeline.map(|_| first.min(waiting.until))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use node_env::simulation::run;
    use node_env::spawn::SimSpawnOptions;
    use node_env::{Keyring, SimMachine};

    use super::*;

    #[test]
    fn the_first_start_with_a_key_encrypts_what_waits() {
        run(async {
            let mut env = SimMachine::new(1, SimSpawnOptions::default()).boot();
            let directory = PathBuf::from("/data/archive");
            let plain = Spool::new(&env, directory.clone());
            plain.write_file("object", b"row").unwrap();
            plain.write_state(b"state").unwrap();
            env.keyring = Some(Arc::new(Keyring::seeded(1)));
            let spool = Spool::new(&env, directory.clone());
            // The second start must not encrypt them again.
            for _ in 0..2 {
                spool.encrypt_plain_files();
                for (name, content) in [("object", "row"), (STATE, "state")] {
                    let stored = read_optional(&*env.files, &directory.join(name), 1_000);
                    assert!(encryption::is_encrypted(&stored.unwrap().unwrap()));
                    assert_eq!(spool.read_file(name).unwrap().unwrap(), content.as_bytes());
                }
            }
        });
    }
}
