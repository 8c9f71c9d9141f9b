//! The encoding of edits, of which the records of a manifest consist.

use std::collections::BTreeMap;
use std::sync::Arc;

use backend::MAX_PROPERTIES_BYTES;
use bytes::Bytes;
use smallvec::SmallVec;

use crate::data_files::DataFiles;
use crate::table::{Descriptor, Table};
use crate::version::{DataFile, Edit, Loss, Misfit, PhysicalSstable, Version, VirtualSstable};

const ADD_WHOLE: u8 = 1;
const ADD_PART: u8 = 2;
const REMOVE: u8 = 3;
const SPLIT: u8 = 4;
const JOIN: u8 = 5;
const LOSSES: u8 = 6;
/// Precedes an added SSTable, which otherwise has the sequence number 0.
const SEQUENCE: u8 = 7;

/// A longer list of losses is not repeated in each record, since that would use up the room of the log.
const REPEATED_LOSSES_BYTES_MAX: usize = 4 << 10;

/// Appends an edit to a record.
pub(crate) fn encode_edit(edit: &Edit, out: &mut Vec<u8>) {
    match edit {
        Edit::Add { run, sstable } => {
            let physical = &sstable.physical;
            let descriptor = physical.table.descriptor();
            let is_whole = sstable.start == descriptor.first_key
                && sstable.end.strip_suffix(&[0]) == Some(&descriptor.last_key)
                && sstable.bytes == descriptor.length;
            if sstable.sequence > 0 {
                out.push(SEQUENCE);
                put_number(out, sstable.sequence);
            }
            out.push(if is_whole { ADD_WHOLE } else { ADD_PART });
            for number in [*run, physical.file.number, physical.file.bytes] {
                put_number(out, number);
            }
            descriptor.encode(out);
            put_bytes(out, &physical.properties);
            if !is_whole {
                put_bytes(out, &sstable.start);
                put_bytes(out, &sstable.end);
                put_number(out, sstable.bytes);
            }
        }
        Edit::Remove { run, start } => {
            out.push(REMOVE);
            put_number(out, *run);
            put_bytes(out, start);
        }
        Edit::Split { key } => {
            out.push(SPLIT);
            put_bytes(out, key);
        }
        Edit::Join { key } => {
            out.push(JOIN);
            put_bytes(out, key);
        }
        Edit::Losses(losses) => {
            out.push(LOSSES);
            put_number(out, losses.len() as u64);
            for loss in &**losses {
                put_bytes(out, &loss.start);
                put_bytes(out, &loss.end);
                put_number(out, loss.run);
                put_flagged_number(out, loss.file, !loss.has_lacked_filter);
            }
        }
    }
}

/// Ends a record with the losses if one of them has its filter, or else the next start would do without that.
pub(crate) fn repeat_losses(losses: &[Loss], record: &mut Vec<u8>) {
    if losses.iter().any(|loss| !loss.has_lacked_filter) {
        let before = record.len();
        encode_edit(&Edit::Losses(losses.into()), record);
        if record.len() - before > REPEATED_LOSSES_BYTES_MAX {
            record.truncate(before);
        }
    }
}

/// The record that makes `version` out of an empty one. It is never empty.
pub(super) fn encode_snapshot(version: &Version) -> Vec<u8> {
    let mut out = Vec::new();
    version
        .edits()
        .for_each(|edit| encode_edit(&edit, &mut out));
    out
}

/// A file, and its SSTables by ascending offsets.
type KnownFile = (Arc<DataFile>, SmallVec<Arc<PhysicalSstable>, 1>);

/// Builds a version from records, without touching the disk.
pub(super) struct Replay<'a> {
    data_files: &'a DataFiles,
    /// Each edit describes its file and SSTable in full; this makes the edits share them.
    files: BTreeMap<u64, KnownFile>,
    pub(super) version: Version,
}

impl<'a> Replay<'a> {
    pub(super) fn new(data_files: &'a DataFiles) -> Self {
        Self {
            data_files,
            files: BTreeMap::new(),
            version: Version::default(),
        }
    }

