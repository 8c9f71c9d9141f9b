//! The one client of the storage workload: it writes with timestamps out of order, and compares
//! each read with the model.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use messina_sim::machine::Client;
use messina_tests::client::ClientError;
use node_env::{Clock as _, Rng as _, SeededRng, SimClock};

use super::model::{Cell, Column, Key, Model};

/// A tombstone may be purged after this time.
pub(super) const GRACE_S: u64 = 8;

/// A timestamp is at most so old, so that no tombstone that shadows it can be gone yet.
const LAG_MAX_MS: u64 = 3_000;

/// The values of the indexed column.
const NUMBERS: u64 = 4;

/// A table with the columns `p`, `n`, `x` and, if it has more than one row a partition, `c`.
pub(super) struct Table {
    pub(super) name: &'static str,
    partitions: i32,
    rows: i32,
    /// Whether it has time windows, and each value a TTL.
    has_windows: bool,
}

pub(super) static TABLES: [Table; 3] = [
    Table {
        name: "t",
        partitions: 8,
        rows: 5,
        has_windows: false,
    },
    Table {
        name: "kv",
        partitions: 24,
        rows: 1,
        has_windows: false,
    },
    Table {
        name: "series",
        partitions: 3,
        rows: 4,
        has_windows: true,
    },
];

impl Table {
    pub(super) fn create(&self, rng: &mut SeededRng) -> String {
        let (c, key) = if self.rows > 1 {
            ("c int, ", "p, c")
        } else {
            ("", "p")
        };
        let compaction = if self.has_windows {
            "'TimeWindowCompactionStrategy', 'compaction_window_unit': 'MINUTES', 'compaction_window_size': 1"
        } else if rng.one_in(2) {
            "'LeveledCompactionStrategy'"
        } else {
            "'SizeTieredCompactionStrategy'"
        };
        format!(
            "CREATE TABLE k.{} (p int, {c}n int, x text, PRIMARY KEY ({key})) WITH gc_grace_seconds = {GRACE_S} \
             AND tombstone_gc = {{'mode': 'timeout'}} AND compaction = {{'class': {compaction}}}",
            self.name
        )
    }

    fn restriction(&self, (p, c): Key) -> String {
        if self.rows > 1 {
            format!("p = {p} AND c = {c}")
        } else {
            format!("p = {p}")
        }
    }

    fn keys(&self) -> impl Iterator<Item = Key> {
        (0..self.partitions).flat_map(|p| (0..self.rows).map(move |c| (p, c)))
    }
}

/// A statement, and the cells that it writes.
struct Write {
    text: String,
    cells: Vec<(Key, Column, Option<Vec<u8>>)>,
    ttl_s: u64,
}

pub(super) struct Checker {
    rng: SeededRng,
    clock: Arc<SimClock>,
    models: [Model; 3],
    timestamps: BTreeSet<i64>,
    /// The table and the partition of a write that was not acknowledged.
    doubtful: Option<(usize, i32)>,
    /// The table and the row that were written last.
    last: (usize, Key),
    /// Whether tombstones of ranges and partitions, which make flushes read, are written.
    deletes_ranges: bool,
}

fn int(bytes: Option<&[u8]>) -> i32 {
    i32::from_be_bytes(bytes.unwrap().try_into().unwrap())
}

fn deletion(text: String, keys: impl Iterator<Item = Key>) -> Write {
    let columns = |key| [Column::Marker, Column::Number, Column::Text].map(|it| (key, it, None));
    Write {
        text,
        cells: keys.flat_map(columns).collect(),
        ttl_s: 0,
    }
}

impl Checker {
    pub(super) fn new(mut rng: SeededRng, clock: Arc<SimClock>) -> Self {
        Self {
            deletes_ranges: rng.one_in(2),
            rng,
            clock,
            models: Default::default(),
            timestamps: BTreeSet::new(),
            doubtful: None,
            last: (0, (0, 0)),
        }
    }

    /// The node rounds its time to seconds, so these reach one further on each side.
    fn seconds_since(&self, micros: i64) -> RangeInclusive<i64> {
        micros / 1_000_000 - 1..=self.clock.wall_micros() / 1_000_000 + 1
    }

    fn timestamp(&mut self, lag_ms: u64) -> i64 {
        let wanted = self.clock.wall_micros() - 1_000 * lag_ms.cast_signed();
        (wanted..)
            .find(|time| self.timestamps.insert(*time))
            .unwrap()
    }

    fn random_key(&mut self, table: &Table) -> Key {
        let mut below =
            |end: i32| i32::try_from(self.rng.below(end.unsigned_abs().into())).unwrap();
        (below(table.partitions), below(table.rows))
    }

