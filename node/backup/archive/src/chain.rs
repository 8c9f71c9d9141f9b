//! What the chain of one node covers, found from the names of its objects.

use node_cluster::HexId;

use crate::base::Base;
use crate::names::{Cause, Entry, Kind};

/// A time in which the archive may lack writes of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gap {
    /// The host ID of the node.
    pub host: HexId,
    /// The address of the node, or an empty string if it had none.
    pub address: String,
    /// The first time; `i64::MIN` if the gap has no known beginning.
    pub from: i64,
    /// The last time; `i64::MAX` if the gap has not ended.
    pub until: i64,
    /// Why.
    pub cause: Cause,
}

/// An object that covers more than this has seen a stop of its node, or a jump of its clock.
const LONG_MICROS: i64 = 60_000_000;

/// It grows with the gaps and the stops, and not with the objects.
#[derive(Clone, Debug, Default)]
pub(crate) struct Chain {
    last: Option<Entry>,
    /// The first and the last time, the cause, and for missing objects the change of the document that follows them.
    gaps: Vec<(i64, i64, Cause, Option<i64>)>,
    /// The first and the last time of each long object.
    long: Vec<(i64, i64)>,
}

impl Chain {
    /// Entries come in the order of their numbers.
    pub(crate) fn add(&mut self, entry: Entry) {
        match self.last.replace(entry) {
            None if entry.kind != Kind::Start => {
                self.gaps
                    .push((i64::MIN, entry.newest, Cause::Missing, None));
            }
            None if entry.from > 0 => {
                self.gaps
                    .push((i64::MIN, entry.from, Cause::NotStarted, None))
            }
            None => {}
            Some(last) if entry.goes_back_from(&last) => {
                // If the clock had jumped over the new time, all writes since that jump are dated too late.
                let jumps = self.long.extract_if(.., |long| long.1 > entry.from);
                let from = jumps.fold(entry.from.min(last.until), |from, long| from.min(long.0));
                self.gaps.retain(|gap| gap.0 < from);
                self.gaps.iter_mut().for_each(|gap| gap.1 = gap.1.min(from));
                self.gaps.push((from, entry.newest, Cause::Clock, None));
                return;
            }
            // A missing object may have writes up to the newest time of the next one.
            Some(last) if last.sequence.checked_add(1) != Some(entry.sequence) => {
                self.gaps
                    .push((last.until, entry.newest, Cause::Missing, None));
            }
            Some(_) => {}
        }
        if entry.kind != Kind::Start && entry.newest - entry.from > LONG_MICROS {
            self.long.push((entry.from, entry.newest));
        }
        if let Kind::Gap(cause) = entry.kind {
            self.gaps.push((entry.from, entry.newest, cause, None));
        }
        if let Kind::Refers { change, .. } = entry.kind {
            let newest_first = self.gaps.iter_mut().rev();
            for gap in newest_first.take_while(|gap| gap.2 == Cause::Missing && gap.3.is_none()) {
                gap.3 = Some(change);
            }
        }
    }

    /// The time before which it has all that it will have.
    pub(crate) fn end(&self) -> i64 {
        self.last.map_or(i64::MIN, |last| last.until)
    }

    /// With the one after its end, and without the missing objects whose writes the snapshots of `base` have.
    pub(crate) fn gaps(&self, base: &Base) -> Vec<(i64, i64, Cause)> {
        let pending = (self.end(), i64::MAX, Cause::Pending);
        let all = self.gaps.iter();
        let needed = all.filter(|gap| gap.3.is_none_or(|change| !base.replaces(change, gap.1)));
        Vec::from_iter(needed.map(|gap| (gap.0, gap.1, gap.2)).chain([pending]))
    }
}
