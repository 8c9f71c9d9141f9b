//! The values that templates see: calls and types, with the names and the properties that a language gives them.

use std::collections::{BTreeMap, BTreeSet};

use minijinja::{Error, Value, context};

use super::calls::{self, Call, Member, Row};
use super::identifiers::{Scopes, Style};
use super::language::Language;
use crate::codes;
use crate::diagnostic::Diagnostic;
use crate::model::{Enum, Fields, Model, Stored, Type};
use crate::source::Span;
use crate::statements::{differs_from_raw, without_enums};

/// The variables of the main template, and the names that they have taken.
pub(super) fn build(
    model: &Model,
    calls: &[Call],
    language: &Language,
) -> Result<(Value, Scopes), Error> {
    let mut builder = Builder {
        model,
        language,
        scopes: Scopes::new(language.reserved.clone()),
        declared: BTreeMap::new(),
        enums: Vec::new(),
        records: Vec::new(),
        kinds: BTreeSet::new(),
    };
    for one in &model.enums {
        builder.enumeration(one)?;
    }
    for one in model.tuples.iter().chain(&model.user_types) {
        builder.declared_record(one, Variant::Declared)?;
    }
    let statements = calls.iter().map(|call| builder.statement(call));
    let statements = statements.collect::<Result<Vec<_>, _>>()?;
    let values = context! {
        statements,
        enums => builder.enums,
        records => builder.records,
        kinds => Value::from_iter(builder.kinds),
    };
    Ok((values, builder.scopes))
}

/// Which of the records that stand for one declaration.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Variant {
    Declared,
    /// Each field of the user type is optional.
    Delta,
    /// At any depth, enums are as they are stored, and the fields of user types are optional.
    Raw,
}

/// What a record has beside its fields.
struct Head<'a> {
    kind: &'static str,
    name: String,
    origin: usize,
    doc: String,
    cql: String,
    declaration: Option<&'a Fields>,
    span: Span,
}

struct Builder<'a> {
    model: &'a Model,
    language: &'a Language,
    scopes: Scopes,
    /// The types of the enums and records that are built, by their descriptions.
    declared: BTreeMap<String, Value>,
    enums: Vec<Value>,
    records: Vec<Value>,
    kinds: BTreeSet<&'static str>,
}

