//! Chooses the backup of a restore that names none: the newest that has what is asked for.
//!
//! **A newer backup is passed over, and an older one with more tables is left unused, only with a warning.**

use std::collections::BTreeSet;

use node_backup_format::{BackupId, Backups};
use node_repository::Error;
use node_snapshot::{Catalog, LiveTables, SavedTable};

use crate::cluster::Cluster;
use crate::repository::Repository;
use crate::selection::Selection;

/// A search reads the manifests of at most so many backups.
const READ_MAX: usize = 32;

/// A warning names at most so many tables.
const NAMED_MAX: usize = 5;

/// What a restore reads.
pub(crate) enum Chosen {
    /// A backup of format 2.
    Scheduled(BackupId),
    /// A backup of format 1. It has no ID if the location has no backup at all.
    OfCommand(Option<String>),
}

/// The ID of a backup as text, and its ID of format 2 if it is scheduled. These ascend with time.
type Listed = (String, Option<BackupId>);

fn to_chosen((id, scheduled): &Listed) -> Chosen {
    scheduled.map_or_else(|| Chosen::OfCommand(Some(id.clone())), Chosen::Scheduled)
}

/// What a backup has of the tables that are asked for.
struct Contents {
    /// The tables that it was taken of, unless release 0.5 or an earlier one has taken it.
    selection: Option<Selection>,
    /// Whether it has each name of `--only`. If they lack rows, it is the nodes that go back, and report a partial restore.
    has_names: bool,
    /// The tables that it has with all their tokens.
    tables: Vec<SavedTable>,
}

impl Contents {
    fn of(
        mut catalog: Catalog,
        selection: Option<Selection>,
        (asked, live): (&Selection, &LiveTables),
        is_whole: impl Fn(&SavedTable) -> bool,
    ) -> Self {
        live.follow(&mut catalog);
        let has_names = catalog.select(&asked.only).is_ok();
        let mut tables = catalog.tables;
        tables.retain(|table| asked.includes(table));
        tables.retain(is_whole);
        Self {
            selection,
            has_names,
            tables,
        }
    }

    async fn read(
        repository: &Repository,
        (id, scheduled): &Listed,
        asked: (&Selection, &LiveTables),
    ) -> Result<Self, Error> {
        let Some(id) = *scheduled else {
            let backup = repository.backup(Some(id.as_str())).await?;
            return Ok(Self::of(backup.catalog, backup.selection, asked, |_| true));
        };
        let backups = Backups::new(repository.objects.clone());
        let (root, schema) = (backups.root(id).await?, backups.schema(id).await?);
        let (all, is_whole) = (Selection::default(), |table: &SavedTable| {
            root.has_whole(table.id)
        });
        Ok(Self::of(schema.catalog, Some(all), asked, is_whole))
    }

    fn is_known_to_cover(&self, asked: &Selection) -> bool {
        self.selection.as_ref().is_some_and(|own| own.covers(asked))
    }

    /// The names of the tables in `other` that it lacks.
    fn lacked_of(&self, other: &Self) -> Vec<String> {
        let own = BTreeSet::from_iter(self.tables.iter().map(SavedTable::full_name));
        // A table that its selection includes did not exist when it was taken.
        let is_selected = |table: &SavedTable| {
            self.selection
                .as_ref()
                .is_some_and(|own| own.includes(table))
        };
        let others = other.tables.iter().filter(|table| !is_selected(table));
        let names = others.map(SavedTable::full_name);
        names.filter(|name| !own.contains(name)).collect()
    }

    /// Whether it can take the place of a newer backup that has only some of the tables.
    fn can_replace(&self, newer: &Self, asked: &Selection) -> bool {
        let may_cover = self.selection.is_none() && self.lacked_of(newer).is_empty();
        self.has_names && (may_cover || self.is_known_to_cover(asked))
    }
}

fn first_few(names: &[String]) -> String {
    let (named, others) = names.split_at(names.len().min(NAMED_MAX));
    match others.len() {
        0 => named.join(", "),
        count => format!("{}, and {count} more", named.join(", ")),
    }
}

/// The search of one restore.
struct Search<'s> {
    cluster: &'s Cluster<'s>,
    repository: &'s Repository,
    asked: &'s Selection,
    live: LiveTables,
    /// Whether a backup that has only some of the tables may be passed over.
    may_go_back: bool,
}

