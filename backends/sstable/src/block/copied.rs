//! A data block that goes from one SSTable into another as it is stored.

use std::borrow::Cow;

use backend::Bytes;

use crate::block::data::{DataBlock, replace_space_in_place};
use crate::block::dictionary::LoadedDictionary;
use crate::block::frame::{self, Fault, Part, Seed};

/// What it takes to find a block among others, and to check it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoredBlock {
    /// The salt of its SSTable plus its offset there.
    pub(crate) seed: u64,
    /// Its length with the header.
    pub(crate) length: usize,
}

/// A block whose checksum and entries have been checked.
pub(crate) struct CopiedBlock<'a> {
    pub(crate) frame: &'a [u8],
    /// The block in the plain encoding, with the keys that its readers will see.
    pub(crate) plain: Cow<'a, [u8]>,
    pub(crate) first_key: Vec<u8>,
    pub(crate) last_key: Vec<u8>,
    /// The dictionary of its SSTable, if it needs that.
    pub(crate) dictionary: Option<&'a Bytes>,
    /// Whether the stored keys may begin with another space.
    pub(crate) is_renamed: bool,
}

impl<'a> CopiedBlock<'a> {
    /// Checks a frame. With a `space`, its keys begin with that from now on.
    pub(crate) fn decode(
        frame: &'a [u8],
        seed: u64,
        dictionary: Option<&'a LoadedDictionary>,
        space: Option<[u8; 4]>,
    ) -> Result<Self, Fault> {
        let seed = Some(Seed::new(seed, 0));
        let mut plain = frame::decode_borrowed(frame, Part::Data, seed, dictionary)?;
        if let Some(space) = space {
            replace_space_in_place(plain.to_mut(), space)?;
        }
        let (first_key, last_key) = DataBlock::parse(&plain)?.check()?;
        let dictionary = dictionary.filter(|_| frame::needs_dictionary(frame));
        Ok(Self {
            frame,
            plain,
            first_key,
            last_key,
            dictionary: dictionary.map(|dictionary| &dictionary.bytes),
            is_renamed: space.is_some(),
        })
    }
}
