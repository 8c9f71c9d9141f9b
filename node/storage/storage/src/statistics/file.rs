//! The file that keeps statistics over a restart. No data depends on it, so a node starts without it if it is damaged.

use std::path::Path;

use cql_types::{Seconds, Space, Token, WriteTime};
use node_env::files::{SyncPoint, read_optional, replace_file};
use node_env::{Env, FileError};

use super::erasure::Erasure;
use super::histogram::{Bucket, ExpiryHistogram};
use super::large_data::record::{LargeKind, LargeRecord};
use crate::commitlog::frame::u64_at;
use crate::layout::key::SpaceToken;
use crate::layout::value::{put_bytes, take_bytes};

const FILE: &str = "STATISTICS";
const NEW_FILE: &str = "STATISTICS.new";
const MAGIC: &[u8] = b"MSNASTA1";
const PURPOSE: &str = "statistics";
const SYNC: SyncPoint = SyncPoint("storage.statistics");
const FILE_BYTES_MAX: u64 = 32 << 20;

/// In the order of their numbers in the file.
const KINDS: [LargeKind; 4] = [
    LargeKind::Partition,
    LargeKind::Row,
    LargeKind::Cell,
    LargeKind::Collection,
];

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Saved {
    pub(crate) expiry: ExpiryHistogram,
    pub(crate) erasure: Erasure,
    pub(crate) records: Vec<(SpaceToken, LargeRecord)>,
}

impl Saved {
    /// A node with a keyring also replaces a plain file, which has the keys of large partitions and may never change again.
    pub(super) fn load(env: &Env, directory: &Path) -> Self {
        let (path, mut is_plain) = (directory.join(FILE), false);
        let read = read_optional(&*env.files, &path, FILE_BYTES_MAX).and_then(|stored| {
            let Some(bytes) = stored else {
                return Ok(Some(Self::default()));
            };
            is_plain = !encryption::is_encrypted(&bytes);
            Ok(Self::from_file_bytes(&env.decrypt(PURPOSE, &path, bytes)?))
        });
        let saved = match read {
            Ok(Some(saved)) => Ok(saved),
            Ok(None) => Err(format!("{} is corrupt", path.display())),
            Err(error) => Err(error.to_string()),
        };
        let saved = saved.unwrap_or_else(|error| {
            tracing::warn!(
                error,
                "starting without statistics; only compactions will find existing large and expired data"
            );
            Self::default()
        });
        if env.keyring.is_some() {
            // A crash may have left a plain one.
            drop(env.files.remove(&directory.join(NEW_FILE)));
            if is_plain && let Err(error) = saved.save(env, directory) {
                tracing::warn!(%error, "failed to encrypt the statistics; the next start retries");
            }
        }
        saved
    }

    pub(crate) fn save(&self, env: &Env, directory: &Path) -> Result<(), FileError> {
        let (new, path) = (directory.join(NEW_FILE), directory.join(FILE));
        let bytes = self.to_file_bytes();
        let bytes = env.encrypt(PURPOSE, &bytes);
        replace_file(&*env.files, &new, &path, &bytes, SYNC, SYNC)
    }

    fn to_file_bytes(&self) -> Vec<u8> {
        let put = |numbers: &[u64], out: &mut Vec<u8>| {
            out.extend(numbers.iter().flat_map(|number| number.to_le_bytes()))
        };
        let mut out = MAGIC.to_vec();
        let buckets = Vec::from_iter(self.expiry.buckets().chain(self.erasure.to_buckets()));
        put(&[buckets.len() as u64], &mut out);
        for (space, bucket) in buckets {
            put(
                &[space.0.into(), bucket.value_bytes, bucket.tombstone_bytes],
                &mut out,
            );
            put(
                &[bucket.expires_at.0, bucket.written_at.0, bucket.timestamp.0]
                    .map(i64::cast_unsigned),
                &mut out,
            );
        }
        for (partition, record) in &self.records {
            let kind = KINDS
                .iter()
                .take_while(|kind| **kind != record.kind)
                .count();
            put(
                &[
                    partition.space().0.into(),
                    partition.token().unsigned(),
                    kind as u64,
                ],
                &mut out,
            );
            put(&record.exceeds.map(u64::from), &mut out);
            put(
                &[
                    record.bytes,
                    record.rows,
                    record.dead_rows,
                    record.range_tombstones,
                    record.elements,
                    record.measured_at.0.cast_unsigned(),
                ],
                &mut out,
            );
            for text in [
                &record.keyspace,
                &record.table,
                &record.location,
                &record.partition_key,
                &record.clustering_key,
                &record.column,
            ] {
                put_bytes(text.as_bytes(), &mut out);
            }
        }
        out.extend(crc32fast::hash(&out).to_le_bytes());
        out
    }

    fn from_file_bytes(bytes: &[u8]) -> Option<Self> {
        let (checked, checksum) = bytes.split_last_chunk()?;
        let body = checked.strip_prefix(MAGIC);
        Self::from_body(body.filter(|_| crc32fast::hash(checked) == u32::from_le_bytes(*checksum))?)
    }

