//! What `messina restore` asks of the nodes that read a location, and what they report. Field names are wire format.

use std::collections::BTreeMap;

use node_repository::Location;
use node_snapshot::{Catalog, ColumnMap, Id, LiveTables, Names, StepError};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::backup_id::BackupId;
use crate::manifest::PartRef;

/// The text of a `Step::Restore`.
#[derive(Serialize, Deserialize)]
pub struct Request {
    /// The node opens it with its own credentials and keys.
    pub location: Location,
    /// Whether the operator has said that it is not encrypted. A node with keys otherwise reads nothing in the clear.
    pub is_unencrypted: bool,
    /// What it does there.
    pub action: Action,
}

impl Request {
    pub fn decode(text: &str) -> Result<Self, StepError> {
        decode(text)
    }
}

/// What a node does with a location.
#[derive(Serialize, Deserialize)]
pub enum Action {
    /// Reads the root of a backup, and returns how many tasks an order may have.
    Check(BackupId),
    /// Writes or renews the pin of an owner.
    Pin(BackupId, Id),
    /// Removes it. Only the command of release 0.5 does.
    Unpin(BackupId, Id),
    /// Returns a [`Status`] for each task.
    Work(Order),
    /// Returns a [`Listed`] for each of the newest backups, the oldest first. A node of release 0.5 refuses it.
    List,
}

/// A backup that nodes have taken.
#[derive(Serialize, Deserialize)]
pub struct Listed {
    pub id: BackupId,
    /// When its last snapshot was taken, in microseconds; [`i64::MAX`] if it cannot be read.
    pub ended_at: i64,
    /// Whether the writes after it were archived.
    pub is_base: bool,
    pub keyspaces: Vec<String>,
    pub bytes: u64,
    /// What it lacks, or why it cannot be read.
    pub warnings: Vec<String>,
}

/// All that a node is to work on for one run. It begins the tasks that it lacks and stops the others, so the command simply
/// repeats its order, also after the node has restarted.
#[derive(Serialize, Deserialize)]
pub struct Order {
    /// Stands for one phase of one command.
    pub run: Id,
    /// How long the response waits for a task to end.
    pub wait_millis: u32,
    /// By their saved IDs.
    pub tables: BTreeMap<Id, Table>,
    /// The bytes before compression of one import. Without them the tasks only verify.
    pub import_bytes: Option<u64>,
    /// Each has a number that no other attempt of the run has.
    pub tasks: Vec<(u64, Task)>,
}

/// A table that is restored.
#[derive(Clone, Serialize, Deserialize)]
pub struct Table {
    /// The table's last truncation at the restored time.
    pub truncation: i64,
    /// Whether the rows in the backup count.
    pub has_base: bool,
    /// Whether it was saved as an eventually consistent table. The command of release 0.5 does not say.
    #[serde(default)]
    pub is_eventually_consistent: bool,
    /// Where its rows go, unless they are only verified.
    pub destination: Option<Destination>,
    /// Unless it is empty, only the partitions with these ascending tokens are needed. Release 0.5 reads all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tokens: Vec<i64>,
}

impl Table {
    /// Whether a range of tokens may have a partition that is needed.
    #[must_use]
    pub fn needs_tokens(&self, first: i64, last: i64) -> bool {
        let before = self.tokens.partition_point(|token| *token < first);
        self.tokens.is_empty() || self.tokens.get(before).is_some_and(|next| *next <= last)
    }
}

/// The table that gets the rows, as in `Step::Import`.
#[derive(Clone, Serialize, Deserialize)]
pub struct Destination {
    /// The ID of the table.
    pub table: Id,
    /// The table's last truncation.
    pub truncation: i64,
    /// The ID in its marker.
    pub restore: Id,
    /// For the rows in the backup.
    pub columns: ColumnMap,
}

/// Work that any node can do, in any order and any number of times.
#[derive(Clone, Serialize, Deserialize)]
pub enum Task {
    /// Makes a [`Plan`].
    Plan(Wanted),
    /// The ranges in a part of a node's manifest.
    Part {
        /// The node that has saved them.
        host: Id,
        /// The part.
        part: PartRef,
        /// The tables and first tokens of the ranges that are left out.
        skip: Vec<(Id, i64)>,
    },
    /// Archived writes.
    Writes(Writes),
}

