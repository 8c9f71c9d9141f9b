//! A compressed value: the format byte, the level (i8), and a Zstandard frame that names its dictionary and its length.

use std::num::NonZeroU32;
use std::sync::Arc;

use backend::Error;
use zstd_safe::{CCtx, CDict, DCtx, DDict};

use crate::layout::key::parse_space_token;
use crate::layout::long_keys::CUT_KEY_BYTES;

const FORMAT: u8 = 72;

/// A frame's headers would eat the gain of shorter values. Longer ones are rare, since large rows are stored in parts.
const VALUE_BYTES: std::ops::RangeInclusive<usize> = 64..=1 << 20;

/// A dictionary that Zstandard has accepted.
pub(crate) struct Dictionary {
    pub(crate) id: NonZeroU32,
    pub(crate) bytes: Box<[u8]>,
    prepared: DDict<'static>,
}

impl Dictionary {
    /// `None` for one without an ID, which frames could not name.
    pub(crate) fn new(bytes: &[u8]) -> Option<Self> {
        let prepared = DDict::try_create(bytes)?;
        Some(Self {
            id: prepared.get_dict_id()?,
            bytes: bytes.into(),
            prepared,
        })
    }
}

/// Whether an entry of a table may be compressed.
pub(crate) fn is_compressible(key: &[u8], value: &[u8]) -> bool {
    VALUE_BYTES.contains(&value.len()) && key.len() < CUT_KEY_BYTES
}

/// Quarantined values can begin with any byte, so the space counts too.
pub(crate) fn is_compressed(key: &[u8], value: &[u8]) -> bool {
    value.first() == Some(&FORMAT)
        && parse_space_token(key).is_some_and(|(space, _)| space.is_for_data())
}

/// Compresses with one dictionary at one level.
pub(crate) struct Compressor {
    id: NonZeroU32,
    level: i8,
    dictionary: CDict<'static>,
    context: CCtx<'static>,
    frame: Vec<u8>,
    output: Vec<u8>,
}

impl Compressor {
    pub(crate) fn new(dictionary: &Dictionary, level: i8) -> Option<Self> {
        Some(Self {
            id: dictionary.id,
            level,
            dictionary: CDict::try_create(&dictionary.bytes, level.into())?,
            context: CCtx::try_create()?,
            frame: Vec::new(),
            output: Vec::new(),
        })
    }

    /// `None` unless it saves a sixteenth.
    pub(crate) fn compress(&mut self, value: &[u8]) -> Option<&[u8]> {
        self.frame.clear();
        self.frame.reserve(zstd_safe::compress_bound(value.len()));
        self.context
            .compress_using_cdict(&mut self.frame, value, &self.dictionary)
            .ok()?;
        self.output.clear();
        self.output.extend([FORMAT, self.level.cast_unsigned()]);
        self.output.extend_from_slice(&self.frame);
        (self.output.len() <= value.len() - value.len() / 16).then_some(&self.output)
    }

    /// Whether a stored value has its dictionary and level.
    pub(crate) fn matches(&self, stored: &[u8]) -> bool {
        let frame = stored.strip_prefix(&[FORMAT, self.level.cast_unsigned()]);
        frame.and_then(zstd_safe::get_dict_id_from_frame) == Some(self.id)
    }
}

/// Replaces the content of `output` with the plain value.
pub(crate) fn decompress(
    context: &mut DCtx<'_>,
    dictionaries: &[Arc<Dictionary>],
    stored: &[u8],
    output: &mut Vec<u8>,
) -> Result<(), Error> {
    let corrupt = |why: &str| Error::Corrupt {
        what: format!("a compressed row: {why}"),
    };
    let frame = stored.get(2..).unwrap_or_default();
    let length = zstd_safe::get_frame_content_size(frame).ok().flatten();
    let length = length
        .and_then(|length| usize::try_from(length).ok())
        .filter(|length| VALUE_BYTES.contains(length))
        .ok_or_else(|| corrupt("its length is invalid"))?;
    let id = zstd_safe::get_dict_id_from_frame(frame);
    let dictionary = dictionaries.iter().find(|one| Some(one.id) == id);
    let dictionary = dictionary.ok_or_else(|| corrupt("its dictionary is missing"))?;
    output.clear();
    output.reserve_exact(length);
    match context.decompress_using_ddict(output, frame, &dictionary.prepared) {
        Ok(written) if written == length => Ok(()),
        Ok(_) => Err(corrupt("it has several frames")),
        Err(code) => Err(corrupt(zstd_safe::get_error_name(code))),
    }
}

