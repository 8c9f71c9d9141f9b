//! Bound values of a request, seen as the planner wants them.

use cql_plan::{BindValues, LiteralValues, PlanError, Variable, check_count};
use cql_protocol::Values;
use cql_types::Bound;

/// The most bytes of values that a request may use by naming them several times.
const REPEATED_BYTES_MAX: usize = 16 << 20;

/// The values of a request: one for each marker of its statement.
pub(crate) enum MarkerValues<'r> {
    /// Sent in the order of the markers.
    Positional(&'r Values<'r>),
    /// Sent by name, and put into that order; or followed by the results of user-defined functions.
    Named(Vec<Bound<&'r [u8]>>),
    /// The literals of the text, for a parameterized statement.
    Literals(&'r LiteralValues),
}

impl<'r> MarkerValues<'r> {
    /// Finds the value of each marker.
    ///
    /// # Errors
    /// `INVALID` if there are too few or too many, or a name is missing.
    #[inline]
    pub(crate) fn new(values: &'r Values<'r>, markers: &[Variable]) -> Result<Self, PlanError> {
        if values.is_named() {
            return by_name(values, markers).map(Self::Named);
        }
        check_count(markers, values.len())?;
        Ok(Self::Positional(values))
    }
}

impl BindValues for MarkerValues<'_> {
    fn len(&self) -> usize {
        match self {
            Self::Positional(values) => values.len(),
            Self::Named(values) => values.len(),
            Self::Literals(values) => values.len(),
        }
    }

    #[inline]
    fn get(&self, index: usize) -> Bound<&[u8]> {
        match self {
            Self::Positional(values) => values.get(index).unwrap_or(Bound::Unset),
            Self::Named(values) => BindValues::get(values.as_slice(), index),
            Self::Literals(values) => values.get(index),
        }
    }
}

/// Puts values sent by name into the order of the markers. Every marker needs one; others are left over.
fn by_name<'a>(
    values: &Values<'a>,
    markers: &[Variable],
) -> Result<Vec<Bound<&'a [u8]>>, PlanError> {
    let of_marker = |name: &str| {
        values.by_name(name).ok_or_else(|| {
            let sent: Vec<&str> = values.iter().filter_map(|(name, _)| name).collect();
            PlanError::invalid(format!(
                "Invalid amount of bind variables: no value is bound to {name}, only to {}",
                sent.join(", ")
            ))
        })
    };
    let bound: Vec<Bound<&'a [u8]>> = markers
        .iter()
        .map(|marker| of_marker(&marker.name))
        .collect::<Result<_, _>>()?;
    let length = |bound: &Bound<&[u8]>| match bound {
        Bound::Value(bytes) => bytes.len(),
        Bound::Null | Bound::Unset => 0,
    };
    let sent: usize = values.iter().map(|(_, value)| length(&value)).sum();
    let used: usize = bound.iter().map(length).sum();
    if used > REPEATED_BYTES_MAX.max(sent) {
        return Err(PlanError::invalid(format!(
            "bound values total {used} bytes including repeated ones, which exceeds the limit of {REPEATED_BYTES_MAX}; bind large values only once"
        )));
    }
    Ok(bound)
}
