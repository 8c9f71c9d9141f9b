//! The option `standby`, and the table with the positions that comes and goes with it.

use std::sync::Arc;

use cql_spec::options::tablets::COUNT;
use cql_types::{Uuid, WriteTime, timeuuid_micros};

use super::table::create;
use super::transaction::{TableChange, Transaction};
use crate::change::{ColumnDefinition, CreateTable, PropertyValue};
use crate::delta::Delta;
use crate::error::SchemaError;
use crate::keyspace::Keyspace;
use crate::options::{Reader, TabletOptions, TransactionalMode};
use crate::standby::{STANDBY_POSITIONS, STANDBY_POSITIONS_COMMENT, Standby, StandbyState};
use crate::table::{Table, TableParts};

const KEYS: [&str; 8] = [
    "state",
    "follower",
    "source",
    "source_table",
    "read_only",
    "whole_until",
    "cause",
    "demote",
];

/// Every node keeps the values in memory.
const VALUE_BYTES_MAX: usize = 1_024;

const POSITION_COLUMNS: [(&str, &str); 9] = [
    ("table_id", "uuid"),
    ("term", "uuid"),
    ("is_closed", "boolean"),
    ("position", "blob"),
    ("progress", "text"),
    ("current_at", "bigint"),
    ("is_ordered", "boolean"),
    ("problem", "text"),
    ("written", "map<bigint, bigint>"),
];

/// The standby state that the option gives a table. [`stamp`] sets its times.
pub(super) fn read_option(option: Reader<'_>, table: &Table) -> Result<Standby, SchemaError> {
    let map = option.map()?;
    if let Some(key) = map.keys().find(|key| !KEYS.contains(&key.as_str())) {
        let error = option.config(format!("Unknown key '{key}' in the option standby"));
        return Err(error.did_you_mean(key, KEYS));
    }
    let invalid = |key: &str, expected: &str| {
        option.config(format!(
            "The key '{key}' of the option standby must be {expected}"
        ))
    };
    if let Some((key, _)) = map.iter().find(|(_, text)| text.len() > VALUE_BYTES_MAX) {
        return Err(invalid(
            key,
            &format!("at most {VALUE_BYTES_MAX} bytes long"),
        ));
    }
    let flag = |key: &str| {
        let parsed = map.get(key).map(|text| text.parse::<bool>()).transpose();
        parsed.map_err(|_| invalid(key, "'true' or 'false'"))
    };
    let id = |key: &str, kept: Option<Uuid>| {
        let given = map.get(key).map(|text| Uuid::parse_str(text).ok());
        let id = given.unwrap_or(kept).filter(|id| !id.is_nil());
        id.ok_or_else(|| invalid(key, "a UUID other than the nil one"))
    };
    let states = "'copying', 'following', 'detached', 'stopped' or 'promoted'";
    let state = map
        .get("state")
        .and_then(|name| StandbyState::from_name(name));
    let state = state.ok_or_else(|| invalid("state", states))?;
    let (old, demotes) = (table.standby(), flag("demote")? == Some(true));
    match old {
        Some(old) if old.state == StandbyState::Promoted && state != old.state && !demotes => {
            return Err(SchemaError::invalid(format!(
                "The follower is shut out: {}.{} is promoted",
                table.keyspace, table.name
            ))
            .help("to make it a standby again, add 'demote': 'true'"));
        }
        // Several nodes may stop a table at once, and the first cause counts.
        Some(old) if state == StandbyState::Stopped && !old.is_followed() && !demotes => {
            return Ok(old.clone());
        }
        Some(_) | None => {}
    }
    let kept = old.filter(|_| !matches!(state, StandbyState::Copying | StandbyState::Following));
    let whole_until = match map.get("whole_until").map(|text| text.parse()) {
        None => kept.and_then(|old| old.whole_until.filter(|_| old.state == state)),
        Some(Ok(micros)) if state == StandbyState::Promoted => Some(WriteTime(micros).millis()),
        Some(_) => return Err(invalid("whole_until", "microseconds, with 'promoted'")),
    };
    if map.contains_key("cause") && state != StandbyState::Stopped {
        return Err(invalid("cause", "left out, unless the state is 'stopped'"));
    }
    let source = map.get("source").or(kept.map(|old| &old.source));
    Ok(Standby {
        state,
        since: old.map_or(WriteTime(0), |old| old.since),
        fenced_at: old.map_or(WriteTime(0), |old| old.fenced_at),
        follower: id("follower", kept.map(|old| old.follower))?,
        source: (source.cloned()).ok_or_else(|| invalid("source", "the ID of the source"))?,
        source_table: id("source_table", kept.map(|old| old.source_table))?,
        is_read_only: flag("read_only")?.unwrap_or(kept.is_some_and(|old| old.is_read_only)),
        whole_until,
        cause: (map.get("cause").cloned()).or_else(|| kept?.cause.clone()),
    })
}

