//! The file `CLOCK`: that the node has followed its clock back in time, for the next start.
//!
//! Storage keeps one largest write time, which only grows. Once the node has gone back from a clock that was ahead, that time
//! is a floor for its own tables and no longer says what time it was. The file says so for as long as the floor is ahead.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use cql_types::WriteTime;
use node_env::files::{read_optional, remove_optional, replace_file};
use node_env::{Env, FileError, Files, SyncPoint, offload};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::ballot_floor_file::BallotFloorFile;
use crate::LOGGER;
use crate::checked_text::{verify, with_checksum};

const FILE: &str = "CLOCK";
const NEW_FILE: &str = "CLOCK.new";
const FILE_BYTES_MAX: u64 = 1 << 10;
const SYNC: SyncPoint = SyncPoint("clock.file");

/// How often the file is written anew while there is one.
const REFRESH: Duration = Duration::from_secs(10);

/// The floor rises by 1 µs for each row. A stored time that is further above it is from a clock that got there.
const RISE_MICROS: i64 = 60_000_000;

/// Times in microseconds since 1970.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Content {
    /// The floor of the system tables.
    floor: i64,
    /// The steady time at that moment.
    time: i64,
}

/// Carries the node's time from one run to the next; clones refer to the same file.
#[derive(Clone)]
pub struct ClockFile {
    env: Env,
    directory: Arc<Path>,
    pub(super) ballot_floor: BallotFloorFile,
    /// As the last run left it.
    found: Option<Content>,
    /// When this run last wrote it, or began with it; `None` while there is no file.
    written: Arc<Mutex<Option<Duration>>>,
}

impl ClockFile {
    /// Reads the file, if there is one. Blocks.
    pub fn open(env: &Env, directory: &Path) -> Self {
        let found = read(&*env.files, &directory.join(FILE));
        let written = (!matches!(found, Ok(None))).then(|| env.clock.monotonic());
        let found = found.unwrap_or_else(|error| {
            tracing::warn!(
                target: LOGGER,
                %error,
                "failed to read the file {FILE}; a corrected clock may have to be confirmed again"
            );
            None
        });
        Self {
            env: env.clone(),
            directory: directory.into(),
            ballot_floor: BallotFloorFile::open(env, directory),
            found,
            written: Arc::new(Mutex::new(written)),
        }
    }

    /// Lets the clock go on after earlier runs, whose largest stored write time is `largest`.
    pub fn resume(&self, largest: WriteTime) {
        let newest = self
            .found
            .filter(|found| largest.0 <= found.floor.saturating_add(RISE_MICROS))
            .map_or(largest, |found| largest.min(WriteTime(found.time)));
        self.env.clock.raise_above(largest);
        self.env.clock.resume(newest);
    }

    /// An operator says that the wall clock is right. When this returns, that lasts over any restart.
    ///
    /// # Errors
    /// The file cannot be written; this run follows the wall clock all the same.
    ///
    /// # Cancel safety
    /// Safe: the node writes the file by itself, too.
    pub async fn confirm(&self) -> Result<(), String> {
        self.env.clock.trust_wall();
        self.store().await
    }

    /// Writes or removes the file if that is due.
    pub(super) async fn refresh(&self) -> Result<(), String> {
        // Whoever holds the lock is writing it, and may wait for the disk.
        let is_due = self
            .written
            .try_lock()
            .is_some_and(|written| match *written {
                Some(at) => self.env.clock.monotonic().saturating_sub(at) >= REFRESH,
                None => self.env.clock.is_write_time_ahead(),
            });
        if is_due { self.store().await } else { Ok(()) }
    }

    async fn store(&self) -> Result<(), String> {
        let this = self.clone();
        let stored = offload(&self.env.spawn, "clock file", move || this.store_now());
        let stored = stored.await.map_err(|error| error.to_string())?;
        stored.map_err(|error| error.to_string())
    }

    fn store_now(&self) -> Result<(), FileError> {
        let (files, clock) = (&*self.env.files, &self.env.clock);
        let path = |name| -> PathBuf { self.directory.join(name) };
        let mut written = self.written.lock();
        if !clock.is_write_time_ahead() {
            if written.is_some() {
                remove_optional(files, &path(FILE))?;
                files.sync_dir(&self.directory, SYNC)?;
                *written = None;
            }
            return Ok(());
        }
        let content = serde_json::json!(Content {
            floor: clock.write_time().0,
            time: clock.newest_time().0,
        });
        let (new, text) = (path(NEW_FILE), with_checksum(&content.to_string()));
        replace_file(files, &new, &path(FILE), &text, SYNC, SYNC)?;
        *written = Some(clock.monotonic());
        Ok(())
    }
}

fn read(files: &dyn Files, path: &Path) -> Result<Option<Content>, Box<dyn std::error::Error>> {
    let Some(bytes) = read_optional(files, path, FILE_BYTES_MAX)? else {
        return Ok(None);
    };
    verify(&bytes)?;
    Ok(Some(serde_json::from_slice(&bytes)?))
}
