//! What a read may return, given what clients were told and what procedures may have lost.
//!
//! A row has one request at a time, and each write has a value of its own, so the history of a row is a list. A loss never
//! removes anything from it: it only turns an acknowledged write into one with an unknown outcome.

use std::collections::{BTreeMap, BTreeSet};

/// The partition and the row.
pub(crate) type Key = (i32, i32);

/// `None` is no row.
pub(crate) type Value = Option<i32>;

/// What is known of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Status {
    /// It hides all earlier writes.
    Acknowledged,
    /// A read has returned it. An earlier write with an unknown outcome may still follow.
    Seen,
    /// It may be or become the value, until a later write is acknowledged.
    Unknown,
    /// It gets its place in the order when it arrives, so it may even follow later writes.
    InFlight,
    Refused,
}

#[derive(Debug, Clone, Copy)]
struct Event {
    value: Value,
    status: Status,
    /// The newest version of the topology when it got its status.
    version: i64,
}

impl Event {
    const fn unknown(value: Value) -> Self {
        Self {
            value,
            status: Status::Unknown,
            version: 0,
        }
    }

    const fn is_certain(&self) -> bool {
        matches!(self.status, Status::Acknowledged | Status::Seen)
    }
}

/// Each increment is another power of two, so these are sets of increments.
#[derive(Debug, Default, Clone, Copy)]
struct Counter {
    possible: i64,
    required: i64,
}

/// A TRUNCATE that some node may not have applied yet.
#[derive(Clone)]
struct Truncation {
    /// Its place in the history of each row.
    places: BTreeMap<Key, usize>,
    is_acknowledged: bool,
}

#[derive(Default, Clone)]
pub(crate) struct Model {
    rows: BTreeMap<Key, Vec<Event>>,
    counters: BTreeMap<i32, Counter>,
    truncation: Option<Truncation>,
    /// Whether a deletion may be purged before all replicas have it, which brings back anything that it has covered.
    purges_unrepaired: bool,
}

impl Model {
    pub(crate) fn new(keys: impl Iterator<Item = Key>, purges_unrepaired: bool) -> Self {
        Self {
            rows: keys.map(|key| (key, Vec::new())).collect(),
            purges_unrepaired,
            ..Self::default()
        }
    }

    fn history(&mut self, key: Key) -> &mut Vec<Event> {
        self.rows.get_mut(&key).unwrap()
    }

    fn possible(&self, key: Key) -> BTreeSet<Value> {
        let mut values = BTreeSet::from_iter(self.truncation.as_ref().map(|_| None));
        let (mut is_overwritten, mut is_seen, mut may_be_purged) = (false, false, false);
        for event in self.rows[&key].iter().rev() {
            let is_possible = match event.status {
                Status::Refused => continue,
                Status::InFlight => true,
                Status::Unknown => !is_overwritten,
                Status::Acknowledged | Status::Seen => !is_overwritten && !is_seen,
            };
            if is_possible {
                values.insert(event.value);
            }
            may_be_purged |= self.purges_unrepaired && event.value.is_none();
            is_overwritten |= !may_be_purged && event.status == Status::Acknowledged;
            is_seen |= !may_be_purged && event.status == Status::Seen;
        }
        if !is_overwritten && !is_seen {
            values.insert(None);
        }
        values
    }

    /// Before a write is sent. Gives its place, for [`Model::end_write`].
    pub(crate) fn begin_write(&mut self, key: Key, value: Value) -> usize {
        let history = self.history(key);
        history.push(Event::unknown(value));
        history.len() - 1
    }

    pub(crate) fn end_write(&mut self, key: Key, place: usize, status: Status, version: i64) {
        if status != Status::Acknowledged || self.truncation.is_none() {
            let event = &mut self.history(key)[place];
            (event.status, event.version) = (status, version);
        }
    }

    /// Panics unless a consistent read may return this.
    pub(crate) fn check(&self, key: Key, value: Value) {
        let possible = self.possible(key);
        let what = match (value, possible.contains(&None)) {
            (None, _) => "is lost",
            (Some(_), true) => "is back from a deletion, or stale",
            (Some(_), false) => "has lost a write",
        };
        assert!(
            possible.contains(&value),
            "row {key:?} {what}: it reads {value:?}, and not one of {possible:?}"
        );
    }

    /// As [`Model::check`], and no later read may return an older value.
    pub(crate) fn see(&mut self, key: Key, value: Value, version: i64) {
        self.check(key, value);
        // A deletion that has arrived late may be purged before it reaches every replica.
        if value.is_some() && self.truncation.is_none() && !self.purges_unrepaired {
            self.history(key).push(Event {
                value,
                status: Status::Seen,
                version,
            });
        }
    }