impl Builder<'_> {
    fn spell(&self, kind: &str, style: Style, words: &str) -> String {
        let name = style.spell(words);
        let suffix = if self.scopes.is_reserved(kind, &name) {
            "_"
        } else {
            ""
        };
        name + suffix
    }

    /// A name in the scope of the whole file, or in that of a `parent`.
    fn name(
        &mut self,
        (kind, style): (&str, Style),
        parent: Option<usize>,
        words: &str,
        origin: usize,
    ) -> String {
        let name = self.spell(kind, style, words);
        let scope = parent.map_or_else(|| kind.to_owned(), |parent| format!("{kind} {parent}"));
        self.scopes.claim(&scope, &name, origin);
        name
    }

    fn type_name(&mut self, words: &str, origin: usize) -> String {
        self.name(("type", self.language.naming.ty), None, words, origin)
    }

    fn statement(&mut self, call: &Call) -> Result<Value, Error> {
        let naming = self.language.naming;
        let origin = self.scopes.origin(call.origin.clone(), call.span);
        let row = call
            .row
            .as_ref()
            .map(|row| self.row(row, call))
            .transpose()?;
        let mut parameters = Vec::new();
        for one in &call.parameters {
            let own = self.scopes.origin(format!("`{}`", one.name), one.span);
            parameters.push(context! {
                origin => own,
                name => self.name(("parameter", naming.parameter), Some(origin), &one.name, own),
                field_name => self.name(("field", naming.field), Some(origin), &one.name, own),
                cql_name => one.name.as_str(),
                nullable => one.is_nullable,
                unsettable => one.may_be_unset,
                ..Value::from_pairs([("type", self.member_type(one)?)])
            });
        }
        let binds = call.binds.iter().filter_map(|index| parameters.get(*index));
        Ok(context! {
            origin,
            name => self.name(("function", naming.function), None, &call.name, origin),
            constant => self.name(("constant", naming.constant), None, &call.name, origin),
            type_name => naming.ty.spell(&call.name),
            doc => call.doc.as_str(),
            cql => call.cql.as_str(),
            binds => Value::from_iter(binds.cloned()),
            parameters,
            idempotent => call.is_idempotent,
            transaction => call.is_transaction,
            returns => call.returns,
            row,
            applied => call.applied,
        })
    }

    fn row(&mut self, row: &Row, call: &Call) -> Result<Value, Error> {
        let origin = self.scopes.origin(call.origin.clone(), call.span);
        let head = Head {
            kind: "row",
            name: self.type_name(&row.name, origin),
            origin,
            doc: row.doc.clone(),
            cql: String::new(),
            declaration: None,
            span: call.span,
        };
        self.record(head, &row.columns)
    }

    /// The type of a user type or a named tuple.
    fn declared_record(&mut self, ty: &Fields, variant: Variant) -> Result<Value, Error> {
        let (kind, mut what, mut words, cql) = match &ty.keyspace {
            Some(keyspace) => {
                let all = self.model.user_types.iter();
                let all = all.filter_map(|one| Some((one.keyspace.as_deref()?, one.name.as_str())));
                let what = format!("the type `{keyspace}.{}`", ty.name);
                let words = calls::distinct(keyspace, &ty.name, all);
                ("user_type", what, words, crate::names::cql(&ty.name))
            }
            None => {
                let cql = self.model.cql_type(&Type::Record(ty.name.clone()));
                (
                    "named_tuple",
                    format!("the tuple `{}`", ty.name),
                    ty.name.clone(),
                    cql,
                )
            }
        };
        let mut doc = "";
        match variant {
            Variant::Declared => doc = &ty.doc,
            Variant::Delta => {
                what = format!("the written fields of {what}");
                words.push_str(" delta");
            }
            Variant::Raw => {
                what = format!("the raw form of {what}");
                words.push_str(" raw");
            }
        }
        if let Some(known) = self.declared.get(&what) {
            return Ok(known.clone());
        }
        let origin = self.scopes.origin(what.clone(), ty.span);
        let head = Head {
            kind,
            name: self.type_name(&words, origin),
            origin,
            doc: documentation(doc, &what),
            cql,
            declaration: Some(ty),
            span: ty.span,
        };
        let is_partial = variant != Variant::Declared && ty.keyspace.is_some();
        let fields = ty.fields.iter().map(|field| Member {
            doc: field.doc.clone(),
            is_raw: variant == Variant::Raw,
            ..Member::new(
                &field.name,
                field.ty.clone(),
                field.optional || is_partial,
                field.span,
            )
        });
        let record = self.record(head, &Vec::from_iter(fields.enumerate()))?;
        let value = record.get_attr("type")?;
        self.declared.insert(what, value.clone());
        Ok(value)
    }

    fn record(&mut self, head: Head<'_>, members: &[(usize, Member)]) -> Result<Value, Error> {
        let style = ("field", self.language.naming.field);
        let (mut fields, mut arguments) = (Vec::new(), Vec::new());
        for (index, one) in members {
            let origin = self.scopes.origin(format!("`{}`", one.name), one.span);
            let ty = self.member_type(one)?;
            arguments.push(ty.clone());
            fields.push(context! {
                origin,
                name => self.name(style, Some(head.origin), &one.name, origin),
                cql_name => one.name.as_str(),
                doc => one.doc.as_str(),
                nullable => one.is_nullable,
                index => *index,
                ..Value::from_pairs([("type", ty)])
            });
        }
        let shared = [
            ("name", Value::from(head.name)),
            (
                "keyspace",
                head.declaration.and_then(|ty| ty.keyspace.clone()).into(),
            ),
            (
                "cql_name",
                head.declaration.map(|ty| ty.name.clone()).into(),
            ),
            ("fields", fields.into()),
        ];
        let ty = self.node(head.kind, &head.cql, arguments, &shared, head.span)?;
        let own = [
            ("kind", head.kind.into()),
            ("origin", head.origin.into()),
            ("doc", head.doc.into()),
            ("type", ty),
        ];
        let record = Value::from_pairs(shared.into_iter().chain(own));
        self.records.push(record.clone());
        Ok(record)
    }

    /// The type of an enum.
    fn enumeration(&mut self, one: &Enum) -> Result<Value, Error> {
        let what = format!("the enum `{}`", one.name);
        if let Some(known) = self.declared.get(&what) {
            return Ok(known.clone());
        }
        let origin = self.scopes.origin(what.clone(), one.span);
        let name = self.type_name(&one.name, origin);
        let style = ("value", self.language.naming.value);
        let values = Value::from_iter(one.values.iter().map(|value| {
            let own = self.scopes.origin(format!("`{}`", value.name), value.span);
            context! {
                origin => own,
                name => self.name(style, Some(origin), &value.name, own),
                doc => value.doc.as_str(),
                stored => match &value.stored {
                    Stored::Text(text) => Value::from(text),
                    Stored::Number(number) => Value::from(*number),
                },
            }
        }));
        let base = vec![self.ty(&Type::Native(one.base), false, one.span)?];
        let members = [("name", Value::from(&name))];
        let ty = self.node("enum", one.base.name(), base, &members, one.span)?;
        let doc = documentation(&one.doc, &what);
        let with_type = Value::from_pairs([("type", ty.clone())]);
        self.enums
            .push(context! { origin, name, doc, values, ..with_type });
        self.declared.insert(what, ty.clone());
        Ok(ty)
    }

    fn member_type(&mut self, member: &Member) -> Result<Value, Error> {
        if member.is_raw {
            return self.ty(&without_enums(self.model, &member.ty), true, member.span);
        }
        if member.is_partial
            && let Type::User { keyspace, name, .. } = &member.ty
            && let Some(declared) = self.model.user_type(keyspace, name)
            && declared.fields.iter().any(|field| !field.optional)
        {
            return self.declared_record(declared, Variant::Delta);
        }
        self.ty(&member.ty, false, member.span)
    }

    fn ty(&mut self, ty: &Type, is_raw: bool, span: Span) -> Result<Value, Error> {
        let (model, mut members) = (self.model, Vec::new());
        let declaration = match ty {
            Type::User { keyspace, name, .. } => model.user_type(keyspace, name),
            Type::Record(name) => model.tuple(name),
            _ => None,
        };
        if let Some(declaration) = declaration {
            let variant = if is_raw && differs_from_raw(model, ty) {
                Variant::Raw
            } else {
                Variant::Declared
            };
            return self.declared_record(declaration, variant);
        }
        let kind = match ty {
            Type::Native(native) => native.name(),
            Type::List(..) => "list",
            Type::Set(..) => "set",
            Type::Map(..) => "map",
            Type::Tuple(_) => "tuple",
            Type::Vector(_, dimensions) => {
                members.push(("dimensions", Value::from(*dimensions)));
                "vector"
            }
            Type::Enum(name) => {
                return match model.enumeration(name) {
                    Some(declared) => self.enumeration(declared),
                    None => self.enumeration(&calls::operations(span)),
                };
            }
            Type::User { .. } | Type::Record(_) | Type::Unknown => "unknown",
        };
        let arguments = ty
            .children()
            .into_iter()
            .map(|child| self.ty(child, is_raw, span));
        let arguments = arguments.collect::<Result<_, _>>()?;
        self.node(kind, &model.cql_type(ty), arguments, &members, span)
    }

    fn node(
        &mut self,
        kind: &'static str,
        cql: &str,
        arguments: Vec<Value>,
        members: &[(&str, Value)],
        span: Span,
    ) -> Result<Value, Error> {
        self.kinds.insert(kind);
        let common = [
            ("kind", kind.into()),
            ("cql", cql.into()),
            ("arguments", arguments.into()),
        ];
        let members = common.iter().chain(members);
        let members = members.map(|(key, value)| ((*key).to_owned(), value.clone()));
        let (ty, refusal) = self.language.describe(kind, members.collect())?;
        if let Some(why) = refusal {
            let message = format!("no code can be generated for the type `{cql}`: {why}");
            let help = "choose another type, or leave this file out of the command";
            let diagnostic = Diagnostic::error(codes::S0505, span, message).help(help);
            self.scopes.diagnostics.push(diagnostic);
        }
        Ok(ty)
    }
}

/// The author's text, or else the description as a sentence.
fn documentation(written: &str, description: &str) -> String {
    match (written, description.strip_prefix("the")) {
        ("", Some(rest)) => format!("The{rest}."),
        _ => written.to_owned(),
    }
}
