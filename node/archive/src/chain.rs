//! What the chain of one node covers, found from the names of its objects.

use node_cluster::HexId;

use crate::names::{Cause, Entry, Kind};

/// A time in which the archive may lack writes of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The host ID of the node.
    pub host: HexId,
    /// Its address, or an empty string if it had none.
    pub address: String,
    /// The first time; `i64::MIN` if the gap has no known beginning.
    pub from: i64,
    /// The last time; `i64::MAX` if the gap has not ended.
    pub until: i64,
    /// Why.
    pub cause: Cause,
}

/// It grows with the gaps, and not with the objects.
#[derive(Clone, Debug, Default)]
pub(crate) struct Chain {
    last: Option<Entry>,
    gaps: Vec<(i64, i64, Cause)>,
}

impl Chain {
    /// Entries come in the order of their numbers.
    pub(crate) fn add(&mut self, entry: Entry) {
        match self.last.replace(entry) {
            None if entry.kind != Kind::Start => {
                self.gaps.push((i64::MIN, entry.newest, Cause::Missing));
            }
            None if entry.from > 0 => self.gaps.push((i64::MIN, entry.from, Cause::NotStarted)),
            None => {}
            Some(last) if entry.goes_back_from(&last) => {
                let from = entry.from.min(last.until);
                self.gaps.retain(|gap| gap.0 < from);
                self.gaps.iter_mut().for_each(|gap| gap.1 = gap.1.min(from));
                self.gaps.push((from, entry.newest, Cause::Clock));
                return;
            }
            // A missing object may have writes up to the newest time of the next one.
            Some(last) if last.sequence.checked_add(1) != Some(entry.sequence) => {
                self.gaps.push((last.until, entry.newest, Cause::Missing));
            }
            Some(_) => {}
        }
        if let Kind::Gap(cause) = entry.kind {
            self.gaps.push((entry.from, entry.newest, cause));
        }
    }

    /// The time before which it has all that it will have.
    pub(crate) fn end(&self) -> i64 {
        self.last.map_or(i64::MIN, |last| last.until)
    }

    /// With the one after its end.
    pub(crate) fn gaps(&self) -> impl Iterator<Item = (i64, i64, Cause)> {
        let pending = (self.end(), i64::MAX, Cause::Pending);
        self.gaps.iter().copied().chain([pending])
    }
}
