//! What a client writes: statements and batches.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use cql_protocol::ErrorCode;
use messina_tests::client::one;
use node_env::Rng;

use crate::actor::{Actor, ROWS, Result, Stop};
use crate::model::{GRACE_S, Outgoing, Table, Writer};
use crate::partition_model::Effect;
use crate::statements::Statement;
use crate::world::{KEYSPACE, PARTITIONS, SENTINEL, TABLES, Workload, World};

/// Ranges that are deleted with one batch, and how many such batches come together.
const RANGES_AT_ONCE: i32 = 300;
const RANGE_BATCHES: i32 = 10;

/// Write times are this far apart.
const TIME_STEP: i64 = 1 << 14;

/// What is sent, and what it means by partition.
struct Sent {
    text: String,
    parts: BTreeMap<i32, Vec<Effect>>,
    /// All partitions or none.
    is_atomic: bool,
    /// Seconds.
    ttl: Option<i64>,
}

impl Sent {
    /// A statement alone.
    fn one(pk: i32, statement: Statement, time: i64) -> Self {
        let mut using = format!("USING TIMESTAMP ‹t{time}›");
        if let Some(ttl) = statement.ttl {
            using.push_str(&format!(" AND TTL ‹{ttl}›"));
        }
        Self {
            text: statement.text.replace("$USING", &using),
            parts: BTreeMap::from([(pk, statement.effects)]),
            is_atomic: true,
            ttl: statement.ttl,
        }
    }
}

/// A write is late by less than so many others.
const LATE_MAX: u64 = 30;

/// When a write is made, if it is not late.
fn time_of(number: u64) -> i64 {
    let step = i64::try_from(number).unwrap();
    (step + 100) * TIME_STEP + step % TIME_STEP
}

impl World {
    /// A time that is above those of all writes until now and below those of all that come later.
    pub(crate) fn time_between(&mut self) -> i64 {
        let number = self.number();
        for _ in 0..LATE_MAX {
            self.number();
        }
        time_of(number)
    }
}

impl Actor {
    /// Writes something into a table, if it is there.
    pub(crate) async fn write(&mut self, table: usize) -> Result<()> {
        let users = Rc::clone(&self.world.borrow().tables[table].users);
        let _using = users.read().await;
        let Some(copy) = self.writing(table) else {
            return Ok(());
        };
        let number = self.world.borrow_mut().number();
        // Late writes must not meet purged tombstones.
        let late = if copy.shape.purges() { 1 } else { LATE_MAX };
        let late = i64::try_from(self.rng.below(late)).unwrap();
        let time = time_of(number) - late * TIME_STEP;
        let sent = self.compose(TABLES[table], &copy, number, time);
        if sent.parts.is_empty() {
            Ok(())
        } else {
            self.send(table, number, time, sent).await
        }
    }

    /// Deletes something, and then writes it with an older time: while the tombstone may not be purged yet, nobody may ever see it.
    pub(crate) async fn write_late(&mut self, table: usize) -> Result<()> {
        let users = Rc::clone(&self.world.borrow().tables[table].users);
        let _using = users.read().await;
        let Some(copy) = self.writing(table) else {
            return Ok(());
        };
        let Some(&pk) = self.partitions(&copy).first() else {
            return Ok(());
        };
        if copy.shape.grace_s == 0 {
            return Ok(());
        }
        let slot_index = (pk, self.row(&copy));
        let (older, newer) = {
            let mut world = self.world.borrow_mut();
            (world.number(), world.number())
        };
        let begin = tokio::time::Instant::now();
        let deletion = if self.world.borrow().workload == Workload::FlushesDuringGc {
            self.range_deletion(TABLES[table], slot_index)
        } else {
            self.deletion(TABLES[table], &copy, slot_index)
        };
        let deletion = Sent::one(pk, deletion, time_of(newer));
        self.send(table, newer, time_of(newer), deletion).await?;
        self.world.borrow().deleted.notify_one();
        // A flush may come between; half of the grace is for the way.
        let millis = self.rng.below(4) * self.rng.below(300);
        tokio::time::sleep(Duration::from_millis(millis)).await;
        if begin.elapsed() < Duration::from_secs(u64::from(GRACE_S) / 2) {
            let value = i32::try_from(older).unwrap();
            let insert = self.insert(TABLES[table], &copy, slot_index, value, true);
            let insert = Sent::one(pk, insert, time_of(older));
            self.send(table, older, time_of(older), insert).await?;
            if self.rng.one_in(2) {
                // Meanwhile the tombstone may be purged, whether this has been flushed or not.
                let quiet = Duration::from_millis(self.rng.between(5_500, 9_000));
                self.world.borrow_mut().quiet_until = Some(tokio::time::Instant::now() + quiet);
            }
        }
        Ok(())
    }

