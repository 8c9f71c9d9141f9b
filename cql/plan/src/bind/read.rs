//! From a planned SELECT and values to a [`ReadCommand`].

use std::ops::{self, RangeBounds as _};

use bytes::Bytes;
use cql_mutation::{
    ColumnSet, Comparison, CrossPartitionOrder, Filter, Operator, PageLimit, Partitions, Position,
    Predicate, ReadCommand, RowSelection, Slices, TermMatch, TermTest, is_prefix_pattern,
};
use cql_schema::Table;
use cql_syntax as ast;
use cql_types::{Bound, Token};

use crate::bind::keys::{key_value, partition_key, partition_keys, with_key};
use crate::bind::project::{GroupLimits, Groups, RowContext};
use crate::bind::token::token_range;
use crate::error::{DiagnosticCode, PlanError, PlanErrorKind};
use crate::expr::{BindContext, BindValues, Term};
use crate::plan::{FilterTest, Like, NamedElements, ReadPlan, Restrictions, TermsTest, ValueSet};

/// The request's page size and paging state.
#[derive(Debug, Clone, Copy)]
pub struct Paging<'a> {
    /// Rows a page; `None` without paging.
    pub rows: Option<u32>,
    /// Where the page before ended, as the client got it.
    pub state: Option<&'a [u8]>,
    /// The most bytes a page may hold.
    pub bytes: u64,
    /// The most tombstones a page may walk over.
    pub tombstones: u64,
}

/// How many rows an aggregate fetches at a time, at least and at most; in between it follows the client's page size, so that
/// limits for a page hold for what the client calls one.
const AGGREGATE_PAGE_ROWS: (u64, u64) = (100, 10_000);

impl ReadPlan {
    /// Clock, randomness and bound values for the rows of one request.
    pub fn row_context<V: BindValues + ?Sized>(&self, values: &V, ctx: &BindContext) -> RowContext {
        self.projection.context(values, ctx)
    }

    /// The command for these values.
    ///
    /// # Errors
    /// `INVALID` when a value does not fit; `PROTOCOL_ERROR` when the paging state is damaged.
    pub fn bind<V: BindValues + ?Sized>(
        &self,
        values: &V,
        ctx: &BindContext,
        paging: &Paging<'_>,
    ) -> Result<ReadCommand, PlanError> {
        let names_partitions = self.restrictions.names_partitions();
        let slices = if self.table.clustering().is_empty() && names_partitions {
            // The one row of each partition, so that the storage may look it up instead of scanning.
            Slices::row(&[])
        } else {
            let clustering = &self.restrictions.clustering;
            clustering.slices(&self.table, values, ctx)?
        };
        let row_limit = Self::row_limit(self.limit.as_ref(), "LIMIT", values, ctx)?;
        let per_partition_limit = Self::row_limit(
            self.per_partition_limit.as_ref(),
            "PER PARTITION LIMIT",
            values,
            ctx,
        )?;
        let resume = match paging.state {
            None => None,
            Some(state) if self.is_aggregate() => Some(Box::new(Position {
                remaining_rows: None,
                remaining_in_partition: None,
                ..self.resume(state)?
            })),
            Some(state) => Some(Box::new(self.resume(state)?)),
        };
        let rows = match paging.rows {
            rows if self.is_aggregate() => {
                let (least, most) = AGGREGATE_PAGE_ROWS;
                rows.map_or(most, |rows| u64::from(rows).clamp(least, most))
            }
            Some(rows) => u64::from(rows).max(1),
            None => u64::MAX,
        };
        let partitions = match slices.as_slice() {
            [] => Partitions::Keys(Vec::new()),
            _ => self.partitions(values, ctx)?,
        };
        let cross_partition_order = self.ordered_across.is_some()
            && matches!(&partitions, Partitions::Keys(keys) if !keys.is_empty());
        if cross_partition_order && paging.rows.is_some() {
            return Err(PlanError::invalid(
                "Cannot page queries with both ORDER BY and a IN restriction on the partition key",
            )
            .help("disable paging for this query, or remove one of them and sort on the client")
            .with_code(DiagnosticCode::Paging));
        }
        // LIMIT counts in the order of all partitions; each of them may have the first rows.
        let (row_limit, per_partition_limit) = match (cross_partition_order, row_limit) {
            (true, Some(limit)) => {
                let each = per_partition_limit.unwrap_or(limit);
                (None, Some(each.min(limit)))
            }
            (true, None) | (false, _) => (row_limit, per_partition_limit),
        };
        let mut command = ReadCommand {
            table: self.table.id,
            partitions,
            slices,
            order: self.order,
            columns: self.bound_columns(values),
            statics: self.statics,
            distinct: self.distinct,
            filter: if names_partitions && self.restrictions.filters.is_empty() {
                Filter::default()
            } else {
                self.restrictions
                    .filter(&self.table, names_partitions, values, ctx)?
            },
            // Limits count the rows of the result, which are groups then.
            row_limit: row_limit.filter(|_| !self.is_aggregate()),
            per_partition_limit: per_partition_limit.filter(|_| !self.is_aggregate()),
            page: PageLimit {
                rows,
                bytes: paging.bytes,
                tombstones: paging.tombstones,
                ..PageLimit::NONE
            },
            now: ctx.now,
            resume,
            narrowing: None,
            rows: None,
            driving: None,
            nearest: None,
            bypass_cache: self.bypass_cache,
        };
        if let Some(nearest) = &self.nearest {
            nearest.bind(&mut command, values, ctx)?;
        }
        Ok(command)
    }

