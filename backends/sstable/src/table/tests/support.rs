//! A file in memory that counts its reads, and rows like those of a node.

use std::any::Any;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use backend::{Error, Keyring, PrefixExtractor, RangeOptions, ReadOptions, VerifyReport};
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use crate::block::cipher::PURPOSE;
use crate::file_system::{FileSystem, ReadFile, WriteFile};
use crate::table::{Descriptor, Kind, Lookup, Purpose, Table, TableCache, TableFile, TableWriter};

pub(super) type Row = (Vec<u8>, Kind, Vec<u8>);

pub(super) const BLOCKING: ReadOptions = ReadOptions {
    nonblocking: false,
    bypass_cache: false,
};

pub(super) const PREFIX_BYTES: usize = 21;

pub(super) const EXTRACTOR: Option<PrefixExtractor> = Some(PrefixExtractor {
    id: 1,
    prefix_len: |key| (key.len() >= PREFIX_BYTES).then_some(PREFIX_BYTES),
});

#[derive(Debug, Default)]
pub(super) struct DiskState {
    pub(super) bytes: Vec<u8>,
    pub(super) reads: usize,
    pub(super) opens: usize,
    pub(super) longest_write: usize,
    /// Nothing is in the page cache.
    pub(super) is_cold: bool,
    pub(super) fails: bool,
    /// The number of coming reads that fail as those of a bad sector do.
    pub(super) bad_reads: usize,
    /// Each read of one of these bytes fails in the same way.
    pub(super) bad_sectors: std::ops::Range<usize>,
    /// The keyring of the writers and caches that are made from now on.
    pub(super) keyring: Option<Arc<Keyring>>,
}

/// One file under every name.
#[derive(Clone, Debug, Default)]
pub(super) struct Disk(pub(super) Arc<Mutex<DiskState>>);

impl Disk {
    pub(super) fn encrypted() -> Self {
        let disk = Self::default();
        disk.0.lock().keyring = Some(Arc::new(Keyring::seeded(1)));
        disk
    }

    pub(super) fn writer(
        &self,
        extractor: Option<PrefixExtractor>,
        purpose: Purpose,
    ) -> TableWriter {
        let offset = self.0.lock().bytes.len() as u64;
        let mut writer = TableWriter::new(Box::new(self.clone()), 7, offset, extractor, purpose);
        if let Some(keyring) = &self.0.lock().keyring {
            writer.encrypt_with(keyring.file_key(PURPOSE));
        }
        writer
    }

    /// Appends an SSTable.
    pub(super) fn write(
        &self,
        rows: &[Row],
        options: &RangeOptions,
        is_last_run: bool,
    ) -> Descriptor {
        let mut writer = self.writer(EXTRACTOR, Purpose::Compaction);
        writer.set_options(options);
        writer.set_last_run(is_last_run);
        finish(writer, rows)
    }

    pub(super) fn cache(&self, bytes: u64) -> Arc<TableCache> {
        let keyring = self.0.lock().keyring.clone();
        TableCache::new(Arc::new(self.clone()), bytes, EXTRACTOR, keyring)
    }

    /// Reads an SSTable with a cache of its own.
    pub(super) fn table(&self, descriptor: &Descriptor) -> Arc<Table> {
        open(&self.cache(4 << 20), descriptor)
    }

    /// The reads since the last call.
    pub(super) fn take_reads(&self) -> usize {
        std::mem::take(&mut self.0.lock().reads)
    }
}

pub(super) fn finish(mut writer: TableWriter, rows: &[Row]) -> Descriptor {
    for (key, kind, value) in rows {
        writer.add(key, *kind, value).unwrap();
    }
    let descriptor = writer.finish_table().unwrap().unwrap();
    assert_eq!(writer.file_bytes(), descriptor.offset + descriptor.length);
    writer.finish().unwrap();
    descriptor
}

pub(super) fn open(cache: &Arc<TableCache>, descriptor: &Descriptor) -> Arc<Table> {
    Table::new(TableFile::new(cache, 7, "7.sst".into()), descriptor.clone())
}

pub(super) fn get(table: &Table, key: &[u8]) -> Result<Option<(Kind, Vec<u8>)>, Error> {
    let entry = table.get(&Lookup::new(key, EXTRACTOR), BLOCKING)?;
    Ok(entry.map(|(kind, value)| (kind, value.to_vec())))
}

