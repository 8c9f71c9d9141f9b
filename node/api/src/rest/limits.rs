//! The pages about what this version lacks and about errors, for who has no checkout: messages to clients name them.

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;

use super::endpoint::{Endpoint, Run};
use crate::rest::endpoint::Answered;

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/limits",
        "what this version does not do yet, and where it answers otherwise than Apache Cassandra",
        Run::Now(|_, _| {
            let pages = concat!(
                include_str!("../../../../docs/guide/limits.md"),
                "\n",
                include_str!("../../../../docs/guide/compatibility.md"),
            );
            text(pages)
        }),
    )
    .harmless(),
    Endpoint::get(
        "/errors",
        "what the code at the end of an error means, and what to do",
        Run::Now(|_, _| text(include_str!("../../../../docs/reference/errors.md"))),
    )
    .harmless(),
];

fn text(page: &'static str) -> Answered {
    Ok(([(CONTENT_TYPE, "text/plain; charset=utf-8")], page).into_response())
}
