//! The tokens that a request asks for.

use std::ops::Bound;

use cql_schema::Table;
use cql_types::Token;

use crate::bind::keys::{key_value, partition_key};
use crate::error::PlanError;
use crate::expr::{BindContext, BindValues};
use crate::plan::{RangeOp, TOKEN_NAME, TokenBound, TokenTerm};

impl TokenTerm {
    fn evaluate<V: BindValues + ?Sized>(
        &self,
        table: &Table,
        values: &V,
        ctx: &BindContext,
    ) -> Result<Token, PlanError> {
        match self {
            Self::Number(term) => {
                let bytes = key_value(term, TOKEN_NAME, values, ctx)?;
                <[u8; 8]>::try_from(&*bytes)
                    .map(|bytes| Token(i64::from_be_bytes(bytes)))
                    .map_err(|_| PlanError::invalid("a token must be a bigint"))
            }
            Self::Key(terms) => {
                let parts = terms
                    .iter()
                    .map(|term| key_value(term, TOKEN_NAME, values, ctx))
                    .collect::<Result<Vec<_>, _>>()?;
                let parts: Vec<&[u8]> = parts.iter().map(|part| &**part).collect();
                // No partition has an empty key, but it has a token.
                if let [[]] = parts.as_slice() {
                    return Ok(Token(i64::MIN));
                }
                Ok(table.token(&partition_key(&parts)?))
            }
        }
    }
}

/// The tokens that all bounds let in.
pub(crate) fn token_range<V: BindValues + ?Sized>(
    bounds: &[TokenBound],
    table: &Table,
    values: &V,
    ctx: &BindContext,
) -> Result<(Bound<Token>, Bound<Token>), PlanError> {
    let (mut start, mut end) = (Bound::Unbounded, Bound::Unbounded);
    for TokenBound { op, term } in bounds {
        let token = term.evaluate(table, values, ctx)?;
        match op {
            None => {
                start = Bound::Included(token);
                end = Bound::Included(token);
            }
            Some(RangeOp::Greater) => start = Bound::Excluded(token),
            Some(RangeOp::GreaterOrEqual) => start = Bound::Included(token),
            Some(RangeOp::Less) => end = Bound::Excluded(token),
            Some(RangeOp::LessOrEqual) => end = Bound::Included(token),
        }
    }
    Ok((start, end))
}
