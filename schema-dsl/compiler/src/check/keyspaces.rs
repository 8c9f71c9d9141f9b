//! The settings of a keyspace.

use std::collections::BTreeMap;

use cql_suggest::did_you_mean;

use crate::ast::{self, Name, Setting, Value};
use crate::codes;
use crate::diagnostic::Diagnostic;
use crate::model::Keyspace;
use crate::names::short_class;
use crate::options::{self, BOOLEAN, Rule, check_entry, for_clusters_only};

const SETTINGS: [&str; 5] = [
    "replication",
    "durable_writes",
    "tablets",
    "consistency",
    "leader_data_center",
];
const STRATEGIES: [&str; 4] = [
    "NetworkTopologyStrategy",
    "SimpleStrategy",
    "EverywhereStrategy",
    "LocalStrategy",
];
const REPLICATION: &str = "a number of replicas, `local`, `everywhere` or a map with a `class`";

pub(super) fn check(written: &ast::Keyspace, diagnostics: &mut Vec<Diagnostic>) -> Keyspace {
    let mut keyspace = Keyspace {
        name: written.name.text.clone(),
        doc: written.margin.doc(),
        replication: BTreeMap::new(),
        durable_writes: true,
        tablets: BTreeMap::new(),
        is_strongly_consistent: false,
        leader_data_center: None,
        span: written.name.span,
    };
    let settings = &written.block.members;
    for setting in settings {
        if let Err(expected) = set(&mut keyspace, setting, diagnostics) {
            let message = format!("invalid value for `{}`", setting.name.text);
            diagnostics.push(
                Diagnostic::error(codes::S0208, setting.value.span(), message)
                    .help(format!("write {expected}")),
            );
        }
    }
    let mut refuse = |message: String, help: &str| {
        diagnostics.push(Diagnostic::error(codes::S0208, written.name.span, message).help(help));
    };
    if settings
        .iter()
        .all(|setting| setting.name.text != "replication")
    {
        refuse(
            format!("the keyspace `{}` has no replication", keyspace.name),
            "write `replication = 3`, `replication = local`, or a map with a `class`",
        );
    }
    if keyspace.uses_vnodes()
        && (keyspace.is_strongly_consistent || keyspace.tablets.contains_key("initial"))
    {
        refuse(
            format!(
                "the keyspace `{}` needs tablets for `initial` or `consistency = global`",
                keyspace.name
            ),
            "remove `enabled = false`",
        );
    }
    if keyspace.leader_data_center.is_some() && keyspace.uses_vnodes() {
        refuse(
            format!("the keyspace `{}` has no leaders", keyspace.name),
            "remove `leader_data_center` or `enabled = false`",
        );
    }
    keyspace
}

/// The error is what the value should have been.
fn set(
    keyspace: &mut Keyspace,
    setting: &Setting,
    diagnostics: &mut Vec<Diagnostic>,
) -> Result<(), &'static str> {
    let class = |class: &str| BTreeMap::from([("class".to_owned(), class.to_owned())]);
    match (
        setting.name.text.as_str(),
        &setting.value,
        setting.value.text(),
    ) {
        ("replication", Value::Word(_), Some("local")) => {
            keyspace.replication = class("LocalStrategy")
        }
        ("replication", Value::Word(_), Some("everywhere")) => {
            keyspace.replication = class("EverywhereStrategy")
        }
        ("replication", Value::Number(_), Some(factor)) => {
            let factor: std::num::NonZeroU16 = factor.parse().or(Err(REPLICATION))?;
            keyspace.replication = class("NetworkTopologyStrategy");
            keyspace
                .replication
                .insert("replication_factor".to_owned(), factor.to_string());
        }
        ("replication", Value::Map(entries, _), _) => {
            let map: BTreeMap<String, String> = options::flat(entries)
                .unwrap_or_default()
                .into_iter()
                .collect();
            factors(
                map.get("class").ok_or("a map with a `class`")?,
                entries,
                diagnostics,
            );
            keyspace.replication = map;
        }
        ("replication", ..) => return Err(REPLICATION),
        ("durable_writes", Value::Word(_), Some(word @ ("true" | "false"))) => {
            keyspace.durable_writes = word == "true"
        }
        ("durable_writes", ..) => return Err("`true` or `false`"),
        ("tablets", Value::Map(entries, _), _) => {
            let keys = [("enabled", BOOLEAN), ("initial", Rule::Whole)];
            diagnostics.extend(
                entries
                    .iter()
                    .filter_map(|(key, value)| check_entry("tablets", key, value, &keys)),
            );
            let entries = options::flat(entries).unwrap_or_default().into_iter();
            keyspace.tablets = entries
                .map(|(key, value)| (key, value.to_lowercase()))
                .collect();
        }
        ("tablets", ..) => return Err("`{ initial = 8 }` or `{ enabled = false }`"),
        ("consistency", _, Some(word @ ("eventual" | "global"))) => {
            keyspace.is_strongly_consistent = word == "global"
        }
        ("consistency", ..) => return Err("`eventual` or `global`"),
        ("leader_data_center", _, Some(name)) if !name.is_empty() => {
            keyspace.leader_data_center = Some(name.to_owned())
        }
        ("leader_data_center", ..) => return Err("the name of a data center"),
        (unknown, ..) => {
            let message = format!("unknown keyspace setting `{unknown}`");
            diagnostics.push(
                Diagnostic::error(codes::S0207, setting.name.span, message)
                    .did_you_mean(did_you_mean(unknown, SETTINGS))
                    .help(format!("valid settings are `{}`", SETTINGS.join("`, `"))),
            );
        }
    }
    Ok(())
}

fn factors(class: &str, entries: &[(Name, Value)], diagnostics: &mut Vec<Diagnostic>) {
    let class = short_class(class);
    for (key, value) in entries {
        let found = match (key.text.as_str(), class) {
            ("class", _) if !class.contains('.') && !STRATEGIES.contains(&class) => {
                let message = format!("unknown replication strategy `{class}`");
                let diagnostic = Diagnostic::warning(codes::S0208, value.span(), message);
                Some(
                    diagnostic
                        .did_you_mean(did_you_mean(class, STRATEGIES))
                        .help("write `replication = 3` for three replicas in each data center"),
                )
            }
            ("class", _) => None,
            (_, "SimpleStrategy") => {
                check_entry(class, key, value, &[("replication_factor", Rule::Whole)])
            }
            (name, "NetworkTopologyStrategy") => {
                check_entry(class, key, value, &[(name, Rule::Whole)])
            }
            _ => None,
        };
        diagnostics.extend(found.map(for_clusters_only));
    }
}
