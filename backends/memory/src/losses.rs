//! Key ranges that are lost, as after the salvage of a damaged block.

use std::ops::{self, Bound};
#[cfg(feature = "simulation")]
use std::sync::Arc;

use backend::{Direction, Error};

#[cfg(feature = "simulation")]
use crate::run::Run;
use crate::run::{Range, Version};

impl Version {
    /// Without the entries of `keys`.
    #[cfg(feature = "simulation")]
    pub(crate) fn losing(&self, keys: ops::Range<Vec<u8>>) -> Self {
        let rest = |run: &Arc<Run>| {
            let mut rest = Run::default();
            for (key, cell) in run.iter().filter(|(key, _)| !keys.contains(&key.to_vec())) {
                rest.insert(key.clone(), cell.clone());
            }
            Arc::new(rest)
        };
        Self {
            runs: self.runs.iter().map(rest).collect(),
            lost: [&self.lost[..], &[keys]].concat(),
            sequence: self.sequence,
        }
    }

    /// With the part `restored` of the range `lost` readable again.
    pub(crate) fn restoring(
        &self,
        lost: &ops::Range<Vec<u8>>,
        restored: &ops::Range<Vec<u8>>,
    ) -> Self {
        // Of two losses of the same keys, the later one has yet to be restored.
        let mut is_found = false;
        let rest = |keys: &ops::Range<Vec<u8>>| {
            if keys != lost || std::mem::replace(&mut is_found, true) {
                return vec![keys.clone()];
            }
            vec![
                keys.start.clone()..keys.end.clone().min(restored.start.clone()),
                keys.start.clone().max(restored.end.clone())..keys.end.clone(),
            ]
        };
        let lost = self.lost.iter().flat_map(rest);
        Self {
            runs: self.runs.clone(),
            lost: lost.filter(|keys| !keys.is_empty()).collect(),
            sequence: self.sequence,
        }
    }

    /// Fails if a key is lost.
    pub(crate) fn check_key(&self, key: &[u8]) -> Result<(), Error> {
        self.check(|keys| (&keys.start[..]..&keys.end[..]).contains(&key))
    }

    /// Fails if a scan of `rest` comes to a lost key by the time it is at `next`, or at its end.
    pub(crate) fn check_scan(
        &self,
        rest: &Range,
        next: Option<&[u8]>,
        direction: Direction,
    ) -> Result<(), Error> {
        let start = rest.start.as_ref().map(|key| &key[..]);
        let end = rest.end.as_ref().map(|key| &key[..]);
        let (start, end) = match (next, direction) {
            (None, _) => (start, end),
            (Some(key), Direction::Forward) => (start, Bound::Included(key)),
            (Some(key), Direction::Reverse) => (Bound::Included(key), end),
        };
        self.check(|keys| {
            !rest.is_empty()
                && !Range::new(start, Bound::Excluded(&keys.end)).is_empty()
                && !Range::new(Bound::Included(&keys.start), end).is_empty()
        })
    }

    fn check(&self, is_read: impl FnMut(&&ops::Range<Vec<u8>>) -> bool) -> Result<(), Error> {
        self.lost.iter().find(is_read).map_or(Ok(()), |keys| {
            Err(Error::Lost {
                what: "keys were lost with a damaged block".to_owned(),
                keys: Box::new((keys.start.clone(), keys.end.clone())),
            })
        })
    }
}
