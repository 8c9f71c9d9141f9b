//! The nodes as clients know them, and the events that tell clients of changes.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use cql_protocol::{Event, StatusChange, TopologyChange};

/// The nodes that clients know of, and those that they can connect to. Clients know a node by its address.
#[derive(Debug, Default)]
pub struct ClientView {
    pub(crate) nodes: BTreeSet<SocketAddr>,
    pub(crate) up: BTreeSet<SocketAddr>,
}

impl ClientView {
    /// The events that lead from `old` to this view: a node is new before it is up, and down before it is removed.
    #[must_use]
    pub fn events_since(&self, old: &Self) -> Vec<Event> {
        let topology = |change, node: &SocketAddr| Event::Topology {
            change,
            node: *node,
        };
        let status = |change, node: &SocketAddr| Event::Status {
            change,
            node: *node,
        };
        let down = old
            .up
            .difference(&self.up)
            .map(|node| status(StatusChange::Down, node));
        let added = self
            .nodes
            .difference(&old.nodes)
            .map(|node| topology(TopologyChange::NewNode, node));
        let up = self
            .up
            .difference(&old.up)
            .map(|node| status(StatusChange::Up, node));
        let removed = old
            .nodes
            .difference(&self.nodes)
            .map(|node| topology(TopologyChange::RemovedNode, node));
        down.chain(added).chain(up).chain(removed).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Nodes by number; those with `*` are up.
    fn view(nodes: &str) -> ClientView {
        let mut view = ClientView::default();
        for node in nodes.split_whitespace() {
            let number: u8 = node.trim_end_matches('*').parse().unwrap();
            let address = ([10, 0, 0, number], 9042).into();
            view.nodes.insert(address);
            if node.ends_with('*') {
                view.up.insert(address);
            }
        }
        view
    }

    #[test]
    fn a_node_is_new_before_it_is_up_and_down_before_it_is_removed() {
        let events = |old, new| {
            let events = view(new).events_since(&view(old));
            let events = events.iter().map(|event| match event {
                Event::Topology { change, node } => format!("{change:?} {}", node.ip()),
                Event::Status { change, node } => format!("{change:?} {}", node.ip()),
                Event::Schema(_) => unreachable!(),
            });
            events.collect::<Vec<_>>().join(", ")
        };
        assert_eq!(events("1* 2", "1* 2"), "");
        assert_eq!(events("1*", "1* 2"), "NewNode 10.0.0.2");
        assert_eq!(
            events("1* 2", "1 2* 3*"),
            "Down 10.0.0.1, NewNode 10.0.0.3, Up 10.0.0.2, Up 10.0.0.3"
        );
        assert_eq!(events("1* 2*", "1*"), "Down 10.0.0.2, RemovedNode 10.0.0.2");
    }
}
