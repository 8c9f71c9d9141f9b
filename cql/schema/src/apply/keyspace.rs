//! CREATE, ALTER and DROP KEYSPACE.

use std::sync::Arc;

use super::replication;
use super::transaction::{Transaction, event, table_event, type_event};
use crate::change::{AlterKeyspace, CreateKeyspace, DropKeyspace, PropertyValue};
use crate::delta::{ChangeKind, ChangeTarget, Delta, Diff};
use crate::error::SchemaError;
use crate::keyspace::{Keyspace, KeyspaceKind, Tablets};
use crate::names;
use crate::options::{Reader, fast_path_warning};
use crate::replication::Replication;

const LEADER_DATA_CENTER: &str = "leader_data_center";

const KNOWN: [&str; 6] = [
    "consistency",
    "durable_writes",
    LEADER_DATA_CENTER,
    "replication",
    "storage",
    "tablets",
];

/// The properties of a statement; `None` for those that it does not name.
#[derive(Default)]
struct Settings {
    replication: Option<Replication>,
    durable_writes: Option<bool>,
    tablets: Option<Tablets>,
    is_strongly_consistent: Option<bool>,
    /// Empty to prefer none.
    leader_data_center: Option<String>,
    /// About what is accepted and has no effect.
    warnings: Vec<String>,
}

pub(super) fn create(
    create: &CreateKeyspace,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    let name = create.name.as_str();
    if transaction.schema.keyspace(name).is_some() {
        return if create.if_not_exists {
            Ok(transaction.nothing())
        } else {
            Err(SchemaError::keyspace_exists(name))
        };
    }
    names::check_keyspace(name)?;
    let mut set = read(&create.properties, None, transaction)?;
    let replication = set.replication.unwrap_or_else(|| {
        let (replication, warning) =
            replication::default(name, &transaction.proposer.data_centers());
        set.warnings.push(warning);
        replication
    });
    let warning = replication::too_few_nodes(name, &replication, transaction.proposer);
    let mut keyspace = Keyspace::new(name, KeyspaceKind::User, replication);
    keyspace.durable_writes = set.durable_writes.unwrap_or(true);
    keyspace.tablets = set.tablets;
    keyspace.is_strongly_consistent = set.is_strongly_consistent == Some(true);
    if keyspace.is_strongly_consistent && keyspace.uses_vnodes() {
        return Err(SchemaError::config(
            "Only eventual consistency is supported for keyspaces without tablets",
        )
        .at("consistency")
        .help("remove tablets = {'enabled': false}"));
    }
    if let Some(name) = &set.leader_data_center {
        keyspace.leader_data_center = leader_data_center(name, &keyspace, &mut set.warnings)?;
    }
    let version = transaction.proposer.version();
    let mut delta = transaction.put_keyspace(keyspace, version);
    delta.warnings.extend(warning);
    delta.warnings.extend(set.warnings);
    Ok(delta)
}

