//! Keyspaces, tables and types.

use nom::Parser as _;
use nom::branch::alt;
use nom::combinator::opt;
use nom::sequence::preceded;

use super::constraint::constraints;
use super::expr::{literal, term};
use super::lenient;
use super::tokens::{
    Expected, Parsed, Tokens, VALUE, after, after_one, and_list, comma_list, given, if_exists,
    if_not_exists, in_parens, is_name, keyword, loose_list, name, phrase, possibly_empty_list,
    qualified, symbol,
};
use super::types::type_name;
use crate::ast::{
    AlterKeyspace, AlterTable, AlterTableAction, AlterType, AlterTypeAction, ColumnDefinition,
    ColumnMask, CreateKeyspace, CreateTable, CreateType, Direction, DropKeyspace, Expr, ExprKind,
    LikeOption, Literal, Name, PrimaryKey, Property, PropertyValue, TableOption, TypeName,
};
use crate::keyword::Keyword;
use crate::token::{Symbol, TokenKind};
use crate::{Span, Spanned};

/// `KEYSPACE` or `SCHEMA`.
pub(super) fn keyspace_word(input: Tokens<'_>) -> Parsed<'_, Span> {
    alt((keyword(Keyword::Keyspace), keyword(Keyword::Schema))).parse(input)
}

/// `TABLE` or `COLUMNFAMILY`.
pub(super) fn table_word(input: Tokens<'_>) -> Parsed<'_, Span> {
    alt((keyword(Keyword::Table), keyword(Keyword::Columnfamily))).parse(input)
}

/// Reads on behind `CREATE`, if it is a keyspace. The rules that follow do the same for their statements.
pub(super) fn create_keyspace(input: Tokens<'_>) -> Parsed<'_, CreateKeyspace> {
    let (input, _) = keyspace_word(input)?;
    let (input, if_not_exists) = if_not_exists(input)?;
    let (input, name) = name("a keyspace")(input)?;
    let (input, options) = properties(input)?;
    let create = CreateKeyspace {
        if_not_exists,
        name,
        options,
    };
    Ok((input, create))
}

/// `ALTER KEYSPACE`
pub(super) fn alter_keyspace(input: Tokens<'_>) -> Parsed<'_, AlterKeyspace> {
    let (input, _) = keyspace_word(input)?;
    let (input, if_exists) = if_exists(input)?;
    let (input, name) = name("a keyspace")(input)?;
    let (input, options) = properties(input)?;
    let alter = AlterKeyspace {
        if_exists,
        name,
        options,
    };
    Ok((input, alter))
}

/// `DROP KEYSPACE`
pub(super) fn drop_keyspace(input: Tokens<'_>) -> Parsed<'_, DropKeyspace> {
    let (input, _) = keyspace_word(input)?;
    let (input, if_exists) = if_exists(input)?;
    let (input, name) = name("a keyspace")(input)?;
    Ok((input, DropKeyspace { if_exists, name }))
}

/// `WITH a = 1 AND ...`, perhaps.
pub(super) fn properties(input: Tokens<'_>) -> Parsed<'_, Vec<Property>> {
    with_clause(input, property)
}

fn with_clause<'a, T>(
    input: Tokens<'a>,
    item: impl Fn(Tokens<'a>) -> Parsed<'a, T>,
) -> Parsed<'a, Vec<T>> {
    if input.is_lenient() {
        return lenient::with_clause(input, item);
    }
    after([Keyword::With], and_list(item))(input)
}

/// `(a, b)`
pub(super) fn list_in_parens<'a, T>(
    input: Tokens<'a>,
    item: impl Fn(Tokens<'a>) -> Parsed<'a, T>,
) -> Parsed<'a, Vec<T>> {
    if input.is_lenient() {
        return lenient::list(input, lenient::PARENS, item);
    }
    in_parens(comma_list(item))(input)
}

/// The columns of a table or the fields of a type, between which commas may repeat.
fn definitions<'a, T>(
    input: Tokens<'a>,
    item: impl Fn(Tokens<'a>) -> Parsed<'a, T>,
) -> Parsed<'a, Vec<T>> {
    if input.is_lenient() && input.is_symbol(1, Symbol::RightParen) {
        return list_in_parens(input, item);
    }
    in_parens(loose_list(item))(input)
}

fn constant(input: Tokens<'_>) -> Parsed<'_, Spanned<Literal>> {
    if input.is_lenient() {
        let (rest, Spanned { node, span }) = lenient::string(input)?;
        return Ok((rest, Spanned::new(Literal::String(node), span)));
    }
    literal(input)
}

fn property(input: Tokens<'_>) -> Parsed<'_, Property> {
    let (input, name) = name("an option")(input)?;
    let (input, _) = symbol(Symbol::Equal)(input)?;
    let (input, value) = property_value(input)?;
    Ok((input, Property { name, value }))
}

fn property_value(input: Tokens<'_>) -> Parsed<'_, Spanned<PropertyValue>> {
    let (rest, value) = match input.first().kind {
        TokenKind::Symbol(Symbol::LeftBrace) => literal_map.map(PropertyValue::Map).parse(input)?,
        TokenKind::Word(_) if is_name(input) => {
            name(VALUE).map(PropertyValue::Word).parse(input)?
        }
        _ => {
            let (rest, literal) = constant(input)?;
            (rest, PropertyValue::Literal(literal.node))
        }
    };
    Ok((rest, Spanned::new(value, input.span_to(rest))))
}

type LiteralMap = Vec<(Spanned<Literal>, Spanned<Literal>)>;

/// `{a: 1, ...}` of constants, perhaps empty.
pub(super) fn literal_map(input: Tokens<'_>) -> Parsed<'_, LiteralMap> {
    let entry = |input| {
        let (input, key) = constant(input)?;
        let (input, _) = symbol(Symbol::Colon)(input)?;
        let (input, value) = constant(input)?;
        Ok((input, (key, value)))
    };
    if input.is_lenient() {
        return lenient::list(input, [Symbol::LeftBrace, Symbol::RightBrace], entry);
    }
    let (input, _) = symbol(Symbol::LeftBrace)(input)?;
    if let Ok((input, _)) = symbol(Symbol::RightBrace)(input) {
        return Ok((input, Vec::new()));
    }
    let (input, entries) = comma_list(entry)(input)?;
    let (input, _) = symbol(Symbol::RightBrace)(input)?;
    Ok((input, entries))
}

/// `CREATE TABLE`
pub(super) fn create_table(input: Tokens<'_>) -> Parsed<'_, CreateTable> {
    let (input, _) = table_word(input)?;
    let (input, if_not_exists) = if_not_exists(input)?;
    let (input, name) = qualified("a table")(input)?;
    let (input, (like, declared)) = match input.keyword_at(0) {
        Some(Keyword::Like) => qualified("a table")
            .map(|model| (Some(model), Vec::new()))
            .parse(input.advance())?,
        _ => definitions(input, declaration).map(|(rest, declared)| (rest, (None, declared)))?,
    };
    let (input, (like_options, options)) = match like {
        Some(_) => copy_options(input)?,
        None => table_options
            .map(|options| (Vec::new(), options))
            .parse(input)?,
    };
    let (mut columns, mut primary_keys) = (Vec::new(), Vec::new());
    for one in declared {
        match one {
            Declaration::Column(column) => columns.push(*column),
            Declaration::PrimaryKey(key) => primary_keys.push(key),
        }
    }
    let create = CreateTable {
        if_not_exists,
        name,
        like,
        like_options,
        columns,
        primary_keys,
        options,
    };
    Ok((input, create))
}

/// `WITH ...` behind `LIKE`, perhaps.
fn copy_options(input: Tokens<'_>) -> Parsed<'_, (Vec<Spanned<LikeOption>>, Vec<TableOption>)> {
    let (input, entries) = with_clause(input, |input| {
        alt((
            table_option.map(|option| (None, Some(option))),
            like_option.map(|option| (Some(option), None)),
        ))
        .parse(input)
    })?;
    let (mut like_options, mut options) = (Vec::new(), Vec::new());
    for (like_option, option) in entries {
        like_options.extend(like_option);
        options.extend(option);
    }
    Ok((input, (like_options, options)))
}

fn like_option(input: Tokens<'_>) -> Parsed<'_, Spanned<LikeOption>> {
    let (rest, option) = alt((
        keyword(Keyword::Indexes).map(|_| LikeOption::Indexes),
        keyword(Keyword::Comments).map(|_| LikeOption::Comments),
        phrase([Keyword::Security, Keyword::Labels]).map(|_| LikeOption::SecurityLabels),
    ))
    .parse(input)?;
    Ok((rest, Spanned::new(option, input.span_to(rest))))
}

/// A column, or the primary key: the items between the commas of CREATE TABLE.
enum Declaration {
    Column(Box<ColumnDefinition>),
    PrimaryKey(PrimaryKey),
}

fn declaration(input: Tokens<'_>) -> Parsed<'_, Declaration> {
    let is_column = input.is_lenient() && input.keyword_at(1) != Some(Keyword::Key);
    if input.keyword_at(0) == Some(Keyword::Primary) && !is_column {
        return primary_key.map(Declaration::PrimaryKey).parse(input);
    }
    input.note(Expected::Keyword(Keyword::Primary));
    column_definition
        .map(|column| Declaration::Column(Box::new(column)))
        .parse(input)
}

fn column_definition(input: Tokens<'_>) -> Parsed<'_, ColumnDefinition> {
    let (input, name) = name("a column")(input)?;
    let (input, ty) = type_name(input)?;
    // `TTL` is ScyllaDB's and the constraints are Cassandra's, so neither gives them an order.
    let mut ttl = None;
    let mut skip_ttl = |input| match ttl.is_none().then(|| keyword(Keyword::Ttl)(input)) {
        Some(Ok((rest, span))) => {
            ttl = Some(span);
            rest
        }
        Some(Err(_)) | None => input,
    };
    let (input, is_static) = opt(keyword(Keyword::Static)).parse(skip_ttl(input))?;
    let (input, not_null) = opt(phrase([Keyword::Not, Keyword::Null])).parse(skip_ttl(input))?;
    let (input, mask) = after_one([Keyword::Masked, Keyword::With], column_mask)(skip_ttl(input))?;
    let (input, checks) = after([Keyword::Check], constraints)(skip_ttl(input))?;
    let (input, primary_key) =
        opt(phrase([Keyword::Primary, Keyword::Key])).parse(skip_ttl(input))?;
    let input = skip_ttl(input);
    // SQL gives the constraints no order, so they may also come last.
    let (input, not_null) = if not_null.is_none() && input.keyword_at(0) == Some(Keyword::Not) {
        let (rest, span) = phrase([Keyword::Not, Keyword::Null])(input)?;
        (rest, Some(span))
    } else {
        (input, not_null)
    };
    let (input, checks) = if checks.is_empty() && input.keyword_at(0) == Some(Keyword::Check) {
        constraints(input.advance())?
    } else {
        (input, checks)
    };
    let column = ColumnDefinition {
        name,
        ty,
        ttl,
        is_static,
        not_null,
        mask,
        constraints: checks,
        primary_key,
    };
    Ok((input, column))
}

fn column_mask(input: Tokens<'_>) -> Parsed<'_, ColumnMask> {
    if let (rest, true) = given([Keyword::Default])(input)? {
        return Ok((rest, ColumnMask::Default));
    }
    let (input, function) = qualified("a masking function")(input)?;
    let (input, arguments) = if input.is_lenient() {
        list_in_parens(input, lenient::argument)?
    } else {
        possibly_empty_list(input, term)?
    };
    Ok((input, ColumnMask::Call(function, arguments)))
}

/// `a MASKED WITH ...` or `a DROP MASKED`, behind `ALTER`.
fn alter_mask(input: Tokens<'_>) -> Parsed<'_, AlterTableAction> {
    let (input, if_exists) = if_exists(input)?;
    let (input, column) = name("a name")(input)?;
    let (input, mask) = match given([Keyword::Drop, Keyword::Masked])(input)? {
        (rest, true) => (rest, None),
        (_, false) => {
            let (rest, _) = phrase([Keyword::Masked, Keyword::With])(input)?;
            column_mask.map(Some).parse(rest)?
        }
    };
    Ok((
        input,
        AlterTableAction::Mask {
            if_exists,
            column,
            mask,
        },
    ))
}

/// `a CHECK ...` or `a DROP CHECK`, behind `ALTER`.
fn alter_check(input: Tokens<'_>) -> Parsed<'_, AlterTableAction> {
    let (input, if_exists) = if_exists(input)?;
    let (input, column) = name("a name")(input)?;
    let (input, constraints) = match given([Keyword::Drop, Keyword::Check])(input)? {
        (rest, true) => (rest, Vec::new()),
        (_, false) => constraints(keyword(Keyword::Check)(input)?.0)?,
    };
    let check = AlterTableAction::Check {
        if_exists,
        column,
        constraints,
    };
    Ok((input, check))
}

/// `TTL a`, `TTL NULL`
fn alter_ttl(input: Tokens<'_>) -> Parsed<'_, AlterTableAction> {
    let (input, _) = keyword(Keyword::Ttl)(input)?;
    alt((
        keyword(Keyword::Null).map(|_| None),
        name("a column").map(Some),
    ))
    .map(AlterTableAction::Ttl)
    .parse(input)
}

/// `PRIMARY KEY (...)`
pub(super) fn primary_key(input: Tokens<'_>) -> Parsed<'_, PrimaryKey> {
    let (rest, _) = phrase([Keyword::Primary, Keyword::Key])(input)?;
    let (rest, _) = symbol(Symbol::LeftParen)(rest)?;
    let (rest, partition) = if rest.is_symbol(0, Symbol::LeftParen) {
        list_in_parens(rest, name("a column"))?
    } else {
        rest.note(Expected::Symbol(Symbol::LeftParen));
        name("a column").map(|column| vec![column]).parse(rest)?
    };
    let (rest, clustering) = match symbol(Symbol::Comma)(rest) {
        after_comma if rest.is_lenient() => {
            let rest = after_comma.map_or(rest, |(rest, _)| rest);
            lenient::items(rest, Symbol::RightParen, name("a column"))?
        }
        Ok((rest, _)) => comma_list(name("a column"))(rest)?,
        Err(_) => (rest, Vec::new()),
    };
    let (rest, _) = symbol(Symbol::RightParen)(rest)?;
    let key = PrimaryKey {
        partition,
        clustering,
        span: input.span_to(rest),
    };
    Ok((rest, key))
}

/// `WITH ...` of a table or view, perhaps.
pub(super) fn table_options(input: Tokens<'_>) -> Parsed<'_, Vec<TableOption>> {
    with_clause(input, table_option)
}

fn table_option(input: Tokens<'_>) -> Parsed<'_, TableOption> {
    alt((
        phrase([Keyword::Compact, Keyword::Storage]).map(TableOption::CompactStorage),
        clustering_order,
        property.map(TableOption::Property),
    ))
    .parse(input)
}

fn clustering_order(input: Tokens<'_>) -> Parsed<'_, TableOption> {
    let (rest, _) = phrase([Keyword::Clustering, Keyword::Order, Keyword::By])(input)?;
    let (rest, columns) = list_in_parens(rest, |input| {
        let (input, column) = name("a column")(input)?;
        if input.is_lenient() {
            return lenient::direction(input).map(|(rest, direction)| (rest, (column, direction)));
        }
        let (input, direction) = alt((
            keyword(Keyword::Asc).map(|_| Direction::Ascending),
            keyword(Keyword::Desc).map(|_| Direction::Descending),
        ))
        .parse(input)?;
        Ok((input, (column, direction)))
    })?;
    let span = input.span_to(rest);
    Ok((rest, TableOption::ClusteringOrder(columns, span)))
}

/// `ALTER TABLE`
pub(super) fn alter_table(input: Tokens<'_>) -> Parsed<'_, AlterTable> {
    let (input, _) = table_word(input)?;
    let (input, if_exists) = if_exists(input)?;
    let (input, name) = qualified("a table")(input)?;
    let (input, action) = if input.is_lenient() && input.keyword_at(0) != Some(Keyword::Add) {
        let check = column_action(Keyword::Alter, alter_check);
        alt((check, alter_ttl, lenient::drop_or_skip)).parse(input)?
    } else {
        alter_table_action(input)?
    };
    let alter = AlterTable {
        if_exists,
        name,
        action,
    };
    Ok((input, alter))
}

fn alter_table_action(input: Tokens<'_>) -> Parsed<'_, AlterTableAction> {
    alt((
        column_action(Keyword::Add, add_columns),
        phrase([Keyword::Drop, Keyword::Compact, Keyword::Storage])
            .map(|_| AlterTableAction::DropCompactStorage),
        column_action(Keyword::Drop, drop_columns),
        rename_table,
        column_action(Keyword::Rename, rename_columns),
        column_action(Keyword::Alter, alter_column),
        alter_ttl,
        |input| {
            let (input, _) = keyword(Keyword::With)(input)?;
            and_list(table_option)
                .map(AlterTableAction::With)
                .parse(input)
        },
    ))
    .parse(input)
}

/// `verb` and what `rule` reads, perhaps with SQL's `COLUMN` between them.
///
/// A column may be called `column`, so the word is skipped only where the statement is no CQL with
/// it: `ADD COLUMN date` adds a column of that name, as in Cassandra.
fn column_action<'a>(
    verb: Keyword,
    rule: impl Fn(Tokens<'a>) -> Parsed<'a, AlterTableAction>,
) -> impl Fn(Tokens<'a>) -> Parsed<'a, AlterTableAction> {
    move |input| {
        let (input, _) = keyword(verb)(input)?;
        let as_name = rule(input);
        let is_whole = as_name
            .as_ref()
            .is_ok_and(|(rest, _)| rest.at_end() || rest.is_symbol(0, Symbol::Semicolon));
        if is_whole || input.keyword_at(0) != Some(Keyword::Column) {
            return as_name;
        }
        rule(input.advance()).or(as_name)
    }
}

/// `TO` is reserved, so no column is meant.
fn rename_table(input: Tokens<'_>) -> Parsed<'_, AlterTableAction> {
    let (input, _) = phrase([Keyword::Rename, Keyword::To]).parse(input)?;
    let (input, name) = name("the new name of the table")(input)?;
    Ok((input, AlterTableAction::RenameTo(name)))
}

fn rename_columns(input: Tokens<'_>) -> Parsed<'_, AlterTableAction> {
    let (input, (if_exists, names)) = rename(input)?;
    Ok((input, AlterTableAction::Rename { if_exists, names }))
}

fn alter_column(input: Tokens<'_>) -> Parsed<'_, AlterTableAction> {
    alt((
        alter_mask,
        alter_check,
        retype.map(|(column, ty)| AlterTableAction::AlterColumn { column, ty }),
    ))
    .parse(input)
}

/// Items in parentheses, or bare with commas between them.
fn bare_or_in_parens<'a, T>(
    item: impl Fn(Tokens<'a>) -> Parsed<'a, T> + Copy,
) -> impl Fn(Tokens<'a>) -> Parsed<'a, Vec<T>> {
    move |input| {
        if input.is_symbol(0, Symbol::LeftParen) {
            return list_in_parens(input, item);
        }
        input.note(Expected::Symbol(Symbol::LeftParen));
        comma_list(item)(input)
    }
}

fn add_columns(input: Tokens<'_>) -> Parsed<'_, AlterTableAction> {
    let (input, if_not_exists) = if_not_exists(input)?;
    let (input, columns) = bare_or_in_parens(column_definition)(input)?;
    let add = AlterTableAction::Add {
        if_not_exists,
        columns,
    };
    Ok((input, add))
}

fn drop_columns(input: Tokens<'_>) -> Parsed<'_, AlterTableAction> {
    let (input, if_exists) = if_exists(input)?;
    let (input, columns) = bare_or_in_parens(name("a column"))(input)?;
    let (input, timestamp) = match phrase([Keyword::Using, Keyword::Timestamp])(input) {
        Ok((rest, _)) => {
            let (rest, timestamp) = integer(rest)?;
            (rest, Some(timestamp))
        }
        Err(_) => (input, None),
    };
    let drop = AlterTableAction::Drop {
        if_exists,
        columns,
        timestamp,
    };
    Ok((input, drop))
}

fn integer(input: Tokens<'_>) -> Parsed<'_, Expr> {
    let sign = usize::from(input.is_symbol(0, Symbol::Minus));
    if input.ahead(sign).kind != TokenKind::Integer {
        return input.expect(Expected::Kind("an integer"));
    }
    let (rest, Spanned { node, span }) = literal(input)?;
    let kind = ExprKind::Literal(node);
    Ok((rest, Expr { kind, span }))
}

type Renames = Vec<(Name, Name)>;

/// `[IF EXISTS] a TO b AND ...`, behind `RENAME`.
fn rename(input: Tokens<'_>) -> Parsed<'_, (bool, Renames)> {
    let (input, if_exists) = if_exists(input)?;
    let (input, names) = and_list(|input| {
        let (input, from) = name("a name")(input)?;
        let (input, _) = keyword(Keyword::To)(input)?;
        let (input, to) = name("a name")(input)?;
        Ok((input, (from, to)))
    })(input)?;
    Ok((input, (if_exists, names)))
}

/// `a TYPE t`, behind `ALTER`.
fn retype(input: Tokens<'_>) -> Parsed<'_, (Name, TypeName)> {
    let (input, _) = if_exists(input)?;
    let (input, name) = name("a name")(input)?;
    let (input, _) = keyword(Keyword::Type)(input)?;
    let (input, ty) = type_name(input)?;
    Ok((input, (name, ty)))
}

/// `CREATE TYPE`
pub(super) fn create_type(input: Tokens<'_>) -> Parsed<'_, CreateType> {
    let (input, _) = keyword(Keyword::Type)(input)?;
    let (input, if_not_exists) = if_not_exists(input)?;
    let (input, name) = qualified("a type")(input)?;
    let (input, fields) = definitions(input, field)?;
    let create = CreateType {
        if_not_exists,
        name,
        fields,
    };
    Ok((input, create))
}

/// `name type`
pub(super) fn field(input: Tokens<'_>) -> Parsed<'_, (Name, TypeName)> {
    let (input, name) = name("a field")(input)?;
    let (input, ty) = type_name(input)?;
    Ok((input, (name, ty)))
}

/// `ALTER TYPE`
pub(super) fn alter_type(input: Tokens<'_>) -> Parsed<'_, AlterType> {
    let (input, _) = keyword(Keyword::Type)(input)?;
    let (input, if_exists) = if_exists(input)?;
    let (input, name) = qualified("a type")(input)?;
    let (input, action) = alt((
        |input| {
            let (input, _) = keyword(Keyword::Add)(input)?;
            let (input, if_not_exists) = if_not_exists(input)?;
            let (input, (field, ty)) = field(input)?;
            let add = AlterTypeAction::Add {
                if_not_exists,
                field,
                ty,
            };
            Ok((input, add))
        },
        preceded(keyword(Keyword::Rename), rename)
            .map(|(if_exists, names)| AlterTypeAction::Rename { if_exists, names }),
        preceded(keyword(Keyword::Alter), retype)
            .map(|(field, ty)| AlterTypeAction::AlterField { field, ty }),
    ))
    .parse(input)?;
    let alter = AlterType {
        if_exists,
        name,
        action,
    };
    Ok((input, alter))
}
