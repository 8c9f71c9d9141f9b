//! Clustering restrictions: from relations on clustering columns to slices of encoded keys.
//!
//! Columns are restricted from the first on: by `=` and `IN` (the prefix), then by at most one group of ranges.
//! Every range becomes a set of intervals between encoded positions, so that mixed directions, tuples and repeated
//! bounds need no cases: intervals of one restriction are united, those of several are intersected.

use cql_mutation::{ClusteringKey, Slice, Slices};
use cql_schema::{Column, Table};
use cql_types::{BoundKind, ComponentOrder, CqlType, encode_clustering, encode_clustering_prefix};

use crate::bind::keys::{KeyValue, check_combinations, check_key_bytes, with_key};
use crate::error::PlanError;
use crate::expr::{BindContext, BindValues, Term};
use crate::plan::{ClusteringRestriction, PrefixPart, RangeOp};

impl ClusteringRestriction {
    /// Evaluates the values of a prefix of equalities.
    pub(crate) fn with_prefix<'v, V: BindValues + ?Sized, R>(
        &'v self,
        table: &'v Table,
        values: &'v V,
        ctx: &BindContext,
        then: impl FnOnce(&[&[u8]]) -> Result<R, PlanError>,
    ) -> Result<R, PlanError> {
        let terms = Equalities {
            parts: self.prefix.iter(),
            columns: table.clustering().iter(),
        };
        with_key(terms, values, ctx, then)
    }

    /// Every value combination of the prefix.
    pub(crate) fn prefixes<'v, V: BindValues + ?Sized>(
        &'v self,
        table: &Table,
        values: &'v V,
        ctx: &BindContext,
    ) -> Result<Vec<Vec<KeyValue<'v>>>, PlanError> {
        let mut all: Vec<Vec<KeyValue<'v>>> = vec![Vec::new()];
        let mut column = 0;
        for part in &self.prefix {
            let name = table
                .clustering()
                .get(column)
                .map_or("", |column| &*column.name);
            let choices = part.tuples(name, values, ctx)?;
            check_rows(all.len().saturating_mul(choices.len()), ctx)?;
            check_key_bytes(combined_bytes(&all, &choices))?;
            all = if column == 0 {
                choices
            } else {
                all.iter()
                    .flat_map(|start| {
                        choices.iter().map(move |choice| {
                            let mut longer = start.clone();
                            longer.extend(choice.iter().cloned());
                            longer
                        })
                    })
                    .collect()
            };
            column += part.width();
        }
        Ok(all)
    }

    /// The slices for one request.
    pub(crate) fn slices<V: BindValues + ?Sized>(
        &self,
        table: &Table,
        values: &V,
        ctx: &BindContext,
    ) -> Result<Slices, PlanError> {
        if self.is_empty() {
            return Ok(Slices::all());
        }
        let types = table.clustering_types();
        if self.has_one_prefix() && self.exclusions.is_empty() {
            return self.with_prefix(table, values, ctx, |prefix| {
                if prefix.len() == types.len() {
                    return Ok(Slices::row(&full_key(types, prefix)?));
                }
                let from = Encoded::prefix(types, prefix)?;
                Ok(Slices::new(self.below(&from, table, values, ctx)?))
            });
        }
        let mut slices = Vec::new();
        let prefixes = self.prefixes(table, values, ctx)?;
        let mut exclusions = Vec::new();
        for exclusion in &self.exclusions {
            exclusions.append(&mut exclusion.tuples("NOT IN", values, ctx)?);
        }
        check_rows(prefixes.len() * exclusions.len(), ctx)?;
        check_key_bytes(combined_bytes(&prefixes, &exclusions))?;
        for prefix in prefixes {
            let prefix: Vec<&[u8]> = prefix.iter().map(|value| &**value).collect();
            if prefix.len() == types.len() {
                slices.push(Slice::row(&full_key(types, &prefix)?));
                continue;
            }
            let from = Encoded::prefix(types, &prefix)?;
            slices.append(&mut self.below(&from, table, values, ctx)?);
        }
        Ok(Slices::new(slices))
    }

    /// The slices below one prefix that the ranges leave.
    fn below<V: BindValues + ?Sized>(
        &self,
        from: &Encoded<'_>,
        table: &Table,
        values: &V,
        ctx: &BindContext,
    ) -> Result<Vec<Slice>, PlanError> {
        let name = table
            .clustering()
            .get(from.width)
            .map_or("", |column| &*column.name);
        let mut exclusions = Vec::new();
        for exclusion in &self.exclusions {
            exclusions.append(&mut exclusion.tuples(name, values, ctx)?);
        }
        let mut intervals = (!exclusions.is_empty())
            .then(|| from.around(&exclusions))
            .transpose()?;
        for range in &self.ranges {
            let tuple = range.tuple.values(name, range.width, values, ctx)?;
            let these = from.range(range.op, &tuple)?;
            intervals = Some(match intervals {
                None => these,
                Some(before) => intersect(&before, &these),
            });
        }
        Ok(intervals.unwrap_or_else(|| {
            vec![Slice {
                start: from.before(),
                end: from.after(),
            }]
        }))
    }
}

