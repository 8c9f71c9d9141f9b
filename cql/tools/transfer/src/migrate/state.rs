//! The state file: the token ranges that are left of each table, the position of its feed, and its suspended constraints.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::definitions::Link;
use crate::error::Error;
use crate::feed::position::Position;
use crate::request::TokenRange;
use crate::state_file::StateFile;

const SAVE_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Saved {
    /// The IDs of the table on the source and on the target. If they have changed, the saved
    /// progress belongs to another copy.
    pub(super) ids: [String; 2],
    /// Microseconds since the Unix epoch.
    pub(super) started: i64,
    pub(super) ranges: Vec<TokenRange>,
    pub(super) refused: u64,
    /// Whether the target's table had no rows when the copy began, so that a resumed copy may suspend its rules again.
    #[serde(default)]
    pub(super) was_empty: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) followed: Option<Followed>,
}

/// How far the target has followed a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Followed {
    pub(super) position: Position,
    /// The target has dropped the columns that the source dropped up to this microsecond.
    pub(super) dropped_until: i64,
    /// The source's count of the table's renames when the copy began.
    #[serde(default)]
    pub(super) renames: u32,
    /// Release 0.5 has none, and matches columns by the two fields above.
    #[serde(default)]
    pub(super) link: Option<Link>,
    /// Whether it gets whole transactions in order.
    #[serde(default)]
    pub(super) is_ordered: bool,
    /// Whether the source's table was eventually consistent, so that its feed is in no order.
    #[serde(default)]
    pub(super) is_eventual: bool,
    /// Whether it may have rows of somebody else, which a new copy would destroy.
    #[serde(default)]
    pub(super) has_other_rows: bool,
    /// Whether rows were copied over others, so that only a comparison can tell that it is equal.
    #[serde(default)]
    pub(super) is_unchecked: bool,
    /// Whether it must be emptied and copied again.
    #[serde(default)]
    pub(super) is_outdated: bool,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Contents {
    tables: BTreeMap<String, Saved>,
    /// The statements that give the target its constraints again, by table and column.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    constraints: BTreeMap<String, BTreeMap<String, String>>,
    /// The host IDs of the cluster that lacks those constraints.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    target: BTreeSet<String>,
    /// The views and unique indexes, with their keyspaces, that were dropped on the target and not yet seen built again.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    rebuilds: BTreeSet<(String, String)>,
}

pub(crate) struct State {
    /// Two copies at once would both add to the counters. A standby stores the progress of its follower itself.
    file: Option<StateFile>,
    /// With the monotonic time of the last periodic save.
    contents: Mutex<(Contents, Duration)>,
}

impl State {
    pub(super) fn open(path: &Path, now: Duration) -> Result<Self, Error> {
        let file = StateFile::lock(path, "copy")?;
        let contents = Mutex::new((file.read()?.unwrap_or_default(), now));
        let file = Some(file);
        Ok(Self { file, contents })
    }

    /// For a standby, which needs a file only to take over what an earlier run has left in it.
    pub(super) fn open_if_present(path: &Path, now: Duration) -> Result<Self, Error> {
        if StateFile::exists(path) {
            Self::open(path, now)
        } else {
            Ok(Self::in_memory())
        }
    }

    pub(super) fn in_memory() -> Self {
        Self {
            file: None,
            contents: Mutex::default(),
        }
    }

    fn path(&self) -> String {
        self.file.iter().map(StateFile::to_string).collect()
    }

    pub(super) fn all(&self) -> BTreeMap<String, Saved> {
        self.contents.lock().0.tables.clone()
    }

    /// Forgets the target's table of this ID, under any name.
    pub(super) fn forget_copy(&self, target: &str) -> Result<(), Error> {
        let mut contents = self.contents.lock();
        let tables = &mut contents.0.tables;
        let count = tables
            .extract_if(.., |_, saved| saved.ids[1] == target)
            .count();
        drop(contents);
        if count > 0 { self.save() } else { Ok(()) }
    }

    pub(super) fn get(&self, table: &str) -> Option<Saved> {
        self.contents.lock().0.tables.get(table).cloned()
    }

    pub(super) fn set(&self, table: &str, saved: Saved) -> Result<(), Error> {
        self.contents
            .lock()
            .0
            .tables
            .insert(table.to_owned(), saved);
        self.save()
    }

    pub(super) fn has_ranges_left(&self, table: &str) -> bool {
        self.get(table)
            .is_some_and(|saved| saved.ranges.iter().any(|(after, last)| after < last))
    }

    /// A copy without positions cannot be followed, and a plain copy would discard them.
    pub(super) fn check_kind(&self, follows: bool) -> Result<(), Error> {
        let tables = &self.contents.lock().0.tables;
        if tables
            .values()
            .all(|saved| saved.followed.is_some() == follows)
        {
            return Ok(());
        }
        let kind = if follows { "without" } else { "with" };
        Err(format!(
            "{} belongs to a copy {kind} --follow; name another file with --state",
            self.path()
        )
        .into())
    }

    /// What is left of a table, and whether an earlier run began it.
    pub(super) fn begin(
        &self,
        table: &str,
        ids: [String; 2],
        ranges: Vec<TokenRange>,
        now_micros: i64,
    ) -> Result<(Saved, bool), Error> {
        if let Some(saved) = self.get(table).filter(|saved| saved.ids == ids) {
            return Ok((saved, true));
        }
        let saved = Saved {
            ids,
            started: now_micros,
            ranges,
            refused: 0,
            was_empty: false,
            followed: None,
        };
        self.set(table, saved.clone()).map(|()| (saved, false))
    }

