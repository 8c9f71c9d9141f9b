//! The lines of a table or view, and types.

use cql_suggest::did_you_mean;

use super::items::{HasMargin, Separator};
use super::parser::{DEPTH_MAX, Parsed, Parser, Skip};
use crate::ast::{
    Attribute, Column, Index, Margin, Member, Name, Options, Order, Property, PropertyKind, Role,
    TypeArgument, TypeExpr, ViewColumn, ViewMember,
};
use crate::codes;
use crate::diagnostic::Diagnostic;
use crate::lex::Kind;
use crate::source::Span;

/// The words that open a line of a table.
const MEMBER_KEYWORDS: [&str; 11] = [
    "home",
    "space",
    "id",
    "partitioner",
    "options",
    "partition",
    "clustering",
    "static",
    "column",
    "retired",
    "index",
];

/// The words that open a line of a view.
const VIEW_KEYWORDS: [&str; 5] = ["where", "options", "partition", "clustering", "column"];

impl HasMargin for Member {
    fn margin_mut(&mut self) -> &mut Margin {
        match self {
            Self::Property(property) => &mut property.margin,
            Self::Options(options) => &mut options.margin,
            Self::Column(column) => &mut column.margin,
            Self::Index(index) => &mut index.margin,
        }
    }
}

impl HasMargin for ViewMember {
    fn margin_mut(&mut self) -> &mut Margin {
        match self {
            Self::Where(margin, _) => margin,
            Self::Options(options) => &mut options.margin,
            Self::Column(column) => &mut column.margin,
        }
    }
}

impl Parser {
    pub(super) fn table_member(&mut self, margin: Margin) -> Parsed<Member> {
        let token = self.peek().clone();
        let Kind::Word(keyword) = &token.kind else {
            return self.fail(
                "expected a column or a property",
                "write a line such as `column name text`",
            );
        };
        match keyword.as_str() {
            "home" => self.property(margin, PropertyKind::Home),
            "space" => self.property(margin, PropertyKind::Space),
            "id" => self.property(margin, PropertyKind::Id),
            "partitioner" => self.property(margin, PropertyKind::Partitioner),
            "options" => self.options(margin).map(Member::Options),
            "index" => self.index(margin).map(Member::Index),
            word => match Role::ALL.into_iter().find(|role| role.keyword() == word) {
                Some(role) => self.column(margin, role),
                None => {
                    let diagnostic = Diagnostic::error(
                        codes::S0005,
                        token.span,
                        format!("unknown table member `{word}`"),
                    );
                    // `name type` is the commonest slip of those who come from CQL.
                    let looks_like_column = matches!(self.peek_ahead(1).kind, Kind::Word(_))
                        && !self.peek_ahead(1).first_on_line;
                    let typo = did_you_mean(word, MEMBER_KEYWORDS);
                    self.report(match typo {
                        None if looks_like_column => diagnostic.help(format!(
                            "a column starts with its kind: `partition`, `clustering`, `static` or `column {word} ...`"
                        )),
                        typo => diagnostic.did_you_mean(typo).help(format!(
                            "table members start with {}",
                            MEMBER_KEYWORDS.map(|keyword| format!("`{keyword}`")).join(", ")
                        )),
                    });
                    Err(Skip)
                }
            },
        }
    }

    fn property(&mut self, margin: Margin, kind: PropertyKind) -> Parsed<Member> {
        let keyword = self.bump().span;
        let token = self.peek().clone();
        let value = match token.kind {
            _ if token.first_on_line => return self.no_value(kind),
            Kind::Word(text) | Kind::Uuid(text) | Kind::Number(text) => Name {
                text,
                quoted: false,
                span: token.span,
            },
            Kind::Quoted(text) => Name {
                text,
                quoted: true,
                span: token.span,
            },
            Kind::Cql(_) | Kind::Punct(_) | Kind::Doc(_) | Kind::Comment(_) | Kind::End => {
                return self.no_value(kind);
            }
        };
        self.bump();
        Ok(Member::Property(Property {
            margin,
            kind,
            keyword,
            value,
        }))
    }

    fn no_value<T>(&mut self, kind: PropertyKind) -> Parsed<T> {
        let example = match kind {
            PropertyKind::Home => "home local",
            PropertyKind::Space => "space 7",
            PropertyKind::Id => "id 7ad54392-bcdd-35a6-8417-4e047860b377",
            PropertyKind::Partitioner => "partitioner \"class.Name\"",
        };
        self.fail(
            &format!("expected a value after `{}`", kind.keyword()),
            &format!("for example: `{example}`"),
        )
    }

