//! The SELECT list: from selectors to what a result shows.

use std::sync::Arc;

use cql_schema::{Keyspace, Table};
use cql_syntax::{Expr, ExprKind, Literal, QualifiedName, Select, Selector, Selectors, Span};
use cql_types::{ComponentOrder, CqlType, UdtType};

use crate::compile::cell_metadata::{cell_metadata, stored_form};
use crate::compile::group::grouping;
use crate::compile::resolve::column;
use crate::error::{DiagnosticCode, PlanError, WithCode as _};
use crate::expr::{
    Aggregate, Argument, Compiler, ELEMENT, Function, JSON_ROW, LIST, Names, Receiver, SLICE, Term,
    Typed, UserCall, Variables, aggregate_signature, call, cast, default_type, field_of,
    is_constant, is_open, label, named_call, token_by, token_signature,
};
use crate::plan::{Item, Projection, Restrictions, Source};

/// The names that a selection may use: columns of a table, and aggregates.
pub(crate) struct Selection<'a> {
    pub(crate) projection: &'a mut Projection,
    pub(crate) table: &'a Table,
    keyspace: &'a Arc<Keyspace>,
    /// Whether the key of an element is being compiled, which is a term as in WHERE.
    is_in_key: bool,
    pub(crate) masks: Masks,
}

/// Whether a selection sees masked values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Masks {
    Apply,
    Ignore,
}

impl Masks {
    /// The keyspace that has the functions of the masks, if they apply.
    fn of(self, keyspace: &Arc<Keyspace>) -> Option<&Arc<Keyspace>> {
        (self == Self::Apply).then_some(keyspace)
    }
}

pub(crate) type TypedSelector = Typed<Source>;

pub(crate) type SelectorCompiler<'c, 'a> = Compiler<'c, Selection<'a>>;

/// The name that drivers see for a marker in a selection.
const MARKER: &str = "[selection]";

impl Projection {
    /// What a SELECT shows, of rows or of their groups.
    pub(crate) fn compile(
        select: &Select,
        restrictions: &Restrictions,
        table: &Table,
        keyspace: &Arc<Keyspace>,
        variables: &mut Variables,
        masks: Masks,
    ) -> Result<Self, PlanError> {
        if table.has_masks() {
            variables.functions.note_masks(keyspace, table);
        }
        let mut projection = Self::empty();
        let names = &mut Selection {
            projection: &mut projection,
            table,
            keyspace,
            is_in_key: false,
            masks,
        };
        let mut compiler = Compiler { names, variables };
        let mut items = match &select.selectors {
            Selectors::All(_) => compiler.names.projection.all(table, masks.of(keyspace)),
            Selectors::List(list) => list
                .iter()
                .map(|selector| item(&mut compiler, selector))
                .collect::<Result<_, _>>()?,
        };
        // Rows are grouped by their keys as they are stored.
        compiler.names.masks = Masks::Ignore;
        let by = select
            .group_by
            .iter()
            .map(|expr| Ok((compiler.typed(expr)?.term, expr.span)));
        projection.grouping = by
            .collect::<Result<_, _>>()
            .and_then(|by| grouping(by, select, restrictions, table))
            .with_code(DiagnosticCode::GroupBy)?;
        if select.json {
            items = vec![as_json(items, select.from.span())];
        }
        projection.show(items);
        Ok(projection)
    }
}

fn item(compiler: &mut SelectorCompiler<'_, '_>, selector: &Selector) -> Result<Item, PlanError> {
    let Typed { term, ty } = compiler.typed(&selector.expr)?;
    let name = match &selector.alias {
        Some(alias) => Arc::from(alias.as_str()),
        None => Arc::from(compiler.variables.labels.of(&selector.expr)),
    };
    Ok(Item { term, name, ty })
}

fn as_json(items: Vec<Item>, span: Span) -> Item {
    let fields = items.into_iter().flat_map(|Item { term, name, ty }| {
        [
            Typed {
                term: Term::Constant(name.into()),
                ty: CqlType::Text,
            },
            Typed { term, ty },
        ]
    });
    let Typed { term, ty } = call(&JSON_ROW, fields.collect(), CqlType::Text, span);
    Item {
        term,
        name: Arc::from("[json]"),
        ty,
    }
}

