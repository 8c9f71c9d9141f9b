//! Chooses among the overloads of the library, and infers type arguments (JLS 15.12).

use std::collections::BTreeMap;

use crate::check::operations;
use crate::check::typed::Typed;
use crate::error::{Compiled, Position};
use crate::interpreter::Op;
use crate::library::{Member, MemberKind, members};
use crate::limits::TYPE_PARTS_MAX;
use crate::runtime::heap::Heap;
use crate::types::{Class, Type, listed};
use crate::value::Value;

/// Java takes the first phase in which any overload applies.
#[derive(Clone, Copy, PartialEq)]
enum Phase {
    Strict,
    Boxing,
    VariableArity,
}

/// The type variables of one call. One that is still inferred is missing, or is a [`Type::AtLeast`].
#[derive(Clone, Default)]
struct Bindings(BTreeMap<char, Type>);

fn variables(class: Class) -> std::str::Chars<'static> {
    match class.arity() {
        0 => "",
        1 => "E",
        _ => "KV",
    }
    .chars()
}

impl Bindings {
    fn of(class: Class, ty: &Type) -> Self {
        Self(
            variables(class)
                .zip(
                    ty.parts()
                        .iter()
                        .cloned()
                        .chain(std::iter::repeat(Type::OBJECT)),
                )
                .collect(),
        )
    }

    fn bind(&mut self, name: char, actual: &Type) -> bool {
        let actual = if let Type::AtLeast(bound) = actual {
            bound
        } else {
            actual
        };
        let bound = match self.0.get(&name) {
            None if name == 'C' && !actual.class().is_some_and(Class::is_comparable) => {
                return false;
            }
            None if matches!(name, 'C' | 'X' | 'Y') => actual.clone(),
            Some(Type::AtLeast(bound)) if actual.is_raw() != bound.is_raw() => return false,
            Some(Type::AtLeast(bound)) if !bound.is_subtype(actual) => {
                return actual.is_subtype(bound);
            }
            None | Some(Type::AtLeast(_)) => Type::AtLeast(actual.clone().into()),
            Some(exact) => return actual.is_subtype(exact),
        };
        self.0.insert(name, bound);
        true
    }

    fn accepts(&mut self, formal: &Type, actual: &Type, phase: Phase) -> bool {
        if phase == Phase::Strict && formal.is_primitive() != actual.is_primitive() {
            return false;
        }
        match (formal, actual) {
            (Type::Variable(name), _) => match self.0.get(name) {
                None | Some(Type::AtLeast(_)) => self.bind(*name, &actual.boxed()),
                Some(exact) => actual.converts_to(exact),
            },
            (Type::Array(formal), Type::Array(actual)) => match **formal {
                Type::Variable(name) => {
                    !actual.is_primitive() && self.0.insert(name, Type::clone(actual)).is_none()
                }
                _ => actual.is_subtype(formal) && (formal == actual || !actual.is_primitive()),
            },
            // The class that a setter takes must cover the value before it.
            (Type::Class(Class::Class, formals), Type::Class(Class::Class, actuals))
                if let ([Type::Variable(name)], [actual]) = (&**formals, &**actuals)
                    && let Some(Type::AtLeast(bound)) = self.0.get(name) =>
            {
                bound.widens_to(actual)
            }
            // An unchecked conversion fits any type arguments, and infers none.
            (Type::Class(class, formals), Type::Class(own, _)) if actual.is_raw() => {
                for formal in formals {
                    if let Type::Variable(name) = formal {
                        self.0.entry(*name).or_insert(Type::OBJECT);
                    }
                }
                own.extends(*class)
            }
            (Type::Class(class, formals), Type::Class(own, _)) if !formals.is_empty() => {
                own.extends(*class)
                    && formals.iter().zip(Self::of(*own, actual).0.values()).all(
                        |(formal, actual)| match formal {
                            Type::Variable(name) => self.bind(*name, actual),
                            _ => actual.settled().is_subtype(formal),
                        },
                    )
            }
            _ => actual.converts_to(formal),
        }
    }

    fn substitute(&self, ty: &Type) -> Type {
        match ty {
            Type::Variable(name) => self
                .0
                .get(name)
                .cloned()
                .unwrap_or_else(|| Type::AtLeast(Type::Null.into())),
            Type::Class(class, arguments) => Type::Class(
                *class,
                arguments.iter().map(|it| self.substitute(it)).collect(),
            ),
            _ => ty.clone(),
        }
    }
}

