//! An operator moves tablets in a cluster: between the shards of a node, and not to a node that has a replica.

use cql_types::{Consistency, HostId, ShardId};
use node_api::{AdminError, TabletMove};
use node_cluster::Tablet;

use super::{Member, cluster};
use crate::machine::run;

fn host(member: &Member) -> HostId {
    member.node.shared.published.load().local.host_id
}

fn tablets(member: &Member) -> Vec<Tablet> {
    let state = member.node.shared.published.load();
    let table = state.schema.table("k", "t").unwrap().id;
    state.tablets.get(table).unwrap().tablets().to_vec()
}

/// Asks a node to move the replica that `from` has of the first tablet to the next shard of `to`.
async fn move_first(at: &Member, from: &Member, to: &Member) -> Result<(), AdminError> {
    let tablet = tablets(at).remove(0);
    let shard = tablet.shard_on(host(from), u32::MAX).unwrap();
    let shards = to.node.shared.published.load().local.shards;
    let wanted = TabletMove {
        keyspace: "k".to_owned(),
        table: "t".to_owned(),
        token: tablet.last_token,
        from: (host(from), shard),
        to: (host(to), ShardId((shard.0 + 1) % shards)),
    };
    messina::move_tablet(&at.node.shared, &wanted).await
}

#[test]
fn a_move_to_a_replica_or_within_another_node_is_rejected() {
    run(1, async {
        let (_network, members) = cluster(1, &["CREATE TABLE k.t (p int PRIMARY KEY)"]).await;
        let before = tablets(&members[0]);
        for (from, to, said) in [
            (2, 0, "already has a replica"),
            (0, 2, "already has a replica"),
            (1, 2, "already has a replica"),
            (2, 2, "send the request to"),
        ] {
            let moved = move_first(&members[0], &members[from], &members[to]).await;
            assert!(
                matches!(&moved, Err(AdminError::Rejected { why }) if why.contains(said)),
                "{moved:?}"
            );
        }
        assert_eq!(tablets(&members[0]), before);
    });
}

#[test]
fn a_move_between_shards_leaves_the_shards_of_other_nodes() {
    run(1, async {
        let (network, mut members) = cluster(1, &[]).await;
        let mut machine = crate::machine::Machine::in_network(&network, 4, 1);
        let node = machine.boot(4).await.unwrap();
        members.push(Member {
            number: 4,
            machine,
            node,
        });
        let first = &members[0];
        let create = "CREATE TABLE k.t (p int PRIMARY KEY)";
        first.request(Consistency::One, create).await.unwrap();
        let of_others = |mut tablets: Vec<Tablet>| {
            for tablet in &mut tablets {
                tablet.replicas.retain(|one| one.host != host(first));
            }
            tablets
        };
        let before = tablets(first);
        let own = before.iter().find_map(|tablet| {
            let shard = tablet.shard_on(host(first), 2)?;
            Some((tablet.last_token, shard.0))
        });
        let (token, shard) = own.unwrap();
        first
            .node
            .move_tablet(token, shard, 1 - shard)
            .await
            .unwrap();
        assert_ne!(tablets(first), before);
        assert_eq!(of_others(tablets(first)), of_others(before));
    });
}
