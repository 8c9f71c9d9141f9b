//! `system.config`: the options that the node runs with. An UPDATE of `value` changes one of those that are live.

use cql_mutation::Mutation;
use cql_suggest::did_you_mean;
use node_config::{ConfigError, ConfigRow, Live, Source};
use node_coordinator::{WriteCause, WriteError};
use system_tables::system;
use system_tables::system::config::cell::{TYPE, VALUE};
use system_tables::system_views::settings;

use super::view::{NodeView, Rows, RowsResult};
use crate::context::MonitorContext;

pub(super) fn add_rows(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    for option in view.config.rows() {
        let key = system::config::Key {
            name: option.name.to_owned(),
        };
        let row = system::config::Row {
            source: option.source.to_owned(),
            r#type: option.kind.to_owned(),
            value: json(option),
        };
        rows.add(system::config::insert(&key, &row, view.now))?;
    }
    Ok(())
}

/// `system_views.settings`.
pub(super) fn add_settings(view: &NodeView, rows: &mut Rows<'_>) -> RowsResult {
    view.config.rows().into_iter().try_for_each(|option| {
        let (name, value) = (
            option.name.to_owned(),
            Some(option.value).filter(|value| !value.is_empty()),
        );
        rows.add(settings::insert(
            &settings::Key { name },
            &settings::Row { value },
            view.now,
        ))
    })
}

fn json(option: ConfigRow) -> String {
    match option.kind {
        _ if option.value.is_empty() => "null".to_owned(),
        "NUMBER" | "FRACTION" | "true|false" => option.value,
        _ => serde_json::Value::String(option.value).to_string(),
    }
}

/// Changes options until they are read again: all that were written, or none.
pub(super) fn update(node: &MonitorContext, mutations: &[Mutation]) -> Result<(), WriteError> {
    let changed = change_options(node, mutations);
    changed.map_err(|why| WriteError::Rejected(WriteCause::VirtualTable(why.into())))
}

fn change_options(node: &MonitorContext, mutations: &[Mutation]) -> Result<(), String> {
    if !node.config.load().options.enable_cql_config_updates {
        return Err(
            "options cannot be changed with CQL: enable_cql_config_updates is false".to_owned(),
        );
    }
    let mut values = Vec::with_capacity(mutations.len());
    for mutation in mutations {
        let key = system::config::TABLE.key_of::<system::config::Key>(mutation);
        let name = key.map_err(|error| error.to_string())?.name;
        values.push((live_option(&name)?, written_value(mutation)?));
    }
    let values = values.iter().map(|(name, value)| (*name, value.as_str()));
    let changed = (node.set_options)(&Vec::from_iter(values), &Source::Cql);
    changed.map_err(|error| match error {
        ConfigError::Values(problems) => {
            let hints = problems.iter();
            let hints = hints.map(|problem| format!("{}: {}", problem.name, problem.hint));
            let hints: Vec<String> = hints.collect();
            format!("cannot parse option value: {}", hints.join("; "))
        }
        ConfigError::CommandLine(_) | ConfigError::File { .. } => error.to_string(),
    })
}

/// The option of that name, if it may change.
fn live_option(name: &str) -> Result<&'static str, String> {
    let Some(option) = node_config::spec(name) else {
        let known = node_config::TABLE.iter().map(|spec| spec.name);
        let near = did_you_mean(name, known);
        let near = near.map_or_else(String::new, |near| format!("; did you mean {near}?"));
        return Err(format!("no such option: {name}{near}"));
    };
    match option.live {
        Live::Yes => Ok(option.name),
        Live::AtStart => Err(format!(
            "option is not live-updateable: {name}; change it in the options file and restart"
        )),
    }
}

/// The new value, as it would be in the options file.
fn written_value(mutation: &Mutation) -> Result<String, String> {
    let mut value = None;
    for (_, row) in &mutation.update.rows {
        let mut written = row.as_ref().cells().map(|(number, _)| number);
        match written.find(|number| *number != VALUE.number()) {
            Some(other) if other == TYPE.number() => {
                return Err("option type is immutable".to_owned());
            }
            Some(_) => return Err("option source is not updateable".to_owned()),
            None => {}
        }
        if let Some(cell) = VALUE.get(row.as_ref()) {
            value = Some(String::from_utf8_lossy(cell.bytes).into_owned());
        }
    }
    let value = value.ok_or("option value is required")?;
    // What a SELECT shows may be written back.
    Ok(serde_json::from_str(&value).unwrap_or(value))
}
