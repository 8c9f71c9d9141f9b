//! Terms and selectors: everything that has a value.

use std::fmt;

use super::name::{Marker, Name, QualifiedName};
use super::types::TypeName;
use crate::{Span, Spanned};

/// A term (in `VALUES`, `SET`, `WHERE`) or a selector (behind `SELECT`).
///
/// One tree for both; the grammar lets columns, elements, slices and fields into selectors and the references of transactions only.
#[derive(Clone, PartialEq, Eq)]
pub struct Expr {
    /// The expression without its place.
    pub kind: ExprKind,
    /// Where it stands.
    pub span: Span,
}

impl fmt::Debug for Expr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}@{:?}", self.kind, self.span)
    }
}

/// The kinds of [`Expr`].
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ExprKind {
    /// A constant.
    Literal(Literal),
    /// `?` or `:name`.
    Marker(Marker),
    /// `[a, b]`: a list or a vector.
    List(Vec<Expr>),
    /// `{a, b}`, and `{}`, which is an empty set, map or UDT as its receiver wants.
    Set(Vec<Expr>),
    /// `{k: v}` with at least one entry, in the order of the text.
    Map(Vec<(Expr, Expr)>),
    /// `{field: v}` with at least one field, in the order of the text.
    Udt(Vec<(Name, Expr)>),
    /// `(a, b)`. With one element it is a tuple of one or a mere grouping, as its place wants.
    Tuple(Vec<Expr>),
    /// `f(a, b)`, `ks.f(a)`.
    Call {
        /// The function's name.
        function: QualifiedName,
        /// Its arguments, in order.
        arguments: Vec<Expr>,
    },
    /// `count(*)` or `count(1)`.
    CountRows,
    /// `token(a, b)`.
    Token(Vec<Expr>),
    /// `writetime(c)`, `maxwritetime(c)`, `ttl(c)`.
    CellMetadata {
        /// Which fact.
        metadata: CellMetadata,
        /// The column, field or element.
        of: Box<Expr>,
    },
    /// `CAST(x AS t)`.
    Cast {
        /// The value before the conversion.
        value: Box<Expr>,
        /// The type it is converted to.
        to: TypeName,
    },
    /// `(t) x`: says which type a term has, converts nothing.
    TypeHint {
        /// The type that the value must have.
        ty: TypeName,
        /// The term that the hint applies to.
        value: Box<Expr>,
    },
    /// `a + b` and the like.
    Binary {
        /// The operator.
        op: Spanned<ArithmeticOp>,
        /// The left operand.
        left: Box<Expr>,
        /// The right operand.
        right: Box<Expr>,
    },
    /// `-x`, where `x` is not a number or duration (their sign is part of the literal).
    Negate(Box<Expr>),
    /// A column. Selectors and references only.
    Column(Name),
    /// `a.f`. Selectors and references only.
    Field {
        /// A column, or a field of one.
        base: Box<Expr>,
        /// The field's name.
        field: Name,
    },
    /// `c[k]`. Selectors and references only.
    Element {
        /// The map, set or list.
        base: Box<Expr>,
        /// The key of the element.
        key: Box<Expr>,
    },
    /// `c[from..to]`, both ends optional and inclusive. Selectors and references only.
    Slice {
        /// The map, set or list.
        base: Box<Expr>,
        /// The first key.
        from: Option<Box<Expr>>,
        /// The last key.
        to: Option<Box<Expr>>,
    },
}

/// A constant, as text: a number or duration keeps its sign and digits as they were written.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Literal {
    /// `null`.
    Null,
    /// `true`, `false`.
    Boolean(bool),
    /// Decimal digits, perhaps behind a minus sign; of any length.
    Integer(Box<str>),
    /// Digits with a point or an exponent, or `NaN`, `Infinity` in this spelling; perhaps behind a minus sign.
    Float(Box<str>),
    /// The content of `'...'` or `$$...$$`, without quotes and doubled quotes.
    String(Box<str>),
    /// 36 characters, in lower case.
    Uuid(Box<str>),
    /// The hexadecimal digits behind `0x`, as written; perhaps an odd number, perhaps none.
    Blob(Box<str>),
    /// `1y2mo`, `P1Y2M`, `P0001-02-03T04:05:06` as written, perhaps behind a minus sign.
    Duration(Box<str>),
}

