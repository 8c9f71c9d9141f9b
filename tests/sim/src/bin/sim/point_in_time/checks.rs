//! Restores a time, and compares the rows with the journal.

use std::collections::BTreeSet;

use cql_types::Consistency::{One, Quorum};
use node_backup_format::restore::time_text;
use node_env::SeededRng;

use super::clients::{VIEW, insist, positions, replication, until_all_serve};
use super::command::{restore_calmly, restore_under_faults};
use super::journal::{
    CONDITIONAL, COUNTERS, Expected, Journal, PARTITIONS, PLAIN, RECREATED, Restored, TABLES, Table,
};
use super::location::{Interval, URL, covers};
use super::plan::{Plan, Target};
use crate::world::World;

/// Counts the times since the first backup that were restored, and those that were refused.
pub(crate) const RESTORED: &str = "times restored";
pub(crate) const REFUSED: &str = "times refused";

/// Counts the writes that a restore had to have, and those that it had to lack.
pub(crate) const DUE: &str = "writes demanded";
pub(crate) const EXCLUDED: &str = "writes ruled out";

const OUTSIDE_SPAN: &str = "The restorable span is";
const NEAR_TRUNCATION: &str = "was truncated at about that time";

fn is_refusal(why: &str) -> bool {
    why.contains(OUTSIDE_SPAN) || why.contains(NEAR_TRUNCATION)
}

pub(crate) struct Restores<'a> {
    /// The cluster that gets the rows.
    pub(crate) world: &'a World,
    pub(crate) journal: &'a Journal,
    /// What the location has reported before the first restore.
    pub(crate) span: &'a [Interval],
    pub(crate) plan: &'a Plan,
}

