//! The literals of a text, as the values of a plan that has markers in their place.

use std::ops::Range;

use cql_syntax::LiteralToken;
use cql_types::{Bound, CqlType, parse_scalar_into, validate};

use crate::expr::constant::is_now;
use crate::expr::values::BindValues;

/// For each literal of a shape, the type of the marker that has replaced it. A literal without a
/// marker is a constant of the plan, which then serves only texts that spell it in the same way.
#[derive(Debug, Clone)]
pub struct LiteralTypes(pub(crate) Box<[Option<CqlType>]>);

impl LiteralTypes {
    /// Whether some literals are constants of the plan.
    #[must_use]
    pub fn has_constants(&self) -> bool {
        self.0.iter().any(Option::is_none)
    }

    /// The bytes that the types take on the heap.
    #[must_use]
    pub fn bytes(&self) -> usize {
        size_of_val(&*self.0)
    }

    /// Appends the literals that are constants to the shape of `text`, which makes it the key of
    /// the plan. Each literal adds the byte `0xff`, so the key also says which ones are constants.
    pub fn push_constants(&self, text: &str, literals: &[LiteralToken], key: &mut Vec<u8>) {
        for (ty, literal) in self.0.iter().zip(literals) {
            key.push(0xff);
            if ty.is_none() {
                key.extend_from_slice(literal.span.text(text).as_bytes());
            }
        }
    }

    /// Replaces `values` with those of the literals of `text`, which has the key of the plan.
    ///
    /// Returns `false` if a literal is invalid, or means something else than a bound value would.
    /// The text then needs a plan of its own.
    #[must_use]
    pub fn convert(
        &self,
        text: &str,
        literals: &[LiteralToken],
        values: &mut LiteralValues,
    ) -> bool {
        assert_eq!(self.0.len(), literals.len(), "the text has another shape");
        values.bytes.clear();
        values.ranges.clear();
        self.0.iter().zip(literals).all(|(ty, literal)| {
            ty.as_ref()
                .is_none_or(|ty| values.push(ty, &literal.content(text)))
        })
    }
}

/// The serialized literals of one text, in buffers that serve the next text too.
#[derive(Debug, Default)]
pub struct LiteralValues {
    bytes: Vec<u8>,
    /// The place of each marker's value in `bytes`.
    ranges: Vec<Range<usize>>,
}

impl LiteralValues {
    /// Adds the value of a literal, and returns whether it can stand for that literal.
    fn push(&mut self, ty: &CqlType, content: &str) -> bool {
        let start = self.bytes.len();
        if is_now(ty, content) || parse_scalar_into(ty, content, &mut self.bytes).is_err() {
            return false;
        }
        self.ranges.push(start..self.bytes.len());
        let value = self.bytes.get(start..).unwrap_or_default();
        // A vector rejects such an empty element: a constant always, but a marker only if the
        // vector is evaluated.
        let lacks_bytes = value.is_empty() && ty.fixed_len().is_some();
        // Binding validates the values of markers, and not constants.
        !lacks_bytes && validate(ty, value).is_ok()
    }
}

impl BindValues for LiteralValues {
    fn len(&self) -> usize {
        self.ranges.len()
    }

    #[inline]
    fn get(&self, index: usize) -> Bound<&[u8]> {
        let range = self.ranges.get(index);
        let value = range.and_then(|range| self.bytes.get(range.clone()));
        value.map_or(Bound::Unset, Bound::Value)
    }
}