impl Literal {
    /// A description for messages: "an integer".
    #[must_use]
    pub const fn describe(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean(_) => "a boolean",
            Self::Integer(_) => "an integer",
            Self::Float(_) => "a floating-point number",
            Self::String(_) => "a string",
            Self::Uuid(_) => "a uuid",
            Self::Blob(_) => "a blob",
            Self::Duration(_) => "a duration",
        }
    }
}

/// Metadata of a cell that a selector can ask for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum CellMetadata {
    /// `writetime(c)`: microseconds since the epoch.
    WriteTime,
    /// `maxwritetime(c)`: the largest write time of a collection.
    MaxWriteTime,
    /// `ttl(c)`: seconds left.
    Ttl,
}

impl CellMetadata {
    /// The name of its function.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::WriteTime => "writetime",
            Self::MaxWriteTime => "maxwritetime",
            Self::Ttl => "ttl",
        }
    }
}

/// An operator between two terms. `*`, `/` and `%` bind closer; all of them to the left.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ArithmeticOp {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
}

impl ArithmeticOp {
    /// The operator as it is written in CQL.
    #[must_use]
    pub const fn symbol(self) -> &'static str {
        match self {
            Self::Add => "+",
            Self::Subtract => "-",
            Self::Multiply => "*",
            Self::Divide => "/",
            Self::Remainder => "%",
        }
    }
}

impl Expr {
    /// Whether it names a column. In the value of a transaction's write or condition, that is a reference.
    #[must_use]
    pub fn has_column(&self) -> bool {
        matches!(self.kind, ExprKind::Column(_))
            || self.max_of_parts(Self::has_column) == Some(true)
    }

    /// Whether it calls a function anywhere.
    #[must_use]
    pub fn has_function_call(&self) -> bool {
        matches!(self.kind, ExprKind::Call { .. })
            || self.max_of_parts(Self::has_function_call) == Some(true)
    }

    /// Whether its outermost operator is `+` or `-`, without parentheses around it.
    #[must_use]
    pub fn is_sum(&self) -> bool {
        matches!(&self.kind, ExprKind::Binary { op, .. } if matches!(op.node, ArithmeticOp::Add | ArithmeticOp::Subtract))
    }

    /// The levels of its tree; costs a look at all of it.
    pub(crate) fn height(&self) -> usize {
        self.max_of_parts(Self::height).unwrap_or(0) + 1
    }

    /// The highest measure among the expressions directly below it.
    fn max_of_parts<T: Ord>(&self, measure: fn(&Self) -> T) -> Option<T> {
        match &self.kind {
            ExprKind::Literal(_)
            | ExprKind::Marker(_)
            | ExprKind::CountRows
            | ExprKind::Column(_) => None,
            ExprKind::List(items)
            | ExprKind::Set(items)
            | ExprKind::Tuple(items)
            | ExprKind::Token(items)
            | ExprKind::Call {
                arguments: items, ..
            } => items.iter().map(measure).max(),
            ExprKind::Map(entries) => entries
                .iter()
                .map(|(key, value)| measure(key).max(measure(value)))
                .max(),
            ExprKind::Udt(fields) => fields.iter().map(|(_, value)| measure(value)).max(),
            ExprKind::CellMetadata { of: only, .. }
            | ExprKind::Cast { value: only, .. }
            | ExprKind::TypeHint { value: only, .. }
            | ExprKind::Negate(only)
            | ExprKind::Field { base: only, .. } => Some(measure(only)),
            ExprKind::Binary { left, right, .. }
            | ExprKind::Element {
                base: left,
                key: right,
            } => Some(measure(left).max(measure(right))),
            ExprKind::Slice { base, from, to } => from
                .iter()
                .chain(to)
                .chain([base])
                .map(|part| measure(part))
                .max(),
        }
    }
}
