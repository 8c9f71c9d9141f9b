//! The nodes of a topology by host ID, shared between its versions.
//!
//! Every step of a tablet transition makes a new topology. It has the same nodes in memory, and a
//! topology in which one node has changed has all the others.

use std::collections::{BTreeMap, btree_map};
use std::fmt;
use std::ops::Index;
use std::sync::Arc;

use cql_types::HostId;

/// A map from host IDs to nodes, with the methods of a `BTreeMap`. A clone copies one pointer.
#[derive(Clone, PartialEq, Eq)]
pub struct NodeMap<N>(Arc<BTreeMap<HostId, Arc<N>>>);

/// The nodes of a [`NodeMap`] with their IDs, ascending.
#[derive(Clone)]
#[must_use]
pub struct NodeIter<'a, N>(btree_map::Iter<'a, HostId, Arc<N>>);

impl<'a, N> Iterator for NodeIter<'a, N> {
    type Item = (&'a HostId, &'a N);

    fn next(&mut self) -> Option<Self::Item> {
        self.0.next().map(|(host, node)| (host, &**node))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.0.size_hint()
    }
}

impl<N: Clone> NodeMap<N> {
    /// Whether both are the same in memory, so that no node has changed.
    #[must_use]
    pub fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// The number of nodes.
    #[must_use]
    #[inline]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there is no node.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The node with this ID.
    #[must_use]
    #[inline]
    pub fn get(&self, host: &HostId) -> Option<&N> {
        self.0.get(host).map(|node| &**node)
    }

    /// Whether there is a node with this ID.
    #[must_use]
    pub fn contains_key(&self, host: &HostId) -> bool {
        self.0.contains_key(host)
    }

    /// The nodes, ascending by ID.
    pub fn iter(&self) -> NodeIter<'_, N> {
        NodeIter(self.0.iter())
    }

    /// The IDs, ascending.
    pub fn keys(&self) -> btree_map::Keys<'_, HostId, Arc<N>> {
        self.0.keys()
    }

    /// The nodes without their IDs.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &N> + ExactSizeIterator + Clone {
        self.0.values().map(|node| &**node)
    }

    /// A node, to be changed in this map alone.
    pub fn get_mut(&mut self, host: &HostId) -> Option<&mut N> {
        Arc::make_mut(&mut self.0).get_mut(host).map(Arc::make_mut)
    }

    /// All nodes, to be changed in this map alone.
    pub fn iter_mut(&mut self) -> impl Iterator<Item = (&HostId, &mut N)> {
        let nodes = Arc::make_mut(&mut self.0).iter_mut();
        nodes.map(|(host, node)| (host, Arc::make_mut(node)))
    }

    /// The same without their IDs.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut N> {
        self.iter_mut().map(|(_, node)| node)
    }

    /// Adds a node, or replaces the one with its ID.
    pub fn insert(&mut self, host: HostId, node: N) {
        Arc::make_mut(&mut self.0).insert(host, Arc::new(node));
    }

    /// Keeps only some nodes.
    pub fn retain(&mut self, mut is_kept: impl FnMut(&HostId, &N) -> bool) {
        Arc::make_mut(&mut self.0).retain(|host, node| is_kept(host, &**node));
    }
}

impl<N> Default for NodeMap<N> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<N: fmt::Debug> fmt::Debug for NodeMap<N> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.0, f)
    }
}

impl<N: Clone> Index<&HostId> for NodeMap<N> {
    type Output = N;

    fn index(&self, host: &HostId) -> &N {
        match self.get(host) {
            Some(node) => node,
            None => unreachable!("node {host} is not in the topology"),
        }
    }
}

impl<'a, N: Clone> IntoIterator for &'a NodeMap<N> {
    type Item = (&'a HostId, &'a N);
    type IntoIter = NodeIter<'a, N>;

    fn into_iter(self) -> NodeIter<'a, N> {
        self.iter()
    }
}

impl<N> FromIterator<(HostId, N)> for NodeMap<N> {
    fn from_iter<I: IntoIterator<Item = (HostId, N)>>(nodes: I) -> Self {
        let nodes = nodes.into_iter().map(|(host, node)| (host, Arc::new(node)));
        Self(Arc::new(nodes.collect()))
    }
}

impl<N, const COUNT: usize> From<[(HostId, N); COUNT]> for NodeMap<N> {
    fn from(nodes: [(HostId, N); COUNT]) -> Self {
        Self::from_iter(nodes)
    }
}