    fn options(&mut self, margin: Margin) -> Parsed<Options> {
        let token = self.bump();
        let owner = Name {
            text: "options".to_owned(),
            quoted: false,
            span: token.span,
        };
        let block = self.block(&owner, Separator::Comma, Self::setting)?;
        Ok(Options {
            margin,
            keyword: token.span,
            block,
        })
    }

    /// Consumes a word if it continues the line.
    fn eat_in_line(&mut self, word: &str) -> Option<Span> {
        (self.is_word(word) && !self.peek().first_on_line).then(|| self.bump().span)
    }

    /// A name that continues the line.
    fn name_in_line(&mut self, what: &str, hint: &str) -> Parsed<Name> {
        if self.peek().first_on_line {
            return self.fail(&format!("expected {what}"), hint);
        }
        self.name(what)
    }

    fn index(&mut self, margin: Margin) -> Parsed<Index> {
        let hint = "write `index name on column`, optionally with `using sai`";
        self.bump();
        let name = self.name_in_line("the name of an index", hint)?;
        if self.eat_in_line("on").is_none() {
            return self.fail("expected `on` after the name of the index", hint);
        }
        let is_list = self.eat('(').is_some();
        let mut column = self.name_in_line("the name of a column", hint)?;
        let (mut part, mut more_columns) = (None, Vec::new());
        if is_list {
            while self.eat(',').is_some() {
                more_columns.push(self.name_in_line("the name of a column", hint)?);
            }
            self.expect(')', "", "write `index name on (a, b) unique`")?;
        } else if self.eat('(').is_some() {
            let inner = self.name_in_line("the name of a column", hint)?;
            part = Some(std::mem::replace(&mut column, inner));
            self.expect(')', "", "an index covers one column: `keys(column)`")?;
        }
        let unique = self.eat_in_line("unique");
        let local = self.eat_in_line("local");
        let class = match self.eat_in_line("using") {
            Some(_) => Some(self.name_in_line("the class of the index", hint)?),
            None => None,
        };
        let mut options = None;
        if self.is_punct('{') {
            options = Some(self.block(&name, Separator::Comma, Self::setting)?);
        }
        Ok(Index {
            margin,
            name,
            part,
            column,
            more_columns,
            unique,
            local,
            class,
            options,
        })
    }

    pub(super) fn view_member(&mut self, margin: Margin) -> Parsed<ViewMember> {
        let hint =
            "view members start with `where`, `options`, `partition`, `clustering` or `column`";
        let token = self.peek().clone();
        let Kind::Word(keyword) = &token.kind else {
            return self.fail("expected a column or a property", hint);
        };
        let role = match keyword.as_str() {
            "options" => return self.options(margin).map(ViewMember::Options),
            "where" => {
                self.bump();
                let hint = "write CQL conditions in a string: `where \"day > '2026-01-01'\"`";
                if !matches!(self.peek().kind, Kind::Quoted(_)) {
                    return self.fail("expected a string", hint);
                }
                return Ok(ViewMember::Where(
                    margin,
                    self.name_in_line("a string", hint)?,
                ));
            }
            "partition" => Role::Partition,
            "clustering" => Role::Clustering,
            "column" => Role::Regular,
            unknown => {
                let message = format!("unknown view member `{unknown}`");
                let diagnostic = Diagnostic::error(codes::S0005, token.span, message);
                self.report(
                    diagnostic
                        .did_you_mean(did_you_mean(unknown, VIEW_KEYWORDS))
                        .help(hint),
                );
                return Err(Skip);
            }
        };
        self.bump();
        let hint = "name a column of the base table, without its type";
        let name = if role == Role::Regular && self.is_punct('*') {
            Name {
                text: "*".to_owned(),
                quoted: false,
                span: self.bump().span,
            }
        } else {
            self.name_in_line("the name of a column", hint)?
        };
        let order = [("asc", Order::Ascending), ("desc", Order::Descending)]
            .into_iter()
            .find_map(|(word, order)| Some((order, self.eat_in_line(word)?)));
        if matches!(self.peek().kind, Kind::Word(_)) && !self.peek().first_on_line {
            return self.fail("expected the end of the line", hint);
        }
        Ok(ViewMember::Column(ViewColumn {
            margin,
            role,
            name,
            order,
        }))
    }