    /// Deletes thousands of ranges where there are no rows: nobody may notice.
    pub(crate) async fn delete_ranges(&mut self, table: usize) -> Result<()> {
        let users = Rc::clone(&self.world.borrow().tables[table].users);
        let _using = users.read().await;
        let Some(copy) = self.writing(table).filter(|copy| copy.shape.has_rows) else {
            return Ok(());
        };
        let Some(&pk) = self.partitions(&copy).first() else {
            return Ok(());
        };
        let name = TABLES[table];
        let mut first = 1_000;
        for _ in 0..RANGE_BATCHES {
            let number = self.world.borrow_mut().number();
            let time = time_of(number);
            let end = first + 3 * RANGES_AT_ONCE;
            let deletion = |ck: i32| {
                let next = ck + 1;
                format!(
                    "DELETE FROM {KEYSPACE}.{name} WHERE pk = {pk} AND ck >= {ck} AND ck < {next}; "
                )
            };
            let deletions: String = (first..end).step_by(3).map(deletion).collect();
            let effect = Effect::Rows { first, last: end };
            let sent = Sent {
                text: format!("BEGIN UNLOGGED BATCH USING TIMESTAMP {time} {deletions}APPLY BATCH"),
                parts: BTreeMap::from([(pk, vec![effect])]),
                is_atomic: true,
                ttl: None,
            };
            self.send(table, number, time, sent).await?;
            first = end;
        }
        self.world.borrow_mut().coverage.ranges += 1;
        Ok(())
    }

    /// The table as it is now, without what was written to it.
    fn writing(&self, table: usize) -> Option<Table> {
        let world = self.world.borrow();
        let table = world.tables[table].usable()?;
        Some(Table::new(table.shape, table.columns.clone()))
    }

    async fn send(&mut self, slot_index: usize, number: u64, time: i64, sent: Sent) -> Result<()> {
        let Sent {
            text,
            parts,
            is_atomic,
            ttl,
        } = sent;
        let partitions = parts.len();
        let write = Outgoing {
            writer: Writer {
                run_index: self.world.borrow().run_index,
                client: self.number.0,
            },
            number,
            time,
            parts,
            is_atomic,
            ttl,
        };
        if let Some(table) = &mut self.world.borrow_mut().tables[slot_index].table {
            table.send(write, self.now());
        }
        let response = match self.request(&text, &one()).await {
            // Nothing was written.
            Err(Stop::Unknown(ErrorCode::WriteFailure | ErrorCode::Overloaded))
                if partitions == 1 =>
            {
                let mut world = self.world.borrow_mut();
                world.tables[slot_index]
                    .table
                    .as_mut()
                    .unwrap()
                    .refused(number);
                world.coverage.errors += 1;
                return Ok(());
            }
            response => response?,
        };
        let mut world = self.world.borrow_mut();
        let table = world.tables[slot_index].table.as_mut().unwrap();
        match response {
            Ok(_) => table.acknowledged(number, self.now()),
            Err((code, why)) => return Err(Stop::Failed(format!("{text}\n  {code:?}: {why}"))),
        }
        Ok(())
    }

    /// Leaves a row that only TRUNCATE removes.
    pub(crate) async fn write_sentinel(&mut self, slot_index: usize, table: &Table) -> Result<()> {
        let number = self.world.borrow_mut().number();
        let time = i64::try_from(number).unwrap() * TIME_STEP + (1 << 40);
        // Without columns: their values would be younger than the drop of their column.
        let bare = Table::new(table.shape, Vec::new());
        let write_sentinel = self.insert(TABLES[slot_index], &bare, (SENTINEL, 0), 0, false);
        self.send(
            slot_index,
            number,
            time,
            Sent::one(SENTINEL, write_sentinel, time),
        )
        .await
    }

    /// A statement or a batch.
    fn compose(&mut self, name: &str, table: &Table, number: u64, time: i64) -> Sent {
        let pks = self.partitions(table);
        let mut parts = BTreeMap::new();
        let Some(&first) = pks.first() else {
            return Sent {
                text: String::new(),
                parts,
                is_atomic: false,
                ttl: None,
            };
        };
        let value = i32::try_from(number).unwrap();
        if self.rng.below(3) > 0 {
            let ck = self.row(table);
            let mut statement = self.statement(name, table, (first, ck), value, true);
            if statement.may_expire && self.rng.one_in(5) {
                statement.ttl = Some(1 + i64::try_from(self.rng.below(8)).unwrap());
            }
            return Sent::one(first, statement, time);
        }
        let several = self.rng.one_in(2);
        let kind = if self.rng.one_in(2) { "" } else { "UNLOGGED " };
        let mut text = format!("BEGIN {kind}BATCH USING TIMESTAMP ‹t{time}› ");
        let rows: Vec<i32> = if table.shape.has_rows {
            let mut rows: Vec<i32> = (0..i32::try_from(ROWS).unwrap()).collect();
            node_env::rng::shuffle(&mut self.rng, &mut rows);
            rows.truncate(2 + self.rng.index(3));
            rows
        } else {
            vec![0]
        };
        for pk in pks.into_iter().take(if several { 3 } else { 1 }) {
            for (slot_index, ck) in rows.iter().enumerate() {
                let statement = self.statement(name, table, (pk, *ck), value, slot_index == 0);
                text.push_str(&statement.text.replace(" $USING", ""));
                text.push_str("; ");
                parts
                    .entry(pk)
                    .or_insert_with(Vec::new)
                    .extend(statement.effects);
            }
        }
        text.push_str("APPLY BATCH");
        Sent {
            text,
            parts,
            is_atomic: kind.is_empty(),
            ttl: None,
        }
    }

    /// Partitions that this client may write, in random order.
    fn partitions(&mut self, table: &Table) -> Vec<i32> {
        let (number, clients) = self.number;
        let mut pks: Vec<i32> = (0..PARTITIONS)
            .filter(|pk| !table.shape.purges() || pk % clients == number)
            .collect();
        node_env::rng::shuffle(&mut self.rng, &mut pks);
        pks
    }
}
