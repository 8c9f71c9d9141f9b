//! Turns the command of a SELECT with `ANN OF` into a vector search.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use cql_mutation::{Nearest, Partitions, ReadCommand};
use cql_types::Token;

use crate::bind::keys::key_value;
use crate::error::{DiagnosticCode, PlanError, PlanErrorKind};
use crate::expr::{BindContext, BindValues};
use crate::plan::NearestTerm;

impl NearestTerm {
    #[inline(never)]
    pub(super) fn bind<V: BindValues + ?Sized>(
        &self,
        command: &mut ReadCommand,
        values: &V,
        ctx: &BindContext,
    ) -> Result<(), PlanError> {
        let name = &self.column.name;
        if command.rows_left() > Self::LIMIT_MAX {
            return Err(Self::bad_limit());
        }
        if command.resume.is_some() {
            return Err(PlanError::invalid(
                "Invalid value for the paging state: a vector search has one page",
            )
            .kind(PlanErrorKind::Protocol)
            .with_code(DiagnosticCode::Paging));
        }
        let vector = key_value(&self.vector, name, values, ctx)?;
        if let Err(error) = self.index.check(&vector) {
            return Err(PlanError::invalid(format!(
                "Cannot search column {name} for this vector: {error}"
            )));
        }
        command.page.rows = u64::MAX;
        command.nearest = Some(Arc::new(Nearest {
            column: self.column.id(),
            similarity: self.index.similarity,
            vector: Bytes::copy_from_slice(&vector),
            ranges: Vec::from_iter(tokens(&command.partitions)),
        }));
        Ok(())
    }
}

/// The first and last token of a range that is not empty.
fn tokens(partitions: &Partitions) -> Option<(Token, Token)> {
    let Partitions::Range { start, end } = partitions else {
        return None;
    };
    let first = match *start {
        Bound::Unbounded => Token::MIN,
        Bound::Included(token) => token,
        Bound::Excluded(token) => token.next()?,
    };
    let last = match *end {
        Bound::Unbounded => Token::MAX,
        Bound::Included(token) => token,
        Bound::Excluded(token) => Token(token.0.checked_sub(1)?),
    };
    (first <= last).then_some((first, last))
}