impl Search<'_> {
    /// Returns a position in `all`, which has the newest backup first.
    async fn newest_with_names(&self, all: &[Listed]) -> Option<(usize, Option<Contents>)> {
        for (at, listed) in all.iter().enumerate().take(READ_MAX) {
            match Contents::read(self.repository, listed, (self.asked, &self.live)).await {
                Ok(contents) if contents.has_names => return Some((at, Some(contents))),
                Ok(_) => {}
                // It may be the right one, so the restore reports the error.
                Err(_) => return Some((at, None)),
            }
        }
        None
    }

    /// One of the `older` backups, if it has tables that the backup `id` was not taken of.
    async fn older_with_more<'l>(
        &self,
        (id, newer): (&str, &Contents),
        older: &'l [Listed],
    ) -> Option<&'l Listed> {
        let may_go_back = self.may_go_back && newer.selection.is_some();
        let mut warning = None::<String>;
        for (at, listed) in older.iter().enumerate() {
            let other = &listed.0;
            if at == READ_MAX {
                if newer.selection.is_some() {
                    self.cluster.warn(&format!(
                        "backup {id} was taken with --only or --except, and backup {other} and those before it were not compared with it; see `messina backup list`"
                    ));
                }
                break;
            }
            let contents = match Contents::read(self.repository, listed, (self.asked, &self.live))
                .await
            {
                Ok(contents) => contents,
                Err(error) => {
                    self.cluster.warn(&format!(
                        "the older backup {other} may have tables that backup {id} lacks, but cannot be read: {error}"
                    ));
                    break;
                }
            };
            let lacked = newer.lacked_of(&contents);
            if !lacked.is_empty() {
                let tables = first_few(&lacked);
                if may_go_back && contents.can_replace(newer, self.asked) {
                    self.cluster.warn(&format!(
                        "the newer backup {id} was taken without {tables}, so backup {other} is restored; `restore --from LOCATION --at {id}` takes the newer one"
                    ));
                    return Some(listed);
                }
                warning.get_or_insert(format!(
                    "backup {id} lacks {tables}, which the older backup {other} has; `restore --from LOCATION --at {other}` takes that one"
                ));
            }
            if contents.is_known_to_cover(self.asked) || (warning.is_some() && !may_go_back) {
                break;
            }
        }
        if let Some(warning) = warning {
            self.cluster.warn(&warning);
        }
        None
    }
}

/// The backup `id`, or else the newest that has what is `asked` for. With `--as`, the restore `is_renamed`: it is of one keyspace
/// or table, so a backup of just that will do.
pub(crate) async fn choose_backup(
    cluster: &Cluster<'_>,
    repository: &Repository,
    id: Option<&str>,
    (asked, is_renamed): (&Selection, bool),
) -> Result<Chosen, String> {
    let scheduled = Backups::new(repository.objects.clone()).ids().await?;
    if let Some(id) = id {
        let found = BackupId::parse(id).filter(|id| scheduled.contains(id));
        return Ok(to_chosen(&(id.to_owned(), found)));
    }
    let mut all = BTreeSet::<Listed>::new();
    all.extend(scheduled.into_iter().map(|id| (id.to_string(), Some(id))));
    all.extend(repository.ids().await?.into_iter().map(|id| (id, None)));
    let all = Vec::from_iter(all.into_iter().rev());
    let Some(newest) = all.first() else {
        return Ok(Chosen::OfCommand(None));
    };
    if all.len() == 1 || (newest.1.is_some() && asked.only.0.is_empty()) {
        return Ok(to_chosen(newest));
    }
    let search = Search {
        cluster,
        repository,
        asked,
        live: cluster.live_tables(&asked.only).await?,
        may_go_back: !is_renamed || !asked.only.0.is_empty(),
    };
    // If no backup has the names, the restore says which one the newest lacks.
    let (at, contents) = search.newest_with_names(&all).await.unwrap_or((0, None));
    let Some((found, older)) = all.split_at(at).1.split_first() else {
        unreachable!("the position is one of the list")
    };
    if at > 0 {
        cluster.warn(&format!(
            "the newest backup, {}, lacks some of {}, so an older one is restored",
            newest.0,
            asked.only.0.join(", ")
        ));
    }
    let replacement = match contents.filter(|own| !own.is_known_to_cover(asked)) {
        Some(own) => {
            search
                .older_with_more((found.0.as_str(), &own), older)
                .await
        }
        None => None,
    };
    Ok(to_chosen(replacement.unwrap_or(found)))
}
