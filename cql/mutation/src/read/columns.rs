//! The columns that a read wants.

use cql_schema::{ColumnNumber, Table};

use crate::codec::{DecodeError, OrTruncated as _, Reader, put_bytes, put_varint};

/// A set of column numbers; up to 64 columns take no allocation, and asking costs a shift.
///
/// The set may select single elements of a column, or ranges of them; the other elements of that column are then not read.
#[derive(Debug, Default)]
pub struct ColumnSet {
    first: u64,
    rest: Vec<u64>,
    /// They ascend and do not overlap, and their columns are in the set.
    elements: Vec<PathRange>,
}

/// The elements of a column from one path to another, with both.
#[derive(Debug, Clone, PartialEq, Eq)]
struct PathRange {
    column: ColumnNumber,
    first: Box<[u8]>,
    end: RangeEnd,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum RangeEnd {
    /// The range is a single element.
    First,
    /// It is above the first path.
    Path(Box<[u8]>),
    Open,
}

impl PathRange {
    fn new(column: ColumnNumber, first: &[u8], last: Option<&[u8]>) -> Self {
        Self {
            column,
            first: first.into(),
            end: match last {
                Some(last) if last == first => RangeEnd::First,
                Some(last) => RangeEnd::Path(last.into()),
                None => RangeEnd::Open,
            },
        }
    }

    fn last(&self) -> Option<&[u8]> {
        match &self.end {
            RangeEnd::First => Some(&*self.first),
            RangeEnd::Path(last) => Some(&**last),
            RangeEnd::Open => None,
        }
    }

    fn ends_before(&self, column: ColumnNumber, path: &[u8]) -> bool {
        self.column < column || self.column == column && self.last().is_some_and(|last| last < path)
    }

    /// A path of `None` stands for the end of the column.
    fn starts_by(&self, column: ColumnNumber, path: Option<&[u8]>) -> bool {
        self.column < column
            || self.column == column && path.is_none_or(|path| *self.first <= *path)
    }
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
        self.insert_range(number, path, Some(path));
    }

    /// The same for the elements from `first` up to and including `last`, or else up to the end of the column. A range
    /// that ends before its start has only `first`.
    pub fn insert_range(&mut self, number: ColumnNumber, first: &[u8], last: Option<&[u8]>) {
        if self.has_whole(number) {
            return;
        }
        self.add(number);
        let (all, last) = (&self.elements, last.map(|last| Ord::max(last, first)));
        let from = all.partition_point(|one| one.ends_before(number, first));
        let to = all.partition_point(|one| one.starts_by(number, last));
        let overlapped = all.get(from..to).unwrap_or_default();
        let start = match overlapped.first() {
            Some(one) => Ord::min(&*one.first, first),
            None => first,
        };
        let end = match overlapped.last() {
            Some(one) => one.last().zip(last).map(|(a, b)| Ord::max(a, b)),
            None => last,
        };
        let joined = PathRange::new(number, start, end);
        self.elements.drain(from..to);
        self.elements.insert(from, joined);
    }

    /// Adds all that another set wants.
    pub fn insert_all(&mut self, other: &Self) {
        if let (Some(own), Some(mask)) = (self.mask(), other.mask()) {
            self.first = own | mask;
            return;
        }
        for number in other.iter() {
            if other.has_whole(number) {
                self.insert(number);
            }
            for (first, last) in other.ranges(number) {
                self.insert_range(number, first, last);
            }
        }
    }

    /// The first and last paths of the elements that are wanted of a column, ascending; none if it is wanted as a whole.
    pub fn ranges(&self, number: ColumnNumber) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> {
        let from = self.elements.partition_point(|one| one.column < number);
        let elements = self.elements.get(from..).unwrap_or_default().iter();
        elements
            .take_while(move |one| one.column == number)
            .map(|one| (&*one.first, one.last()))
    }

    /// Whether it has a range of more than one element, which release 0.5 cannot decode.
    #[must_use]
    #[inline]
    pub fn has_long_range(&self) -> bool {
        self.elements.iter().any(|one| one.end != RangeEnd::First)
    }

    /// Wants the whole columns in place of such ranges.
    pub fn widen_long_ranges(&mut self) {
        let long = self
            .elements
            .iter()
            .filter(|one| one.end != RangeEnd::First);
        let long: Self = long.map(|one| one.column).collect();
        self.elements.retain(|one| !long.contains(one.column));
    }

