//! The fuzz target of the decoders of blocks. It reaches each behind its checksum.

use std::borrow::Cow;
use std::ops::ControlFlow;

use backend::Bytes;

use crate::block::data::{DataBlock, DataCursor, replace_space};
use crate::block::dictionary::LoadedDictionary;
use crate::block::filter::{Filter, hash_key};
use crate::block::frame::{self, HEADER_BYTES, Part, Seed};
use crate::block::index::{Index, ShortIndex, TopIndex};
use crate::block::input::Malformed;
use crate::block::split::{self, Splitter};

/// Decodes any bytes as each kind of block, and as a frame whose checksums are right.
pub(crate) fn blocks(bytes: &[u8]) {
    let key = bytes.get(bytes.len() / 2..).unwrap_or_default();
    let key = key.get(..4).unwrap_or(key);
    let _ = data(bytes, key);
    if let Ok(block) = replace_space(Bytes::copy_from_slice(bytes), [1, 2, 3, 4]) {
        let _ = data(&block, key);
    }
    if let Ok(block) = split::decode(bytes) {
        let _ = data(&block, key);
    }
    let top = TopIndex::parse(bytes).map(|top| [top.partitions, top.filters]);
    for index in top.into_iter().flatten().chain(Index::parse(bytes)) {
        for block in [
            0,
            index.find(key),
            index.find_last(key, false),
            index.find_near(key, index.estimate(key, index.find(key), [&[], bytes])),
            ShortIndex::of(&index).find(key).unwrap_or(0),
            index.blocks() - 1,
        ] {
            assert!(block < index.blocks(), "a search left the index");
            let _ = (index.handle(block).end(), index.separator(block));
        }
    }
    let _ = Filter::parse(bytes).map(|filter| filter.may_contain(hash_key(key)));
    // A block of 4 MiB or more may be valid, but the fuzzer takes its memory for a fault.
    if let Some(header @ [.., ..0x40, 0, _, _, _, _]) = bytes.first_chunk::<HEADER_BYTES>() {
        let (mut sealed, seed) = (bytes.to_vec(), Seed::new(0, 0));
        frame::seal(&mut sealed, seed);
        let _ = frame::peek(header, seed);
        // A frame begins with its checksums, which sealing replaces, so they may spell a trained dictionary.
        let dictionary = LoadedDictionary::new(bytes.to_vec().into());
        let decoded = frame::decode(
            Cow::Owned(sealed),
            Part::Data,
            Some(seed),
            Some(&dictionary),
        );
        if let Ok(block) = decoded {
            let _ = data(&block, key);
        }
    }
}

fn data(bytes: &[u8], key: &[u8]) -> Result<(), Malformed> {
    let block = DataBlock::parse(bytes)?;
    let _ = block.get(key);
    let mut cursor = DataCursor::default();
    cursor.load(Bytes::copy_from_slice(bytes))?;
    if block.check().is_ok() {
        let found = block.for_each(&mut Vec::new(), |key, kind, value| {
            let entry = block.get(key).ok().flatten();
            let entry = entry.map(|entry| (entry.kind, bytes.get(entry.value)));
            assert_eq!(
                entry,
                Some((kind, Some(value))),
                "a lookup missed a checked entry"
            );
        });
        assert_eq!(found, Ok(()));
        let mut encoded = Vec::new();
        if Splitter::default().encode(bytes, &mut encoded) {
            let _ = split::decode(&encoded);
        }
    }
    cursor.seek(key)?;
    let mut visitor = |_: &[u8], _: &[u8]| ControlFlow::Continue(());
    while cursor.next()? {
        let limit = [cursor.key(), key].concat();
        let _ = cursor.visit_below(Some(limit.as_slice()), &mut visitor)?;
    }
    cursor.seek_to_last()?;
    while cursor.prev()? {
        cursor.value_bytes();
    }
    Ok(())
}