    fn from_body(bytes: &[u8]) -> Option<Self> {
        let (mut input, mut saved) = (Input { bytes, at: 0 }, Self::default());
        for _ in 0..input.number()? {
            let space = Space(input.number()?.try_into().ok()?);
            let bucket = Bucket {
                value_bytes: input.number()?,
                tombstone_bytes: input.number()?,
                expires_at: Seconds(input.number()?.cast_signed()),
                written_at: Seconds(input.number()?.cast_signed()),
                timestamp: WriteTime(input.number()?.cast_signed()),
            };
            saved.erasure.add_stored(space, &bucket);
            saved.expiry.add_bucket(space, bucket);
        }
        while input.at < bytes.len() {
            let space = Space(input.number()?.try_into().ok()?);
            let partition = SpaceToken::new(space, Token::from_unsigned(input.number()?));
            let record = LargeRecord {
                kind: *KINDS.get(usize::try_from(input.number()?).ok()?)?,
                exceeds: [input.number()? != 0, input.number()? != 0],
                bytes: input.number()?,
                rows: input.number()?,
                dead_rows: input.number()?,
                range_tombstones: input.number()?,
                elements: input.number()?,
                measured_at: Seconds(input.number()?.cast_signed()),
                keyspace: input.text()?,
                table: input.text()?,
                location: input.text()?,
                partition_key: input.text()?,
                clustering_key: input.text()?,
                column: input.text()?,
            };
            saved.records.push((partition, record));
        }
        Some(saved)
    }
}

struct Input<'a> {
    bytes: &'a [u8],
    at: usize,
}

impl Input<'_> {
    fn number(&mut self) -> Option<u64> {
        u64_at(self.bytes, self.at).inspect(|_| self.at += 8)
    }

    fn text(&mut self) -> Option<String> {
        String::from_utf8(take_bytes(self.bytes, &mut self.at)?.to_vec()).ok()
    }
}

/// Parses any bytes as a statistics file whose checksum is right.
///
/// # Panics
/// The parser has a bug.
#[doc(hidden)]
pub fn fuzz_statistics(bytes: &[u8]) {
    if let Some(saved) = Saved::from_body(bytes) {
        assert_eq!(Saved::from_file_bytes(&saved.to_file_bytes()), Some(saved));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use node_env::files::{Access, read_all};
    use node_env::simulation::run;
    use node_env::spawn::SimSpawnOptions;
    use node_env::{Keyring, SimMachine};
    use proptest::prelude::*;
    use proptest::sample::{Index, select};
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn a_start_with_a_keyring_replaces_plain_files() {
        run(async {
            let mut machine = SimMachine::new(1, SimSpawnOptions::default());
            let (mut env, directory) = (machine.boot(), Path::new("/node"));
            env.files.create_dir_all(directory, SYNC).unwrap();
            let bucket = Bucket {
                expires_at: Seconds(3),
                written_at: Seconds(2),
                timestamp: WriteTime(1),
                value_bytes: 4,
                tombstone_bytes: 5,
            };
            let mut saved = Saved::default();
            saved.expiry.add_bucket(Space(7), bucket);
            saved.save(&env, directory).unwrap();
            env.files
                .create(&directory.join(NEW_FILE), 1, SYNC)
                .unwrap();

            env.keyring = Some(Arc::new(Keyring::seeded(1)));
            for _ in 0..2 {
                assert_eq!(Saved::load(&env, directory), saved);
                let file = env.files.open(&directory.join(FILE), Access::Read).unwrap();
                let stored = read_all(&*file, FILE_BYTES_MAX).unwrap();
                assert!(encryption::is_encrypted(&stored));
                assert_eq!(env.files.list(directory).unwrap().len(), 1);
            }
        });
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn it_comes_back_and_damage_is_seen(
            kind in select(&KINDS[..]),
            counts in any::<[u64; 5]>(),
            times in any::<[i64; 3]>(),
            texts in any::<[String; 6]>(),
            exceeds in any::<[bool; 2]>(),
            at in any::<Index>(),
            flip in 1..=u8::MAX,
        ) {
            let [bytes, rows, dead_rows, range_tombstones, elements] = counts;
            let [keyspace, table, location, partition_key, clustering_key, column] = texts;
            let [measured_at, expires_at, written_at] = times.map(Seconds);
            let record = LargeRecord {
                kind, keyspace, table, location, partition_key, clustering_key, column,
                bytes, rows, dead_rows, range_tombstones, elements, measured_at, exceeds,
            };
            let mut saved = Saved::default();
            saved.records.push((SpaceToken::new(Space(9), Token(measured_at.0)), record));
            let timestamp = WriteTime(measured_at.0);
            saved.expiry.add_bucket(Space(7), Bucket { expires_at, written_at, timestamp, value_bytes: bytes, tombstone_bytes: rows });
            let mut file = saved.to_file_bytes();
            prop_assert_eq!(Saved::from_file_bytes(&file), Some(saved));
            *at.get_mut(&mut file) ^= flip;
            prop_assert_eq!(Saved::from_file_bytes(&file), None);
            fuzz_statistics(&file[MAGIC.len()..file.len() - 4]);
        }
    }
}
