//! The `replication` property: strategies, factors, and the factor that stands for all data centers.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::proposer::{DataCenter, Proposer};
use crate::error::SchemaError;
use crate::options::{OptionMap, Reader};
use crate::replication::{Replication, ReplicationError};

const STRATEGIES: [&str; 3] = [
    "NetworkTopologyStrategy",
    "SimpleStrategy",
    "EverywhereStrategy",
];
const FACTOR: &str = "replication_factor";

/// The number of copies in a data center that has enough nodes, where CREATE has no `replication`.
const DEFAULT_FACTOR: u32 = 3;

/// The replication of a keyspace that is created without one, and the warning that tells it.
///
/// No factor exceeds the nodes of its data center, so that QUORUM works at once.
pub(super) fn default(keyspace: &str, data_centers: &[DataCenter]) -> (Replication, String) {
    let per_dc: BTreeMap<Arc<str>, u32> = data_centers
        .iter()
        .filter(|dc| dc.nodes > 0)
        .map(|dc| (Arc::clone(&dc.name), dc.nodes.min(DEFAULT_FACTOR)))
        .collect();
    let factors: Vec<String> = per_dc
        .iter()
        .map(|(dc, rf)| format!("'{}': {rf}", dc.replace('\'', "''")))
        .collect();
    let advice = if per_dc.values().any(|rf| *rf < DEFAULT_FACTOR) {
        "; raise it with ALTER KEYSPACE when you add nodes"
    } else {
        ""
    };
    let warning = format!(
        "keyspace {keyspace} names no replication, and gets {{'class': 'NetworkTopologyStrategy', {}}}{advice}",
        factors.join(", ")
    );
    (Replication::NetworkTopology { per_dc }, warning)
}

/// A warning if CREATE names only a class, and so keeps one copy where there are nodes for more.
pub(super) fn missing_factor(
    map: &OptionMap,
    after: &Replication,
    data_centers: &[DataCenter],
) -> Option<String> {
    let has_factors = matches!(
        after,
        Replication::Simple { .. } | Replication::NetworkTopology { .. }
    );
    let nodes = data_centers.iter().map(|dc| dc.nodes).max()?;
    (has_factors && map.len() == 1 && nodes > 1).then(|| {
        format!("'replication' names no factor, so the factor is 1; raise it with ALTER KEYSPACE, or add '{FACTOR}': {}", nodes.min(DEFAULT_FACTOR))
    })
}

/// Reads the property of CREATE (`before` is `None`) or ALTER.
pub(super) fn read(
    property: Reader<'_>,
    before: Option<&Replication>,
    data_centers: &[DataCenter],
) -> Result<Replication, SchemaError> {
    let mut map = property.map()?;
    let class = map
        .get("class")
        .ok_or_else(|| property.config("Missing replication strategy class".to_owned()))?;
    let short = class
        .strip_prefix("org.apache.cassandra.locator.")
        .unwrap_or(class)
        .to_owned();
    match short.as_str() {
        "LocalStrategy" => {
            return Err(property.invalid(
                "Unable to use given strategy class: LocalStrategy is reserved for internal use."
                    .to_owned(),
            ));
        }
        "NetworkTopologyStrategy" => {
            return network_topology(property, map, before, data_centers);
        }
        "SimpleStrategy" => {
            map.entry(FACTOR.to_owned())
                .or_insert_with(|| unnamed_factor(before));
        }
        _ => {}
    }
    from_map(property, &map, &short)
}

/// The number of copies where a statement names none: that of before, if there is a single one.
fn unnamed_factor(before: Option<&Replication>) -> String {
    match before {
        Some(Replication::Simple { rf }) => rf.to_string(),
        Some(_) | None => "1".to_owned(),
    }
}

fn from_map(
    property: Reader<'_>,
    map: &OptionMap,
    class: &str,
) -> Result<Replication, SchemaError> {
    let pairs = map
        .iter()
        .map(|(key, value)| (key.as_str(), value.as_str()));
    Replication::from_map(pairs).map_err(|error| {
        let plain = property.config(error.to_string());
        match &error {
            ReplicationError::UnknownClass(_) => plain.one_of(class, STRATEGIES),
            ReplicationError::UnknownOption { key, .. } => plain.did_you_mean(key, [FACTOR]),
            ReplicationError::NoFactor
            | ReplicationError::NoClass
            | ReplicationError::BadFactor { .. } => plain,
        }
    })
}

