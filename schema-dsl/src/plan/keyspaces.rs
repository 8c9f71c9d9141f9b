//! Differences of keyspaces.

use std::collections::BTreeMap;

use super::steps::{IF_NOT_EXISTS, Phase, Plan, Server, Step};
use crate::cql;
use crate::definition::Schema;
use crate::model::Keyspace;
use crate::names::{self, short_class};

const FACTOR: &str = "replication_factor";
const PER_DATA_CENTER: &str = "NetworkTopologyStrategy";
const NEW_KEYSPACE: &str =
    "This is fixed when a keyspace is created. Declare a new keyspace and copy the rows.";

pub(super) fn compare(live: &Schema, wanted: &Schema, server: &Server, plan: &mut Plan) {
    for now in &wanted.keyspaces {
        let Some(before) = live.keyspaces.iter().find(|one| one.name == now.name) else {
            plan.push(Step::new(
                Phase::Keyspaces,
                cql::keyspace(now, IF_NOT_EXISTS),
            ));
            continue;
        };
        let name = names::cql(&now.name);
        let alter = |phase, property: String| {
            Step::new(phase, format!("ALTER KEYSPACE {name} WITH {property}"))
        };
        if before.is_strongly_consistent != now.is_strongly_consistent {
            plan.obstacle(format!("the consistency of {name} changes"), NEW_KEYSPACE);
        }
        let initial = |one: &Keyspace| {
            one.tablets
                .get("initial")
                .and_then(|count| count.parse().ok())
                .unwrap_or(0_u32)
        };
        if before.uses_vnodes() != now.uses_vnodes() {
            plan.obstacle(
                format!("{name} changes between tablets and vnodes"),
                NEW_KEYSPACE,
            );
        } else if initial(before) != initial(now) {
            plan.push(alter(
                Phase::Keyspaces,
                format!("tablets = {{'initial': {}}}", initial(now)),
            ));
        }
        if before.durable_writes != now.durable_writes {
            let step = alter(
                Phase::Keyspaces,
                format!("durable_writes = {}", now.durable_writes),
            );
            plan.push(if now.durable_writes {
                step
            } else {
                step.loses(format!("a crash loses the latest writes to {name}"))
            });
        }
        if before.leader_data_center != now.leader_data_center {
            // After the replication, which must have that data center.
            let preferred = now.leader_data_center.as_deref().unwrap_or_default();
            let property = format!("leader_data_center = {}", names::cql_text(preferred));
            plan.push(alter(Phase::Replace, property));
        }
        let (was, mut is) = (replication(before, server), replication(now, server));
        if was == is {
            continue;
        }
        let fewer = has_fewer_replicas(&was, &is);
        if [&was, &is].iter().all(|map| class(map) == PER_DATA_CENTER) {
            // A data center that is not named could keep its replicas.
            for name in was.keys() {
                is.entry(name.clone()).or_insert_with(|| "0".to_owned());
            }
        }
        let phase = if fewer { Phase::Drop } else { Phase::Keyspaces };
        let repair = "Cassandra does not fill new replicas: run a full repair afterwards.";
        let step = alter(phase, format!("replication = {}", cql::map(&is)))
            .notes([format!("replication was {}", cql::map(&was))])
            .notes(server.is_cassandra.then(|| repair.to_owned()));
        plan.push(if fewer {
            step.loses(format!("{name} keeps fewer copies of its rows"))
        } else if class(&was) != class(&is) {
            step.loses(format!(
                "other nodes may become the replicas of {name}, without its rows"
            ))
        } else {
            step
        });
    }
}

fn class(replication: &BTreeMap<String, String>) -> &str {
    replication.get("class").map_or("", String::as_str)
}

/// The replication with a factor for each data center that has replicas.
fn replication(keyspace: &Keyspace, server: &Server) -> BTreeMap<String, String> {
    let mut map = keyspace.replication.clone();
    for (key, value) in &mut map {
        *value = match value.parse::<u32>() {
            Ok(factor) => factor.to_string(),
            Err(_) if key == "class" => short_class(value).to_owned(),
            Err(_) => continue,
        };
    }
    if map.len() == 1 && [PER_DATA_CENTER, "SimpleStrategy"].contains(&class(&map)) {
        map.insert(FACTOR.to_owned(), "1".to_owned());
    }
    if class(&map) == PER_DATA_CENTER {
        if let Some(factor) = map.remove(FACTOR) {
            for name in &server.data_centers {
                map.entry(name.clone()).or_insert_with(|| factor.clone());
            }
        }
        map.retain(|_, factor| factor != "0");
    }
    map
}

fn has_fewer_replicas(was: &BTreeMap<String, String>, is: &BTreeMap<String, String>) -> bool {
    let factor = |map: &BTreeMap<String, String>, key| {
        map.get(key)
            .and_then(|text| text.parse().ok())
            .unwrap_or(0_u64)
    };
    let total = |map: &BTreeMap<String, String>| match class(map) {
        "EverywhereStrategy" => u64::MAX,
        _ => map
            .values()
            .filter_map(|text| text.parse::<u32>().ok())
            .map(u64::from)
            .sum(),
    };
    total(is) < total(was)
        || (class(was) == class(is) && was.keys().any(|key| factor(is, key) < factor(was, key)))
}
