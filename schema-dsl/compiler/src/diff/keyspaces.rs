//! Differences of keyspaces.

use std::collections::BTreeMap;

use super::change::{Change, KeyspaceSetting, Report};
use crate::definition::Schema;
use crate::model::Keyspace;
use crate::names::{self, short_class};

const FACTOR: &str = "replication_factor";
const PER_DATA_CENTER: &str = "NetworkTopologyStrategy";
const NEW_KEYSPACE: &str =
    "This is fixed when a keyspace is created. Declare a new keyspace and copy the rows.";

pub(super) fn compare(
    old: &Schema,
    new: &Schema,
    data_centers: &[String],
    report: &mut Report<'_>,
) {
    for now in &new.keyspaces {
        match old.keyspace(&now.name) {
            Some(before) => keyspace(before, now, data_centers, report),
            None => report(Change::KeyspaceAdded(now).at(None, now.span)),
        }
    }
}

fn keyspace(before: &Keyspace, now: &Keyspace, data_centers: &[String], report: &mut Report<'_>) {
    let name = names::cql(&now.name);
    let alter = |setting| Change::KeyspaceSetting(now, setting).at(before.span, now.span);
    let storage = || Change::KeyspaceStorage(now).at(before.span, now.span);
    if before.is_strongly_consistent != now.is_strongly_consistent {
        report(storage().impossible(format!("the consistency of {name} changes"), NEW_KEYSPACE));
    }
    let initial = |one: &Keyspace| {
        let count = one.tablets.get("initial");
        count.and_then(|count| count.parse().ok()).unwrap_or(0_u32)
    };
    if before.uses_vnodes() != now.uses_vnodes() {
        let difference = format!("{name} changes between tablets and vnodes");
        report(storage().impossible(difference, NEW_KEYSPACE));
    } else if initial(before) != initial(now) {
        report(alter(KeyspaceSetting::InitialTablets(initial(now))));
    }
    match (before.durable_writes, now.durable_writes) {
        (false, true) => report(alter(KeyspaceSetting::DurableWrites)),
        (true, false) => {
            let what = format!("a crash loses the latest writes to {name}");
            report(alter(KeyspaceSetting::DurableWrites).loses(what));
        }
        (true, true) | (false, false) => {}
    }
    let [was, mut is] = [before, now].map(|one| replication(one, data_centers));
    if was != is {
        let (has_fewer, has_other_class) =
            (has_fewer_replicas(&was, &is), class(&was) != class(&is));
        if [&was, &is].iter().all(|map| class(map) == PER_DATA_CENTER) {
            // A data center that is not named could keep its replicas.
            for name in was.keys() {
                is.entry(name.clone()).or_insert_with(|| "0".to_owned());
            }
        }
        let difference = alter(KeyspaceSetting::Replication { was, is, has_fewer });
        report(if has_fewer {
            difference.loses(format!("{name} keeps fewer copies of its rows"))
        } else if has_other_class {
            difference.loses(format!(
                "other nodes may become the replicas of {name}, without its rows"
            ))
        } else {
            difference
        });
    }
    if before.leader_data_center != now.leader_data_center {
        report(alter(KeyspaceSetting::LeaderDataCenter));
    }
}

fn class(replication: &BTreeMap<String, String>) -> &str {
    replication.get("class").map_or("", String::as_str)
}

/// The replication with a factor for each data center that has replicas.
fn replication(keyspace: &Keyspace, data_centers: &[String]) -> BTreeMap<String, String> {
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
            for name in data_centers {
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
