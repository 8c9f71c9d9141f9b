//! Finds events in the state of the cluster and in the liveness of its nodes.
//!
//! Statements, recoveries and topology requests come from the tables of group 0, so all nodes list them alike, and a node
//! that was away misses none. The others are changes between two looks.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use cql_schema::Table;
use cql_syntax::normalized;
use cql_types::{HostId, TableId, timeuuid_micros};
use node_cluster::{ClusterFeature, ClusterState, PREVIOUS_RELEASE, TopologyRequest, history_key};
use node_env::ColdFromIter as _;
use system_tables::system::group0_history;

use super::events::{Event, Events, Kind};
use crate::context::MonitorContext;
use crate::names::names;

/// Between two looks at the nodes and at the tables of group 0.
const PERIOD: Duration = Duration::from_millis(500);

/// The percentage of a thread's time that following the schema takes at most.
const TIME_PERCENT: u32 = 5;

/// Never ends.
pub(super) async fn watch(node: &MonitorContext, events: &RefCell<Events>, started: i64) {
    let state = node.published.load();
    let (own, name) = (state.local.host_id, state.local.listen_address.to_string());
    events
        .borrow_mut()
        .add(Event::start(own, &name, started, node.program.version));
    let add = |found: Vec<Event>| {
        found
            .into_iter()
            .for_each(|event| events.borrow_mut().add(event))
    };
    let mut seen = Seen {
        state,
        history_until: 0,
        down: BTreeSet::new(),
        leader: node.group0.leader(),
    };
    add(seen.stored(&node.published.load()));
    let looking = async {
        loop {
            add(seen.look(node));
            tokio::time::sleep(PERIOD).await;
        }
    };
    tokio::join!(looking, watch_restores(node, add));
}

struct Seen {
    state: Arc<ClusterState>,
    /// The time of the newest command that was read, in microseconds.
    history_until: i64,
    down: BTreeSet<HostId>,
    leader: HostId,
}

impl Seen {
    fn look(&mut self, node: &MonitorContext) -> Vec<Event> {
        let (state, now) = (
            node.published.load(),
            node.env.clock.request_time().millis(),
        );
        let mut events = Vec::new();
        if state.version != self.state.version {
            events.extend(self.stored(&state));
            events.extend(topology_changes(&self.state, &state, now));
            self.state = Arc::clone(&state);
        }
        let mut tell = |kind, host, what: &str| {
            let text = format!("Node {} {what}", names(&state, [host]));
            events.push(Event::of_node(now, kind, host, text));
        };
        let (mut down, heartbeats) = (
            BTreeSet::clone(&node.liveness.down.load()),
            node.liveness.reports.load(),
        );
        // A node that has yet to join is not missed, and one that has left has not come back.
        down.retain(|host| state.topology.is_member(*host));
        for host in down.difference(&self.down) {
            let is_stopping = heartbeats.get(host).is_some_and(|last| last.is_stopping);
            tell(
                Kind::Down,
                *host,
                if is_stopping {
                    "is shutting down"
                } else {
                    "is down"
                },
            );
        }
        for host in self.down.difference(&down) {
            if state.topology.is_member(*host) {
                tell(Kind::Up, *host, "is up");
            }
        }
        self.down = down;
        let leader = node.group0.leader();
        if !leader.0.is_nil() {
            let before = std::mem::replace(&mut self.leader, leader);
            // The first leader that a node hears of may have led for long.
            if before != leader && !before.0.is_nil() {
                tell(Kind::Leader, leader, "is the Raft leader");
            }
        }
        events
    }

    /// The events in the tables of group 0; some of them may be known.
    fn stored(&mut self, state: &ClusterState) -> Vec<Event> {
        let mut events = Vec::from_iter(
            state
                .requests()
                .iter()
                .flat_map(|one| of_request(state, one)),
        );
        let since = self.history_until;
        // Group 0 has read the same rows, or the node would not run.
        for row in group0_history::read(&*state.system_cache, &history_key()).unwrap_or_default() {
            let micros = timeuuid_micros(&row.state_id).unwrap_or(0);
            self.history_until = self.history_until.max(micros);
            let description = row.description.filter(|_| micros > since);
            if let Some((kind, text)) = description.and_then(of_command) {
                events.push(Event::new(micros / 1_000, kind, row.state_id, text));
            }
        }
        events
    }
}