    /// The columns to read, now that the keys of elements such as `m[?]` are known.
    #[inline]
    fn bound_columns<V: BindValues + ?Sized>(&self, values: &V) -> ColumnSet {
        if self.elements.is_empty() {
            self.columns.clone()
        } else {
            NamedElements::bind(&self.elements, &self.columns, values)
        }
    }

    /// How the rows of the answer must be put into order, if the command does not see to it.
    ///
    /// # Errors
    /// As [`ReadPlan::bind`].
    pub fn cross_partition_order<V: BindValues + ?Sized>(
        &self,
        values: &V,
        ctx: &BindContext,
    ) -> Result<Option<CrossPartitionOrder>, PlanError> {
        let Some(columns) = self.ordered_across else {
            return Ok(None);
        };
        Ok(Some(CrossPartitionOrder {
            columns,
            order: self.order,
            limit: Self::row_limit(self.limit.as_ref(), "LIMIT", values, ctx)?,
        }))
    }

    /// What takes the rows of an aggregate, for one page of the client.
    ///
    /// # Errors
    /// As [`ReadPlan::bind`].
    pub fn groups<V: BindValues + ?Sized>(
        &self,
        values: &V,
        ctx: &BindContext,
        paging: &Paging<'_>,
    ) -> Result<Groups, PlanError> {
        // A clause that is absent or unset limits nothing.
        let limit = |term: &Option<Term>, clause| {
            Self::row_limit(term.as_ref(), clause, values, ctx)
                .map(|limit| limit.unwrap_or(u64::MAX))
        };
        let limits = GroupLimits {
            all: limit(&self.limit, "LIMIT")?,
            per_partition: limit(&self.per_partition_limit, "PER PARTITION LIMIT")?,
            page: paging.rows.map_or(u64::MAX, u64::from),
            bytes: paging.bytes,
        };
        Ok(Groups::new(
            limits,
            paging.state.map(|state| self.resume(state)).transpose()?,
        ))
    }

    fn resume(&self, state: &[u8]) -> Result<Position, PlanError> {
        let damaged = |why: String| {
            PlanError::invalid(format!("Invalid value for the paging state: {why}"))
                .kind(PlanErrorKind::Protocol)
                .with_code(DiagnosticCode::Paging)
        };
        let named = state.split_last_chunk::<16>();
        let named = named.and_then(|(body, table)| Some((Position::decode(body).ok()?, table)));
        let position = match named {
            Some((position, table)) if table == self.table.id.0.as_bytes() => position,
            // Until an upgrade is finalized, a state does not name its table, and no table is renamed.
            None if self.table.renames == 0 => {
                Position::decode(state).map_err(|error| damaged(error.to_string()))?
            }
            Some(_) | None => {
                // A rename is no fault of the client, and drivers close their connection after a protocol error.
                return Err(PlanError::invalid(
                    "Invalid value for the paging state: it belongs to another statement, or to a table that was renamed or dropped since",
                )
                .with_code(DiagnosticCode::Paging));
            }
        };
        let keys = self.table.partition_key().len();
        if let Err(error) = position.key.components(keys) {
            return Err(damaged(format!("it belongs to another statement: {error}")));
        }
        if !position.is_in(&self.table) {
            return Err(damaged("its token does not match its key".to_owned()));
        }
        Ok(position)
    }