impl Names for Selection<'_> {
    type Column = Source;

    fn parentheses_make_user_types(&self) -> bool {
        self.is_in_key
    }

    fn named(compiler: &mut Compiler<'_, Self>, expr: &Expr) -> Result<TypedSelector, PlanError> {
        match &expr.kind {
            ExprKind::Column(name) => {
                let Selection {
                    projection,
                    table,
                    masks,
                    keyspace,
                    ..
                } = &mut *compiler.names;
                let column = column(table, name)?;
                Ok(Typed {
                    term: projection.shown(column, masks.of(keyspace)),
                    ty: column.ty.clone(),
                })
            }
            ExprKind::Field { base, field } => field_of(compiler, base, field, expr.span),
            ExprKind::CountRows => Ok(compiler.names.aggregate(Aggregate::Count, rows())),
            ExprKind::CellMetadata { metadata, of } => {
                let (masks, metadata) = (compiler.names.masks, *metadata);
                let hides =
                    masks == Masks::Apply && has_masked_parts(compiler.names.table, of, false);
                compiler.names.masks = Masks::Ignore;
                let typed = cell_metadata(compiler, metadata, of, expr.span);
                compiler.names.masks = masks;
                typed.map(|Typed { term, ty }| Typed {
                    term: if hides { Term::Null } else { term },
                    ty,
                })
            }
            ExprKind::Token(arguments) => token(compiler, arguments, expr.span),
            ExprKind::Cast { value, to } => {
                let from = compiler.typed(value)?;
                let from_ty = from.ty.clone();
                let cast = cast(compiler, value, from, to, expr.span)?;
                // For Cassandra a descending column has a type of its own, so its cast is named.
                let descends = match &value.kind {
                    ExprKind::Column(name) => {
                        column(compiler.names.table, name)?.order == ComponentOrder::Desc
                    }
                    _ => false,
                };
                if cast.ty == from_ty && !descends {
                    compiler
                        .variables
                        .labels
                        .idle
                        .insert((expr.span.start, expr.span.end));
                }
                Ok(cast)
            }
            ExprKind::Element { base, key } => {
                part(compiler, base, &[Some(&**key)], &ELEMENT, expr.span)
            }
            ExprKind::Slice { base, from, to } => part(
                compiler,
                base,
                &[from.as_deref(), to.as_deref()],
                &SLICE,
                expr.span,
            ),
            ExprKind::List(_)
            | ExprKind::Set(_)
            | ExprKind::Tuple(_)
            | ExprKind::Map(_)
            | ExprKind::Literal(_) => constructor(compiler, expr),
            ExprKind::Marker(_) | ExprKind::Udt(_) => Err(untyped(expr)),
            // The compiler knows them.
            ExprKind::Call { .. }
            | ExprKind::TypeHint { .. }
            | ExprKind::Binary { .. }
            | ExprKind::Negate(_) => unreachable!("{expr}"),
        }
    }

    fn call(
        compiler: &mut Compiler<'_, Self>,
        name: &QualifiedName,
        arguments: &[Expr],
        given: Option<Vec<Argument<'_, Source>>>,
        span: Span,
    ) -> Result<TypedSelector, PlanError> {
        let text = name.name.as_str();
        let is_native = name
            .keyspace
            .as_ref()
            .is_none_or(|keyspace| keyspace.as_str() == "system");
        if is_native && arguments.is_empty() && matches!(text, "count_rows" | "countRows") {
            return Ok(compiler.names.aggregate(Aggregate::Count, rows()));
        }
        if is_native && let Some(typed) = stored_form(compiler, text, arguments, span) {
            return typed;
        }
        let Some(aggregate) = Aggregate::find(text).filter(|_| is_native) else {
            return named_call(compiler, name, arguments, given, span);
        };
        let [argument] = arguments else {
            return Err(PlanError::invalid(format!(
                "Invalid number of arguments in call to function {text}: 1 required but {} provided",
                arguments.len()
            ))
.help(aggregate_signature(text, aggregate))
            .at(span));
        };
        if aggregate == Aggregate::Count && is_constant(argument) {
            return Ok(compiler.names.aggregate(aggregate, rows()));
        }
        let of = match (is_open(argument), aggregate) {
            (false, _) => match given.and_then(|mut given| given.pop()) {
                Some(Argument::Typed(typed)) => typed,
                Some(Argument::Open(_)) | None => compiler.typed(argument)?,
            },
            (true, Aggregate::Count) => {
                let to = Receiver {
                    name: MARKER,
                    ty: &CqlType::Blob,
                };
                let term = compiler.receive(argument, to)?;
                Typed {
                    term,
                    ty: CqlType::Blob,
                }
            }
            (true, _) => compiler.typed_or_default(argument, MARKER)?,
        };
        compiler
            .names
            .check_not_nested(&of.term)
            .map_err(|error| error.at(argument.span))?;
        if !aggregate.takes(&of.ty) {
            return Err(PlanError::invalid(format!(
                "Invalid call to function {text}, none of its signatures matches (known: numbers, not {})",
                of.ty
            ))
            .at(span));
        }
        Ok(compiler.names.aggregate(aggregate, of))
    }

    fn user_call(
        compiler: &mut Compiler<'_, Self>,
        call: UserCall<Source>,
    ) -> Result<Term<Source>, PlanError> {
        if call.callee.aggregate().is_some() {
            call.arguments
                .iter()
                .try_for_each(|term| compiler.names.check_not_nested(term))?;
        }
        Ok(compiler.names.projection.result_of(call))
    }

    fn argument_in(_: &str, _: &str, _: usize) -> String {
        MARKER.to_owned()
    }

    fn user_type(&self, name: &str) -> Option<Arc<UdtType>> {
        self.keyspace.types.get(name).cloned()
    }
}

