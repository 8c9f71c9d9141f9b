//! The condition by which a read finds its rows in an index.

use cql_schema::{ColumnId, ColumnKind, Index, IndexTarget, Lookup, Table, choose_index};
use cql_types::PartitionKey;

use super::command::{Order, Partitions, ReadCommand};
use super::filter::{Comparison, Operator, Predicate};
use crate::global_index::{index_partition, unique_partition};
use crate::terms::TermTest;

/// The comparison that a read starts from, and the index that serves it.
#[derive(Debug, Clone, Copy)]
pub struct IndexedCondition<'a> {
    /// Its position in the filter.
    pub position: u16,
    /// The comparison.
    pub comparison: &'a Comparison,
    /// The index.
    pub index: &'a Index,
    command: &'a ReadCommand,
}

/// The partition of a unique index that has the entry of the only row of a read. There is none unless the read has one value
/// for each of its columns.
pub(super) fn unique_term(
    table: &Table,
    index: &Index,
    command: &ReadCommand,
) -> Option<PartitionKey> {
    let typed = |id| {
        table
            .column_by_id(id)
            .zip(only_value(table, index, command, id))
    };
    let values = index.columns().map(typed).collect::<Option<Vec<_>>>()?;
    unique_partition(values, index.ignores_case()).ok()
}

/// The one value that a read allows in a column of a unique index, apart from the case that this ignores.
fn only_value<'c>(
    table: &Table,
    index: &Index,
    command: &'c ReadCommand,
    column: ColumnId,
) -> Option<&'c [u8]> {
    if let (ColumnId::PartitionKey(at), Partitions::Keys(keys)) = (column, &command.partitions)
        && let [key] = &keys[..]
    {
        return key
            .components(table.partition_key().len())
            .ok()?
            .nth(at.into());
    }
    let comparisons = command.filter.comparisons().iter();
    comparisons
        .filter(|one| one.column == column)
        .find_map(|one| {
            if let Predicate::Compare(Operator::Eq, value) = &one.predicate {
                Some(&value[..])
            } else if let Predicate::In(values) = &one.predicate
                && values.len() == 1
            {
                values.first().map(|value| &value[..])
            } else if let Predicate::Terms(terms) = &one.predicate
                && terms.test == TermTest::Equal
                && index.is_fixed_by(Lookup::Terms(terms.target, terms.analysis))
            {
                terms.operands.first().map(|value| &value[..])
            } else {
                None
            }
        })
}

fn lookup(predicate: &Predicate) -> Option<Lookup> {
    Some(match predicate {
        Predicate::Compare(Operator::Eq, _) => Lookup::Equal(IndexTarget::Whole),
        Predicate::In(values) if values.len() == 1 => Lookup::Equal(IndexTarget::Whole),
        Predicate::In(_) => Lookup::AnyOf,
        Predicate::Compare(Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq, _) => {
            Lookup::Range
        }
        Predicate::Contains(_) => Lookup::Equal(IndexTarget::Values),
        Predicate::ContainsKey(_) => Lookup::Equal(IndexTarget::Keys),
        Predicate::Entry { .. } => Lookup::Equal(IndexTarget::Entries),
        Predicate::Terms(terms) => Lookup::Terms(terms.target, terms.analysis),
        Predicate::Like(pattern) if is_prefix_pattern(pattern) => Lookup::Prefix,
        Predicate::Compare(Operator::NotEq, _)
        | Predicate::Like(_)
        | Predicate::IsNull
        | Predicate::IsNotNull
        | Predicate::Not(_)
        | Predicate::Part(..) => return None,
    })
}

/// Whether a pattern of `LIKE` is some text followed by `%`.
#[must_use]
pub fn is_prefix_pattern(pattern: &[u8]) -> bool {
    matches!(pattern, [text @ .., b'%'] if !text.is_empty() && !text.iter().any(|byte| b"%_\\".contains(byte)))
}

