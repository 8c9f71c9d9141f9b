//! Finds the most requested partitions of a shard: the Space-Saving algorithm (Metwally et al.) over a sample of its requests.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use cql_types::{PartitionKey, TableId, Token};
use node_env::{Rng as _, SeededRng};
use parking_lot::Mutex;

/// A partition with more than one in so many requests is always found.
const CAPACITY: usize = 32;

/// A longer key is known by its token.
const KEY_BYTES_MAX: usize = 256;

/// The gap between samples grows with their number, so that a quiet shard has enough and a busy one pays little.
const SAMPLES_PER_STEP: usize = 4;
const GAP_MAX: usize = 255;

/// A partition, and how often it was read or written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HotKey {
    /// Its table.
    pub table: TableId,
    /// Its token.
    pub token: Token,
    /// Reads and writes are counted apart.
    pub is_write: bool,
    /// The bytes of its key; none if that is long.
    pub key: Vec<u8>,
    /// Its requests, estimated.
    pub count: u64,
    /// So many of those may have been for the partitions that it replaced.
    pub error: u64,
    /// How often it was sampled.
    pub samples: u64,
}

/// The requests of a period.
#[derive(Clone, Debug, Default)]
pub struct KeySample {
    /// The most requested partitions.
    pub keys: Vec<HotKey>,
    /// The requests for all partitions.
    pub requests: u64,
}

/// One read or write of a partition.
#[derive(Clone, Copy)]
struct KeyAccess {
    token: Token,
    table: TableId,
    is_write: bool,
}

impl KeySample {
    fn add(
        &mut self,
        capacity: usize,
        KeyAccess {
            token,
            table,
            is_write,
        }: KeyAccess,
        key: &[u8],
        weight: u64,
    ) {
        self.requests += weight;
        if let Some(known) = self
            .keys
            .iter_mut()
            .find(|known| (known.token, known.table, known.is_write) == (token, table, is_write))
        {
            known.count += weight;
            known.samples += 1;
            return;
        }
        let key = if key.len() > KEY_BYTES_MAX { &[] } else { key };
        let entry = |key, error| HotKey {
            table,
            token,
            is_write,
            key,
            count: error + weight,
            error,
            samples: 1,
        };
        if self.keys.len() < capacity {
            self.keys.push(entry(key.to_vec(), 0));
        } else if let Some(rarest) = self.keys.iter_mut().min_by_key(|known| known.count) {
            key.clone_into(&mut rarest.key);
            *rarest = entry(std::mem::take(&mut rarest.key), rarest.count);
        }
    }
}

/// An operator's request to count every read and write of some tables.
#[derive(Clone, Debug)]
pub struct KeyWatch {
    /// Those tables.
    pub tables: Arc<BTreeSet<TableId>>,
    /// Partitions that are counted at a time, for reads and for writes.
    pub capacity: usize,
}

#[derive(Debug)]
struct State {
    sample: KeySample,
    samples: usize,
    /// The requests that the next sample stands for.
    gap: u64,
    /// Fixed gaps would fall in step with a client that cycles through its keys.
    rng: SeededRng,
    /// With the reads and the writes that it has counted.
    watch: Option<(KeyWatch, [KeySample; 2])>,
}

/// Samples the partition keys of one shard's requests.
#[derive(Debug)]
pub struct KeySampler {
    /// Requests until the next sample. A reset that races with the shard only delays that sample.
    skip: AtomicU64,
    state: Mutex<State>,
}

impl Default for KeySampler {
    fn default() -> Self {
        let state = State {
            sample: KeySample::default(),
            samples: 0,
            gap: 1,
            rng: SeededRng::new(0),
            watch: None,
        };
        Self {
            skip: AtomicU64::new(0),
            state: Mutex::new(state),
        }
    }
}

