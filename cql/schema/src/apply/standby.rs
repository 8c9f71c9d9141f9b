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

const KEYS: [&str; 11] = [
    "state",
    "follower",
    "source",
    "source_table",
    "read_only",
    "whole_until",
    "cause",
    "demote",
    "from",
    "replaces",
    "noted",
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

/// What a change of the standby state depends on.
struct Conditions {
    /// The ID of the follower, if one sends it.
    sender: Option<Uuid>,
    from: Option<StandbyState>,
    replaces: Option<Uuid>,
    is_noted: bool,
    demotes: bool,
}

impl Conditions {
    /// The cause of a new copy, if the sender may not have seen it.
    fn unnoted<'s>(&self, old: Option<&'s Standby>) -> Option<&'s String> {
        let is_bound = self.sender.is_some() && !self.is_noted && !self.demotes;
        old?.cause.as_ref().filter(|_| is_bound)
    }

    fn check(&self, table: &Table, new: &Standby) -> Result<(), SchemaError> {
        if self.demotes {
            return Ok(());
        }
        let (Table { keyspace, name, .. }, old) = (table, table.standby());
        let shut_out = |why: String| {
            SchemaError::invalid(format!("The follower is shut out: {keyspace}.{name} {why}"))
        };
        if let Some(old) = old {
            let is_ended = old.state == StandbyState::Promoted
                || old.state == StandbyState::Stopped && self.sender.is_some();
            if is_ended && ![old.state, StandbyState::Promoted].contains(&new.state) {
                let error = shut_out(format!("is {}", old.state));
                return Err(error.help("to make it a standby again, add 'demote': 'true'"));
            }
            let is_own = self.sender.is_none_or(|id| id == old.follower);
            if !is_own && self.replaces != Some(old.follower) {
                return Err(shut_out(format!("has the follower {}", old.follower)));
            }
            // A statement that has timed out may be repeated.
            if is_own && old == new {
                return Ok(());
            }
        }
        let cause = self.unnoted(old);
        let state = old.map(|old| old.state);
        let why = match (self.from, cause) {
            (Some(from), _) if Some(from) != state => {
                let state = state.map_or("no standby", StandbyState::name);
                format!("is {state}, and not {from}")
            }
            (_, Some(cause)) if new.state == StandbyState::Following => {
                format!("must be copied again ({cause})")
            }
            _ => return Ok(()),
        };
        let help = "read its state in system.messina_standby_tables again";
        Err(match self.sender {
            Some(_) => shut_out(why).help(help),
            None => SchemaError::invalid(format!("{keyspace}.{name} {why}")).help(help),
        })
    }
}

/// The standby state that the option gives a table, if this follower or somebody else sends it. [`stamp`] sets its times.
pub(super) fn read_option(
    option: Reader<'_>,
    table: &Table,
    sender: Option<Uuid>,
) -> Result<Standby, SchemaError> {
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
    let state_at = |key: &str| {
        let states = "'copying', 'following', 'detached', 'stopped' or 'promoted'";
        let state = map.get(key).and_then(|name| StandbyState::from_name(name));
        state.ok_or_else(|| invalid(key, states))
    };
    let (old, state) = (table.standby(), state_at("state")?);
    let given = |key: &'static str| map.contains_key(key).then_some(key);
    let conditions = Conditions {
        sender,
        from: given("from").map(state_at).transpose()?,
        replaces: given("replaces").map(|key| id(key, None)).transpose()?,
        is_noted: flag("noted")? == Some(true),
        demotes: flag("demote")? == Some(true),
    };
    if conditions.replaces.is_some() && conditions.from.is_none() {
        return Err(invalid("from", "given with 'replaces'"));
    }
    let kept = old.filter(|_| !matches!(state, StandbyState::Copying | StandbyState::Following));
    let whole_until = match map.get("whole_until").map(|text| text.parse()) {
        None => kept.and_then(|old| old.whole_until.filter(|_| old.state == state)),
        Some(Ok(micros)) if state == StandbyState::Promoted => Some(WriteTime(micros).millis()),
        Some(_) => return Err(invalid("whole_until", "microseconds, with 'promoted'")),
    };
    let cause = match (state, map.get("cause")) {
        (StandbyState::Stopped, Some(cause)) => Some(cause),
        (StandbyState::Copying, cause) => conditions.unnoted(old).or(cause),
        (_, None) => kept.and_then(|old| old.cause.as_ref()),
        (_, Some(_)) => {
            let expected = "left out, unless the state is 'copying' or 'stopped'";
            return Err(invalid("cause", expected));
        }
    };
    let source = map.get("source").or(kept.map(|old| &old.source));
    let new = Standby {
        state,
        since: old.map_or(WriteTime(0), |old| old.since),
        fenced_at: old.map_or(WriteTime(0), |old| old.fenced_at),
        follower: id("follower", kept.map(|old| old.follower))?,
        source: (source.cloned()).ok_or_else(|| invalid("source", "the ID of the source"))?,
        source_table: id("source_table", kept.map(|old| old.source_table))?,
        is_read_only: flag("read_only")?.unwrap_or(kept.is_some_and(|old| old.is_read_only)),
        whole_until,
        cause: cause.cloned(),
    };
    conditions.check(table, &new)?;
    // Several nodes may stop a table at once, and the first cause counts.
    let is_late = state == StandbyState::Stopped && !conditions.demotes;
    let first = old.filter(|old| is_late && !old.is_followed());
    Ok(first.cloned().unwrap_or(new))
}

/// Whether a change drops a column.
fn drops_column(parts: &TableParts, before: &Table) -> bool {
    parts.columns.len() < before.columns().len()
}

/// A restore is another writer, and so is somebody else who drops a column: each is refused, or stops the table.
pub(super) fn stop_for_others(
    parts: &mut TableParts,
    before: &Table,
    transaction: &Transaction<'_>,
) -> Result<(), SchemaError> {
    let (Some(old), proposer) = (before.standby(), &transaction.proposer) else {
        return Ok(());
    };
    let what = if proposer.begins_restore() {
        old.check_writer((&parts.keyspace, &parts.name), None)?;
        "a restore has begun"
    } else if proposer.follower().is_none() && drops_column(parts, before) {
        // Group 0 refuses it for a read-only table.
        "somebody else has dropped a column"
    } else {
        return Ok(());
    };
    if old.notes_others() {
        parts.dependents.standby = Some(Arc::new(Standby {
            state: StandbyState::Stopped,
            cause: Some(Standby::cause_of(what, proposer.write_time())),
            ..old.clone()
        }));
    }
    Ok(())
}

/// Gives a standby state that has changed the time of its table's new version.
pub(super) fn stamp(parts: &mut TableParts, before: &Table, transaction: &Transaction<'_>) {
    let (old, proposer) = (before.standby(), &transaction.proposer);
    let has_open_position = proposer.begins_restore() || drops_column(parts, before);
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
        && !has_open_position;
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
    // A loss of rows stops a table without a statement, so the positions may have outlasted the last followed one.
    let standby = tables().find(|table| table.standby().is_some());
    let Some(keyspace) = standby.and_then(|table| delta.schema.keyspace(&table.keyspace)) else {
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