    pub(super) fn apply(&mut self, mut record: &[u8]) -> Result<(), Misfit> {
        let mut lists_losses = false;
        while let Some(&tag) = record.split_off_first() {
            lists_losses |= tag == LOSSES;
            let edit = self.decode(tag, &mut record);
            self.version.apply(edit.ok_or("an edit is malformed")?)?;
        }
        // Release 0.5 may have written this record, and it erases keys in the whole range of a loss.
        if !lists_losses && self.version.losses().iter().any(|it| !it.has_lacked_filter) {
            let mut losses = self.version.losses().to_vec();
            for loss in &mut losses {
                loss.has_lacked_filter = true;
            }
            self.version.apply(Edit::Losses(losses.into()))?;
        }
        Ok(())
    }

    fn decode(&mut self, tag: u8, input: &mut &[u8]) -> Option<Edit> {
        let (sequence, tag) = if tag == SEQUENCE {
            let (sequence, tag) = (take_number(input)?, *input.split_off_first()?);
            matches!(tag, ADD_WHOLE | ADD_PART).then_some((sequence, tag))?
        } else {
            (0, tag)
        };
        Some(match tag {
            ADD_WHOLE => Edit::Add {
                run: take_number(input)?,
                sstable: VirtualSstable::whole(self.decode_physical(input)?)
                    .with_sequence(sequence),
            },
            ADD_PART => Edit::Add {
                run: take_number(input)?,
                sstable: VirtualSstable {
                    physical: self.decode_physical(input)?,
                    start: take_key(input)?,
                    end: take_key(input)?,
                    bytes: take_number(input)?,
                    sequence,
                },
            },
            REMOVE => Edit::Remove {
                run: take_number(input)?,
                start: take_key(input)?,
            },
            SPLIT => Edit::Split {
                key: take_key(input)?,
            },
            JOIN => Edit::Join {
                key: take_key(input)?,
            },
            LOSSES => {
                let mut losses = Vec::new();
                for _ in 0..take_number(input)? {
                    let (start, end) = (take_key(input)?, take_key(input)?);
                    let run = take_number(input)?;
                    let (file, has_filter) = take_flagged_number(input)?;
                    losses.push(Loss {
                        start,
                        end,
                        run,
                        file,
                        filter: None,
                        has_lacked_filter: !has_filter,
                    });
                }
                Edit::Losses(losses.into())
            }
            _ => return None,
        })
    }

    fn decode_physical(&mut self, input: &mut &[u8]) -> Option<Arc<PhysicalSstable>> {
        let (number, bytes) = (take_number(input)?, take_number(input)?);
        let descriptor = Descriptor::decode(input)?;
        let properties = take_bytes(input).filter(|it| it.len() <= MAX_PROPERTIES_BYTES)?;
        let (file, sstables) = self.files.entry(number).or_insert_with(|| {
            let handle = self.data_files.handle(number);
            (
                Arc::new(DataFile {
                    number,
                    bytes,
                    handle,
                }),
                SmallVec::new(),
            )
        });
        let known =
            sstables.binary_search_by_key(&descriptor.offset, |it| it.table.descriptor().offset);
        let position = known.unwrap_or_else(|position| {
            let physical = PhysicalSstable {
                file: Arc::clone(file),
                table: Table::new(Arc::clone(&file.handle), descriptor),
                properties: Bytes::copy_from_slice(properties),
            };
            sstables.insert(position, Arc::new(physical));
            position
        });
        sstables.get(position).cloned()
    }
}

fn put_number(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    out.push(number.to_le_bytes()[0]);
}

/// The flag is a needless last byte of zero. Release 0.5 reads the same number, and writes it back without the flag.
fn put_flagged_number(out: &mut Vec<u8>, number: u64, flag: bool) {
    put_number(out, number);
    if flag && let Some(last) = out.last_mut() {
        *last |= 0x80;
        out.push(0);
    }
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_number(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

fn take_number(input: &mut &[u8]) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = *input.split_off_first()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

fn take_flagged_number(input: &mut &[u8]) -> Option<(u64, bool)> {
    let all = *input;
    let number = take_number(input)?;
    let taken = all.get(..all.len() - input.len())?;
    Some((number, matches!(taken, [_, .., 0])))
}

fn take_bytes<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let length = usize::try_from(take_number(input)?).ok()?;
    input.split_off(..length)
}

fn take_key(input: &mut &[u8]) -> Option<Bytes> {
    take_bytes(input).map(Bytes::copy_from_slice)
}
