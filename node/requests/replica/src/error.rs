//! Errors of reads and writes. Replicas and coordinators share them, since a replica's error is passed on to the client.
//!
//! The variant of a [`WriteError`] or [`ReadError`] decides the error code and whether a retry is safe; its cause says what
//! happened. Between nodes only the variant and the text are sent.

mod message;
mod quorum;
mod read;
mod shard;
mod write;

pub use message::{MessageError, ReplicaBehind};
pub use quorum::{ResponseCounts, Unavailable};
pub use read::{ReadCause, ReadError};
pub use shard::{ApplyError, FetchError, NoResponse};
pub use write::{WriteCause, WriteError};

#[cfg(test)]
mod tests {
    use super::*;

    /// Every request moves a `Result` with one of them.
    #[test]
    fn errors_stay_small() {
        assert!(size_of::<WriteError>() <= 48);
        assert!(size_of::<ReadError>() <= 48);
    }

    #[test]
    fn too_many_tombstones_name_the_option_that_purges_them() {
        let text = ReadError::Tombstones(7).to_string();
        assert!(text.contains("tombstone_gc"), "{text}");
    }
}