/// Consecutive objects of one node's archived writes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Writes {
    /// The name of the first.
    pub first: String,
    /// The name of the last.
    pub last: String,
    /// How many they are.
    pub objects: usize,
    /// The first time that counts, in microseconds.
    pub from: i64,
    /// The same for eventually consistent tables. Release 0.5 takes `from` for all.
    #[serde(default)]
    pub plain_from: Option<i64>,
    /// The last time that counts.
    pub until: i64,
}

/// What the operator has asked for.
#[derive(Clone, Serialize, Deserialize)]
pub struct Wanted {
    /// By default the newest, or the best for `at`.
    pub backup: Option<BackupId>,
    /// Whether the operator has named that backup, and so accepts a table that was being restored or copied then.
    pub is_named: bool,
    /// A time in microseconds.
    pub at: Option<i64>,
    /// The keyspaces and tables.
    pub only: Names,
    /// The tables that are left out.
    pub except: Vec<String>,
    /// Whether the operator accepts that even writes at QUORUM may be missing.
    #[serde(default)]
    pub allows_missing_writes: bool,
    /// Whether the latest time stands for the last state that has the names, which may be an earlier time or a backup alone.
    #[serde(default)]
    pub is_last: bool,
    /// The tables that the names mean. The node that plans fills this in.
    #[serde(skip)]
    pub live: LiveTables,
}

/// What a restore reads. Its tasks are up to about a thousand for each saved node, and a few hundred for its archived writes.
#[derive(Clone, Serialize, Deserialize)]
pub struct Plan {
    /// The backup.
    pub backup: BackupId,
    /// The whole schema of the restored time, without ranges.
    pub catalog: Catalog,
    /// The roles of the restored time, or else those in the backup.
    pub roles: Vec<String>,
    /// The chosen tables whose rows in the backup count, each with the version of its definition there.
    pub bases: BTreeMap<Id, Id>,
    /// They have the same order in each plan of the same restore.
    pub tasks: Vec<Task>,
    /// The saved nodes whose manifest is missing or damaged, each with the error.
    pub unreadable: Vec<(Id, String)>,
    /// What the restore will lack.
    pub warnings: Vec<String>,
    /// Whether that may be rows, or writes at QUORUM or LOCAL_QUORUM.
    #[serde(default)]
    pub is_partial: bool,
}

/// How far a task is.
#[derive(Serialize, Deserialize)]
pub struct Status {
    /// The bytes that it has read.
    pub bytes: u64,
    /// `None` while it runs.
    pub result: Option<Result<Done, Failure>>,
}

impl Status {
    pub fn decode_all(text: &str) -> Result<Vec<Self>, StepError> {
        decode(text)
    }
}

/// The result of a task.
#[derive(Clone, Serialize, Deserialize)]
pub enum Done {
    /// Of [`Task::Plan`].
    Planned(Box<Plan>),
    /// Of the others. Only the verification of a part lists its ranges.
    Read(Vec<Found>),
}

/// Consecutive tokens that a node has saved.
#[derive(Clone, Serialize, Deserialize)]
pub struct Found {
    /// The saved ID of their table.
    pub table: Id,
    /// The first token.
    pub first: i64,
    /// The last token.
    pub last: i64,
    /// Why they cannot be read, if an object is missing or damaged.
    pub damage: Option<String>,
}

/// Why a task has failed.
#[derive(Clone, Serialize, Deserialize)]
pub enum Failure {
    /// This node cannot read the rows, but another one may.
    Reader(StepError),
    /// A replica has not taken the rows.
    Import(StepError),
    /// These replicas lack the disk space, each with the reason.
    Full(Vec<(Id, String)>),
    /// No node would do better.
    Final(String),
}

/// The text of a request or a response.
pub fn encode(value: &impl Serialize) -> String {
    let Ok(text) = serde_json::to_string(value) else {
        unreachable!("the maps of a restore have text keys")
    };
    text
}

/// Reads what [`encode`] wrote. Each crate that calls this compiles the decoder again, so large types have their own.
///
/// # Errors
/// It is invalid, or of another release.
pub fn decode<T: DeserializeOwned>(text: &str) -> Result<T, StepError> {
    serde_json::from_str(text)
        .map_err(|error| StepError::Permanent(format!("a step of the restore is invalid: {error}")))
}

