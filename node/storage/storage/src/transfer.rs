//! Data that leaves or arrives in bulk: for streams, repair, backups and the archive of writes.

pub(crate) mod file_stream;
pub(crate) mod import;
pub(crate) mod log_capture;
pub(crate) mod passed_deletions;
pub(crate) mod pieces;
pub(crate) mod repair;