/// A restore is another writer: it is refused, or it stops the table.
pub(super) fn stop_for_restore(
    parts: &mut TableParts,
    transaction: &Transaction<'_>,
) -> Result<(), SchemaError> {
    let begins_restore = transaction.proposer.begins_restore();
    let Some(standby) = (parts.dependents.standby.as_mut()).filter(|_| begins_restore) else {
        return Ok(());
    };
    standby.check_writer((&parts.keyspace, &parts.name), None)?;
    if standby.is_followed() {
        let (standby, now) = (Arc::make_mut(standby), transaction.proposer.write_time());
        standby.state = StandbyState::Stopped;
        standby.cause = Some(Standby::cause_of("a restore has begun", now));
    }
    Ok(())
}

/// Gives a standby state that has changed the time of its table's new version.
pub(super) fn stamp(parts: &mut TableParts, before: &Table, transaction: &Transaction<'_>) {
    let (old, proposer) = (before.standby(), &transaction.proposer);
    let Some(new) = (parts.dependents.standby.as_mut()).filter(|new| old != Some(&***new)) else {
        return;
    };
    let now = timeuuid_micros(&parts.version).map_or_else(|| proposer.write_time(), WriteTime);
    let new = Arc::make_mut(new);
    if old.is_none_or(|old| old.state != new.state) {
        new.since = now;
    }
    // The writes that stop a table must not fail for that. They have closed its position, which holds the follower off.
    let is_stopped_by_writes = new.state == StandbyState::Stopped
        && old.is_some_and(Standby::notes_others)
        && !proposer.begins_restore();
    let has_limits = old.is_some_and(Standby::is_followed) || new.is_followed();
    if (has_limits || new.refuses_others()) && !is_stopped_by_writes {
        new.fenced_at = now;
    }
}

/// Adds to a delta that the positions are created with the first followed table of a keyspace, and dropped with the last.
pub(super) fn with_positions(
    mut delta: Delta,
    transaction: &mut Transaction<'_>,
) -> Result<Delta, SchemaError> {
    let tables = || {
        let diffs = delta.tables.iter();
        diffs.flat_map(|diff| diff.before().into_iter().chain(diff.after()))
    };
    // A keyspace takes its positions along.
    if !delta.keyspaces.is_empty() {
        return Ok(delta);
    }
    if let Some(table) = tables().find(|table| table.is_standby_positions()) {
        return Err(SchemaError::invalid(format!(
            "Cannot create, change or drop {}.{STANDBY_POSITIONS}, which has the positions of a standby's follower",
            table.keyspace
        ))
        .at(STANDBY_POSITIONS)
        .help("it goes with the last followed table of its keyspace, as by `messina promote`"));
    }
    let followed = tables().find(|table| table.is_followed());
    let Some(keyspace) = followed.and_then(|table| delta.schema.keyspace(&table.keyspace)) else {
        return Ok(delta);
    };
    let mut next = Transaction {
        schema: &delta.schema,
        proposer: &mut *transaction.proposer,
    };
    let is_needed = keyspace.tables.values().any(|table| table.is_followed());
    let change = match keyspace.table(STANDBY_POSITIONS) {
        None if is_needed => create(&positions_of(keyspace)?, &mut next)?,
        Some(other) if is_needed && !other.is_standby_positions() => {
            return Err(SchemaError::invalid(format!(
                "A standby keeps its positions in {}.{STANDBY_POSITIONS}, and that name is taken",
                keyspace.name
            ))
            .help("rename or drop that table or view first"));
        }
        Some(positions) if !is_needed && positions.is_standby_positions() => {
            let dropped = vec![TableChange::Drop(Arc::clone(positions))];
            next.change_tables(keyspace, delta.schema.version(), dropped)
        }
        Some(_) | None => return Ok(delta),
    };
    delta.schema = change.schema;
    delta.tables.extend(change.tables);
    delta.events.extend(change.events);
    Ok(delta)
}

fn positions_of(keyspace: &Keyspace) -> Result<CreateTable, SchemaError> {
    if keyspace.uses_vnodes() {
        return Err(SchemaError::invalid(format!(
            "A standby keeps its positions in a strongly consistent table, and keyspace {} uses vnodes",
            keyspace.name
        ))
        .help("create the standby's keyspace without tablets = {'enabled': false}"));
    }
    let columns = POSITION_COLUMNS.map(|(name, ty)| ColumnDefinition {
        name: name.to_owned(),
        ty: ty.to_owned(),
        ..ColumnDefinition::default()
    });
    let literal = |text: &str| PropertyValue::Literal(text.to_owned());
    let one_tablet = vec![(COUNT.to_owned(), "1".to_owned())];
    let properties = [
        ("allow_auto_snapshot", literal("false")),
        ("comment", literal(STANDBY_POSITIONS_COMMENT)),
        (TabletOptions::NAME, PropertyValue::Map(one_tablet)),
        (TransactionalMode::NAME, literal("full")),
    ];
    Ok(CreateTable {
        keyspace: keyspace.name.to_string(),
        name: STANDBY_POSITIONS.to_owned(),
        columns: columns.into(),
        partition_key: vec!["table_id".to_owned()],
        properties: Vec::from(properties.map(|(name, value)| (name.to_owned(), value))),
        ..CreateTable::default()
    })
}