impl Restores<'_> {
    /// A time before the first backup is refused with the span.
    pub(crate) async fn expect_refusal(&self, time: i64, rng: &mut SeededRng) {
        let at = time_text(time);
        let arguments = [URL, "--at", at.as_str(), "--only", "k", "--as", "early"];
        let result = restore_calmly(self.world, &arguments, rng).await;
        assert!(
            result.as_ref().is_err_and(|why| why.contains(OUTSIDE_SPAN)),
            "{at} is before the first backup, but the restore says {result:?}"
        );
    }

    pub(crate) async fn check_time(&self, number: usize, time: i64, rng: &mut SeededRng) {
        let mut is_restored = true;
        if self.plan.target == Target::SameCluster {
            for keyspace in ["k", "s"] {
                let copy = format!("{keyspace}{number}");
                let flags = ["--only", keyspace, "--as", copy.as_str()];
                let names = [(keyspace, copy.as_str())];
                is_restored &= self.check_restore(time, &flags, &names, rng).await;
            }
        } else {
            let map = replication(self.world.hosts().len().min(3));
            let (flags, names) = (["--replication", map.as_str()], [("k", "k"), ("s", "s")]);
            is_restored = self.check_restore(time, &flags, &names, rng).await;
        }
        self.world
            .count(if is_restored { RESTORED } else { REFUSED });
    }

    /// Returns whether the time was restored. `names` has each keyspace with that of its copy, which is dropped in the end.
    async fn check_restore(
        &self,
        time: i64,
        flags: &[&str],
        names: &[(&str, &str)],
        rng: &mut SeededRng,
    ) -> bool {
        let (world, at) = (self.world, time_text(time));
        let mut arguments = vec![URL, "--at", at.as_str()];
        arguments.extend(flags.iter().copied());
        let output = match restore_under_faults(world, &arguments, is_refusal, rng).await {
            Ok(output) => output,
            Err(why) => {
                let is_outside = why.contains(OUTSIDE_SPAN) && !covers(self.span, time, time);
                let is_unsure =
                    why.contains(NEAR_TRUNCATION) && self.journal.is_near_truncation(time);
                assert!(
                    is_outside || is_unsure,
                    "{arguments:?} fails at {time} with the span {:?}: {why}",
                    self.span
                );
                return false;
            }
        };
        self.compare(time, output.as_deref(), names, &TABLES).await;
        true
    }

    /// Compares the restored tables with the journal, and drops their keyspaces. Without an output, the restore may have warned.
    pub(crate) async fn compare(
        &self,
        time: i64,
        output: Option<&str>,
        names: &[(&str, &str)],
        tables: &[Table],
    ) {
        let (world, at) = (self.world, time_text(time));
        until_all_serve(world).await;
        let lacks = |word: &str| output.is_some_and(|text| !text.contains(word));
        let is_complete = lacks("Warning: ");
        if !is_complete {
            world.count("restores with a warning");
        }
        let restored = Restored { time, is_complete };
        let checks_view = self.plan.has_view && lacks("lacks the restored rows");
        for &(keyspace, copy) in names {
            let mut all = BTreeSet::new();
            for &table in tables.iter().filter(|table| table.0 == keyspace) {
                if table == COUNTERS {
                    self.check_counters(copy, restored).await;
                    continue;
                }
                let rows = self.check_rows(table, copy, restored).await;
                if table == PLAIN {
                    self.check_columns(copy, &rows, time).await;
                } else if table == CONDITIONAL && checks_view {
                    let select = format!("SELECT v FROM {copy}.{VIEW}");
                    let of_view = positions(world, Quorum, &select).await;
                    assert_eq!(of_view, rows, "the view differs from its base at {at}");
                }
                all.extend(rows);
            }
            if keyspace == PLAIN.0 && tables.contains(&PLAIN) && tables.contains(&RECREATED) {
                self.check_failed_batches(&all, restored);
            }
            insist(world, One, &format!("DROP KEYSPACE IF EXISTS {copy}")).await;
        }
    }

    fn check_failed_batches(&self, rows: &BTreeSet<usize>, restored: Restored) {
        let batches = self.journal.failed_batches.borrow().clone();
        for batch in batches {
            if self.journal.is_atomic(batch, restored) {
                let [one, other] = batch.parts.map(|part| rows.contains(&part));
                assert_eq!(one, other, "{restored:?} has a part of {batch:?}");
                self.world.count("failed batches checked");
            }
        }
    }

    /// What a restore must do with each write of a table, by its position.
    fn expectations(&self, table: Table, restored: Restored) -> Vec<(usize, Expected)> {
        let (writes, mut all) = (self.journal.writes.borrow(), Vec::new());
        let numbered = writes.iter().enumerate();
        for (position, write) in numbered.filter(|(_, write)| write.table == table) {
            let expected = self.journal.expected_write(write, restored);
            match expected {
                Expected::Present => self.world.count(DUE),
                Expected::Absent => self.world.count(EXCLUDED),
                Expected::Either => {}
            }
            all.push((position, expected));
        }
        all
    }

    /// Returns the positions of the restored writes.
    async fn check_rows(&self, table: Table, copy: &str, restored: Restored) -> BTreeSet<usize> {
        let (name, mut rows) = (table.1, BTreeSet::new());
        if self.world.state().schema.table(copy, name).is_some() {
            for p in 0..PARTITIONS {
                let select = format!("SELECT v FROM {copy}.{name} WHERE p = {p}");
                rows.extend(positions(self.world, Quorum, &select).await);
            }
        } else {
            let may_lack = table == RECREATED && self.journal.is_near_truncation(restored.time);
            assert!(may_lack, "{restored:?} lacks the table {table:?}");
        }
        let (writes, mut foreign) = (self.journal.writes.borrow(), rows.clone());
        for (position, expected) in self.expectations(table, restored) {
            let (write, is_there) = (&writes[position], foreign.remove(&position));
            assert!(
                is_there || expected != Expected::Present,
                "{restored:?} lacks row {position}: {write:?}"
            );
            assert!(
                !is_there || expected != Expected::Absent,
                "{restored:?} must not have row {position}: {write:?}"
            );
        }
        assert!(
            foreign.is_empty(),
            "{restored:?} has rows in {table:?} that were not written there: {foreign:?}"
        );
        rows
    }

    async fn check_columns(&self, copy: &str, rows: &BTreeSet<usize>, time: i64) {
        let (columns, state) = (self.journal.columns.borrow().clone(), self.world.state());
        for (number, column) in columns.into_iter().enumerate() {
            let name = format!("x{number}");
            let table = state.schema.table(copy, PLAIN.1).unwrap();
            let is_there = table.column(&name).is_some();
            let wrong = if is_there {
                Expected::Absent
            } else {
                Expected::Present
            };
            let expected = self.journal.expected_column(column, time);
            assert_ne!(
                expected, wrong,
                "the schema of {time}, with {name}: {column:?}"
            );
            if is_there {
                let select = format!("SELECT {name} FROM {copy}.t");
                let values = positions(self.world, Quorum, &select).await;
                let (writes, mut written) = (self.journal.writes.borrow(), rows.clone());
                written.retain(|position| writes[*position].column == Some(number));
                assert_eq!(values, written, "the values of {name} at {time}");
            }
        }
    }

    async fn check_counters(&self, copy: &str, restored: Restored) {
        let mut bounds = [(0_usize, 0_usize); PARTITIONS];
        for (increment, expected) in self.expectations(COUNTERS, restored) {
            let p = self.journal.writes.borrow()[increment].partition;
            bounds[p].0 += increment * usize::from(expected == Expected::Present);
            bounds[p].1 += increment * usize::from(expected != Expected::Absent);
        }
        for (p, (least, most)) in bounds.into_iter().enumerate() {
            let select = format!("SELECT n FROM {copy}.n WHERE p = {p}");
            let cell = insist(self.world, Quorum, &select).await.pop();
            let value = cell.map_or(0, |cell| i64::from_be_bytes(cell.try_into().unwrap()));
            assert!(
                usize::try_from(value).is_ok_and(|value| (least..=most).contains(&value)),
                "{restored:?} has {value} in counter {p}, and not between {least} and {most}"
            );
        }
    }
}
