//! Corrupts commit log files between two runs of a scenario, and starts the node as its error message instructs.

use std::path::{Path, PathBuf};

use node_env::files::{Access, Crash, read_all};
use node_env::{Files as _, Rng as _, SyncPoint};
use node_storage::LogId;

use crate::machine::Node;
use crate::model::Lost;
use crate::story::Story;

const TEST: SyncPoint = SyncPoint("test");

const LOGS: &str = "/node/log";

/// Which log a file belongs to.
fn log_of(name: &str) -> Option<LogId> {
    LogId::parse(name.strip_suffix(".log")?.rsplit_once('-')?.0)
}

/// A file as it was before something happened to it.
struct Copy {
    path: PathBuf,
    log: LogId,
    bytes: Vec<u8>,
}

impl Story {
    /// The files of all logs.
    fn logs(&self) -> Vec<(LogId, PathBuf)> {
        let entries = self.machine.sim.files.list(Path::new(LOGS));
        let names = entries.unwrap_or_default().into_iter();
        let logs = names
            .filter_map(|entry| Some((log_of(&entry.name)?, Path::new(LOGS).join(&entry.name))));
        logs.collect()
    }

    /// Remembers in which life logs were written.
    pub(crate) fn note_logs(&mut self) {
        let life = self.world.borrow().life;
        for (log, _) in self.logs() {
            self.lives.entry(log.generation).or_insert(life);
        }
    }

    /// Starts the node after one of its files may have been damaged, and does what the message asks for.
    pub(crate) async fn boot_on_damaged_logs(&mut self) -> Result<Node, String> {
        let Some(damaged) = self.damage_a_log() else {
            return self.boot().await;
        };
        let why = match self.boot().await {
            Ok(node) => {
                self.say(&format!(
                    "nobody misses what was damaged of log {}",
                    damaged.log
                ));
                self.world.borrow_mut().told.damage_borne += 1;
                self.lose(damaged.log, Lost::Last);
                return Ok(node);
            }
            Err(why) => why,
        };
        let name = damaged.log.to_string();
        if !why.contains(&name) {
            return Err(format!("the damage of log {name} is not named: {why}"));
        }
        self.say(&why);
        self.world.borrow_mut().told.damage_named += 1;
        self.machine.crash(None, Crash::Process, 0).await;
        if damaged.log.shard == LogId::LOCAL || self.rng.one_in(2) {
            self.restore(&damaged);
        } else {
            self.machine.options.storage.start_without.push(damaged.log);
            self.lose(damaged.log, Lost::Anything);
        }
        self.boot().await
    }

    fn say(&self, text: &str) {
        if self.world.borrow().is_loud {
            println!("{text}");
        }
    }

    fn lose(&mut self, log: LogId, lost: Lost) {
        let life = self.lives[&log.generation];
        for slot in &mut self.world.borrow_mut().tables {
            if let Some(table) = &mut slot.table {
                table.damaged(life, lost);
            }
        }
    }

    /// Damages a file that holds something; `None` if there is none, or it is spared.
    fn damage_a_log(&mut self) -> Option<Copy> {
        let files = self.machine.sim.files.clone();
        let mut logs = self.logs();
        logs.retain(|(log, _)| self.lives.contains_key(&log.generation));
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
        Some(Copy { path, log, bytes })
    }

    fn restore(&self, copy: &Copy) {
        let files = &self.machine.sim.files;
        let file = files.open(&copy.path, Access::ReadWrite).unwrap();
        file.set_len(copy.bytes.len() as u64).unwrap();
        file.write_at(0, &copy.bytes).unwrap();
        file.sync_data(TEST).unwrap();
    }
}
