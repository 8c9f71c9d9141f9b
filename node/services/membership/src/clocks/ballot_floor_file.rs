//! The file `BALLOT_FLOOR`: a bound on the write times of the conditional updates that stored no ballot, for the next start.
//!
//! Without the file, the next start takes the largest write time that the node has assigned to anything, so such updates cost no
//! further write. But that time may come from a wrong clock, and would then put all transactions ahead. So the file is there
//! from each start until the first such update, and whenever the clock is in doubt. Meanwhile updates store their ballots.

use std::path::Path;
use std::sync::Arc;

use cql_types::WriteTime;
use node_env::files::{read_optional, remove_optional, replace_file};
use node_env::{Env, FileError, Files, SyncPoint, offload};
use parking_lot::Mutex;

use crate::LOGGER;
use crate::checked_text::{verify, with_checksum};

const FILE: &str = "BALLOT_FLOOR";
const NEW_FILE: &str = "BALLOT_FLOOR.new";
const FILE_BYTES_MAX: u64 = 64;
const SYNC: SyncPoint = SyncPoint("ballot_floor.file");

/// What the disk has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stored {
    Bound,
    Nothing,
    /// A change has failed, or the file was not read.
    Unknown,
}

/// Carries the bound from one run to the next; clones refer to the same file.
#[derive(Clone)]
pub(super) struct BallotFloorFile {
    env: Env,
    directory: Arc<Path>,
    stored: Arc<Mutex<Stored>>,
}

impl BallotFloorFile {
    /// Reads the file, if there is one. Blocks.
    pub(super) fn open(env: &Env, directory: &Path) -> Self {
        let times = env.clock.conditional_times();
        times.freeze();
        let found = read(&*env.files, &directory.join(FILE)).unwrap_or_else(|error| {
            tracing::warn!(target: LOGGER, %error, "failed to read the file {FILE}; using the largest stored write time instead");
            None
        });
        if let Some((bound, _)) = found {
            times.resume(bound);
        }
        // A file without a checksum is written again.
        let checked = found.filter(|(_, has_checksum)| *has_checksum);
        Self {
            env: env.clone(),
            directory: directory.into(),
            stored: Arc::new(Mutex::new(
                checked.map_or(Stored::Unknown, |_| Stored::Bound),
            )),
        }
    }

    /// Goes on after earlier runs, whose largest assigned write time is `largest`, and stores the bound before this run's
    /// clock can enter it.
    pub(super) async fn resume(&self, largest: Option<WriteTime>) {
        let times = self.env.clock.conditional_times();
        if !times.is_resumed() {
            times.resume(largest.unwrap_or(WriteTime(0)));
        }
        if let Err(why) = self.refresh().await {
            tracing::warn!(target: LOGGER, why, "failed to write the file {FILE}; retrying");
        }
    }

    /// Writes or removes the file if that is due. For one caller at a time.
    pub(super) async fn refresh(&self) -> Result<(), String> {
        let (clock, stored) = (&self.env.clock, *self.stored.lock());
        let is_in_doubt = clock.is_outvoted() || clock.jump() != 0 || clock.is_write_time_ahead();
        let is_in_use = stored == Stored::Nothing || clock.conditional_times().was_refused();
        let wanted = if is_in_use && !is_in_doubt {
            Stored::Nothing
        } else {
            Stored::Bound
        };
        if wanted == stored {
            return Ok(());
        }
        *self.stored.lock() = Stored::Unknown;
        let this = self.clone();
        let changed = offload(&self.env.spawn, "ballot floor file", move || {
            this.change(wanted)
        });
        let changed = changed.await.map_err(|error| error.to_string())?;
        changed.map_err(|error| error.to_string())?;
        *self.stored.lock() = wanted;
        Ok(())
    }

    fn change(&self, wanted: Stored) -> Result<(), FileError> {
        let (files, times) = (&*self.env.files, self.env.clock.conditional_times());
        let (path, new) = (self.directory.join(FILE), self.directory.join(NEW_FILE));
        if wanted == Stored::Nothing {
            remove_optional(files, &path)?;
            files.sync_dir(&self.directory, SYNC)?;
            times.thaw();
            return Ok(());
        }
        times.freeze();
        let bound = with_checksum(&times.bound().0.to_string());
        replace_file(files, &new, &path, &bound, SYNC, SYNC)
    }
}

/// The bound, and whether it has a checksum.
fn read(
    files: &dyn Files,
    path: &Path,
) -> Result<Option<(WriteTime, bool)>, Box<dyn std::error::Error>> {
    let Some(bytes) = read_optional(files, path, FILE_BYTES_MAX)? else {
        return Ok(None);
    };
    let has_checksum = verify(&bytes)?;
    let bound = WriteTime(serde_json::from_slice(&bytes)?);
    Ok(Some((bound, has_checksum)))
}