/// The event of a command of group 0, if operators care about it. A statement is there without its passwords.
fn of_command(description: String) -> Option<(Kind, String)> {
    let recovery = |text: &str| Some((Kind::Recovery, text.to_owned()));
    if description.starts_with("recover as group ") {
        return recovery("The cluster's metadata was recovered after the loss of its Raft quorum");
    }
    if description.starts_with("recover tablets ") {
        return recovery("Strongly consistent tablets that had lost their majority were recovered");
    }
    if description == "restore: CREATE ROLE" {
        return Some((Kind::Restore, "A role was restored".to_owned()));
    }
    let statement = normalized(&description).to_ascii_uppercase();
    let mut words = statement.split(' ');
    let kind = match (words.next()?, words.next()?) {
        _ if description == "create the configured superuser" => Kind::Access,
        ("GRANT" | "REVOKE" | "ATTACH" | "DETACH", _)
        | ("CREATE" | "ALTER" | "DROP", "ROLE" | "USER" | "SERVICE" | "SERVICE_LEVEL") => {
            Kind::Access
        }
        ("CREATE" | "ALTER" | "DROP", _) => Kind::Schema,
        ("TRUNCATE", _) => Kind::Truncate,
        _ => return None,
    };
    Some((kind, description))
}

/// The beginning and the end of a topology request.
fn of_request(state: &ClusterState, request: &TopologyRequest) -> Vec<Event> {
    let host = request.target.or(request.initiator);
    let name = names(state, host);
    let (kind, subject) = match (request.kind.as_str(), &request.keyspace) {
        ("join", _) => (Kind::Join, format!("The join of node {name}")),
        ("leave", _) => (
            Kind::Decommission,
            format!("The decommission of node {name}"),
        ),
        ("remove", _) => (Kind::Removal, format!("The removal of node {name}")),
        ("replace", _) => {
            let successor = names(state, request.initiator);
            (
                Kind::Replacement,
                format!("The replacement of node {name} by {successor}"),
            )
        }
        (_, Some(keyspace)) => (
            Kind::Replication,
            format!("The change of the replication of {keyspace}"),
        ),
        (_, None) => return Vec::new(),
    };
    let event = |time: i64, step: u8, what: &str| Event {
        node: host
            .filter(|_| kind != Kind::Replication)
            .map(|host| host.to_string()),
        ..Event::new(
            time,
            kind,
            format!("{}/{step}", request.id),
            format!("{subject} {what}"),
        )
    };
    let began = request.started.map(|time| event(time.0, 0, "began"));
    let ended = request.ended.zip(request.outcome.as_ref());
    let ended = ended.map(|(time, outcome)| match outcome {
        Ok(()) => event(time.0, 1, "is done"),
        Err(why) => Event {
            is_failure: true,
            ..event(time.0, 1, &format!("failed: {why:.1000}"))
        },
    });
    began.into_iter().chain(ended).collect()
}

fn topology_changes(before: &ClusterState, state: &ClusterState, now: i64) -> Vec<Event> {
    let (old, new, mut events) = (&before.topology, &state.topology, Vec::new());
    // The events of a request tell of the nodes that have left.
    for (host, node) in new.present() {
        if node.is_excluded && node.request.is_none() && !old.is_excluded(host) {
            let text = format!(
                "Node {} is excluded and cannot return",
                names(state, [host])
            );
            events.push(Event::of_node(now, Kind::Exclusion, host, text));
        }
    }
    if old.is_balancing_disabled != new.is_balancing_disabled {
        let setting = if new.is_balancing_disabled {
            "off"
        } else {
            "on"
        };
        let text = format!("Tablet balancing was switched {setting}");
        events.push(Event::new(now, Kind::Balancing, setting, text));
    }
    events.extend(feature_changes(&old.features, &new.features, now));
    events
}

fn feature_changes(old: &BTreeSet<String>, new: &BTreeSet<String>, now: i64) -> Vec<Event> {
    let mut events = Vec::new();
    // A new cluster enables all of them.
    if old.is_empty() {
        return events;
    }
    let enabled = new.difference(old).map(String::as_str);
    let (finalization, features): (Vec<_>, Vec<_>) =
        enabled.partition(|name| *name == ClusterFeature::FINALIZED.name());
    if !finalization.is_empty() {
        let text = format!(
            "The upgrade from release {PREVIOUS_RELEASE} is finalized, so no node can go back to it"
        );
        events.push(Event::new(now, Kind::Upgrade, "finalized", text));
    }
    if !features.is_empty() {
        let text = format!(
            "All nodes are upgraded, which enables {}",
            features.join(", ")
        );
        events.push(Event::new(now, Kind::Upgrade, "features", text));
    }
    events
}

