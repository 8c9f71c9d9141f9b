//! What has happened in the cluster. Every node keeps a list of its own, and fetches the earlier part from a peer when it starts.

use std::collections::{BTreeMap, BTreeSet};

use cql_types::HostId;
use node_api::reports::Selection;
use node_env::ColdSort as _;
use serde::{Deserialize, Serialize};

/// Each kind has a bound of its own, so that a flapping node or a large migration does not push out a removal.
const PER_KIND_MAX: usize = 200;

/// The kind of an event. The names of the variants are wire format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    Schema,
    Truncate,
    Access,
    Start,
    /// A start that follows another one. It is told apart only in a list.
    Restart,
    Down,
    Up,
    Join,
    Decommission,
    Removal,
    Replacement,
    Exclusion,
    Replication,
    Recovery,
    Restore,
    Leader,
    Balancing,
    Upgrade,
    /// A kind of a newer release.
    #[serde(other)]
    Other,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Event {
    /// In milliseconds since the epoch.
    pub(super) time: i64,
    pub(super) kind: Kind,
    /// With the time it identifies the event among those of its kind, whichever node tells of it.
    pub(super) id: String,
    /// A sentence without a full stop, or a statement.
    pub(super) text: String,
    /// The host id of the node that it is about.
    pub(super) node: Option<String>,
    pub(super) is_failure: bool,
}

impl Event {
    pub(super) fn new(time: i64, kind: Kind, id: impl ToString, text: String) -> Self {
        Self {
            time,
            kind,
            id: id.to_string(),
            text,
            node: None,
            is_failure: false,
        }
    }

    pub(super) fn of_node(time: i64, kind: Kind, host: HostId, text: String) -> Self {
        Self {
            node: Some(host.to_string()),
            ..Self::new(time, kind, host, text)
        }
    }

    pub(super) fn start(host: HostId, name: &str, time: i64, version: &str) -> Self {
        let text = format!("Node {name} started with version {version:.64}");
        Self::of_node(time, Kind::Start, host, text)
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct EventList {
    /// How many are selected, before the limit.
    pub(super) total: usize,
    /// Newest first.
    pub(super) events: Vec<Event>,
}

#[derive(Default)]
pub(super) struct Events(BTreeMap<Kind, BTreeMap<(i64, String), Event>>);

impl Events {
    /// Does nothing if the event is known.
    pub(super) fn add(&mut self, event: Event) {
        let kind = match event.kind {
            Kind::Restart => Kind::Start,
            kind => kind,
        };
        let events = self.0.entry(kind).or_default();
        events
            .entry((event.time, event.id.clone()))
            .or_insert(event);
        if events.len() > PER_KIND_MAX {
            events.pop_first();
        }
    }

    pub(super) fn list(&self, selection: &Selection) -> EventList {
        let mut events = Vec::from_iter(self.0.values().flat_map(BTreeMap::values).cloned());
        events.cold_sort_by_key(|event| event.time);
        let (mut started, mut down) = (BTreeSet::new(), BTreeSet::new());
        events.retain_mut(|event| {
            let is_start = matches!(event.kind, Kind::Start | Kind::Restart);
            if is_start && !started.insert(event.node.clone()) {
                event.kind = Kind::Restart;
                event.text = event.text.replacen(" started ", " restarted ", 1);
            }
            if is_start || event.kind == Kind::Up {
                down.remove(&event.node);
            }
            // A node that starts notices once more who is down.
            event.kind != Kind::Down || down.insert(event.node.clone())
        });
        let filter = selection.filter.to_lowercase();
        events.retain(|event| {
            event.time > selection.since
                && (selection.node.is_none() || event.node == selection.node)
                && format!("{:?} {}", event.kind, event.text)
                    .to_lowercase()
                    .contains(&filter)
        });
        events.reverse();
        let total = events.len();
        events.truncate(selection.limit);
        EventList { total, events }
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    const HOST: HostId = HostId(Uuid::from_u128(1));

    fn kinds(events: &Events, filter: &str) -> Vec<Kind> {
        let selection = Selection {
            filter: filter.to_owned(),
            limit: usize::MAX,
            ..Selection::default()
        };
        Vec::from_iter(
            events
                .list(&selection)
                .events
                .iter()
                .map(|event| event.kind),
        )
    }

    #[test]
    fn many_events_of_one_kind_push_out_no_other() {
        let mut events = Events::default();
        events.add(Event::of_node(1, Kind::Removal, HOST, String::new()));
        for time in 2..1_000 {
            events.add(Event::new(time, Kind::Schema, time, String::new()));
        }
        assert_eq!(kinds(&events, "").len(), PER_KIND_MAX + 1);
        assert_eq!(kinds(&events, "REMOVAL"), [Kind::Removal]);
    }

    #[test]
    fn what_two_nodes_tell_is_listed_once() {
        let mut events = Events::default();
        for time in [1, 1, 4, 4] {
            events.add(Event::start(HOST, "a", time, "1"));
        }
        for time in [2, 3, 5] {
            events.add(Event::of_node(time, Kind::Down, HOST, String::new()));
        }
        assert_eq!(
            kinds(&events, ""),
            [Kind::Down, Kind::Restart, Kind::Down, Kind::Start]
        );
    }
}