/// `replication_factor` gives a factor to every data center that has none: not written in this
/// statement and, in ALTER, not set before. A data center with 0 copies is left out.
fn network_topology(
    property: Reader<'_>,
    mut map: OptionMap,
    before: Option<&Replication>,
    data_centers: &[DataCenter],
) -> Result<Replication, SchemaError> {
    map.remove("class");
    let mut default = map.remove(FACTOR);
    let set_before = match before {
        Some(Replication::NetworkTopology { per_dc }) => Some(per_dc),
        Some(_) | None => None,
    };
    let is_known = |name: &String| {
        data_centers.iter().any(|dc| *dc.name == **name)
            // A data center that lost its last node may still be named, to take it out.
            || set_before.is_some_and(|per_dc| per_dc.contains_key(name.as_str()))
    };
    if let Some(unknown) = map.keys().find(|name| !is_known(name)) {
        let names: Vec<&str> = data_centers.iter().map(|dc| &*dc.name).collect();
        return Err(property
            .config(format!("unknown data center '{unknown}'"))
            .help(format!("known data centers: {}", names.join(", ")))
            .at(unknown));
    }
    if default.is_none() && map.is_empty() && set_before.is_none() {
        default = Some(unnamed_factor(before));
    }
    if let Some(per_dc) = set_before
        && (default.is_some() || map.is_empty())
    {
        for (dc, rf) in per_dc {
            map.entry(dc.to_string()).or_insert_with(|| rf.to_string());
        }
    }
    if let Some(factor) = default {
        for dc in data_centers {
            map.entry(dc.name.to_string())
                .or_insert_with(|| factor.clone());
        }
    }
    map.insert("class".to_owned(), "NetworkTopologyStrategy".to_owned());
    let mut read = from_map(property, &map, "NetworkTopologyStrategy")?;
    if let Replication::NetworkTopology { per_dc } = &mut read {
        per_dc.retain(|_, rf| *rf > 0);
        if per_dc.is_empty() {
            return Err(property
                .config("Configuration for at least one datacenter must be present".to_owned()));
        }
    }
    Ok(read)
}

/// A warning if ALTER names a `replication_factor` that data centers do not get, because they have another one already.
pub(super) fn ignored_factor(map: &OptionMap, after: &Replication) -> Option<String> {
    let Replication::NetworkTopology { per_dc } = after else {
        return None;
    };
    let factor: u32 = map.get(FACTOR)?.trim().parse().ok()?;
    let mut unnamed = per_dc.iter().filter(|(dc, _)| !map.contains_key(&***dc));
    let (dc, kept) = unnamed.find(|(_, rf)| **rf != factor)?;
    Some(format!(
        "'{FACTOR}' only applies to data centers without a replication factor, so {dc} keeps {kept}; to change that, write '{}': {factor}",
        dc.replace('\'', "''")
    ))
}

/// A warning if there are fewer nodes than copies wanted.
pub(super) fn too_few_nodes(
    keyspace: &str,
    replication: &Replication,
    proposer: &dyn Proposer,
) -> Option<String> {
    let data_centers = proposer.data_centers();
    let (wanted, nodes, place) = match replication {
        Replication::Local | Replication::Everywhere => return None,
        Replication::Simple { rf } => {
            let nodes = data_centers.iter().map(|dc| dc.nodes).sum();
            (*rf, nodes, String::new())
        }
        Replication::NetworkTopology { per_dc } => {
            let nodes_in = |name: &str| {
                let found = data_centers.iter().find(|dc| *dc.name == *name);
                found.map_or(0, |dc| dc.nodes)
            };
            let mut factors = per_dc.iter();
            let (name, rf) = factors.find(|(name, rf)| **rf > nodes_in(name))?;
            (*rf, nodes_in(name), format!(" in {name}"))
        }
    };
    (wanted > nodes).then(|| {
        let is_alone = data_centers.iter().map(|dc| dc.nodes).sum::<u32>() == 1;
        let effect = if proposer.adds_missing_replicas() {
            "; its tables get the missing replicas when nodes join"
        } else if is_alone {
            "; a table created now keeps 1 replica even after nodes join, so QUORUM stays UNAVAILABLE until the table is recreated"
        } else {
            "; tables cannot be created in it until there are enough nodes"
        };
        format!(
            "keyspace {keyspace} has replication factor {wanted}, but there {}{place}{effect}",
            match nodes {
                1 => "is 1 node".to_owned(),
                nodes => format!("are {nodes} nodes"),
            }
        )
    })
}