impl Selection<'_> {
    fn check_not_nested(&self, argument: &Term<Source>) -> Result<(), PlanError> {
        if self.projection.has_aggregate(argument) {
            return Err(PlanError::invalid(
                "aggregate functions cannot be used as arguments of aggregate functions",
            ));
        }
        Ok(())
    }

    fn aggregate(&mut self, aggregate: Aggregate, of: TypedSelector) -> TypedSelector {
        let ty = match aggregate {
            Aggregate::Count => CqlType::BigInt,
            _ => of.ty.clone(),
        };
        let term = self.projection.total(aggregate, of.term, of.ty);
        Typed { term, ty }
    }
}

/// Whether the write times of a selector are those of the parts of a masked column, and so tell which parts it has.
fn has_masked_parts(table: &Table, selector: &Expr, is_part: bool) -> bool {
    match &selector.kind {
        ExprKind::Column(name) => table
            .column(name.as_str())
            .is_some_and(|column| column.mask.is_some() && (is_part || column.ty.is_multi_cell())),
        ExprKind::Field { base, .. }
        | ExprKind::Element { base, .. }
        | ExprKind::Slice { base, .. } => has_masked_parts(table, base, true),
        _ => false,
    }
}

/// What `count(*)` counts: something that is never null.
fn rows() -> TypedSelector {
    Typed {
        term: Term::Constant(Arc::from([])),
        ty: CqlType::Blob,
    }
}

fn untyped(expr: &Expr) -> PlanError {
    PlanError::invalid(format!(
        "Cannot infer type for term {} in selection clause",
        label(expr)
    ))
    .at(expr.span)
    .help("add a type hint, such as (int) 5")
}

fn token(
    compiler: &mut SelectorCompiler<'_, '_>,
    arguments: &[Expr],
    span: Span,
) -> Result<TypedSelector, PlanError> {
    let table = compiler.names.table;
    // The key of a feed's rows is their position, which has no token.
    if table.is_cdc_log() && table.clustering().is_empty() {
        return Err(
            PlanError::invalid("token() cannot be selected from CHANGES")
                .at(span)
                .help("select \"cdc$stream_id\", which begins with the last token of the stream"),
        );
    }
    let keys = table.partition_key();
    if arguments.len() != keys.len() {
        return Err(PlanError::invalid(format!(
            "Invalid number of arguments in call to function token: {} required but {} provided",
            keys.len(),
            arguments.len()
        ))
        .help(token_signature(keys))
        .at(span));
    }
    let is_key = arguments.iter().zip(keys).all(|(argument, key)| {
        matches!(&argument.kind, ExprKind::Column(name) if name.as_str() == &*key.name)
    });
    let is_masked =
        compiler.names.masks == Masks::Apply && keys.iter().any(|key| key.mask.is_some());
    if is_key && !is_masked {
        return Ok(Typed {
            term: Term::Column(Source::Token),
            ty: CqlType::BigInt,
        });
    }
    let mut values = Vec::with_capacity(keys.len());
    for (argument, key) in arguments.iter().zip(keys) {
        let to = Receiver {
            name: MARKER,
            ty: &key.ty,
        };
        values.push(Typed {
            term: compiler.receive(argument, to)?,
            ty: key.ty.clone(),
        });
    }
    let function = token_by(compiler.names.table.partitioner);
    Ok(call(function, values, CqlType::BigInt, span))
}

