//! What the indexes of a table mean for a SELECT: text is compared as they analyze it, and what they serve needs no ALLOW FILTERING.

use cql_schema::{
    Analysis, Column, ColumnId, Index, IndexClass, IndexTarget, Lookup, SasiMode, Table, Tokenizer,
    choose_index,
};
use cql_syntax::{ComparisonOperator, Span};

use crate::plan::{
    FilterTerm, FilterTest, Like, PrefixPart, Restrictions, TermsTest, TupleTerm, ValueSet,
};

/// Adapts the restrictions of a SELECT to the indexes of its table. `span` is that of the table's name.
pub(crate) fn use_indexes(
    restrictions: &mut Restrictions,
    table: &Table,
    allows_filtering: bool,
    span: Span,
) {
    if table.indexes().is_empty() {
        return;
    }
    if !restrictions.names_partitions() {
        restrictions
            .filters
            .extend(indexed_clustering(restrictions, table, span));
    }
    let folded = folded_columns(restrictions, table);
    for filter in &mut restrictions.filters {
        let unique = folded.iter().find(|(id, _)| *id == filter.column.id());
        if let Some(test) = analyzed(
            filter,
            table,
            (
                &restrictions.excluded_indexes,
                unique.map(|(_, analysis)| *analysis),
            ),
            allows_filtering,
        ) {
            filter.test = test;
        }
    }
}

/// The columns whose case a unique index ignores, if the read has one value for each column of that index.
fn folded_columns(restrictions: &Restrictions, table: &Table) -> Vec<(ColumnId, Analysis)> {
    let mut folded = Vec::new();
    for index in restrictions.indexes(table).filter(|one| one.ignores_case()) {
        // The older of two indexes decides, because the newer one may not be built yet.
        let is_older = |old: &Index| old.unique == index.unique && old.number < index.number;
        if restrictions.indexes(table).any(is_older) {
            continue;
        }
        let columns = || index.columns().filter_map(|id| table.column_by_id(id));
        if columns().all(|column| restrictions.is_fixed(column)) {
            let texts = columns().filter(|column| column.can_ignore_case());
            folded.extend(texts.map(|column| (column.id(), index.analysis)));
        }
    }
    folded
}

/// The restrictions of indexed clustering columns as filters too, since an index is chosen by the filter.
fn indexed_clustering(restrictions: &Restrictions, table: &Table, span: Span) -> Vec<FilterTerm> {
    let clustering = &restrictions.clustering;
    let (mut tests, mut position) = (Vec::new(), 0);
    for part in &clustering.prefix {
        let values = match part {
            PrefixPart::Single(values) => vec![values.clone()],
            PrefixPart::Tuple(width, tuples) => {
                tuples.clone().by_column(*width).unwrap_or_default()
            }
        };
        tests.extend((position..).zip(values.into_iter().map(FilterTest::In)));
        position += part.width();
    }
    for range in &clustering.ranges {
        if let TupleTerm::Terms(terms) = &range.tuple
            && let [term] = &terms[..]
        {
            tests.push((
                position,
                FilterTest::Compare(range.op.comparison(), term.clone()),
            ));
        }
    }
    let filters = tests.into_iter().filter_map(|(position, test)| {
        Some(FilterTerm {
            column: table.clustering().get(position)?.clone(),
            test,
            span,
        })
    });
    filters
        .filter(|filter| {
            serving(restrictions, table, &filter.column, lookup(&filter.test))
                .next()
                .is_some()
        })
        .collect()
}

