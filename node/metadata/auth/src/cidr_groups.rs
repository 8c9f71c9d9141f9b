//! The named sets of networks in `system_auth.cidr_groups`, and the lookup of an address in them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use cql_schema::SchemaError;
use cql_syntax::{Expr, ExprKind, InsertSource, Literal, StatementKind};
use cql_types::WriteTime;
use ipnet::IpNet;
use system_tables::system_auth::cidr_groups as table;
use system_tables::types::Cidr;
use system_tables::{Change, Group0, TableError, TableReader};

/// Each change reads all groups again, so their number and that of their networks are limited.
const CIDRS_MAX: usize = 10_000;
const NAME_BYTES_MAX: usize = 256;

/// A valid group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CidrGroup {
    pub(crate) name: String,
    networks: BTreeSet<IpNet>,
}

impl CidrGroup {
    /// Parses networks such as `10.1.0.0/16`.
    ///
    /// # Errors
    /// The name or a network is invalid.
    pub fn parse<'a>(
        name: &str,
        cidrs: impl IntoIterator<Item = &'a str>,
    ) -> Result<Self, SchemaError> {
        if name.is_empty() || name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
            return Err(SchemaError::invalid(format!(
                "the name of a CIDR group must have 1 to {NAME_BYTES_MAX} bytes and no control characters"
            )));
        }
        Ok(Self {
            name: name.to_owned(),
            networks: cidrs
                .into_iter()
                .map(parse_network)
                .collect::<Result<_, _>>()?,
        })
    }

    /// Reads the statement by which a backup describes a group. Any other statement gives `None`.
    #[must_use]
    pub fn from_statement(statement: &StatementKind) -> Option<Self> {
        fn text(value: &Expr) -> Option<&str> {
            if let ExprKind::Literal(Literal::String(text) | Literal::Integer(text)) = &value.kind {
                return Some(text);
            }
            None
        }
        let cidr = |value: &Expr| {
            if let ExprKind::Tuple(parts) = &value.kind
                && let [address, length] = parts.as_slice()
            {
                return Some(format!("{}/{}", text(address)?, text(length)?));
            }
            None
        };
        if let StatementKind::Insert(insert) = statement
            && insert.table.keyspace.as_ref()?.as_str() == table::TABLE.declaration().keyspace
            && insert.table.name.as_str() == table::TABLE.declaration().name
            && let InsertSource::Values { values, .. } = &insert.source
            && insert.source.more_rows().is_empty()
        {
            let cidrs: Vec<String> = match values.get(1).map(|value| &value.kind) {
                None => Vec::new(),
                Some(ExprKind::Set(items)) => items.iter().map(cidr).collect::<Option<_>>()?,
                Some(_) => return None,
            };
            return Self::parse(text(values.first()?)?, cidrs.iter().map(String::as_str)).ok();
        }
        None
    }

    /// Returns the statement that creates the group.
    pub(crate) fn describe(&self) -> String {
        let name = self.name.replace('\'', "''");
        let declared = table::TABLE.declaration();
        let table = format!("{}.{}", declared.keyspace, declared.name);
        if self.networks.is_empty() {
            return format!("INSERT INTO {table} (cidr_group) VALUES ('{name}')");
        }
        let tuple = |network: &IpNet| format!("('{}', {})", network.addr(), network.prefix_len());
        format!(
            "INSERT INTO {table} (cidr_group, cidrs) VALUES ('{name}', {{{}}})",
            Vec::from_iter(self.networks.iter().map(tuple)).join(", ")
        )
    }

    pub(crate) fn rows(&self, at: WriteTime) -> Change<Group0> {
        let cidrs = self.networks.iter().map(|network| Cidr {
            address: network.addr(),
            prefix_length: network.prefix_len().into(),
        });
        let key = table::Key {
            cidr_group: self.name.clone(),
        };
        table::upsert(
            &key,
            &table::Row {
                cidrs: Some(cidrs.collect()),
            },
            at,
        )
    }
}

fn parse_network(text: &str) -> Result<IpNet, SchemaError> {
    let invalid = |remedy| {
        SchemaError::invalid(format!(
            "'{}' is not a valid CIDR; {remedy}",
            format!("{text:.64}").escape_debug()
        ))
    };
    // Unlike `ipnet`, the standard library rejects leading zeros, which other programs read as octal.
    let network = text
        .split_once('/')
        .and_then(|(address, length)| IpNet::new(address.parse().ok()?, length.parse().ok()?).ok())
        .ok_or_else(|| {
            invalid("write an address and a prefix length, such as 10.1.0.0/16 or 2001:db8::/32")
        })?;
    // No client would match it, because clients are looked up by their IPv4 address.
    if network.addr().to_canonical() != network.addr() {
        return Err(invalid("write an IPv4-mapped network as IPv4"));
    }
    Ok(network.trunc())
}

/// All groups of a cluster.
#[derive(Debug, Default)]
pub struct CidrGroups {
    pub(crate) by_name: BTreeMap<String, CidrGroup>,
    by_network: BTreeMap<IpNet, Vec<String>>,
}

impl CidrGroups {
    /// Rejects the rows that a client's write would leave, unless all are valid.
    ///
    /// # Errors
    /// A name or a network is invalid, or there are too many.
    pub fn check_rows(tables: &impl TableReader) -> Result<(), SchemaError> {
        let groups = read(tables)
            .map_err(|error| SchemaError::invalid(format!("invalid row in {error}")))?;
        check_size(groups.collect::<Result<Vec<_>, _>>()?.iter())
    }

    /// Reads the groups. No write stores an invalid one, and such a group would admit nobody.
    pub(crate) fn load(tables: &impl TableReader) -> Result<Self, TableError> {
        Ok(Self::new(read(tables)?.flatten()))
    }

