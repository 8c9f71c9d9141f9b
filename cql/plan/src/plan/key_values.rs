//! `=` and `IN`: the values that key columns may have, alone or together.

use std::sync::Arc;

use crate::expr::{FIELD, ONLY_FIELDS, Term};

/// The values that one column may have.
#[derive(Debug, Clone)]
pub(crate) enum ValueSet {
    /// `= term`.
    One(Term),
    /// `IN (term, ...)`.
    Many(Vec<Term>),
    /// `IN ?`: a marker of a list.
    List(Term),
}

/// The values that several columns may have together.
#[derive(Debug, Clone)]
pub(crate) enum TupleSet {
    /// `= (term, ...)`.
    One(TupleTerm),
    /// `IN ((term, ...), ...)`.
    Many(Vec<TupleTerm>),
    /// `IN ?`: a marker of a list of tuples.
    List(Term),
}

/// A tuple that is compared with several columns.
#[derive(Debug, Clone)]
pub(crate) enum TupleTerm {
    /// Written out.
    Terms(Vec<Term>),
    /// A marker of a tuple.
    Marker(Term),
}

impl ValueSet {
    /// The one term of an equality.
    pub(crate) fn single(&self) -> Option<&Term> {
        match self {
            Self::One(term) => Some(term),
            Self::Many(_) | Self::List(_) => None,
        }
    }

    /// Whether it is an equality, or an IN with one value.
    pub(crate) fn is_single_valued(&self) -> bool {
        match self {
            Self::One(_) => true,
            Self::Many(terms) => terms.len() == 1,
            Self::List(_) => false,
        }
    }
}

impl TupleSet {
    /// As [`ValueSet::is_single_valued`].
    pub(crate) fn is_single_valued(&self) -> bool {
        matches!(self, Self::One(_)) || matches!(self, Self::Many(tuples) if tuples.len() == 1)
    }

    /// The same as a choice for each column; none if only the columns together have it.
    pub(crate) fn by_column(self, width: usize) -> Option<Vec<ValueSet>> {
        match self {
            Self::One(tuple) => Some(tuple.fields(width).map(ValueSet::One).collect()),
            Self::Many(mut tuples) if tuples.len() == 1 => {
                let tuple = tuples.pop()?;
                Some(tuple.fields(width).map(ValueSet::One).collect())
            }
            Self::Many(tuples) if width == 1 => {
                let terms = tuples.into_iter().flat_map(|tuple| tuple.fields(width));
                Some(vec![ValueSet::Many(terms.collect())])
            }
            Self::List(tuples) if width == 1 => Some(vec![ValueSet::List(unwrapped(tuples))]),
            Self::Many(_) | Self::List(_) => None,
        }
    }
}

impl TupleTerm {
    /// Each of its values.
    fn fields(self, width: usize) -> impl Iterator<Item = Term> {
        let (terms, marker) = match self {
            Self::Terms(terms) => (terms, None),
            Self::Marker(marker) => (Vec::new(), Some(marker)),
        };
        let fields = marker.into_iter().flat_map(move |marker| {
            let fields = (0_i32..).take(width);
            fields.map(move |number| field(marker.clone(), number))
        });
        terms.into_iter().chain(fields)
    }
}

/// A field of a tuple that the client binds.
fn field(tuple: Term, number: i32) -> Term {
    // The type of the whole is in the marker, which also checks it.
    let index = Term::Constant(Arc::from(number.to_be_bytes()));
    Term::of(&FIELD, vec![tuple, index])
}

/// A list of the only fields of tuples.
fn unwrapped(tuples: Term) -> Term {
    Term::of(&ONLY_FIELDS, vec![tuples])
}
