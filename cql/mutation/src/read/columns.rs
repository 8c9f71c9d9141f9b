//! The columns that a read wants.

use cql_schema::{ColumnNumber, Table};

use crate::codec::{DecodeError, OrTruncated as _, Reader, put_bytes, put_varint};

/// A set of column numbers; up to 64 columns take no allocation, and asking costs a shift.
///
/// The set may select single elements of a column; the other elements of that column are then not read.
#[derive(Debug, Default)]
pub struct ColumnSet {
    first: u64,
    rest: Vec<u64>,
    /// Column and path of single elements, ascending; their columns are in the set.
    elements: Vec<(ColumnNumber, Box<[u8]>)>,
}

impl ColumnSet {
    /// No column.
    #[must_use]
    pub const fn new() -> Self {
        Self::of_mask(0)
    }

    /// Whole columns with numbers below 64, by their bits.
    #[inline]
    const fn of_mask(first: u64) -> Self {
        Self {
            first,
            rest: Vec::new(),
            elements: Vec::new(),
        }
    }

    /// The inverse of [`ColumnSet::of_mask`]. Nearly all sets have one, and then need no walk.
    #[inline]
    fn mask(&self) -> Option<u64> {
        (self.rest.is_empty() && self.elements.is_empty()).then_some(self.first)
    }

    /// All static and regular columns of a table.
    #[must_use]
    #[inline]
    pub fn all_of(table: &Table) -> Self {
        if let Some(mask) = table.column_mask() {
            return Self::of_mask(mask);
        }
        table
            .statics()
            .iter()
            .chain(table.regulars())
            .map(|column| column.number)
            .chain(table.is_cdc_log().then_some(cql_schema::cdc::RECORD))
            .collect()
    }

    /// Those and the [hidden](cql_schema::View::hidden) ones of a view: all by which a row may exist.
    #[must_use]
    #[inline]
    pub(crate) fn stored_in(table: &Table) -> Self {
        let mut set = Self::all_of(table);
        if let Some(view) = &table.view {
            view.hidden.iter().for_each(|number| set.add(*number));
        }
        set
    }

    /// Adds one element of a complex column, by its path; nothing changes if the column is in the set as a whole.
    pub fn insert_element(&mut self, number: ColumnNumber, path: &[u8]) {
        if !self.contains(number) || self.elements(number).next().is_some() {
            self.add(number);
            let element = (number, path.into());
            if let Err(at) = self.elements.binary_search(&element) {
                self.elements.insert(at, element);
            }
        }
    }

    /// The paths of the elements that are wanted of a column; none if it is wanted as a whole.
    pub fn elements(&self, number: ColumnNumber) -> impl Iterator<Item = &[u8]> {
        let from = self
            .elements
            .partition_point(|(column, _)| *column < number);
        let elements = self.elements.get(from..).unwrap_or_default().iter();
        elements
            .take_while(move |(column, _)| *column == number)
            .map(|(_, path)| &**path)
    }

    /// Adds a column as a whole.
    pub fn insert(&mut self, number: ColumnNumber) {
        self.elements.retain(|(column, _)| *column != number);
        self.add(number);
    }

    fn add(&mut self, number: ColumnNumber) {
        let (word, bit) = (usize::from(number.0 / 64), 1 << (number.0 % 64));
        let Some(index) = word.checked_sub(1) else {
            self.first |= bit;
            return;
        };
        if self.rest.len() <= index {
            self.rest.resize(index + 1, 0);
        }
        if let Some(word) = self.rest.get_mut(index) {
            *word |= bit;
        }
    }

    /// Whether the set has a column.
    #[must_use]
    #[inline]
    pub fn contains(&self, number: ColumnNumber) -> bool {
        let word = match usize::from(number.0 / 64).checked_sub(1) {
            None => self.first,
            Some(index) => self.rest.get(index).copied().unwrap_or(0),
        };
        word & (1 << (number.0 % 64)) != 0
    }

    /// Whether the set has a column with all its elements.
    #[inline]
    pub(super) fn has_whole(&self, number: ColumnNumber) -> bool {
        self.contains(number) && self.elements(number).next().is_none()
    }

    /// Whether the set has a cell: its column as a whole, or this element.
    pub(super) fn has_cell(&self, number: ColumnNumber, path: Option<&[u8]>) -> bool {
        let is_listed = |path: &[u8]| {
            self.elements
                .binary_search_by(|(column, listed)| (*column, &**listed).cmp(&(number, path)))
                .is_ok()
        };
        self.contains(number)
            && (self.elements(number).next().is_none() || path.is_none_or(is_listed))
    }

