//! The engine's errors, in the words of the trait.

use std::io;

use backend::Error;
use rustix::io::Errno;

/// Translates an error of the engine that came while `doing` something.
pub(crate) fn translate(doing: &'static str, error: lsm_tree::Error) -> Error {
    match error {
        lsm_tree::Error::Io(source) => Error::io(doing, source),
        lsm_tree::Error::InvalidVersion(version) => Error::Format {
            what: format!("version {version} of lsm-tree's format where version 3 was expected"),
        },
        damage => Error::Corrupt {
            what: format!("could not {doing}: {}", describe_damage(&damage)),
        },
    }
}

/// Whether an error is one that a salvage may end.
pub(crate) fn is_damage(error: &Error) -> bool {
    matches!(error, Error::Corrupt { .. })
        || matches!(error, Error::Io { source, .. } if is_unreadable(source))
}

/// Whether an error is that of a bad sector or of a truncated file.
pub(crate) fn is_unreadable(error: &io::Error) -> bool {
    Errno::from_io_error(error) == Some(Errno::IO) || error.kind() == io::ErrorKind::UnexpectedEof
}

/// Says what is wrong with stored bytes. The tree's own message is a dump of its error.
#[must_use]
pub fn describe_damage(error: &lsm_tree::Error) -> String {
    match error {
        lsm_tree::Error::ChecksumMismatch { .. } => {
            "a block of a data file has a checksum mismatch".to_owned()
        }
        lsm_tree::Error::Decompress(_) => {
            "a block of a data file cannot be decompressed".to_owned()
        }
        lsm_tree::Error::Unrecoverable => "a data file is missing or unreadable".to_owned(),
        other => format!("a data file is malformed ({other:?})"),
    }
}