    #[inline(always)]
    pub(super) fn row_limit<V: BindValues + ?Sized>(
        term: Option<&Term>,
        clause: &str,
        values: &V,
        ctx: &BindContext,
    ) -> Result<Option<u64>, PlanError> {
        term.map_or(Ok(None), |term| Self::limit_of(term, clause, values, ctx))
    }

    fn limit_of<V: BindValues + ?Sized>(
        term: &Term,
        clause: &str,
        values: &V,
        ctx: &BindContext,
    ) -> Result<Option<u64>, PlanError> {
        match term.evaluate(values, ctx)? {
            Bound::Unset => Ok(None),
            Bound::Null => Err(PlanError::invalid(format!(
                "Invalid null value of {clause}"
            ))),
            Bound::Value(bytes) => {
                let limit = <[u8; 4]>::try_from(&*bytes).map(i32::from_be_bytes);
                match limit.ok().and_then(|limit| u64::try_from(limit).ok()) {
                    Some(limit) if limit > 0 => Ok(Some(limit)),
                    _ => Err(PlanError::invalid(format!(
                        "{clause} must be strictly positive"
                    ))),
                }
            }
        }
    }

    fn partitions<V: BindValues + ?Sized>(
        &self,
        values: &V,
        ctx: &BindContext,
    ) -> Result<Partitions, PlanError> {
        let tokens = &self.restrictions.tokens;
        if !self.restrictions.names_partitions() {
            if self.restrictions.is_unsatisfiable(&self.table) {
                return Ok(Partitions::Keys(Vec::new()));
            }
            let (start, mut end) = token_range(tokens, &self.table, values, ctx)?;
            // No partition has the smallest token: where a range ends, it means the end of the ring.
            if let ops::Bound::Included(Token(i64::MIN)) | ops::Bound::Excluded(Token(i64::MIN)) =
                end
            {
                end = ops::Bound::Unbounded;
            }
            return Ok(Partitions::Range { start, end });
        }
        let columns = self.table.partition_key();
        let choices = &self.restrictions.partition;
        let mut keys = if choices.iter().all(|choice| one_of(choice).is_some()) {
            let terms = choices
                .iter()
                .map(|choice| one_of(choice).unwrap_or(&Term::Null));
            vec![with_key(terms.zip(columns), values, ctx, partition_key)?]
        } else {
            partition_keys(choices.iter().flatten(), &self.table, values, ctx)?
        };
        if !tokens.is_empty() {
            let range = token_range(tokens, &self.table, values, ctx)?;
            keys.retain(|key| range.contains(&self.table.token(key)));
        }
        Ok(Partitions::Keys(keys))
    }
}

impl Restrictions {
    /// The conditions that rows are tested for. Those on the partition key are first, unless it is looked up.
    fn filter<V: BindValues + ?Sized>(
        &self,
        table: &Table,
        looks_up_keys: bool,
        values: &V,
        ctx: &BindContext,
    ) -> Result<Filter, PlanError> {
        let mut comparisons = Vec::new();
        if !looks_up_keys {
            for (choice, column) in self.partition.iter().zip(table.partition_key()) {
                let Some(choice) = choice else { continue };
                comparisons.push(Comparison {
                    column: column.id(),
                    predicate: Predicate::In(choice.operands(&column.name, values, ctx)?.into()),
                });
            }
        }
        for term in &self.filters {
            comparisons.push(Comparison {
                column: term.column.id(),
                predicate: predicate(&term.test, &term.column.name, values, ctx)?,
            });
        }
        Ok(Filter::new(comparisons, self.excluded_indexes.clone()))
    }

    /// The base rows that a view with this WHERE clause has.
    pub(crate) fn row_selection<V: BindValues + ?Sized>(
        &self,
        base: &Table,
        values: &V,
        ctx: &BindContext,
    ) -> Result<RowSelection, PlanError> {
        Ok(RowSelection {
            slices: self.clustering.slices(base, values, ctx)?,
            filter: self.filter(base, false, values, ctx)?,
        })
    }
}

/// The term of an equality.
fn one_of(choice: &Option<ValueSet>) -> Option<&Term> {
    choice.as_ref()?.single()
}