/// The test of a filter on text, as an index of its column defines it. `unique` is the analysis of a unique index that finds the row.
fn analyzed(
    filter: &FilterTerm,
    table: &Table,
    (excluded, unique): (&[u32], Option<Analysis>),
    allows_filtering: bool,
) -> Option<FilterTest> {
    let indexes = table
        .indexes()
        .iter()
        .filter(|index| index.column == filter.column.id() && !excluded.contains(&index.number));
    let (target, operand) = match &filter.test {
        FilterTest::Like(pattern) => {
            let mut sasi = indexes.clone().filter_map(|index| match index.class {
                IndexClass::Sasi(mode) => Some((mode, index.analysis)),
                IndexClass::Plain | IndexClass::Local | IndexClass::Sai | IndexClass::Vector(_) => {
                    None
                }
            });
            let best = sasi
                .clone()
                .find(|(mode, _)| *mode == SasiMode::Contains)
                .or_else(|| sasi.next());
            return match best {
                Some((mode, analysis)) => Some(FilterTest::Terms(TermsTest {
                    target: IndexTarget::Whole,
                    analysis,
                    like: Some(if mode == SasiMode::Contains || allows_filtering {
                        Like::Anywhere
                    } else {
                        Like::AtStart
                    }),
                    operand: pattern.clone(),
                })),
                None => (!allows_filtering).then(|| FilterTest::Prefix(pattern.clone())),
            };
        }
        FilterTest::Compare(ComparisonOperator::Equal, term) => (IndexTarget::Whole, term),
        FilterTest::In(ValueSet::Many(terms)) if terms.len() == 1 => {
            (IndexTarget::Whole, terms.first()?)
        }
        FilterTest::Contains(term) => (IndexTarget::Values, term),
        FilterTest::ContainsKey(term) => (IndexTarget::Keys, term),
        _ => return None,
    };
    let others = indexes.filter(|index| index.target == target && !index.is_unique());
    // As in Cassandra, a plain index wins over an analyzing one, and `=` never means "has this word".
    if unique.is_none() && others.clone().any(|index| index.class == IndexClass::Plain) {
        return None;
    }
    // What a unique index takes for one value must be one value in its lookups too, whatever other indexes there are.
    let analysis = unique.or_else(|| {
        let mut all = others.map(|index| index.analysis);
        all.find(|one| !one.is_identity() && one.tokenizer == Tokenizer::None)
    })?;
    Some(FilterTest::Terms(TermsTest {
        target,
        analysis,
        like: None,
        operand: operand.clone(),
    }))
}

fn lookup(test: &FilterTest) -> Option<Lookup> {
    Some(match test {
        FilterTest::Compare(ComparisonOperator::Equal, _) => Lookup::Equal(IndexTarget::Whole),
        FilterTest::Compare(..) => Lookup::Range,
        FilterTest::In(values) if values.is_single_valued() => Lookup::Equal(IndexTarget::Whole),
        FilterTest::In(_) => Lookup::AnyOf,
        FilterTest::Contains(_) => Lookup::Equal(IndexTarget::Values),
        FilterTest::ContainsKey(_) => Lookup::Equal(IndexTarget::Keys),
        FilterTest::Entry(..) => Lookup::Equal(IndexTarget::Entries),
        FilterTest::Terms(terms) => Lookup::Terms(terms.target, terms.analysis),
        FilterTest::Prefix(_) => Lookup::Prefix,
        FilterTest::Like(_)
        | FilterTest::Not(_)
        | FilterTest::IsNull
        | FilterTest::IsNotNull
        | FilterTest::Part(..) => return None,
    })
}

fn serving<'t>(
    restrictions: &'t Restrictions,
    table: &'t Table,
    column: &Column,
    lookup: Option<Lookup>,
) -> impl Iterator<Item = &'t Index> + use<'t> {
    let column = column.id();
    restrictions
        .indexes(table)
        .filter(move |index| lookup.is_some_and(|lookup| index.serves(column, lookup)))
}

