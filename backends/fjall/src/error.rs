//! fjall's errors in the words of the storage trait.

use std::io;

use backend::Error;
use backend_lsm::describe_damage;

/// Says what failed while the engine was doing something.
pub(crate) fn translate(doing: &'static str, error: fjall::Error) -> Error {
    match error {
        fjall::Error::Io(source) | fjall::Error::Storage(fjall::LsmError::Io(source)) => {
            Error::io(doing, source)
        }
        fjall::Error::InvalidVersion(_)
        | fjall::Error::Storage(fjall::LsmError::InvalidVersion(_)) => Error::Format {
            what: format!("{error} where version 3 of fjall's format was expected"),
        },
        fjall::Error::Poisoned => Error::io(
            doing,
            io::Error::other("a compaction has failed; the database will be reopened"),
        ),
        fjall::Error::Storage(damage) => Error::Corrupt {
            what: format!("could not {doing}: {}", describe_damage(&damage)),
        },
        other => Error::Corrupt {
            what: format!("could not {doing}: {other}"),
        },
    }
}
