//! The token cursor of the parser, with error reporting and recovery.

use crate::ast::{Margin, Name, Remark, RemarkKind};
use crate::codes;
use crate::diagnostic::Diagnostic;
use crate::lex::{Kind, Token, lex};
use crate::source::{FileId, Span};

/// How deep types and maps may nest.
pub const DEPTH_MAX: usize = 16;

/// The words that open an item.
pub const ITEM_KEYWORDS: [&str; 10] = [
    "table",
    "view",
    "tuple",
    "enum",
    "type",
    "keyspace",
    "retired",
    "function",
    "aggregate",
    "statement",
];

/// The rest of this member or item cannot be understood; it has been reported.
pub(super) struct Skip;

pub(super) type Parsed<T> = Result<T, Skip>;

pub(super) struct Parser {
    tokens: Vec<Token>,
    end: Token,
    pub(super) at: usize,
    /// Comments found in the middle of the current member; they move before it.
    pub(super) hoisted: Vec<Remark>,
    pub(super) diagnostics: Vec<Diagnostic>,
}

impl Parser {
    pub(super) fn new(file: FileId, text: &str) -> Self {
        let (tokens, diagnostics) = lex(file, text);
        let end = u32::try_from(text.len()).unwrap_or(u32::MAX);
        Self {
            end: Token {
                kind: Kind::End,
                span: Span {
                    file,
                    start: end,
                    end,
                },
                first_on_line: true,
                blank_before: false,
            },
            tokens,
            at: 0,
            hoisted: Vec::new(),
            diagnostics,
        }
    }

    /// The token at an index, comments and documentation included.
    pub(super) fn raw(&self, index: usize) -> &Token {
        self.tokens.get(index).unwrap_or(&self.end)
    }

    /// The index of the next token that is no comment.
    pub(super) fn next_index(&self) -> usize {
        let mut index = self.at;
        while matches!(self.raw(index).kind, Kind::Comment(_)) {
            index += 1;
        }
        index
    }

    /// The next token that is no comment; nothing is consumed.
    pub(super) fn peek(&self) -> &Token {
        self.raw(self.next_index())
    }

    /// The token `ahead` places behind [`Self::peek`].
    pub(super) fn peek_ahead(&self, ahead: usize) -> &Token {
        self.raw(self.next_index() + ahead)
    }

    /// Consumes and returns the next token; comments before it go to the margin of the current member.
    pub(super) fn bump(&mut self) -> Token {
        let index = self.next_index();
        for at in self.at..index {
            let remark = remark(self.raw(at));
            self.hoisted.extend(remark);
        }
        self.at = index + 1;
        self.raw(index).clone()
    }

    pub(super) fn is_punct(&self, punct: char) -> bool {
        self.peek().kind == Kind::Punct(punct)
    }

    pub(super) fn is_word(&self, word: &str) -> bool {
        matches!(&self.peek().kind, Kind::Word(text) if text == word)
    }

    pub(super) fn eat(&mut self, punct: char) -> Option<Span> {
        self.is_punct(punct).then(|| self.bump().span)
    }

    pub(super) fn expect(&mut self, punct: char, more: &str, hint: &str) -> Parsed<Span> {
        match self.eat(punct) {
            Some(span) => Ok(span),
            None => self.fail(&format!("expected `{punct}`{more}"), hint),
        }
    }

    pub(super) fn report(&mut self, diagnostic: Diagnostic) {
        self.diagnostics.push(diagnostic);
    }

    /// Reports that the next token is not what was expected, and what to write.
    pub(super) fn fail<T>(&mut self, expected: &str, hint: &str) -> Parsed<T> {
        let token = self.peek();
        let (span, found) = (token.span, token.kind.describe());
        let diagnostic = match token.kind {
            Kind::Doc(_) => Diagnostic::error(
                codes::S0007,
                span,
                "doc comment in the middle of a declaration",
            )
            .label(expected.to_owned())
            .help("put `///` lines before the declaration, or at the end of its line"),
            _ => Diagnostic::error(codes::S0003, span, format!("{expected}, found {found}"))
                .help(hint),
        };
        self.report(diagnostic);
        Err(Skip)
    }

