//! How far the fragments of a partition are listed. A paging state has this in place of a clustering key.

use crate::clustering::ClusteringKey;
use crate::codec::{Reader, put_bytes};
use crate::range::{put_deletion, take_deletion};
use crate::row::Deletion;

const FLAG_STATIC_DONE: u8 = 0x01;
const FLAG_RANGE: u8 = 0x02;

/// The default is right behind the start of the partition.
#[derive(Clone, Default)]
pub(super) struct Cursor {
    pub(super) is_static_done: bool,
    /// The first position that is left.
    pub(super) from: ClusteringKey,
    /// The range tombstone that was listed last. A read clips ranges, so only this tells whether one begins at `from`.
    pub(super) range: Option<Deletion>,
}

impl Cursor {
    pub(super) fn encode(&self) -> ClusteringKey {
        let flags = u8::from(self.is_static_done) * FLAG_STATIC_DONE
            + u8::from(self.range.is_some()) * FLAG_RANGE;
        let mut out = vec![flags];
        put_bytes(&mut out, &self.from);
        if let Some(deletion) = self.range {
            put_deletion(deletion, &mut out);
        }
        out.into()
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut reader = Reader::new(bytes);
        let flags = reader
            .byte()
            .filter(|flags| flags & !(FLAG_STATIC_DONE | FLAG_RANGE) == 0)?;
        Some(Self {
            is_static_done: flags & FLAG_STATIC_DONE != 0,
            from: ClusteringKey::new(reader.bytes()?),
            range: match flags & FLAG_RANGE {
                0 => None,
                _ => Some(take_deletion(&mut reader)?),
            },
        })
    }
}