fn predicate<V: BindValues + ?Sized>(
    test: &FilterTest,
    name: &str,
    values: &V,
    ctx: &BindContext,
) -> Result<Predicate, PlanError> {
    let inner = |test| predicate(test, name, values, ctx).map(Box::new);
    let operand = |term: &Term| {
        key_value(term, name, values, ctx).map(|value| Bytes::copy_from_slice(&value))
    };
    Ok(match test {
        FilterTest::Compare(op, value) => Predicate::Compare(operator(*op), operand(value)?),
        FilterTest::In(choice) => Predicate::In(choice.operands(name, values, ctx)?.into()),
        FilterTest::Contains(value) => Predicate::Contains(operand(value)?),
        FilterTest::ContainsKey(value) => Predicate::ContainsKey(operand(value)?),
        FilterTest::Entry(key, value) => Predicate::Entry {
            key: operand(key)?,
            value: operand(value)?,
        },
        FilterTest::Like(pattern) => like(operand(pattern)?)?,
        FilterTest::Prefix(pattern) => match operand(pattern)? {
            pattern if is_prefix_pattern(&pattern) => like(pattern)?,
            _ => {
                return Err(needs_filtering(
                    name,
                    "an index serves only patterns of the form 'text%'",
                ));
            }
        },
        FilterTest::Terms(test) => {
            Predicate::Terms(Box::new(terms(test, name, &operand(&test.operand)?)?))
        }
        FilterTest::IsNull => Predicate::IsNull,
        FilterTest::IsNotNull => Predicate::IsNotNull,
        FilterTest::Not(test) => Predicate::Not(inner(test)?),
        FilterTest::Part(key, test) => Predicate::Part(operand(key)?, inner(test)?),
    })
}

fn needs_filtering(column: &str, why: &str) -> PlanError {
    PlanError::invalid(format!(
        "This LIKE on {column} needs ALLOW FILTERING: {why}"
    ))
    .with_code(DiagnosticCode::Filtering)
}

/// In the pattern of a SASI index, `%` is a wildcard at the ends only, and `_` is a letter.
fn terms(test: &TermsTest, column: &str, operand: &[u8]) -> Result<TermMatch, PlanError> {
    /// Each term of a row is compared with each of the operand.
    const TERMS_MAX: usize = 256;
    let text = String::from_utf8_lossy(operand);
    let (kind, text) = match (test.like, text.strip_prefix('%'), text.strip_suffix('%')) {
        (None, ..) | (_, None, None) => (TermTest::Equal, &*text),
        (_, None, Some(prefix)) => (TermTest::Prefix, prefix),
        (_, Some(suffix), None) => (TermTest::Suffix, suffix),
        (_, Some(rest), Some(_)) => (TermTest::Substring, rest.strip_suffix('%').unwrap_or(rest)),
    };
    if test.like.is_some() && text.is_empty() {
        return Err(PlanError::invalid("LIKE value can't be empty."));
    }
    if test.like == Some(Like::AtStart) && matches!(kind, TermTest::Suffix | TermTest::Substring) {
        return Err(needs_filtering(
            column,
            "a leading % needs an index in mode CONTAINS",
        ));
    }
    let terms = TermMatch::new(test.target, test.analysis, kind, text);
    if terms.operands.len() > TERMS_MAX {
        return Err(
            PlanError::invalid(format!("a LIKE pattern is limited to {TERMS_MAX} terms"))
                .with_code(DiagnosticCode::Limit),
        );
    }
    Ok(terms)
}

fn like(pattern: Bytes) -> Result<Predicate, PlanError> {
    // Such a pattern may be tried at each letter of a text.
    let is_slow = pattern.contains(&b'_') || pattern.contains(&b'\\');
    if pattern.len() > if is_slow { 64 } else { 512 } {
        let why = "a LIKE pattern is limited to 512 bytes, or 64 if it contains _ or \\";
        return Err(PlanError::invalid(why).with_code(DiagnosticCode::Limit));
    }
    Ok(Predicate::Like(pattern))
}

pub(super) fn operator(op: ast::ComparisonOperator) -> Operator {
    match op {
        ast::ComparisonOperator::Equal => Operator::Eq,
        ast::ComparisonOperator::NotEqual => Operator::NotEq,
        ast::ComparisonOperator::Less => Operator::Lt,
        ast::ComparisonOperator::LessOrEqual => Operator::LtEq,
        ast::ComparisonOperator::Greater => Operator::Gt,
        ast::ComparisonOperator::GreaterOrEqual => Operator::GtEq,
    }
}
