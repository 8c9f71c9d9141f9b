//! The fake node's [`RingApi`].

use std::net::{IpAddr, Ipv4Addr};

use cql_types::{HostId, Token};
use node_api::MonitoringApi as _;
use node_api::{
    AdminError, Endpoint, Keyspace, KeyspaceOwner, Liveness, Membership, Placement, RingApi, Tablet,
};

use super::node::{Behavior, FakeNode};

impl RingApi for FakeNode {
    fn endpoints(&self) -> Result<Vec<Endpoint>, AdminError> {
        let endpoint = |last, liveness, host_id: &str| Endpoint {
            address: IpAddr::V4(Ipv4Addr::new(127, 0, 0, last)),
            host_id: host_id.to_owned(),
            name: None,
            data_center: "datacenter1".to_owned(),
            rack: format!("rack{last}"),
            liveness,
            membership: match (self.behavior, liveness) {
                (Behavior::Leaves, Liveness::Up) => Membership::Leaving,
                (Behavior::Leaves, Liveness::Down) => Membership::Excluded,
                _ => Membership::Normal,
            },
            tokens: match liveness {
                Liveness::Up => vec![Token(i64::MIN), Token(0), Token(i64::MAX)],
                Liveness::Down => vec![Token(7)],
            },
            rpc_address: IpAddr::V4(Ipv4Addr::new(10, 0, 0, last)),
            disk_bytes: (liveness == Liveness::Up).then(|| self.disk_bytes()),
            schema_version: self
                .identity()
                .ok()
                .filter(|_| liveness == Liveness::Up)
                .map(|node| node.schema_version),
        };
        self.known(vec![
            endpoint(1, Liveness::Up, "11111111-2222-4333-8444-555555555555"),
            endpoint(2, Liveness::Down, "22222222-2222-4333-8444-555555555555"),
        ])
    }

    fn keyspaces(&self) -> Result<Vec<Keyspace>, AdminError> {
        let keyspace = |name: &str, owner, placement, tables: &[&str]| Keyspace {
            name: name.to_owned(),
            owner,
            placement,
            tables: tables.iter().map(|&table| table.to_owned()).collect(),
        };
        let (system, user) = (KeyspaceOwner::System, KeyspaceOwner::User);
        self.known(vec![
            keyspace("shop", user, Placement::Tablets, &["items", "orders"]),
            keyspace("system", system, Placement::Local, &["local", "peers"]),
            keyspace("system_shared", system, Placement::Everywhere, &["roles"]),
        ])
    }

    /// The first node has all tokens, the second the positive ones.
    fn tablets(&self, keyspace: &str, _: &str) -> Result<Vec<Tablet>, AdminError> {
        if keyspace != "shop" {
            return Err(AdminError::UnknownKeyspace(keyspace.to_owned()));
        }
        let nodes = self.endpoints()?;
        let hosts = nodes
            .iter()
            .map(|node| HostId(node.host_id.parse().unwrap()));
        let tablet = |last_token, replicas| Tablet {
            last_token,
            hosts: hosts.clone().take(replicas).collect(),
        };
        Ok(vec![tablet(Token(0), 1), tablet(Token::MAX, 2)])
    }

    fn vnodes(&self, keyspace: &str) -> Result<Vec<Tablet>, AdminError> {
        let mut ranges = self.tablets(keyspace, "")?;
        ranges.last_mut().unwrap().last_token = Token(1 << 62);
        Ok(ranges)
    }

    fn token(&self, _: &str, _: &str, key: &str) -> Result<Token, AdminError> {
        key.parse().map(Token).map_err(|_| AdminError::Rejected {
            why: format!("`{key}` is no number"),
        })
    }
}
