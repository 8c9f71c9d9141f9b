//! The library: a row for each method, with its signature in Java's notation and its implementation.
//!
//! In a signature, `This` is the class, and `$` stands for each type that the section lists for it.
//! `E`, `K` and `V` are the type variables of the class. Of those of a method, `T` and `U` widen to fit their context,
//! `X` and `Y` do not, and `C` must be comparable. A type argument of a parameter means `? extends`.
//!
//! A method must come with every overload that Java would prefer for some arguments, unless both give the same result.
//! A new row needs a cluster feature, since older nodes cannot run the bodies that use it. Those of `NEW_SECTIONS` wait for the upgrade from 0.5 to be finalized.

mod arrays;
mod big_decimal;
mod big_integer;
mod buffers;
mod calendars;
mod characters;
mod collections;
mod exceptions;
mod format;
pub(crate) mod language;
mod maps;
mod math;
mod numbers;
mod patterns;
mod records;
mod row;
mod sigma;
mod strings;
mod time_parts;
mod times;
mod utilities;
mod values;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::constants::{CALENDAR_CONSTANTS, CONSTANTS};
use crate::error::Outcome;
use crate::library::row::Section;
use crate::regex::search;
use crate::runtime::heap::Native;
use crate::time::pattern::Format;
use crate::types::{Class, Primitive, Type};
use crate::value::Value;

const SECTIONS_OF_0_5: &[&[Section]] = &[
    language::SECTIONS,
    numbers::SECTIONS,
    characters::SECTIONS,
    math::SECTIONS,
    strings::SECTIONS,
    collections::SECTIONS,
    maps::SECTIONS,
    arrays::SECTIONS,
    big_integer::SECTIONS,
    big_decimal::SECTIONS,
    buffers::SECTIONS,
    values::SECTIONS,
    records::ACCESSORS,
    records::GETTERS_WITH_CLASSES,
    records::SECTIONS,
    exceptions::SECTIONS_OF_0_5,
];

const NEW_SECTIONS: &[&[Section]] = &[
    strings::NEW_SECTIONS,
    format::SECTIONS,
    patterns::SECTIONS,
    records::SETTERS_WITH_CLASSES,
    records::TYPES,
    utilities::SECTIONS,
    calendars::SECTIONS,
    times::SECTIONS,
    time_parts::SECTIONS,
    exceptions::SECTIONS,
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum MemberKind {
    Instance,
    Static,
    Constructor,
    Field,
}

pub(crate) struct Member {
    signature: String,
    pub(crate) kind: MemberKind,
    pub(crate) name: String,
    pub(crate) parameters: Vec<Type>,
    pub(crate) is_variadic: bool,
    pub(crate) returns: Type,
    pub(crate) native: Native,
    /// The value of a field that has no code of its own.
    pub(crate) constant: Option<Value>,
    /// Whether release 0.5 lacks it.
    pub(crate) is_new: bool,
}

impl Member {
    /// The checked exception that it declares.
    pub(crate) fn throws(&self) -> Option<Class> {
        (self.signature == "Date parse(String)").then_some(Class::ParseException)
    }

    /// Whether release 0.5 lacks it, or refuses this first string, which is `None` unless it is a literal.
    pub(crate) fn is_new_with(&self, literal: Option<&[u16]>) -> bool {
        self.is_new || self.name == "split" && literal.and_then(strings::literal_pattern).is_none()
    }

    /// Checks its first string, if that is a pattern, so that `CREATE FUNCTION` refuses what no call could use.
    pub(crate) fn check_literal(&self, text: &[u16]) -> Outcome<()> {
        match (self.name.as_str(), self.kind) {
            ("split", _) if strings::literal_pattern(text).is_some() => Ok(()),
            ("split" | "matches" | "replaceAll" | "replaceFirst" | "compile", _) => {
                search::tree(text, true).map(drop)
            }
            ("format", MemberKind::Static) => format::check(text),
            ("ofPattern" | "SimpleDateFormat", kind) => Format::new(
                &String::from_utf16_lossy(text),
                kind == MemberKind::Constructor,
            )
            .map(drop),
            _ => Ok(()),
        }
    }
}

fn constants() -> impl Iterator<Item = (Class, String, Value)> {
    let enums = CONSTANTS.iter().flat_map(|&(class, ty, names)| {
        (0..).zip(names.split(' ')).map(move |(index, name)| {
            (
                class,
                format!("static {} {name}", ty.name()),
                Value::Constant(ty, index),
            )
        })
    });
    let numbers = CALENDAR_CONSTANTS.iter().flat_map(|&(first, names)| {
        (first..).zip(names.split(' ')).map(|(number, name)| {
            (
                Class::Calendar,
                format!("static int {name}"),
                Value::Int(number),
            )
        })
    });
    enums.chain(numbers)
}

static MEMBERS: LazyLock<BTreeMap<Class, Vec<Member>>> = LazyLock::new(|| {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for (class, signature, value) in constants() {
        let field = member(signature, |_, _| Ok(Value::Null), true)
            .expect("the signatures are well formed");
        all.entry(class).or_default().push(Member {
            constant: Some(value),
            ..field
        });
    }
    let old = SECTIONS_OF_0_5
        .iter()
        .copied()
        .flatten()
        .map(|it| (it, false));
    for (section, is_new) in old.chain(NEW_SECTIONS.iter().copied().flatten().map(|it| (it, true)))
    {
        for (class, types) in section.classes {
            for (signature, native) in section
                .rows
                .iter()
                .flat_map(|(all, native)| all.iter().map(move |it| (it, native)))
            {
                let signature = signature
                    .replace("This", class.name())
                    .replace("IsoDate", Class::IsoDate.name());
                let members = types.split(' ').map(|ty| {
                    member(signature.replace('$', ty), *native, is_new)
                        .expect("the signatures are well formed")
                });
                all.entry(*class).or_default().extend(members);
            }
        }
    }
    all
});

/// The members that a class declares itself.
pub(crate) fn members(class: Class) -> &'static [Member] {
    MEMBERS.get(&class).map_or(&[], Vec::as_slice)
}

