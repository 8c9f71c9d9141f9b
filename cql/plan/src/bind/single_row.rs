//! The fast path of binding: an INSERT or UPDATE that sets scalar columns of one row to values.
//!
//! Each value is looked up and validated once, and the row is written in one pass. Anything else,
//! such as a null, a function call or an invalid value, is left to the general path, which also
//! reports all errors.

use cql_mutation::{ClusteringKey, Mutation, PartitionUpdate, RowBuilder};
use cql_schema::{ColumnNumber, Table};
use cql_types::{Bound, is_exact, validate};

use crate::bind::cells::CellStamp;
use crate::bind::constraint;
use crate::bind::keys::partition_key;
use crate::bind::slices::full_key;
use crate::expr::{BindValues, Term};
use crate::plan::{Action, PrefixPart, Target, ValueSet, WritePlan};

/// The most columns of a partition key, and of a clustering key, on this path.
const KEY_COLUMNS_MAX: usize = 6;

/// The most values that a statement sets on this path.
const VALUES_MAX: usize = 24;

/// Most statements set no more values than this, and need not clear the places of the others.
const FEW_VALUES: usize = 6;

/// Whether a statement has the shape for [`bind`].
#[inline]
pub(super) fn applies_to(plan: &WritePlan) -> bool {
    matches!(plan.target, Target::Insert | Target::Cells)
        && plan.json.is_none()
        && plan.static_operations.is_empty()
        && plan.operations.len() <= VALUES_MAX
        && plan.clustering.prefix.len() == plan.table.clustering_types().len()
}

/// The mutation of a statement, or `None` if the general path must bind it.
#[inline]
pub(super) fn bind<V: BindValues + ?Sized>(
    plan: &WritePlan,
    stamp: &CellStamp,
    values: &V,
) -> Option<Mutation> {
    let empty: &[u8] = &[];
    let (mut few, mut many);
    let cells: &mut [(ColumnNumber, &[u8])] = if plan.operations.len() <= FEW_VALUES {
        few = [(ColumnNumber(0), empty); FEW_VALUES];
        &mut few
    } else {
        many = [(ColumnNumber(0), empty); VALUES_MAX];
        &mut many
    };
    let (mut count, mut last) = (0_usize, None::<ColumnNumber>);
    for operation in &plan.operations {
        let Action::Set(term) = &operation.action else {
            return None;
        };
        if !operation.ty.is_scalar() || operation.index.is_some() || last >= Some(operation.number)
        {
            return None;
        }
        last = Some(operation.number);
        match value_of(term, values)? {
            Bound::Value(bytes) => {
                *cells.get_mut(count)? = (operation.number, bytes);
                count += 1;
            }
            Bound::Unset => {}
            Bound::Null => return None,
        }
    }
    let has_marker = plan.target == Target::Insert;
    if count == 0 && !has_marker {
        return None;
    }

    let mut parts = [empty; KEY_COLUMNS_MAX];
    let partition = parts.get_mut(..plan.partition.len())?;
    for (part, choice) in partition.iter_mut().zip(&plan.partition) {
        *part = key_value(choice, values)?;
    }
    let key = partition_key(partition).ok()?;
    let has_constraints = plan.table.has_constraints();
    if has_constraints {
        check_constraints(&plan.table, partition, cells.get(..count)?)?;
    }

    let types = plan.table.clustering_types();
    let clustering = parts.get_mut(..types.len())?;
    let columns = plan.clustering.prefix.iter().zip(types);
    for (part, (prefix, (ty, _))) in clustering.iter_mut().zip(columns) {
        let PrefixPart::Single(choice) = prefix else {
            return None;
        };
        // A row also stores a value that its encoded key cannot give back.
        *part = key_value(choice, values).filter(|value| is_exact(ty, value))?;
    }
    let clustering = if types.is_empty() {
        ClusteringKey::default()
    } else {
        if has_constraints {
            constraint::check_key(plan.table.clustering(), clustering).ok()?;
        }
        full_key(types, clustering).ok()?.into()
    };

    let row = RowBuilder::row_of_values(stamp.liveness(), has_marker, cells.get(..count)?);
    let update = PartitionUpdate::of_row(clustering, row);
    Some(Mutation::new(&plan.table, key, update))
}

#[inline(never)]
fn check_constraints(
    table: &Table,
    partition: &[&[u8]],
    cells: &[(ColumnNumber, &[u8])],
) -> Option<()> {
    for (number, value) in cells {
        constraint::check(table.column_by_number(*number)?, Some(value)).ok()?;
    }
    constraint::check_key(table.partition_key(), partition).ok()
}

/// The value of a constant, or of a scalar marker if that is valid.
#[inline(always)]
fn value_of<'v, V: BindValues + ?Sized>(term: &'v Term, values: &'v V) -> Option<Bound<&'v [u8]>> {
    match term {
        Term::Marker { index, ty, .. } if ty.is_scalar() => match values.get(*index) {
            Bound::Value(bytes) if validate(ty, bytes).is_err() => None,
            value => Some(value),
        },
        Term::Constant(bytes) => Some(Bound::Value(&**bytes)),
        Term::Marker { .. } | Term::Null | Term::Column(_) | Term::Parts { .. } | Term::Call(_) => {
            None
        }
    }
}

#[inline(always)]
fn key_value<'v, V: BindValues + ?Sized>(choice: &'v ValueSet, values: &'v V) -> Option<&'v [u8]> {
    match value_of(choice.single()?, values)? {
        Bound::Value(bytes) => Some(bytes),
        Bound::Null | Bound::Unset => None,
    }
}
