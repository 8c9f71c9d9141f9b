//! Dictionaries in the engine. Each is stored twice, since all rows of its space would be lost with it.

use std::collections::BTreeMap;
use std::sync::Arc;

use backend::{Bytes, Direction, Engine};
use cql_types::Space;

use super::catalog::CompressionCatalog;
use super::codec::Dictionary;
use crate::error::StorageError;
use crate::layout::long_keys::Reader;
use crate::layout::metadata_keys::{DictionaryKey, dictionary_prefixes};

/// Operators know these lines by this name.
const LOGGER: &str = "node_storage::compression::stored";

const FORMAT: u8 = 73;

/// The most that a space gets.
pub(crate) const SPACE_DICTIONARIES_MAX: u8 = 8;

/// Longer than a block of the engines.
const MARKER_BYTES: usize = 8 << 10;

/// The entry that says that rows may be compressed, even if no dictionary is left. Its length ends the block of the other
/// metadata, which a node cannot start without, before the first dictionary.
pub(crate) fn marker() -> (Vec<u8>, Vec<u8>) {
    let [key, _] = dictionary_prefixes();
    (key, vec![FORMAT; MARKER_BYTES])
}

/// The keys that dictionaries of a space can have in one copy, ascending.
pub(crate) fn keys(space: Space, prefix: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    (0..SPACE_DICTIONARIES_MAX).map(move |number| DictionaryKey { space, number }.encode(prefix))
}

pub(crate) fn encode(dictionary: &Dictionary) -> Vec<u8> {
    [&[FORMAT][..], &dictionary.bytes].concat()
}

/// Reads the dictionaries of one space, each from a copy that is intact.
pub(crate) fn of_space(engine: &dyn Engine, space: Space) -> Result<Vec<Bytes>, StorageError> {
    let (reader, mut found) = (Reader::new(engine), Vec::new());
    let [first, second] = dictionary_prefixes();
    // The key of the marker is the first prefix.
    if matches!(reader.get(&first), Ok(None)) {
        return Ok(found);
    }
    for (key, other) in keys(space, &first).zip(keys(space, &second)) {
        let value = match reader.get(&key) {
            Ok(Some(value)) => Some(value),
            Ok(None) => match reader.get(&other) {
                Err(error) if error.is_damage_or_loss() => None,
                read => read?,
            },
            Err(error) if error.is_damage_or_loss() => reader.get(&other)?,
            Err(error) => return Err(error),
        };
        if let Some(value) = value {
            let bytes = value.strip_prefix(&[FORMAT]);
            let bytes = bytes.ok_or(StorageError::corrupt("a compression dictionary"))?;
            found.push(value.slice_ref(bytes));
        }
    }
    Ok(found)
}

/// The dictionaries of a space, each with the copies that have it.
type Numbered = BTreeMap<u8, (Arc<Dictionary>, [bool; 2])>;

#[derive(Default)]
struct Found {
    spaces: BTreeMap<Space, Numbered>,
    /// The spaces of a table mostly have the same.
    distinct: BTreeMap<u32, Arc<Dictionary>>,
}

/// Reads the dictionaries of all spaces into the catalog.
pub(crate) fn load(engine: &dyn Engine, catalog: &CompressionCatalog) -> Result<(), StorageError> {
    match Reader::new(engine).get(&marker().0) {
        Ok(None) => return Ok(()),
        Err(error) if !error.is_damage_or_loss() => return Err(error),
        Ok(Some(_)) | Err(_) => catalog.expect_compressed_rows(),
    }
    let (reader, mut found) = (Reader::for_flush(engine), Found::default());
    for (copy, prefix) in dictionary_prefixes().iter().enumerate() {
        // From the other end too, for those behind a damaged block.
        for direction in [Direction::Forward, Direction::Reverse] {
            match found.read(&reader, (copy, prefix), direction) {
                Ok(()) => break,
                Err(error) if error.is_damage_or_loss() => {
                    tracing::error!(target: LOGGER, %error, copy, "one of the two copies of a compression dictionary is damaged");
                }
                Err(error) => return Err(error),
            }
        }
    }
    for (space, numbered) in found.spaces {
        let (dictionaries, copies): (Vec<_>, Vec<_>) = numbered.into_values().unzip();
        catalog.set_dictionaries(space, dictionaries);
        if copies.as_flattened().contains(&false) {
            catalog.note_missing_copy(space);
        }
    }
    Ok(())
}

impl Found {
    fn read(
        &mut self,
        reader: &Reader,
        (copy, prefix): (usize, &[u8]),
        direction: Direction,
    ) -> Result<(), StorageError> {
        let [start, end] = [0, u8::MAX].map(|byte| [prefix, &[byte]].concat());
        let mut scan = reader.scan(start, end, direction)?;
        while let Some((key, value)) = scan.next()? {
            let dictionary = value.strip_prefix(&[FORMAT]).and_then(Dictionary::new);
            let (key, dictionary) = DictionaryKey::decode(&key, prefix)
                .zip(dictionary.map(Arc::new))
                .ok_or(StorageError::corrupt("a compression dictionary"))?;
            let known = self
                .distinct
                .entry(dictionary.id.get())
                .or_insert_with(|| Arc::clone(&dictionary));
            let shared = if known.bytes == dictionary.bytes {
                Arc::clone(known)
            } else {
                dictionary
            };
            let (_, copies) = self
                .spaces
                .entry(key.space)
                .or_default()
                .entry(key.number)
                .or_insert((shared, [false; 2]));
            if let Some(has_copy) = copies.get_mut(copy) {
                *has_copy = true;
            }
        }
        Ok(())
    }
}
