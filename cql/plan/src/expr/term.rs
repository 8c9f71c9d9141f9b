//! Terms: what a statement computes of constants, bound values and, in a selection, of a row.
//!
//! A term of constants alone is serialized once, when the statement is prepared.
//! What is left at bind time is a marker (validated, borrowed), or a constructor or call with one inside.

use std::borrow::Cow;
use std::convert::Infallible;
use std::sync::{Arc, OnceLock};

use cql_types::{
    Bound, CqlType, normalize, push_count, push_element, push_vector_element, validate,
};

use crate::error::{DiagnosticCode, PlanError, PlanErrorKind};
use crate::expr::functions::{Function, Invocation, Nulls, may_be_empty};
use crate::expr::values::{BindContext, BindValues};

/// A larger result of a call is not kept for the other rows of its partition.
const MEMO_BYTES_MAX: usize = 512 << 10;

/// A value or null, once it is computed.
pub(crate) type Memo = OnceLock<Option<Vec<u8>>>;

/// A compiled term; `C` is what it can read of a row, nothing outside of selections.
#[derive(Debug, Clone)]
pub(crate) enum Term<C = Infallible> {
    /// The literal null.
    Null,
    /// Serialized already.
    Constant(Arc<[u8]>),
    /// A marker of this type.
    Marker {
        /// The marker's index in the statement.
        index: usize,
        /// The type of its values.
        ty: CqlType,
        /// The column or argument that it is bound to, for messages.
        name: Arc<str>,
    },
    /// Something of the row.
    Column(C),
    /// A value with parts.
    Parts {
        /// The type of the whole.
        ty: CqlType,
        /// Elements, fields, or keys and values in turn.
        parts: Vec<Term<C>>,
    },
    /// A function with its arguments.
    Call(Box<Call<C>>),
}

/// A call of a function.
#[derive(Debug, Clone)]
pub(crate) struct Call<C> {
    pub(crate) function: &'static Function,
    pub(crate) arguments: Vec<Term<C>>,
    /// The types of the arguments.
    pub(crate) types: Vec<CqlType>,
    /// The type of the result.
    pub(crate) returns: CqlType,
    /// Tells the calls of one statement apart.
    pub(crate) serial: u64,
    /// The index of its [`Memo`], if its result is the same for all rows of a partition.
    pub(crate) memo: Option<usize>,
}

impl<C> Call<C> {
    #[inline]
    fn run<V: BindValues + ?Sized, R: Row<C>>(
        &self,
        row: &R,
        values: &V,
        ctx: &BindContext,
    ) -> Result<Option<Vec<u8>>, PlanError> {
        if self.function.nulls == Nulls::AreSkipped {
            return self.first_value(row, values, ctx);
        }
        let inside = (!self.function.takes_unset()).then_some(ARGUMENTS);
        let arguments = all_set(&self.arguments, inside, row, values, ctx)?;
        let given = Invocation {
            values: &arguments,
            types: &self.types,
            returns: &self.returns,
            ctx,
            serial: self.serial,
        };
        let result = self.function.call(&given);
        result.map_err(|error| self.failed(error))
    }

    /// As in SQL, the arguments behind the result are not evaluated, and so cannot fail.
    #[inline(never)]
    fn first_value<V: BindValues + ?Sized, R: Row<C>>(
        &self,
        row: &R,
        values: &V,
        ctx: &BindContext,
    ) -> Result<Option<Vec<u8>>, PlanError> {
        for (term, ty) in self.arguments.iter().zip(&self.types) {
            let value = term.argument(row, values, ctx)?;
            if let Some(value) = value.filter(|bytes| may_be_empty(ty) || !bytes.is_empty()) {
                return Ok(Some(value.into_owned()));
            }
        }
        Ok(None)
    }

    /// Runs the call unless `memo` has its result.
    fn run_once<'m, V: BindValues + ?Sized, R: Row<C>>(
        &self,
        memo: &'m Memo,
        row: &R,
        values: &V,
        ctx: &BindContext,
    ) -> Result<Bound<Cow<'m, [u8]>>, PlanError> {
        let kept = match memo.get() {
            Some(kept) => kept,
            None => match self.run(row, values, ctx)? {
                Some(bytes) if bytes.len() > MEMO_BYTES_MAX => {
                    return Ok(Bound::Value(Cow::Owned(bytes)));
                }
                result => memo.get_or_init(|| result),
            },
        };
        Ok(match kept {
            Some(bytes) => Bound::Value(Cow::Borrowed(bytes.as_slice())),
            None => Bound::Null,
        })
    }

    /// Names the function in its error.
    #[cold]
    fn failed(&self, mut error: PlanError) -> PlanError {
        if let PlanErrorKind::Calculation(failed) = &mut error.kind
            && let Some(name) = self.function.names.first()
        {
            failed.name = (*name).to_owned();
            failed.argument_types = self.types.iter().map(ToString::to_string).collect();
        }
        error.with_code(DiagnosticCode::Function)
    }
}

