//! The home of a tablet: the replicas that the ring gives, and the tokens at which they change.

use cql_schema::Replication;
use cql_types::{HostId, Token};
use node_cluster::{Ring, TabletReplica};

/// The homes of all tokens under one replication.
#[derive(Debug)]
pub(crate) struct Homes {
    /// The last token of each part but the last one.
    cuts: Vec<Token>,
    /// The nodes of each part, sorted. Neighbours differ.
    parts: Vec<Vec<HostId>>,
}

impl Homes {
    pub(crate) fn new(ring: &Ring, replication: &Replication) -> Self {
        let (mut cuts, mut parts) = (Vec::new(), Vec::new());
        for end in ring_cuts(ring).into_iter().chain([Token::MAX]) {
            let mut hosts = ring.replicas(replication, end);
            hosts.sort_unstable();
            if parts.last() == Some(&hosts) {
                cuts.pop();
            } else {
                parts.push(hosts);
            }
            cuts.push(end);
        }
        cuts.pop();
        Self { cuts, parts }
    }

    /// The tokens after which the home changes, ascending.
    pub(crate) fn cuts(&self) -> &[Token] {
        &self.cuts
    }

    /// The home of the largest part of a range, with the last token of that part.
    pub(crate) fn largest_part(&self, first: Token, last: Token) -> (Token, &[HostId]) {
        let start = self.cuts.partition_point(|cut| *cut < first);
        let (mut from, mut best) = (first.unsigned(), (0, last, &[][..]));
        for (index, hosts) in self.parts.iter().enumerate().skip(start) {
            let end = self.cuts.get(index).map_or(last, |cut| last.min(*cut));
            if end.unsigned() - from >= best.0 {
                best = (end.unsigned() - from, end, hosts.as_slice());
            }
            if end == last {
                break;
            }
            from = end.unsigned() + 1;
        }
        (best.1, best.2)
    }
}

/// The tokens of a ring that have keys on both sides.
pub(crate) fn ring_cuts(ring: &Ring) -> Vec<Token> {
    let tokens = ring.tokens().map(|(token, _)| token);
    tokens
        .filter(|token| ![Token::MIN, Token::MAX].contains(token))
        .collect()
}

/// Those of some ascending cuts that divide a range.
pub(crate) fn cuts_within(cuts: &[Token], first: Token, last: Token) -> &[Token] {
    let (_, cuts) = cuts.split_at(cuts.partition_point(|cut| *cut < first));
    cuts.split_at(cuts.iter().take_while(|cut| **cut < last).count())
        .0
}

/// Whether a node has one of these replicas.
pub(crate) fn has_replica(replicas: &[TabletReplica], host: HostId) -> bool {
    replicas.iter().any(|replica| replica.host == host)
}

/// Whether these replicas are on exactly the nodes of a home.
pub(crate) fn is_home(replicas: &[TabletReplica], home: &[HostId]) -> bool {
    replicas.len() == home.len() && replicas.iter().all(|replica| home.contains(&replica.host))
}
