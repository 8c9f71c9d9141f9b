//! Numbers and byte strings, as all documents of this crate write them.

use bytes::{Buf, Bytes};

use crate::id::MemberId;

/// Bytes that are not what they should be.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Raft data is corrupt or of a newer version: invalid {what}")]
pub struct DecodeError {
    /// The item that could not be read.
    pub what: &'static str,
}

pub(crate) fn corrupt<T>(what: &'static str) -> Result<T, DecodeError> {
    Err(DecodeError { what })
}

pub(crate) fn write_varint(out: &mut Vec<u8>, mut number: u64) {
    loop {
        let [low, ..] = number.to_le_bytes();
        let low = low & 0x7f;
        number >>= 7;
        if number == 0 {
            out.push(low);
            return;
        }
        out.push(low | 0x80);
    }
}

pub(crate) fn write_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    write_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

/// Reads from the front of a shared buffer.
pub(crate) struct Reader {
    bytes: Bytes,
}

impl Reader {
    pub(crate) fn new(bytes: Bytes) -> Self {
        Self { bytes }
    }

    pub(crate) fn byte(&mut self, what: &'static str) -> Result<u8, DecodeError> {
        self.bytes.try_get_u8().map_err(|_| DecodeError { what })
    }

    pub(crate) fn varint(&mut self, what: &'static str) -> Result<u64, DecodeError> {
        let mut number = 0_u64;
        for shift in (0..64).step_by(7) {
            let byte = self.byte(what)?;
            let bits = u64::from(byte & 0x7f);
            if shift == 63 && bits > 1 {
                return corrupt(what);
            }
            number |= bits << shift;
            if byte & 0x80 == 0 {
                return Ok(number);
            }
        }
        corrupt(what)
    }

    pub(crate) fn bytes(&mut self, what: &'static str) -> Result<Bytes, DecodeError> {
        let len = usize::try_from(self.varint(what)?).map_err(|_| DecodeError { what })?;
        if len > self.bytes.len() {
            return corrupt(what);
        }
        Ok(self.bytes.split_to(len))
    }

    /// A count of things of at least one byte each.
    pub(crate) fn count(&mut self, most: usize, what: &'static str) -> Result<usize, DecodeError> {
        let count = usize::try_from(self.varint(what)?).map_err(|_| DecodeError { what })?;
        if count > most || count > self.bytes.len() {
            return corrupt(what);
        }
        Ok(count)
    }

    pub(crate) fn member(&mut self, what: &'static str) -> Result<MemberId, DecodeError> {
        MemberId::new(self.varint(what)?).ok_or(DecodeError { what })
    }

    pub(crate) fn end(&self, what: &'static str) -> Result<(), DecodeError> {
        if self.bytes.is_empty() {
            Ok(())
        } else {
            corrupt(what)
        }
    }
}