pub(super) fn alter(
    alter: &AlterKeyspace,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    // Every guide and script that sets up a cluster of Cassandra raises their factors.
    if let "system_auth" | "system_distributed" | "system_traces" = alter.name.as_str() {
        read(&alter.properties, None, transaction)?;
        let mut delta = transaction.nothing();
        delta.warnings.push(format!(
            "{} needs no replication settings: every node stores all roles and traces. Nothing was changed",
            alter.name
        ));
        return Ok(delta);
    }
    let Some(before) = transaction
        .keyspace_if(&alter.name, alter.if_exists)?
        .cloned()
    else {
        return Ok(transaction.nothing());
    };
    if alter.properties.is_empty() {
        return Err(SchemaError::syntax("ALTER KEYSPACE requires a WITH clause"));
    }
    let mut set = read(&alter.properties, Some(&before), transaction)?;
    let mut keyspace = Keyspace::clone(&before);
    if set
        .is_strongly_consistent
        .is_some_and(|is_strong| is_strong != before.is_strongly_consistent)
    {
        return Err(
            SchemaError::invalid("Cannot alter the consistency of an existing keyspace")
                .at("consistency")
                .help("create another keyspace and copy the rows"),
        );
    }
    let mut warning = None;
    if let Some(replication) = set.replication {
        warning = replication::too_few_nodes(&alter.name, &replication, transaction.proposer);
        keyspace.replication = replication;
        // Refusing would stand in the way of an operator who has lost that data center.
        let is_left = |name: &mut Arc<str>| {
            !keyspace
                .replication
                .named_data_centers()
                .any(|one| one == &**name)
        };
        if let Some(name) = keyspace.leader_data_center.take_if(is_left)
            && set.leader_data_center.is_none()
        {
            set.warnings.push(format!(
                "keyspace {} keeps no replicas in data center '{name}', and no longer prefers it for its leaders",
                alter.name
            ));
        }
    }
    if let Some(name) = &set.leader_data_center {
        keyspace.leader_data_center = leader_data_center(name, &keyspace, &mut set.warnings)?;
    }
    if let Some(durable_writes) = set.durable_writes {
        keyspace.durable_writes = durable_writes;
    }
    if let Some(tablets) = set.tablets {
        if keyspace
            .tablets
            .is_some_and(|old| old.enabled != tablets.enabled)
        {
            return Err(SchemaError::invalid(
                "Cannot alter tablets: they cannot be switched on or off for an existing keyspace",
            )
            .at("tablets")
            .help("create another keyspace and copy the rows"));
        }
        if tablets.enabled {
            keyspace.tablets = Some(tablets);
        } else if !keyspace.uses_vnodes() {
            // Earlier releases accepted this, also after a CREATE whose `'enabled': false` they did not store.
            set.warnings.push(format!(
                "keyspace {} uses tablets; 'enabled': false has no effect on an existing keyspace",
                alter.name
            ));
        }
    }
    let mut delta = if keyspace == *before {
        transaction.nothing()
    } else {
        let version = transaction.proposer.version();
        transaction.put_keyspace(keyspace, version)
    };
    delta.warnings.extend(warning);
    delta.warnings.extend(set.warnings);
    Ok(delta)
}

pub(super) fn drop_keyspace(
    drop: &DropKeyspace,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    let Some(keyspace) = transaction
        .keyspace_if(&drop.name, drop.if_exists)?
        .cloned()
    else {
        return Ok(transaction.nothing());
    };
    let version = transaction.proposer.version();
    let mut delta = Delta {
        schema: transaction.schema.without_keyspace(&drop.name, version),
        ..transaction.nothing()
    };
    for table in keyspace.tables.values() {
        if !table.is_index() {
            delta.push_event(table_event(ChangeKind::Dropped, table));
        }
        delta.tables.push(Diff::Dropped(Arc::clone(table)));
    }
    for def in keyspace.types.values() {
        delta.push_event(type_event(ChangeKind::Dropped, def));
        delta.types.push(Diff::Dropped(Arc::clone(def)));
    }
    let (kind, target) = (ChangeKind::Dropped, ChangeTarget::Keyspace);
    delta.push_event(event(kind, target, &keyspace.name, None));
    delta.keyspaces.push(Diff::Dropped(keyspace));
    Ok(delta)
}

fn read(
    properties: &[(String, PropertyValue)],
    before: Option<&Keyspace>,
    transaction: &Transaction<'_>,
) -> Result<Settings, SchemaError> {
    let mut set = Settings::default();
    for property in Reader::all(properties)? {
        match property.name {
            "replication" => {
                let before = before.map(|keyspace| &keyspace.replication);
                let data_centers = transaction.proposer.data_centers();
                let after = replication::read(property, before, &data_centers)?;
                let map = property.map()?;
                set.warnings
                    .extend(replication::ignored_factor(&map, &after));
                if before.is_none() {
                    set.warnings
                        .extend(replication::missing_factor(&map, &after, &data_centers));
                }
                set.replication = Some(after);
            }
            "durable_writes" => {
                let is_durable = property.boolean()?;
                set.durable_writes = Some(is_durable);
                if !is_durable {
                    let warning = "the property 'durable_writes' is accepted but has no effect: all writes go to the commit log";
                    set.warnings.push(warning.to_owned());
                }
            }
            "fast_path" => set.warnings.extend(fast_path_warning(property)?),
            "tablets" => set.tablets = Some(tablets(property)?),
            "storage" => match property.map()?.get("type").map(String::as_str) {
                Some("LOCAL") => {}
                Some(_) | None => {
                    return Err(property
                        .invalid("only local storage is currently supported".to_owned())
                        .help("remove the 'storage' option"));
                }
            },
            "consistency" => set.is_strongly_consistent = Some(is_strongly_consistent(property)?),
            LEADER_DATA_CENTER => set.leader_data_center = Some(property.text()?.to_owned()),
            unknown => {
                return Err(property
                    .syntax(format!("Unknown property '{unknown}'"))
                    .did_you_mean(unknown, KNOWN));
            }
        }
    }
    Ok(set)
}

