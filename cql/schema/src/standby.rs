//! What a table knows of the follower that keeps it current. It is no part of the table's definition.

use std::fmt;

use cql_types::{CqlType, Uuid, WriteTime, to_text};

use crate::error::SchemaError;

/// The name of the table with the follower's positions, in each keyspace that has a followed table.
pub const STANDBY_POSITIONS: &str = "messina_standby";

/// Tells that table from a user's of the same name.
pub const STANDBY_POSITIONS_COMMENT: &str = "Internal: the positions of the standby's follower";

/// The standby state of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Standby {
    pub state: StandbyState,
    /// When the table entered that state.
    pub since: WriteTime,
    /// Writes that were admitted under an earlier version of the table must fail, because they might not be admitted now.
    pub fenced_at: WriteTime,
    /// The only follower that may write.
    pub follower: Uuid,
    /// An opaque ID of the source cluster.
    pub source: String,
    /// The ID of the table there.
    pub source_table: Uuid,
    pub is_read_only: bool,
    /// Milliseconds by the source's clock up to which a promoted table has all changes.
    pub whole_until: Option<i64>,
    /// Who has stopped the table, or why it must be copied again, and when.
    pub cause: Option<String>,
}

/// How a table relates to its source.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StandbyState {
    /// The rows are being copied, or are not exact yet.
    Copying,
    /// The table is exact.
    Following,
    /// The source has dropped the table.
    Detached,
    /// Somebody else has written too much.
    Stopped,
    /// It is an ordinary table.
    Promoted,
}

impl StandbyState {
    const ALL: [Self; 5] = [
        Self::Copying,
        Self::Following,
        Self::Detached,
        Self::Stopped,
        Self::Promoted,
    ];

    /// Its name in the option and in `system.messina_standby_tables`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Copying => "copying",
            Self::Following => "following",
            Self::Detached => "detached",
            Self::Stopped => "stopped",
            Self::Promoted => "promoted",
        }
    }

    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|state| state.name() == name)
    }
}

impl fmt::Display for StandbyState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl Standby {
    /// The name of the table option.
    pub const NAME: &str = "standby";

    /// Whether a follower writes to the table.
    #[must_use]
    pub const fn is_followed(&self) -> bool {
        matches!(self.state, StandbyState::Copying | StandbyState::Following)
    }

    /// Whether this follower does.
    #[must_use]
    pub fn is_followed_by(&self, follower: Uuid) -> bool {
        self.is_followed() && self.follower == follower
    }

    /// Whether all other writers are refused.
    #[must_use]
    pub const fn refuses_others(&self) -> bool {
        self.is_read_only && (self.is_followed() || matches!(self.state, StandbyState::Detached))
    }

    /// Whether other writers are allowed, and must tell the follower what they write.
    #[must_use]
    pub const fn notes_others(&self) -> bool {
        self.is_followed() && !self.is_read_only
    }

    /// Whether the TTL column must delete nothing. The follower brings the deletions of the source, and may yet bring a renewal.
    #[must_use]
    pub const fn suspends_expiry(&self) -> bool {
        matches!(self.state, StandbyState::Copying) || self.refuses_others()
    }

    /// The text for [`Standby::cause`].
    #[must_use]
    pub fn cause_of(what: &str, at: WriteTime) -> String {
        let time = to_text(&CqlType::Timestamp, &at.millis().to_be_bytes());
        format!("{what} at {}", time.unwrap_or_default())
    }

    /// Rejects a write to its table, which has these names, by a follower or by somebody else.
    ///
    /// # Errors
    /// The follower is shut out, or the table is read-only.
    pub fn check_writer(
        &self,
        (keyspace, name): (&str, &str),
        follower: Option<Uuid>,
    ) -> Result<(), SchemaError> {
        let why = match follower {
            None if self.refuses_others() => format!(
                "{keyspace}.{name} is a read-only standby, which only its follower writes to; write to its source, or run `messina promote`"
            ),
            None => return Ok(()),
            Some(id) if self.is_followed_by(id) => return Ok(()),
            Some(_) if self.is_followed() => format!(
                "The follower is shut out: the follower {} has taken {keyspace}.{name} over",
                self.follower
            ),
            Some(_) => {
                let cause = self.cause.as_ref().map(|cause| format!(" ({cause})"));
                let (state, cause) = (self.state, cause.unwrap_or_default());
                format!("The follower is shut out: {keyspace}.{name} is {state}{cause}")
            }
        };
        Err(SchemaError::invalid(why))
    }
}
