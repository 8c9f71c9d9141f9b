//! Deletes the rows of a view that no base row derives.

use std::ops::Bound;

use cql_mutation::Partitions;
use cql_schema::Table;
use cql_types::Token;

use super::check::ViewCheck;
use super::cursor::{CheckCursor, CheckRange, CheckedTable};
use super::error::ViewCheckError;
use crate::coordinator::Coordinator;

/// The first and the last token of each range.
fn token_ranges(view: &Table, partitions: &Partitions) -> Vec<(Token, Token)> {
    match partitions {
        Partitions::Keys(keys) => keys
            .iter()
            .map(|key| view.token(key))
            .map(|token| (token, token))
            .collect(),
        Partitions::Range { start, end } => {
            let token = |bound: &Bound<Token>, step: i64, open: Token| match *bound {
                Bound::Included(token) => Some(token),
                Bound::Excluded(token) => token.0.checked_add(step).map(Token),
                Bound::Unbounded => Some(open),
            };
            let range = token(start, 1, Token::MIN).zip(token(end, -1, Token::MAX));
            Vec::from_iter(range.filter(|(first, last)| first <= last))
        }
    }
}

/// Runs the view's half of a check with repair over some partitions.
///
/// # Errors
/// As [`ViewCheck::check_page`]; some rows may be deleted.
///
/// # Cancel safety
/// As after an error.
pub async fn prune_view(
    coordinator: &Coordinator,
    view: &Table,
    partitions: &Partitions,
) -> Result<(), ViewCheckError> {
    let (mut check, table) = (
        ViewCheck::new(coordinator, view.id, true, 1),
        CheckedTable::View,
    );
    for (first, last) in token_ranges(view, partitions) {
        let mut cursor = CheckCursor::new(CheckRange { table, first, last });
        while !cursor.is_done() {
            check.check_page(&mut cursor).await?;
        }
    }
    check.confirm_suspects().await
}
