//! The end of a table's comment while it is being restored.
//!
//! It is the restore's session. Replicas import only while it is there, and purge no tombstone of the table: the rows that one
//! covers may come from another saved replica, after any number of restarts.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::hex_id::HexId;

/// Which restore a table is in, and how far.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestoreMarker {
    /// Stands for what is restored.
    pub id: HexId,
    /// So many of its ranges are on all replicas.
    pub done: usize,
}

impl RestoreMarker {
    /// An ID that has all of these bits is that of a restore which truncates the table first.
    pub const REPLACING_BITS: u128 = 0xffff_ffff;

    /// Whether nodes keep the snapshot of a truncation whatever their options and those of the table say.
    #[must_use]
    pub const fn is_replacing(&self) -> bool {
        self.id.0 & Self::REPLACING_BITS == Self::REPLACING_BITS
    }

    /// Whether a table is being restored.
    #[must_use]
    pub fn is_on(table: &cql_schema::Table) -> bool {
        Self::split(&table.options.comment).1.is_some()
    }

    /// The user's part of a comment, and the marker.
    #[must_use]
    pub fn split(comment: &str) -> (&str, Option<Self>) {
        let parse = || {
            let (own, marker) = comment
                .strip_suffix(" ranges done]")?
                .rsplit_once("[restoring ")?;
            let (id, done) = marker.split_once(", ")?;
            Some((
                own,
                Some(Self {
                    id: id.to_owned().try_into().ok()?,
                    done: done.parse().ok()?,
                }),
            ))
        };
        parse().unwrap_or((comment, None))
    }
}

impl fmt::Display for RestoreMarker {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[restoring {}, {} ranges done]", self.id, self.done)
    }
}
