//! Why expired rows were not deleted.

use node_coordinator::{CasError, ReadError, WriteError};
use node_env::Injected;
use node_group0::Group0Error;
use system_tables::TableError;

#[derive(Debug, thiserror::Error)]
pub(crate) enum ExpiryError {
    #[error("row_ttl_enabled is false")]
    Disabled,
    #[error("the clock of this node is not confirmed by the other nodes; synchronize the clocks")]
    UncheckedClock,
    #[error(
        "the clock has not proved stable since its jump or the node's start; wait, or confirm it with POST /messina/clock"
    )]
    UnstableClock,
    #[error("the table is being restored")]
    Restoring,
    #[error("the table is a standby, whose rows expire on its source")]
    Standby,
    #[error("the table has been altered, truncated or dropped")]
    TableChanged,
    #[error("cannot confirm that the schema is current: {0}")]
    Unconfirmed(#[from] Group0Error),
    #[error("cannot scan the table: {0}")]
    Scan(ReadError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Write(#[from] WriteError),
    #[error(transparent)]
    Cas(#[from] CasError),
    #[error(transparent)]
    Table(#[from] TableError),
    #[error(transparent)]
    Injected(#[from] Injected),
}

impl ExpiryError {
    /// Whether the following rows would fail too, so that their tablet must wait.
    pub(crate) fn blocks_tablet(&self) -> bool {
        match self {
            Self::Disabled
            | Self::UncheckedClock
            | Self::UnstableClock
            | Self::Restoring
            | Self::Standby
            | Self::TableChanged
            | Self::Unconfirmed(_)
            | Self::Scan(_)
            | Self::Read(ReadError::Unavailable(_))
            | Self::Write(WriteError::Unavailable(_))
            | Self::Cas(CasError::Refused(WriteError::Unavailable(_))) => true,
            Self::Read(_) | Self::Write(_) | Self::Cas(_) | Self::Table(_) | Self::Injected(_) => {
                false
            }
        }
    }
}
