//! The compression dictionary of an SSTable, with which small blocks compress as well as large ones.
//!
//! It stays as it is once a block has used it. For LZ4 it consists of sample blocks of the same
//! SSTable, and for Zstandard it is [trained](super::training). Either codec can use both kinds.

use backend::Bytes;
use zstd_safe::{CDict, DDict};

use crate::block::training::{SharedDictionaries, TRAINING_BYTES, train};

/// Zstandard parses a dictionary that begins like this as a trained one.
const ZSTD_MAGIC: [u8; 4] = 0xec30_a437_u32.to_le_bytes();

/// More gains little, and the compressor hashes all of it for each block.
const BYTES_MAX: usize = 8 << 10;

/// An SSTable gets a dictionary only after this many bytes of blocks, since a smaller one would not repay the two copies.
const TABLE_BYTES_MIN: usize = 256 << 10;

/// How far the training is.
enum Training {
    /// These blocks are collected so far.
    Collecting(Vec<u8>),
    Succeeded,
    /// Zstandard has to do with sample blocks.
    Failed,
}

impl Default for Training {
    fn default() -> Self {
        Self::Collecting(Vec::new())
    }
}

/// The dictionary of the SSTable that is being written, or the candidate for it.
#[derive(Default)]
pub(crate) struct Dictionary {
    bytes: Vec<u8>,
    is_used: bool,
    table_bytes: usize,
    training: Training,
    /// The bytes as Zstandard has prepared them for a level.
    prepared: Option<(i8, CDict<'static>)>,
}

impl Dictionary {
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// The dictionary for a level of Zstandard; `None` if it cannot be one, or a trained one is to come.
    pub(super) fn for_zstd(&mut self, level: i8) -> Option<&CDict<'static>> {
        let is_usable = match self.training {
            Training::Succeeded => true,
            Training::Collecting(_) if !self.is_used => false,
            Training::Collecting(_) | Training::Failed => !self.bytes.starts_with(&ZSTD_MAGIC),
        };
        if !is_usable {
            return None;
        }
        if self.prepared.as_ref().is_none_or(|it| it.0 != level) {
            self.prepared = CDict::try_create(&self.bytes, level.into()).map(|it| (level, it));
        }
        self.prepared.as_ref().map(|it| &it.1)
    }

    pub(super) fn count_block(&mut self, plain: &[u8]) {
        self.table_bytes = self.table_bytes.saturating_add(plain.len());
    }

    pub(super) fn is_worth_trying(&self) -> bool {
        self.table_bytes >= TABLE_BYTES_MIN && !self.bytes.is_empty()
    }

    /// Forgets a training that no block has used, because the rows of another space begin.
    ///
    /// An SSTable has one attempt. Otherwise each of many small spaces would pay for a training,
    /// or be too small for one.
    pub(super) fn begin_space(&mut self) {
        if self.is_used {
            return;
        }
        self.training = match &self.training {
            Training::Collecting(blocks)
                if blocks.is_empty() || self.table_bytes < TABLE_BYTES_MIN =>
            {
                Training::default()
            }
            Training::Collecting(_) | Training::Failed => Training::Failed,
            Training::Succeeded => {
                (self.bytes, self.prepared) = (Vec::new(), None);
                Training::Failed
            }
        };
    }

    /// Takes a counted block of a space with Zstandard, and returns whether that has ended the training.
    pub(super) fn train_on(
        &mut self,
        plain: &[u8],
        shared: Option<(&SharedDictionaries, u32)>,
    ) -> bool {
        let Training::Collecting(blocks) = &mut self.training else {
            return false;
        };
        if self.is_used || self.table_bytes + TRAINING_BYTES <= TABLE_BYTES_MIN {
            return false;
        }
        blocks.extend_from_slice(plain.get(..TRAINING_BYTES).unwrap_or(plain));
        if blocks.len() < TRAINING_BYTES || self.table_bytes < TABLE_BYTES_MIN {
            return false;
        }
        let train = || train(blocks, BYTES_MAX);
        let trained = match shared {
            Some((shared, space)) => shared.get_or_train(space, train),
            None => train(),
        };
        if trained.is_empty() {
            self.training = Training::Failed;
        } else {
            (self.training, self.bytes, self.prepared) = (Training::Succeeded, trained, None);
        }
        true
    }

    /// Takes note of a sample block, which `has_used` the dictionary or else may become a part of it.
    pub(super) fn note_sample(&mut self, plain: &[u8], has_used: bool) {
        self.is_used |= has_used;
        if !self.is_used && !matches!(self.training, Training::Succeeded) {
            let sample = plain.get(..BYTES_MAX).unwrap_or(plain);
            let excess = (self.bytes.len() + sample.len()).saturating_sub(BYTES_MAX);
            self.bytes.drain(..excess);
            self.bytes.extend_from_slice(sample);
            self.prepared = None;
        }
    }
}

/// The dictionary of a stored SSTable, as reads keep it.
pub(crate) struct LoadedDictionary {
    pub(crate) bytes: Bytes,
    /// The decoding tables of a trained dictionary. Building them costs more than decoding a block.
    pub(super) tables: Option<DDict<'static>>,
}

impl LoadedDictionary {
    pub(crate) fn new(bytes: Bytes) -> Self {
        let is_trained = bytes.starts_with(&ZSTD_MAGIC);
        let tables = is_trained.then(|| DDict::try_create(&bytes)).flatten();
        Self { bytes, tables }
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.bytes.len() + self.tables.as_ref().map_or(0, DDict::sizeof)
    }
}
