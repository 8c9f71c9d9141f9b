//! The `WHERE` conditions that select what a change has deleted.
//!
//! The bounds of a range are in clustering order. CQL compares tuples by value, which differs where columns have mixed
//! orders, so a range is cut into slices of one column each.

use cql_types::compare;

use crate::feed::change::{Change, Operation, RangeBound};
use crate::request::{bound_key, push_value};
use crate::table::{Table, joined};

/// A condition with its bound values.
type Condition = (String, Vec<u8>);

/// A value, and whether it is included.
type Limit<'v> = Option<(&'v [u8], bool)>;

/// None unless the change deletes a row, a range or a partition.
pub(super) fn deleted(table: &Table, change: &Change) -> Vec<Condition> {
    match &change.operation {
        Operation::DeleteRow | Operation::DeletePartition => {
            vec![slice(table, &change.key, [None, None])]
        }
        Operation::DeleteRange([start, end]) => range(table, &change.key, start, end),
        Operation::Snapshot | Operation::Insert | Operation::Update | Operation::Truncate => {
            Vec::new()
        }
    }
}

/// What a bound says about one clustering column, apart from the rows that share its value there with a longer bound.
fn limit(bound: &RangeBound, at: usize) -> Limit<'_> {
    Some((
        bound.prefix.get(at)?,
        bound.is_inclusive && at + 1 == bound.prefix.len(),
    ))
}

fn range(
    table: &Table,
    partition: &[Vec<u8>],
    start: &RangeBound,
    end: &RangeBound,
) -> Vec<Condition> {
    let within = |bound: &RangeBound, len, limits| {
        let key = Vec::from_iter(
            partition
                .iter()
                .chain(bound.prefix.iter().take(len))
                .cloned(),
        );
        slice(table, &key, limits)
    };
    if start.prefix.is_empty() && end.prefix.is_empty() {
        // A condition without a clustering column would delete the static cells too.
        return vec![
            within(start, 0, [None, Some((&[][..], false))]),
            within(start, 0, [Some((&[][..], true)), None]),
        ];
    }
    let pairs = table
        .columns
        .iter()
        .skip(partition.len())
        .zip(start.prefix.iter().zip(&end.prefix));
    let common = pairs
        .take_while(|(column, (a, b))| compare(&column.ty, a, b).is_eq())
        .count();
    if [start, end]
        .iter()
        .any(|bound| common > 0 && bound.prefix.len() == common && !bound.is_inclusive)
    {
        return Vec::new();
    }
    let mut all = vec![within(
        start,
        common,
        [limit(start, common), limit(end, common)],
    )];
    all.extend(
        (common + 1..start.prefix.len()).map(|at| within(start, at, [limit(start, at), None])),
    );
    all.extend((common + 1..end.prefix.len()).map(|at| within(end, at, [None, limit(end, at)])));
    all
}

/// The rows that begin with a key, and whose next column lies between two limits in clustering order.
fn slice(table: &Table, key: &[Vec<u8>], limits: [Limit<'_>; 2]) -> Condition {
    let mut text = joined(table.columns.iter().take(key.len()), " AND ", |column| {
        format!("{} = ?", column.quoted())
    });
    let mut values = bound_key(key);
    for (limit, is_start) in limits.into_iter().zip([true, false]) {
        if let Some(((value, is_inclusive), column)) = limit.zip(table.columns.get(key.len())) {
            let operator = if is_start == column.is_descending {
                '<'
            } else {
                '>'
            };
            text += &format!(
                " AND {} {operator}{} ?",
                column.quoted(),
                if is_inclusive { "=" } else { "" }
            );
            push_value(Some(value), &mut values);
        }
    }
    (text, values)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::request::values;

    fn selects((text, bound): &Condition, row: [u8; 3]) -> bool {
        text.split(" AND ")
            .zip(values(bound))
            .skip(1)
            .all(|(relation, value)| {
                let own = [row[usize::from(relation.as_bytes()[0] - b'a')]];
                relation.contains(match own[..].cmp(value.unwrap()) {
                    std::cmp::Ordering::Less => '<',
                    std::cmp::Ordering::Equal => '=',
                    std::cmp::Ordering::Greater => '>',
                })
            })
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 2_000, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn the_slices_have_exactly_the_rows_of_the_range(
            descending: [bool; 3],
            bounds in prop::array::uniform2((prop::collection::vec(0..3_u8, 0..=3), any::<bool>())),
        ) {
            let mut table = crate::fuzz::clustered(3, "k int, a tinyint, b tinyint, c tinyint");
            table.columns[1..].iter_mut().zip(descending).for_each(|(column, is)| column.is_descending = is);
            let place = |key: &[u8], side: i8| {
                let ranks = key.iter().zip(descending).map(|(value, is)| value.cast_signed() * if is { -1 } else { 1 });
                Vec::from_iter(ranks.chain([side]))
            };
            let [start, end] = bounds.map(|(prefix, is_inclusive)| RangeBound {
                is_inclusive: is_inclusive || prefix.is_empty(),
                prefix: prefix.into_iter().map(|value| vec![value]).collect(),
            });
            let first = place(&start.prefix.concat(), if start.is_inclusive { -9 } else { 9 });
            let last = place(&end.prefix.concat(), if end.is_inclusive { 9 } else { -9 });
            let slices = range(&table, &[vec![0; 4]], &start, &end);
            for row in (0..27).map(|n| [n / 9, n / 3 % 3, n % 3]).filter(|_| first <= last) {
                let is_within = first < place(&row, 0) && place(&row, 0) < last;
                prop_assert_eq!(slices.iter().any(|slice| selects(slice, row)), is_within);
            }
        }
    }
}
