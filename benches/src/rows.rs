//! The table that most programs fill: a number as key, a blob that no compressor can shrink.

use bytes::BytesMut;

use crate::BenchResult;
use crate::pipeline::{Next, Pipeline, execute};
use crate::stats::{MIB, per_op};

/// Requests in flight.
pub const WINDOW: i16 = 256;

/// The keyspace of these programs.
pub const KEYSPACE: &str = "CREATE KEYSPACE IF NOT EXISTS bench WITH replication = {'class': 'SimpleStrategy', 'replication_factor': 1}";

/// How many rows make so many mebibytes of keys and values.
///
/// # Errors
/// `value_bytes` does not fit in 64 bits.
pub fn rows_in(megabytes: u64, value_bytes: usize) -> BenchResult<u64> {
    const KEY_BYTES: u64 = 8;
    Ok(megabytes * MIB / (u64::try_from(value_bytes)? + KEY_BYTES))
}

/// The table, recreated, and its prepared statements.
#[derive(Debug)]
pub struct Rows {
    insert: Vec<u8>,
    select: Vec<u8>,
    value: Vec<u8>,
    rng: Rng,
}

impl Rows {
    /// Makes the table; values will have so many bytes.
    ///
    /// # Errors
    /// The server rejects a statement.
    pub fn create(connection: &mut Pipeline, value_bytes: usize) -> BenchResult<Self> {
        connection.query(KEYSPACE)?;
        connection.query("DROP TABLE IF EXISTS bench.rows")?;
        connection.query("CREATE TABLE bench.rows (key bigint PRIMARY KEY, value blob)")?;
        Ok(Self {
            insert: connection.prepare("INSERT INTO bench.rows (key, value) VALUES (?, ?)")?,
            select: connection.prepare("SELECT value FROM bench.rows WHERE key = ?")?,
            value: vec![0; value_bytes],
            rng: Rng::new(1),
        })
    }

    /// Writes rows with these keys and new values.
    ///
    /// # Errors
    /// See [`Pipeline::run`].
    pub fn write(
        &mut self,
        connection: &mut Pipeline,
        keys: impl IntoIterator<Item = u64>,
    ) -> BenchResult {
        let mut keys = keys.into_iter();
        connection.run(WINDOW, |out, stream| {
            let Some(key) = keys.next() else {
                return Next::End;
            };
            self.write_one(out, stream, key);
            Next::Written
        })
    }

    /// Writes and reads in turn, a key drawn below `keys` each time, until `go_on` says no.
    ///
    /// # Errors
    /// See [`Pipeline::run`].
    pub fn mix(
        &mut self,
        connection: &mut Pipeline,
        keys: u64,
        mut keep_running: impl FnMut() -> bool,
    ) -> BenchResult<u64> {
        let mut sent = 0_u64;
        connection.run(WINDOW, |out, stream| {
            if !keep_running() {
                return Next::End;
            }
            sent += 1;
            let key = self.rng.below(keys);
            if sent.is_multiple_of(2) {
                execute(out, stream, &self.select, &[&key.to_be_bytes()]);
            } else {
                self.write_one(out, stream, key);
            }
            Next::Written
        })?;
        Ok(sent)
    }

    fn write_one(&mut self, out: &mut BytesMut, stream: i16, key: u64) {
        self.rng.fill(&mut self.value);
        execute(
            out,
            stream,
            &self.insert,
            &[&key.to_be_bytes(), &self.value],
        );
    }
}

/// A seeded xorshift generator, so that runs repeat.
#[derive(Debug, Clone)]
pub struct Rng(u64);

impl Rng {
    /// From a seed that is not 0.
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self(seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    }

    /// The next one.
    pub fn next_u64(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0.wrapping_mul(0x2545_f491_4f6c_dd1d)
    }

    /// Fills a buffer with bytes that do not compress.
    pub fn fill(&mut self, out: &mut [u8]) {
        for bytes in out.chunks_mut(8) {
            let random = self.next_u64().to_le_bytes();
            bytes.copy_from_slice(random.get(..bytes.len()).unwrap_or_default());
        }
    }

    /// The next one below a limit, which is not 0.
    pub fn below(&mut self, limit: u64) -> u64 {
        self.next_u64() % limit
    }
}

/// Microseconds an operation.
#[must_use]
pub fn micros_per_op(time: std::time::Duration, operations: u64) -> String {
    format!("{:.1}", per_op(time.as_secs_f64() * 1e6, operations))
}
