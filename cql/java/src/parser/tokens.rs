//! The parser's place in the tokens, and the grammar of names and types.

use crate::error::{CompileError, Compiled, Position};
use crate::lexer::Token;
use crate::limits::{DEPTH_MAX, TYPE_PARTS_MAX};
use crate::type_budget::TypeBudget;
use crate::types::{Class, Primitive, Type};

pub(super) struct Parser {
    /// The next token is the last.
    tokens: Vec<(Token, Position)>,
    depth: usize,
    pub(super) budget: TypeBudget,
    /// How many constructs and names of classes release 0.5 would refuse.
    pub(super) novelties: usize,
}

/// Refuses a name, with the full one if only the package is missing.
pub(crate) fn unknown_class(name: &str, at: Position) -> CompileError {
    match name
        .split('.')
        .next()
        .and_then(Class::with_simple_name)
        .filter(|class| class.source_name() != class.name())
    {
        Some(class) => at.error(format!(
            "{} is not imported; write {}",
            class.name(),
            class.source_name()
        )),
        None => at.error(format!(
            "{name} is neither a variable nor a class in the supported subset of Java"
        )),
    }
}

impl Parser {
    pub(super) fn new(mut tokens: Vec<(Token, Position)>) -> Self {
        tokens.reverse();
        Self {
            tokens,
            depth: 0,
            budget: TypeBudget::default(),
            novelties: 0,
        }
    }

    pub(super) fn peek(&self, ahead: usize) -> &Token {
        self.tokens
            .iter()
            .nth_back(ahead)
            .map_or(&Token::End, |(token, _)| token)
    }

    /// The symbol so far ahead, or an empty string.
    pub(super) fn symbol(&self, ahead: usize) -> &'static str {
        if let Token::Symbol(symbol) = self.peek(ahead) {
            symbol
        } else {
            ""
        }
    }

    pub(super) fn at(&self) -> Position {
        self.tokens.last().map_or(Position::START, |(_, at)| *at)
    }

    pub(super) fn advance(&mut self) {
        self.tokens.pop_if(|(token, _)| *token != Token::End);
    }

    pub(super) fn eat(&mut self, symbol: &str) -> bool {
        let is_next = self.symbol(0) == symbol;
        if is_next {
            self.advance();
        }
        is_next
    }

    pub(super) fn require(&mut self, symbol: &str) -> Compiled<()> {
        if self.eat(symbol) {
            Ok(())
        } else {
            Err(self.expected(&format!("'{symbol}'")))
        }
    }

    pub(super) fn expected(&self, what: &str) -> CompileError {
        let found = match self.peek(0) {
            Token::Symbol(
                word @ ("assert" | "class" | "enum" | "import" | "interface" | "super"
                | "synchronized" | "this"),
            ) => {
                return self.at().unsupported(format!("'{word}'"));
            }
            Token::Name(name) => format!("'{name}'"),
            Token::Symbol(symbol) => format!("'{symbol}'"),
            Token::Literal(_) | Token::Least(_) | Token::Text(_) => "a literal".to_owned(),
            Token::End => "the end of the body".to_owned(),
        };
        self.at().error(format!("expected {what}, found {found}"))
    }

    /// Every cycle of the grammar passes through here.
    pub(super) fn nested<T>(
        &mut self,
        parse: impl FnOnce(&mut Self) -> Compiled<T>,
    ) -> Compiled<T> {
        if self.depth == DEPTH_MAX {
            return Err(self.at().error(format!(
                "the body is nested deeper than {DEPTH_MAX} levels; use variables for its parts"
            )));
        }
        self.depth += 1;
        let parsed = parse(self);
        self.depth -= 1;
        parsed
    }

    /// One item or more, separated by commas.
    pub(super) fn separated<T>(&mut self, parse: fn(&mut Self) -> Compiled<T>) -> Compiled<Vec<T>> {
        let mut items = vec![parse(self)?];
        while self.eat(",") {
            items.push(parse(self)?);
        }
        Ok(items)
    }

    pub(super) fn name(&mut self) -> Compiled<String> {
        let Token::Name(name) = self.peek(0).clone() else {
            return Err(self.expected("a name"));
        };
        self.advance();
        Ok(name)
    }

    pub(super) fn qualified_name(&mut self) -> Compiled<String> {
        let mut name = self.name()?;
        while self.eat(".") {
            name = name + "." + &self.name()?;
        }
        Ok(name)
    }

    /// How far ahead a type ends, if the tokens from `ahead` on look like one.
    pub(super) fn after_type(&self, mut ahead: usize) -> Option<usize> {
        let is_name = |ahead| {
            matches!(self.peek(ahead), Token::Name(_))
                || Primitive::named(self.symbol(ahead)).is_some()
        };
        while is_name(ahead) && self.symbol(ahead + 1) == "." {
            ahead += 2;
        }
        ahead = is_name(ahead).then_some(ahead + 1)?;
        let mut open = 0_usize;
        while open > 0 || self.symbol(ahead) == "<" {
            match self.symbol(ahead) {
                "<" => open += 1,
                closing @ (">" | ">>" | ">>>") => open = open.checked_sub(closing.len())?,
                "," | "." | "?" | "[" | "]" | "extends" | "super" => {}
                _ if is_name(ahead) => {}
                _ => return None,
            }
            ahead += 1;
        }
        while self.symbol(ahead) == "[" && self.symbol(ahead + 1) == "]" {
            ahead += 2;
        }
        Some(ahead)
    }

    pub(super) fn ty(&mut self) -> Compiled<Type> {
        let element = self.element_type()?;
        self.brackets(element)
    }

    pub(super) fn brackets(&mut self, mut ty: Type) -> Compiled<Type> {
        while self.symbol(0) == "[" {
            self.open_array(&ty)?;
            self.require("]")?;
            ty = Type::Array(ty.into());
        }
        Ok(ty)
    }

    pub(super) fn open_array(&mut self, element: &Type) -> Compiled<()> {
        if !element.parts().is_empty() {
            return Err(self.at().unsupported(format!("an array of {element}")));
        }
        self.require("[")
    }

    /// A type without brackets. It ends before a diamond.
    pub(super) fn element_type(&mut self) -> Compiled<Type> {
        let at = self.at();
        if let Some(primitive) = Primitive::named(self.symbol(0)) {
            self.advance();
            return Ok(Type::Primitive(primitive));
        }
        if self.symbol(0) == "?" {
            return Err(at.unsupported("a wildcard"));
        }
        let name = self.qualified_name()?;
        let class = Class::named(&name).ok_or_else(|| unknown_class(&name, at))?;
        self.novelties += usize::from(class.is_new());
        if self.symbol(1) == ">" || !self.eat("<") {
            return Ok(Type::plain(class));
        }
        let arguments = self.nested(|it| it.separated(Self::ty))?;
        match self.tokens.last_mut() {
            Some((Token::Symbol(symbol @ (">>" | ">>>")), _)) => *symbol = symbol.split_at(1).1,
            _ => self.require(">")?,
        }
        if arguments.len() != class.arity() {
            return Err(at.error(format!(
                "{name} has the wrong number of type arguments; it takes {}",
                class.arity()
            )));
        }
        if let Some(primitive) = arguments.iter().find(|it| it.is_primitive()) {
            return Err(at.error(format!(
                "{primitive} cannot be a type argument; write {}",
                primitive.boxed()
            )));
        }
        let ty = Type::Class(class, arguments);
        if ty.size() > TYPE_PARTS_MAX {
            return Err(at.unsupported(format!("a type of more than {TYPE_PARTS_MAX} parts")));
        }
        Ok(ty)
    }
}
