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

impl StepError {
    /// Says where it has happened.
    #[must_use]
    pub fn context(mut self, place: &str) -> Self {
        let (Self::Transient(why) | Self::Permanent(why)) = &mut self;
        *why = format!("{place}: {why}");
        self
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
