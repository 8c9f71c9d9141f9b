//! Disk I/O through `io_uring`. Each user has another way to do the same work, and takes it when the
//! system gives no ring or an operation does not succeed.

mod page_fetcher;
#[cfg(target_os = "linux")]
mod ring;
mod synced_writer;
#[cfg(not(target_os = "linux"))]
mod unsupported;

pub use page_fetcher::PageFetcher;
pub use synced_writer::{SyncedWrite, SyncedWriter};
