//! The operands of `IN` in a filter, which are sorted once they have been searched a few times.

use std::fmt;
use std::ops::Deref;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering};

use bytes::Bytes;
use cql_types::{CqlType, compare, validate};

/// The largest number of operands that are always searched one by one.
const FEW: usize = 8;

/// Sorting costs about as much as so many linear searches, so a read of fewer rows does without it.
const LINEAR_SEARCHES: u32 = 8;

/// Serialized values in the order of the statement. The clones of a filter share them, and so their order.
pub struct InList {
    values: Vec<Bytes>,
    searches: AtomicU32,
    /// `None` within if a value is not of the type, since only valid ones have a total order.
    sorted: OnceLock<Option<Box<Sorted>>>,
}

struct Sorted {
    /// Only the replica knows it, and a change of the schema may replace it.
    ty: CqlType,
    positions: Vec<usize>,
}

impl InList {
    /// Whether one of them equals a value in the order of its type.
    pub(super) fn has_equal(&self, ty: &CqlType, value: &[u8]) -> bool {
        match self.sorted_by(ty) {
            Some(positions) => positions
                .binary_search_by(|at| compare(ty, self.value_at(*at), value))
                .is_ok(),
            None => self
                .values
                .iter()
                .any(|one| compare(ty, value, one).is_eq()),
        }
    }

    fn value_at(&self, position: usize) -> &[u8] {
        self.values.get(position).map_or(&[], |value| &value[..])
    }

    fn sorted_by(&self, ty: &CqlType) -> Option<&[usize]> {
        if self.values.len() <= FEW
            || self.sorted.get().is_none()
                && self.searches.fetch_add(1, Ordering::Relaxed) < LINEAR_SEARCHES
        {
            return None;
        }
        let sorted = self.sorted.get_or_init(|| {
            let is_valid = |value: &Bytes| value.is_empty() || validate(ty, value).is_ok();
            self.values.iter().all(is_valid).then(|| {
                let mut positions = Vec::from_iter(0..self.values.len());
                positions
                    .sort_unstable_by(|a, b| compare(ty, self.value_at(*a), self.value_at(*b)));
                let ty = ty.clone();
                Box::new(Sorted { ty, positions })
            })
        });
        let sorted = sorted.as_deref().filter(|sorted| sorted.ty == *ty)?;
        Some(&sorted.positions)
    }
}

impl From<Vec<Bytes>> for InList {
    fn from(values: Vec<Bytes>) -> Self {
        Self {
            values,
            searches: AtomicU32::new(0),
            sorted: OnceLock::new(),
        }
    }
}

impl FromIterator<Bytes> for InList {
    fn from_iter<I: IntoIterator<Item = Bytes>>(values: I) -> Self {
        Self::from(Vec::from_iter(values))
    }
}

impl Deref for InList {
    type Target = [Bytes];

    fn deref(&self) -> &[Bytes] {
        &self.values
    }
}

impl Clone for InList {
    fn clone(&self) -> Self {
        Self::from(self.values.clone())
    }
}

impl PartialEq for InList {
    fn eq(&self, other: &Self) -> bool {
        self.values == other.values
    }
}

impl Eq for InList {}

impl fmt::Debug for InList {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&self.values, f)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// Varints and booleans have equal values with other bytes, and most of these bytes are no `smallint`.
        #[test]
        fn it_finds_what_a_linear_search_finds(
            values in vec(vec(prop_oneof![0..3_u8, 254..=255_u8], 0..3), 0..40),
            wanted in vec(vec(prop_oneof![0..3_u8, 254..=255_u8], 0..3), 30),
        ) {
            for ty in [CqlType::Varint, CqlType::Blob, CqlType::Boolean, CqlType::SmallInt] {
                let list = InList::from_iter(values.iter().cloned().map(Bytes::from));
                for value in &wanted {
                    let expected = values.iter().any(|one| compare(&ty, value, one).is_eq());
                    prop_assert_eq!(list.has_equal(&ty, value), expected);
                }
            }
        }
    }

    #[test]
    fn a_long_list_is_sorted_for_one_type_after_a_few_searches() {
        let int = |number: i32| Bytes::copy_from_slice(&number.to_be_bytes());
        let list = InList::from_iter((-50..50).map(|number| int(number * -2)));
        assert!(list.has_equal(&CqlType::Int, &int(4)) && list.sorted.get().is_none());
        for number in -98..=100 {
            assert_eq!(list.has_equal(&CqlType::Int, &int(number)), number % 2 == 0);
        }
        assert!(list.sorted_by(&CqlType::Int).is_some());
        assert!(list.sorted_by(&CqlType::Blob).is_none());
        assert!(list.has_equal(&CqlType::Blob, &int(-98)));
    }
}