    pub(super) fn name(&mut self, what: &str) -> Parsed<Name> {
        match &self.peek().kind {
            Kind::Word(_) | Kind::Quoted(_) => {
                let token = self.bump();
                Ok(match token.kind {
                    Kind::Word(text) => Name {
                        text,
                        quoted: false,
                        span: token.span,
                    },
                    Kind::Quoted(text) => Name {
                        text,
                        quoted: true,
                        span: token.span,
                    },
                    Kind::Number(_)
                    | Kind::Uuid(_)
                    | Kind::Cql(_)
                    | Kind::Punct(_)
                    | Kind::Doc(_)
                    | Kind::Comment(_)
                    | Kind::End => {
                        return Err(Skip);
                    }
                })
            }
            _ => self.fail(
                &format!("expected {what}"),
                "write an identifier, or quote the name: `\"Odd Name\"`",
            ),
        }
    }

    /// The remarks before an item or a member.
    pub(super) fn margin(&mut self) -> Margin {
        self.hoisted.clear();
        let mut lead = Vec::new();
        while let Some(remark) = remark(self.raw(self.at)) {
            lead.push(remark);
            self.at += 1;
        }
        let blank_before = match lead.first() {
            Some(first) => first.blank_before,
            None => self.raw(self.at).blank_before,
        };
        Margin {
            lead,
            trailing: None,
            blank_before,
        }
    }

    /// Ends an item or member: the remark behind it and the comments that were found in it join its margin.
    pub(super) fn close(&mut self, margin: &mut Margin) {
        margin.lead.append(&mut self.hoisted);
        if !self.raw(self.at).first_on_line
            && let Some(trailing) = remark(self.raw(self.at))
        {
            margin.trailing = Some(trailing);
            self.at += 1;
        }
    }

    /// Skips the rest of a member that began at token `start`: up to the next line, past the next comma, or up to
    /// the brace that closes the block.
    pub(super) fn skip_member(&mut self, start: usize) {
        let mut depth = 0_usize;
        loop {
            let token = self.peek();
            let moved = self.next_index() > start;
            match &token.kind {
                Kind::End => return,
                Kind::Punct('{') => depth += 1,
                Kind::Punct('}') if depth == 0 => return,
                Kind::Punct('}') => depth -= 1,
                _ if depth == 0 && moved && token.first_on_line => return,
                Kind::Punct(',') if depth == 0 => {
                    self.bump();
                    return;
                }
                _ => {}
            }
            self.bump();
        }
    }

    /// Skips the rest of an item that began at token `start`, up to where the next one begins.
    pub(super) fn skip_item(&mut self, start: usize) {
        loop {
            let token = self.peek();
            if self.next_index() > start {
                match &token.kind {
                    Kind::End => return,
                    Kind::Word(_) if token.first_on_line && self.at_item() => return,
                    Kind::Doc(_) if token.first_on_line && self.doc_before_item() => return,
                    _ => {}
                }
            }
            self.bump();
        }
    }

    /// Does an item begin here, by its keyword and what follows?
    pub(super) fn at_item(&self) -> bool {
        let word = |ahead: usize| match &self.peek_ahead(ahead).kind {
            Kind::Word(word) => Some(word.as_str()),
            _ => None,
        };
        let head_ends = |ahead: usize| match self.peek_ahead(ahead).kind {
            Kind::Punct(punct) => matches!(punct, '.' | '{' | ':'),
            _ => false,
        };
        match word(0) {
            Some("retired") => word(1) == Some("table") && !self.peek_ahead(1).first_on_line,
            Some(keyword) => ITEM_KEYWORDS.contains(&keyword) && word(1).is_some() && head_ends(2),
            None => false,
        }
    }

    fn doc_before_item(&self) -> bool {
        let mut ahead = 0;
        while matches!(self.peek_ahead(ahead).kind, Kind::Doc(_) | Kind::Comment(_)) {
            ahead += 1;
        }
        matches!(&self.peek_ahead(ahead).kind, Kind::Word(word) if ITEM_KEYWORDS.contains(&word.as_str()))
    }
}

fn remark(token: &Token) -> Option<Remark> {
    let (kind, text) = match &token.kind {
        Kind::Doc(text) => (RemarkKind::Doc, text),
        Kind::Comment(text) => (RemarkKind::Comment, text),
        Kind::Word(_)
        | Kind::Number(_)
        | Kind::Uuid(_)
        | Kind::Quoted(_)
        | Kind::Cql(_)
        | Kind::Punct(_)
        | Kind::End => return None,
    };
    Some(Remark {
        kind,
        text: text.clone(),
        blank_before: token.blank_before,
        span: token.span,
    })
}
