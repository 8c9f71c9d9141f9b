//! The token ranges of a whole keyspace. Each table has tablets of its own, so the ring is cut wherever one of them ends.

use std::collections::{BTreeMap, BTreeSet};

use node_api_types::{EndpointDetail, TokenRange};

use crate::client::{Client, escaped};
use crate::table_stats;

/// How a node refuses to describe a keyspace with tablets.
const NO_VNODES: &str = "has no vnodes";

/// The address, the address for clients, the data center and the rack.
type Replica = [String; 4];

/// The replicas of each range, by its last token.
type Ring = BTreeMap<i64, BTreeSet<Replica>>;

/// The vnodes of a keyspace, or else ranges with every node that has a tablet of any of its tables there.
pub(crate) async fn ranges(node: &Client<'_>, keyspace: &str) -> Result<Vec<TokenRange>, String> {
    let path = format!("/storage_service/describe_ring/{}", escaped(keyspace));
    let refusal = match node.get::<Vec<TokenRange>>(&path).await {
        Err(why) if why.contains(NO_VNODES) => why,
        vnodes => return vnodes,
    };
    // A node lists only the tables of users.
    let listed: Vec<String> = node.get("/storage_service/keyspaces?type=user").await?;
    if !listed.iter().any(|name| name == keyspace) {
        return Err(refusal);
    }
    let mut ring = Ring::new();
    for report in table_stats::fetch(node, keyspace).await? {
        let path = format!("{path}?table={}", escaped(&report.table));
        let tablets: Vec<TokenRange> = node.get(&path).await?;
        ring = overlay(&ring, &ring_of(tablets)?);
    }
    Ok(ranges_of(ring))
}

fn ring_of(tablets: Vec<TokenRange>) -> Result<Ring, String> {
    let mut ring = Ring::new();
    for tablet in tablets {
        let last = tablet.end_token.parse::<i64>();
        let last = last.map_err(|error| format!("unexpected token in the response: {error}"))?;
        let replicas = ring.entry(last).or_default();
        for (node, for_clients) in tablet
            .endpoint_details
            .into_iter()
            .zip(tablet.rpc_endpoints)
        {
            replicas.insert([node.host, for_clients, node.datacenter, node.rack]);
        }
    }
    Ok(ring)
}

fn overlay(one: &Ring, other: &Ring) -> Ring {
    let mut both = Ring::new();
    for &last in one.keys().chain(other.keys()) {
        let around = [one, other].map(|ring| ring.range(last..).next());
        let replicas = around
            .into_iter()
            .flatten()
            .flat_map(|(_, replicas)| replicas);
        both.entry(last).or_default().extend(replicas.cloned());
    }
    both
}

fn ranges_of(ring: Ring) -> Vec<TokenRange> {
    let mut before = i64::MIN;
    Vec::from_iter(ring.into_iter().map(|(last, replicas)| {
        let start = std::mem::replace(&mut before, last);
        let mut range = TokenRange {
            start_token: start.to_string(),
            end_token: last.to_string(),
            endpoints: Vec::new(),
            rpc_endpoints: Vec::new(),
            endpoint_details: Vec::new(),
            tokens: (start, last),
        };
        for [host, for_clients, datacenter, rack] in replicas {
            range.endpoints.push(host.clone());
            range.rpc_endpoints.push(for_clients);
            range.endpoint_details.push(EndpointDetail {
                host,
                datacenter,
                rack,
            });
        }
        range
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(tablets: &[(i64, &str)]) -> Ring {
        let tablet = |&(last, host): &(i64, &str)| {
            (
                last,
                BTreeSet::from([[host, host, "dc", "rack"].map(String::from)]),
            )
        };
        tablets.iter().map(tablet).collect()
    }

    #[test]
    fn a_range_ends_with_any_tablet_and_has_the_replicas_of_all_tables() {
        let one = table(&[(0, "a"), (i64::MAX, "b")]);
        let other = table(&[(-5, "a"), (0, "b"), (7, "c"), (i64::MAX, "b")]);
        let ranges = ranges_of(overlay(&overlay(&Ring::new(), &one), &other));
        let found = Vec::from_iter(
            ranges
                .iter()
                .map(|range| (range.tokens, range.endpoints.concat())),
        );
        let expected = [
            ((i64::MIN, -5), "a"),
            ((-5, 0), "ab"),
            ((0, 7), "bc"),
            ((7, i64::MAX), "b"),
        ];
        assert_eq!(
            found,
            expected.map(|(tokens, hosts)| (tokens, hosts.to_owned()))
        );
    }
}
