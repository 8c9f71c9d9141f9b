//! The columns of a table, as the cluster describes them.

use cql_client::{describe_failure, quote_identifier, quote_table};
use cql_types::CqlType;
use scylla::client::session::Session;

use crate::declaration::Declaration;
use crate::error::{Error, excerpt};
use crate::request::{Retry, WriteOutcome, prepare};
use crate::value::cql_type;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Partition,
    Clustering,
    Static,
    Regular,
}

#[derive(Clone, Debug)]
pub(crate) struct Column {
    pub(crate) name: String,
    pub(crate) ty: CqlType,
    pub(crate) kind: Kind,
    pub(crate) is_descending: bool,
    /// A collection or user type that is not frozen.
    pub(crate) is_multi_cell: bool,
    /// Whether an import leaves it unset in place of a null; see [`Table::with_constraints`].
    pub(crate) skips_null: bool,
}

impl Column {
    pub(crate) fn is_key(&self) -> bool {
        self.kind <= Kind::Clustering
    }

    pub(crate) fn quoted(&self) -> String {
        quote_identifier(&self.name).to_string()
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Table {
    pub(crate) keyspace: String,
    pub(crate) name: String,
    /// In the order of cqlsh's files: the primary key, then the others by name.
    pub(crate) columns: Vec<Column>,
}

impl Table {
    pub(crate) async fn load(session: &Session, keyspace: &str, name: &str) -> Result<Self, Error> {
        let select = format!("SELECT * FROM {}", quote_table(keyspace, name));
        let specs = prepare(session, &select)
            .await?
            .get_current_result_set_col_specs();
        let query = "SELECT column_name, kind, clustering_order, type FROM system_schema.columns \
            WHERE keyspace_name = ? AND table_name = ?";
        let result = Retry::default()
            .run(|| session.query_unpaged(query, (keyspace, name)))
            .await;
        let result = result.map_err(|error| describe_failure(&error))?;
        let result = result.into_rows_result().map_err(|e| e.to_string())?;
        let rows = result.rows().map_err(|e| e.to_string())?;
        let rows: Result<Vec<(&str, &str, &str, &str)>, _> = rows.collect();
        let rows = rows.map_err(|e| e.to_string())?;
        let mut columns = Vec::new();
        for spec in specs.get().iter() {
            // Virtual tables are not listed.
            let row = rows.iter().find(|row| row.0 == spec.name());
            let (_, kind, order, declared) = row.copied().unwrap_or_default();
            let ty = cql_type(spec.typ());
            columns.push(Column {
                name: spec.name().to_owned(),
                kind: match kind {
                    "partition_key" => Kind::Partition,
                    "clustering" => Kind::Clustering,
                    "static" => Kind::Static,
                    _ => Kind::Regular,
                },
                is_descending: order.eq_ignore_ascii_case("desc"),
                // The protocol does not tell what is frozen.
                is_multi_cell: ty.is_multi_cell() && !declared.starts_with("frozen<"),
                ty,
                skips_null: false,
            });
        }
        if !rows.is_empty() {
            columns.sort_by_key(|column| (!column.is_key()).then(|| column.name.clone()));
        }
        Ok(Self {
            keyspace: keyspace.to_owned(),
            name: name.to_owned(),
            columns,
        })
    }

    /// Finds the columns that may lack a value but refuse a null, so that an export can be imported again.
    pub(crate) async fn with_constraints(mut self, session: &Session) -> Result<Self, Error> {
        let declared = self.declarations(session).await?;
        for column in self.columns.iter_mut().filter(|column| !column.is_key()) {
            column.skips_null = declared
                .iter()
                .any(|one| one.name == column.name && one.takes_only_unset());
        }
        Ok(self)
    }

    /// There are none if the server refuses `DESCRIBE`; it is then older than constraints.
    pub(crate) async fn declarations(&self, session: &Session) -> Result<Vec<Declaration>, Error> {
        let query = format!("DESCRIBE TABLE {}", self.quoted());
        let result = match Retry::default()
            .run(|| session.query_unpaged(query.as_str(), ()))
            .await
        {
            Ok(result) => result.into_rows_result().map_err(|e| e.to_string())?,
            Err(error) if WriteOutcome::of(&error) == WriteOutcome::Refused => {
                return Ok(Vec::new());
            }
            Err(error) => return Err(describe_failure(&error).into()),
        };
        let (.., text): (&str, &str, &str, Option<&str>) =
            result.first_row().map_err(|e| e.to_string())?;
        Ok(Declaration::all(text.unwrap_or_default()))
    }

    pub(crate) fn quoted(&self) -> String {
        quote_table(&self.keyspace, &self.name)
    }

    /// Whether it has a list that is not frozen.
    pub(crate) fn has_lists(&self) -> bool {
        self.columns.iter().any(is_list)
    }

    pub(crate) fn has_counters(&self) -> bool {
        self.columns
            .iter()
            .any(|column| column.ty == CqlType::Counter)
    }

    /// The columns of the partition key.
    pub(crate) fn partition_len(&self) -> usize {
        self.columns
            .partition_point(|column| column.kind == Kind::Partition)
    }

    /// The columns of the primary key.
    pub(crate) fn key_len(&self) -> usize {
        self.columns.partition_point(Column::is_key)
    }

    /// The columns of one kind, with their indexes.
    pub(crate) fn of_kind(&self, kind: Kind) -> impl Iterator<Item = (usize, &Column)> {
        self.columns
            .iter()
            .enumerate()
            .filter(move |(_, column)| column.kind == kind)
    }

    /// `token(a, b)`.
    pub(crate) fn token(&self) -> String {
        let key = self.columns.iter().filter(|c| c.kind == Kind::Partition);
        format!("token({})", joined(key, ", ", Column::quoted))
    }

    /// The named columns; all if there are no names.
    pub(crate) fn select(&self, names: &[String]) -> Result<Vec<Column>, Error> {
        if names.is_empty() {
            return Ok(self.columns.clone());
        }
        let mut columns: Vec<Column> = Vec::new();
        for name in names {
            if columns.iter().any(|column| column.name == *name) {
                return Err(format!("the column {} is listed twice", excerpt(name)).into());
            }
            let column = self.columns.iter().find(|column| column.name == *name);
            columns.push(column.ok_or_else(|| self.no_column(name))?.clone());
        }
        Ok(columns)
    }

    pub(crate) fn no_column(&self, name: &str) -> String {
        let names = self.columns.iter().map(|column| column.name.as_str());
        let hint = cql_suggest::did_you_mean(name, names).map_or_else(String::new, |known| {
            format!(" (did you mean {}?)", quote_identifier(known))
        });
        format!("{} has no column {}{hint}", self.quoted(), excerpt(name))
    }
}

fn simple_chars(name: &str) -> impl Iterator<Item = char> {
    name.chars()
        .filter(|c| c.is_alphanumeric())
        .flat_map(char::to_lowercase)
}

/// A name without its case, spaces and punctuation.
pub(crate) fn simplified(name: &str) -> String {
    simple_chars(name).collect()
}

/// The [`simplified`] names of columns, to find values that a header could have.
pub(crate) struct Names {
    all: Vec<String>,
    /// In bytes.
    longest: usize,
}

impl Names {
    pub(crate) fn new(columns: &[Column]) -> Self {
        let all: Vec<String> = columns
            .iter()
            .map(|column| simplified(&column.name))
            .collect();
        let longest = all.iter().map(String::len).max().unwrap_or(0);
        Self { all, longest }
    }

    /// It runs for every text of an export, so it allocates only for text that begins like a name.
    pub(crate) fn resemble(&self, text: &str) -> bool {
        let is_first = |first| self.all.iter().any(|name| name.starts_with(first));
        simple_chars(text).next().is_some_and(is_first)
            && self
                .all
                .contains(&simple_chars(text).take(self.longest + 1).collect())
    }
}

/// A list for a statement or a message.
pub(crate) fn joined<T>(
    items: impl IntoIterator<Item = T>,
    separator: &str,
    text: impl FnMut(T) -> String,
) -> String {
    items
        .into_iter()
        .map(text)
        .collect::<Vec<_>>()
        .join(separator)
}

/// A list that is not frozen.
pub(crate) fn is_list(column: &Column) -> bool {
    column.is_multi_cell && matches!(column.ty, CqlType::List { .. })
}

/// Servers differ in whether they tell a driver that a part of a type is frozen. Every part is.
pub(crate) fn is_same_type(a: &CqlType, b: &CqlType) -> bool {
    use CqlType::{List, Map, Set, Tuple, Udt, Vector};
    match (a, b) {
        (List { element: a, .. }, List { element: b, .. })
        | (Set { element: a, .. }, Set { element: b, .. }) => is_same_type(a, b),
        (
            Map {
                key: k, value: a, ..
            },
            Map {
                key: l, value: b, ..
            },
        ) => is_same_type(k, l) && is_same_type(a, b),
        (
            Vector {
                element: a,
                dimensions: m,
            },
            Vector {
                element: b,
                dimensions: n,
            },
        ) => m == n && is_same_type(a, b),
        (Tuple(a), Tuple(b)) => {
            a.len() == b.len() && a.iter().zip(b.iter()).all(|(a, b)| is_same_type(a, b))
        }
        (Udt { def: a, .. }, Udt { def: b, .. }) => {
            let mut pairs = a.fields.iter().zip(&b.fields);
            (&a.name, a.fields.len()) == (&b.name, b.fields.len())
                && pairs.all(|(a, b)| a.0 == b.0 && is_same_type(&a.1, &b.1))
        }
        _ => a == b,
    }
}