struct Choice {
    member: &'static Member,
    phase: Phase,
    /// The type of the parameter that takes each argument.
    formals: Vec<Type>,
    bindings: Bindings,
}

fn applicable(
    member: &'static Member,
    phase: Phase,
    mut bindings: Bindings,
    actuals: &[Type],
) -> Option<Choice> {
    let mut formals = member.parameters.clone();
    if phase == Phase::VariableArity {
        let last = formals.pop().filter(|_| member.is_variadic)?;
        formals.resize(
            actuals.len().max(formals.len()),
            last.parts().first()?.clone(),
        );
    }
    let applies = formals.len() == actuals.len()
        && formals
            .iter()
            .zip(actuals)
            .all(|(formal, actual)| bindings.accepts(formal, actual, phase));
    applies.then_some(Choice {
        member,
        phase,
        formals,
        bindings,
    })
}

fn choose(
    at: Position,
    class: Class,
    kind: MemberKind,
    name: &str,
    bindings: &Bindings,
    arguments: &[Typed],
) -> Compiled<Choice> {
    let actuals = Vec::from_iter(arguments.iter().map(|it| it.ty.clone()));
    let owners = class
        .ancestors()
        .filter(|owner| kind == MemberKind::Instance || *owner == class);
    let candidates = Vec::from_iter(
        owners
            .flat_map(members)
            .filter(|member| member.kind == kind && member.name == name),
    );
    let call = || match kind {
        MemberKind::Constructor => format!("new {name}({})", listed(&actuals)),
        MemberKind::Instance | MemberKind::Static | MemberKind::Field => {
            format!("{}.{name}({})", class.name(), listed(&actuals))
        }
    };
    for phase in [Phase::Strict, Phase::Boxing, Phase::VariableArity] {
        let mut choices = Vec::from_iter(
            candidates
                .iter()
                .filter_map(|member| applicable(member, phase, bindings.clone(), &actuals)),
        );
        let is_best = |choice: &Choice| {
            choices.iter().all(|other| {
                choice
                    .formals
                    .iter()
                    .zip(&other.formals)
                    .all(|(a, b)| a == b || a.widens_to(b))
            })
        };
        match choices.iter().position(is_best) {
            Some(best) => return Ok(choices.swap_remove(best)),
            None if choices.is_empty() => {}
            None => return Err(at.error(format!("{} is ambiguous; cast the arguments", call()))),
        }
    }
    if candidates.is_empty() {
        return Err(at.unsupported(call()));
    }
    let forms = Vec::from_iter(
        candidates
            .iter()
            .map(|member| format!("({})", listed(&member.parameters))),
    );
    Err(at.error(format!(
        "{} matches none of the supported forms: {}",
        call(),
        forms.join(", ")
    )))
}

fn check_argument(member: &Member, formal: &Type, argument: &Typed) -> Compiled<()> {
    // Null could also fit an overload that the library lacks, which Java might prefer or find ambiguous.
    let takes_null = matches!(formal, Type::Variable(_) | Type::Class(Class::Object, _))
        || member.name.starts_with("set") && formal.class() != Some(Class::Class);
    match member.name.as_str() {
        _ if argument.ty == Type::Null && !takes_null => Err(argument.at.unsupported(format!(
            "null without a cast as an argument of {}",
            member.name
        ))),
        "append" | "format" | "insert" | "toString" | "valueOf" if *formal == Type::OBJECT => {
            argument.check_text()
        }
        _ => Ok(()),
    }
}

