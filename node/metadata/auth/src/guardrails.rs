//! Guardrails: what an operator does not want anybody to do, or wants them warned of. Each message names its option.

use cql_mutation::{Calculation, CellRef, ColumnRef, ConditionalUpdate, Mutation, PartitionUpdate};
use cql_schema::{Change, Delta, Diff, Replication, SchemaError, Table};
use cql_types::{Consistency, CqlType, Seconds};
use node_env::{Counter, counters};

/// What happens to a statement that violates a guardrail.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Strictness {
    /// Nothing.
    #[default]
    Allow,
    /// It runs, with a warning.
    Warn,
    /// It is rejected.
    Fail,
}

/// The two settings of a guardrail.
#[derive(Debug, Clone, Default)]
pub struct Thresholds<T> {
    /// What draws a warning.
    pub warn: T,
    /// What is rejected.
    pub fail: T,
}

impl<T> Thresholds<T> {
    fn evaluate(&self, is_exceeded: impl Fn(&T) -> bool) -> Strictness {
        if is_exceeded(&self.fail) {
            Strictness::Fail
        } else if is_exceeded(&self.warn) {
            Strictness::Warn
        } else {
            Strictness::Allow
        }
    }
}

/// The guardrails of a node; by default there are none.
#[derive(Debug, Clone, Default)]
pub struct Guardrails {
    /// Of replicas in a data center that has any.
    pub minimum_factor: Thresholds<Option<u32>>,
    /// The same from above.
    pub maximum_factor: Thresholds<Option<u32>>,
    /// Strategies of replication, by their short names.
    pub strategies: Thresholds<Vec<String>>,
    /// `SimpleStrategy`.
    pub simple_strategy: Strictness,
    /// Consistency levels of writes.
    pub write_levels: Thresholds<Vec<Consistency>>,
    /// How many time windows the default TTL of a table may span.
    pub time_windows: Option<u32>,
    /// Time windows without a default TTL.
    pub twcs_without_ttl: Strictness,
    /// Whether `WITH COMPACT STORAGE` is rejected.
    pub rejects_compact_storage: bool,
    /// What one write may bring to one partition of a table with `large_data_guardrails_enabled`, by option: megabytes of the
    /// partition, of a row and of a cell, then rows, then elements of a collection.
    pub large_data: [Option<(&'static str, u32)>; 5],
}

counters! {
    /// Guardrail violations.
    pub struct GuardrailCounters {
        /// Keyspace statements warned for a replication factor below the minimum.
        min_rf_warned: Counter = "scylla_cql_minimum_replication_factor_warn_violations",
        /// Keyspace statements rejected for a replication factor below the minimum.
        min_rf_failed: Counter = "scylla_cql_minimum_replication_factor_fail_violations",
        /// Keyspace statements warned for a replication factor above the maximum.
        max_rf_warned: Counter = "scylla_cql_maximum_replication_factor_warn_violations",
        /// Keyspace statements rejected for a replication factor above the maximum.
        max_rf_failed: Counter = "scylla_cql_maximum_replication_factor_fail_violations",
        /// Keyspace statements warned for their replication strategy.
        strategy_warned: Counter = "scylla_cql_replication_strategy_warn_list_violations",
        /// Keyspace statements rejected for their replication strategy.
        strategy_failed: Counter = "scylla_cql_replication_strategy_fail_list_violations",
        /// Writes warned for their consistency level.
        level_warned: Counter = "scylla_cql_write_consistency_levels_warned_violations",
        /// Writes rejected for their consistency level.
        level_failed: Counter = "scylla_cql_write_consistency_levels_disallowed_violations",
        /// Guardrail warnings, of all guardrails.
        warned: Counter = "messina_guardrail_warnings_total",
        /// Statements rejected by any guardrail.
        failed: Counter = "messina_guardrail_failures_total",
    }
}

/// A statement that a guardrail forbids.
#[derive(Debug, thiserror::Error)]
#[error("{what} is forbidden by the guardrail {option}")]
pub struct GuardrailViolation {
    what: String,
    option: &'static str,
}

/// The sizes that [`Guardrails::large_data`] limits, each with the unit of its option and its name.
fn sizes_of(update: &PartitionUpdate) -> [(usize, u64, &'static str); 5] {
    const MEGABYTE: u64 = 1 << 20;
    let bytes = |cell: &CellRef<'_>| cell.live_value(Seconds(0)).map(<[u8]>::len);
    let (mut row_bytes, mut cell_bytes, mut elements) = (0, 0, 0);
    for row in update
        .rows
        .iter()
        .map(|(_, row)| row)
        .chain(&update.static_row)
    {
        row_bytes = row_bytes.max(row.as_bytes().len());
        for (_, column) in row.as_ref().cells() {
            match column {
                ColumnRef::Simple(cell) => {
                    // A tombstone has no value.
                    cell_bytes = cell_bytes.max(bytes(&cell).unwrap_or(0))
                }
                ColumnRef::Complex(collection) => {
                    let live = || {
                        let all = collection.elements();
                        all.filter_map(|(path, cell)| Some(path.len() + bytes(&cell)?))
                    };
                    cell_bytes = live().fold(cell_bytes, usize::max);
                    elements = elements.max(live().count());
                }
            }
        }
    }
    // What is too large can always be deleted.
    let rows = update
        .rows
        .iter()
        .filter(|(_, row)| row.as_ref().is_live(Seconds(0)));
    [
        (update.encoded_len(), MEGABYTE, "bytes to a partition"),
        (row_bytes, MEGABYTE, "bytes to a row"),
        (cell_bytes, MEGABYTE, "bytes to a cell"),
        (rows.count(), 1, "rows"),
        (elements, 1, "elements"),
    ]
}

impl Guardrails {
    /// Whether a conditional update draws no warning on its sizes, whatever its calculations yield.
    #[must_use]
    pub fn allow_sizes_of(&self, table: &Table, conditional: &ConditionalUpdate) -> bool {
        /// A row with one number of a fixed width takes fewer bytes beside its key.
        const ROW_BYTES: usize = 128;
        let mut bytes = 0;
        for Calculation { row, column, .. } in &conditional.calculations {
            let ty = table.column_by_number(*column).map(|column| &column.ty);
            if matches!(ty, Some(CqlType::Varint | CqlType::Decimal)) {
                return false;
            }
            bytes += ROW_BYTES + row.as_deref().map_or(0, <[u8]>::len);
        }
        let calculated = [bytes, bytes, bytes, conditional.calculations.len(), 0];
        let sizes = sizes_of(&conditional.update).into_iter().zip(calculated);
        sizes
            .zip(self.large_data)
            .all(|(((size, unit, _), more), limit)| {
                limit.is_none_or(|(_, most)| (size + more) as u64 <= u64::from(most) * unit / 2)
            })
    }
}

/// Checks one statement against the guardrails.
#[derive(Debug)]
pub struct GuardrailCheck<'i> {
    /// Those of this moment.
    pub guardrails: &'i Guardrails,
    /// Those of the node.
    pub counters: &'i GuardrailCounters,
    /// For the client.
    pub warnings: &'i mut Vec<String>,
}

impl GuardrailCheck<'_> {
    /// What a change of the schema makes. What was there before a guardrail may stay as it is.
    ///
    /// # Errors
    /// `CONFIG_ERROR`; `INVALID` for compact storage.
    pub fn schema_change(&mut self, change: &Change, delta: &Delta) -> Result<(), SchemaError> {
        if self.guardrails.rejects_compact_storage
            && matches!(change, Change::CreateTable(table) if table.is_compact)
        {
            self.enforce(
                Strictness::Fail,
                "COMPACT STORAGE",
                ["enable_create_table_with_compact_storage"; 2],
                None,
            )
            .map_err(|violation| SchemaError::invalid(violation.to_string()))?;
        }
        for keyspace in changed(&delta.keyspaces, |old, new| {
            old.replication == new.replication
        }) {
            self.replication(&keyspace.replication)
                .map_err(|violation| {
                    SchemaError::config(violation.to_string()).at("replication")
                })?;
        }
        for table in changed(&delta.tables, |old, new| {
            time_windows(old) == time_windows(new)
        }) {
            let verdict = match time_windows(table) {
                Some(0) => self.enforce(
                    self.guardrails.twcs_without_ttl,
                    "TimeWindowCompactionStrategy without default_time_to_live",
                    ["restrict_twcs_without_default_ttl"; 2],
                    None,
                ),
                Some(count)
                    if self
                        .guardrails
                        .time_windows
                        .is_some_and(|most| count > most.into()) =>
                {
                    self.enforce(
                        Strictness::Fail,
                        &format!("A default_time_to_live of {count} time windows"),
                        ["twcs_max_window_count"; 2],
                        None,
                    )
                }
                _ => Ok(()),
            };
            verdict.map_err(|violation| SchemaError::config(violation.to_string()))?;
        }
        Ok(())
    }

    fn replication(&mut self, replication: &Replication) -> Result<(), GuardrailViolation> {
        let (guardrails, counters, strategy) =
            (self.guardrails, self.counters, replication.strategy());
        let listed = guardrails
            .strategies
            .evaluate(|list| list.iter().any(|name| name == strategy));
        self.enforce(
            listed,
            strategy,
            [
                "replication_strategy_warn_list",
                "replication_strategy_fail_list",
            ],
            Some([&counters.strategy_warned, &counters.strategy_failed]),
        )?;
        let factors = match replication {
            Replication::Simple { rf } => {
                self.enforce(
                    guardrails.simple_strategy,
                    strategy,
                    ["restrict_replication_simplestrategy"; 2],
                    None,
                )?;
                vec![*rf]
            }
            Replication::NetworkTopology { per_dc } => per_dc.values().copied().collect(),
            Replication::Local | Replication::Everywhere => Vec::new(),
        };
        for factor in factors.into_iter().filter(|factor| *factor > 0) {
            let what = format!("A replication factor of {factor}");
            let few = guardrails
                .minimum_factor
                .evaluate(|least| least.is_some_and(|least| factor < least));
            self.enforce(
                few,
                &what,
                [
                    "minimum_replication_factor_warn_threshold",
                    "minimum_replication_factor_fail_threshold",
                ],
                Some([&counters.min_rf_warned, &counters.min_rf_failed]),
            )?;
            let many = guardrails
                .maximum_factor
                .evaluate(|most| most.is_some_and(|most| factor > most));
            self.enforce(
                many,
                &what,
                [
                    "maximum_replication_factor_warn_threshold",
                    "maximum_replication_factor_fail_threshold",
                ],
                Some([&counters.max_rf_warned, &counters.max_rf_failed]),
            )?;
        }
        Ok(())
    }

    /// The consistency level of a write.
    ///
    /// # Errors
    /// The guardrail that forbids it; clients get `INVALID`.
    pub fn write_level(&mut self, level: Consistency) -> Result<(), GuardrailViolation> {
        let counters = [&self.counters.level_warned, &self.counters.level_failed];
        match self
            .guardrails
            .write_levels
            .evaluate(|levels| levels.contains(&level))
        {
            Strictness::Allow => Ok(()),
            verdict => self.enforce(
                verdict,
                &format!("A write at consistency level {level}"),
                [
                    "write_consistency_levels_warned",
                    "write_consistency_levels_disallowed",
                ],
                Some(counters),
            ),
        }
    }

    /// The sizes in a write to a table that asks for it. More than half of a limit draws a warning.
    ///
    /// # Errors
    /// The guardrail that forbids it; clients get `INVALID`.
    pub fn sizes(&mut self, mutation: &Mutation) -> Result<(), GuardrailViolation> {
        let sizes = sizes_of(&mutation.update);
        for ((size, unit, what), limit) in sizes.into_iter().zip(self.guardrails.large_data) {
            let Some((option, most)) = limit else {
                continue;
            };
            let fail = u64::from(most) * unit;
            let verdict = Thresholds {
                warn: fail / 2,
                fail,
            }
            .evaluate(|most| size as u64 > *most);
            if verdict != Strictness::Allow {
                self.enforce(
                    verdict,
                    &format!("A write of {size} {what}"),
                    [option; 2],
                    None,
                )?;
            }
        }
        Ok(())
    }

    /// Options and counters come in pairs: that of the warning, then that of the rejection.
    fn enforce(
        &mut self,
        strictness: Strictness,
        what: &str,
        [warns, fails]: [&'static str; 2],
        counters: Option<[&Counter; 2]>,
    ) -> Result<(), GuardrailViolation> {
        match strictness {
            Strictness::Allow => {}
            Strictness::Warn => {
                self.counters.warned.add(1);
                counters.inspect(|[warned, _]| warned.add(1));
                self.warnings.push(format!(
                    "{what} is not recommended by the guardrail {warns}"
                ));
            }
            Strictness::Fail => {
                self.counters.failed.add(1);
                counters.inspect(|[_, failed]| failed.add(1));
                return Err(GuardrailViolation {
                    what: what.to_owned(),
                    option: fails,
                });
            }
        }
        Ok(())
    }
}

/// The objects that are new, or not the same as before.
fn changed<T>(diffs: &[Diff<T>], is_same: impl Fn(&T, &T) -> bool) -> impl Iterator<Item = &T> {
    diffs.iter().filter_map(move |diff| {
        diff.after()
            .map(|new| &**new)
            .filter(|new| diff.before().is_none_or(|old| !is_same(old, new)))
    })
}

/// How many windows the default TTL of a table spans, if it is compacted by time windows.
fn time_windows(table: &Table) -> Option<u64> {
    // The user does not choose the compaction of a CDC log.
    if table.is_cdc_log() {
        return None;
    }
    let option = |name| table.options.compaction.get(name).map(String::as_str);
    option("class").filter(|class| class.ends_with("TimeWindowCompactionStrategy"))?;
    let unit = match option("compaction_window_unit") {
        Some("MINUTES") => 60,
        Some("HOURS") => 3_600,
        _ => 86_400,
    };
    let size = option("compaction_window_size")
        .and_then(|size| size.parse().ok())
        .map_or(1, std::num::NonZeroU32::get);
    Some(u64::from(table.options.default_time_to_live).div_ceil(unit * u64::from(size)))
}
