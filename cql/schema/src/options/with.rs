//! Options of a table from the properties of a statement.

use std::collections::BTreeSet;

use cql_spec::options::{CQL_ONLY, OPTIONS, RATE_LIMIT_KEYS, READ_REPAIR_MODES, Rule, defaults};
use cql_types::{TableId, Uuid};

use crate::change::PropertyValue;
use crate::error::SchemaError;
use crate::options::caching::caching;
use crate::options::compaction::compaction;
use crate::options::compression::compression;
use crate::options::property::{Reader, parse_boolean};
use crate::options::rate_limit::RateLimit;
use crate::options::rule::check_all;
use crate::options::{
    MAX_TTL_SECONDS, TableOptions, TabletOptions, TombstoneGc, TransactionalMode, cdc, ignored,
    speculative,
};

/// Options after a statement's properties were applied.
#[derive(Debug)]
pub(crate) struct AlteredOptions {
    pub(crate) options: TableOptions,
    /// `WITH ID = ...`.
    pub(crate) id: Option<TableId>,
    pub(crate) warnings: Vec<String>,
}

/// Every property that a table statement may name, sorted, for suggestions.
fn known() -> BTreeSet<&'static str> {
    OPTIONS
        .iter()
        .map(|spec| spec.cql)
        .chain(CQL_ONLY)
        .collect()
}

/// The false positive rate of the largest filter.
const FALSE_POSITIVES_MIN: f64 = 6.71e-5;

/// Numbers are stored as a signed 32-bit `int`.
const MAX_INT: u32 = i32::MAX.unsigned_abs();

impl TableOptions {
    /// These options with `properties` applied; what they do not name stays.
    ///
    /// # Errors
    /// An unknown or repeated property, or a value that the property cannot have.
    pub(crate) fn with(
        &self,
        properties: &[(String, PropertyValue)],
        supports_table_options: bool,
    ) -> Result<AlteredOptions, SchemaError> {
        let mut altered = AlteredOptions {
            options: self.clone(),
            id: None,
            warnings: Vec::new(),
        };
        let is_named = |option| properties.iter().any(|(name, _)| name == option);
        if is_named(TransactionalMode::NAME) && is_named(TransactionalMode::ALIAS) {
            return Err(SchemaError::config(
                "'transactions' and 'transactional_mode' set the same option",
            )
            .at(TransactionalMode::ALIAS)
            .help("remove one of them"));
        }
        for property in Reader::all(properties)? {
            altered.apply(property)?;
            altered.warnings.extend(ignored::warnings(
                property.name,
                &altered.options,
                supports_table_options,
            ));
        }
        let TableOptions {
            min_index_interval: min,
            max_index_interval: max,
            ..
        } = altered.options;
        if max < min {
            return Err(SchemaError::config(format!(
                "max_index_interval must be greater than or equal to min_index_interval ({min}) (got {max})"
            ))
            .at("max_index_interval"));
        }
        Ok(altered)
    }
}

impl AlteredOptions {
    /// A view has the mode of its table.
    pub(crate) fn check_same_mode(&self, before: &TableOptions) -> Result<(), SchemaError> {
        if self.options.transactional_mode == before.transactional_mode {
            return Ok(());
        }
        Err(
            SchemaError::invalid("A materialized view has the transactional_mode of its table")
                .at(TransactionalMode::NAME)
                .help("set the option with ALTER TABLE, which also converts the views"),
        )
    }

    fn apply(&mut self, property: Reader<'_>) -> Result<(), SchemaError> {
        let options = &mut self.options;
        match property.name {
            "comment" => property.text()?.clone_into(&mut options.comment),
            "default_time_to_live" => {
                options.default_time_to_live = property.integer(0, MAX_TTL_SECONDS)?
            }
            "gc_grace_seconds" => options.gc_grace_seconds = property.integer(0, MAX_INT)?,
            "memtable_flush_period_in_ms" => {
                options.memtable_flush_period_in_ms = property.integer(0, MAX_INT)?;
            }
            "min_index_interval" => options.min_index_interval = property.integer(1, MAX_INT)?,
            "max_index_interval" => options.max_index_interval = property.integer(1, MAX_INT)?,
            "bloom_filter_fp_chance" => {
                let chance = property.double()?;
                if !(chance > FALSE_POSITIVES_MIN && chance <= 1.0) {
                    return Err(property.config(format!(
                        "bloom_filter_fp_chance must be larger than {FALSE_POSITIVES_MIN} and less than or equal to 1.0 (got {chance})"
                    )));
                }
                options.bloom_filter_fp_chance = chance;
            }
            "crc_check_chance" => options.crc_check_chance = share(property)?,
            "caching" => options.caching = caching(property)?,
            "cdc" => options.cdc = cdc::parse(property, options.cdc, &mut self.warnings)?,
            "compaction" => options.compaction = compaction(property)?,
            "compression" => options.compression = compression(property)?,
            "speculative_retry" => options.speculative_retry = speculative_retry(property)?,
            "additional_write_policy" => {
                options.additional_write_policy = speculative_retry(property)?;
            }
            TombstoneGc::NAME => {
                options.tombstone_gc = TombstoneGc::parse(property, &mut self.warnings)?
            }
            RateLimit::NAME => options.rate_limit = rate_limit(property)?,
            TabletOptions::NAME => {
                options.tablets = TabletOptions::from_map(&property.map()?, &mut self.warnings);
            }
            TransactionalMode::NAME => {
                options.transactional_mode = TransactionalMode::parse(property)?
            }
            TransactionalMode::ALIAS => {
                options.transactional_mode = TransactionalMode::parse_alias(property)?
            }
            "read_repair" => options.read_repair = read_repair(property)?,
            "allow_auto_snapshot" => options.allow_auto_snapshot = property.boolean()?,
            "incremental_backups" => options.incremental_backups = property.boolean()?,
            "large_data_guardrails_enabled" => {
                options.large_data_guardrails_enabled = property.boolean()?
            }
            "id" => {
                let text = property.text()?;
                let id = Uuid::try_parse(text)
                    .map_err(|_| property.config(format!("Invalid table id {text}")))?;
                self.id = Some(TableId(id));
            }
            _ => {
                if let Some(warning) = accept_without_effect(property)? {
                    self.warnings.push(warning);
                }
            }
        }
        Ok(())
    }
}