fn check_rows(count: usize, ctx: &BindContext) -> Result<(), PlanError> {
    check_combinations(count, ctx.key_limits.rows, "clustering")
}

impl PrefixPart {
    /// The values of its columns, for each choice.
    fn tuples<'v, V: BindValues + ?Sized>(
        &'v self,
        name: &str,
        values: &'v V,
        ctx: &BindContext,
    ) -> Result<Vec<Vec<KeyValue<'v>>>, PlanError> {
        match self {
            Self::Single(choice) => Ok(choice
                .values(name, values, ctx)?
                .into_iter()
                .map(|value| vec![value])
                .collect()),
            Self::Tuple(width, tuples) => tuples.tuples(name, *width, values, ctx),
        }
    }
}

/// The terms of a prefix of equalities, with their columns.
struct Equalities<'v> {
    parts: std::slice::Iter<'v, PrefixPart>,
    columns: std::slice::Iter<'v, Column>,
}

impl<'v> Iterator for Equalities<'v> {
    type Item = (&'v Term, &'v Column);

    fn next(&mut self) -> Option<Self::Item> {
        match self.parts.next()? {
            PrefixPart::Single(choice) => Some((choice.single()?, self.columns.next()?)),
            PrefixPart::Tuple(..) => None,
        }
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.parts.len(), Some(self.parts.len()))
    }
}

impl ExactSizeIterator for Equalities<'_> {}

/// The encoded key of a whole clustering; empty for a table without clustering columns, whose partitions have one row.
pub(crate) fn full_key(
    types: &[(CqlType, ComponentOrder)],
    key: &[&[u8]],
) -> Result<Vec<u8>, PlanError> {
    if types.is_empty() {
        return Ok(Vec::new());
    }
    let mut out = Vec::with_capacity(key.iter().map(|part| part.len() + 4).sum::<usize>() + 1);
    encode_clustering(types, key, &mut out)
        .map_err(|error| PlanError::invalid(error.to_string()))?;
    Ok(out)
}

/// An encoded prefix, and the types it was encoded with.
#[derive(Clone)]
struct Encoded<'t> {
    types: &'t [(CqlType, ComponentOrder)],
    /// How many columns it covers.
    width: usize,
    bytes: Vec<u8>,
}

impl<'t> Encoded<'t> {
    fn prefix(types: &'t [(CqlType, ComponentOrder)], values: &[&[u8]]) -> Result<Self, PlanError> {
        let mut bytes = Vec::new();
        encode_clustering_prefix(types, values, &mut bytes)
            .map_err(|error| PlanError::invalid(error.to_string()))?;
        Ok(Self {
            types,
            width: values.len(),
            bytes,
        })
    }