/// `receiver` is the code of the first argument, if the member has one besides its parameters.
fn invoke(
    at: Position,
    choice: &Choice,
    receiver: Option<Vec<Op>>,
    mut arguments: Vec<Typed>,
    result: Type,
) -> Compiled<Typed> {
    let member = choice.member;
    if result.size() > TYPE_PARTS_MAX {
        return Err(at.unsupported(format!("a type of more than {TYPE_PARTS_MAX} parts")));
    }
    choice
        .formals
        .iter()
        .zip(&arguments)
        .try_for_each(|(formal, argument)| check_argument(member, formal, argument))?;
    let first_string = choice
        .formals
        .iter()
        .zip(&arguments)
        .find(|(formal, _)| **formal == Type::STRING);
    let literal = first_string.and_then(|(_, it)| it.string_literal());
    if let Some(((_, argument), text)) = first_string.zip(literal) {
        member
            .check_literal(text)
            .map_err(|it| it.at(argument.at))?;
    }
    let is_new = member.is_new_with(literal);
    if choice.phase == Phase::VariableArity {
        let rest = arguments.split_off(member.parameters.len() - 1);
        arguments.push(operations::array(at, &Type::OBJECT, rest));
    }
    let count = arguments.len() + usize::from(receiver.is_some());
    let mut code = receiver.unwrap_or_default();
    code.extend(
        arguments
            .into_iter()
            .zip(&member.parameters)
            .flat_map(|(argument, formal)| argument.coerced(formal).code),
    );
    code.push(Op::Call(member.native, count));
    let typed = match member.returns {
        Type::Variable(name) => Typed {
            is_inferred: !"EKV".contains(name),
            ..Typed::new(at, result.settled(), code).with_class_check()
        },
        _ => Typed::new(at, result, code),
    };
    Ok(Typed {
        is_new,
        throws: member.throws(),
        ..typed
    })
}

pub(super) fn method(
    at: Position,
    receiver: Typed,
    name: &str,
    arguments: Vec<Typed>,
) -> Compiled<Typed> {
    let ty = receiver.ty.settled();
    let class = ty
        .class()
        .ok_or_else(|| at.error(format!("cannot call {name}() on the type {ty}")))?;
    match name {
        "toString" => receiver.check_text()?,
        "hashCode" if !ty.consists_of(Class::has_hash_code) => {
            return Err(at.unsupported(format!("{ty}.hashCode()")));
        }
        _ => {}
    }
    let choice = choose(
        at,
        class,
        MemberKind::Instance,
        name,
        &Bindings::of(class, &ty),
        &arguments,
    )?;
    let result = match &choice.member.returns {
        Type::Class(class, _) if ty.is_raw() => Type::plain(*class),
        declared => choice.bindings.substitute(declared),
    };
    invoke(receiver.at, &choice, Some(receiver.code), arguments, result)
}

pub(super) fn static_method(
    at: Position,
    class: Class,
    name: &str,
    arguments: Vec<Typed>,
) -> Compiled<Typed> {
    let choice = choose(
        at,
        class,
        MemberKind::Static,
        name,
        &Bindings::default(),
        &arguments,
    )?;
    invoke(
        at,
        &choice,
        None,
        arguments,
        choice.bindings.substitute(&choice.member.returns),
    )
}

pub(super) fn constructor(
    at: Position,
    ty: &Type,
    is_diamond: bool,
    arguments: Vec<Typed>,
) -> Compiled<Typed> {
    let class = ty
        .class()
        .ok_or_else(|| at.error(format!("{ty} has no constructor")))?;
    let (bindings, result) = if is_diamond {
        (
            Bindings::default(),
            Type::Class(class, variables(class).map(Type::Variable).collect()),
        )
    } else {
        (Bindings::of(class, ty), ty.clone())
    };
    let choice = choose(
        at,
        class,
        MemberKind::Constructor,
        class.name(),
        &bindings,
        &arguments,
    )?;
    invoke(
        at,
        &choice,
        Some(vec![Op::Push(Value::Class(class))]),
        arguments,
        choice.bindings.substitute(&result),
    )
}

pub(super) fn static_field(at: Position, class: Class, name: &str) -> Compiled<Typed> {
    if name == "class" {
        return Ok(Typed::new(
            at,
            Type::Class(Class::Class, vec![Type::plain(class)]),
            vec![Op::Push(Value::Class(class))],
        ));
    }
    let field = class
        .ancestors()
        .take(if class.extends(Class::Calendar) { 2 } else { 1 })
        .flat_map(members)
        .find(|member| member.kind == MemberKind::Field && member.name == name)
        .ok_or_else(|| at.unsupported(format!("{}.{name}", class.name())))?;
    let op = match field
        .constant
        .map_or_else(|| (field.native)(&mut Heap::new(Vec::new()), &[]), Ok)
    {
        Ok(Value::Object(_)) | Err(_) => Op::Call(field.native, 0),
        Ok(constant) => Op::Push(constant),
    };
    Ok(Typed::new(at, field.returns.clone(), vec![op]))
}
