//! A row of the table of functions: what a function takes, what it gives, and how it is called.

use std::borrow::Cow;
use std::fmt;

use cql_types::CqlType;

use crate::error::PlanError;
use crate::expr::values::BindContext;

/// A serialized value, or null.
pub(crate) type FunctionResult = Result<Option<Vec<u8>>, PlanError>;

/// A native function.
pub(crate) struct Function {
    /// Its name, then its older spelling if it has one. Without any only the planner can call it.
    pub(crate) names: &'static [&'static str],
    pub(crate) arguments: &'static [ParameterType],
    pub(crate) returns: ReturnType,
    pub(crate) nulls: Nulls,
    pub(crate) run: fn(&Invocation<'_>) -> FunctionResult,
}

/// The type that an argument must have.
#[derive(Debug, Clone)]
pub(crate) enum ParameterType {
    Is(CqlType),
    /// Of the type of the first argument.
    First,
    Any,
    Number,
    Text,
    /// An integer, or the text of one. A marker is an `int`.
    Quantity,
    Collection,
    Map,
    ListOrSet,
    /// A list or set of numbers.
    Numbers,
    /// A vector of floats.
    Vector,
}

/// The type of a result.
#[derive(Debug, Clone)]
pub(crate) enum ReturnType {
    Is(CqlType),
    /// That of the first argument.
    First,
    /// That of the elements of the first argument.
    Element,
    /// A set of the keys of the first argument.
    Keys,
    /// A list of its values.
    Values,
}

/// The meaning of a null among the arguments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Nulls {
    /// The result is null.
    GiveNull,
    /// The function looks at it.
    AreValues,
    /// The same, and an unset value counts as null.
    AreOpenEnds,
    /// The result is the first argument that is not null.
    AreSkipped,
}

/// The arguments of a call, and everything else that it may depend on.
pub(crate) struct Invocation<'a> {
    pub(crate) values: &'a [Option<Cow<'a, [u8]>>],
    pub(crate) types: &'a [CqlType],
    pub(crate) returns: &'a CqlType,
    pub(crate) ctx: &'a BindContext,
    /// Tells the calls of one statement apart.
    pub(crate) serial: u64,
}

impl Function {
    /// A function of which any null makes the result null.
    pub(super) const fn new(
        names: &'static [&'static str],
        arguments: &'static [ParameterType],
        returns: ReturnType,
        run: fn(&Invocation<'_>) -> FunctionResult,
    ) -> Self {
        Self {
            names,
            arguments,
            returns,
            nulls: Nulls::GiveNull,
            run,
        }
    }

    /// The same, for a function that looks at nulls itself.
    pub(super) const fn with_nulls(mut self) -> Self {
        self.nulls = Nulls::AreValues;
        self
    }

    /// The same, for a slice.
    pub(super) const fn with_open_ends(mut self) -> Self {
        self.nulls = Nulls::AreOpenEnds;
        self
    }

    /// Whether an argument may be unset.
    pub(crate) fn takes_unset(&self) -> bool {
        self.nulls == Nulls::AreOpenEnds
    }

    /// Evaluates the function.
    pub(crate) fn call(&self, given: &Invocation<'_>) -> FunctionResult {
        let has_null = given.values.iter().any(Option::is_none);
        if has_null && self.nulls == Nulls::GiveNull {
            Ok(None)
        } else {
            (self.run)(given)
        }
    }
}

impl fmt::Debug for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.names.first().unwrap_or(&"a part"))
    }
}

impl Invocation<'_> {
    /// The bytes of an argument; none if it is null or was not given.
    pub(super) fn value(&self, index: usize) -> Option<&[u8]> {
        self.values.get(index)?.as_deref()
    }

    /// An argument of a fixed length; none if it is null or empty.
    pub(super) fn fixed<const N: usize>(&self, index: usize) -> Option<[u8; N]> {
        self.value(index)?.try_into().ok()
    }

    /// The type of an argument.
    ///
    /// # Panics
    /// The function has fewer arguments.
    pub(super) fn ty(&self, index: usize) -> &CqlType {
        match self.types.get(index) {
            Some(ty) => ty,
            None => unreachable!("argument {index} of {}", self.types.len()),
        }
    }
}
