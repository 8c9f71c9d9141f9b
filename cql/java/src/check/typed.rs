//! A checked expression, and its conversions (JLS 5).

use crate::error::{Compiled, Position};
use crate::interpreter::Op;
use crate::types::{Class, Primitive, Type};
use crate::value::Value;

/// A bit for each variable that is definitely assigned. All are set where control cannot arrive.
pub(super) type Assigned = u128;

pub(super) struct Typed {
    pub(super) at: Position,
    pub(super) ty: Type,
    /// It pushes one value.
    pub(super) code: Vec<Op>,
    /// What is assigned when it is true and when it is false, if they differ.
    pub(super) branches: Option<(Assigned, Assigned)>,
    /// Whether it calls a generic method, which makes `?:` around it keep references.
    pub(super) is_inferred: bool,
    /// Whether it is such a `?:` with a primitive operand. It stays boxed only where it is assigned or passed.
    pub(super) has_primitive: bool,
    /// Whether the member that it ends with is newer than release 0.5, and the checked exception that it declares.
    pub(super) is_new: bool,
    pub(super) throws: Option<Class>,
}

impl Typed {
    pub(super) fn new(at: Position, ty: Type, code: Vec<Op>) -> Self {
        Self {
            at,
            ty,
            code,
            branches: None,
            is_inferred: false,
            has_primitive: false,
            is_new: false,
            throws: None,
        }
    }

    pub(super) fn literal(at: Position, value: Value) -> Self {
        // A class file has one NaN, whichever the processor computes.
        let value = match value {
            Value::Float(it) if it.is_nan() => Value::Float(f32::NAN),
            Value::Double(it) if it.is_nan() => Value::Double(f64::NAN),
            _ => value,
        };
        Self::new(
            at,
            value.primitive().map_or(Type::Null, Type::Primitive),
            vec![Op::Push(value)],
        )
    }

    /// Appends instructions that turn it into a value of another type.
    pub(super) fn then(mut self, ty: Type, ops: impl IntoIterator<Item = Op>) -> Self {
        self.code.extend(ops);
        Self::new(self.at, ty, self.code)
    }

    /// The value of a constant expression of a primitive type.
    pub(super) fn constant(&self) -> Option<Value> {
        match *self.code {
            [Op::Push(value)] if self.ty.is_primitive() => Some(value),
            _ => None,
        }
    }

    pub(super) fn string_literal(&self) -> Option<&[u16]> {
        match &*self.code {
            [Op::Text(text)] if self.ty == Type::STRING => Some(text),
            _ => None,
        }
    }

    /// Unboxes and casts, without a check.
    pub(super) fn converted(self, to: Primitive) -> Self {
        if self.ty == Type::Primitive(to) {
            return self;
        }
        match self.constant().and_then(|value| value.convert(to).ok()) {
            Some(value) => Self::literal(self.at, value),
            None => self.then(Type::Primitive(to), [Op::Convert(to)]),
        }
    }

    /// It as the operand of an operator or a cast, which give it no target type.
    pub(super) fn standalone(self) -> Self {
        match self.ty.unboxed().filter(|_| self.has_primitive) {
            Some(ty) => self.converted(ty),
            None => self,
        }
    }

    /// Converts it to a type that it is known to convert to.
    pub(super) fn coerced(self, target: &Type) -> Self {
        if let Type::Primitive(to) = target {
            self.converted(*to)
        } else {
            self.then(target.clone(), [])
        }
    }

    /// Whether it is a constant no wider than an int that a type below int can hold.
    pub(super) fn fits(&self, to: Primitive) -> bool {
        to.is_number()
            && to < Primitive::Int
            && self.ty.widens_to(&Type::INT)
            && self
                .constant()
                .is_some_and(|value| value.convert(to).and_then(Value::integer) == value.integer())
    }

    pub(super) fn assigned_to(self, target: &Type) -> Compiled<Self> {
        match target.unboxed() {
            _ if self.ty.converts_to(target) => Ok(self.coerced(target)),
            Some(to) if self.fits(to) => Ok(self.converted(to).coerced(target)),
            _ => Err(self
                .at
                .error(format!("cannot convert from {} to {target}", self.ty))),
        }
    }

    pub(super) fn cast_to(self, target: &Type) -> Compiled<Self> {
        let (source, boxed) = (self.ty.settled(), target.boxed());
        let cast = match (&source, target, boxed.class()) {
            (Type::Primitive(from), Type::Primitive(to), _)
                if from.is_number() == to.is_number() =>
            {
                self
            }
            _ if source.converts_to(target) => self,
            (_, _, Some(class)) if boxed.widens_to(&source) => self.then(boxed, [Op::Cast(class)]),
            _ => {
                return Err(self
                    .at
                    .error(format!("cannot cast from {source} to {target}")));
            }
        };
        Ok(cast.coerced(target).then(target.clone(), []))
    }

    /// Checks an element, since a raw type lets any object into a collection, and through one into an array.
    pub(super) fn with_class_check(mut self) -> Self {
        match self.ty {
            Type::Primitive(ty) => self.code.push(Op::Convert(ty)),
            Type::Class(class, _) if class != Class::Object => self.code.push(Op::Cast(class)),
            _ => {}
        }
        self
    }

    pub(super) fn check_text(&self) -> Compiled<()> {
        if self.ty.consists_of(Class::has_text) {
            Ok(())
        } else {
            Err(self
                .at
                .unsupported(format!("converting {} to a string", self.ty)))
        }
    }
}
