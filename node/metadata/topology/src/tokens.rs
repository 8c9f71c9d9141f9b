//! The tokens of a new node: those that its operator names, or those that even out ownership in its data center.
//!
//! Tokens are chosen one at a time. Each goes where it most lowers the sum, over factors and nodes, of the squared ownership
//! divided by the node's token count. That sum is least when ownership follows the token counts, as far as racks allow.

use std::collections::{BTreeMap, BTreeSet};

use cql_schema::{KeyspaceKind, Replication};
use cql_types::{HostId, Token, length_usize};
use node_cluster::{ClusterNode, ClusterState};
use system_tables::types::{NodeRequest, NodeState};

/// The most tokens of a node, as in Cassandra.
const TOKENS_MAX: usize = 1_536;

/// More tokens than this even out by chance.
const CHOSEN_MAX: usize = 64;

/// Steps around the ring after which the remaining tokens are left to chance; lopsided rings make long walks.
const STEPS_MAX: usize = 1_000_000;

/// The ranges that are tried for each token, beside one for each node.
const TRIES: usize = 20;

/// The most factors that are evened out.
const FACTORS_MAX: usize = 4;

/// The length of the ring.
const RING: f64 = u64::MAX as f64;

/// Why a node gets no tokens.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TokenError {
    /// The list has no token.
    #[error("initial_token names no token; list some, or unset it to have them chosen")]
    Empty,
    /// The start of a word that is no token.
    #[error(
        "{0:?} in initial_token is not a token; write whole numbers from -2^63 to 2^63 - 1, separated by commas"
    )]
    Invalid(String),
    /// The list has this token twice.
    #[error("initial_token names token {} twice; remove one", .0.0)]
    Duplicate(Token),
    /// The node asks for so many tokens.
    #[error(
        "a node has at most {TOKENS_MAX} tokens, not {0}; lower num_tokens or shorten initial_token"
    )]
    TooMany(usize),
    /// Another node has one of the tokens.
    #[error(
        "token {} belongs to node {owner}; change initial_token, or unset it to have tokens chosen",
        .token.0
    )]
    Taken {
        /// The token.
        token: Token,
        /// The node that has it.
        owner: HostId,
    },
    /// The node is not in the topology.
    #[error("node {0} has not asked to join")]
    UnknownNode(HostId),
}

/// Reads tokens that are separated by commas or blanks, and sorts them.
///
/// # Errors
/// The list is empty or too long, names a token twice, or has something else in it.
pub fn parse_tokens(text: &str) -> Result<Vec<Token>, TokenError> {
    let words = text.split(|letter: char| letter == ',' || letter.is_whitespace());
    let words = words.filter(|word| !word.is_empty());
    match words.clone().count() {
        0 => return Err(TokenError::Empty),
        count if count > TOKENS_MAX => return Err(TokenError::TooMany(count)),
        _ => {}
    }
    let mut tokens = BTreeSet::new();
    for word in words {
        let invalid = |_| TokenError::Invalid(word.chars().take(40).collect());
        let token = Token(word.parse().map_err(invalid)?);
        if !tokens.insert(token) {
            return Err(TokenError::Duplicate(token));
        }
    }
    Ok(Vec::from_iter(tokens))
}