    /// Random digits, which do not compress away. Some texts make their row a large one.
    fn text(&mut self) -> String {
        let words = if self.rng.one_in(12) {
            100
        } else {
            1 + self.rng.below(5)
        };
        String::from_iter((0..words).map(|_| format!("{:016x}", self.rng.next_u64())))
    }

    fn random_write(&mut self, table: &Table, key: Key, timestamp: i64) -> Write {
        let (name, (p, c), row) = (table.name, key, table.restriction(key));
        let ttl_s = match self.rng.below(8) {
            0..5 if table.has_windows => self.rng.between(3, 20),
            _ if table.has_windows => self.rng.between(100, 400),
            0 => self.rng.between(3, 30),
            _ => 0,
        };
        let (n, x) = (i32::try_from(self.rng.below(NUMBERS)).unwrap(), self.text());
        let number = (key, Column::Number, Some(n.to_be_bytes().to_vec()));
        let text = (key, Column::Text, Some(x.clone().into_bytes()));
        let using = format!("USING TIMESTAMP {timestamp} AND TTL {ttl_s}");
        let from = format!("FROM k.{name} USING TIMESTAMP {timestamp} WHERE");
        let in_partition = table.keys().filter(|key| key.0 == p);
        let (text, cells) = match self.rng.below(if table.has_windows { 28 } else { 40 }) {
            0..7 => (
                format!("UPDATE k.{name} {using} SET n = {n} WHERE {row}"),
                vec![number],
            ),
            7..14 => (
                format!("UPDATE k.{name} {using} SET x = '{x}' WHERE {row}"),
                vec![text],
            ),
            14..27 => {
                let (column, value) = if table.rows > 1 {
                    ("c, ", format!("{c}, "))
                } else {
                    Default::default()
                };
                (
                    format!(
                        "INSERT INTO k.{name} (p, {column}n, x) VALUES ({p}, {value}{n}, '{x}') {using}"
                    ),
                    vec![number, text, (key, Column::Marker, Some(Vec::new()))],
                )
            }
            27..30 => (
                format!("DELETE n {from} {row}"),
                vec![(key, Column::Number, None)],
            ),
            30..32 => (
                format!("DELETE x {from} {row}"),
                vec![(key, Column::Text, None)],
            ),
            32 if self.deletes_ranges => {
                return deletion(format!("DELETE {from} p = {p}"), in_partition);
            }
            33 if self.deletes_ranges && table.rows > 1 => {
                let keys = in_partition.filter(|key| key.1 >= c);
                return deletion(format!("DELETE {from} p = {p} AND c >= {c}"), keys);
            }
            _ => return deletion(format!("DELETE {from} {row}"), [key].into_iter()),
        };
        Write { text, cells, ttl_s }
    }

    async fn send(
        &mut self,
        client: &mut Client,
        table: usize,
        write: Write,
        timestamp: i64,
    ) -> Result<(), ClientError> {
        tracing::info!("{:.160}", write.text);
        self.doubtful = Some((table, write.cells[0].0.0));
        let began = self.clock.wall_micros();
        client.query(&write.text).await?;
        self.doubtful = None;
        let (written, ttl_s) = (self.seconds_since(began), write.ttl_s.cast_signed());
        let expiry = (ttl_s > 0).then(|| written.start() + ttl_s..=written.end() + ttl_s);
        for (key, column, value) in write.cells {
            let expiry = expiry.clone();
            self.models[table].write(
                key,
                column,
                Cell {
                    timestamp,
                    value,
                    expiry,
                },
            );
        }
        Ok(())
    }

    /// Writes to `table`, or again to the row of the last write.
    pub(super) async fn write(
        &mut self,
        client: &mut Client,
        table: usize,
    ) -> Result<(), ClientError> {
        if !self.rng.one_in(4) {
            self.last = (table, self.random_key(&TABLES[table]));
        }
        let lag_ms = if self.rng.one_in(2) {
            self.rng.below(LAG_MAX_MS)
        } else {
            0
        };
        let ((table, key), timestamp) = (self.last, self.timestamp(lag_ms));
        let write = self.random_write(&TABLES[table], key, timestamp);
        self.send(client, table, write, timestamp).await
    }

