//! Drivers that know shards and tablets: what they are offered, and what they are told when they ask the wrong shard.
//!
//! Such a driver opens a connection to each shard. It learns the replicas of a tablet from the response to its first request
//! that went elsewhere, and from then on saves the hop.

use cql_schema::KeyspaceKind;
use cql_types::{Partitioner, ShardId, TableId, Token, push_count, push_element};
use node_cluster::{LocalNode, TabletReplica};
use node_coordinator::{Coordinator, ShardView};

/// The key in SUPPORTED and STARTUP.
pub(crate) const TABLETS_ROUTING: &str = "TABLETS_ROUTING_V1";

const REPLICAS_FIT: &str = "the replicas of a tablet fit into a group 0 command";

/// One of so many writes that reach a follower names the leader. A driver that spreads its writes anyway should not be told
/// each time.
const STEERING_INTERVAL: u64 = 64;

/// How drivers are told of shards.
#[derive(Debug, Clone, Copy)]
pub struct ShardAwareness {
    /// Where a client's own port chooses the shard, if the node listens there.
    pub port: Option<u16>,
    /// Whether it takes TLS.
    pub is_encrypted: bool,
}

impl ShardAwareness {
    /// The entries of SUPPORTED on a shard. Drivers want all of them or none.
    pub(crate) fn supported(
        self,
        node: &LocalNode,
        shard: ShardId,
    ) -> impl Iterator<Item = (String, Vec<String>)> {
        let entries = [
            ("SCYLLA_SHARD", shard.to_string()),
            ("SCYLLA_NR_SHARDS", node.shards.to_string()),
            // Only a driver's first guess: all tables have tablets.
            (
                "SCYLLA_SHARDING_ALGORITHM",
                "biased-token-round-robin".to_owned(),
            ),
            ("SCYLLA_SHARDING_IGNORE_MSB", node.ignore_msb.to_string()),
            (
                "SCYLLA_PARTITIONER",
                Partitioner::default().class().to_owned(),
            ),
            (TABLETS_ROUTING, String::new()),
        ];
        let port = self
            .port
            .map(|port| ("SCYLLA_SHARD_AWARE_PORT", port.to_string()));
        entries
            .into_iter()
            .chain(port)
            .chain(
                self.port
                    .filter(|_| self.is_encrypted)
                    .map(|port| ("SCYLLA_SHARD_AWARE_PORT_SSL", port.to_string())),
            )
            .map(|(key, value)| (key.to_owned(), vec![value]))
    }
}

/// The place of a tablet, as a `tuple<bigint, bigint, list<tuple<uuid, int>>>`: the token before it, its last token, and host
/// and shard of each replica.
#[derive(Debug)]
pub(crate) struct Routing(Box<[u8]>);

impl Routing {
    /// Where a token of a user's table is, unless it is at this shard.
    pub(crate) fn unless_at(
        shard: ShardId,
        state: &ShardView,
        table: TableId,
        token: impl FnOnce() -> Token,
    ) -> Option<Self> {
        if state.local.shards == 1 && state.topology.nodes.len() == 1 {
            return None;
        }
        let token = token();
        if state.route(table)?.owner(token) == Some(shard) {
            return None;
        }
        Self::of(state, table, token)
    }

    /// As [`Routing::unless_at`]. A write to a strongly consistent table belongs at its leader.
    pub(crate) fn for_write(
        coordinator: &Coordinator,
        state: &ShardView,
        table: TableId,
        token: Token,
    ) -> Option<Self> {
        Self::unless_at(coordinator.shard(), state, table, || token).or_else(|| {
            let route = state.route(table).filter(|route| {
                // By its high bits: the low ones repeat with a short period.
                route.is_strongly_consistent()
                    && coordinator.unique() < u64::MAX / STEERING_INTERVAL
            })?;
            route
                .preferred_leader(table, token)
                .filter(|leader| leader.host != state.local.host_id)?;
            Self::of(state, table, token)
        })
    }

    fn of(state: &ShardView, table: TableId, token: Token) -> Option<Self> {
        // Each node has its own system tables, and must not draw the reads of the others.
        if state
            .schema
            .keyspace(&state.schema.table_by_id(table)?.keyspace)?
            .kind
            != KeyspaceKind::User
        {
            return None;
        }
        let map = state.tablets.get(table)?;
        let tablet = map.tablet(token)?;
        let mut replicas = Vec::new();
        push_count(tablet.replicas.len(), &mut replicas).expect(REPLICAS_FIT);
        let mut ordered: Vec<&TabletReplica> = tablet.replicas.iter().collect();
        // Drivers send a statement that is marked as a lightweight transaction to the first that is up.
        if tablet.raft_group.is_some() {
            let route = state.route(table)?;
            let leader = route.preferred_leader(table, token);
            ordered.sort_by_key(|one| {
                (
                    Some(**one) != leader,
                    !route.is_in_leader_data_center(one.host),
                )
            });
        }
        for replica in ordered {
            let shard = replica.shard_of(state.topology.nodes.get(&replica.host)?.shards);
            push_element(
                Some(&tuple(&[replica.host.0.as_bytes(), &shard.0.to_be_bytes()])),
                &mut replicas,
            )
            .expect(REPLICAS_FIT);
        }
        let start = map.previous_last_token(token).unwrap_or(Token::MIN).0;
        Some(Self(
            tuple(&[
                &start.to_be_bytes(),
                &tablet.last_token.0.to_be_bytes(),
                &replicas,
            ])
            .into(),
        ))
    }

    /// The entry in the custom payload of a response.
    pub(crate) fn payload(&self) -> (&str, &[u8]) {
        ("tablets-routing-v1", &self.0)
    }
}

fn tuple(fields: &[&[u8]]) -> Vec<u8> {
    let mut out = Vec::new();
    for field in fields {
        push_element(Some(field), &mut out).expect(REPLICAS_FIT);
    }
    out
}
