//! The types of operators (JLS 15), and the folding of constants.

use crate::check::typed::Typed;
use crate::error::{Compiled, Position};
use crate::interpreter::Op;
use crate::library::language;
use crate::operators::{Binary, Unary};
use crate::types::{Class, Primitive, Type};
use crate::value::Value;

pub(super) fn unary(at: Position, operator: Unary, operand: Typed) -> Compiled<Typed> {
    let ty = match (operator, operand.ty.unboxed()) {
        (Unary::Not, Some(ty @ Primitive::Boolean)) => ty,
        (Unary::Plus | Unary::Minus, Some(ty)) if ty.is_number() => ty.max(Primitive::Int),
        (Unary::Complement, Some(ty)) if ty.is_integral() => ty.max(Primitive::Int),
        _ => return Err(at.error(format!("the operator is undefined for {}", operand.ty))),
    };
    let operand = operand.converted(ty);
    Ok(
        match operand
            .constant()
            .and_then(|value| operator.apply(value).ok())
        {
            Some(value) => Typed::literal(at, value),
            None => Typed {
                branches: operand.branches.map(|(yes, no)| (no, yes)),
                ..operand.then(Type::Primitive(ty), [Op::Unary(operator)])
            },
        },
    )
}

/// The type that both operands are promoted to, and that of the result.
fn promoted(operator: Binary, a: Primitive, b: Primitive) -> Option<(Primitive, Primitive)> {
    let boolean = (!a.is_number() && !b.is_number()).then_some(Primitive::Boolean);
    let number = (a.is_number() && b.is_number()).then_some(a.max(b).max(Primitive::Int));
    let integer = number.filter(|it| it.is_integral());
    let ty = match operator {
        Binary::OrElse | Binary::AndThen => boolean?,
        Binary::Or | Binary::Xor | Binary::And => boolean.or(integer)?,
        Binary::Equal | Binary::NotEqual => return Some((boolean.or(number)?, Primitive::Boolean)),
        Binary::Less | Binary::LessOrEqual | Binary::Greater | Binary::GreaterOrEqual => {
            return Some((number?, Primitive::Boolean));
        }
        // Narrowing the distance keeps the bits that count.
        Binary::ShiftLeft | Binary::ShiftRight | Binary::ShiftUnsigned => {
            integer.map(|_| a.max(Primitive::Int))?
        }
        Binary::Add | Binary::Subtract | Binary::Multiply | Binary::Divide | Binary::Remainder => {
            number?
        }
    };
    Some((ty, ty))
}

/// `is_fresh` says that the left operand is the result of an operator, so that nothing else refers to it.
pub(super) fn binary(
    at: Position,
    operator: Binary,
    left: Typed,
    right: Typed,
    is_fresh: bool,
) -> Compiled<Typed> {
    let (mut left, right) = (left.standalone(), right.standalone());
    if operator == Binary::Add && (left.ty == Type::STRING || right.ty == Type::STRING) {
        left.check_text()?;
        right.check_text()?;
        if !is_fresh || left.ty != Type::STRING {
            left.code.push(Op::Call(language::NEW_TEXT, 1));
        }
        left.code.extend(right.code);
        return Ok(left.then(Type::STRING, [Op::Call(language::APPEND, 2)]));
    }
    let operation = || format!("{} {} {}", left.ty, operator.symbol(), right.ty);
    if matches!(operator, Binary::Equal | Binary::NotEqual)
        && !left.ty.is_primitive()
        && !right.ty.is_primitive()
    {
        let is_enum = left.ty == right.ty && left.ty.class().is_some_and(Class::is_enum);
        if left.ty != Type::Null && right.ty != Type::Null && !is_enum {
            return Err(at.error(format!(
                "{} compares identity, which is not supported; use equals()",
                operation()
            )));
        }
        left.code.extend(right.code);
        return Ok(left.then(Type::BOOLEAN, [Op::Binary(operator)]));
    }
    let (operands, result) = left
        .ty
        .unboxed()
        .zip(right.ty.unboxed())
        .and_then(|(a, b)| promoted(operator, a, b))
        .ok_or_else(|| at.error(format!("{} is undefined", operation())))?;
    let (mut left, mut right) = (left.converted(operands), right.converted(operands));
    if let Some((a, b)) = left.constant().zip(right.constant())
        && let Ok(value) = operator.apply(a, b)
    {
        return Ok(Typed::literal(left.at, value));
    }
    match operator {
        Binary::OrElse | Binary::AndThen => left.code.push(Op::SkipIf(
            operator == Binary::OrElse,
            right.code.len() as isize,
        )),
        Binary::Remainder if !operands.is_integral() => {
            right.code.push(Op::Call(language::FLOAT_REMAINDER, 2))
        }
        _ => right.code.push(Op::Binary(operator)),
    }
    Ok(left.then(Type::Primitive(result), right.code))
}

