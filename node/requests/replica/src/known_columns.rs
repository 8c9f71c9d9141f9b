//! Whether a write has only columns and fields that this node's schema has given out.
//!
//! # Invariant
//! A node stores nothing that depends on a change of group 0 which it has not applied. A recovery keeps what any survivor has
//! applied and drops the rest, so it then takes back nothing that stored data depends on. A dropped `ALTER` would give its column
//! number or field position to the next one, which would show the stored values.
//!
//! The rows decide, and not a version in the request: a repair or a Paxos proposer passes on rows that are newer than its own
//! schema, and a replica that lags keeps taking the writes that need nothing new.
//! `docs/internals/topology.md` lists all else that names a state of group 0.

use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{ColumnRef, PARTITION_END, PartitionUpdate, RowMutation, RowRef};
use cql_schema::{ColumnNumber, KeyspaceKind, Table};
use cql_types::{
    ComponentOrder, CqlType, ListIter, MapIter, Seconds, TableId, TupleIter, UdtType, VectorIter,
    decode_clustering, timeuuid_micros,
};
use node_cluster::ClusterState;
use node_env::injected_bug;

/// How long a live node is given to apply a schema change.
pub const SCHEMA_TIMEOUT: Duration = Duration::from_secs(2);

/// The first byte of the path under which a map keeps the original form of a key.
const ORIGINAL_KEY: u8 = 0x80;

/// What the schema has given out in one table.
pub(crate) struct KnownColumns {
    /// The numbers from here up to [`ColumnNumber::MAX`] are yet to be given out.
    next: u16,
    /// The time of the table's version. A later generation of its CDC log is unknown.
    version_time: Option<i64>,
    /// The table, if it has user types, to which `ALTER TYPE` adds fields.
    with_user_types: Option<Arc<Table>>,
}

fn has_user_type(ty: &CqlType) -> bool {
    ty.any(&|part| matches!(part, CqlType::Udt { .. }))
}

impl KnownColumns {
    /// `None` for a table whose columns do not come from group 0.
    pub(crate) fn of(state: &ClusterState, table: TableId) -> Option<Self> {
        let table = state.schema.table_by_id(table)?;
        let keyspace = state.schema.keyspace(&table.keyspace)?;
        if keyspace.kind != KeyspaceKind::User
            || injected_bug!(state.local.bugs, StoreAheadOfGroup0)
        {
            return None;
        }
        // A view has the numbers of its base, also those of the columns that it does not select.
        let view = table.view.as_deref();
        let base = view.and_then(|view| state.schema.table_by_id(view.base));
        let hidden = view.into_iter().flat_map(|view| &view.hidden);
        let next = hidden
            .filter(|number| number.0 < ColumnNumber::MAX)
            .map(|number| number.0 + 1)
            .chain(base.map(|base| base.next_column()))
            .fold(table.next_column(), Ord::max);
        Some(Self::new(table, next))
    }

    fn new(table: &Arc<Table>, next: u16) -> Self {
        let mut columns = table.columns().iter();
        Self {
            next,
            version_time: timeuuid_micros(&table.version),
            with_user_types: columns
                .any(|column| has_user_type(&column.ty))
                .then(|| Arc::clone(table)),
        }
    }

    /// Whether an update has nothing else. Paxos state has columns of its own, and is passed over.
    pub(crate) fn cover(&self, update: &PartitionUpdate) -> bool {
        let mut rows = update.rows.iter();
        let mut statics = update.static_row.iter();
        let capture = update.capture.as_ref();
        capture.is_none_or(|one| Some(one.generation().0) <= self.version_time)
            && statics.all(|row| self.cover_row(row.as_ref()))
            && rows.all(|(key, row)| {
                key.as_bytes() == PARTITION_END
                    || self.cover_row(row.as_ref()) && self.cover_key(key.as_bytes())
            })
    }

    /// As [`KnownColumns::cover`], for a mutation of one row.
    #[inline]
    pub(crate) fn cover_mutation(&self, mutation: &RowMutation<'_>) -> bool {
        match mutation.plain_columns() {
            Some(columns) if self.with_user_types.is_none() => self.cover_plain(columns),
            Some(_) | None => {
                self.cover_cells(mutation.row()) && self.cover_key(mutation.clustering())
            }
        }
    }