/// A row that terms read.
pub(crate) trait Row<C> {
    /// The serialized value; `None` is null.
    fn value(&self, column: &C) -> Option<Cow<'_, [u8]>>;

    /// Where the result of a call is kept for the other rows of the partition.
    fn memo(&self, _index: usize) -> Option<&Memo> {
        None
    }
}

/// Where there is no row.
pub(crate) struct NoRow;

impl Row<Infallible> for NoRow {
    fn value(&self, column: &Infallible) -> Option<Cow<'_, [u8]>> {
        match *column {}
    }
}

impl Term {
    /// The bytes for one request.
    #[inline]
    pub(crate) fn evaluate<'v, V: BindValues + ?Sized>(
        &'v self,
        values: &'v V,
        ctx: &BindContext,
    ) -> Result<Bound<Cow<'v, [u8]>>, PlanError> {
        // The usual case, without going through a large result.
        if let Self::Marker { index, ty, .. } = self
            && ty.is_scalar()
            && let Bound::Value(bytes) = values.get(*index)
            && validate(ty, bytes).is_ok()
        {
            return Ok(Bound::Value(Cow::Borrowed(bytes)));
        }
        self.evaluate_for(&NoRow, values, ctx)
    }
}

impl<C> Term<C> {
    /// Whether this holds of something that it reads of a row.
    pub(crate) fn reads(&self, wanted: &dyn Fn(&C) -> bool) -> bool {
        match self {
            Self::Null | Self::Constant(_) | Self::Marker { .. } => false,
            Self::Column(column) => wanted(column),
            Self::Parts { parts, .. } => parts.iter().any(|part| part.reads(wanted)),
            Self::Call(call) => call.arguments.iter().any(|term| term.reads(wanted)),
        }
    }

    /// Whether it calls a function without arguments, such as `uuid()`. Only those can give another result each time.
    pub(crate) fn is_volatile(&self) -> bool {
        match self {
            Self::Null | Self::Constant(_) | Self::Marker { .. } | Self::Column(_) => false,
            Self::Parts { parts, .. } => parts.iter().any(Self::is_volatile),
            Self::Call(call) => {
                call.arguments.is_empty() || call.arguments.iter().any(Self::is_volatile)
            }
        }
    }

    /// How deep the calls of a function stand inside each other.
    pub(crate) fn nesting(&self, names: &[&str]) -> usize {
        let deepest = |terms: &[Self]| {
            terms
                .iter()
                .map(|term| term.nesting(names))
                .max()
                .unwrap_or(0)
        };
        match self {
            Self::Null | Self::Constant(_) | Self::Marker { .. } | Self::Column(_) => 0,
            Self::Parts { parts, .. } => deepest(parts),
            Self::Call(call) => {
                deepest(&call.arguments) + usize::from(call.function.names == names)
            }
        }
    }

    /// Whether it needs a value that the client binds.
    pub(crate) fn has_marker(&self) -> bool {
        self.last_marker().is_some()
    }

    /// The highest index among its markers.
    pub(crate) fn last_marker(&self) -> Option<usize> {
        let parts = match self {
            Self::Marker { index, .. } => return Some(*index),
            Self::Null | Self::Constant(_) | Self::Column(_) => return None,
            Self::Parts { parts, .. } => parts,
            Self::Call(call) => &call.arguments,
        };
        parts.iter().filter_map(Self::last_marker).max()
    }