/// The conditions that rows are tested for, in the order in which they are bound.
fn conditions<'a>(
    restrictions: &'a Restrictions,
    table: &'a Table,
) -> impl Iterator<Item = (&'a Column, Option<Lookup>)> + Clone {
    let keys = restrictions
        .partition
        .iter()
        .zip(table.partition_key())
        .filter(|_| !restrictions.names_partitions());
    let keys = keys.filter_map(|(values, column)| {
        let is_single = values.as_ref()?.is_single_valued();
        Some((
            column,
            Some(if is_single {
                Lookup::Equal(IndexTarget::Whole)
            } else {
                Lookup::AnyOf
            }),
        ))
    });
    keys.chain(
        restrictions
            .costly_filters()
            .map(|filter| (&filter.column, lookup(&filter.test))),
    )
}

/// The unique index on several columns that finds the only row of a read.
fn composite_index<'t>(restrictions: &'t Restrictions, table: &'t Table) -> Option<&'t Index> {
    let is_by_key = restrictions.names_partitions();
    if is_by_key && !restrictions.names_one_partition() {
        return None;
    }
    restrictions
        .indexes(table)
        .filter(|index| index.serves_together(|id| is_fixed(restrictions, table, index, id)))
        .min_by_key(|index| index.number)
}

/// Whether a read has one value for a column of a unique index.
fn is_fixed(restrictions: &Restrictions, table: &Table, index: &Index, id: ColumnId) -> bool {
    restrictions.names_one_partition() && matches!(id, ColumnId::PartitionKey(_))
        || conditions(restrictions, table).any(|(column, lookup)| {
            column.id() == id && lookup.is_some_and(|lookup| index.is_fixed_by(lookup))
        })
}

/// The unique index that finds the only row of a read. A partition that has only static cells has no entry.
pub(super) fn unique_index<'t>(
    restrictions: &'t Restrictions,
    table: &'t Table,
) -> Option<&'t Index> {
    let is_single = |index: &&Index| {
        matches!(
            index.unique[..],
            [ColumnId::Cell(_) | ColumnId::Clustering(_)]
        ) && is_fixed(restrictions, table, index, index.column)
    };
    let singles = restrictions.indexes(table).filter(is_single);
    composite_index(restrictions, table).or_else(|| singles.min_by_key(|index| index.number))
}

/// Whether indexes find the rows without reading many others: one serves the only condition, or those that can be intersected
/// serve all.
pub(crate) fn is_served(restrictions: &Restrictions, table: &Table) -> bool {
    let mut conditions = conditions(restrictions, table);
    match conditions.clone().count() {
        0 => false,
        _ if composite_index(restrictions, table).is_some() => true,
        1 => conditions.all(|(column, lookup)| {
            serving(restrictions, table, column, lookup)
                .next()
                .is_some()
        }),
        _ => {
            let is_attached = |(column, lookup): &(&Column, _)| {
                serving(restrictions, table, column, *lookup).any(Index::is_attached)
            };
            // As in Cassandra, a second condition on a collection goes with one that is served.
            let served = Vec::from_iter(
                conditions
                    .clone()
                    .filter(is_attached)
                    .map(|(column, _)| column),
            );
            conditions.all(|one| {
                is_attached(&one) || (one.0.ty.is_multi_cell() && served.contains(&one.0))
            })
        }
    }
}

/// What lets a vector search that [is not served](is_served) do without ALLOW FILTERING.
pub(crate) fn search_advice(restrictions: &Restrictions, table: &Table) -> String {
    let is_indexed = |column: &Column| {
        let mut indexes = restrictions.indexes(table);
        indexes.any(|index| index.column == column.id() && index.class == IndexClass::Sai)
    };
    let unserved = conditions(restrictions, table).find(|(column, lookup)| {
        is_indexed(column)
            && serving(restrictions, table, column, *lookup)
                .next()
                .is_none()
    });
    match unserved {
        Some((column, _)) => format!("the index of {} does not serve this operator", column.name),
        None => "or index the filtered columns USING 'sai'".to_owned(),
    }
}

/// The entries of a global index come in the order of the table.
fn takes_global(restrictions: &Restrictions, is_ordered: bool) -> bool {
    is_ordered && (!restrictions.names_partitions() || restrictions.names_one_partition())
}