fn share(property: Reader<'_>) -> Result<f64, SchemaError> {
    let chance = property.double()?;
    if (0.0..=1.0).contains(&chance) {
        return Ok(chance);
    }
    Err(property.config(format!(
        "{} must be larger than or equal to 0 and smaller than or equal to 1.0 (got {chance})",
        property.name
    )))
}

fn speculative_retry(property: Reader<'_>) -> Result<String, SchemaError> {
    let text = property.text()?;
    speculative::normalize(text).ok_or_else(|| {
        property
            .config(format!(
                "Invalid value {text} for option '{}'",
                property.name
            ))
            .help("write ALWAYS, NEVER, a percentile such as 99p, or a time such as 50ms")
    })
}

fn read_repair(property: Reader<'_>) -> Result<String, SchemaError> {
    let text = property.text()?;
    READ_REPAIR_MODES
        .into_iter()
        .find(|word| text.eq_ignore_ascii_case(word))
        .map(str::to_owned)
        .ok_or_else(|| {
            property.config(format!(
                "Invalid value {text} for option 'read_repair': BLOCKING or NONE is expected"
            ))
        })
}

/// Properties that other systems print and that change nothing here.
///
/// Gives a warning if the value asks for something else than what happens, and an error if going
/// on without it would surprise.
fn accept_without_effect(property: Reader<'_>) -> Result<Option<String>, SchemaError> {
    let is_default = match property.name {
        "memtable" => match property.text()? {
            defaults::MEMTABLE => true,
            other => {
                return Err(property
                    .config(format!("Memtable configuration \"{other}\" not found"))
                    .help("write 'default'"));
            }
        },
        "extensions" => property.map()?.is_empty(),
        "synchronous_updates" | "in_memory" => !property.boolean()?,
        "paxos_grace_seconds" => property.integer(0, MAX_INT)? == 864_000,
        "dclocal_read_repair_chance" | "read_repair_chance" => share(property)? == 0.0,
        "transactional_migration_from" => is_without_migration(property)?,
        "auto_repair" => is_default_auto_repair(property)?,
        "fast_path" => return fast_path_warning(property),
        unknown => {
            return Err(property
                .syntax(format!("Unknown property '{unknown}'"))
                .did_you_mean(unknown, known()));
        }
    };
    Ok((!is_default).then(|| {
        format!(
            "the property '{}' is accepted but has no effect",
            property.name
        )
    }))
}

fn is_default_auto_repair(property: Reader<'_>) -> Result<bool, SchemaError> {
    let rules = [
        ("full_enabled", Rule::Boolean),
        ("incremental_enabled", Rule::Boolean),
        ("preview_repaired_enabled", Rule::Boolean),
        ("priority", Rule::Whole(i32::MIN)),
    ];
    let map = property.map()?;
    check_all(property, &map, property.name, &[&rules])?;
    Ok(map.iter().all(|(key, value)| match key.as_str() {
        "priority" => value == "0",
        _ => parse_boolean(value) == Some(true),
    }))
}

/// Cassandra prints another value than `none` while it changes the mode of a table.
fn is_without_migration(property: Reader<'_>) -> Result<bool, SchemaError> {
    let text = property.text()?;
    let is_none = text.eq_ignore_ascii_case("none");
    if is_none || TransactionalMode::from_bytes(text.as_bytes()).is_some() {
        return Ok(is_none);
    }
    Err(property
        .config(format!(
            "Invalid value {text} for option '{}'",
            property.name
        ))
        .help("remove the option"))
}

/// Checks the `fast_path` of a table or keyspace, which tunes Cassandra's protocol for transactions.
pub(crate) fn fast_path_warning(property: Reader<'_>) -> Result<Option<String>, SchemaError> {
    if let Ok(map) = property.map() {
        check_all(
            property,
            &map,
            property.name,
            &[&[("size", Rule::Whole(1)), ("dcs", Rule::Any)]],
        )?;
    }
    let word = property.text().ok().map(str::to_ascii_lowercase);
    match word.as_deref() {
        Some("keyspace" | "simple") => Ok(None),
        Some("up") | None => {
            let warning = "the property 'fast_path' is accepted but has no effect: transactions go through the Raft leaders of their tablets";
            Ok(Some(warning.to_owned()))
        }
        Some(other) => Err(property
            .config(format!("Invalid value {other} for option 'fast_path'"))
            .help("remove the option")),
    }
}

fn rate_limit(property: Reader<'_>) -> Result<RateLimit, SchemaError> {
    let (map, rules) = (
        property.map()?,
        RATE_LIMIT_KEYS.map(|key| (key, Rule::Whole(1))),
    );
    check_all(property, &map, RateLimit::NAME, &[&rules])?;
    let [reads, writes] = RATE_LIMIT_KEYS.map(|key| map.get(key)?.parse().ok());
    Ok(RateLimit { reads, writes })
}