    /// Deletes a row that has never been written, so that no older SSTable keeps its tombstone.
    /// Returns its key with the timestamp of the tombstone.
    pub(super) async fn delete_new_row(
        &mut self,
        client: &mut Client,
        table: usize,
    ) -> Result<(Key, i64), ClientError> {
        let (table, timestamp) = (&TABLES[table], self.timestamp(0));
        let key = (
            table.partitions + i32::try_from(self.timestamps.len()).unwrap(),
            0,
        );
        let (name, row) = (table.name, table.restriction(key));
        client
            .query(&format!(
                "DELETE FROM k.{name} USING TIMESTAMP {timestamp} WHERE {row}"
            ))
            .await?;
        Ok((key, timestamp))
    }

    /// Writes a value that a recent tombstone of such a row shadows.
    pub(super) async fn write_below(
        &self,
        client: &mut Client,
        table: usize,
        (key, deleted): (Key, i64),
    ) -> Result<(), ClientError> {
        if self.clock.wall_micros() - deleted > 1_000 * LAG_MAX_MS.cast_signed() {
            return Ok(());
        }
        let (name, row, timestamp) = (
            TABLES[table].name,
            TABLES[table].restriction(key),
            deleted - 1,
        );
        let update =
            format!("UPDATE k.{name} USING TIMESTAMP {timestamp} SET x = 'shadowed' WHERE {row}");
        client.query(&update).await.map(drop)
    }

    /// Deletes the partition of a write whose outcome is not known, so that it does not matter.
    pub(super) async fn settle_doubt(&mut self, client: &mut Client) -> Result<(), ClientError> {
        let Some((table, p)) = self.doubtful else {
            return Ok(());
        };
        let (timestamp, name) = (self.timestamp(0), TABLES[table].name);
        let text = format!("DELETE FROM k.{name} USING TIMESTAMP {timestamp} WHERE p = {p}");
        let write = deletion(text, TABLES[table].keys().filter(|key| key.0 == p));
        self.send(client, table, write, timestamp).await
    }

    /// Compares a query's rows with the model, for the keys that `covers` accepts.
    async fn compare(
        &self,
        client: &mut Client,
        table: usize,
        restriction: &str,
        covers: impl Fn(Key, bool, &RangeInclusive<i64>) -> bool,
    ) -> Result<(), ClientError> {
        let (model, table, began) = (
            &self.models[table],
            &TABLES[table],
            self.clock.wall_micros(),
        );
        let c = if table.rows > 1 { ", c" } else { "" };
        let select = format!("SELECT n, x, p{c} FROM k.{} {restriction}", table.name);
        let rows = client.query(&select).await?.cells();
        let key = |row: &[Option<Vec<u8>>]| {
            (
                int(row[2].as_deref()),
                row.get(3).map_or(0, |c| int(c.as_deref())),
            )
        };
        let found = BTreeMap::from_iter(rows.iter().map(|row| (key(row), &row[..2])));
        assert_eq!(found.len(), rows.len(), "{select} returns a row twice");
        let deleted = found.keys().find(|(p, _)| *p >= table.partitions);
        assert_eq!(deleted, None, "{select} returns a deleted row");
        let read = self.seconds_since(began);
        for key in table
            .keys()
            .filter(|key| covers(*key, found.contains_key(key), &read))
        {
            model.check(&select, key, found.get(&key).copied(), &read);
        }
        Ok(())
    }

    /// Reads one row, which goes through the row cache, or one partition.
    pub(super) async fn read(
        &mut self,
        client: &mut Client,
        table: usize,
    ) -> Result<(), ClientError> {
        let wanted = self.random_key(&TABLES[table]);
        if self.rng.one_in(4) {
            let restriction = format!("WHERE p = {}", wanted.0);
            return self
                .compare(client, table, &restriction, |key, _, _| key.0 == wanted.0)
                .await;
        }
        let restriction = format!("WHERE {}", TABLES[table].restriction(wanted));
        self.compare(client, table, &restriction, |key, _, _| key == wanted)
            .await
    }

    /// Reads all tables whole.
    pub(super) async fn scan(&self, client: &mut Client) -> Result<(), ClientError> {
        for table in 0..TABLES.len() {
            self.compare(client, table, "", |_, _, _| true).await?;
        }
        Ok(())
    }

    /// Reads all rows of the first table that have a number, through the index of that column.
    pub(super) async fn search(&self, client: &mut Client) -> Result<(), ClientError> {
        for n in 0..i32::try_from(NUMBERS).unwrap() {
            let covers = |key, is_found, read: &_| {
                let allowed = self.models[0].allowed(key, Column::Number, read);
                is_found || allowed == [Some(&n.to_be_bytes()[..])]
            };
            self.compare(client, 0, &format!("WHERE n = {n}"), covers)
                .await?;
        }
        Ok(())
    }
}
