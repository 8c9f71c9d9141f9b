//! Walks expressions in the order of their evaluation.

use crate::ast::{Assignment, Expression, ExpressionKind as Kind, Operation, Selector};
use crate::check::scope::Scope;
use crate::check::typed::{Assigned, Typed};
use crate::check::{calls, operations};
use crate::error::{Compiled, Position};
use crate::interpreter::Op;
use crate::library::language;
use crate::operators::Binary;
use crate::parser::unknown_class;
use crate::types::{Class, Type};
use crate::value::Value;

type Selectors = [(Position, Selector)];

/// The parts of the longest name of a class.
const NAME_PARTS_MAX: usize = 7;

impl Scope<'_> {
    pub(super) fn value(&mut self, expression: &Expression) -> Compiled<Typed> {
        let typed = self.expression(expression)?;
        if typed.ty == Type::Void {
            return Err(typed.at.error("the method returns no value"));
        }
        Ok(typed)
    }

    pub(super) fn value_of(&mut self, expression: &Expression, ty: &Type) -> Compiled<Typed> {
        self.budget.charge(expression.at, ty.size())?;
        self.value(expression)?.assigned_to(ty)
    }

    fn values(&mut self, expressions: &[Expression]) -> Compiled<Vec<Typed>> {
        expressions.iter().map(|it| self.value(it)).collect()
    }

    /// Goes on as if the condition were true, and returns what is assigned if it is false.
    pub(super) fn condition(&mut self, expression: &Expression) -> Compiled<(Typed, Assigned)> {
        let condition = self.value_of(expression, &Type::BOOLEAN)?;
        let (yes, no) = self.branches(&condition);
        self.assigned = yes;
        Ok((condition, no))
    }

    pub(super) fn expression(&mut self, expression: &Expression) -> Compiled<Typed> {
        let at = expression.at;
        let typed = match &expression.kind {
            Kind::Literal(value) => Ok(Typed::literal(at, *value)),
            Kind::Text(text) => Ok(Typed::new(
                at,
                Type::STRING,
                vec![Op::Text(text.as_slice().into())],
            )),
            Kind::Name(name) => self.read(at, name),
            Kind::Parenthesized(inner) => self.value(inner),
            Kind::Unary(operator, operand) => {
                operations::unary(at, *operator, self.value(operand)?)
            }
            Kind::Cast(ty, operand) => self.value(operand)?.standalone().cast_to(ty),
            Kind::Operations(first, rest) => self.operations(first, rest),
            Kind::Selectors(first, rest) => self.selectors(first, rest),
            Kind::Conditional(parts) => self.conditional(parts),
            Kind::Assignment(assignment) => self.assignment(assignment),
            Kind::New {
                ty,
                is_diamond,
                arguments,
            } => calls::constructor(at, ty, *is_diamond, self.values(arguments)?),
            Kind::NewArray(element, length) => {
                let zero = if let Type::Primitive(ty) = element {
                    Value::from_integer(0, *ty)
                } else {
                    Value::Null
                };
                Ok(self
                    .value_of(length, &Type::INT)?
                    .then(Type::Array(element.clone().into()), [Op::Fill(zero)]))
            }
            Kind::Array(element, elements) => {
                let elements = elements.iter().map(|it| self.value_of(it, element));
                Ok(operations::array(
                    at,
                    element,
                    elements.collect::<Compiled<_>>()?,
                ))
            }
        }?;
        self.budget.charge(at, typed.ty.size())?;
        Ok(self.note(typed))
    }

    fn operations(
        &mut self,
        first: &Expression,
        rest: &[(Position, Operation)],
    ) -> Compiled<Typed> {
        let mut left = self.value(first)?;
        for (index, (at, operation)) in rest.iter().enumerate() {
            left = match operation {
                Operation::InstanceOf(ty) => operations::instance_of(*at, left, ty),
                Operation::Binary(operator @ (Binary::AndThen | Binary::OrElse), right) => {
                    self.short_circuit(*at, *operator, left, right)
                }
                Operation::Binary(operator, right) => {
                    operations::binary(*at, *operator, left, self.value(right)?, index > 0)
                }
            }?;
        }
        Ok(left)
    }

    fn short_circuit(
        &mut self,
        at: Position,
        operator: Binary,
        left: Typed,
        right: &Expression,
    ) -> Compiled<Typed> {
        let (left_yes, left_no) = self.branches(&left);
        self.assigned = if operator == Binary::AndThen {
            left_yes
        } else {
            left_no
        };
        let right = self.value(right)?;
        let (yes, no) = self.branches(&right);
        let (yes, no) = if operator == Binary::AndThen {
            (yes, no & left_no)
        } else {
            (yes & left_yes, no)
        };
        self.assigned = yes & no;
        Ok(Typed {
            branches: Some((yes, no)),
            ..operations::binary(at, operator, left, right, false)?
        })
    }

    fn conditional(&mut self, [condition, then, otherwise]: &[Expression; 3]) -> Compiled<Typed> {
        let (condition, if_false) = self.condition(condition)?;
        let then = self.value(then)?;
        let first = self.branches(&then);
        self.assigned = if_false;
        let otherwise = self.value(otherwise)?;
        let second = self.branches(&otherwise);
        let (yes, no) = (first.0 & second.0, first.1 & second.1);
        self.assigned = yes & no;
        let result = operations::conditional(condition, then, otherwise)?;
        Ok(Typed {
            branches: (result.ty == Type::BOOLEAN).then_some((yes, no)),
            ..result
        })
    }

    fn selectors(&mut self, first: &Expression, mut rest: &Selectors) -> Compiled<Typed> {
        let mut typed = match &first.kind {
            Kind::Name(name) if self.find(name).is_none() => {
                self.static_member(first.at, name.clone(), &mut rest)?
            }
            _ => self.value(first)?,
        };
        for (at, selector) in rest {
            self.budget.charge(*at, typed.ty.size())?;
            typed = self.note(typed);
            typed = match selector {
                Selector::Call(name, arguments) => {
                    calls::method(*at, typed, name, self.values(arguments)?)?
                }
                Selector::Field(name) if name == "length" && matches!(typed.ty, Type::Array(_)) => {
                    typed.then(Type::INT, [Op::Call(language::LENGTH, 1)])
                }
                Selector::Field(name) => {
                    return Err(at.error(format!(
                        "a value of the type {} has no field {name}",
                        typed.ty
                    )));
                }
                Selector::Index(index) => {
                    let element = operations::element_of(&typed)?;
                    typed.code.extend(self.value_of(index, &Type::INT)?.code);
                    typed
                        .then(element, [Op::Call(language::LOAD, 2)])
                        .with_class_check()
                }
            };
        }
        Ok(typed)
    }

    /// Takes the rest of the name of a class, and one member, from the selectors.
    fn static_member(
        &mut self,
        start: Position,
        mut path: String,
        rest: &mut &Selectors,
    ) -> Compiled<Typed> {
        for _ in 0..NAME_PARTS_MAX {
            let class = Class::named(&path);
            self.is_new |= class.is_some_and(Class::is_new);
            match (class, rest.split_off_first()) {
                (Some(class), Some((_, Selector::Call(name, arguments)))) => {
                    return calls::static_method(start, class, name, self.values(arguments)?);
                }
                (Some(class), Some((_, Selector::Field(name)))) => {
                    return calls::static_field(start, class, name);
                }
                (None, Some((_, Selector::Call(name, arguments)))) if path == "udfContext" => {
                    let arguments = self.values(arguments)?;
                    return self
                        .signature
                        .context_call(start, name, &arguments, &self.budget);
                }
                (None, Some((_, Selector::Field(name)))) => path = path + "." + name,
                _ => break,
            }
        }
        Err(unknown_class(&path, start))
    }

    fn assignment(&mut self, assignment: &Assignment) -> Compiled<Typed> {
        let at = assignment.target.at;
        match &assignment.target.kind {
            Kind::Name(name) => self.assign_variable(at, name, assignment),
            Kind::Selectors(first, selectors)
                if let [rest @ .., (_, Selector::Index(index))] = &**selectors =>
            {
                let array = self.selectors(first, rest)?;
                let array = self.note(array);
                self.assign_element(array, index, assignment)
            }
            _ => Err(at.error("only a variable or an element of an array can be assigned")),
        }
    }

    /// The code that pushes the value to store, given that which pushes the old one.
    fn new_value(&mut self, old: Typed, assignment: &Assignment) -> Compiled<Vec<Op>> {
        let operand = assignment
            .value
            .as_ref()
            .map(|it| self.value(it))
            .transpose()?;
        let new = match (assignment.operator, operand) {
            (Some(operator), operand) => operations::compound(old, operator, operand)?,
            (None, operand) => operand
                .expect("a simple assignment has a value")
                .assigned_to(&old.ty)?,
        };
        Ok(new.code)
    }

    fn assign_variable(
        &mut self,
        at: Position,
        name: &str,
        assignment: &Assignment,
    ) -> Compiled<Typed> {
        let (slot, local) = self.find(name).ok_or_else(|| unknown_class(name, at))?;
        if local.is_final {
            return Err(at.error(format!("the variable {name} is final")));
        }
        if assignment.operator.is_some() {
            self.read(at, name)?;
        }
        let ty = local.ty.clone();
        let mut code =
            self.new_value(Typed::new(at, ty.clone(), vec![Op::Load(slot)]), assignment)?;
        code.insert(
            if assignment.is_postfix { 1 } else { code.len() },
            Op::Duplicate,
        );
        code.push(Op::Store(slot));
        self.assigned |= 1 << slot;
        Ok(Typed::new(at, ty, code))
    }

    fn assign_element(
        &mut self,
        array: Typed,
        index: &Expression,
        assignment: &Assignment,
    ) -> Compiled<Typed> {
        let (at, ty, mut code) = (array.at, operations::element_of(&array)?, array.code);
        code.extend(self.value_of(index, &Type::INT)?.code);
        let (array, index) = (self.temporary(at)?, self.temporary(at)?);
        let old = vec![
            Op::Load(array),
            Op::Load(index),
            Op::Call(language::LOAD, 2),
        ];
        let old = Typed::new(at, ty.clone(), old).with_class_check();
        code.extend([Op::Store(index), Op::Store(array)]);
        if assignment.is_postfix {
            code.extend(old.code.clone());
        }
        code.extend([Op::Load(array), Op::Load(index)]);
        code.extend(self.new_value(old, assignment)?);
        code.push(Op::Call(language::STORE, 3));
        code.extend(assignment.is_postfix.then_some(Op::Pop));
        self.locals.truncate(array);
        Ok(Typed::new(at, ty, code))
    }
}
