//! A load of many times a node's memory, with overwrites, deletes and TTLs. It ends with `kill -9`, and reads all rows back.
//!
//! Goals: CPU per write in the last tenth at most 1.5 times that in the second, no refused write, and bounded memory.
//! A refused write or a wrong row ends the run with an error.

use std::time::Duration;

use bytes::BytesMut;
use messina_benches::BenchResult;
use messina_benches::arguments::{self, Arguments, option};
use messina_benches::node::Node;
use messina_benches::pipeline::{Next, Pipeline, execute};
use messina_benches::rows::{KEYSPACE, Rng, WINDOW, micros_per_op, rows_in};
use messina_benches::stats::{Table, mib, rate};
use messina_benches::stopwatch::{Stopwatch, sleep};

/// The TTL of the rows that have expired when they are read back. Other rows have none, or one of a day.
const SHORT_TTL_S: u32 = 5;
const LONG_TTL_S: u32 = 86_400;

/// The write time of the first request, in 2020. Each later one adds a microsecond, so that pipelining cannot reorder them.
const FIRST_TIMESTAMP: u64 = 1_600_000_000_000_000;

/// One in so many keys is also read by itself.
const POINT_READ_EVERY: usize = 1_009;

/// For each column of a row, the number of the request that wrote it; 0 if it is null.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Expected {
    value: u32,
    note: u32,
}

struct Load {
    insert: Vec<u8>,
    update: Vec<u8>,
    delete: Vec<u8>,
    rows: Vec<Expected>,
    requests: u32,
    value: Vec<u8>,
    rng: Rng,
}

fn main() -> BenchResult {
    let arguments = Arguments::parse(
        "A long load with overwrites, deletes and TTLs, read back after kill -9",
        [
            arguments::program(),
            option::<u64>("megabytes", "MiB of distinct rows").default_value("20480"),
            arguments::value_bytes().default_value("1000"),
            arguments::memory().default_value("512MB"),
            arguments::smp().default_value("2"),
            arguments::sync().default_value("batch"),
        ],
    );
    let value_bytes: usize = arguments.get("value")?;
    let keys = usize::try_from(rows_in(arguments.get("megabytes")?, value_bytes)?)?;
    let mut node = Node::spawn_with(&arguments, arguments.get("smp")?)?;
    let mut connection = node.connect()?;
    let mut load = Load::create(&mut connection, value_bytes)?;
    let heading = [
        "tenth",
        "writes/s",
        "CPU µs/write",
        "peak resident, MiB",
        "files, MiB",
        "runs",
    ];
    let mut table = Table::new(&heading);
    for tenth in 1..=10 {
        let (watch, cpu, first) = (Stopwatch::start(), node.usage().cpu_time()?, load.requests);
        connection.run(WINDOW, |out, stream| {
            load.next(out, stream, keys * tenth / 10)
        })?;
        let writes = u64::from(load.requests - first);
        table.row([
            tenth.to_string(),
            format!("{:.0}", rate(writes, watch.elapsed())),
            micros_per_op(node.usage().cpu_time()? - cpu, writes),
            format!("{:.0}", mib(node.usage().resident_peak()?)),
            format!("{:.0}", mib(node.engine_bytes()?)),
            node.metric("messina_engine_runs")?.to_string(),
        ]);
    }
    node.kill();
    table.print();
    let watch = Stopwatch::start();
    node.restart();
    let mut connection = node.connect()?;
    let restart = watch.elapsed();
    sleep(Duration::from_secs((SHORT_TTL_S + 1).into()));
    let found = load.check(&mut connection)?;
    let mut table = Table::new(&["restart, s", "rows read back", "peak resident, MiB"]);
    table.row([
        format!("{:.1}", restart.as_secs_f64()),
        found.to_string(),
        format!("{:.0}", mib(node.usage().resident_peak()?)),
    ]);
    table.print();
    Ok(())
}

