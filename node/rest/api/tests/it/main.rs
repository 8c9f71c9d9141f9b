//! REST and metrics over a fake node: every endpoint word for word, bounds, time, sockets, and the page in `docs/`.
#![expect(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test may stop at the first surprise"
)]

mod bounds;
mod cross_site;
mod docs;
mod fake;
mod metrics;
mod protection;
mod query;
mod scripts;
mod sockets;
mod swagger;