pub(super) fn instance_of(at: Position, operand: Typed, target: &Type) -> Compiled<Typed> {
    match target {
        Type::Class(class, arguments)
            if arguments.is_empty()
                && (operand.ty.widens_to(target) || target.widens_to(&operand.ty)) =>
        {
            Ok(operand.then(Type::BOOLEAN, [Op::InstanceOf(*class)]))
        }
        _ => Err(at.unsupported(format!("{} instanceof {target}", operand.ty))),
    }
}

fn conditional_type(a: &Typed, b: &Typed) -> Compiled<Type> {
    if a.ty == b.ty {
        return Ok(a.ty.clone());
    }
    if let Some((x, y)) = a.ty.unboxed().zip(b.ty.unboxed())
        && x.is_number() == y.is_number()
    {
        return Ok(Type::Primitive(match x.max(y) {
            _ if a.is_inferred || b.is_inferred => {
                return if x == y {
                    Ok(a.ty.boxed())
                } else {
                    Err(a
                        .at
                        .unsupported("?: between a generic method and another type of number"))
                };
            }
            wider if x == y || wider == Primitive::Short => wider,
            _ if b.ty == Type::INT && b.fits(x) => x,
            _ if a.ty == Type::INT && a.fits(y) => y,
            wider => wider.max(Primitive::Int),
        }));
    }
    let (a, b) = (a.ty.boxed(), b.ty.boxed());
    let supertypes = a
        .class()
        .into_iter()
        .flat_map(Class::ancestors)
        .flat_map(|class| {
            [&a, &b].map(|ty| {
                Type::Class(
                    class,
                    ty.parts().iter().take(class.arity()).cloned().collect(),
                )
            })
        });
    let mut candidates = [a.clone(), b.clone()].into_iter().chain(supertypes);
    // A raw result would fit targets that a generic operand does not.
    let fits = |operand: &Type, ty: &Type| {
        operand.is_subtype(ty) && (!ty.is_raw() || operand.parts().is_empty())
    };
    Ok(candidates
        .find(|ty| fits(&a, ty) && fits(&b, ty))
        .unwrap_or(Type::OBJECT))
}

pub(super) fn conditional(mut condition: Typed, then: Typed, otherwise: Typed) -> Compiled<Typed> {
    let ty = conditional_type(&then, &otherwise)?;
    let is_inferred = then.is_inferred || otherwise.is_inferred;
    let has_primitive = then.ty.unboxed() == otherwise.ty.unboxed()
        && [&then, &otherwise]
            .iter()
            .any(|it| it.has_primitive || it.ty.is_primitive());
    let (then, otherwise) = (then.coerced(&ty), otherwise.coerced(&ty));
    if let (Some(Value::Boolean(holds)), Some(a), Some(b)) =
        (condition.constant(), then.constant(), otherwise.constant())
    {
        return Ok(Typed::literal(condition.at, if holds { a } else { b }));
    }
    condition
        .code
        .push(Op::JumpIf(false, then.code.len() as isize + 1));
    condition.code.extend(then.code);
    condition.code.push(Op::Skip(otherwise.code.len() as isize));
    Ok(Typed {
        is_inferred,
        has_primitive,
        ..condition.then(ty, otherwise.code)
    })
}

/// The value that a compound assignment stores. An increment or decrement has no operand.
pub(super) fn compound(old: Typed, operator: Binary, operand: Option<Typed>) -> Compiled<Typed> {
    let (at, ty) = (old.at, old.ty.clone());
    match (operand, ty.unboxed()) {
        (None, None) => Err(at.error(format!("++ and -- are undefined for {ty}"))),
        (None, Some(to)) => {
            Ok(binary(at, operator, old, Typed::literal(at, Value::Int(1)), false)?.converted(to))
        }
        (Some(_), None) if ty != Type::STRING => {
            Err(at.unsupported(format!("{}= on {ty}", operator.symbol())))
        }
        (Some(operand), _) => binary(at, operator, old, operand, false)?.cast_to(&ty),
    }
}

pub(super) fn array(at: Position, element: &Type, elements: Vec<Typed>) -> Typed {
    let pack = Op::Array(
        element.unboxed().filter(|_| element.is_primitive()),
        elements.len(),
    );
    let code = elements
        .into_iter()
        .flat_map(|it| it.coerced(element).code)
        .chain([pack]);
    Typed::new(at, Type::Array(element.clone().into()), code.collect())
}

/// The element type of an array.
pub(super) fn element_of(array: &Typed) -> Compiled<Type> {
    match &array.ty {
        Type::Array(element) => Ok(Type::clone(element)),
        other => Err(array.at.error(format!("{other} is not an array"))),
    }
}