impl<'a> IndexedCondition<'a> {
    /// The condition of a read, among those that the `usable` indexes serve; `None` if it looks its rows up by their keys.
    #[must_use]
    pub fn of(
        table: &'a Table,
        command: &'a ReadCommand,
        usable: impl Fn(&Index) -> bool + Clone,
    ) -> Option<Self> {
        let has_rows = || {
            command.rows.is_some()
                || command
                    .slices
                    .as_slice()
                    .iter()
                    .all(|slice| slice.single_row().is_some())
        };
        let (is_by_key, is_in_token_order) = match &command.partitions {
            Partitions::Range { .. } => (false, true),
            Partitions::Keys(_) if has_rows() => return None,
            Partitions::Keys(keys) => (true, keys.len() == 1),
        };
        // The entries of a global index come in the order of the table.
        let takes_global = is_in_token_order && command.order == Order::Forward;
        let is_static = |column| {
            table
                .column_by_id(column)
                .is_some_and(|column| column.kind == ColumnKind::Static)
        };
        let indexes = table.indexes().iter().filter(move |index| {
            usable(index)
                && !command.filter.excluded_indexes().contains(&index.number)
                && (index.is_attached() || takes_global)
                && !(is_by_key && is_static(index.column))
        });
        let comparisons = command.filter.comparisons();
        let composite = indexes.clone().find(|index| {
            index.serves_together(|column| only_value(table, index, command, column).is_some())
        });
        let mut lookups = comparisons
            .iter()
            .map(|one| (one.column, lookup(&one.predicate)));
        let (at, index) = match composite {
            Some(index) => (
                lookups.position(|(column, _)| index.unique.contains(&column))?,
                index,
            ),
            None => choose_index(indexes, lookups)?,
        };
        Some(Self {
            position: u16::try_from(at).ok()?,
            comparison: comparisons.get(at)?,
            index,
            command,
        })
    }

    /// Whether it selects partitions rather than rows.
    #[must_use]
    pub fn selects_partitions(&self, table: &Table) -> bool {
        let column = table.column_by_id(self.comparison.column);
        column.is_some_and(|column| {
            matches!(column.kind, ColumnKind::PartitionKey | ColumnKind::Static)
        })
    }

    /// Whether replicas with equal digests have answered what they know together; see [`ReadCommand::digests_suffice`].
    ///
    /// Not if one replica may have the static cell and another the row, or if a condition can be false on each replica and true
    /// of their merged collections.
    #[must_use]
    pub fn digests_suffice(&self, table: &Table, command: &ReadCommand) -> bool {
        let is_decided_by_one_cell = |one: &Comparison| {
            let is_multi_cell = table
                .column_by_id(one.column)
                .is_some_and(|column| column.ty.is_multi_cell());
            !is_multi_cell || lookup(&one.predicate).is_some()
        };
        let selects_by_static =
            self.selects_partitions(table)
                && command.filter.comparisons().iter().any(|one| {
                    matches!(one.column, ColumnId::Cell(_)) || one.selects_static_only()
                });
        !selects_by_static
            && command
                .filter
                .comparisons()
                .iter()
                .all(is_decided_by_one_cell)
    }

    /// The partitions of a global index that hold the entries of the rows that satisfy it.
    #[must_use]
    pub fn index_partitions(&self, table: &Table) -> Vec<PartitionKey> {
        if self.index.unique.len() > 1 || self.index.ignores_case() {
            return Vec::from_iter(unique_term(table, self.index, self.command));
        }
        let values: Vec<Vec<&[u8]>> = match &self.comparison.predicate {
            Predicate::Compare(_, value)
            | Predicate::Contains(value)
            | Predicate::ContainsKey(value) => vec![vec![value]],
            Predicate::In(values) => values.iter().map(|value| vec![&value[..]]).collect(),
            Predicate::Entry { key, value } => vec![vec![key, value]],
            other @ (Predicate::IsNull
            | Predicate::IsNotNull
            | Predicate::Like(_)
            | Predicate::Not(_)
            | Predicate::Part(..)
            | Predicate::Terms(_)) => {
                unreachable!("a global index does not serve {other:?}")
            }
        };
        let Some(column) = table.column_by_id(self.index.column) else {
            unreachable!("the column of index {} was dropped", self.index.name)
        };
        // No row has a value that is not of its type.
        let mut keys = Vec::from_iter(values.iter().filter_map(|values| {
            if self.index.is_unique() {
                unique_partition(values.iter().map(|value| (column, *value)), false).ok()
            } else {
                index_partition(&column.ty, self.index.target, values).ok()
            }
        }));
        keys.sort_unstable();
        keys.dedup();
        keys
    }
}