    #[inline]
    fn cover_row(&self, row: RowRef<'_>) -> bool {
        if self.with_user_types.is_none()
            && let Some((_, columns)) = row.plain_columns()
        {
            return self.cover_plain(columns);
        }
        self.cover_cells(row)
    }

    /// `columns` has a bit for each column of a row, and the table has no user types.
    #[inline]
    fn cover_plain(&self, columns: u64) -> bool {
        columns.checked_shr(self.next.into()).unwrap_or(0) == 0
    }

    fn cover_cells(&self, row: RowRef<'_>) -> bool {
        let table = self.with_user_types.as_deref();
        row.cells().all(|(number, cells)| {
            !(self.next..ColumnNumber::MAX).contains(&number.0)
                && table
                    .and_then(|table| table.column_by_number(number))
                    .is_none_or(|column| column_fits(&column.ty, cells))
        })
    }

    /// A type in a partition key gets no fields, so only the clustering can have unknown ones.
    fn cover_key(&self, clustering: &[u8]) -> bool {
        self.with_user_types.as_ref().is_none_or(|table| {
            let types = table.clustering_types();
            !types.iter().any(|(ty, _)| has_user_type(ty))
                || decode_clustering(types, clustering).is_ok()
        })
    }
}

/// For the fuzz target: a table whose clustering and columns have a user type in each kind of place.
pub(crate) fn example(fields: usize) -> KnownColumns {
    let def = UdtType {
        keyspace: "k".into(),
        name: "u".into(),
        fields: Vec::from_iter((0..fields).map(|at| (format!("f{at}").into(), CqlType::Int))),
        added: 0,
    };
    let user_type = |frozen| CqlType::Udt {
        def: Arc::new(def.clone()),
        frozen,
    };
    let (element, frozen) = (Arc::new(user_type(true)), false);
    let table = Table::builder("k", "t")
        .partition_key("p", CqlType::Int)
        .clustering("c", user_type(true), ComponentOrder::Asc)
        .regular("a", CqlType::Tuple([user_type(true)].into()))
        .regular("b", user_type(false))
        .regular(
            "d",
            CqlType::Set {
                element: Arc::clone(&element),
                frozen,
            },
        )
        .regular(
            "e",
            CqlType::Map {
                key: Arc::clone(&element),
                value: Arc::clone(&element),
                frozen,
            },
        )
        .regular(
            "f",
            CqlType::Vector {
                element,
                dimensions: 1,
            },
        );
    match table.build().map(Arc::new) {
        Ok(table) => KnownColumns::new(&table, table.next_column()),
        Err(error) => unreachable!("the example is no table: {error}"),
    }
}

/// Whether the cells of a column have only the fields of its type.
#[inline(never)]
fn column_fits(ty: &CqlType, cells: ColumnRef<'_>) -> bool {
    if !has_user_type(ty) {
        return true;
    }
    let complex = match cells {
        ColumnRef::Simple(cell) => return fits(ty, cell.live_value(Seconds::MIN)),
        ColumnRef::Complex(complex) => complex,
    };
    complex.elements().all(|(path, cell)| {
        let value = cell.live_value(Seconds::MIN);
        match ty {
            CqlType::List { element, .. } => fits(element, value),
            CqlType::Set { element, .. } => fits(element, Some(path)),
            // The element with the canonical key is checked.
            CqlType::Map { .. } if path.first() == Some(&ORIGINAL_KEY) => true,
            CqlType::Map { key, value: of, .. } => fits(key, Some(path)) && fits(of, value),
            CqlType::Udt { def, .. } => {
                let position = <[u8; 2]>::try_from(path).map(u16::from_be_bytes);
                let field = position.ok().and_then(|at| def.fields.get(usize::from(at)));
                field.is_some_and(|(_, ty)| fits(ty, value))
            }
            _ => true,
        }
    })
}

