//! Why a file of a location cannot be used. The remedies differ, and that for damage would destroy any other file.

use std::error::Error;

use node_snapshot::FormatError;

use crate::s3_error::S3Error;

/// `EIO`, `EBADMSG` and `EUCLEAN`, with which file systems report a bad block.
const BAD_BLOCK: [i32; 3] = [5, 74, 117];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Missing,
    /// It was read, and is not what was written.
    Damaged,
    /// This file is of no use here, but may be intact: it is of a newer release, or its disk reports an error.
    Unusable,
    /// Its storage class allows no reads.
    Archived,
    /// The cause is in the credentials, the network or the server, so it probably affects all files.
    Unreadable,
}

#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct FileError {
    pub(crate) fault: Fault,
    /// With the name of the file.
    pub(crate) message: String,
}

impl From<FileError> for String {
    fn from(error: FileError) -> Self {
        error.message
    }
}

/// The cause of that type, among those that the library has wrapped.
pub(crate) fn cause<T: Error + 'static>(error: &object_store::Error) -> Option<&T> {
    std::iter::successors(error.source(), |&error| error.source())
        .find_map(|error| error.downcast_ref())
}

impl Fault {
    pub(crate) fn of_read(error: &object_store::Error) -> Self {
        let code = cause::<std::io::Error>(error).and_then(std::io::Error::raw_os_error);
        if cause(error).is_some_and(S3Error::is_archived) {
            Self::Archived
        } else if code.is_some_and(|code| BAD_BLOCK.contains(&code)) {
            Self::Unusable
        } else {
            Self::Unreadable
        }
    }

    pub(crate) const fn of_format(error: &FormatError) -> Self {
        match error {
            FormatError::Newer(_) => Self::Unusable,
            FormatError::Damaged(_) => Self::Damaged,
        }
    }
}
