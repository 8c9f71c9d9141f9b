//! Tuples, enums, user-defined types, and what the types of columns mean.

use std::collections::{BTreeMap, BTreeSet};

use cql_suggest::did_you_mean;

use super::checker::{Checker, TypeKind, TypeName};
use super::resolve::{CONSTRUCTORS, Outer};
use crate::ast::{self, Item, Name, TypeArgument, TypeExpr, Value};
use crate::codes;
use crate::diagnostic::Diagnostic;
use crate::model::{Enum, EnumValue, Field, Fields, Native, Stored, Type};
use crate::names;
use crate::source::Span;

impl Checker {
    pub(super) fn collect_types(&mut self, items: &[&Item]) {
        for item in items {
            let (kind, keyspace, name) = match item {
                Item::Tuple(fields) => (TypeKind::Tuple, None, &fields.name),
                Item::Enum(enumeration) => (TypeKind::Enum, None, &enumeration.name),
                Item::Type(fields) => (TypeKind::User, fields.keyspace.as_ref(), &fields.name),
                Item::Keyspace(_)
                | Item::Table(_)
                | Item::View(_)
                | Item::Function(_)
                | Item::Statement(_)
                | Item::RetiredTable(_) => {
                    continue;
                }
            };
            let builtin =
                Native::of_name(&name.text).is_some() || CONSTRUCTORS.contains(&name.text.as_str());
            if builtin {
                let message = format!("`{}` is a built-in CQL type", name.text);
                self.report(
                    Diagnostic::error(codes::S0110, name.span, message).help("choose another name"),
                );
            } else if let Some(keyspace) = keyspace {
                self.member_name(&keyspace.text, name, "a type");
            } else if !names::is_camel(&name.text) {
                let message = format!(
                    "the name of a{} must be in CamelCase, without `_`",
                    match kind {
                        TypeKind::Enum => "n enum",
                        TypeKind::Tuple | TypeKind::User => " tuple",
                    }
                );
                let help = format!("write `{}`", names::camel(&name.text));
                self.report(Diagnostic::error(codes::S0113, name.span, message).help(help));
            }
            let key = (
                keyspace.map(|keyspace| keyspace.text.clone()),
                name.text.clone(),
            );
            if let Some((_, first)) = self.declared.get(&key) {
                let diagnostic = Diagnostic::error(
                    codes::S0102,
                    name.span,
                    format!("`{}` is declared twice", name.text),
                )
                .label("repeated here")
                .also(*first, "first defined here")
                .help("remove one of them, or rename it");
                self.report(diagnostic);
            } else {
                self.declared.insert(key, (kind, name.span));
            }
        }
    }

    /// Gives all declared types their meaning; of two with one name the first counts.
    pub(super) fn types(&mut self, items: &[&Item]) {
        for item in items {
            match item {
                Item::Enum(enumeration) if self.is_first(None, &enumeration.name) => {
                    let enumeration = self.enumeration(enumeration);
                    self.model.enums.push(enumeration);
                }
                Item::Tuple(fields) if self.is_first(None, &fields.name) => {
                    let fields = self.fields(fields, "the tuple");
                    self.model.tuples.push(fields);
                }
                Item::Type(fields) if self.is_first(fields.keyspace.as_ref(), &fields.name) => {
                    if let Some(keyspace) = &fields.keyspace {
                        self.known_keyspace(keyspace);
                    }
                    let fields = self.fields(fields, "the type");
                    self.model.user_types.push(fields);
                }
                Item::Enum(_) | Item::Tuple(_) | Item::Type(_) | Item::Function(_) => {}
                Item::Keyspace(_)
                | Item::Table(_)
                | Item::View(_)
                | Item::RetiredTable(_)
                | Item::Statement(_) => {}
            }
        }
        self.reject_recursion();
    }

    fn is_first(&self, keyspace: Option<&Name>, name: &Name) -> bool {
        let key = (
            keyspace.map(|keyspace| keyspace.text.clone()),
            name.text.clone(),
        );
        self.declared
            .get(&key)
            .is_some_and(|(_, span)| *span == name.span)
    }

