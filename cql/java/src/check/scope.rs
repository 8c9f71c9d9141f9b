//! The variables in scope, and which of them are definitely assigned (JLS 16).

use crate::check::context::Signature;
use crate::check::typed::{Assigned, Typed};
use crate::error::{Compiled, Position};
use crate::interpreter::Op;
use crate::lexer::{Token, tokenize};
use crate::limits::PARAMETER_BYTES_MAX;
use crate::parser::unknown_class;
use crate::type_budget::TypeBudget;
use crate::types::{Class, Type};
use crate::value::Value;

pub(super) struct Local {
    /// It is empty for a variable of the compiler.
    pub(super) name: String,
    pub(super) ty: Type,
    pub(super) is_final: bool,
    pub(super) constant: Option<Value>,
}

pub(super) struct Scope<'a> {
    pub(super) signature: &'a Signature<'a>,
    /// A variable's index is its slot in the frame.
    pub(super) locals: Vec<Local>,
    pub(super) slots: usize,
    pub(super) assigned: Assigned,
    pub(super) budget: TypeBudget,
    /// Whether the body uses a member or a class that release 0.5 lacks.
    pub(super) is_new: bool,
    /// The checked exceptions that no `catch` has taken so far.
    pub(super) uncaught: Vec<(Position, Class)>,
}

impl<'a> Scope<'a> {
    pub(super) fn new(signature: &'a Signature<'a>) -> Compiled<Self> {
        let mut scope = Self {
            signature,
            locals: Vec::new(),
            slots: 0,
            assigned: 0,
            budget: TypeBudget::default(),
            is_new: false,
            uncaught: Vec::new(),
        };
        for (name, ty) in signature.parameters {
            if name.len() > PARAMETER_BYTES_MAX {
                return Err(Position::START.error(format!(
                    "a parameter name is longer than {PARAMETER_BYTES_MAX} bytes; rename it"
                )));
            }
            if !matches!(tokenize(name).as_deref(), Ok([(Token::Name(it), _), _]) if it == name) {
                return Err(Position::START.error(format!(
                    "the parameter name {name:?} is not a Java identifier; rename it"
                )));
            }
            let slot = scope.declare(Position::START, name, signature.java_type(ty)?)?;
            scope.assigned |= 1 << slot;
        }
        Ok(scope)
    }

    pub(super) fn find(&self, name: &str) -> Option<(usize, &Local)> {
        self.locals
            .iter()
            .enumerate()
            .find(|(_, local)| local.name == name)
    }

    pub(super) fn declare(&mut self, at: Position, name: &str, ty: Type) -> Compiled<usize> {
        let slot = self.locals.len();
        if !name.is_empty() && self.find(name).is_some() {
            return Err(at.error(format!("the variable {name} is already defined")));
        }
        if slot == Assigned::BITS as usize {
            return Err(at.error(format!(
                "more than {slot} variables are in scope; put some into blocks"
            )));
        }
        self.locals.push(Local {
            name: name.to_owned(),
            ty,
            is_final: false,
            constant: None,
        });
        self.slots = self.slots.max(slot + 1);
        self.assigned &= !(1 << slot);
        Ok(slot)
    }

    /// Takes over what a use of a member means for the whole body.
    pub(super) fn note(&mut self, mut typed: Typed) -> Typed {
        self.is_new |= typed.is_new;
        self.uncaught
            .extend(typed.throws.take().map(|class| (typed.at, class)));
        typed
    }

    pub(super) fn temporary(&mut self, at: Position) -> Compiled<usize> {
        self.declare(at, "", Type::Void)
    }

    pub(super) fn read(&self, at: Position, name: &str) -> Compiled<Typed> {
        let (slot, local) = self.find(name).ok_or_else(|| unknown_class(name, at))?;
        if self.assigned & (1 << slot) == 0 {
            return Err(at.error(format!("the variable {name} may not have been initialized")));
        }
        Ok(Typed::new(
            at,
            local.ty.clone(),
            vec![local.constant.map_or(Op::Load(slot), Op::Push)],
        ))
    }

    /// What is assigned when the expression that was checked last is true, and when it is false.
    pub(super) fn branches(&self, condition: &Typed) -> (Assigned, Assigned) {
        match condition.constant() {
            Some(Value::Boolean(true)) => (self.assigned, Assigned::MAX),
            Some(Value::Boolean(false)) => (Assigned::MAX, self.assigned),
            _ => condition.branches.unwrap_or((self.assigned, self.assigned)),
        }
    }
}