/// Writes a time in microseconds as `--at` reads it.
#[must_use]
pub fn time_text(micros: i64) -> String {
    jiff::Timestamp::from_microsecond(micros)
        .map_or_else(|_| micros.to_string(), |time| time.to_string())
}

/// Reads the value of `--at`, and returns microseconds since the epoch.
///
/// # Errors
/// It is no time, or has no zone. A time such as "ten minutes ago" is refused, because a repeated command must mean the same.
pub fn parse_time(text: &str) -> Result<i64, String> {
    let upper = text.trim().to_ascii_uppercase();
    let parsed = if let Some(seconds) = upper.strip_prefix('@') {
        let seconds = seconds.parse::<i64>().ok();
        seconds.and_then(|seconds| jiff::Timestamp::from_second(seconds).ok())
    } else {
        // The zone may be a word of its own, as `date` and CQL print it.
        let joined = upper.replacen(' ', "T", usize::from(has_bare_date(&upper)));
        let joined = joined.replace(' ', "");
        let named = ["UTC", "GMT"].map(|name| joined.strip_suffix(name));
        let named = named.into_iter().flatten().next();
        let rfc_3339 = named.map_or_else(|| joined.clone(), |time| format!("{time}Z"));
        let parsed = rfc_3339.parse::<jiff::Timestamp>().ok();
        if parsed.is_none() && format!("{joined}Z").parse::<jiff::Timestamp>().is_ok() {
            return Err(format!(
                "--at needs a time zone; write {joined}Z for UTC, or add an offset such as +01:00"
            ));
        }
        parsed
    };
    parsed.map(jiff::Timestamp::as_microsecond).ok_or_else(|| {
        "--at takes a date, a time and a zone, such as 2027-03-01T14:04:00Z or '2027-03-01 15:04 +01:00', or @SECONDS since 1970".to_owned()
    })
}

/// Whether the first word is a date without a time.
fn has_bare_date(text: &str) -> bool {
    text.split_once(' ')
        .is_some_and(|(first, _)| !first.contains('T'))
}

#[cfg(test)]
mod tests {
    use node_env::{Rng as _, SeededRng};

    use super::*;

    const SPELLINGS: [&str; 9] = [
        "2027-03-01T14:04:00Z",
        "2027-03-01t14:04z",
        "2027-03-01 14:04 UTC",
        "2027-03-01T14:04:00 GMT",
        "2027-03-01 15:04:00 +01:00",
        "2027-03-01 14:04:00.000000+0000",
        "2027-03-01T09:04:00-05",
        "20270301T140400.000Z",
        "@1803909840",
    ];

    #[test]
    fn a_range_is_needed_if_it_has_a_token_or_none_is_given() {
        let mut table: Table = decode(r#"{"truncation": 0, "has_base": true}"#).unwrap();
        assert!(table.needs_tokens(1, 2));
        table.tokens = vec![3, 7];
        let ranges = [(1, 2), (1, 3), (4, 6), (7, 7), (8, 9), (0, 9)];
        let needed = ranges.map(|(first, last)| table.needs_tokens(first, last));
        assert_eq!(needed, [false, true, false, true, false, true]);
    }

    #[test]
    fn a_time_has_several_spellings_and_needs_a_zone() {
        for text in SPELLINGS {
            assert_eq!(parse_time(text), Ok(1_803_909_840_000_000), "{text}");
        }
        for text in ["2027-03-01 14:04", "2027-03-01T14:04:00.5"] {
            assert!(parse_time(text).unwrap_err().contains("needs a time zone"));
        }
        for text in ["", "14:04Z", "10m ago", "2027-03-01 14:04 CET", "@1e99"] {
            assert!(parse_time(text).unwrap_err().contains("takes a date"));
        }
    }

    #[test]
    fn a_time_that_is_accepted_is_printed_so_that_it_reads_the_same() {
        let mut rng = SeededRng::new(1);
        for text in SPELLINGS.into_iter().cycle().take(3_000) {
            let mut bytes = text.as_bytes().to_vec();
            let (at, other) = (rng.index(bytes.len()), rng.index(bytes.len()));
            bytes[at] = bytes[other];
            if let Ok(time) = parse_time(&String::from_utf8_lossy(&bytes)) {
                assert_eq!(parse_time(&time_text(time)), Ok(time));
            }
        }
    }
}