    fn fields(&mut self, fields: &ast::Fields, what: &str) -> Fields {
        let names: Vec<&Name> = fields
            .block
            .members
            .iter()
            .map(|field| &field.name)
            .collect();
        self.distinct(codes::S0104, "the field", &names);
        self.distinct_in_rust(
            fields.keyspace.as_ref().map(|name| name.text.as_str()),
            &names,
        );
        if names.is_empty() && !fields.block.is_torn {
            let message = format!("`{}` has no fields", fields.name.text);
            self.report(
                Diagnostic::error(codes::S0309, fields.name.span, message)
                    .help("give it at least one"),
            );
        }
        let keyspace = fields
            .keyspace
            .as_ref()
            .map(|keyspace| keyspace.text.as_str());
        let mut checked = Vec::new();
        for field in &fields.block.members {
            self.cql_name(&field.name, "a field");
            let unfrozen = keyspace.and(unfrozen_collection(&field.ty));
            let ty = self.resolve(keyspace, unfrozen.unwrap_or(&field.ty), Outer::Frozen);
            checked.push(Field {
                name: field.name.text.clone(),
                ty,
                is_unfrozen: unfrozen.is_some(),
                optional: field.ty.optional.is_some(),
                doc: field.margin.doc(),
                span: field.name.span,
            });
        }
        let doc = self.doc(
            keyspace,
            &fields.margin,
            fields.name.span,
            &format!("{what} `{}`", fields.name.text),
        );
        Fields {
            keyspace: keyspace.map(str::to_owned),
            name: fields.name.text.clone(),
            doc,
            fields: checked,
            span: fields.name.span,
        }
    }

    fn enumeration(&mut self, enumeration: &ast::Enum) -> Enum {
        const BASES: [Native; 6] = [
            Native::Text,
            Native::Ascii,
            Native::TinyInt,
            Native::SmallInt,
            Native::Int,
            Native::BigInt,
        ];
        let mut base = Native::Text;
        if let Some(written) = &enumeration.base {
            match Native::of_name(&written.text).filter(|native| BASES.contains(native)) {
                Some(native) => base = native,
                None => {
                    let message =
                        format!("values of an enum cannot be stored as `{}`", written.text);
                    let diagnostic = Diagnostic::error(codes::S0308, written.span, message)
                        .did_you_mean(did_you_mean(&written.text, BASES.map(Native::name)))
                        .help("use `text`, `ascii`, `tinyint`, `smallint`, `int` or `bigint`");
                    self.report(diagnostic);
                }
            }
        }
        let mut values = Vec::new();
        let mut retired = Vec::new();
        let mut first_with: BTreeMap<Stored, Span> = BTreeMap::new();
        // Proposals for values without a number, in the order of the text.
        let written: BTreeSet<i64> = enumeration
            .block
            .members
            .iter()
            .filter_map(|value| match &value.stored {
                Some(Value::Number(number)) => number.text.parse().ok(),
                _ => None,
            })
            .collect();
        let mut free = (0..).filter(|number| !written.contains(number));
        for value in &enumeration.block.members {
            let Some(stored) = self.stored(value, base, &mut free) else {
                continue;
            };
            if let Some(first) = first_with.get(&stored) {
                let message = format!(
                    "enum `{}` has the value `{stored}` twice",
                    enumeration.name.text
                );
                let diagnostic = Diagnostic::error(codes::S0107, value.name.span, message)
                    .label("repeated here")
                    .also(*first, "first defined here")
                    .help("remove one of them, or rename it; stored values must be unique, including retired ones");
                self.report(diagnostic);
                continue;
            }
            first_with.insert(stored.clone(), value.name.span);
            let checked = EnumValue {
                name: value.name.text.clone(),
                stored,
                doc: value.margin.doc(),
                span: value.name.span,
            };
            if value.retired {
                &mut retired
            } else {
                &mut values
            }
            .push(checked);
        }
        self.diagnostics
            .extend(clashes(values.iter().chain(&retired)));
        if enumeration.block.members.is_empty() && !enumeration.block.is_torn {
            let message = format!("enum `{}` has no values", enumeration.name.text);
            self.report(
                Diagnostic::error(codes::S0309, enumeration.name.span, message)
                    .help("give it at least one"),
            );
        }
        let doc = self.doc(
            None,
            &enumeration.margin,
            enumeration.name.span,
            &format!("the enum `{}`", enumeration.name.text),
        );
        Enum {
            name: enumeration.name.text.clone(),
            doc,
            base,
            values,
            retired,
            span: enumeration.name.span,
        }
    }

