//! `/limits` and `/errors`: pages of the manual that error messages refer to, for users without a checkout.
//!
//! The crate's `docs/` holds symbolic links to them, which `cargo package` replaces with the files.

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;

use super::endpoint::{Endpoint, Handler};
use crate::rest::endpoint::HandlerResult;

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/limits",
        "the limits of this version and its differences from Apache Cassandra, as Markdown",
        Handler::Sync(|_, _| {
            let pages = concat!(
                include_str!("../../docs/limits.md"),
                "\n",
                include_str!("../../docs/compatibility.md"),
            );
            text(pages)
        }),
    )
    .public(),
    Endpoint::get(
        "/errors",
        "the error codes, with causes and remedies, as Markdown",
        Handler::Sync(|_, _| text(include_str!("../../docs/errors.md"))),
    )
    .public(),
];

fn text(page: &'static str) -> HandlerResult {
    Ok(([(CONTENT_TYPE, "text/plain; charset=utf-8")], page).into_response())
}

/// The table of missing features on the page of limits: area and features, in Markdown.
pub fn missing_features() -> impl Iterator<Item = (&'static str, &'static str)> {
    let lines = include_str!("../../docs/limits.md").lines();
    let rows = lines.skip_while(|line| !line.starts_with("|---")).skip(1);
    rows.map_while(|row| {
        row.strip_prefix("| ")?
            .strip_suffix(" |")?
            .split_once(" | ")
    })
}