/// Takes the first bytes as a dictionary, and the rest as a stored value and as a plain one.
#[doc(hidden)]
pub fn fuzz_compression(bytes: &[u8]) {
    let Some((length, rest)) = bytes.split_first() else {
        return;
    };
    let (dictionary, value) = rest.split_at(usize::from(*length).min(rest.len()));
    let dictionaries = Vec::from_iter(Dictionary::new(dictionary).map(Arc::new));
    let (mut context, mut output) = (DCtx::create(), Vec::new());
    if decompress(&mut context, &dictionaries, value, &mut output).is_ok() {
        assert!(VALUE_BYTES.contains(&output.len()));
    }
    if let Some(mut compressor) = dictionaries.first().and_then(|one| Compressor::new(one, 1))
        && is_compressible(&[], value)
        && let Some(stored) = compressor.compress(value)
    {
        let decoded = decompress(&mut context, &dictionaries, stored, &mut output);
        assert!(decoded.is_ok() && output == value);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::LazyLock;

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn row(topic: &str, number: usize) -> Vec<u8> {
        let text = format!(
            "{{\"{topic}\": {number}, \"state\": \"shipped\", \"carrier\": \"by rail, and then by road\"}}"
        );
        text.into_bytes()
    }

    static DICTIONARIES: LazyLock<[Arc<Dictionary>; 2]> = LazyLock::new(|| {
        ["order", "parcel"].map(|topic| {
            let rows = Vec::from_iter((0..300).map(|number| row(topic, number * 7_919)));
            let lengths = Vec::from_iter(rows.iter().map(Vec::len));
            let mut bytes = Vec::with_capacity(1_024);
            zstd_safe::train_from_buffer(&mut bytes, &rows.concat(), &lengths).unwrap();
            Arc::new(Dictionary::new(&bytes).unwrap())
        })
    });

    fn plain(dictionaries: &[Arc<Dictionary>], stored: &[u8]) -> Result<Vec<u8>, Error> {
        let mut output = Vec::new();
        decompress(&mut DCtx::create(), dictionaries, stored, &mut output).map(|()| output)
    }

    #[test]
    fn a_value_names_its_level_and_dictionary() {
        let compressor =
            |index: usize, level| Compressor::new(&DICTIONARIES[index], level).unwrap();
        let value = row("order", 5);
        let stored = compressor(0, -2).compress(&value).unwrap().to_vec();
        assert_eq!(stored[..6], [72, 0xfe, 0x28, 0xb5, 0x2f, 0xfd]);
        assert!(compressor(0, -2).matches(&stored));
        assert!(!compressor(0, 3).matches(&stored) && !compressor(1, -2).matches(&stored));
        assert_eq!(plain(&*DICTIONARIES, &stored).unwrap(), value);
        let error = plain(&DICTIONARIES[1..], &stored).unwrap_err();
        assert!(error.to_string().contains("its dictionary is missing"));
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 128, failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn values_come_back_and_damage_is_bounded(
            value in proptest::collection::vec(b'a'..b'e', 200..3_000),
            level in 1..=9_i8,
            (at, flip) in (any::<prop::sample::Index>(), 1..=255_u8),
        ) {
            let mut compressor = Compressor::new(&DICTIONARIES[1], level).unwrap();
            let mut stored = compressor.compress(&value).unwrap().to_vec();
            prop_assert_eq!(plain(&*DICTIONARIES, &stored).unwrap(), value);
            let at = at.index(stored.len());
            prop_assert!(plain(&*DICTIONARIES, &stored[..at]).is_err());
            stored[at] ^= flip;
            let length = plain(&*DICTIONARIES, &stored).map(|value| value.len());
            prop_assert!(length.map_or(true, |length| VALUE_BYTES.contains(&length)));
        }
    }
}
