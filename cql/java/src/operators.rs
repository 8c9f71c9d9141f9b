//! The operators on promoted primitives, which both constant folding and the interpreter use.

use crate::error::{ARITHMETIC, Failure, Outcome};
use crate::value::Value;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unary {
    Plus,
    Minus,
    Complement,
    Not,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Binary {
    OrElse,
    AndThen,
    Or,
    Xor,
    And,
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    ShiftLeft,
    ShiftRight,
    ShiftUnsigned,
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
}

/// The precedence of `<` and of `instanceof`.
pub(crate) const RELATIONAL: u8 = 7;

/// The symbols and precedences.
pub(crate) const BINARY: [(&str, Binary, u8); 19] = [
    ("||", Binary::OrElse, 1),
    ("&&", Binary::AndThen, 2),
    ("|", Binary::Or, 3),
    ("^", Binary::Xor, 4),
    ("&", Binary::And, 5),
    ("==", Binary::Equal, 6),
    ("!=", Binary::NotEqual, 6),
    ("<", Binary::Less, RELATIONAL),
    ("<=", Binary::LessOrEqual, RELATIONAL),
    (">", Binary::Greater, RELATIONAL),
    (">=", Binary::GreaterOrEqual, RELATIONAL),
    ("<<", Binary::ShiftLeft, 8),
    (">>", Binary::ShiftRight, 8),
    (">>>", Binary::ShiftUnsigned, 8),
    ("+", Binary::Add, 9),
    ("-", Binary::Subtract, 9),
    ("*", Binary::Multiply, 10),
    ("/", Binary::Divide, 10),
    ("%", Binary::Remainder, 10),
];

impl Unary {
    pub(crate) fn apply(self, operand: Value) -> Outcome<Value> {
        Ok(match (self, operand) {
            (Self::Plus, _) => operand,
            (Self::Minus, Value::Int(it)) => Value::Int(it.wrapping_neg()),
            (Self::Minus, Value::Long(it)) => Value::Long(it.wrapping_neg()),
            (Self::Minus, Value::Float(it)) => Value::Float(-it),
            (Self::Minus, Value::Double(it)) => Value::Double(-it),
            (Self::Complement, Value::Int(it)) => Value::Int(!it),
            (Self::Complement, Value::Long(it)) => Value::Long(!it),
            (Self::Not, Value::Boolean(it)) => Value::Boolean(!it),
            _ => return Err(operand.mismatch()),
        })
    }
}

macro_rules! on_integers {
    ($operator:ident, $variant:ident, $a:ident, $b:ident) => {
        Value::$variant(match $operator {
            Self::Add => $a.wrapping_add($b),
            Self::Subtract => $a.wrapping_sub($b),
            Self::Multiply => $a.wrapping_mul($b),
            Self::Divide | Self::Remainder if $b == 0 => {
                return Err(Failure::new(ARITHMETIC, "/ by zero").with_exact_message())
            }
            Self::Divide => $a.wrapping_div($b),
            Self::Remainder => $a.wrapping_rem($b),
            Self::And => $a & $b,
            Self::Or => $a | $b,
            Self::Xor => $a ^ $b,
            Self::ShiftLeft => $a.wrapping_shl($b as u32),
            Self::ShiftRight => $a.wrapping_shr($b as u32),
            Self::ShiftUnsigned => $a.cast_unsigned().wrapping_shr($b as u32).cast_signed(),
            _ => return Ok($operator.compare($a, $b)),
        })
    };
}

macro_rules! on_floats {
    ($operator:ident, $variant:ident, $a:ident, $b:ident) => {
        Value::$variant(match $operator {
            Self::Add => $a + $b,
            Self::Subtract => $a - $b,
            Self::Multiply => $a * $b,
            Self::Divide => $a / $b,
            Self::Remainder => $a % $b,
            _ => return Ok($operator.compare($a, $b)),
        })
    };
}

impl Binary {
    pub(crate) fn symbol(self) -> &'static str {
        BINARY
            .iter()
            .find(|row| row.1 == self)
            .map_or("", |row| row.0)
    }

    /// Applies it to operands of one type, or compares a reference with null.
    #[inline(always)]
    pub(crate) fn apply(self, left: Value, right: Value) -> Outcome<Value> {
        Ok(match (left, right) {
            (Value::Int(a), Value::Int(b)) => on_integers!(self, Int, a, b),
            (Value::Long(a), Value::Long(b)) => on_integers!(self, Long, a, b),
            (Value::Float(a), Value::Float(b)) => on_floats!(self, Float, a, b),
            (Value::Double(a), Value::Double(b)) => on_floats!(self, Double, a, b),
            (Value::Boolean(a), Value::Boolean(b)) => match self {
                Self::And | Self::AndThen => Value::Boolean(a & b),
                Self::Or | Self::OrElse => Value::Boolean(a | b),
                Self::Xor => Value::Boolean(a ^ b),
                _ => self.compare(a, b),
            },
            (Value::Constant(_, a), Value::Constant(_, b)) => self.compare(a, b),
            _ => self.compare(left.is_null(), right.is_null()),
        })
    }

    #[inline(always)]
    fn compare<T: PartialOrd>(self, a: T, b: T) -> Value {
        Value::Boolean(match self {
            Self::Equal => a == b,
            Self::NotEqual => a != b,
            Self::Less => a < b,
            Self::LessOrEqual => a <= b,
            Self::Greater => a > b,
            Self::GreaterOrEqual => a >= b,
            _ => unreachable!("the operands of {self:?} were checked"),
        })
    }
}