/// The tokens, ascending, of a node that is being admitted: its `initial_token`, or else `num_tokens` chosen ones.
///
/// # Errors
/// Its `initial_token` is invalid or names a token of another node, or it asks for too many.
pub fn allocate_tokens(state: &ClusterState, host: HostId) -> Result<Vec<Token>, TokenError> {
    let topology = &state.topology;
    let node = topology
        .nodes
        .get(&host)
        .ok_or(TokenError::UnknownNode(host))?;
    let others = topology.present();
    let others =
        Vec::from_iter(others.filter(|(other, _)| *other != host && Some(*other) != node.replaces));
    let owner_of = |token: Token| {
        let mut others = others.iter();
        others.find_map(|(owner, other)| other.tokens.binary_search(&token).ok().map(|_| *owner))
    };
    if let Some(text) = &node.initial_token {
        let tokens = parse_tokens(text)?;
        let taken = tokens
            .iter()
            .find_map(|token| Some((*token, owner_of(*token)?)));
        return taken.map_or(Ok(tokens), |(token, owner)| {
            Err(TokenError::Taken { token, owner })
        });
    }
    let count = node.num_tokens as usize;
    if count > TOKENS_MAX {
        return Err(TokenError::TooMany(count));
    }
    let peers = others.iter().map(|(_, other)| *other);
    let peers = Vec::from_iter(
        peers.filter(|other| other.data_center == node.data_center && stays_on_ring(other)),
    );
    let (high, low) = host.0.as_u64_pair();
    let seed = mix(high ^ mix(low));
    let mut positions = Vec::new();
    if !peers.is_empty() && (1..=CHOSEN_MAX).contains(&count) {
        let factors = factors_in_use(state, &node.data_center);
        positions = choose(&peers, node, &factors, seed);
    }
    // One in each equal part of the ring; equally far apart if nothing else is there.
    let rest = (count - positions.len()) as u64;
    positions.extend((0..rest).map(|part| {
        let width = u64::MAX / rest;
        let offset = if peers.is_empty() {
            seed
        } else {
            mix(seed ^ part)
        };
        part * width + offset % width
    }));
    let mut tokens = BTreeSet::new();
    for mut position in positions {
        loop {
            let token = Token::from_unsigned(position);
            if token != Token::MIN && owner_of(token).is_none() && tokens.insert(token) {
                break;
            }
            position = position.wrapping_add(1);
        }
    }
    Ok(Vec::from_iter(tokens))
}

/// Whether a node accepts tablets, or will once it has joined.
fn stays_on_ring(node: &ClusterNode) -> bool {
    !node.tokens.is_empty()
        && !node.is_excluded
        && !matches!(node.state, NodeState::Decommissioning | NodeState::Removing)
        && !matches!(node.request, Some(NodeRequest::Leave | NodeRequest::Remove))
}

/// The finalizer of SplitMix64.
fn mix(number: u64) -> u64 {
    let number = number.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

/// A replication factor within one data center.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Factor {
    replicas: usize,
    follows_racks: bool,
}

impl Factor {
    const ONE: Self = Self::new(1, false);

    const fn new(replicas: u32, follows_racks: bool) -> Self {
        Self {
            replicas: replicas as usize,
            follows_racks: follows_racks && replicas > 1,
        }
    }
}

/// The factors to even out, each with its weight.
fn factors_in_use(state: &ClusterState, data_center: &str) -> BTreeMap<Factor, f64> {
    let keyspaces = state
        .schema
        .keyspaces()
        .filter(|keyspace| keyspace.kind == KeyspaceKind::User);
    let goals = state
        .topology
        .replication_changes
        .values()
        .map(|change| &change.goal);
    let replications = keyspaces.map(|keyspace| &keyspace.replication).chain(goals);
    let factors = replications.filter_map(|replication| match replication {
        Replication::Simple { rf } => Some(Factor::new(*rf, false)),
        Replication::NetworkTopology { per_dc } => {
            Some(Factor::new(*per_dc.get(data_center)?, true))
        }
        Replication::Local | Replication::Everywhere => None,
    });
    let mut factors = BTreeSet::from_iter(factors.filter(|factor| factor.replicas > 0));
    if factors.is_empty() {
        factors.extend([Factor::new(3, true), Factor::ONE]);
    }
    let mut weights = BTreeMap::from_iter(
        factors
            .into_iter()
            .take(FACTORS_MAX)
            .map(|factor| (factor, 1.0)),
    );
    // Even primary ranges are a good start for any later factor.
    weights.entry(Factor::ONE).or_insert(0.1);
    weights
}

/// The ring of one data center. Nodes are numbered, and the new one is the last.
struct Walker {
    /// Ascending positions, each with its node.
    ring: Vec<(u64, usize)>,
    rack_of: Vec<usize>,
    rack_count: usize,
    steps: usize,
    /// The result of the last walk.
    replicas: Vec<usize>,
}

