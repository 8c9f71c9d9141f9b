//! Bound values, found once and read in place.

use cql_types::{Bound, length_u32};

use crate::error::ProtocolError;
use crate::read::Reader;
use crate::version::Version;

/// Values whose places are kept without allocating.
const INLINE: usize = 24;

/// The length that says, from version 4 on, that a value is not set. Any other below zero stands for a null.
const UNSET: i32 = -2;

/// The values of a statement, by position or by name.
///
/// Access by position is an array access; by name it goes through all names.
#[derive(Debug, Clone)]
pub struct Values<'a> {
    bytes: &'a [u8],
    count: u16,
    named: bool,
    version: Version,
    /// Where the length of each value is in `bytes`.
    inline: [u32; INLINE],
    /// The same for values beyond the first `INLINE`.
    more: Vec<u32>,
}

impl<'a> Values<'a> {
    /// No values.
    #[must_use]
    pub fn none() -> Self {
        Self {
            bytes: &[],
            count: 0,
            named: false,
            version: Version::GREATEST,
            inline: [0; INLINE],
            more: Vec::new(),
        }
    }

    /// Reads the count and finds all values.
    #[inline(always)]
    pub(crate) fn read(
        reader: &mut Reader<'a>,
        version: Version,
        named: bool,
    ) -> Result<Self, ProtocolError> {
        let count = reader.short("number of values")?;
        let mut values = Self {
            bytes: reader.rest(),
            count,
            named,
            version,
            ..Self::none()
        };
        let start = reader.at();
        for index in 0..usize::from(count) {
            if named {
                reader.string("name of a value")?;
            }
            // A frame has at most 2^31 bytes.
            let place = length_u32(reader.at() - start);
            match values.inline.get_mut(index) {
                Some(slot) => *slot = place,
                None => values.more.push(place),
            }
            skip(reader, version)?;
        }
        Ok(values)
    }

    /// The number of values.
    #[must_use]
    pub fn len(&self) -> usize {
        usize::from(self.count)
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.count == 0
    }

    /// Whether they carry names.
    #[must_use]
    pub fn is_named(&self) -> bool {
        self.named
    }

    /// The value at a position; `None` if there are fewer.
    #[must_use]
    #[inline]
    pub fn get(&self, index: usize) -> Option<Bound<&'a [u8]>> {
        if index >= self.len() {
            return None;
        }
        let place = match self.inline.get(index) {
            Some(place) => *place,
            None => *self.more.get(index - INLINE)?,
        };
        let (length, rest) = self.bytes.get(place as usize..)?.split_first_chunk()?;
        let length = i32::from_be_bytes(*length);
        Some(match usize::try_from(length) {
            Ok(length) => Bound::Value(rest.get(..length)?),
            Err(_) if length == UNSET && self.version.has_v4() => Bound::Unset,
            Err(_) => Bound::Null,
        })
    }

    /// The value of that exact name; the first if there are several.
    #[must_use]
    pub fn by_name(&self, name: &str) -> Option<Bound<&'a [u8]>> {
        self.iter()
            .find(|(found, _)| *found == Some(name))
            .map(|(_, value)| value)
    }

    /// All, with their names if they have such.
    pub fn iter(&self) -> impl Iterator<Item = (Option<&'a str>, Bound<&'a [u8]>)> + '_ {
        let mut reader = Reader::new(self.bytes);
        (0..self.len()).map_while(move |index| {
            let name = self
                .named
                .then(|| reader.string("name of a value"))
                .transpose()
                .ok()?;
            skip(&mut reader, self.version).ok()?;
            Some((name, self.get(index)?))
        })
    }
}

/// Checks one value and goes past it.
#[inline]
pub(crate) fn skip(reader: &mut Reader<'_>, version: Version) -> Result<(), ProtocolError> {
    let at = reader.at();
    let length = reader.int("length of a value")?;
    match usize::try_from(length) {
        Ok(length) => reader.take(length, "value").map(|_| ()),
        // In version 3 every negative length is null.
        Err(_) if !version.has_v4() || length >= UNSET => Ok(()),
        Err(_) => Err(ProtocolError::Length {
            what: "value",
            at,
            length: i64::from(length),
        }),
    }
}
