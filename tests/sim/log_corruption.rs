//! Corrupts commit log files between two runs of a scenario, and starts the node as its error message instructs.

use std::path::{Path, PathBuf};

use node_env::files::{Access, Crash, read_all};
use node_env::{Files as _, Rng as _, SyncPoint};
use node_storage::LogId;

use crate::machine::Node;
use crate::model::Lost;
use crate::scenario::Scenario;

const TEST: SyncPoint = SyncPoint("test");

const LOGS: &str = "/node/log";

/// Which log a file belongs to.
fn log_of(name: &str) -> Option<LogId> {
    LogId::parse(name.strip_suffix(".log")?.rsplit_once('-')?.0)
}

/// A file as it was before something happened to it.
struct FileBackup {
    path: PathBuf,
    log: LogId,
    bytes: Vec<u8>,
}

impl Scenario {
    /// The files of all logs.
    fn logs(&self) -> Vec<(LogId, PathBuf)> {
        let entries = self.machine.sim.files.list(Path::new(LOGS));
        let names = entries.unwrap_or_default().into_iter();
        let logs = names
            .filter_map(|entry| Some((log_of(&entry.name)?, Path::new(LOGS).join(&entry.name))));
        logs.collect()
    }

    /// Remembers in which run logs were written.
    pub(crate) fn note_logs(&mut self) {
        let run_index = self.world.borrow().run_index;
        for (log, _) in self.logs() {
            self.runs.entry(log.generation).or_insert(run_index);
        }
    }

    /// Starts the node after one of its files may have been damaged, and does what the message asks for.
    pub(crate) async fn boot_on_corrupt_logs(&mut self) -> Result<Node, String> {
        let Some(damaged) = self.corrupt_a_log() else {
            return self.boot().await;
        };
        let why = match self.boot().await {
            Ok(node) => {
                self.log_verbose(&format!(
                    "nobody misses what was damaged of log {}",
                    damaged.log
                ));
                self.world.borrow_mut().coverage.corruptions_tolerated += 1;
                self.lose(damaged.log, Lost::Last);
                return Ok(node);
            }
            Err(why) => why,
        };
        let name = damaged.log.to_string();
        if !why.contains(&name) {
            return Err(format!("the damage of log {name} is not named: {why}"));
        }
        self.log_verbose(&why);
        self.world.borrow_mut().coverage.corruptions_reported += 1;
        self.machine.crash(None, Crash::Process, 0).await;
        if damaged.log.shard == LogId::LOCAL || self.rng.one_in(2) {
            self.restore(&damaged);
        } else {
            self.machine.options.storage.start_without.push(damaged.log);
            self.lose(damaged.log, Lost::Anything);
        }
        self.boot().await
    }

    fn log_verbose(&self, text: &str) {
        if self.world.borrow().is_verbose {
            println!("{text}");
        }
    }

    fn lose(&mut self, log: LogId, lost: Lost) {
        let run_index = self.runs[&log.generation];
        for slot in &mut self.world.borrow_mut().tables {
            if let Some(table) = &mut slot.table {
                table.damaged(run_index, lost);
            }
        }
    }

    /// Damages a file that holds something; `None` if there is none, or it is spared.
    fn corrupt_a_log(&mut self) -> Option<FileBackup> {
        let files = self.machine.sim.files.clone();
        let mut logs = self.logs();
        logs.retain(|(log, _)| self.runs.contains_key(&log.generation));
        if logs.is_empty() || self.rng.one_in(3) {
            return None;
        }
        let (log, path) = logs.swap_remove(self.rng.index(logs.len()));
        let file = files.open(&path, Access::ReadWrite).unwrap();
        let bytes = read_all(&*file, 1 << 20).unwrap();
        let used = bytes.iter().rposition(|byte| *byte != 0)?;
        // Without a single byte it could be one that was being made.
        let place = 1 + self.rng.index(used);
        match self.rng.below(4) {
            // Nobody can tell which change of the schema came last, so that of those only the length is damaged.
            2 => file.set_len(place as u64).unwrap(),
            _ if log.shard == LogId::LOCAL => file.set_len(place as u64).unwrap(),
            0 | 1 => assert!(files.flip(&path, place as u64, 1 << self.rng.below(8))),
            // No more than one frame.
            _ => file.write_at(place as u64 & !7, &[0; 8]).unwrap(),
        }
        file.sync_data(TEST).unwrap();
        Some(FileBackup { path, log, bytes })
    }

    fn restore(&self, copy: &FileBackup) {
        let files = &self.machine.sim.files;
        let file = files.open(&copy.path, Access::ReadWrite).unwrap();
        file.set_len(copy.bytes.len() as u64).unwrap();
        file.write_at(0, &copy.bytes).unwrap();
        file.sync_data(TEST).unwrap();
    }
}