    fn new(groups: impl IntoIterator<Item = CidrGroup>) -> Self {
        let mut all = Self::default();
        all.by_name
            .extend(groups.into_iter().map(|group| (group.name.clone(), group)));
        for group in all.by_name.values() {
            for network in &group.networks {
                all.by_network
                    .entry(*network)
                    .or_default()
                    .push(group.name.clone());
            }
        }
        all
    }

    /// Rejects a new or changed group that exceeds the limit.
    pub(crate) fn check_room(&self, group: &CidrGroup) -> Result<(), SchemaError> {
        let others = self
            .by_name
            .values()
            .filter(|other| other.name != group.name);
        check_size(others.chain([group]))
    }

    /// Returns the groups that have the longest prefix among the networks that contain `address`.
    #[must_use]
    pub fn of_address(&self, address: IpAddr) -> &[String] {
        // A socket that listens on `::` reports an IPv4 client as `::ffff:a.b.c.d`.
        let host = IpNet::from(address.to_canonical());
        std::iter::successors(Some(host), IpNet::supernet)
            .find_map(|network| self.by_network.get(&network))
            .map_or(&[], Vec::as_slice)
    }

    /// Returns the networks of each group as text.
    #[must_use]
    pub fn list(&self) -> BTreeMap<String, Vec<String>> {
        let cidrs = |group: &CidrGroup| group.networks.iter().map(IpNet::to_string).collect();
        self.by_name
            .iter()
            .map(|(name, group)| (name.clone(), cidrs(group)))
            .collect()
    }
}

fn read(
    tables: &impl TableReader,
) -> Result<impl Iterator<Item = Result<CidrGroup, SchemaError>>, TableError> {
    Ok(table::scan(tables)?.into_iter().map(|(key, row)| {
        let text = |cidr: &Cidr| format!("{}/{}", cidr.address, cidr.prefix_length);
        let cidrs = Vec::from_iter(row.cidrs.iter().flatten().map(text));
        CidrGroup::parse(&key.cidr_group, cidrs.iter().map(String::as_str))
    }))
}

fn check_size<'a>(groups: impl Iterator<Item = &'a CidrGroup>) -> Result<(), SchemaError> {
    if groups
        .map(|group| group.networks.len().max(1))
        .sum::<usize>()
        > CIDRS_MAX
    {
        return Err(SchemaError::invalid(format!(
            "all CIDR groups together must not have more than {CIDRS_MAX} networks; drop or merge some"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr};

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use rstest::rstest;

    use super::*;

    #[rstest]
    fn a_malformed_network_is_rejected(
        #[values(
            "",
            "10.0.0.1",
            "10.0.0.0/",
            "10.0.0.0/33",
            "10.0.0.0/-1",
            "010.0.0.0/8",
            "10.1/16",
            "::/129",
            "::ffff:10.0.0.0/104",
            "localhost/8",
            "10.0.0.0/8/8"
        )]
        text: &str,
    ) {
        let error = CidrGroup::parse("g", [text]).unwrap_err().to_string();
        assert!(error.contains("is not a valid CIDR"), "{error}");
    }

    #[test]
    fn a_replaced_group_counts_once_against_the_limit() {
        let cidrs = Vec::from_iter((0..CIDRS_MAX).map(|host| format!("1::{host:x}/128")));
        let full = CidrGroup::parse("full", cidrs.iter().map(String::as_str)).unwrap();
        let groups = CidrGroups::new([full.clone()]);
        groups.check_room(&full).unwrap();
        groups
            .check_room(&CidrGroup::parse("more", []).unwrap())
            .unwrap_err();
    }

    /// Only a few bits vary, so that networks often nest.
    fn network() -> impl Strategy<Value = IpNet> {
        prop_oneof![
            (any::<u32>(), 0..=32_u8).prop_map(|(bits, length)| IpNet::new(
                Ipv4Addr::from(bits & 0x8001_0001).into(),
                length
            )
            .unwrap()),
            (any::<u128>(), 0..=128_u8).prop_map(|(bits, length)| IpNet::new(
                Ipv6Addr::from(bits & ((1 << 127) | (1 << 64) | 1)).into(),
                length
            )
            .unwrap()),
        ]
    }

    fn group() -> impl Strategy<Value = CidrGroup> {
        ("[ -~é]{8}", prop::collection::vec(network(), 0..4)).prop_map(|(name, networks)| {
            let cidrs = Vec::from_iter(networks.iter().map(IpNet::to_string));
            CidrGroup::parse(&name, cidrs.iter().map(String::as_str)).unwrap()
        })
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn the_longest_prefix_decides(groups in prop::collection::vec(group(), 0..12), client in network()) {
            let (groups, address) = (CidrGroups::new(groups), client.addr());
            let length = |group: &CidrGroup| {
                let matching = group.networks.iter().filter(|one| one.contains(&address));
                matching.map(IpNet::prefix_len).max()
            };
            let longest = groups.by_name.values().filter_map(length).max();
            let best = groups.by_name.values().filter(|one| longest.is_some() && length(one) == longest);
            let expected = Vec::from_iter(best.map(|group| group.name.clone()));
            assert_eq!(groups.of_address(address), expected);
            if let IpAddr::V4(address) = address {
                assert_eq!(groups.of_address(address.to_ipv6_mapped().into()), expected);
            }
        }

        #[test]
        fn a_described_group_is_read_back(group in group()) {
            let statement = cql_syntax::parse_statement(&group.describe()).unwrap();
            assert_eq!(CidrGroup::from_statement(&statement.kind), Some(group));
        }
    }
}