pub(super) fn scan(mut cursor: crate::table::Cursor) -> Result<Vec<Row>, Error> {
    let mut rows = Vec::new();
    cursor.seek(&[])?;
    while cursor.is_valid() {
        rows.push((
            cursor.key_bytes().to_vec(),
            cursor.kind(),
            cursor.value_bytes().to_vec(),
        ));
        cursor.next()?;
    }
    Ok(rows)
}

pub(super) fn verify(table: &Arc<Table>) -> VerifyReport {
    table.verify(&AtomicBool::new(false), &mut |_| {}).unwrap()
}

pub(super) fn options(change: impl FnOnce(&mut RangeOptions)) -> RangeOptions {
    let mut options = RangeOptions::default();
    change(&mut options);
    options
}

pub(super) fn index(number: u64) -> usize {
    usize::try_from(number).unwrap()
}

impl WriteFile for Disk {
    fn write_at(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let state = &mut *self.0.lock();
        assert_eq!(index(offset), state.bytes.len(), "a writer only appends");
        state.longest_write = state.longest_write.max(bytes.len());
        state.bytes.extend_from_slice(bytes);
        Ok(())
    }

    fn allocate(&mut self, _: u64) -> io::Result<()> {
        unreachable!()
    }

    fn sync(&mut self) -> io::Result<()> {
        unreachable!()
    }
}

impl ReadFile for Disk {
    fn size(&self) -> io::Result<u64> {
        unreachable!()
    }

    fn read_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        let state = &mut *self.0.lock();
        state.reads += 1;
        if state.bad_reads > 0 {
            state.bad_reads -= 1;
            return Err(rustix::io::Errno::IO.into());
        }
        if state.bad_sectors.start < index(offset) + out.len()
            && index(offset) < state.bad_sectors.end
        {
            return Err(rustix::io::Errno::IO.into());
        }
        if state.fails {
            return Err(io::Error::other("the disk fails"));
        }
        let bytes = state.bytes.get(index(offset)..index(offset) + out.len());
        out.copy_from_slice(bytes.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn read_cached_at(&self, offset: u64, out: &mut [u8]) -> io::Result<()> {
        if self.0.lock().is_cold {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        self.read_at(offset, out)
    }
}

impl FileSystem for Disk {
    fn open(&self, _: &Path) -> io::Result<Arc<dyn ReadFile>> {
        self.0.lock().opens += 1;
        Ok(Arc::new(self.clone()))
    }

    fn lock_directory(&self, _: &Path) -> Result<Box<dyn Any + Send + Sync>, Error> {
        unreachable!()
    }

    fn list(&self, _: &Path) -> io::Result<Vec<String>> {
        unreachable!()
    }

    fn create(&self, _: &Path) -> io::Result<Box<dyn WriteFile>> {
        unreachable!()
    }

    fn open_for_writing(&self, _: &Path) -> io::Result<Box<dyn WriteFile>> {
        unreachable!()
    }

    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        unreachable!()
    }

    fn remove(&self, _: &Path) -> io::Result<()> {
        unreachable!()
    }

    fn link(&self, _: &Path, _: &Path) -> io::Result<()> {
        unreachable!()
    }

    fn is_linked(&self, _: &Path) -> io::Result<bool> {
        unreachable!()
    }

    fn sync_directory(&self, _: &Path) -> io::Result<()> {
        unreachable!()
    }
}

/// Numbers that look random, and are the same in every run.
pub(super) struct Rng(pub(super) u64);

impl Rng {
    pub(super) fn below(&mut self, limit: u64) -> u64 {
        self.0 += 1;
        xxh3_64(&self.0.to_le_bytes()) % limit
    }

    pub(super) fn bytes(&mut self, length: usize) -> Vec<u8> {
        let words = std::iter::repeat_with(|| self.below(u64::MAX).to_le_bytes());
        words.flatten().take(length).collect()
    }