/// Follows every change of the schema, because a small table is restored within milliseconds. Never ends.
async fn watch_restores(node: &MonitorContext, add: impl Fn(Vec<Event>)) {
    let (mut states, clock) = (node.published.subscribe(), &node.env.clock);
    let (mut schema, mut restoring) = {
        let state = states.load();
        let tables = state.schema.tables();
        let restoring = tables.filter_map(|table| restore_of(state, table));
        (state.schema.clone(), BTreeMap::cold_from_iter(restoring))
    };
    loop {
        let state = Arc::clone(states.changed().await);
        let earlier = std::mem::replace(&mut schema, state.schema.clone());
        if earlier.version() == schema.version() {
            continue;
        }
        let (watch, time) = (
            node.env.background.cpu_watch(),
            clock.request_time().millis(),
        );
        let before = restoring.clone();
        for (id, _, table) in schema.tables_changed_since(&earlier) {
            restoring.remove(&id);
            restoring.extend(table.and_then(|table| restore_of(&state, table)));
        }
        let event = |id: &TableId, name: &str, what: &str| {
            Event::new(
                time,
                Kind::Restore,
                id.0,
                format!("The restore of {name} {what}"),
            )
        };
        let new = restoring.iter().filter(|(id, _)| !before.contains_key(*id));
        add(new.map(|(id, name)| event(id, name, "began")).collect());
        let ended = before.iter().filter(|(id, _)| !restoring.contains_key(*id));
        let ended = ended.map(|(id, name)| match state.schema.table_by_id(*id) {
            // An operator may also have abandoned it.
            Some(_) => event(id, name, "has ended"),
            None => Event {
                is_failure: true,
                ..event(id, name, "was abandoned: the table was dropped")
            },
        });
        add(ended.collect());
        drop((state, earlier));
        let throttle = node.env.background.throttle(TIME_PERCENT);
        throttle.pause(watch.cpu_time()).await;
    }
}

/// The ID and the name of a table, if it is being restored.
fn restore_of(state: &ClusterState, table: &Table) -> Option<(TableId, String)> {
    state.restore_of(table)?;
    Some((table.id, format!("{}.{}", table.keyspace, table.name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statements_are_events_however_they_are_written_and_internal_commands_are_not() {
        for (description, expected) in [
            ("CREATE TABLE k.t (p int PRIMARY KEY)", Some(Kind::Schema)),
            (
                "-- migration 7\n/* x */ alter\ttable k.t add v int",
                Some(Kind::Schema),
            ),
            (
                "CREATE TABLE k.t (p int PRIMARY KEY) WITH comment = 'cut o",
                Some(Kind::Schema),
            ),
            ("truncate k.t", Some(Kind::Truncate)),
            ("create role ann with password = '***'", Some(Kind::Access)),
            ("GRANT SELECT ON k.t TO ann", Some(Kind::Access)),
            ("create the configured superuser", Some(Kind::Access)),
            ("recover as group 5", Some(Kind::Recovery)),
            ("restore: ALTER TABLE", None),
            ("advance 3 tablet transitions", None),
            ("", None),
        ] {
            let kind = of_command(description.to_owned()).map(|(kind, _)| kind);
            assert_eq!(kind, expected, "{description}");
        }
    }

    #[test]
    fn finalization_is_told_apart_from_other_features_and_from_a_new_cluster() {
        let texts = |old: &[&str], new: &[&str]| {
            let [old, new] = [old, new]
                .map(|names| BTreeSet::from_iter(names.iter().copied().map(String::from)));
            let events = feature_changes(&old, &new, 0).into_iter();
            Vec::from_iter(events.map(|event| event.text))
        };
        let finalized = ClusterFeature::FINALIZED.name();
        let closed = "The upgrade from release 0.5 is finalized, so no node can go back to it";
        let enabled = "All nodes are upgraded, which enables b";
        assert_eq!(texts(&["a"], &["a", finalized]), [closed]);
        assert_eq!(texts(&["a"], &["a", "b", finalized]), [closed, enabled]);
        assert_eq!(texts(&[finalized], &["b", finalized]), [enabled]);
        assert_eq!(texts(&[], &["a", finalized]), [""; 0]);
    }
}
