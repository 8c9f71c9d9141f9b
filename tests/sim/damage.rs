//! Damage that nobody made: files of the logs rot while the node is down, and values in the engine.
//!
//! What damage has taken must be named, with the log that it was in, and the node must not start without it unless an
//! operator says so. An operator who has a copy of the file loses nothing.
//! One thing cannot always be told: when the power went as well, damage at the very end of a log may look like a write that
//! was cut short.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cql_protocol::ErrorCode;
use messina_tests::client::one;
use node_env::files::{Access, Crash, read_all};
use node_env::{Files as _, Rng as _, SyncPoint};
use node_storage::LogId;

use crate::machine::{Client, Machine, Node, run};
use crate::model::Lost;
use crate::story::{Plot, Story};
use crate::world::Told;
use crate::{play_or_tell, seeds};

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

#[test]
fn nothing_is_lost_without_a_word_when_logs_rot() {
    const SEEDS: u64 = 25;
    let (mut told, seeds) = (Told::default(), seeds(SEEDS));
    for seed in seeds.clone() {
        let plot = Plot {
            logs_rot: true,
            ..Plot::new(seed)
        };
        told += play_or_tell(plot).told;
    }
    println!("{told:?}");
    if seeds.end - seeds.start >= SEEDS {
        let least = told.damage_named.min(told.damage_borne);
        assert!(least > 10, "stories of nothing: {told:?}");
    }
}

/// Partitions of the table that is damaged.
const PARTITIONS: i32 = 20;

async fn rows(client: &mut Client, pk: i32) -> Result<BTreeSet<Vec<u8>>, ErrorCode> {
    let text = format!("SELECT ck FROM k.t WHERE pk = {pk}");
    let answer = client.query_with(&text, &one()).await;
    let answer = answer.map_err(|error| error.code().unwrap())?;
    let cells = answer.cells().into_iter().flatten();
    Ok(cells.flatten().collect())
}

async fn flush_and_clean_up(node: &Node) {
    for shard in &node.shards {
        shard.replica.store().flush().await.unwrap();
    }
    node.shared.storage.purge_tombstones().await.unwrap();
    node.shared.storage.compact().await.unwrap();
}

/// A table with rows, static rows, and deletions of rows, ranges and partitions, in the engine.
async fn fill(machine: &mut Machine) {
    let node = machine.boot(2).await.unwrap();
    let mut client = node.connect(0).await.unwrap();
    for text in [
        "CREATE KEYSPACE k WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}",
        "CREATE TABLE k.t (pk int, ck int, s int static, v int, PRIMARY KEY (pk, ck))",
    ] {
        client.query(text).await.unwrap();
    }
    for pk in 0..PARTITIONS {
        let mut texts = vec![format!("DELETE FROM k.t WHERE pk = {pk}")];
        let insert = |ck| format!("INSERT INTO k.t (pk, ck, s, v) VALUES ({pk}, {ck}, 1, 1)");
        texts.extend((0..5).map(insert));
        texts.push(format!("DELETE FROM k.t WHERE pk = {pk} AND ck > 2"));
        for text in texts {
            client.query(&text).await.unwrap();
        }
    }
    flush_and_clean_up(&node).await;
    drop(client);
    node.stop().await;
}

/// One stored value is damaged. Whether a read has reported it; `None` if it was one that the node cannot do without.
async fn live_with_damage(seed: u64) -> Option<bool> {
    let mut machine = Machine::new(seed);
    fill(&mut machine).await;
    machine.crash(None, Crash::Process, seed).await;
    assert!(machine.disk.damage(Path::new("/node/engine"), seed));
    let node = match machine.boot(2).await {
        Ok(node) => node,
        Err(error) => {
            let why = error.to_string();
            assert!(why.contains("damaged"), "seed {seed}: {why}");
            return None;
        }
    };
    let mut client = node.connect(0).await.unwrap();
    let mut damaged = Vec::new();
    for pk in 0..PARTITIONS {
        match rows(&mut client, pk).await {
            Ok(rows) => assert_eq!(rows.len(), 3, "seed {seed}, partition {pk}"),
            Err(code) => {
                assert_eq!(code, ErrorCode::ReadFailure);
                damaged.push(pk);
            }
        }
    }
    assert!(damaged.len() <= 1, "seed {seed}: {damaged:?}");
    // Writes and upkeep go on everywhere, and what is rewritten can be read.
    for ck in 0..3 {
        for pk in 0..PARTITIONS {
            let text = format!("INSERT INTO k.t (pk, ck, s, v) VALUES ({pk}, {ck}, 2, 2)");
            client.query(&text).await.unwrap();
        }
        flush_and_clean_up(&node).await;
    }
    for pk in 0..PARTITIONS {
        let rows = rows(&mut client, pk).await.unwrap();
        let expected = if damaged.contains(&pk) { 3..=5 } else { 3..=3 };
        assert!(
            expected.contains(&rows.len()),
            "seed {seed}, partition {pk}"
        );
    }
    drop(client);
    node.stop().await;
    Some(!damaged.is_empty())
}

#[test]
fn a_damaged_value_costs_one_partition_and_stops_nobody() {
    let lives = (0..36).map(|seed| run(seed, live_with_damage(seed)));
    let told = lives.filter(|told| *told == Some(true)).count();
    assert!(told > 10, "{told} of 36");
}
