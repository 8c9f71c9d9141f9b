//! The checks made by [`RowRef::parse`](super::RowRef::parse).

use cql_types::WriteTime;

use super::cell::Deletion;
use super::columns::{Cells, ColumnRef, ComplexRef};
use super::format::{
    FLAG_MARKER, FLAG_MARKER_EXPIRES, HEAD_COMPLEX, HEAD_COMPLEX_DELETION, HEAD_KIND_MASK,
    HEAD_SKIP_MASK, HEAD_TIME, KNOWN_FLAGS,
};
use super::front::read_front;
use crate::codec::{DecodeError, OrTruncated as _, Reader};

/// Checks a row, or a head of a large one, which must have this format byte. With `ELEMENTS`, it checks every byte.
pub(super) fn check<const ELEMENTS: bool>(bytes: &[u8], expected: u8) -> Result<(), DecodeError> {
    let mut reader = Reader::new(bytes);
    let format = reader.byte().or_truncated("a row")?;
    if format != expected {
        return Err(DecodeError::UnknownFormat {
            what: "a row",
            found: format,
        });
    }
    let flags = reader.byte().or_truncated("a row")?;
    if flags & !KNOWN_FLAGS != 0
        || flags & (FLAG_MARKER | FLAG_MARKER_EXPIRES) == FLAG_MARKER_EXPIRES
    {
        return Err(DecodeError::UnknownFlags {
            what: "a row",
            found: flags,
        });
    }
    let front = read_front(flags, &mut reader).or_truncated("the header of a row")?;
    let shadow = front.deletion.map_or(Shadow::NONE, Shadow::of);
    shadow.check(front.liveness.map(|marker| marker.timestamp))?;
    shadow.check(front.clustering.map(|written| written.timestamp))?;
    let mut cells = Cells::new(front.base, front.columns);
    loop {
        let head = cells.rest().first().copied();
        match (head, cells.next()) {
            (None, _) => return Ok(()),
            (Some(_), None) => {
                return Err(DecodeError::Truncated {
                    what: "a column of a row",
                });
            }
            (Some(head), Some((_, ColumnRef::Simple(cell)))) => {
                check_head(head, HEAD_SKIP_MASK | HEAD_KIND_MASK | HEAD_TIME)?;
                shadow.check(Some(cell.timestamp))?;
            }
            (Some(head), Some((_, ColumnRef::Complex(complex)))) => {
                check_head(head, HEAD_SKIP_MASK | HEAD_COMPLEX | HEAD_COMPLEX_DELETION)?;
                shadow.check(complex.deletion.map(|deletion| deletion.timestamp))?;
                if ELEMENTS {
                    check_elements(&complex, shadow)?;
                }
            }
        }
    }
}

fn check_elements(complex: &ComplexRef<'_>, shadow: Shadow) -> Result<(), DecodeError> {
    let shadow = complex.deletion.map_or(shadow, Shadow::of);
    let mut elements = complex.elements();
    let mut last: Option<&[u8]> = None;
    if complex.deletion.is_none() && elements.rest().is_empty() {
        return Err(DecodeError::Invalid {
            what: "a complex column is empty",
        });
    }
    loop {
        let head = elements.rest().first().copied();
        match (head, elements.next()) {
            (None, _) => return Ok(()),
            (Some(_), None) => {
                return Err(DecodeError::Truncated {
                    what: "an element of a row",
                });
            }
            (Some(head), Some((path, cell))) => {
                check_head(head, HEAD_KIND_MASK | HEAD_TIME)?;
                shadow.check(Some(cell.timestamp))?;
                if last.is_some_and(|last| last >= path) {
                    return Err(DecodeError::NotAscending {
                        what: "the elements of a column",
                    });
                }
                last = Some(path);
            }
        }
    }
}

fn check_head(head: u8, known: u8) -> Result<(), DecodeError> {
    match head & !known {
        0 => Ok(()),
        _ => Err(DecodeError::UnknownFlags {
            what: "a cell of a row",
            found: head,
        }),
    }
}

/// What a deletion around a thing allows inside.
#[derive(Clone, Copy)]
struct Shadow(Option<WriteTime>);

impl Shadow {
    const NONE: Self = Self(None);

    const fn of(deletion: Deletion) -> Self {
        Self(Some(deletion.timestamp))
    }

    fn check(self, timestamp: Option<WriteTime>) -> Result<(), DecodeError> {
        match (self.0, timestamp) {
            (Some(shadow), Some(timestamp)) if timestamp <= shadow => Err(DecodeError::Invalid {
                what: "a row contains data shadowed by its own deletion",
            }),
            _ => Ok(()),
        }
    }
}