impl KeySampler {
    #[inline]
    pub(crate) fn observe(
        &self,
        table: TableId,
        key: &PartitionKey,
        is_write: bool,
        token: impl FnOnce() -> Token,
    ) {
        match self.skip.load(Ordering::Relaxed) {
            0 => self.sample(
                KeyAccess {
                    token: token(),
                    table,
                    is_write,
                },
                key.as_bytes(),
            ),
            skip => self.skip.store(skip - 1, Ordering::Relaxed),
        }
    }

    #[cold]
    fn sample(&self, id: KeyAccess, key: &[u8]) {
        let KeyAccess {
            table, is_write, ..
        } = id;
        let state = &mut *self.state.lock();
        state.sample.add(CAPACITY, id, key, state.gap);
        state.samples += 1;
        state.gap = 1;
        match &mut state.watch {
            Some((watch, [reads, writes])) if watch.tables.contains(&table) => {
                if is_write { writes } else { reads }.add(watch.capacity, id, key, 1)
            }
            Some(_) => {}
            None => {
                state.gap += state
                    .rng
                    .index((1 + state.samples / SAMPLES_PER_STEP).min(GAP_MAX))
                    as u64
            }
        }
        self.skip.store(state.gap - 1, Ordering::Relaxed);
    }

    /// The sample since the last call.
    pub fn take(&self) -> KeySample {
        let mut state = self.state.lock();
        let keys = state
            .sample
            .keys
            .iter()
            .filter(|key| key.samples > 0)
            .cloned()
            .collect();
        // Their buffers stay, so that requests allocate nothing.
        for key in &mut state.sample.keys {
            (key.count, key.error, key.samples) = (0, 0, 0);
        }
        (state.samples, state.gap) = (0, 1);
        self.skip.store(0, Ordering::Relaxed);
        KeySample {
            keys,
            requests: std::mem::take(&mut state.sample.requests),
        }
    }

    /// Begins or ends a watch, and returns the keys of the one before.
    pub fn watch(&self, watch: Option<KeyWatch>) -> Vec<HotKey> {
        let mut state = self.state.lock();
        state.gap = 1;
        self.skip.store(0, Ordering::Relaxed);
        let before = std::mem::replace(
            &mut state.watch,
            watch.map(|watch| (watch, Default::default())),
        );
        before
            .into_iter()
            .flat_map(|(_, samples)| samples)
            .flat_map(|sample| sample.keys)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use cql_types::Uuid;
    use rstest::rstest;

    use super::*;

    const TABLE: TableId = TableId(Uuid::nil());

    /// Every fourth request reads key 0, and no other key comes twice.
    fn load(sampler: &KeySampler, requests: i64) {
        for request in 0..requests {
            let number = if request % 4 == 0 { 0 } else { request };
            let key = PartitionKey::from_components(&[&number.to_be_bytes()]).unwrap();
            sampler.observe(TABLE, &key, false, || Token(number));
        }
    }

    #[rstest]
    fn a_hot_key_is_found_at_any_rate(#[values(400, 200_000)] requests: i64) {
        let sampler = KeySampler::default();
        for _period in 0..2 {
            load(&sampler, requests);
            let sample = sampler.take();
            let repeated = Vec::from_iter(sample.keys.iter().filter(|key| key.samples > 1));
            let [hot] = repeated[..] else {
                panic!("{repeated:?}")
            };
            assert_eq!(hot.key, [0; 8]);
            assert!(
                (0.12..0.4).contains(&(hot.count as f64 / requests as f64)),
                "{hot:?}"
            );
            assert!(sample.requests.abs_diff(requests.cast_unsigned()) <= GAP_MAX as u64);
        }
        assert_eq!(sampler.take().keys, []);
    }

    #[test]
    fn a_watch_counts_every_request() {
        let sampler = KeySampler::default();
        load(&sampler, 10_000);
        sampler.watch(Some(KeyWatch {
            tables: Arc::new([TABLE].into()),
            capacity: 8,
        }));
        load(&sampler, 1_000);
        let keys = sampler.watch(None);
        assert_eq!((keys.len(), keys[0].count, keys[0].error), (8, 250, 0));
    }
}
