//! The names of backups.

use std::fmt;

use node_snapshot::Id;
use serde::{Deserialize, Serialize};

/// It lies in the last century that has a text.
const MILLIS_MAX: i64 = 250_000_000_000_000;

/// About the time at which a backup began, as in `20261227T093000.123Z`. Each backup of a location has a greater one than those
/// before it, also if a clock was set back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct BackupId(i64);

impl BackupId {
    /// The ID of a time in milliseconds since the epoch.
    #[must_use]
    pub fn at(millis: i64) -> Self {
        Self(millis.clamp(0, MILLIS_MAX))
    }

    /// The time of the backup, in milliseconds since the epoch.
    #[must_use]
    pub const fn millis(self) -> i64 {
        self.0
    }

    /// Reads exactly the text that an ID prints.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let id = Self::at(text.parse::<jiff::Timestamp>().ok()?.as_millisecond());
        (id.to_string() == text).then_some(id)
    }

    /// The ID of a data object that this backup writes.
    #[must_use]
    pub fn object(self, unique: u64) -> Id {
        Id((u128::from(self.0.unsigned_abs()) << 64) | u128::from(unique))
    }

    /// The backup that has written a data object.
    #[must_use]
    pub fn of_object(object: Id) -> Self {
        Self::at(i64::try_from(object.0 >> 64).unwrap_or(i64::MAX))
    }
}

impl fmt::Display for BackupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Ok(time) = jiff::Timestamp::from_millisecond(self.0) else {
            unreachable!("an ID is within the years that have a text")
        };
        f.write_str(&format!("{time:.3}").replace(['-', ':'], ""))
    }
}

impl From<BackupId> for String {
    fn from(id: BackupId) -> Self {
        id.to_string()
    }
}

impl TryFrom<String> for BackupId {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, &'static str> {
        Self::parse(&text).ok_or("it is no ID of a backup")
    }
}
