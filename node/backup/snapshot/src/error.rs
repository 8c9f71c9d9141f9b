//! Why a step has failed.

use node_env::spawn::OffloadError;
use serde::{Deserialize, Serialize};

use crate::format::FormatError;

/// Why a step has failed, for the operator.
#[derive(Debug, Clone, thiserror::Error, Serialize, Deserialize)]
pub enum StepError {
    /// The same step may succeed later.
    #[error("{0}")]
    Transient(String),
    /// The operator must act.
    #[error("{0}")]
    Permanent(String),
}

/// A variant of its own would be unknown to the previous release.
const STALLED: &str = "gave up waiting for ";

impl StepError {
    /// A wait that has made no progress for so many seconds.
    #[must_use]
    pub fn stall(what: &str, seconds: u32) -> Self {
        Self::Transient(format!("{STALLED}{what} after {seconds} s"))
    }

    /// Whether it is such a wait, which has used up the time for retries.
    #[must_use]
    pub fn is_stall(&self) -> bool {
        matches!(self, Self::Transient(why) if why.contains(STALLED))
    }

    /// Says where it has happened.
    #[must_use]
    pub fn context(mut self, place: &str) -> Self {
        let (Self::Transient(why) | Self::Permanent(why)) = &mut self;
        *why = format!("{place}: {why}");
        self
    }

    /// The reason without the place that [`Self::context`] has put before it, if it is that place.
    /// Nodes send errors as text, so the place cannot be a field.
    #[must_use]
    pub fn without_context(&self, place: &str) -> &str {
        let (Self::Transient(why) | Self::Permanent(why)) = self;
        why.strip_prefix(&format!("{place}: ")).unwrap_or(why)
    }
}

macro_rules! from {
    ($kind:ident: $($error:ty),+) => {$(
        impl From<$error> for StepError {
            fn from(error: $error) -> Self {
                Self::$kind(error.to_string())
            }
        }
    )+};
}

from!(Transient: OffloadError, node_env::Injected, node_replica::FetchError);
from!(Permanent: FormatError, node_env::FileError, cql_schema::SchemaError);

impl From<node_storage::StorageError> for StepError {
    fn from(error: node_storage::StorageError) -> Self {
        if matches!(error, node_storage::StorageError::Stopped) {
            Self::Transient(error.to_string())
        } else {
            Self::Permanent(error.to_string())
        }
    }
}

impl From<backend::Error> for StepError {
    fn from(error: backend::Error) -> Self {
        node_storage::StorageError::from(error).into()
    }
}

impl From<StepError> for String {
    fn from(error: StepError) -> Self {
        error.to_string()
    }
}