    fn stored(
        &mut self,
        value: &ast::EnumValue,
        base: Native,
        free: &mut impl Iterator<Item = i64>,
    ) -> Option<Stored> {
        let name = &value.name;
        let limits = match base {
            Native::TinyInt => Some((i64::from(i8::MIN), i64::from(i8::MAX))),
            Native::SmallInt => Some((i64::from(i16::MIN), i64::from(i16::MAX))),
            Native::Int => Some((i64::from(i32::MIN), i64::from(i32::MAX))),
            Native::BigInt => Some((i64::MIN, i64::MAX)),
            _ => None,
        };
        let (Some((min, max)), stored) = (limits, &value.stored) else {
            return match &value.stored {
                None => Some(Stored::Text(name.text.clone())),
                Some(Value::Text(text)) => Some(Stored::Text(text.text.clone())),
                Some(other) => {
                    let message = format!("the value `{}` is stored as {}", name.text, base.name());
                    self.report(
                        Diagnostic::error(codes::S0310, other.span(), message)
                            .help("write a quoted string"),
                    );
                    None
                }
            };
        };
        match stored {
            Some(Value::Number(number)) => match number.text.parse::<i64>() {
                Ok(value) if (min..=max).contains(&value) => Some(Stored::Number(value)),
                Ok(_) | Err(_) => {
                    let message = format!("`{}` is not a valid {}", number.text, base.name());
                    let help = format!("use a number from {min} to {max}");
                    self.report(Diagnostic::error(codes::S0311, number.span, message).help(help));
                    None
                }
            },
            other => {
                let span = other.as_ref().map_or(name.span, Value::span);
                let message = format!(
                    "the value `{}` needs a number, since it is stored as {}",
                    name.text,
                    base.name()
                );
                let number = free.next().unwrap_or_default();
                let help = format!("write `{} = {number}`; numbers are never reused", name.text);
                self.report(Diagnostic::error(codes::S0310, span, message).help(help));
                None
            }
        }
    }

    /// A tuple or type that contains itself would have no end; what remains is put into the order of use.
    fn reject_recursion(&mut self) {
        let name_of = |ty: &Type| match ty {
            Type::Record(name) => Some((None, name.clone())),
            Type::User { keyspace, name, .. } => Some((Some(keyspace.clone()), name.clone())),
            _ => None,
        };
        let mut uses: BTreeMap<TypeName, (Span, Vec<TypeName>)> = BTreeMap::new();
        for fields in self.model.tuples.iter().chain(&self.model.user_types) {
            let mut inner = Vec::new();
            for field in &fields.fields {
                field.ty.walk(&mut |ty| inner.extend(name_of(ty)));
            }
            uses.insert(
                (fields.keyspace.clone(), fields.name.clone()),
                (fields.span, inner),
            );
        }
        // Types whose uses are all done come next; those that never come are in a circle, or use one.
        let mut rank: BTreeMap<TypeName, usize> = BTreeMap::new();
        loop {
            let ready: Vec<TypeName> = uses
                .iter()
                .filter(|(name, (_, inner))| {
                    !rank.contains_key(*name)
                        && inner
                            .iter()
                            .all(|used| rank.contains_key(used) || !uses.contains_key(used))
                })
                .map(|(name, _)| name.clone())
                .collect();
            if ready.is_empty() {
                break;
            }
            let next = rank.values().max().map_or(0, |rank| rank + 1);
            rank.extend(ready.into_iter().map(|name| (name, next)));
        }
        for (name, (span, _)) in &uses {
            if !rank.contains_key(name) {
                let message = format!("`{}` contains itself", name.1);
                self.diagnostics.push(
                    Diagnostic::error(codes::S0304, *span, message).help(
                        "its values would be infinitely large; refer to the other row by its key instead",
                    ),
                );
            }
        }
        // The language server reads a model with errors too, and would follow a circle for ever.
        let is_endless = |name: TypeName| uses.contains_key(&name) && !rank.contains_key(&name);
        let all = self
            .model
            .tuples
            .iter_mut()
            .chain(&mut self.model.user_types);
        for field in all.flat_map(|fields| &mut fields.fields) {
            let mut has_circle = false;
            field
                .ty
                .walk(&mut |ty| has_circle |= name_of(ty).is_some_and(is_endless));
            if has_circle {
                field.ty = Type::Unknown;
            }
        }
        self.model.user_types.sort_by_key(|fields| {
            rank.get(&(fields.keyspace.clone(), fields.name.clone()))
                .copied()
        });
    }
}

/// The collection in `unfrozen<list<int>>`.
fn unfrozen_collection(ty: &TypeExpr) -> Option<&TypeExpr> {
    let [TypeArgument::Type(inner)] = ty.arguments.as_slice() else {
        return None;
    };
    let is_collection = matches!(inner.name.text.as_str(), "list" | "set" | "map");
    (ty.name.text == "unfrozen" && is_collection && inner.optional.is_none()).then_some(inner)
}

/// Values of an enum with one name in Rust. Equal names were reported as equal values, unless what they store differs.
fn clashes<'v>(values: impl Iterator<Item = &'v EnumValue>) -> Vec<Diagnostic> {
    let mut seen: BTreeMap<String, &EnumValue> = BTreeMap::new();
    let mut clashes = Vec::new();
    for value in values {
        if let Some(first) = seen.insert(names::camel(&value.name), value) {
            let message = format!(
                "`{}` and `{}` have the same name in Rust",
                first.name, value.name
            );
            clashes.push(
                Diagnostic::error(codes::S0108, value.span, message)
                    .label("repeated here")
                    .also(first.span, "first defined here")
                    .help("rename one of them; `name = \"text\"` keeps the stored value"),
            );
        }
    }
    clashes
}
