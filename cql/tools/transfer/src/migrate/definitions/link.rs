//! What the follower remembers of a table, and which column of the target has the values of each column of the source.

use std::collections::BTreeMap;

use cql_client::quote_identifier;
use schema_plan::definition::Column;
use serde::{Deserialize, Serialize};

use super::options::{self, Hashes};
use super::snapshot::{Side, StoredTable, end_of};
use crate::error::Error;

/// A static or regular column from its `ADD` to its `DROP`. Key columns are known by their places.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct ColumnId {
    /// It counts only without a number, where no such column can be renamed.
    name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    number: Option<i32>,
    /// A column that is added again gets its number again, so this tells it from its predecessor.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    dropped_at: Option<i64>,
}

impl ColumnId {
    fn of(table: &StoredTable, name: &str) -> Self {
        Self {
            name: name.to_owned(),
            number: table.column_numbers.get(name).copied(),
            dropped_at: table.dropped.get(name).copied(),
        }
    }

    fn find<'a>(&self, side: Side<'a>) -> Option<&'a Column> {
        side.table.values().find(|column| {
            let number = side.stored.column_numbers.get(&column.name);
            let is_same = match self.number.zip(number) {
                Some((own, other)) => own == *other,
                None => self.name == column.name,
            };
            is_same && self.dropped_at.as_ref() == side.stored.dropped.get(&column.name)
        })
    }

    /// The microsecond up to which the table has dropped its values.
    fn void_until(&self, table: &StoredTable) -> Option<i64> {
        let number = self
            .number
            .as_ref()
            .or(table.column_numbers.get(&self.name));
        let exact = number.and_then(|number| table.void_until.get(number));
        let rounded = || table.dropped.get(&self.name).copied().map(end_of);
        exact.copied().or_else(rounded)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Pair {
    source: ColumnId,
    target: ColumnId,
}

/// A table of the source as it was when the target last had its definition. The default knows nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Link {
    columns: Vec<Pair>,
    /// The source's count of the renames of the table and its columns.
    renames: Option<u32>,
    /// Instead of `columns`, release 0.5 has noted up to which microsecond the target has dropped what the source has.
    #[serde(skip_serializing_if = "Option::is_none")]
    dropped_until: Option<i64>,
    /// Whether the source's table was eventually consistent. If it is not now, the target's is converted too.
    pub(super) was_eventual: bool,
    pub(super) options: Option<Hashes>,
    /// The target's names of the columns that the source has masked.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) masked: Vec<String>,
    /// The indexes that came from the source, each with its number there.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) indexes: BTreeMap<String, Option<i32>>,
    /// The views that came from the source, each with its options.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) views: BTreeMap<String, Hashes>,
}

/// The columns of the target that belong to the source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Columns {
    /// The target's name of each column of the source that it has.
    pub(super) kept: BTreeMap<String, String>,
    /// Those to drop, each with the time up to which its values are void.
    pub(super) obsolete: BTreeMap<String, Option<i64>>,
    /// Whether the target has lost copied values, or may have them in other columns.
    pub(super) is_damaged: bool,
}

impl Columns {
    pub(super) fn has_target(&self, name: &str) -> bool {
        self.obsolete.contains_key(name) || self.kept.values().any(|kept| kept == name)
    }
}

pub(super) fn misfit(column: &str) -> Error {
    let name = quote_identifier(column);
    format!("the target's table differs in the column {name}; alter or drop it").into()
}

impl Link {
    /// From the state file of release 0.5.
    pub(crate) fn of_release(dropped_until: i64, renames: u32) -> Self {
        Self {
            renames: Some(renames),
            dropped_until: Some(dropped_until),
            ..Self::default()
        }
    }

    /// Notes which of the target's present columns a link of release 0.5 must drop, so that their successors stay.
    pub(super) fn pin_drops(&mut self, ours: &StoredTable, theirs: Side<'_>) {
        let Some(until) = &mut self.dropped_until else {
            return;
        };
        for Column { name, .. } in theirs.table.values() {
            if ours
                .dropped
                .get(name)
                .is_some_and(|at| end_of(*at) > *until)
            {
                self.columns.push(Pair {
                    source: ColumnId {
                        name: name.clone(),
                        number: None,
                        dropped_at: Some(i64::MIN),
                    },
                    target: ColumnId::of(theirs.stored, name),
                });
            }
        }
        *until = i64::MAX;
    }