    /// The target has all rows of a range up to this token.
    pub(super) fn advance(
        &self,
        table: &str,
        range: usize,
        token: i64,
        now: Duration,
    ) -> Result<(), Error> {
        self.update(table, now, |saved| {
            if let Some((after, _)) = saved.ranges.get_mut(range) {
                *after = token;
            }
        })
    }

    /// Changes the progress of a table, and saves it now and then.
    pub(super) fn update(
        &self,
        table: &str,
        now: Duration,
        change: impl FnOnce(&mut Saved),
    ) -> Result<(), Error> {
        let mut contents = self.contents.lock();
        if let Some(saved) = contents.0.tables.get_mut(table) {
            change(saved);
        }
        let is_due = now >= contents.1 + SAVE_INTERVAL;
        if is_due {
            contents.1 = now;
        }
        drop(contents);
        if is_due { self.save() } else { Ok(()) }
    }

    pub(super) fn count_refused(&self, table: &str) {
        if let Some(saved) = self.contents.lock().0.tables.get_mut(table) {
            saved.refused += 1;
        }
    }

    /// Another target would get the suspended constraints, and the first one would never get them.
    pub(super) fn check_target(&self, hosts: &BTreeSet<String>) -> Result<(), Error> {
        let contents = &self.contents.lock().0;
        if contents.constraints.is_empty() || !contents.target.is_disjoint(hosts) {
            return Ok(());
        }
        Err(format!("{} has the suspended constraints of another target; finish that copy, or name another file with --state", self.path()).into())
    }

    pub(super) fn tables_with_constraints(&self) -> Vec<String> {
        self.contents.lock().0.constraints.keys().cloned().collect()
    }

    pub(super) fn constraints(&self, table: &str) -> BTreeMap<String, String> {
        self.contents
            .lock()
            .0
            .constraints
            .get(table)
            .cloned()
            .unwrap_or_default()
    }

    pub(super) fn set_constraints(
        &self,
        table: &str,
        statements: BTreeMap<String, String>,
        hosts: &BTreeSet<String>,
    ) -> Result<(), Error> {
        if self.constraints(table) == statements {
            return Ok(());
        }
        let mut contents = self.contents.lock();
        contents.0.constraints.insert(table.to_owned(), statements);
        contents.0.constraints.retain(|_, own| !own.is_empty());
        contents.0.target.clone_from(hosts);
        drop(contents);
        self.save()
    }

    pub(super) fn rebuilds(&self) -> BTreeSet<(String, String)> {
        self.contents.lock().0.rebuilds.clone()
    }

    pub(super) fn add_rebuild(&self, keyspace: &str, name: &str) -> Result<(), Error> {
        let object = (keyspace.to_owned(), name.to_owned());
        self.contents.lock().0.rebuilds.insert(object);
        self.save()
    }

    pub(super) fn forget_rebuilds(&self, keyspaces: &[String]) -> Result<(), Error> {
        let is_left = |(keyspace, _): &(String, String)| !keyspaces.contains(keyspace);
        self.contents.lock().0.rebuilds.retain(is_left);
        self.save()
    }

    pub(super) fn forget(&self, table: &str) -> Result<(), Error> {
        self.contents.lock().0.tables.remove(table);
        self.save()
    }

    pub(super) fn save(&self) -> Result<(), Error> {
        let Some(file) = &self.file else {
            return Ok(());
        };
        let contents = self.contents.lock();
        let (all, _) = &*contents;
        if all.tables.is_empty() && all.constraints.is_empty() && all.rebuilds.is_empty() {
            file.remove()
        } else {
            file.write(all)
        }
    }
}

#[cfg(test)]
mod tests {
    #![expect(
        clippy::disallowed_methods,
        reason = "the user's files are no part of a node"
    )]

    use std::fs;

    use super::*;

    #[test]
    fn progress_belongs_to_one_copy_of_one_table() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state");
        let ids = |target: &str| ["a".to_owned(), target.to_owned()];
        let state = State::open(&path, Duration::ZERO).unwrap();
        state.begin("t", ids("b"), vec![(0, 9)], 0).unwrap();
        state
            .advance("t", 0, 4, Duration::ZERO)
            .and_then(|()| state.save())
            .unwrap();
        assert!(
            State::open(&path, Duration::ZERO)
                .err()
                .unwrap()
                .0
                .starts_with("another copy")
        );
        drop(state);

        let state = State::open(&path, Duration::ZERO).unwrap();
        assert_eq!(
            state
                .begin("t", ids("b"), vec![(0, 9)], 0)
                .unwrap()
                .0
                .ranges,
            [(4, 9)]
        );
        assert_eq!(
            state
                .begin("t", ids("c"), vec![(0, 9)], 0)
                .unwrap()
                .0
                .ranges,
            [(0, 9)]
        );
        state.forget("t").unwrap();
        drop(state);
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);

        fs::write(&path, "{}").unwrap();
        assert!(
            State::open(&path, Duration::ZERO)
                .err()
                .unwrap()
                .0
                .contains("is no state file")
        );
        assert!(path.exists());
    }
}
