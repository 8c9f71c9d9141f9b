//! The sender's side: the SSTables of a range, read chunk by chunk.
//!
//! A cursor is the position of an SSTable as a varint, and then the key at which its blocks go on.

use backend::{Error, Export, FileRange, PieceChunk};
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use super::chunk::{Footer, Section, halves, label, put_bytes};
use crate::block::input::{put_length, put_varint, take_length};
use crate::key_range::KeyRange;
use crate::table::BlockReader;
use crate::version::{Version, VirtualSstable};

/// Room for the block that fills a chunk, and for the footer.
const EXCESS_BYTES: usize = 64 << 10;

/// It holds its own SSTables and not a version, so other files are still removed.
pub(crate) struct SstableExport {
    label: u64,
    hash: u64,
    /// The oldest run comes first.
    slices: Vec<Slice>,
    /// No import checks the chunks of a piece before they are needed.
    verifies: bool,
}

/// The keys `start..end` of an SSTable.
#[derive(Clone)]
pub(super) struct Slice {
    pub(super) run: usize,
    pub(super) sstable: VirtualSstable,
    pub(super) start: Bytes,
    pub(super) end: Bytes,
}

/// What the SSTables have of a range, from the oldest run on.
pub(super) fn slices(version: &Version, range: &FileRange) -> Result<Vec<Slice>, Error> {
    let (start, end) = range.bounds();
    let keys = KeyRange::new(&start, end.as_deref());
    let mut losses = version.losses().iter();
    if let Some(loss) = losses.find(|it| keys.overlaps(&it.start, Some(&it.end))) {
        return Err(loss.error());
    }
    let mut slices = Vec::new();
    for group in version.groups_in(&start, end.as_deref()) {
        for (position, run) in group.runs.iter().rev().enumerate() {
            slices.extend(run.within(&keys).iter().map(|sstable| {
                let KeyRange { start, end } = keys.intersection(&sstable.range());
                Slice {
                    run: position,
                    sstable: sstable.clone(),
                    start,
                    end: end.unwrap_or_default(),
                }
            }));
        }
    }
    slices.sort_by_key(|slice| slice.run);
    Ok(slices)
}

impl SstableExport {
    pub(crate) fn begin(version: &Version, range: &FileRange) -> Result<Self, Error> {
        let slices = slices(version, range)?;
        let mut described = Vec::new();
        for slice in &slices {
            put_varint(
                &mut described,
                slice.sstable.physical.table.descriptor().salt,
            );
            put_length(&mut described, slice.run);
            put_bytes(&mut described, &slice.start);
            put_bytes(&mut described, &slice.end);
        }
        Ok(Self {
            label: label(range),
            hash: xxh3_64(&described),
            slices,
            verifies: false,
        })
    }

    /// The export of one piece. Its chunks do not depend on the run, which other SSTables decide.
    pub(super) fn of_piece(id: u128, slice: Slice) -> Self {
        let (label, hash) = halves(id);
        Self {
            label,
            hash,
            slices: vec![Slice { run: 0, ..slice }],
            verifies: true,
        }
    }

    /// The position of an SSTable and a key in it, which is empty at its start.
    fn parse(&self, mut cursor: &[u8]) -> Result<(usize, Vec<u8>), Error> {
        if cursor.is_empty() {
            return Ok((0, Vec::new()));
        }
        match take_length(&mut cursor) {
            Ok(position) if position < self.slices.len() => Ok((position, cursor.to_vec())),
            Ok(_) | Err(_) => Err(Error::Format {
                what: "a cursor is not one of this export".to_owned(),
            }),
        }
    }

    /// The chunk at a cursor, and the cursor of the next.
    pub(super) fn chunk(&self, cursor: &[u8], bytes: usize) -> Result<PieceChunk, Error> {
        let (mut position, mut key) = self.parse(cursor)?;
        let mut chunk = Vec::with_capacity(bytes.min(16 << 20) + EXCESS_BYTES);
        let mut sections = Vec::new();
        while let Some(slice) = self.slices.get(position) {
            let reader = BlockReader {
                table: &slice.sstable.physical.table,
                start: key.as_slice().max(&slice.start),
                end: &slice.end,
            };
            let dictionary = if key.is_empty() {
                reader.dictionary()?
            } else {
                None
            };
            let start = chunk.len();
            let blocks = reader.read(bytes.saturating_sub(start), &mut chunk)?;
            if self.verifies {
                reader.verify(chunk.split_at(start).1, &blocks.stored)?;
            }
            sections.push(Section {
                sstable: position,
                run: slice.run,
                is_last_run: reader.table.descriptor().is_last_run,
                dictionary: dictionary.map(|it| it.bytes.clone()).unwrap_or_default(),
                blocks: blocks.stored,
            });
            key = blocks.rest.unwrap_or_default();
            position += usize::from(key.is_empty());
            let dictionaries = sections.iter().map(|section| section.dictionary.len());
            if !key.is_empty() || chunk.len() + dictionaries.sum::<usize>() >= bytes {
                break;
            }
        }
        let next = (position < self.slices.len()).then(|| {
            let mut next = Vec::new();
            put_length(&mut next, position);
            next.extend_from_slice(&key);
            next
        });
        let footer = Footer {
            label: self.label,
            export: self.hash,
            cursor: cursor.to_vec(),
            next,
            sections,
        };
        footer.put(&mut chunk);
        Ok(PieceChunk {
            bytes: chunk,
            next: footer.next,
        })
    }
}

impl Export for SstableExport {
    fn read(&self, cursor: &[u8], bytes: usize) -> Result<Vec<u8>, Error> {
        self.chunk(cursor, bytes).map(|chunk| chunk.bytes)
    }
}
