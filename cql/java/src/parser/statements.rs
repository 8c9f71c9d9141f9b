//! The grammar of statements.

use crate::ast::{
    Case, Catch, Expression, ExpressionKind, Selector, Statement, StatementKind as Kind, Try,
    Variable,
};
use crate::error::{Compiled, Position};
use crate::lexer::{Token, tokenize};
use crate::parser::tokens::Parser;
use crate::types::{Class, Type};
use crate::value::Value;

/// The statements of a body, its end, and whether it has syntax or types that release 0.5 lacks.
pub(crate) fn parse(body: &str) -> Compiled<(Vec<Statement>, Position, bool)> {
    let mut parser = Parser::new(tokenize(body)?);
    let statements = parser.statements()?;
    if *parser.peek(0) != Token::End {
        return Err(parser.expected("a statement"));
    }
    Ok((statements, parser.at(), parser.novelties > 0))
}

impl Parser {
    fn statements(&mut self) -> Compiled<Vec<Statement>> {
        let mut statements = Vec::new();
        while !matches!(
            self.peek(0),
            Token::End | Token::Symbol("}" | "case" | "default")
        ) {
            statements.push(if self.is_declaration() {
                let (at, kind) = (self.at(), Kind::Declarations(self.declarations()?));
                self.require(";")?;
                Statement { at, kind }
            } else {
                self.statement()?
            });
        }
        Ok(statements)
    }

    fn is_declaration(&self) -> bool {
        self.symbol(0) == "final"
            || self
                .after_type(0)
                .is_some_and(|end| matches!(self.peek(end), Token::Name(_)))
    }

    fn declarations(&mut self) -> Compiled<Vec<(Variable, Option<Expression>)>> {
        let is_final = self.eat("final");
        let common = if matches!(self.peek(0), Token::Name(name) if name == "var") {
            self.advance();
            None
        } else {
            Some(self.ty()?)
        };
        let mut declarations = Vec::new();
        while declarations.is_empty() || common.is_some() && self.eat(",") {
            let (at, name) = (self.at(), self.name()?);
            self.budget
                .charge(at, common.as_ref().map_or(0, Type::size))?;
            let ty = common.clone().map(|ty| self.brackets(ty)).transpose()?;
            let value = match &ty {
                _ if !self.eat("=") => None,
                Some(Type::Array(element)) if self.symbol(0) == "{" => Some(Expression {
                    at,
                    kind: self.array(Type::clone(element))?,
                }),
                _ => Some(self.expression()?),
            };
            declarations.push((
                Variable {
                    at,
                    name,
                    ty,
                    is_final,
                },
                value,
            ));
        }
        Ok(declarations)
    }

    fn statement(&mut self) -> Compiled<Statement> {
        let at = self.at();
        let parse = match self.symbol(0) {
            "{" => Self::block,
            "if" => Self::if_chain,
            "while" => Self::while_loop,
            "do" => Self::do_loop,
            "for" => Self::for_loop,
            "switch" => Self::switch,
            "try" => Self::try_statement,
            _ => Self::simple,
        };
        self.nested(parse).map(|kind| Statement { at, kind })
    }

    fn block(&mut self) -> Compiled<Kind> {
        self.advance();
        let statements = self.statements()?;
        self.require("}")?;
        Ok(Kind::Block(statements))
    }

    fn simple(&mut self) -> Compiled<Kind> {
        let kind = if self.symbol(0) == ";" {
            Kind::Block(Vec::new())
        } else if self.eat("return") {
            Kind::Return(self.expression()?)
        } else if self.eat("break") {
            Kind::Break
        } else if self.eat("continue") {
            Kind::Continue
        } else if self.eat("throw") {
            self.throw()?
        } else if self.symbol(1) == ":" {
            return Err(self.at().unsupported("a label"));
        } else if self.is_declaration() {
            return Err(self.at().error("a declaration needs braces around it here"));
        } else {
            Kind::Expressions(vec![self.effect()?])
        };
        self.require(";")?;
        Ok(kind)
    }

    fn throw(&mut self) -> Compiled<Kind> {
        let exception = self.expression()?;
        // Release 0.5 names an exception only here, and the checker knows which constructors it has.
        match &exception.kind {
            ExpressionKind::New { ty, .. } if ty.class().is_some_and(Class::is_new) => {
                self.novelties -= 1
            }
            _ => self.novelties += 1,
        }
        Ok(Kind::Throw(exception))
    }