    pub(crate) fn begin_increment(&mut self, key: i32, increment: i64) {
        self.counters.entry(key).or_default().possible |= increment;
    }

    /// Checks that a counter may have these increments, and requires them from now on.
    pub(crate) fn require_increments(&mut self, key: i32, increments: i64) {
        let counter = self.counters.entry(key).or_default();
        assert_eq!(
            increments & !counter.possible,
            0,
            "counter {key} has increments twice, or some that are gone"
        );
        counter.required |= increments;
    }

    pub(crate) fn see_total(&mut self, key: i32, total: i64) {
        let required = self.counters.entry(key).or_default().required;
        assert_eq!(required & !total, 0, "counter {key} has lost increments");
        self.require_increments(key, total);
    }

    /// No write may be running. Until [`Model::come_to_rest`], any write may fall before the truncation.
    pub(crate) fn begin_truncation(&mut self) {
        let keys = Vec::from_iter(self.rows.keys().copied());
        let places = keys
            .into_iter()
            .map(|key| (key, self.begin_write(key, None)))
            .collect();
        self.truncation = Some(Truncation {
            places,
            is_acknowledged: false,
        });
    }

    /// A recovery may take an acknowledged truncation back.
    pub(crate) fn set_truncation_acknowledged(&mut self, is_acknowledged: bool) {
        if let Some(truncation) = &mut self.truncation {
            truncation.is_acknowledged = is_acknowledged;
        }
    }

    /// No request is on its way any more, and all nodes have the same schema.
    pub(crate) fn come_to_rest(&mut self) {
        let truncation = self.truncation.take();
        for (key, history) in &mut self.rows {
            if let Some(truncation) = &truncation {
                if truncation.is_acknowledged {
                    history[truncation.places[key]].status = Status::Acknowledged;
                }
                history.push(Event::unknown(None));
            }
            for place in 0..history.len() {
                if history[place].status == Status::InFlight {
                    history[place].status = Status::Unknown;
                    history.push(Event::unknown(history[place].value));
                }
            }
        }
    }

    /// A quorum of a row's replicas is gone. Its writes may be lost, back to the newest that a survivor is known to have:
    /// one of `survived`, or one that was acknowledged before the topology had `safe_version`.
    pub(crate) fn lose_writes(&mut self, key: Key, survived: &BTreeSet<i32>, safe_version: i64) {
        for event in self
            .history(key)
            .iter_mut()
            .rev()
            .filter(|event| event.is_certain())
        {
            if event.version < safe_version
                || event.value.is_some_and(|value| survived.contains(&value))
            {
                return;
            }
            event.status = Status::Unknown;
        }
    }

    pub(crate) fn lose_increments(&mut self, key: i32) {
        self.counters.entry(key).or_default().required = 0;
    }

    /// Makes the model of the moment at which a backup began into that of the backup, which may have any write up to `end`.
    pub(crate) fn allow_writes_until(&mut self, end: &Self) {
        for (key, history) in &mut self.rows {
            let later = end.rows[key].iter().enumerate().filter(|(place, event)| {
                event.status == Status::InFlight
                    || *place >= history.len() && event.status != Status::Refused
            });
            let later = Vec::from_iter(later.map(|(_, event)| Event::unknown(event.value)));
            history.extend(later);
        }
        for (key, counter) in &end.counters {
            self.counters.entry(*key).or_default().possible |= counter.possible;
        }
        self.come_to_rest();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: Key = (0, 0);

    /// The version of each write is its place.
    fn after(writes: &[(Value, Status)]) -> Model {
        let mut model = Model::new([KEY].into_iter(), false);
        for (version, (value, status)) in (0..).zip(writes) {
            let place = model.begin_write(KEY, *value);
            model.end_write(KEY, place, *status, version);
        }
        model
    }

    #[test]
    fn an_acknowledged_write_hides_all_but_those_in_flight() {
        let model = after(&[
            (Some(1), Status::InFlight),
            (Some(2), Status::Unknown),
            (Some(3), Status::Acknowledged),
            (Some(4), Status::Refused),
            (Some(5), Status::Unknown),
        ]);
        assert_eq!(model.possible(KEY), [Some(1), Some(3), Some(5)].into());
    }

    #[test]
    fn a_loss_ends_at_what_a_survivor_has() {
        let writes = [Some(1), Some(2), None].map(|value| (value, Status::Acknowledged));
        let possible = |survived: &[i32], safe_version| {
            let mut model = after(&writes);
            model.lose_writes(KEY, &survived.iter().copied().collect(), safe_version);
            Vec::from_iter(model.possible(KEY))
        };
        assert_eq!(possible(&[], 0), [None, Some(1), Some(2)]);
        assert_eq!(possible(&[1, 2], 0), [None, Some(2)]);
        assert_eq!(possible(&[], 3), [None]);
    }
}
