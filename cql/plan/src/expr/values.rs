//! The values that a client bound to a statement's markers, and those that the node adds.

use std::ops::Range;
use std::sync::Arc;

use cql_types::{Bound, Seconds, WriteTime};

use crate::error::PlanError;

/// The values of one request, by the index of the marker.
pub trait BindValues {
    /// How many values the client sent.
    fn len(&self) -> usize;

    /// The value of a marker; [`Bound::Unset`] past the end, which [`crate::check_count`] excludes.
    fn get(&self, index: usize) -> Bound<&[u8]>;

    /// Whether the client sent none.
    fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl BindValues for [Bound<&[u8]>] {
    fn len(&self) -> usize {
        <[Bound<&[u8]>]>::len(self)
    }

    fn get(&self, index: usize) -> Bound<&[u8]> {
        <[Bound<&[u8]>]>::get(self, index)
            .copied()
            .unwrap_or(Bound::Unset)
    }
}

/// The node's clock and randomness, read once a request.
#[derive(Debug, Clone, Copy)]
pub struct BindContext {
    /// The write time in µs when the statement has none of its own: the client's, else the node's.
    pub timestamp: WriteTime,
    /// The node's own write time in µs: strictly increasing, never the client's.
    pub node_time: i64,
    /// Now, in seconds since the epoch: for expiry and local deletion times.
    pub now: Seconds,
    /// A number that no other request of the node gets soon: for generated ids.
    pub unique: u64,
    /// The number of the statement in its batch, from 0: elements that it adds to a list come behind those of the
    /// statements before it.
    pub statement: u16,
    /// How much `IN` may ask for.
    pub key_limits: KeyLimits,
}

/// How many keys one statement may name, the combinations of several `IN` counted.
#[derive(Debug, Clone, Copy)]
pub struct KeyLimits {
    /// Partitions.
    pub partitions: u16,
    /// Rows or ranges of each.
    pub rows: u16,
}

impl KeyLimits {
    /// Those of a node that is not told otherwise.
    pub const DEFAULT: Self = Self {
        partitions: 20_000,
        rows: 20_000,
    };
}

impl BindContext {
    /// The context of one statement of a batch.
    ///
    /// # Errors
    /// `INVALID` for more than 65,536 statements.
    pub fn of_statement(&self, index: usize) -> Result<Self, PlanError> {
        let statement = u16::try_from(index)
            .map_err(|_| PlanError::invalid("a batch has at most 65536 statements"))?;
        Ok(Self {
            unique: self.unique.wrapping_add(u64::from(statement)),
            statement,
            ..*self
        })
    }
}

/// Evaluates something that becomes part of the schema, and so must not depend on a request.
pub(crate) fn constant<T: PartialEq>(
    evaluate: impl Fn(&OwnedValues, &BindContext) -> Result<T, PlanError>,
) -> Result<T, PlanError> {
    // More than a day apart, so that `current_date()` differs too.
    let [first, second] = [0_u32, 1_000_000].map(|second| {
        let micros = i64::from(second) * 1_000_000;
        let ctx = BindContext {
            timestamp: WriteTime(micros),
            node_time: micros,
            now: Seconds(second.into()),
            unique: second.into(),
            statement: 0,
            key_limits: KeyLimits::DEFAULT,
        };
        evaluate(&OwnedValues::default(), &ctx)
    });
    match (first?, second?) {
        (first, second) if first == second => Ok(first),
        _ => Err(
            PlanError::invalid("a definition cannot use the current time or a random value")
                .help("write a constant"),
        ),
    }
}

/// The values of a request that has ended its turn.
#[derive(Debug, Clone, Default)]
pub(crate) struct OwnedValues {
    bytes: Box<[u8]>,
    /// Where each value lies in `bytes`.
    ranges: Box<[Bound<Range<usize>>]>,
}

impl OwnedValues {
    pub(crate) fn byte_count(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn of<V: BindValues + ?Sized>(values: &V) -> Arc<Self> {
        Arc::new(Self::copy(values))
    }

    pub(crate) fn copy<V: BindValues + ?Sized>(values: &V) -> Self {
        let lengths = (0..values.len()).map(|index| match values.get(index) {
            Bound::Value(value) => value.len(),
            Bound::Null | Bound::Unset => 0,
        });
        let mut bytes: Vec<u8> = Vec::with_capacity(lengths.sum());
        let ranges = (0..values.len()).map(|index| {
            values.get(index).map(|value| {
                bytes.extend_from_slice(value);
                bytes.len() - value.len()..bytes.len()
            })
        });
        let ranges = ranges.collect();
        Self {
            ranges,
            bytes: bytes.into_boxed_slice(),
        }
    }
}

impl BindValues for OwnedValues {
    fn len(&self) -> usize {
        self.ranges.len()
    }

    fn get(&self, index: usize) -> Bound<&[u8]> {
        let range = self.ranges.get(index).cloned().unwrap_or(Bound::Unset);
        range.map(|range| self.bytes.get(range).unwrap_or_default())
    }
}
