//! Secondary indexes.

mod analysis;
mod class;
mod vector;

use std::sync::Arc;

pub use analysis::{Analysis, Case, Language, Tokenizer};
pub(crate) use class::LEGACY_CLASS;
pub use class::{IndexClass, SasiMode};
use cql_types::{CqlType, TableId, quoted};
pub use vector::VectorIndex;

use crate::column::{Column, ColumnId};
use crate::error::SchemaError;
use crate::options::OptionMap;

pub(crate) const TARGET: &str = "target";
pub(crate) const CLASS_NAME: &str = "class_name";
pub(crate) const UNIQUE: &str = "unique";

/// A secondary index. Only a unique one may have several columns.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Index {
    /// Unique in its keyspace.
    pub name: Arc<str>,
    /// Identifies it in storage; its table never uses the number again.
    pub number: u32,
    /// The indexed column; of a unique index, the first.
    pub column: ColumnId,
    /// The columns whose values no two rows may share; none unless the index is unique.
    pub unique: Vec<ColumnId>,
    /// The indexed part of the column.
    pub target: IndexTarget,
    /// Its class.
    pub class: IndexClass,
    /// How text becomes terms.
    pub analysis: Analysis,
    /// As in `system_schema.indexes`: `target`, `class_name` and the options as written.
    pub options: OptionMap,
    /// The table that holds a global index; `None` for one that is attached to the replicas of its base table.
    pub table: Option<TableId>,
}

/// The part of a column that an index covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IndexTarget {
    /// The whole value, also of a frozen collection.
    Whole,
    /// The keys of a map.
    Keys,
    /// The elements of a list or set, or the values of a map.
    Values,
    /// The keys of a map together with their values.
    Entries,
}

impl IndexTarget {
    /// The type of the indexed values of a column; `None` for entries, which have two.
    #[must_use]
    pub fn term_type(self, column: &CqlType) -> Option<&CqlType> {
        match (self, column) {
            (Self::Whole, _) => Some(column),
            (Self::Keys, CqlType::Map { key: ty, .. })
            | (
                Self::Values,
                CqlType::Map { value: ty, .. }
                | CqlType::List { element: ty, .. }
                | CqlType::Set { element: ty, .. },
            ) => Some(ty),
            (Self::Keys | Self::Values | Self::Entries, _) => None,
        }
    }

    /// The `target` option, which drivers parse.
    pub(crate) fn text(self, column: &Column) -> String {
        let name = quoted(&column.name);
        match self {
            Self::Whole if column.ty.is_collection() => format!("full({name})"),
            Self::Whole => name.into_owned(),
            Self::Keys => format!("keys({name})"),
            Self::Values => format!("values({name})"),
            Self::Entries => format!("entries({name})"),
        }
    }
}

/// The parts of an [`Index`] that are stored.
#[derive(Debug, Clone)]
pub struct IndexParts {
    /// See [`Index::name`].
    pub name: Arc<str>,
    /// See [`Index::number`].
    pub number: u32,
    /// Whether its definition names the partition key.
    pub is_local: bool,
    /// See [`Index::options`].
    pub options: OptionMap,
    /// See [`Index::table`].
    pub table: Option<TableId>,
}

impl Index {
    /// Interprets the options of an index on one of `columns`.
    ///
    /// # Errors
    /// The target, the class or an option is invalid.
    pub fn from_parts(
        parts: IndexParts,
        columns: &[Column],
        warnings: &mut Vec<String>,
    ) -> Result<Self, SchemaError> {
        use IndexTarget::{Entries, Keys, Values, Whole};
        let mut custom = parts.options.clone();
        let (text, class) = (
            custom.remove(TARGET).unwrap_or_default(),
            custom.remove(CLASS_NAME),
        );
        // SASI keeps unknown options, so the option counts only without a class.
        let is_unique = class.is_none() && custom.remove(UNIQUE).is_some();
        let unique = is_unique
            .then(|| listed_columns(&text, columns))
            .flatten()
            .unwrap_or_default();
        let mut targets = columns
            .iter()
            .flat_map(|column| [Whole, Keys, Values, Entries].map(|target| (column, target)));
        let found = if is_unique {
            unique.first().map(|column| (*column, Whole))
        } else {
            targets.find(|(column, target)| target.text(column) == text)
        };
        let Some((column, target)) = found else {
            return Err(SchemaError::invalid(format!(
                "the target {text} of index {} is no column",
                parts.name
            )));
        };
        let (class, analysis) = match class {
            Some(class) => class::read(
                &class,
                &custom,
                column,
                target.term_type(&column.ty),
                warnings,
            )?,
            None if is_unique => (IndexClass::Plain, class::unique(&custom, &unique)?),
            None if parts.is_local => (IndexClass::Local, Analysis::default()),
            None => (IndexClass::Plain, Analysis::default()),
        };
        Ok(Self {
            name: parts.name,
            number: parts.number,
            column: column.id(),
            unique: unique.iter().map(|column| column.id()).collect(),
            target,
            class,
            analysis,
            options: parts.options,
            table: parts.table,
        })
    }

    /// Lets its `target` name its columns as they are called in `columns`.
    pub(crate) fn follow_columns(&mut self, columns: &[Column]) {
        let own = self.columns();
        let own = own.filter_map(|id| columns.iter().find(|column| column.id() == id));
        let texts = Vec::from_iter(own.map(|column| self.target.text(column)));
        self.options.insert(TARGET.to_owned(), texts.join(", "));
    }

    /// Whether it refuses two rows with the same values.
    #[must_use]
    pub const fn is_unique(&self) -> bool {
        !self.unique.is_empty()
    }

    /// Whether it is a unique index that ignores the case of the columns that [allow it](Column::can_ignore_case).
    #[must_use]
    pub const fn ignores_case(&self) -> bool {
        matches!(self.analysis.case, Case::Folded)
    }

    /// All its columns.
    pub fn columns(&self) -> impl Iterator<Item = ColumnId> {
        std::iter::once(self.column).chain(self.unique.iter().skip(1).copied())
    }

    /// The class as written, if it is a custom index.
    #[must_use]
    pub fn class_name(&self) -> Option<&str> {
        self.options.get(CLASS_NAME).map(String::as_str)
    }

    /// Its options, if it is a vector index.
    #[must_use]
    pub const fn vector(&self) -> Option<VectorIndex> {
        match self.class {
            IndexClass::Vector(vector) => Some(vector),
            IndexClass::Plain | IndexClass::Local | IndexClass::Sai | IndexClass::Sasi(_) => None,
        }
    }

    /// Whether its postings are stored beside the rows of each replica.
    #[must_use]
    pub const fn is_attached(&self) -> bool {
        self.table.is_none()
    }
}

/// The columns in the `target` of a unique index. It is not split at commas, which a quoted name may contain.
fn listed_columns<'c>(mut text: &str, columns: &'c [Column]) -> Option<Vec<&'c Column>> {
    let mut listed = Vec::new();
    while !text.is_empty() {
        let (column, rest) = columns.iter().find_map(|column| {
            match text.strip_prefix(&IndexTarget::Whole.text(column))? {
                "" => Some((column, "")),
                rest => Some((column, rest.strip_prefix(", ")?)),
            }
        })?;
        listed.push(column);
        text = rest;
    }
    Some(listed)
}