/// Each class, as a body names it, with the signatures of the members that it declares.
pub fn library_members() -> impl Iterator<Item = (String, Vec<&'static str>)> {
    MEMBERS.iter().map(|(class, members)| {
        (
            class.source_name(),
            members.iter().map(|it| it.signature.as_str()).collect(),
        )
    })
}

fn member(signature: String, native: Native, is_new: bool) -> Option<Member> {
    let (head, list) = signature
        .trim_end_matches(')')
        .split_once('(')
        .unwrap_or((&signature, ""));
    let (kind, returns, name) = match *Vec::from_iter(head.split(' ')) {
        ["new", name] => (MemberKind::Constructor, name, name),
        ["static", returns, name] if head == signature => (MemberKind::Field, returns, name),
        ["static", returns, name] => (MemberKind::Static, returns, name),
        [returns, name] => (MemberKind::Instance, returns, name),
        _ => return None,
    };
    Some(Member {
        kind,
        name: name.to_owned(),
        parameters: list
            .split_terminator(", ")
            .map(signature_type)
            .collect::<Option<_>>()?,
        is_variadic: list.ends_with("..."),
        returns: signature_type(returns)?,
        native,
        constant: None,
        is_new,
        signature,
    })
}

fn signature_type(text: &str) -> Option<Type> {
    if let Some(element) = text.strip_suffix("[]").or(text.strip_suffix("...")) {
        return Some(Type::Array(signature_type(element)?.into()));
    }
    if let Some((name, arguments)) = text.strip_suffix('>').and_then(|it| it.split_once('<')) {
        let class = Class::with_simple_name(name)?;
        return Some(Type::Class(
            class,
            arguments
                .splitn(class.arity(), ',')
                .map(signature_type)
                .collect::<Option<_>>()?,
        ));
    }
    Primitive::named(text)
        .map(Type::Primitive)
        .or_else(|| Class::with_simple_name(text).map(Type::plain))
        .or_else(|| text.parse().ok().map(Type::Variable))
        .or_else(|| (text == "void").then_some(Type::Void))
}