    /// Adds a column as a whole.
    pub fn insert(&mut self, number: ColumnNumber) {
        self.elements.retain(|one| one.column != number);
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
    #[must_use]
    #[inline]
    pub fn has_whole(&self, number: ColumnNumber) -> bool {
        self.contains(number) && self.ranges(number).next().is_none()
    }

    /// Whether the set has a cell: its column as a whole, or this element.
    #[must_use]
    pub fn has_cell(&self, number: ColumnNumber, path: Option<&[u8]>) -> bool {
        let is_listed = |path: &[u8]| {
            let all = &self.elements;
            let at = all.partition_point(|one| one.ends_before(number, path));
            all.get(at)
                .is_some_and(|one| one.starts_by(number, Some(path)))
        };
        self.contains(number) && (path.is_none_or(is_listed) || self.has_whole(number))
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
        let long = self
            .elements
            .iter()
            .filter(|one| one.end != RangeEnd::First);
        put_varint(out, (self.elements.len() + long.count()) as u64);
        for one in &self.elements {
            // A range is its last path and then its first, or its first twice if it is open. Paths ascend otherwise.
            let before = (one.end != RangeEnd::First).then(|| one.last().unwrap_or(&one.first));
            for path in before.into_iter().chain([&*one.first]) {
                out.extend_from_slice(&one.column.0.to_le_bytes());
                put_bytes(out, path);
            }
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
        let mut elements = Vec::<PathRange>::with_capacity(count);
        for _ in 0..count {
            let number = ColumnNumber(u16::from_le_bytes(reader.array().or_truncated(WHAT)?));
            let path = reader.bytes().or_truncated(WHAT)?;
            let is_last_path = |one: &mut PathRange| {
                one.column == number && one.end == RangeEnd::First && *path <= *one.first
            };
            let range = match elements.pop_if(is_last_path) {
                Some(one) if *one.first == *path => PathRange::new(number, path, None),
                Some(one) => PathRange::new(number, path, Some(&*one.first)),
                None => PathRange::new(number, path, Some(path)),
            };
            elements.push(range);
        }
        if !elements.is_sorted_by(|a, b| a.ends_before(b.column, &b.first)) {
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
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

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
        assert!(set.ranges(map).map(|(first, _)| first).eq([b"a", b"b"]));
        assert!(!set.has_long_range());
        let mut out = Vec::new();
        set.encode(&mut out);
        assert_eq!(ColumnSet::decode(&mut Reader::new(&out)).as_ref(), Ok(&set));
        set.insert(map);
        set.insert_element(map, b"a");
        assert!(set.has_whole(map));
        assert!(set.ranges(other).map(|(first, _)| first).eq([b"c"]));
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_set_has_the_elements_of_its_ranges(
            ranges in vec((0..3_u16, 0..12_u8, proptest::option::weighted(0.8, 0..12_u8)), 0..6),
        ) {
            let (mut set, mut joined) = (ColumnSet::new(), ColumnSet::new());
            for (column, first, last) in &ranges {
                let (mut one, last) = (ColumnSet::new(), last.as_ref().map(std::slice::from_ref));
                one.insert_range(ColumnNumber(*column), &[*first], last);
                set.insert_range(ColumnNumber(*column), &[*first], last);
                joined.insert_all(&one);
            }
            prop_assert_eq!(&joined, &set);
            joined.widen_long_ranges();
            prop_assert!(!joined.has_long_range());
            for (column, path) in (0..3_u16).flat_map(|column| (0..13_u8).map(move |path| (column, path))) {
                let expected = ranges.iter().any(|(own, first, last)| {
                    *own == column && (*first..=last.unwrap_or(u8::MAX).max(*first)).contains(&path)
                });
                let has = |set: &ColumnSet| set.has_cell(ColumnNumber(column), Some([path].as_slice()));
                prop_assert_eq!(has(&set), expected);
                prop_assert!(has(&joined) || !expected);
            }
            let mut out = Vec::new();
            set.encode(&mut out);
            prop_assert_eq!(ColumnSet::decode(&mut Reader::new(&out)), Ok(set));
        }
    }
}