/// What a token in some range adds to the share of a node: `fixed`, and `slope` times the part of the range that it takes.
#[derive(Clone, Copy)]
struct Effect {
    node: usize,
    fixed: f64,
    slope: f64,
}

#[expect(
    clippy::indexing_slicing,
    reason = "ranges are taken modulo the ring, and every node has a rack"
)]
impl Walker {
    /// Where a range begins, and how many positions are free in it.
    fn gap(&self, range: usize) -> (u64, u64) {
        let start = self.ring[(range + self.ring.len() - 1) % self.ring.len()].0;
        (
            start,
            self.ring[range].0.wrapping_sub(start).wrapping_sub(1),
        )
    }

    /// Finds the replicas of a range, as if the new node had a token within `inserted`. Returns how many tokens it has passed.
    fn walk(&mut self, range: usize, factor: Factor, inserted: Option<usize>) -> usize {
        self.replicas.clear();
        let racks = if factor.follows_racks {
            self.rack_count
        } else {
            0
        };
        let mut repeats = factor.replicas.saturating_sub(racks);
        let (mut passed, mut inserted) = (0, inserted);
        while self.replicas.len() < factor.replicas && passed < self.ring.len() {
            let at = (range + passed) % self.ring.len();
            let node = if inserted == Some(at) {
                inserted = None;
                self.rack_of.len() - 1
            } else {
                passed += 1;
                self.ring[at].1
            };
            if self.replicas.contains(&node) {
                continue;
            }
            let is_near = |other: &usize| self.rack_of[*other] == self.rack_of[node];
            if factor.follows_racks && self.replicas.iter().any(is_near) {
                if repeats == 0 {
                    continue;
                }
                repeats -= 1;
            }
            self.replicas.push(node);
        }
        self.steps += passed;
        passed
    }

    /// The share of the ring of which each node has a replica.
    fn shares(&mut self, factor: Factor) -> Vec<f64> {
        let mut shares = vec![0.0; self.rack_of.len()];
        for range in 0..self.ring.len() {
            if self.steps > STEPS_MAX {
                break;
            }
            self.walk(range, factor, None);
            let width = self.gap(range).1 as f64 / RING;
            for node in &self.replicas {
                shares[*node] += width;
            }
        }
        shares
    }

    /// The effects of a new token in a range: on that range, and on those before it whose replicas reach that far.
    fn effects(&mut self, range: usize, factor: Factor, effects: &mut Vec<Effect>) {
        effects.clear();
        for back in 0..self.ring.len() {
            let changed = (range + self.ring.len() - back) % self.ring.len();
            if self.walk(changed, factor, None) <= back || self.steps > STEPS_MAX {
                break;
            }
            let width = self.gap(changed).1 as f64 / RING;
            let (fixed, slope) = if back == 0 {
                (0.0, width)
            } else {
                (width, 0.0)
            };
            self.add(effects, -fixed, -slope);
            self.walk(changed, factor, Some(range));
            self.add(effects, fixed, slope);
        }
    }

    fn add(&self, effects: &mut Vec<Effect>, fixed: f64, slope: f64) {
        for &node in &self.replicas {
            match effects.iter_mut().find(|effect| effect.node == node) {
                Some(effect) => {
                    effect.fixed += fixed;
                    effect.slope += slope;
                }
                None => effects.push(Effect { node, fixed, slope }),
            }
        }
    }

    /// Gives the new node a token that takes a part of a range, and returns its position.
    #[expect(clippy::cast_possible_truncation, reason = "a part of a 64-bit width")]
    fn insert(&mut self, range: usize, part: f64) -> u64 {
        let (start, width) = self.gap(range);
        let position = start.wrapping_add((width as f64 * part) as u64);
        let at = self.ring.partition_point(|(other, _)| *other < position);
        self.ring.insert(at, (position, self.rack_of.len() - 1));
        position
    }
}

