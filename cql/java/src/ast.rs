//! The syntax tree. Chains of operators, calls and `else if` are lists, so that their length is no depth.

use crate::error::Position;
use crate::operators::{Binary, Unary};
use crate::types::{Class, Type};
use crate::value::Value;

pub(crate) struct Expression {
    pub(crate) at: Position,
    pub(crate) kind: ExpressionKind,
}

pub(crate) enum ExpressionKind {
    Literal(Value),
    Text(Vec<u16>),
    /// A variable, or the first part of the name of a class.
    Name(String),
    Parenthesized(Box<Expression>),
    Unary(Unary, Box<Expression>),
    Cast(Type, Box<Expression>),
    /// Operations that apply from left to right.
    Operations(Box<Expression>, Vec<(Position, Operation)>),
    Selectors(Box<Expression>, Vec<(Position, Selector)>),
    Conditional(Box<[Expression; 3]>),
    Assignment(Box<Assignment>),
    New {
        ty: Type,
        is_diamond: bool,
        arguments: Vec<Expression>,
    },
    /// An array of this element type and length.
    NewArray(Type, Box<Expression>),
    /// An array of this element type and these elements.
    Array(Type, Vec<Expression>),
}

pub(crate) struct Assignment {
    pub(crate) target: Expression,
    pub(crate) operator: Option<Binary>,
    /// An increment or decrement has none.
    pub(crate) value: Option<Expression>,
    pub(crate) is_postfix: bool,
}

pub(crate) enum Operation {
    Binary(Binary, Expression),
    InstanceOf(Type),
}

pub(crate) enum Selector {
    Field(String),
    Call(String, Vec<Expression>),
    Index(Expression),
}

pub(crate) struct Statement {
    pub(crate) at: Position,
    pub(crate) kind: StatementKind,
}

pub(crate) enum StatementKind {
    Block(Vec<Statement>),
    Declarations(Vec<(Variable, Option<Expression>)>),
    Expressions(Vec<Expression>),
    If(Vec<(Expression, Statement)>, Option<Box<Statement>>),
    /// A `while` or `for` loop; a block around it holds the initializer.
    While {
        condition: Expression,
        updates: Vec<Expression>,
        body: Box<Statement>,
    },
    Do(Box<Statement>, Expression),
    ForEach(Box<(Variable, Expression, Statement)>),
    Switch(Expression, Vec<Case>),
    Break,
    Continue,
    Return(Expression),
    Throw(Expression),
    Try(Box<Try>),
}

pub(crate) struct Try {
    pub(crate) body: Statement,
    pub(crate) catches: Vec<Catch>,
    pub(crate) finally: Option<Statement>,
}

pub(crate) struct Catch {
    pub(crate) at: Position,
    pub(crate) classes: Vec<Class>,
    pub(crate) name: String,
    pub(crate) body: Statement,
}

pub(crate) struct Variable {
    pub(crate) at: Position,
    pub(crate) name: String,
    /// A `var` has none.
    pub(crate) ty: Option<Type>,
    pub(crate) is_final: bool,
}

pub(crate) struct Case {
    pub(crate) at: Position,
    /// The default has none.
    pub(crate) label: Option<Expression>,
    pub(crate) body: Vec<Statement>,
}
