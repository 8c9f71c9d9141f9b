//! The values of a running body.

use crate::error::{Failure, NULL_POINTER, Outcome};
use crate::types::{Class, Primitive};

/// A value. A boxed primitive is the primitive itself, since no body can observe its identity.
#[derive(Debug, Clone, Copy, PartialEq, Default)]
#[repr(u64)]
pub(crate) enum Value {
    #[default]
    Null,
    Boolean(bool),
    Byte(i8),
    Short(i16),
    Char(u16),
    Int(i32),
    Long(i64),
    Float(f32),
    Double(f64),
    Class(Class),
    Rounding(Rounding),
    /// A `MathContext`; a precision of zero is unlimited.
    Context(u32, Rounding),
    /// A `LocalDate`, in days since 1970.
    Day(i32),
    /// A constant of an enum, or of a class that is used like one.
    Constant(Class, u8),
    /// The index of an object in the heap.
    Object(u32),
}

/// A `RoundingMode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rounding {
    Up,
    Down,
    Ceiling,
    Floor,
    HalfUp,
    HalfDown,
    HalfEven,
    Unnecessary,
}

impl Rounding {
    pub(crate) const ALL: [Self; 8] = [
        Self::Up,
        Self::Down,
        Self::Ceiling,
        Self::Floor,
        Self::HalfUp,
        Self::HalfDown,
        Self::HalfEven,
        Self::Unnecessary,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Up => "UP",
            Self::Down => "DOWN",
            Self::Ceiling => "CEILING",
            Self::Floor => "FLOOR",
            Self::HalfUp => "HALF_UP",
            Self::HalfDown => "HALF_DOWN",
            Self::HalfEven => "HALF_EVEN",
            Self::Unnecessary => "UNNECESSARY",
        }
    }
}

impl Value {
    pub(crate) fn is_null(self) -> bool {
        matches!(self, Self::Null)
    }

    pub(crate) fn non_null(self) -> Outcome<Self> {
        if self.is_null() {
            Err(self.mismatch())
        } else {
            Ok(self)
        }
    }

    /// The exception for a value that is not of the expected class.
    #[cold]
    pub(crate) fn mismatch(self) -> Failure {
        Failure::bare(if self.is_null() {
            NULL_POINTER
        } else {
            "java.lang.ClassCastException"
        })
    }

    pub(crate) fn primitive(self) -> Option<Primitive> {
        Some(match self {
            Self::Boolean(_) => Primitive::Boolean,
            Self::Byte(_) => Primitive::Byte,
            Self::Short(_) => Primitive::Short,
            Self::Char(_) => Primitive::Char,
            Self::Int(_) => Primitive::Int,
            Self::Long(_) => Primitive::Long,
            Self::Float(_) => Primitive::Float,
            Self::Double(_) => Primitive::Double,
            Self::Null
            | Self::Class(_)
            | Self::Rounding(_)
            | Self::Context(..)
            | Self::Day(_)
            | Self::Constant(..)
            | Self::Object(_) => return None,
        })
    }

    /// Narrows or widens an integer.
    #[inline]
    pub(crate) fn from_integer(number: i64, to: Primitive) -> Self {
        match to {
            Primitive::Boolean => Self::Boolean(number != 0),
            Primitive::Byte => Self::Byte(number as i8),
            Primitive::Short => Self::Short(number as i16),
            Primitive::Char => Self::Char(number as u16),
            Primitive::Int => Self::Int(number as i32),
            Primitive::Long => Self::Long(number),
            Primitive::Float => Self::Float(number as f32),
            Primitive::Double => Self::Double(number as f64),
        }
    }

    #[inline]
    pub(crate) fn integer(self) -> Outcome<i64> {
        Ok(match self {
            Self::Boolean(it) => it.into(),
            Self::Byte(it) => it.into(),
            Self::Short(it) => it.into(),
            Self::Char(it) => it.into(),
            Self::Int(it) => it.into(),
            Self::Long(it) => it,
            _ => return Err(self.mismatch()),
        })
    }

    /// Unboxes it and casts it.
    #[inline]
    pub(crate) fn convert(self, to: Primitive) -> Outcome<Self> {
        let real = match self {
            Self::Float(it) => f64::from(it),
            Self::Double(it) => it,
            _ => return Ok(Self::from_integer(self.integer()?, to)),
        };
        Ok(match to {
            Primitive::Double => Self::Double(real),
            Primitive::Float => Self::Float(real as f32),
            Primitive::Long => Self::Long(real as i64),
            // Java saturates at the range of an int, and then drops bits.
            Primitive::Boolean
            | Primitive::Byte
            | Primitive::Short
            | Primitive::Char
            | Primitive::Int => Self::from_integer((real as i32).into(), to),
        })
    }

    /// The bits of a primitive, with one pattern for every NaN.
    pub(crate) fn bits(self) -> Outcome<i64> {
        match self {
            Self::Float(it) if it.is_nan() => Ok(0x7fc0_0000),
            Self::Double(it) if it.is_nan() => Ok(0x7ff8 << 48),
            Self::Float(it) => Ok((it.to_bits() as i32).into()),
            Self::Double(it) => Ok(it.to_bits() as i64),
            _ => self.integer(),
        }
    }
}