    /// Returns the value of the term as an argument of a user-defined function.
    #[inline]
    pub(crate) fn argument<'v, V: BindValues + ?Sized, R: Row<C>>(
        &'v self,
        row: &'v R,
        values: &'v V,
        ctx: &BindContext,
    ) -> Result<Option<Cow<'v, [u8]>>, PlanError> {
        if let Self::Column(column) = self {
            return Ok(row.value(column));
        }
        match self.evaluate_for(row, values, ctx)? {
            Bound::Value(bytes) => Ok(Some(bytes)),
            Bound::Null => Ok(None),
            Bound::Unset => Err(unset_inside(ARGUMENTS)),
        }
    }

    /// How long its bytes are if they are there already; otherwise 0.
    pub(crate) fn known_len<V: BindValues + ?Sized>(&self, values: &V) -> usize {
        match self {
            Self::Constant(bytes) => bytes.len(),
            Self::Marker { index, .. } => match values.get(*index) {
                Bound::Value(bytes) => bytes.len(),
                Bound::Null | Bound::Unset => 0,
            },
            Self::Null | Self::Column(_) | Self::Parts { .. } | Self::Call(_) => 0,
        }
    }

    /// How many terms it is made of.
    pub(crate) fn size(&self) -> usize {
        let parts = match self {
            Self::Null | Self::Constant(_) | Self::Marker { .. } | Self::Column(_) => &[],
            Self::Parts { parts, .. } => parts.as_slice(),
            Self::Call(call) => call.arguments.as_slice(),
        };
        1 + parts.iter().map(Self::size).sum::<usize>()
    }

    /// The bytes for one row and one request.
    pub(crate) fn evaluate_for<'v, V: BindValues + ?Sized, R: Row<C>>(
        &'v self,
        row: &'v R,
        values: &'v V,
        ctx: &BindContext,
    ) -> Result<Bound<Cow<'v, [u8]>>, PlanError> {
        let evaluated: Bound<Cow<'v, [u8]>> = match self {
            Self::Null => Bound::Null,
            Self::Constant(bytes) => Bound::Value(Cow::Borrowed(bytes)),
            Self::Marker { index, ty, name } => match values.get(*index) {
                Bound::Value(bytes) => normalize(ty, bytes).map(Bound::Value).map_err(|error| {
                    PlanError::invalid(format!("Invalid value for {name}: {error}"))
                        .with_code(DiagnosticCode::Value)
                })?,
                Bound::Null => Bound::Null,
                Bound::Unset => Bound::Unset,
            },
            Self::Column(column) => row.value(column).map_or(Bound::Null, Bound::Value),
            Self::Parts { ty, parts } => {
                let inside = "collections, tuples and user types";
                let parts = all_set(parts, Some(inside), row, values, ctx)?;
                Bound::Value(Cow::Owned(serialize(ty, &parts)?))
            }
            Self::Call(call) => match call.memo.and_then(|index| row.memo(index)) {
                Some(memo) => call.run_once(memo, row, values, ctx)?,
                None => match call.run(row, values, ctx)? {
                    Some(bytes) => Bound::Value(Cow::Owned(bytes)),
                    None => Bound::Null,
                },
            },
        };
        Ok(evaluated)
    }
}

impl<C> Term<C> {
    /// The call of a function that does not look at types.
    pub(crate) fn of(function: &'static Function, arguments: Vec<Self>) -> Self {
        Self::Call(Box::new(Call {
            function,
            arguments,
            types: Vec::new(),
            returns: CqlType::Blob,
            serial: 0,
            memo: None,
        }))
    }
}

const ARGUMENTS: &str = "the arguments of a function";

fn unset_inside(inside: &str) -> PlanError {
    PlanError::invalid(format!("unset value is not supported inside {inside}"))
}

/// Terms of which each has a value or is null. One that is unset is refused `inside` something, and else is null.
fn all_set<'v, C, V: BindValues + ?Sized, R: Row<C>>(
    terms: &'v [Term<C>],
    inside: Option<&str>,
    row: &'v R,
    values: &'v V,
    ctx: &BindContext,
) -> Result<Vec<Option<Cow<'v, [u8]>>>, PlanError> {
    let evaluated = terms
        .iter()
        .map(|term| match term.evaluate_for(row, values, ctx)? {
            Bound::Value(bytes) => Ok(Some(bytes)),
            Bound::Null => Ok(None),
            Bound::Unset => inside.map_or(Ok(None), |inside| Err(unset_inside(inside))),
        });
    evaluated.collect()
}

/// The bytes of a whole value, sets and maps in their order.
pub(crate) fn serialize(
    ty: &CqlType,
    parts: &[Option<Cow<'_, [u8]>>],
) -> Result<Vec<u8>, PlanError> {
    let mut out = Vec::new();
    let count = match ty {
        CqlType::List { .. } | CqlType::Set { .. } => Some(parts.len()),
        CqlType::Map { .. } => Some(parts.len() / 2),
        _ => None,
    };
    match (count, ty) {
        (Some(count), _) => {
            push_count(count, &mut out)?;
            for part in parts {
                push_element(Some(present(part.as_deref())?), &mut out)?;
            }
        }
        (None, CqlType::Vector { element, .. }) => {
            let fixed = element.vector_element_len();
            for part in parts {
                push_vector_element(present(part.as_deref())?, fixed, &mut out)?;
            }
        }
        (None, _) => {
            for part in parts {
                push_element(part.as_deref(), &mut out)?;
            }
        }
    }
    match ty {
        CqlType::Set { .. } | CqlType::Map { .. } => Ok(normalize(ty, &out)?.into_owned()),
        _ => Ok(out),
    }
}

fn present(part: Option<&[u8]>) -> Result<&[u8], PlanError> {
    part.ok_or_else(|| PlanError::invalid("null is not supported inside collections"))
}