    /// Matches columns by their IDs, and those that it does not know by their names.
    pub(super) fn match_columns(&self, ours: Side<'_>, theirs: Side<'_>) -> Result<Columns, Error> {
        let mut columns = Columns {
            kept: self.match_keys(ours, theirs)?,
            is_damaged: self.has_missed_renames(ours),
            ..Columns::default()
        };
        let mut lost = BTreeMap::new();
        for Pair { source, target } in &self.columns {
            match (source.find(ours), target.find(theirs)) {
                (Some(our), Some(their)) => {
                    columns.kept.insert(our.name.clone(), their.name.clone());
                }
                (None, Some(their)) => {
                    let void_until = source.void_until(ours.stored);
                    columns.obsolete.insert(their.name.clone(), void_until);
                }
                (Some(our), None) => _ = lost.insert(&our.name, target.dropped_at),
                (None, None) => {}
            }
        }
        columns.is_damaged |= !lost.is_empty();
        for our in ours.table.values() {
            let (name, namesake) = (&our.name, theirs.table.column(&our.name));
            let is_free = !columns.kept.contains_key(name) && !columns.has_target(name);
            let Some(their) = namesake.filter(|_| is_free) else {
                continue;
            };
            if !our.is_stored_like(their) {
                return Err(misfit(name));
            }
            let [our_drop, their_drop] = [ours, theirs].map(|side| side.stored.dropped.get(name));
            let hides_values = !theirs.is_strong() && their_drop > our_drop.max(Some(&0));
            if let Some(former) = lost.get(name).filter(|_| hides_values) {
                // An earlier drop makes room for the values that are copied again. Its time must not restore the former ID.
                let time = if *former == Some(0) { -1_000 } else { 0 };
                columns.obsolete.insert(name.clone(), Some(time));
            } else {
                columns.kept.insert(name.clone(), name.clone());
            }
        }
        Ok(columns)
    }

    fn match_keys(
        &self,
        ours: Side<'_>,
        theirs: Side<'_>,
    ) -> Result<BTreeMap<String, String>, Error> {
        let (mut names, mut their_key) = (BTreeMap::new(), theirs.table.key());
        for our in ours.table.key() {
            // Without a link, it may be another table.
            let their = their_key.next().filter(|their| {
                our.is_stored_like(their) && (self.renames.is_some() || our.name == their.name)
            });
            let their = their.ok_or_else(|| misfit(&our.name))?;
            names.insert(our.name.clone(), their.name.clone());
        }
        their_key
            .next()
            .map_or(Ok(names), |extra| Err(misfit(&extra.name)))
    }

    fn has_missed_renames(&self, ours: Side<'_>) -> bool {
        let numbers = &ours.stored.column_numbers;
        let has_numbers = self.dropped_until.is_none()
            && self.columns.iter().all(|pair| pair.source.number.is_some())
            && (ours.table.values()).all(|column| numbers.contains_key(&column.name));
        !has_numbers
            && self
                .renames
                .is_some_and(|count| count != ours.stored.renames)
    }

    /// Whether the source has had a mask on the column that now has this name there.
    pub(super) fn had_mask(&self, ours: Side<'_>, name: &str) -> bool {
        let is_meant = |pair: &&Pair| pair.source.find(ours).is_some_and(|our| our.name == name);
        let former = self.columns.iter().find(is_meant);
        let former = former.map_or(name, |pair| &pair.target.name);
        self.masked.iter().any(|masked| masked == former)
    }

    /// This link with the present IDs of the columns. One that is still to be dropped stays known.
    pub(super) fn with_columns(&self, ours: Side<'_>, theirs: Side<'_>) -> Self {
        let kept = ours.table.values().map(|column| Pair {
            source: ColumnId::of(ours.stored, &column.name),
            target: ColumnId::of(theirs.stored, &column.name),
        });
        let obsolete = self
            .columns
            .iter()
            .filter(|pair| pair.source.find(ours).is_none() && pair.target.find(theirs).is_some());
        Self {
            columns: kept.chain(obsolete.cloned()).collect(),
            renames: Some(ours.stored.renames),
            dropped_until: None,
            ..self.clone()
        }
    }

    /// The link once the target has been aligned. What it has refused to drop or to convert is tried again next time.
    pub(super) fn renewed(&self, ours: Side<'_>, theirs: Side<'_>) -> Self {
        let (table, mut link) = (ours.table, self.with_columns(ours, theirs));
        link.was_eventual = !ours.is_strong() || self.was_eventual && !theirs.is_strong();
        link.options = Some(options::hashes((&table.comment, &table.options)));
        let columns = table.key().chain(table.values());
        let masked = columns.filter(|column| column.mask.is_some());
        link.masked = masked.map(|column| column.name.clone()).collect();
        let their_indexes = &theirs.table.indexes;
        link.indexes
            .retain(|name, _| their_indexes.iter().any(|index| index.name == *name));
        for index in &table.indexes {
            let number = ours.stored.index_numbers.get(&index.name).copied();
            link.indexes.insert(index.name.clone(), number);
        }
        link.views
            .retain(|name, _| theirs.schema.view(&table.keyspace, name).is_some());
        for view in &ours.schema.views {
            if view.base == table.name && view.keyspace == table.keyspace {
                let hashes = options::hashes((&view.doc, &view.options));
                link.views.insert(view.name.clone(), hashes);
            }
        }
        link
    }
}