/// Whether a read can find its rows by an index.
pub(super) fn can_use(
    index: &Index,
    restrictions: &Restrictions,
    table: &Table,
    is_ordered: bool,
) -> bool {
    let serves = conditions(restrictions, table)
        .any(|(column, lookup)| lookup.is_some_and(|lookup| index.serves(column.id(), lookup)));
    (serves || composite_index(restrictions, table) == Some(index))
        && (index.is_attached() || takes_global(restrictions, is_ordered))
}

/// The lines of EXPLAIN about indexes; `is_ordered` says whether rows are wanted in the order of the table.
pub(crate) fn explain(restrictions: &Restrictions, table: &Table, is_ordered: bool) -> Vec<String> {
    if restrictions.names_partitions()
        && restrictions.clustering.prefix_len() == table.clustering().len()
    {
        return Vec::new();
    }
    if let Some(index) = composite_index(restrictions, table).filter(|_| is_ordered) {
        return vec![format!(
            "index: {} (unique) serves the equalities on all its columns",
            index.name
        )];
    }
    let conditions = Vec::from_iter(conditions(restrictions, table));
    let takes_global = takes_global(restrictions, is_ordered);
    let usable = restrictions
        .indexes(table)
        .filter(|index| index.is_attached() || takes_global);
    let chosen = choose_index(
        usable.clone(),
        conditions
            .iter()
            .map(|(column, lookup)| (column.id(), *lookup)),
    );
    let Some(((column, lookup), index)) =
        chosen.and_then(|(at, index)| Some((conditions.get(at)?, index)))
    else {
        return Vec::new();
    };
    let is_other = |other: &&Index| {
        other.number != index.number
            && conditions.iter().any(|(column, lookup)| {
                lookup.is_some_and(|lookup| other.serves(column.id(), lookup))
            })
    };
    let (intersected, unused): (Vec<&Index>, Vec<&Index>) = usable
        .filter(is_other)
        .partition(|other| index.is_attached() && other.is_attached());
    let kind = match lookup {
        Some(Lookup::Equal(_)) => "the equality",
        Some(Lookup::Terms(..)) => "the text match",
        Some(Lookup::AnyOf) => "the IN",
        Some(Lookup::Prefix) => "the prefix",
        Some(Lookup::Range) | None => "the range",
    };
    let is_on_key = |other: &&Index| !matches!(other.column, ColumnId::Cell(_));
    // Only strongly consistent tables have unique indexes, and they have no global ones.
    let unattached = if table.indexes().iter().any(Index::is_unique) {
        "unique"
    } else {
        "global"
    };
    let why = match (intersected.is_empty() && unused.is_empty(), column.id()) {
        (true, _) => "no other index applies",
        (false, ColumnId::Cell(_)) if intersected.iter().chain(&unused).all(is_on_key) => {
            "it is likely the most selective: regular columns come before key columns"
        }
        (false, ColumnId::Cell(_)) => &format!(
            "it is likely the most selective: equality comes before text, IN, prefixes and ranges, attached before {unattached}"
        ),
        (false, ColumnId::PartitionKey(_) | ColumnId::Clustering(_)) => {
            "it is likely the most selective on a key column"
        }
    };
    let names =
        |indexes: &[&Index]| Vec::from_iter(indexes.iter().map(|index| &*index.name)).join(", ");
    let placement = if index.is_attached() {
        "attached"
    } else {
        unattached
    };
    let mut lines = vec![format!(
        "index: {} ({placement}) serves {kind} on {}; {why}",
        index.name, column.name
    )];
    lines.extend((!intersected.is_empty()).then(|| {
        format!(
            "intersected with: {} (when one replica answers)",
            names(&intersected)
        )
    }));
    lines.extend((!unused.is_empty()).then(|| {
        format!(
            "not used: {} (a {unattached} index cannot be intersected)",
            names(&unused)
        )
    }));
    lines
}