    fn column(&mut self, margin: Margin, role: Role) -> Parsed<Member> {
        self.bump();
        let name = self.name("the name of a column")?;
        if self.peek().first_on_line {
            let hint = format!(
                "write the type after the name: `{} {} text`",
                role.keyword(),
                name.text
            );
            return self.fail(&format!("expected the type of `{}`", name.text), &hint);
        }
        let ty = self.type_expression(0)?;
        let order = match &self.peek().kind {
            Kind::Word(word) if !self.peek().first_on_line => match word.as_str() {
                "asc" => Some((Order::Ascending, self.bump().span)),
                "desc" => Some((Order::Descending, self.bump().span)),
                other => {
                    let span = self.peek().span;
                    let message = format!(
                        "expected `asc`, `desc`, an attribute or the end of the line, found `{other}`"
                    );
                    let diagnostic = Diagnostic::error(codes::S0003, span, message);
                    let known = ["asc", "desc", "since", "on_disk", "extension"];
                    let diagnostic = match (other, did_you_mean(other, known)) {
                        ("since", _) | (_, Some("since")) => diagnostic.help("write `@since(n)`"),
                        ("on_disk", _) | (_, Some("on_disk")) => {
                            diagnostic.help("write `@on_disk`")
                        }
                        ("extension", _) | (_, Some("extension")) => {
                            diagnostic.help("write `@extension`")
                        }
                        ("static", _) => {
                            diagnostic.help(format!("write `static {} ...`", name.text))
                        }
                        (_, None) => diagnostic.help("begin a new line before it, or remove it"),
                        (_, suggestion) => diagnostic.did_you_mean(suggestion),
                    };
                    self.report(diagnostic);
                    return Err(Skip);
                }
            },
            _ => None,
        };
        let attributes = self.attributes()?;
        Ok(Member::Column(Column {
            margin,
            role,
            name,
            ty,
            order,
            attributes,
        }))
    }

    pub(super) fn attributes(&mut self) -> Parsed<Vec<Attribute>> {
        let mut attributes = Vec::new();
        while self.is_punct('@') {
            let at = self.bump().span;
            let name = self.name("an attribute such as `since`")?;
            let mut span = at.to(name.span);
            let mut arguments = Vec::new();
            if self.eat('(').is_some() {
                let (expected, hint) = if name.text.starts_with("mask") {
                    ("expected a value", "write `@mask_inner(1, null)`")
                } else if name.text == "renamed_from" {
                    ("expected a name", "write `@renamed_from(old_name)`")
                } else if ["check", "comment", "security_label"].contains(&name.text.as_str()) {
                    (
                        "expected a string",
                        "write one string between double quotes",
                    )
                } else {
                    ("expected a number", "write `@since(2)`")
                };
                while !self.is_punct(')') && (arguments.is_empty() || self.eat(',').is_some()) {
                    let (text, quoted) = match self.peek().kind.clone() {
                        Kind::Number(text) | Kind::Word(text) | Kind::Uuid(text) => (text, false),
                        Kind::Quoted(text) => (text, true),
                        Kind::Cql(_)
                        | Kind::Punct(_)
                        | Kind::Doc(_)
                        | Kind::Comment(_)
                        | Kind::End => {
                            return self.fail(expected, hint);
                        }
                    };
                    let span = self.bump().span;
                    arguments.push(Name { text, quoted, span });
                }
                span = span.to(self.expect(')', "", hint)?);
            }
            attributes.push(Attribute {
                name,
                arguments,
                span,
            });
        }
        Ok(attributes)
    }

    pub(super) fn type_expression(&mut self, depth: usize) -> Parsed<TypeExpr> {
        let name = self.name("a type")?;
        if depth >= DEPTH_MAX {
            self.too_deep(name.span);
            return Err(Skip);
        }
        let mut span = name.span;
        let mut arguments = Vec::new();
        if self.eat('<').is_some() {
            loop {
                if let Kind::Number(text) = &self.peek().kind {
                    let (text, span) = (text.clone(), self.peek().span);
                    self.bump();
                    arguments.push(TypeArgument::Number(Name {
                        text,
                        quoted: false,
                        span,
                    }));
                } else {
                    arguments.push(TypeArgument::Type(self.type_expression(depth + 1)?));
                }
                if self.eat(',').is_none() {
                    break;
                }
            }
            span = span.to(self.expect(
                '>',
                " or `,`",
                "separate types with commas and close the list with `>`",
            )?);
        }
        let optional = self.eat('?');
        Ok(TypeExpr {
            name,
            arguments,
            optional,
            span,
        })
    }
}
