//! The statements that have cost a shard most.

use std::collections::BTreeMap;
use std::sync::Arc;

use cql_types::TableId;

use super::profile::{Profile, RequestClass};

/// At so many statements, a shard forgets the cheaper half.
const STATEMENTS_MAX: usize = 512;

/// The executions of one normalized statement.
#[derive(Clone, Debug)]
pub struct StatementStats {
    /// Without literals.
    pub text: Arc<str>,
    /// Whether it stands for the batches that begin with it.
    pub begins_batch: bool,
    /// Its table.
    pub table: TableId,
    pub(super) table_slot: u32,
    /// That of its last execution.
    pub class: RequestClass,
    /// Executions; each page is one.
    pub count: u64,
    /// Those that failed.
    pub errors: u64,
    /// The sum of their latencies.
    pub total_micros: u64,
    /// The highest of those.
    pub max_micros: u64,
    /// Live rows that they read.
    pub rows: u64,
    /// Tombstones that they read.
    pub tombstones: u64,
    /// The most in one execution.
    pub max_tombstones: u32,
}

impl StatementStats {
    pub(super) fn new(text: Arc<str>, begins_batch: bool, table: TableId, table_slot: u32) -> Self {
        Self {
            text,
            begins_batch,
            table,
            table_slot,
            class: RequestClass::Other,
            count: 0,
            errors: 0,
            total_micros: 0,
            max_micros: 0,
            rows: 0,
            tombstones: 0,
            max_tombstones: 0,
        }
    }

    pub(super) fn record(&mut self, profile: &Profile, micros: u64, requests: u64) {
        self.class = profile.class;
        self.count += requests;
        self.errors += profile.error.map_or(0, |_| requests);
        self.total_micros += micros * requests;
        self.max_micros = self.max_micros.max(micros);
        self.rows += u64::from(profile.rows);
        self.tombstones += u64::from(profile.tombstones) * requests;
        self.max_tombstones = self.max_tombstones.max(profile.tombstones);
    }

    /// Adds its executions on another shard.
    pub fn merge(&mut self, other: &Self) {
        self.count += other.count;
        self.errors += other.errors;
        self.total_micros += other.total_micros;
        self.max_micros = self.max_micros.max(other.max_micros);
        self.rows += other.rows;
        self.tombstones += other.tombstones;
        self.max_tombstones = self.max_tombstones.max(other.max_tombstones);
    }
}

/// Makes space for one more statement; returns whether any was forgotten. Those that still run for the first time are kept
/// first, because they may be the slow ones.
pub(super) fn evict(statements: &mut BTreeMap<u64, StatementStats>) -> bool {
    if statements.len() < STATEMENTS_MAX {
        return false;
    }
    let mut costs = Vec::from_iter(
        statements
            .iter()
            .map(|(digest, stats)| (stats.count == 0, stats.total_micros, *digest)),
    );
    for (_, _, digest) in costs.select_nth_unstable(STATEMENTS_MAX / 2).0 {
        statements.remove(digest);
    }
    true
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;

    use super::*;

    #[test]
    fn costly_and_running_statements_outlast_a_flood_of_cheap_ones() {
        let mut statements = BTreeMap::new();
        for digest in 0..5_000 {
            evict(&mut statements);
            let mut stats = StatementStats::new("".into(), false, TableId(Uuid::nil()), 0);
            stats.record(
                &Profile::default(),
                if digest == 7 { 900 } else { 10 },
                (digest != 8).into(),
            );
            statements.insert(digest, stats);
            assert!(statements.len() <= STATEMENTS_MAX);
        }
        assert!(statements.contains_key(&7) && statements.contains_key(&8));
    }
}
