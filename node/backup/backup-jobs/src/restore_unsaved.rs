//! The tables whose rows came from a restore and are in no backup yet, or that a standby's follower is still copying. They must not hold the other tables back.

use std::collections::BTreeMap;

use node_archive::{Index, LATEST, import_end};
use node_backup_format::Backups;
use node_backup_format::restore::{Failure, time_text};
use node_snapshot::{Id, SavedTable, decode_archived_schema};

use crate::restore_bases::{BaseBackups, scope_of};
use crate::restore_error::failure;

/// The search for the times before the restores reads at most so many schemas.
const SCHEMAS_MAX: usize = 1_000;

#[derive(Default)]
pub(crate) struct Unsaved(Vec<UnsavedTable>);

struct UnsavedTable {
    /// `KEYSPACE.TABLE`.
    name: String,
    /// The last time at which it existed and no restore or copy was filling it.
    last_time: Option<i64>,
    is_being_copied: bool,
}

impl Unsaved {
    /// Finds them among some tables of the last schema of a timeline.
    pub(crate) async fn find(
        backups: &Backups,
        all: &BaseBackups,
        (timeline, index): (Id, &Index),
        mut tables: Vec<&SavedTable>,
    ) -> Result<Self, Failure> {
        let newest = all.newest_base(timeline, LATEST);
        let Some(base) = newest.and_then(|position| all.bases.get(position)) else {
            return Ok(Self::default());
        };
        tables.retain(|&table| {
            table.why_partial().is_some() || import_end(index, base, &scope_of(&[table])) < i64::MAX
        });
        let mut found = Vec::from_iter(tables.iter().map(|table| UnsavedTable {
            name: table.full_name(),
            last_time: None,
            is_being_copied: table.is_being_copied,
        }));
        // A span knows nothing of markers, so it may end within a restore.
        let ends = all.last_times(index, timeline, &tables).into_iter();
        let mut ends = Vec::from_iter(ends.map(|last| last.found.map(|(end, _)| end)));
        let own = all.bases.iter().filter(|one| one.timeline == timeline);
        let first = own.map(|one| one.end).min().unwrap_or(base.end);
        for _ in 0..SCHEMAS_MAX {
            let next = ends.iter().flatten().copied().max();
            let Some(time) = next.filter(|time| *time >= first) else {
                break;
            };
            let Some(start) = index.schema_start_at(time) else {
                break;
            };
            let catalog = match index.schema_at(&backups.repository, time).await {
                Ok(bytes) => decode_archived_schema(&bytes).ok().map(|schema| schema.0),
                Err(error) if error.fault.is_of_object() => None,
                Err(error) => return Err(failure(error)),
            };
            for ((table, end), one) in tables.iter().zip(&mut ends).zip(&mut found) {
                let Some(last) = end.filter(|last| *last >= start.max(first)) else {
                    continue;
                };
                let then = catalog.as_ref();
                let then = then.and_then(|then| {
                    let itself = then.tables.iter().find(|one| one.id == table.id);
                    itself.or_else(|| then.table(&table.keyspace, &table.name))
                });
                if then.is_some_and(|then| then.why_partial().is_none()) {
                    (one.last_time, *end) = (Some(last), None);
                } else {
                    *end = Some(start.saturating_sub(1));
                }
            }
        }
        Ok(Self(found))
    }

    pub(crate) fn names(&self) -> Vec<String> {
        self.0.iter().map(|one| one.name.clone()).collect()
    }

    /// The last time before the restores and copies of all that have one.
    pub(crate) fn time_before(&self) -> Option<i64> {
        self.0.iter().filter_map(|one| one.last_time).min()
    }

    /// Names them, each with the command for its last restorable state.
    pub(crate) fn describe(&self, location: &str) -> String {
        let mut by_time = BTreeMap::<(Option<i64>, bool), Vec<&str>>::new();
        for one in &self.0 {
            let key = (one.last_time, one.is_being_copied);
            by_time.entry(key).or_default().push(&one.name);
        }
        let lines = by_time.into_iter().map(|((time, is_copy), names)| {
            let (names, cause) = (names.join(","), if is_copy { "copy" } else { "restore" });
            let state = time.map_or_else(
                || "no earlier state is known".to_owned(),
                |time| {
                    let at = time_text(time);
                    format!("for the state before that {cause}, run `messina restore {names} --from {location} --at {at}`")
                },
            );
            format!("\n  {names}: {state}")
        });
        let why = match self.0.iter().filter(|one| one.is_being_copied).count() {
            0 => "a restore has loaded rows into these tables, and no backup has them yet",
            all if all == self.0.len() => "these tables were being copied from their source",
            _ => {
                "these tables were being copied from their source, or have restored rows that no backup has yet"
            }
        };
        format!("{why}:{}", String::from_iter(lines))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_table_gets_the_command_for_its_own_last_state() {
        let tables = [("k.a", Some(2_000_000)), ("k.b", None), ("k.c", Some(0))];
        let unsaved = Unsaved(Vec::from(tables.map(|(name, last_time)| UnsavedTable {
            name: name.to_owned(),
            last_time,
            is_being_copied: name == "k.c",
        })));
        assert_eq!(unsaved.time_before(), Some(0));
        let text = unsaved.describe("/b");
        let command = "`messina restore k.a --from /b --at 1970-01-01T00:00:02Z`";
        assert!(text.contains(command), "{text}");
        assert!(text.contains("k.b: no earlier state"), "{text}");
        assert!(
            text.contains("k.c: for the state before that copy"),
            "{text}"
        );
    }
}