/// Chooses the positions of a node's tokens among those of its peers; fewer than it asks for if that takes too long.
#[expect(
    clippy::indexing_slicing,
    reason = "every node has a share and a token count"
)]
fn choose(
    peers: &[&ClusterNode],
    node: &ClusterNode,
    factors: &BTreeMap<Factor, f64>,
    seed: u64,
) -> Vec<u64> {
    let nodes = || peers.iter().copied().chain([node]);
    let racks = Vec::from_iter(BTreeSet::from_iter(nodes().map(|node| &node.rack)));
    let mut ring = Vec::new();
    for (number, peer) in peers.iter().enumerate() {
        ring.extend(peer.tokens.iter().map(|token| (token.unsigned(), number)));
    }
    ring.sort_unstable();
    ring.dedup_by_key(|(position, _)| *position);
    let mut walker = Walker {
        ring,
        rack_of: nodes()
            .map(|node| racks.partition_point(|rack| **rack < node.rack))
            .collect(),
        rack_count: racks.len(),
        steps: 0,
        replicas: Vec::new(),
    };
    // The first token may add a rack, which changes all replicas; later ones change only those nearby.
    let widest = (0..walker.ring.len()).max_by_key(|range| walker.gap(*range).1);
    let mut positions = vec![walker.insert(widest.unwrap_or(0), 0.5)];
    let factors = factors
        .iter()
        .filter(|(factor, _)| factor.replicas <= peers.len());
    let mut factors = Vec::from_iter(factors.map(|(factor, weight)| {
        (
            *factor,
            weight / (factor.replicas as f64).powi(2),
            walker.shares(*factor),
        )
    }));
    let mut token_counts = Vec::from_iter(nodes().map(|node| node.tokens.len() as f64));
    let mut effects = Vec::new();
    while positions.len() < node.num_tokens as usize && walker.steps <= STEPS_MAX {
        token_counts[peers.len()] = (positions.len() + 1) as f64;
        let ranges = walker.ring.len();
        let tries = ranges.min(TRIES + peers.len().min(200));
        let offset = length_usize(mix(seed ^ positions.len() as u64) % ranges as u64);
        let mut best = (f64::INFINITY, 0, 0.5);
        for range in (0..tries).map(|number| (offset + number * ranges / tries) % ranges) {
            // The sum changes by `square * part² + 2 * linear * part + constant`.
            let (mut square, mut linear, mut constant) = (0.0, 0.0, 0.0);
            for (factor, weight, shares) in &factors {
                walker.effects(range, *factor, &mut effects);
                for &Effect { node, fixed, slope } in &effects {
                    let (scale, share) = (weight / token_counts[node], shares[node]);
                    square += scale * slope * slope;
                    linear += scale * slope * (share + fixed);
                    constant += scale * fixed * (2.0 * share + fixed);
                }
            }
            let part = if square > 0.0 {
                f64::clamp(-linear / square, 0.1, 0.9)
            } else {
                0.5
            };
            let change = square * part * part + 2.0 * linear * part + constant;
            if change < best.0 {
                best = (change, range, part);
            }
        }
        let (_, range, part) = best;
        for (factor, _, shares) in &mut factors {
            walker.effects(range, *factor, &mut effects);
            for effect in &effects {
                shares[effect.node] += effect.fixed + effect.slope * part;
            }
        }
        positions.push(walker.insert(range, part));
    }
    positions
}

#[cfg(test)]
mod tests {
    use node_cluster::Ring;
    use node_env::{Rng, SeededRng};

    use super::*;
    use crate::balancer::model::{Model, host, replication};