    /// The columns that are in both sets, with the elements that `other` wants of them.
    #[must_use]
    #[inline]
    pub fn intersection(&self, other: &Self) -> Self {
        if let Some(mask) = other.mask() {
            return Self::of_mask(self.first & mask);
        }
        let rest = self
            .rest
            .iter()
            .zip(&other.rest)
            .map(|(a, b)| a & b)
            .collect();
        Self {
            first: self.first & other.first,
            rest,
            elements: other.elements.clone(),
        }
    }

    /// Whether both sets have the same columns, whatever elements are wanted of them.
    pub(super) fn has_columns_of(&self, other: &Self) -> bool {
        self.first == other.first && self.rest == other.rest
    }

    /// The columns, ascending.
    pub fn iter(&self) -> impl Iterator<Item = ColumnNumber> {
        let words = std::iter::once(self.first).chain(self.rest.iter().copied());
        words.zip((0_u16..).step_by(64)).flat_map(|(word, base)| {
            (0..64_u16)
                .filter(move |bit| word & (1 << bit) != 0)
                .map(move |bit| ColumnNumber(base + bit))
        })
    }

    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.first.to_le_bytes());
        put_varint(out, self.rest.len() as u64);
        for word in &self.rest {
            out.extend_from_slice(&word.to_le_bytes());
        }
        put_varint(out, self.elements.len() as u64);
        for (number, path) in &self.elements {
            out.extend_from_slice(&number.0.to_le_bytes());
            put_bytes(out, path);
        }
    }

    pub(crate) fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        const WHAT: &str = "a set of columns";
        let first = u64::from_le_bytes(reader.array().or_truncated(WHAT)?);
        let count = reader.count(8).or_truncated(WHAT)?;
        if count > usize::from(u16::MAX) / 64 {
            return Err(DecodeError::Invalid {
                what: "a set of columns has numbers above 65535",
            });
        }
        let mut rest = Vec::with_capacity(count);
        for _ in 0..count {
            rest.push(u64::from_le_bytes(reader.array().or_truncated(WHAT)?));
        }
        let count = reader.count(3).or_truncated(WHAT)?;
        let mut elements = Vec::with_capacity(count);
        for _ in 0..count {
            let number = ColumnNumber(u16::from_le_bytes(reader.array().or_truncated(WHAT)?));
            elements.push((number, Box::from(reader.bytes().or_truncated(WHAT)?)));
        }
        if !elements.is_sorted_by(|a, b| a < b) {
            return Err(DecodeError::NotAscending {
                what: "the elements of a set of columns",
            });
        }
        Ok(Self {
            first,
            rest,
            elements,
        })
    }
}

impl Clone for ColumnSet {
    #[inline]
    fn clone(&self) -> Self {
        match self.mask() {
            Some(mask) => Self::of_mask(mask),
            None => Self {
                first: self.first,
                rest: self.rest.clone(),
                elements: self.elements.clone(),
            },
        }
    }
}

impl FromIterator<ColumnNumber> for ColumnSet {
    fn from_iter<I: IntoIterator<Item = ColumnNumber>>(numbers: I) -> Self {
        let mut set = Self::new();
        numbers.into_iter().for_each(|number| set.add(number));
        set
    }
}

impl PartialEq for ColumnSet {
    fn eq(&self, other: &Self) -> bool {
        self.elements == other.elements && self.iter().eq(other.iter())
    }
}

impl Eq for ColumnSet {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sets_have_what_was_put_in() {
        let numbers = [0, 1, 63, 64, 700, u16::MAX].map(ColumnNumber);
        let set: ColumnSet = numbers.into_iter().collect();
        assert_eq!(set.iter().collect::<Vec<_>>(), numbers);
        assert!(numbers.into_iter().all(|number| set.contains(number)));
        assert!(!set.contains(ColumnNumber(2)) && !set.contains(ColumnNumber(65)));
        let mut out = Vec::new();
        set.encode(&mut out);
        assert_eq!(ColumnSet::decode(&mut Reader::new(&out)), Ok(set));
    }

    #[test]
    fn single_elements_are_wanted_until_the_column_is() {
        let [map, other] = [ColumnNumber(3), ColumnNumber(4)];
        let mut set = ColumnSet::new();
        for path in [b"b", b"a", b"b"] {
            set.insert_element(map, path);
        }
        set.insert_element(other, b"c");
        assert!(set.contains(map));
        assert!(set.elements(map).eq([b"a", b"b"]));
        let mut out = Vec::new();
        set.encode(&mut out);
        assert_eq!(ColumnSet::decode(&mut Reader::new(&out)).as_ref(), Ok(&set));
        set.insert(map);
        set.insert_element(map, b"a");
        assert_eq!(set.elements(map).count(), 0);
        assert!(set.elements(other).eq([b"c"]));
    }
}