    fn braced(&mut self) -> Compiled<Statement> {
        if self.symbol(0) != "{" {
            return Err(self.expected("'{'"));
        }
        self.statement()
    }

    fn try_statement(&mut self) -> Compiled<Kind> {
        self.advance();
        self.novelties += 1;
        if self.symbol(0) == "(" {
            return Err(self.at().unsupported("try with resources"));
        }
        let (body, mut catches) = (self.braced()?, Vec::new());
        while self.eat("catch") {
            self.require("(")?;
            self.eat("final");
            let (at, mut classes) = (self.at(), Vec::new());
            while classes.is_empty() || self.eat("|") {
                let ty = self.ty()?;
                let class = ty.class().filter(|it| it.extends(Class::Throwable));
                classes.push(class.ok_or_else(|| at.error(format!("{ty} is not an exception")))?);
            }
            let name = self.name()?;
            self.require(")")?;
            catches.push(Catch {
                at,
                classes,
                name,
                body: self.braced()?,
            });
        }
        let finally = self.eat("finally").then(|| self.braced()).transpose()?;
        if catches.is_empty() && finally.is_none() {
            return Err(self.expected("'catch' or 'finally'"));
        }
        Ok(Kind::Try(Box::new(Try {
            body,
            catches,
            finally,
        })))
    }

    /// An expression that Java allows as a statement.
    fn effect(&mut self) -> Compiled<Expression> {
        let expression = self.expression()?;
        match &expression.kind {
            ExpressionKind::Assignment(_) | ExpressionKind::New { .. } => Ok(expression),
            ExpressionKind::Selectors(_, selectors)
                if matches!(selectors.last(), Some((_, Selector::Call(..)))) =>
            {
                Ok(expression)
            }
            _ => Err(expression
                .at
                .error("this expression is not a statement; return it or assign it")),
        }
    }

    fn effects_before(&mut self, end: &str) -> Compiled<Vec<Expression>> {
        if self.symbol(0) == end {
            Ok(Vec::new())
        } else {
            self.separated(Self::effect)
        }
    }

    fn if_chain(&mut self) -> Compiled<Kind> {
        let mut arms = Vec::new();
        while self.eat("if") {
            arms.push((self.parenthesized()?, self.statement()?));
            if !self.eat("else") {
                return Ok(Kind::If(arms, None));
            }
        }
        Ok(Kind::If(arms, Some(Box::new(self.statement()?))))
    }

    fn while_loop(&mut self) -> Compiled<Kind> {
        self.advance();
        Ok(Kind::While {
            condition: self.parenthesized()?,
            updates: Vec::new(),
            body: Box::new(self.statement()?),
        })
    }

    fn do_loop(&mut self) -> Compiled<Kind> {
        self.advance();
        let body = Box::new(self.statement()?);
        self.require("while")?;
        let condition = self.parenthesized()?;
        self.require(";")?;
        Ok(Kind::Do(body, condition))
    }

    fn for_loop(&mut self) -> Compiled<Kind> {
        let at = self.at();
        self.advance();
        self.require("(")?;
        let first = if self.is_declaration() {
            let mut declarations = self.declarations()?;
            if matches!(*declarations, [(_, None)]) && self.eat(":") {
                let source = self.expression()?;
                self.require(")")?;
                return Ok(Kind::ForEach(Box::new((
                    declarations.remove(0).0,
                    source,
                    self.statement()?,
                ))));
            }
            Kind::Declarations(declarations)
        } else {
            Kind::Expressions(self.effects_before(";")?)
        };
        self.require(";")?;
        let condition = if self.symbol(0) == ";" {
            Expression {
                at,
                kind: ExpressionKind::Literal(Value::Boolean(true)),
            }
        } else {
            self.expression()?
        };
        self.require(";")?;
        let updates = self.effects_before(")")?;
        self.require(")")?;
        let rest = Kind::While {
            condition,
            updates,
            body: Box::new(self.statement()?),
        };
        Ok(Kind::Block(
            [first, rest].map(|kind| Statement { at, kind }).into(),
        ))
    }

    fn switch(&mut self) -> Compiled<Kind> {
        self.advance();
        let (selector, mut cases) = (self.parenthesized()?, Vec::new());
        self.require("{")?;
        while !self.eat("}") {
            let at = self.at();
            let label = if self.eat("default") {
                None
            } else {
                self.require("case")?;
                Some(self.expression()?)
            };
            self.require(":")?;
            cases.push(Case {
                at,
                label,
                body: self.statements()?,
            });
        }
        Ok(Kind::Switch(selector, cases))
    }
}