    #[test]
    fn any_spacing_gives_the_same_tokens_and_no_text_panics() {
        let mut rng = SeededRng::new(1);
        for _ in 0..300 {
            let count = 1 + rng.index(8);
            let tokens = Vec::from_iter((0..count).map(|_| Token(rng.next_u64().cast_signed())));
            let gaps = [",", " ", " , ", "\t", ",\n"];
            let text = String::from_iter(
                tokens
                    .iter()
                    .map(|token| format!("{}{}", token.0, gaps[rng.index(5)])),
            );
            assert_eq!(
                parse_tokens(&text),
                Ok(Vec::from_iter(BTreeSet::from_iter(tokens.clone())))
            );
            let twice = format!("{text}{}", tokens[0].0);
            assert_eq!(parse_tokens(&twice), Err(TokenError::Duplicate(tokens[0])));
            let letters = ['1', '9', '-', '+', ',', ' ', 'é', '.'];
            let junk = String::from_iter((0..rng.index(12)).map(|_| letters[rng.index(8)]));
            if let Ok(tokens) = parse_tokens(&junk) {
                assert!(
                    !tokens.is_empty() && tokens.is_sorted() && !junk.contains(['é', '.']),
                    "{junk}"
                );
            }
        }
        assert_eq!(parse_tokens(" , "), Err(TokenError::Empty));
        assert_eq!(parse_tokens("-9223372036854775808"), Ok(vec![Token::MIN]));
        let large = "9223372036854775808";
        assert_eq!(
            parse_tokens(large),
            Err(TokenError::Invalid(large.to_owned()))
        );
        assert_eq!(
            parse_tokens(&"1,".repeat(1_537)),
            Err(TokenError::TooMany(1_537))
        );
    }

    #[test]
    fn a_node_gets_the_tokens_that_it_asks_for_unless_they_are_taken() {
        let mut model = Model::new("a/1 a/1", 4);
        model.node(1).state = NodeState::Bootstrapping;
        let token = model.node(1).tokens[2];
        let mut allocate = |initial: Option<String>, count| {
            (model.node(2).initial_token, model.node(2).num_tokens) = (initial, count);
            allocate_tokens(&model.state, host(2))
        };
        assert_eq!(
            allocate(Some("7, -3".to_owned()), 16),
            Ok(vec![Token(-3), Token(7)])
        );
        let owner = host(1);
        assert_eq!(
            allocate(Some(format!("7 {}", token.0)), 2),
            Err(TokenError::Taken { token, owner })
        );
        assert_eq!(allocate(None, 1_537), Err(TokenError::TooMany(1_537)));
        for count in [0, 1, 2, 64, 1_536] {
            let tokens = allocate(None, count).unwrap();
            assert!(tokens.len() == count as usize && tokens.is_sorted_by(|a, b| a < b));
            assert_eq!(allocate(None, count), Ok(tokens));
        }
    }

    /// The largest share of a node over the mean.
    fn imbalance(model: &Model, factors: &str) -> f64 {
        let (ring, replication) = (Ring::new(&model.state.topology), replication(factors));
        let mut shares: BTreeMap<HostId, f64> = BTreeMap::new();
        let mut before = ring.tokens().next_back().unwrap().0;
        for (token, _) in ring.tokens() {
            for host in ring.replicas(&replication, token) {
                *shares.entry(host).or_default() +=
                    token.unsigned().wrapping_sub(before.unsigned()) as f64;
            }
            before = token;
        }
        shares.values().copied().fold(0.0, f64::max) * shares.len() as f64
            / shares.values().sum::<f64>()
    }

    #[test]
    fn ownership_is_even_for_the_factors_in_use() {
        for (racks, keyspace, factors) in [
            (1, None, ["a=3", "a=1"]),
            (3, None, ["a=3", "a=1"]),
            (1, Some("2"), ["2", "2"]),
        ] {
            let mut model = Model::new("b/1", 16);
            if let Some(factors) = keyspace {
                model = Model::new("", 16);
                model.keyspace("k", factors, None);
            }
            for nodes in 1..=18 {
                model.join(&format!("a/{}", nodes % racks));
                for factors in factors.iter().filter(|_| nodes % racks == 0) {
                    let imbalance = imbalance(&model, factors);
                    assert!(
                        imbalance < 1.07,
                        "{nodes} nodes, {racks} racks, {factors}: {imbalance}"
                    );
                }
            }
        }
    }

    #[test]
    fn nodes_that_join_at_once_count_each_other() {
        let mut model = Model::new("a/1", 16);
        for number in 2..=5 {
            model.join("a/1");
            model.node(number).state = NodeState::Bootstrapping;
        }
        for number in 2..=5 {
            model.node(number).state = NodeState::Normal;
        }
        assert_eq!(
            model.state.topology,
            Model::new("a/1 a/1 a/1 a/1 a/1", 16).state.topology
        );
    }
}