/// An element or a slice of a set or map.
fn part(
    compiler: &mut SelectorCompiler<'_, '_>,
    base: &Expr,
    keys: &[Option<&Expr>],
    function: &'static Function,
    span: Span,
) -> Result<TypedSelector, PlanError> {
    let whole = compiler.typed(base)?;
    let name = label(base);
    let index = Arc::new(CqlType::Int);
    let (role, key_ty, element) = match &whole.ty {
        CqlType::Map { key, value, .. } => ("key", key, value),
        CqlType::Set { element, .. } => ("value", element, element),
        CqlType::List { element, .. } if keys.len() == 1 => ("idx", &index, element),
        ty => {
            return Err(PlanError::invalid(format!(
                "Element selection is only allowed on sets and maps, but {name} is of type {}",
                ty
            ))
            .at(span));
        }
    };
    let to = Receiver {
        name: &format!("{role}({name})"),
        ty: key_ty,
    };
    let returns = match keys {
        [_] => (**element).clone(),
        _ => whole.ty.clone(),
    };
    let is_null = |key: &Expr| matches!(key.kind, ExprKind::Literal(Literal::Null));
    if let Some(key) = keys.iter().flatten().find(|key| is_null(key)) {
        return Err(PlanError::invalid(format!(
            "Invalid null value for element selection on {name}"
        ))
        .at(key.span));
    }
    let mut arguments = vec![whole.clone()];
    let was_in_key = std::mem::replace(&mut compiler.names.is_in_key, true);
    for key in keys {
        arguments.push(Typed {
            term: match key {
                Some(key) => compiler.receive(key, to)?,
                None => Term::Null,
            },
            ty: (**key_ty).clone(),
        });
    }
    compiler.names.is_in_key = was_in_key;
    Ok(call(function, arguments, returns, span))
}

/// A constant, or a value with parts, where nothing asks for a type. Each part is compiled once, however deep it lies.
fn constructor(
    compiler: &mut SelectorCompiler<'_, '_>,
    expr: &Expr,
) -> Result<TypedSelector, PlanError> {
    let frozen = false;
    let (ty, parts) = match &expr.kind {
        ExprKind::Tuple(items) => {
            if let [only] = &items[..] {
                return compiler.typed(only);
            }
            let fields = items.iter().map(|item| {
                compiler
                    .typed(item)
                    .map(|field| (field.ty.freeze(), field.term))
            });
            let (types, parts): (Vec<_>, _) = fields.collect::<Result<_, _>>()?;
            (CqlType::Tuple(types.into()), parts)
        }
        ExprKind::List(items) => {
            let (element, parts) = uniform_elements(compiler, items.iter(), expr)?;
            let parts = parts
                .into_iter()
                .map(|term| Typed {
                    term,
                    ty: (*element).clone(),
                })
                .collect();
            return Ok(call(
                &LIST,
                parts,
                CqlType::List { element, frozen },
                expr.span,
            ));
        }
        ExprKind::Set(items) => {
            let (element, parts) = uniform_elements(compiler, items.iter(), expr)?;
            (CqlType::Set { element, frozen }, parts)
        }
        ExprKind::Map(entries) => {
            let (key, keys) =
                uniform_elements(compiler, entries.iter().map(|entry| &entry.0), expr)?;
            let (value, values) =
                uniform_elements(compiler, entries.iter().map(|entry| &entry.1), expr)?;
            (
                CqlType::Map { key, value, frozen },
                keys.into_iter()
                    .zip(values)
                    .flat_map(<[_; 2]>::from)
                    .collect(),
            )
        }
        _ => {
            let ty = match default_type(expr).ok_or_else(|| untyped(expr))? {
                CqlType::Ascii => CqlType::Text,
                ty => ty,
            };
            return Ok(Typed {
                term: compiler.receive(
                    expr,
                    Receiver {
                        name: MARKER,
                        ty: &ty,
                    },
                )?,
                ty,
            });
        }
    };
    Ok(Typed {
        term: Term::Parts {
            ty: ty.clone(),
            parts,
        },
        ty,
    })
}

/// The elements of a collection, with the type of the first that has one of its own.
fn uniform_elements<'e>(
    compiler: &mut SelectorCompiler<'_, '_>,
    items: impl Iterator<Item = &'e Expr> + Clone,
    whole: &Expr,
) -> Result<(Arc<CqlType>, Vec<Term<Source>>), PlanError> {
    let model = items
        .clone()
        .min_by_key(|item| is_open(item))
        .ok_or_else(|| untyped(whole))?;
    let Typed { term, ty } = compiler.typed(model)?;
    let to = Receiver {
        name: MARKER,
        ty: &ty,
    };
    let parts = items.map(|item| {
        if std::ptr::eq(item, model) {
            Ok(term.clone())
        } else {
            compiler.receive(item, to)
        }
    });
    Ok((Arc::new(ty.freeze()), parts.collect::<Result<_, _>>()?))
}