    /// The position before all keys with the prefix.
    fn before(&self) -> ClusteringKey {
        ClusteringKey::bound(&self.bytes, BoundKind::StartInclusive)
    }

    /// The position behind all keys with the prefix.
    fn after(&self) -> ClusteringKey {
        ClusteringKey::bound(&self.bytes, BoundKind::EndInclusive)
    }

    /// This prefix and one column more.
    fn longer(&self, value: &[u8]) -> Result<Self, PlanError> {
        let mut bytes = Vec::with_capacity(self.bytes.len() + value.len() + 4);
        bytes.extend_from_slice(&self.bytes);
        let types = self.types.get(self.width..).unwrap_or_default();
        encode_clustering_prefix(types, &[value], &mut bytes)
            .map_err(|error| PlanError::invalid(error.to_string()))?;
        Ok(Self {
            types: self.types,
            width: self.width + 1,
            bytes,
        })
    }

    /// The intervals below this prefix that begin with none of these tuples.
    fn around(&self, tuples: &[Vec<KeyValue<'_>>]) -> Result<Vec<Slice>, PlanError> {
        let mut exclusions = Vec::with_capacity(tuples.len());
        for tuple in tuples {
            let exclusion = tuple
                .iter()
                .try_fold(self.clone(), |prefix, value| prefix.longer(value))?;
            exclusions.push((exclusion.before(), exclusion.after()));
        }
        exclusions.sort();
        let (mut start, mut intervals) = (self.before(), Vec::new());
        for (end, behind) in exclusions.into_iter().chain([(self.after(), self.after())]) {
            if start < end {
                intervals.push(Slice {
                    start: start.clone(),
                    end,
                });
            }
            start = start.max(behind);
        }
        Ok(intervals)
    }

    /// The intervals of `(c0, c1, ...) op tuple` below this prefix.
    ///
    /// A tuple is greater when some component is greater and all before it are equal; each of these cases is one
    /// interval, whatever the direction of its column.
    fn range(&self, op: RangeOp, tuple: &[KeyValue<'_>]) -> Result<Vec<Slice>, PlanError> {
        let mut intervals = Vec::with_capacity(tuple.len());
        let mut deeper: Option<Self> = None;
        for (index, value) in tuple.iter().enumerate() {
            let outer = deeper.as_ref().unwrap_or(self);
            let inner = outer.longer(value)?;
            let order = self
                .types
                .get(outer.width)
                .map_or(ComponentOrder::Asc, |(_, order)| *order);
            let last = index + 1 == tuple.len();
            let upwards = op.is_start() == (order == ComponentOrder::Asc);
            let inclusive = last && op.is_inclusive();
            intervals.push(if upwards {
                Slice {
                    start: if inclusive {
                        inner.before()
                    } else {
                        inner.after()
                    },
                    end: outer.after(),
                }
            } else {
                Slice {
                    start: outer.before(),
                    end: if inclusive {
                        inner.after()
                    } else {
                        inner.before()
                    },
                }
            });
            deeper = Some(inner);
        }
        Ok(intervals)
    }
}

fn intersect(a: &[Slice], b: &[Slice]) -> Vec<Slice> {
    let mut both = Vec::with_capacity(a.len());
    for left in a {
        for right in b {
            let start = Ord::max(&left.start, &right.start);
            let end = Ord::min(&left.end, &right.end);
            if start < end {
                both.push(Slice {
                    start: start.clone(),
                    end: end.clone(),
                });
            }
        }
    }
    both
}

/// The bytes of all combinations of one of `starts` and one of `ends`.
fn combined_bytes(starts: &[Vec<KeyValue<'_>>], ends: &[Vec<KeyValue<'_>>]) -> usize {
    let bytes = |keys: &[Vec<KeyValue<'_>>]| {
        keys.iter()
            .flatten()
            .map(|value| value.len())
            .sum::<usize>()
    };
    bytes(starts) * ends.len() + bytes(ends) * starts.len()
}