/// Whether no value of a user type within a value has more fields than that type. Other defects are not looked for.
fn fits(ty: &CqlType, value: Option<&[u8]>) -> bool {
    let Some(bytes) = value else { return true };
    match ty {
        CqlType::Udt { def, .. } => TupleIter::parse(bytes, def.fields.len()).is_ok_and(|values| {
            let mut fields = def.fields.iter().zip(values);
            fields.all(|((_, ty), value)| fits(ty, value))
        }),
        CqlType::Tuple(parts) => {
            let values = TupleIter::parse(bytes, parts.len()).into_iter().flatten();
            parts.iter().zip(values).all(|(ty, value)| fits(ty, value))
        }
        CqlType::List { element, .. } | CqlType::Set { element, .. } => {
            let mut values = ListIter::parse(bytes).into_iter().flatten();
            values.all(|value| fits(element, value))
        }
        CqlType::Map { key, value, .. } => {
            let mut pairs = MapIter::parse(bytes).into_iter().flatten();
            pairs.all(|(k, v)| fits(key, Some(k)) && fits(value, Some(v)))
        }
        CqlType::Vector {
            element,
            dimensions,
        } if has_user_type(element) => {
            let values = VectorIter::parse(bytes, *dimensions, element.vector_element_len());
            let mut values = values.into_iter().flatten();
            values.all(|value| fits(element, Some(value)))
        }
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use cql_mutation::{CellRef, Liveness, RowBuilder};
    use cql_types::{WriteTime, push_element};
    use node_env::{Rng as _, SeededRng};

    use super::*;

    /// A column number, a path and a value.
    type Place<'a> = (u16, Option<&'a [u8]>, &'a [u8]);

    fn tuple(parts: &[&[u8]]) -> Vec<u8> {
        let mut out = Vec::new();
        for part in parts {
            push_element(Some(part), &mut out).unwrap();
        }
        out
    }

    /// Whether a type with so many fields covers a simple cell, or the element at a path.
    fn covers(fields: usize, number: u16, path: Option<&[u8]>, value: &[u8]) -> bool {
        let (mut row, cell) = (RowBuilder::new(), CellRef::live(WriteTime(1), value));
        match path {
            None => row.cell(ColumnNumber(number), cell),
            Some(path) => row.element(ColumnNumber(number), path, cell),
        };
        example(fields).cover_row(row.finish().as_ref())
    }

    #[test]
    fn a_column_or_field_is_covered_once_it_is_given_out() {
        let (one, two) = (tuple(&[&[0; 4]]), tuple(&[&[0; 4], &[0; 4]]));
        let places: [Place<'_>; 5] = [
            (0, None, &tuple(&[&two])),
            (1, Some(&[0, 1]), &[0; 4]),
            (2, Some(&two), &[]),
            (3, Some(&two), &one),
            (3, Some(&one), &two),
        ];
        for (number, path, value) in places {
            assert!(
                !covers(1, number, path, value) && covers(2, number, path, value),
                "{number}"
            );
        }
        assert!(!covers(1, 5, None, &[]) && covers(1, ColumnNumber::VIEW_LIVENESS.0, None, &[]));
    }

    #[test]
    fn the_bits_of_a_plain_row_decide_as_its_cells_do() {
        for count in 0..=64 {
            let mut row = RowBuilder::new();
            row.liveness(Liveness::non_expiring(WriteTime(1)));
            for number in 0..count {
                row.set(ColumnNumber(number), WriteTime(1), b"v");
            }
            let row = row.finish();
            let (_, columns) = row.as_ref().plain_columns().unwrap();
            for next in 0..70 {
                let known = KnownColumns {
                    next,
                    version_time: None,
                    with_user_types: None,
                };
                assert_eq!(known.cover_plain(columns), count <= next);
                assert_eq!(known.cover_cells(row.as_ref()), count <= next);
            }
        }
    }

    #[test]
    fn what_a_type_covers_of_any_bytes_it_covers_with_more_fields() {
        let mut rng = SeededRng::new(1);
        for _ in 0..2_000 {
            let (number, is_element) = (u16::try_from(rng.index(5)).unwrap(), rng.index(2) == 0);
            let mut bytes =
                || Vec::from_iter((0..rng.index(14)).map(|_| [0, 0, 0, 1, 0xff][rng.index(5)]));
            let (path, value) = (bytes(), bytes());
            let path = is_element.then_some(&path[..]);
            assert!(!covers(1, number, path, &value) || covers(2, number, path, &value));
        }
    }
}
