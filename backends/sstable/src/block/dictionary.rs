//! The LZ4 dictionary of an SSTable, with which small blocks compress as well as large ones.
//!
//! It consists of sample blocks of the same SSTable, and stays as it is once a block has used it.

/// More gains little, and the compressor hashes all of it for each block.
const BYTES_MAX: usize = 8 << 10;

/// An SSTable gets a dictionary only after this many bytes of blocks, since a smaller one would not repay the two copies.
const TABLE_BYTES_MIN: usize = 256 << 10;

/// The dictionary of the SSTable that is being written, or the candidate for it.
#[derive(Default)]
pub(crate) struct Dictionary {
    bytes: Vec<u8>,
    is_used: bool,
    table_bytes: usize,
}

impl Dictionary {
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    pub(super) fn count_block(&mut self, plain: &[u8]) {
        self.table_bytes = self.table_bytes.saturating_add(plain.len());
    }

    pub(super) fn is_worth_trying(&self) -> bool {
        self.table_bytes >= TABLE_BYTES_MIN && !self.bytes.is_empty()
    }

    /// Takes note of a sample block, which `has_used` the dictionary or else may become a part of it.
    pub(super) fn note_sample(&mut self, plain: &[u8], has_used: bool) {
        self.is_used |= has_used;
        if !self.is_used {
            let sample = plain.get(..BYTES_MAX).unwrap_or(plain);
            let excess = (self.bytes.len() + sample.len()).saturating_sub(BYTES_MAX);
            self.bytes.drain(..excess);
            self.bytes.extend_from_slice(sample);
        }
    }
}
