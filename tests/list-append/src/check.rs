//! Finds the order of each list from its reads, and the dependencies from that.

use std::collections::{BTreeMap, BTreeSet};

use crate::graph::{Dependency, Graph};
use crate::history::{Key, Outcome, Transaction, Value};

/// What no serial order explains. Transactions are named by their positions in the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Anomaly {
    /// A transaction has read a value that nobody has appended to that list.
    GarbageRead(usize, Key, Value),
    /// A transaction has read a value twice in one list.
    DuplicateValue(usize, Key, Value),
    /// A transaction has read the value of one that was aborted.
    AbortedRead(usize, Key, Value),
    /// A transaction has read a list that has this value without the neighbors that it was appended with.
    PartialRead(usize, Key, Value),
    /// Two transactions have read a list, and neither result begins with the other.
    IncompatibleOrder(usize, usize, Key),
    /// Each of these transactions must come before the next, and the last before the first.
    Cycle(Vec<(usize, Dependency)>),
}

/// What the history has of one key.
#[derive(Default)]
struct List<'h> {
    /// The transaction of each value.
    writers: BTreeMap<Value, usize>,
    /// The values of each transaction, in their order.
    appended: BTreeMap<usize, Vec<Value>>,
    reads: Vec<(usize, &'h [Value])>,
}

fn lists_of(history: &[Transaction]) -> BTreeMap<Key, List<'_>> {
    let mut lists = BTreeMap::<Key, List<'_>>::new();
    for (index, transaction) in history.iter().enumerate() {
        for &(key, value) in &transaction.appends {
            let list = lists.entry(key).or_default();
            let earlier = list.writers.insert(value, index);
            assert_eq!(earlier, None, "{value} is appended to {key} twice");
            list.appended.entry(index).or_default().push(value);
        }
        if transaction.end().is_some() {
            for (key, values) in &transaction.reads {
                lists.entry(*key).or_default().reads.push((index, values));
            }
        }
    }
    lists
}

impl List<'_> {
    /// The transactions whose appends were read, by the position of their first value.
    fn order(&self, key: Key, history: &[Transaction]) -> Result<BTreeMap<usize, usize>, Anomaly> {
        let Some(&(reader, longest)) = self.reads.iter().max_by_key(|read| read.1.len()) else {
            return Ok(BTreeMap::new());
        };
        if let Some(other) = self.reads.iter().find(|read| !longest.starts_with(read.1)) {
            return Err(Anomaly::IncompatibleOrder(reader, other.0, key));
        }
        let (mut order, mut seen, mut rest) = (BTreeMap::new(), BTreeSet::new(), longest);
        while let Some(&value) = rest.first() {
            let writer = self.writers.get(&value);
            let writer = *writer.ok_or(Anomaly::GarbageRead(reader, key, value))?;
            if !seen.insert(writer) {
                return Err(Anomaly::DuplicateValue(reader, key, value));
            }
            if history.get(writer).map(|one| one.outcome) == Some(Outcome::Aborted) {
                return Err(Anomaly::AbortedRead(reader, key, value));
            }
            order.insert(longest.len() - rest.len(), writer);
            let appended = self.appended.get(&writer);
            let after = appended.and_then(|values| rest.strip_prefix(values.as_slice()));
            rest = after.ok_or(Anomaly::PartialRead(reader, key, value))?;
        }
        for &(reader, values) in &self.reads {
            if let Some(value) = values.last()
                && values.len() < longest.len()
                && !order.contains_key(&values.len())
            {
                return Err(Anomaly::PartialRead(reader, key, *value));
            }
        }
        Ok(order)
    }

    /// `effective` has the transactions that are known to have taken effect.
    fn add_dependencies(
        &self,
        (key, order): (Key, &BTreeMap<usize, usize>),
        effective: &BTreeSet<usize>,
        graph: &mut Graph,
    ) {
        for (earlier, later) in order.values().zip(order.values().skip(1)) {
            graph.add(*earlier, *later, Dependency::WriteWrite(key));
        }
        // An append that nobody has read comes after all those that were read.
        let read = BTreeSet::from_iter(order.values());
        let is_unread = |writer: &&usize| effective.contains(writer) && !read.contains(writer);
        let unread = Vec::from_iter(self.appended.keys().filter(is_unread));
        if let Some(last) = order.values().next_back() {
            for writer in &unread {
                graph.add(*last, **writer, Dependency::WriteWrite(key));
            }
        }
        for &(reader, values) in &self.reads {
            if let Some((_, writer)) = order.range(..values.len()).next_back() {
                graph.add(*writer, reader, Dependency::WriteRead(key));
            }
            let next = order.get(&values.len());
            let missed = next
                .as_ref()
                .map_or(unread.as_slice(), std::slice::from_ref);
            for writer in missed.iter().filter(|writer| ***writer != reader) {
                graph.add(reader, **writer, Dependency::ReadWrite(key));
            }
        }
    }
}

/// Checks a history. It finds a lost append only if a later transaction reads that list, so end with a read of every key.
///
/// # Errors
/// The first anomaly that it finds.
///
/// # Panics
/// If a value is appended to one list twice, or a transaction ends before its start.
pub fn check(history: &[Transaction]) -> Result<(), Anomaly> {
    let lists = lists_of(history);
    let committed = history
        .iter()
        .enumerate()
        .filter(|one| one.1.end().is_some());
    let mut effective = BTreeSet::from_iter(committed.map(|one| one.0));
    let mut orders = Vec::new();
    for (key, list) in &lists {
        let order = list.order(*key, history)?;
        effective.extend(order.values());
        orders.push(order);
    }
    let mut graph = Graph::of_times(history);
    for ((key, list), order) in lists.iter().zip(&orders) {
        list.add_dependencies((*key, order), &effective, &mut graph);
    }
    graph.into_cycle().map(Anomaly::Cycle).map_or(Ok(()), Err)
}