impl Load {
    fn create(connection: &mut Pipeline, value_bytes: usize) -> BenchResult<Self> {
        connection.query(KEYSPACE)?;
        connection.query(
            "CREATE TABLE bench.rows (key bigint PRIMARY KEY, value blob, note int) WITH gc_grace_seconds = 10",
        )?;
        Ok(Self {
            insert: connection.prepare(
                "INSERT INTO bench.rows (key, value, note) VALUES (?, ?, ?) USING TIMESTAMP ? AND TTL ?",
            )?,
            update: connection.prepare("UPDATE bench.rows USING TIMESTAMP ? SET note = ? WHERE key = ?")?,
            delete: connection.prepare("DELETE FROM bench.rows USING TIMESTAMP ? WHERE key = ?")?,
            rows: Vec::new(),
            requests: 0,
            value: vec![0; value_bytes],
            rng: Rng::new(1),
        })
    }

    /// Of 32 requests, 26 insert a new key. The others overwrite, update, delete or expire an old one.
    fn next(&mut self, out: &mut BytesMut, stream: i16, keys: usize) -> Next {
        if self.rows.len() >= keys {
            return Next::End;
        }
        self.requests += 1;
        let (number, kind) = (self.requests, self.rng.below(32));
        let key = if kind < 6 && !self.rows.is_empty() {
            self.rng.below(self.rows.len() as u64)
        } else {
            self.rows.push(Expected::default());
            self.rows.len() as u64 - 1
        };
        let Some(row) = usize::try_from(key)
            .ok()
            .and_then(|at| self.rows.get_mut(at))
        else {
            unreachable!("key {key} was drawn from the rows");
        };
        let (key, note) = (key.to_be_bytes(), number.to_be_bytes());
        let time = (FIRST_TIMESTAMP + u64::from(number)).to_be_bytes();
        match kind {
            0 => {
                *row = Expected::default();
                execute(out, stream, &self.delete, &[&time, &key]);
            }
            1 | 2 => {
                row.note = number;
                execute(out, stream, &self.update, &[&time, &note, &key]);
            }
            _ => {
                let (ttl, left) = match kind {
                    3 => (SHORT_TTL_S, 0),
                    4 | 6 => (LONG_TTL_S, number),
                    _ => (0, number),
                };
                (row.value, row.note) = (left, left);
                Rng::new(number.into()).fill(&mut self.value);
                let values: [&[u8]; 5] = [&key, &self.value, &note, &time, &ttl.to_be_bytes()];
                execute(out, stream, &self.insert, &values);
            }
        }
        Next::Written
    }

    /// Compares a full scan and some point reads with what was written. Returns the number of rows.
    fn check(&mut self, connection: &mut Pipeline) -> BenchResult<usize> {
        const SELECT: &str = "SELECT key, value, note FROM bench.rows";
        for key in (0..self.rows.len()).step_by(POINT_READ_EVERY) {
            let page = connection.page(&format!("{SELECT} WHERE key = {key}"), 1, None)?;
            let is_live = self.rows.get(key) != Some(&Expected::default());
            if self.check_page(&page)?.len() != usize::from(is_live) {
                return Err(format!("row {key} is missing").into());
            }
        }
        let (mut after, mut found) = (None, 0);
        loop {
            let page = connection.page(SELECT, 1_000, after.as_deref())?;
            for key in self.check_page(&page)? {
                // A row that comes twice is then wrong.
                self.rows.get_mut(key).map(std::mem::take);
                found += 1;
            }
            after = page.metadata.paging_state;
            if after.is_none() {
                break;
            }
        }
        match self.rows.iter().position(|row| *row != Expected::default()) {
            Some(key) => Err(format!("the scan missed row {key}").into()),
            None => Ok(found),
        }
    }

    /// Returns the keys of a page whose rows are all right.
    fn check_page(&mut self, page: &cql_protocol::Rows) -> BenchResult<Vec<usize>> {
        let mut keys = Vec::new();
        for row in Vec::from_iter(page.cells()).chunks(3) {
            let &[Some(key), value, note] = row else {
                return Err("a row has no key".into());
            };
            let key = usize::try_from(u64::from_be_bytes(key.try_into()?))?;
            let expected = self.rows.get(key).copied().unwrap_or_default();
            Rng::new(expected.value.into()).fill(&mut self.value);
            if expected == Expected::default()
                || value != (expected.value != 0).then_some(&self.value[..])
                || note != Some(&expected.note.to_be_bytes()[..])
            {
                return Err(format!("row {key} is wrong, or was deleted").into());
            }
            keys.push(key);
        }
        Ok(keys)
    }
}