fn is_strongly_consistent(property: Reader<'_>) -> Result<bool, SchemaError> {
    let text = property.text()?;
    let error = match text.to_ascii_lowercase().as_str() {
        "eventual" => return Ok(false),
        "global" => return Ok(true),
        "local" => property.invalid("consistency 'local' is not supported".to_owned()),
        _ => property.config(format!("Unknown consistency '{text}'")),
    };
    Err(error.help("write 'eventual' or 'global'"))
}

/// Checks the data center that a statement names for the leaders of a keyspace.
fn leader_data_center(
    name: &str,
    keyspace: &Keyspace,
    warnings: &mut Vec<String>,
) -> Result<Option<Arc<str>>, SchemaError> {
    if name.is_empty() {
        return Ok(None);
    }
    let named = Vec::from_iter(keyspace.replication.named_data_centers());
    let (message, help) = if keyspace.uses_vnodes() {
        (
            "A keyspace without tablets has no leaders".to_owned(),
            "remove the option".to_owned(),
        )
    } else if named.is_empty() {
        (
            "A data center for leaders needs a replication that names data centers".to_owned(),
            "use NetworkTopologyStrategy, with replicas in that data center".to_owned(),
        )
    } else if !named.contains(&name) {
        (
            format!("The keyspace has no replicas in data center '{name}'"),
            format!(
                "write one of '{}', or '' to prefer none",
                named.join("', '")
            ),
        )
    } else {
        let has_leaders = keyspace.is_strongly_consistent
            || keyspace
                .tables
                .values()
                .any(|table| table.is_strongly_consistent);
        if !has_leaders {
            warnings.push(format!("keyspace {} is eventually consistent, so {LEADER_DATA_CENTER} holds only for tables with transactional_mode = 'full'", keyspace.name));
        }
        return Ok(Some(Arc::from(name)));
    };
    Err(SchemaError::config(message)
        .at(LEADER_DATA_CENTER)
        .help(help))
}

fn tablets(property: Reader<'_>) -> Result<Tablets, SchemaError> {
    let mut tablets = Tablets {
        enabled: true,
        initial: None,
    };
    for (key, value) in property.map()? {
        match key.as_str() {
            "enabled" => {
                tablets.enabled = match value.to_ascii_lowercase().as_str() {
                    "true" => true,
                    "false" => false,
                    _ => {
                        return Err(property.config(format!(
                            "Tablets enabled value must be true or false; found: {value}"
                        )));
                    }
                };
            }
            "initial" => {
                let initial = value
                    .trim()
                    .parse::<u32>()
                    .ok()
                    .filter(|count| *count <= MAX_INITIAL_TABLETS);
                let initial = initial.ok_or_else(|| {
                    property.config(format!(
                        "Initial tablets value should be a number from 0 to {MAX_INITIAL_TABLETS}; found: {value}"
                    ))
                })?;
                // 0 is the way to say: as the balancer thinks best.
                tablets.initial = (initial > 0).then_some(initial);
            }
            other => {
                return Err(property
                    .config(format!("Unrecognized tablets option {other}"))
                    .did_you_mean(other, ["enabled", "initial"]));
            }
        }
    }
    if let Tablets {
        enabled: false,
        initial: Some(_),
    } = tablets
    {
        return Err(
            property.config("Tablets are disabled, so 'initial' must not be set".to_owned())
        );
    }
    Ok(tablets)
}

/// More tablets than this at the start only cost memory.
const MAX_INITIAL_TABLETS: u32 = 1 << 17;