    fn word(&mut self, words: &'static str) -> &'static str {
        let words = Vec::from_iter(words.split(','));
        words[index(self.below(words.len() as u64))]
    }
}

/// The key of a row: space, token, partition key, kind, clustering key and a last byte.
pub(super) fn key(partition: u64, clustering: &[u8]) -> Vec<u8> {
    let id = partition.to_be_bytes();
    [
        &[0, 0, 4, 0][..],
        &xxh3_64(&id).to_be_bytes(),
        &[1],
        &id,
        &[2],
        clustering,
        &[0],
    ]
    .concat()
}

/// A row that was inserted at `micros` after some moment.
fn row(key: Vec<u8>, micros: u64, cells: &[&[u8]]) -> Row {
    let mut value = vec![1, 1];
    value.extend_from_slice(&(1_700_000_000_000_000 + micros).to_le_bytes()[..7]);
    for cell in cells {
        value.push(0);
        crate::block::input::put_length(&mut value, cell.len());
        value.extend_from_slice(cell);
    }
    (key, Kind::OPERAND, value)
}

fn sorted(rows: impl Iterator<Item = Row>) -> Vec<Row> {
    let mut rows = Vec::from_iter(rows);
    rows.sort_by(|a, b| a.0.cmp(&b.0));
    rows
}

/// The rows of `cassandra-stress`: five columns of random bytes.
pub(super) fn random_rows(count: u64) -> Vec<Row> {
    let mut rng = Rng(0);
    sorted((0..count).map(|number| {
        let cells = rng.bytes(5 * 34);
        row(
            key(number, &[]),
            20 * number,
            &Vec::from_iter(cells.chunks(34)),
        )
    }))
}

/// The time series of the benchmarks: each of a thousand in turn gets a newer point, at irregular times.
pub(super) fn series(series: u64, points: u64) -> Vec<Row> {
    let mut rng = Rng(0);
    sorted((0..series * points).map(|number| {
        let (id, moment) = (number % series, number / series);
        let clustering = [&[1][..], &(!moment).to_be_bytes()].concat();
        let value = (1000 * moment + id).to_be_bytes();
        row(
            key(id, &clustering),
            50_000 * moment + rng.below(40_000),
            &[b"measured", &value],
        )
    }))
}

/// The JSON orders of the benchmarks.
pub(super) fn documents(count: u64) -> Vec<Row> {
    let rng = &mut Rng(0);
    let item = |rng: &mut Rng| {
        let color = rng.word("black,white,crimson,olive,navy,amber,slate grey");
        let product = rng.word("kettle,desk lamp,backpack,rain jacket,notebook,water bottle,headphones,armchair,doormat");
        let (sku, quantity, price) = (rng.below(5_000), rng.below(4) + 1, rng.below(20_000));
        format!(
            r#"{{"sku": "SKU-{sku}", "title": "{color} {product}", "quantity": {quantity}, "price_cents": {price}}}"#
        )
    };
    sorted((0..count).map(|sample| {
        // The benchmark has 300,000, so a sample is spread over as many numbers.
        let number = sample * 300_000 / count;
        let status = rng.word("placed,paid,shipped,delivered,returned");
        let city = rng.word("Lisbon,Rotterdam,Palermo,Gdansk,Bergen,Valencia,Marseille,Hamburg");
        let (customer, postcode) = (rng.below(1_000_000), rng.below(90_000) + 10_000);
        let created_at = 1_700_000_000 + 7 * number;
        let items = [item(rng), item(rng), item(rng)].join(", ");
        let body = format!(
            r#"{{"order": {number}, "customer": {customer}, "status": "{status}", "created_at": {created_at}, "shipping": {{"city": "{city}", "postcode": "{postcode}", "method": "standard"}}, "currency": "EUR", "items": [{items}]}}"#
        );
        row(key(number, &[]), 37 * number, &[body.as_bytes()])
    }))
}

/// Each block of an SSTable but the footer: its offset, its length, and the bytes of its header from the part on.
pub(super) fn frames(disk: &Disk, table: &Descriptor) -> Vec<(usize, usize, [u8; 4])> {
    let (bytes, mut offset, mut frames) = (&disk.0.lock().bytes, index(table.offset), Vec::new());
    while offset < index(table.offset + table.top_index.end()) {
        let field = |at: usize| *bytes[offset + at..].first_chunk::<4>().unwrap();
        let length = 22 + u32::from_le_bytes(field(10)) as usize;
        frames.push((offset, length, field(18)));
        offset += length;
    }
    frames
}
