//! Where `@writable` and `@companion` may stand.

use crate::codes;
use crate::diagnostic::Diagnostic;
use crate::model::{Home, Table};
use crate::source::Span;

pub(super) fn on_column(mark: Span) -> Diagnostic {
    let message = "this attribute applies to a table, not to a column";
    Diagnostic::error(codes::S0402, mark, message).help("put it after the name of the table")
}

pub(super) fn check(
    table: &Table,
    writable: Option<Span>,
    companion: Option<Span>,
) -> impl Iterator<Item = Diagnostic> {
    let writable = writable.and_then(|mark| check_writable(table, mark));
    let companion = companion.and_then(|mark| check_companion(table, mark));
    writable.into_iter().chain(companion)
}

fn check_writable(table: &Table, mark: Span) -> Option<Diagnostic> {
    let cause = match table.home {
        Home::Local | Home::Group0 | Home::Virtual => return None,
        Home::ShardLocal => "only its shard writes it",
        Home::Distributed => "permissions decide who writes it",
    };
    let message = format!("`{}` cannot be `@writable`: {cause}", table.full_name());
    Some(Diagnostic::error(codes::S0226, mark, message).help("remove the `@writable`"))
}

fn check_companion(table: &Table, mark: Span) -> Option<Diagnostic> {
    if table.home == Home::ShardLocal && table.space.is_none() {
        return None;
    }
    let message = format!(
        "`{}` is stored in the companion spaces of other tables",
        table.full_name()
    );
    Some(
        Diagnostic::error(codes::S0227, mark, message)
            .help("write `home shard_local`, and no `space`"),
    )
}
