//! The dependencies between transactions, and the search for a cycle among them.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::{Key, Transaction};

/// Why one transaction must come before another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Dependency {
    /// The other has appended to this list after it.
    WriteWrite(Key),
    /// The other has read its append to this list.
    WriteRead(Key),
    /// It has read this list without the append of the other.
    ReadWrite(Key),
    /// It had ended when the other began.
    RealTime,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Node {
    Transaction(usize),
    /// A time at which a transaction has ended. A chain of these stands for the quadratic number of edges in real time.
    Time(u64),
}

#[derive(Default)]
pub(crate) struct Graph {
    predecessors: BTreeMap<Node, BTreeMap<Node, Dependency>>,
}

impl Graph {
    /// Has the order of a history in real time.
    pub(crate) fn of_times(history: &[Transaction]) -> Self {
        let mut graph = Self::default();
        let ends = BTreeSet::from_iter(history.iter().filter_map(Transaction::end));
        let mut connect = |from: Node, to: Node| graph.connect(from, to, Dependency::RealTime);
        for (earlier, later) in ends.iter().zip(ends.iter().skip(1)) {
            connect(Node::Time(*earlier), Node::Time(*later));
        }
        for (index, transaction) in history.iter().enumerate() {
            if let Some(end) = transaction.end() {
                assert!(transaction.start <= end, "{index} ends before its start");
                connect(Node::Transaction(index), Node::Time(end));
            }
            if let Some(before) = ends.range(..transaction.start).next_back() {
                connect(Node::Time(*before), Node::Transaction(index));
            }
        }
        graph
    }

    pub(crate) fn add(&mut self, from: usize, to: usize, dependency: Dependency) {
        self.connect(Node::Transaction(from), Node::Transaction(to), dependency);
    }

    fn connect(&mut self, from: Node, to: Node, dependency: Dependency) {
        self.predecessors.entry(from).or_default();
        let own = self.predecessors.entry(to).or_default();
        own.entry(from).or_insert(dependency);
    }

    /// Removes nodes without a predecessor for as long as there are any. Each node that is left lies on a cycle or behind one.
    fn remove_ordered(&mut self) {
        let mut successors = BTreeMap::<Node, Vec<Node>>::new();
        for (to, own) in &self.predecessors {
            for from in own.keys() {
                successors.entry(*from).or_default().push(*to);
            }
        }
        let first = self.predecessors.iter().filter(|(_, own)| own.is_empty());
        let mut ready = Vec::from_iter(first.map(|(node, _)| *node));
        while let Some(node) = ready.pop() {
            self.predecessors.remove(&node);
            for next in successors.remove(&node).unwrap_or_default() {
                let own = self.predecessors.entry(next).or_default();
                own.remove(&node);
                if own.is_empty() {
                    ready.push(next);
                }
            }
        }
    }

    /// The transactions of a cycle, each with the reason why it comes before the next.
    pub(crate) fn into_cycle(mut self) -> Option<Vec<(usize, Dependency)>> {
        self.remove_ordered();
        let (mut node, mut path) = (*self.predecessors.keys().next()?, Vec::new());
        let mut visited = BTreeMap::new();
        let start = loop {
            if let Some(position) = visited.insert(node, path.len()) {
                break position;
            }
            let own = self.predecessors.get(&node);
            let Some((from, dependency)) = own.and_then(BTreeMap::first_key_value) else {
                unreachable!("every node that is left has a predecessor")
            };
            path.push((*from, *dependency));
            node = *from;
        };
        let steps = path.into_iter().skip(start).rev();
        let cycle = steps.filter_map(|(node, dependency)| match node {
            Node::Transaction(index) => Some((index, dependency)),
            Node::Time(_) => None,
        });
        Some(cycle.collect())
    }
}
