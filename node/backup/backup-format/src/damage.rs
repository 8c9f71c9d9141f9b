//! The record of the damage that the last verification has found. Field names are file format.
//!
//! A restore check reads no data, so it learns from this record which backups it must not count.

use node_repository::{Error, Fault};
use node_snapshot::decode_document;
use serde::{Deserialize, Serialize};

use crate::backups::Backups;
use crate::verify::Verified;

const NAME: &str = "format-2/damage";
const BYTES_MAX: usize = 1 << 20;

/// Which restores may meet a bad object.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damage {
    /// Those from a backup that began before this time, in microseconds.
    pub before: i64,
    /// The errors of the first bad objects.
    examples: Vec<String>,
}

impl Damage {
    /// The damage after a verification. Each finding comes with the time from which on no backup needs its objects.
    ///
    /// Bad objects that are all `known` keep their time, or each verification would find them in the way of the newest backup.
    /// Only a few have names here, so archived writes go by their own times.
    #[must_use]
    pub fn after(known: Option<&Self>, findings: &[(i64, &Verified)]) -> Option<Self> {
        let (mut before, mut examples) = (None::<i64>, Vec::new());
        for &(time, found) in findings.iter().filter(|one| one.1.bad_objects > 0) {
            let is_dated = found.dated_objects == found.bad_objects;
            let time = if is_dated {
                time.min(found.needless_from)
            } else {
                time
            };
            let same = known.filter(|known| {
                found.bad_objects <= found.examples.len() as u64
                    && (found.examples.iter()).all(|one| known.examples.contains(one))
            });
            before = before.max(Some(same.map_or(time, |known| known.before.min(time))));
            examples.extend(found.examples.iter().cloned());
        }
        before.map(|before| Self { before, examples })
    }

    /// Reads that of a location, if it has any.
    ///
    /// # Errors
    /// The location fails, or the record cannot be read.
    pub async fn load(backups: &Backups) -> Result<Option<Self>, Error> {
        match backups.read(NAME, BYTES_MAX, decode_document).await {
            Err(error) if error.fault == Fault::Missing => Ok(None),
            read => read.map(Some),
        }
    }

    /// Replaces or removes the record of a location, as [`Self::after`] says.
    ///
    /// # Errors
    /// The location fails.
    pub async fn record(backups: &Backups, findings: &[(i64, &Verified)]) -> Result<(), Error> {
        let known = Self::load(backups).await.ok().flatten();
        match Self::after(known.as_ref(), findings) {
            Some(damage) => backups.write(NAME, &damage).await.map(drop),
            None => backups.delete(NAME).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_new_damage_counts_against_a_later_backup() {
        let bad = |name: &str| Verified::of_bad_object(Error::new(Fault::Damaged, name));
        let first = Damage::after(None, &[(5, &Verified::default()), (3, &bad("a"))]).unwrap();
        let next = |found: &Verified| Some(Damage::after(Some(&first), &[(9, found)])?.before);
        let found = [bad("a"), bad("b"), Verified::default()];
        assert_eq!(found.each_ref().map(next), [Some(3), Some(9), None]);
    }

    #[test]
    fn many_bad_archived_writes_count_against_no_later_backup() {
        let mut found = Verified::default();
        for time in 1..=20_i64 {
            let error = Error::new(Fault::Damaged, "writes");
            found.absorb(Verified::of_bad_writes(error, time));
        }
        let first = Damage::after(None, &[(30, &found)]).unwrap();
        let next = |found: &Verified| Damage::after(Some(&first), &[(90, found)]).unwrap().before;
        assert_eq!((first.before, next(&found)), (20, 20));
        found.absorb(Verified::of_bad_object(Error::new(
            Fault::Damaged,
            "of release 0.5",
        )));
        assert_eq!(next(&found), 90);
    }
}
