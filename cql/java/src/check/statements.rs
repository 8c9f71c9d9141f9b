//! Walks statements. Each method returns whether its statement can complete normally (JLS 14.21).

use std::collections::BTreeSet;

use crate::ast::{Case, Catch, Expression, Statement, StatementKind as Kind, Try, Variable};
use crate::check::context::Signature;
use crate::check::scope::Scope;
use crate::check::typed::{Assigned, Typed};
use crate::error::{Compiled, Position};
use crate::interpreter::Op;
use crate::library::language;
use crate::limits::INSTRUCTIONS_MAX;
use crate::operators::Binary;
use crate::types::{Class, Primitive, Type};
use crate::value::Value;

/// Returns the code of a body, the number of its variables, and whether it uses members that release 0.5 lacks.
pub(crate) fn check(
    signature: &Signature<'_>,
    statements: &[Statement],
    end: Position,
) -> Compiled<(Vec<Op>, usize, bool)> {
    let mut body = Body {
        scope: Scope::new(signature)?,
        returns: signature.java_type(signature.returns)?,
        code: Vec::new(),
        breaks: Vec::new(),
        continues: Vec::new(),
        tries: Vec::new(),
        caught: Vec::new(),
    };
    if body.sequence(statements)? {
        return Err(end.error(format!(
            "the body must return a value of the type {} on every path",
            body.returns
        )));
    }
    if let Some((at, class)) = body.scope.uncaught.first() {
        return Err(at.error(format!(
            "{} is a checked exception; put a try around this, and catch it",
            class.name()
        )));
    }
    Ok((body.code, body.scope.slots, body.scope.is_new))
}

/// A jump whose target is not known yet, and what is assigned when it is taken.
type Exit = (usize, Assigned);

struct Body<'a> {
    scope: Scope<'a>,
    returns: Type,
    code: Vec<Op>,
    /// The exits of each enclosing loop or switch.
    breaks: Vec<Vec<Exit>>,
    continues: Vec<Vec<Exit>>,
    tries: Vec<OpenTry>,
    /// The parameter of each enclosing `catch`, with the checked exceptions that it can hold.
    caught: Vec<(usize, Vec<Class>)>,
}

/// A `try` whose block or clauses are being walked. It also has an entry in `breaks` and `continues`, unless they are empty.
struct OpenTry {
    /// The variable for an exception or a result.
    value: usize,
    /// The instructions that wait for the place of its next handler.
    guards: Vec<usize>,
    returns: Vec<Exit>,
}

#[derive(Clone, Copy)]
enum Transfer {
    Break,
    Continue,
    Return,
    Throw,
}

impl Body<'_> {
    /// Emits an instruction that control does not pass.
    fn leave(&mut self, op: Op) -> Exit {
        self.code.push(op);
        (
            self.code.len() - 1,
            std::mem::replace(&mut self.scope.assigned, Assigned::MAX),
        )
    }

    /// Makes the jumps arrive here, and returns whether there are any.
    fn arrive(&mut self, exits: impl IntoIterator<Item = Exit>) -> bool {
        let (here, mut has_any) = (self.code.len(), false);
        for (from, assigned) in exits {
            if let Some(Op::Jump(by) | Op::JumpIf(_, by)) = self.code.get_mut(from) {
                *by = (here - from - 1) as isize;
            }
            self.scope.assigned &= assigned;
            has_any = true;
        }
        has_any
    }

    /// Emits a condition, and returns the jump for false and the value of a constant.
    fn test(&mut self, condition: &Expression) -> Compiled<(Exit, Option<bool>)> {
        let (condition, if_false) = self.scope.condition(condition)?;
        let constant = condition.constant().map(|it| it == Value::Boolean(true));
        self.code.extend(condition.code);
        self.code.push(Op::JumpIf(false, 0));
        Ok(((self.code.len() - 1, if_false), constant))
    }

    fn sequence(&mut self, statements: &[Statement]) -> Compiled<bool> {
        let mut completes = true;
        for statement in statements {
            if !completes {
                return Err(statement.at.error("the statement is unreachable"));
            }
            completes = self.statement(statement)?;
        }
        Ok(completes)
    }

    fn statement(&mut self, statement: &Statement) -> Compiled<bool> {
        let (at, mut outer) = (statement.at, self.scope.locals.len());
        let completes = match &statement.kind {
            Kind::Block(statements) => self.sequence(statements),
            Kind::Declarations(all) => {
                outer += all.len();
                all.iter()
                    .try_for_each(|(variable, value)| self.declaration(variable, value.as_ref()))
                    .map(|()| true)
            }
            Kind::Expressions(all) => self.effects(all),
            Kind::If(arms, otherwise) => self.if_chain(arms, otherwise.as_deref()),
            Kind::While {
                condition,
                updates,
                body,
            } => self.while_loop(condition, updates, body),
            Kind::Do(body, condition) => self.do_loop(body, condition),
            Kind::ForEach(parts) => self.for_each(parts),
            Kind::Switch(selector, cases) => self.switch(selector, cases),
            Kind::Break => self.transfer(at, Transfer::Break),
            Kind::Continue => self.transfer(at, Transfer::Continue),
            Kind::Return(value) => {
                self.code
                    .extend(self.scope.value_of(value, &self.returns)?.code);
                self.transfer(at, Transfer::Return)
            }
            Kind::Throw(exception) => self.throw(exception),
            Kind::Try(parts) => self.try_statement(at, parts),
        }?;
        self.scope.locals.truncate(outer);
        if self.code.len() > INSTRUCTIONS_MAX {
            return Err(at.error(format!(
                "the body needs more than {INSTRUCTIONS_MAX} instructions; split the function"
            )));
        }
        Ok(completes)
    }

    /// Leaves a statement abruptly. The result or the exception is on the stack.
    fn transfer(&mut self, at: Position, transfer: Transfer) -> Compiled<bool> {
        let op = match (transfer, self.tries.last()) {
            (Transfer::Throw, _) => Op::Throw,
            (Transfer::Return, None) => Op::Return,
            (Transfer::Return, Some(open)) => {
                self.code.push(Op::Store(open.value));
                Op::Jump(0)
            }
            (Transfer::Break | Transfer::Continue, _) => Op::Jump(0),
        };
        let exit = self.leave(op);
        let exits = match transfer {
            Transfer::Throw => None,
            Transfer::Return => self.tries.last_mut().map(|it| &mut it.returns),
            Transfer::Break => Some(
                self.breaks
                    .last_mut()
                    .ok_or_else(|| at.error("break is outside a loop or a switch"))?,
            ),
            Transfer::Continue => Some(
                self.continues
                    .last_mut()
                    .ok_or_else(|| at.error("continue is outside a loop"))?,
            ),
        };
        if let Some(exits) = exits {
            exits.push(exit);
        }
        Ok(false)
    }

    fn throw(&mut self, exception: &Expression) -> Compiled<bool> {
        let value = self.scope.value(exception)?;
        let class = value.ty.class().filter(|it| it.extends(Class::Throwable));
        let class = class.ok_or_else(|| {
            value
                .at
                .error(format!("cannot throw {}; it is not an exception", value.ty))
        })?;
        // The parameter of a catch can only be what that has caught.
        let caught = self
            .caught
            .iter()
            .find(|(slot, _)| matches!(*value.code, [Op::Load(it)] if it == *slot));
        let classes = caught.map_or(vec![class], |(_, classes)| classes.clone());
        self.scope.uncaught.extend(
            classes
                .into_iter()
                .filter(|it| it.is_checked())
                .map(|it| (value.at, it)),
        );
        self.code.extend(value.code);
        self.transfer(value.at, Transfer::Throw)
    }

    /// Sends exceptions to the innermost open `try` from here on.
    fn guard(&mut self) {
        if let Some(open) = self.tries.last_mut() {
            open.guards.push(self.code.len());
        }
        self.code.push(Op::Guard(None));
    }

    /// Makes the exceptions that were sent to the innermost `try` arrive here, in its variable.
    fn handler(&mut self, assigned: Assigned) {
        let here = self.code.len();
        if let Some(open) = self.tries.last_mut() {
            for guard in open.guards.drain(..) {
                if let Some(Op::Guard(handler)) = self.code.get_mut(guard) {
                    *handler = Some(here);
                }
            }
            self.code.extend([Op::Caught, Op::Store(open.value)]);
        }
        self.scope.assigned = assigned;
    }

    /// Emits the clauses, and returns the jumps of those that complete. `thrown` has the checked exceptions of the block.
    fn catches(
        &mut self,
        catches: &[Catch],
        exception: usize,
        thrown: &mut Vec<(Position, Class)>,
    ) -> Compiled<Vec<Exit>> {
        let (mut ends, mut earlier) = (Vec::new(), Vec::<Class>::new());
        let all = BTreeSet::from_iter(thrown.iter().map(|it| it.1));
        for Catch {
            at,
            classes,
            name,
            body,
        } in catches
        {
            let (mut matches, mut taken, first) = (Vec::new(), Vec::new(), earlier.len());
            for class in classes {
                let is_covered = |(index, it): (usize, &Class)| {
                    class.extends(*it) || index >= first && it.extends(*class)
                };
                if earlier.iter().enumerate().any(is_covered) {
                    return Err(at.error(format!("{} is already caught", class.name())));
                }
                if *class == Class::ParseException && !all.iter().any(|it| class.extends(*it)) {
                    return Err(
                        at.error(format!("nothing in the try block throws {}", class.name()))
                    );
                }
                earlier.push(*class);
                taken.extend(
                    thrown
                        .iter()
                        .any(|it| class.extends(it.1))
                        .then_some(*class),
                );
                taken.extend(BTreeSet::from_iter(
                    thrown
                        .extract_if(.., |it| it.1.extends(*class))
                        .map(|it| it.1),
                ));
                self.code.extend([
                    Op::Load(exception),
                    Op::Push(Value::Class(*class)),
                    Op::Call(language::CATCHES, 2),
                    Op::JumpIf(true, 0),
                ]);
                matches.push((self.code.len() - 1, self.scope.assigned));
            }
            let other = self.leave(Op::Jump(0));
            self.arrive(matches);
            let mut ancestors = classes.iter().flat_map(|it| it.ancestors());
            let common = ancestors
                .find(|it| classes.iter().all(|class| class.extends(*it)))
                .unwrap_or(Class::Throwable);
            let variable = Variable {
                at: *at,
                name: name.clone(),
                ty: None,
                is_final: true,
            };
            let slot = self.scope.declare(*at, name, Type::Void)?;
            self.initialize(
                &variable,
                Typed::new(*at, Type::plain(common), vec![Op::Load(exception)]),
            )?;
            self.caught.push((slot, taken));
            if self.statement(body)? {
                ends.push(self.leave(Op::Jump(0)));
            }
            self.caught.pop();
            self.scope.locals.truncate(slot);
            self.scope.assigned = Assigned::MAX;
            self.arrive([other]);
        }
        Ok(ends)
    }

    /// Every way out of the block and the clauses leaves its number in a variable, passes `finally`, and is then resumed.
    fn try_statement(&mut self, at: Position, parts: &Try) -> Compiled<bool> {
        let (value, way) = (self.scope.temporary(at)?, self.scope.temporary(at)?);
        let (before, mark) = (self.scope.assigned, self.scope.uncaught.len());
        self.tries.push(OpenTry {
            value,
            guards: Vec::new(),
            returns: Vec::new(),
        });
        for exits in [&mut self.breaks, &mut self.continues] {
            exits.extend((!exits.is_empty()).then(Vec::new));
        }
        self.guard();
        let mut ends = Vec::from_iter(
            self.statement(&parts.body)?
                .then(|| self.leave(Op::Jump(0))),
        );
        self.handler(before);
        self.guard();
        let mut thrown = self.scope.uncaught.split_off(mark);
        ends.extend(self.catches(&parts.catches, value, &mut thrown)?);
        self.scope.uncaught.extend(thrown);
        let unmatched = self.leave(Op::Jump(0));
        self.handler(before);
        let exits = [
            (
                Some(Transfer::Throw),
                vec![self.leave(Op::Jump(0)), unmatched],
            ),
            (
                Some(Transfer::Return),
                self.tries.pop().map(|it| it.returns).unwrap_or_default(),
            ),
            (Some(Transfer::Break), self.breaks.pop().unwrap_or_default()),
            (
                Some(Transfer::Continue),
                self.continues.pop().unwrap_or_default(),
            ),
            (None, ends),
        ];
        let (mut ways, mut jumps) = (Vec::new(), Vec::new());
        for (number, (transfer, exits)) in (0..).zip(exits) {
            if self.arrive(exits) {
                ways.push((number, transfer, self.scope.assigned));
                self.code
                    .extend([Op::Push(Value::Int(number)), Op::Store(way)]);
                jumps.push(self.leave(Op::Jump(0)));
            }
        }
        self.arrive(jumps);
        self.scope.assigned = before;
        self.guard();
        if !parts
            .finally
            .as_ref()
            .map_or(Ok(true), |it| self.statement(it))?
        {
            return Ok(false);
        }
        let after = self.scope.assigned;
        for (number, transfer, assigned) in ways {
            self.scope.assigned = assigned | after;
            let Some(transfer) = transfer else {
                return Ok(true);
            };
            self.code.extend([
                Op::Load(way),
                Op::Push(Value::Int(number)),
                Op::Binary(Binary::Equal),
                Op::JumpIf(false, 0),
            ]);
            let other = (self.code.len() - 1, Assigned::MAX);
            self.code.extend(
                matches!(transfer, Transfer::Return | Transfer::Throw).then_some(Op::Load(value)),
            );
            self.transfer(at, transfer)?;
            self.arrive([other]);
        }
        Ok(false)
    }

    fn effects(&mut self, expressions: &[Expression]) -> Compiled<bool> {
        for expression in expressions {
            self.code.extend(self.scope.expression(expression)?.code);
            self.code.push(Op::Pop);
        }
        Ok(true)
    }

    /// A variable is in scope in its own initializer, where a `var` has no type yet.
    fn declaration(&mut self, variable: &Variable, value: Option<&Expression>) -> Compiled<()> {
        let ty = variable.ty.clone().filter(|_| !variable.is_final);
        if value.is_none() && ty.is_none() {
            return Err(variable.at.error(format!(
                "the variable {} needs an initializer",
                variable.name
            )));
        }
        self.scope
            .declare(variable.at, &variable.name, ty.unwrap_or(Type::Void))?;
        let value = value.map(|it| self.scope.value(it)).transpose()?;
        value.map_or(Ok(()), |value| self.initialize(variable, value))
    }

    /// Gives the variable that was declared last its value.
    fn initialize(&mut self, variable: &Variable, value: Typed) -> Compiled<()> {
        let ty = variable.ty.clone().unwrap_or_else(|| value.ty.settled());
        // What is an Object here can have a narrower type in Java, which would allow fewer assignments.
        if variable.ty.is_none() && (ty == Type::Null || ty == Type::OBJECT) {
            return Err(variable.at.error(format!(
                "the type of {} cannot be inferred; name it",
                variable.name
            )));
        }
        let (value, slot) = (value.assigned_to(&ty)?, self.scope.locals.len() - 1);
        if let Some(local) = self.scope.locals.last_mut() {
            (local.ty, local.is_final) = (ty, variable.is_final);
            local.constant = value.constant().filter(|_| variable.is_final);
        }
        self.code.extend(value.code);
        self.code.push(Op::Store(slot));
        self.scope.assigned |= 1 << slot;
        Ok(())
    }

    fn if_chain(
        &mut self,
        arms: &[(Expression, Statement)],
        otherwise: Option<&Statement>,
    ) -> Compiled<bool> {
        let mut ends = Vec::new();
        for (condition, then) in arms {
            let (if_false, _) = self.test(condition)?;
            if self.statement(then)? {
                ends.push(self.leave(Op::Jump(0)));
            }
            self.scope.assigned = Assigned::MAX;
            self.arrive([if_false]);
        }
        let completes = otherwise.map_or(Ok(true), |it| self.statement(it))?;
        Ok(self.arrive(ends) || completes)
    }

    /// Returns whether the body completes or continues. [`Body::close_loop`] must follow.
    fn loop_body(&mut self, body: &Statement) -> Compiled<bool> {
        self.breaks.push(Vec::new());
        self.continues.push(Vec::new());
        let completes = self.statement(body)?;
        let continues = self.continues.pop().unwrap_or_default();
        Ok(self.arrive(continues) || completes)
    }

    /// Returns whether a `break` leaves the loop.
    fn close_loop(&mut self, start: usize, if_false: Exit) -> bool {
        self.leave(Op::Jump(start as isize - self.code.len() as isize - 1));
        self.arrive([if_false]);
        let breaks = self.breaks.pop().unwrap_or_default();
        self.arrive(breaks)
    }

    fn while_loop(
        &mut self,
        condition: &Expression,
        updates: &[Expression],
        body: &Statement,
    ) -> Compiled<bool> {
        let start = self.code.len();
        let (if_false, constant) = self.test(condition)?;
        if constant == Some(false) {
            return Err(body.at.error("the statement is unreachable"));
        }
        self.loop_body(body)?;
        self.effects(updates)?;
        Ok(self.close_loop(start, if_false) || constant.is_none())
    }

    fn do_loop(&mut self, body: &Statement, condition: &Expression) -> Compiled<bool> {
        let start = self.code.len();
        let is_tested = self.loop_body(body)?;
        let (if_false, constant) = self.test(condition)?;
        Ok(self.close_loop(start, if_false) || is_tested && constant != Some(true))
    }

    fn for_each(
        &mut self,
        (variable, source, body): &(Variable, Expression, Statement),
    ) -> Compiled<bool> {
        let source = self.scope.value(source)?;
        let (at, ty) = (source.at, source.ty.settled());
        if !matches!(ty, Type::Array(_))
            && !ty
                .class()
                .is_some_and(|class| class.extends(Class::Iterable))
        {
            return Err(at.error(format!(
                "cannot iterate over {ty}; it is neither an array nor a collection"
            )));
        }
        let cursor = self.scope.temporary(at)?;
        self.code.extend(source.code);
        self.code
            .extend([Op::Call(language::ITERATOR, 1), Op::Store(cursor)]);
        let start = self.code.len();
        self.code.extend([
            Op::Load(cursor),
            Op::Call(language::HAS_NEXT, 1),
            Op::JumpIf(false, 0),
        ]);
        let if_false = (self.code.len() - 1, self.scope.assigned);
        let element = ty.parts().first().cloned().unwrap_or(Type::OBJECT);
        let next = Typed::new(
            at,
            element,
            vec![Op::Load(cursor), Op::Call(language::NEXT, 1)],
        );
        self.scope
            .declare(variable.at, &variable.name, Type::Void)?;
        self.initialize(variable, next.with_class_check())?;
        self.loop_body(body)?;
        self.close_loop(start, if_false);
        Ok(true)
    }

    /// Emits the comparisons of a switch, and returns the jump to each case but the default.
    fn dispatch(&mut self, selector: &Expression, cases: &[Case]) -> Compiled<Vec<Option<usize>>> {
        let selector = self.scope.value(selector)?;
        let (ty, slot) = (selector.ty.clone(), self.scope.temporary(selector.at)?);
        // Cassandra's compiler cannot switch on a string either.
        if !ty.converts_to(&Type::INT) {
            return Err(selector
                .at
                .error(format!("cannot switch on a value of the type {ty}; use if")));
        }
        self.code.extend(selector.converted(Primitive::Int).code);
        self.code.push(Op::Store(slot));
        let (mut seen, mut jumps) = (BTreeSet::new(), Vec::new());
        for case in cases {
            let label = case
                .label
                .as_ref()
                .map(|it| self.scope.value(it))
                .transpose()?;
            let number = label.as_ref().and_then(|it| it.constant()?.integer().ok());
            if let Some(label) = label {
                label.assigned_to(&ty)?;
                let number = number.ok_or_else(|| case.at.error("a case needs a constant"))?;
                self.code.extend([
                    Op::Load(slot),
                    Op::Push(Value::Int(number as i32)),
                    Op::Binary(Binary::Equal),
                    Op::JumpIf(true, 0),
                ]);
            }
            if !seen.insert(number) {
                return Err(case.at.error("the switch has this label twice"));
            }
            jumps.push(case.label.as_ref().map(|_| self.code.len() - 1));
        }
        Ok(jumps)
    }

    fn switch(&mut self, selector: &Expression, cases: &[Case]) -> Compiled<bool> {
        let jumps = self.dispatch(selector, cases)?;
        let (default, assigned) = self.leave(Op::Jump(0));
        // A jump to a case passes over the initializers in the cases before it.
        let assigned = assigned & !Assigned::MAX.unbounded_shl(self.scope.locals.len() as u32);
        self.breaks.push(Vec::from_iter(
            (!jumps.contains(&None)).then_some((default, assigned)),
        ));
        let mut completes = true;
        for (case, jump) in cases.iter().zip(jumps) {
            self.arrive([(jump.unwrap_or(default), assigned)]);
            completes = self.sequence(&case.body)?;
        }
        let breaks = self.breaks.pop().unwrap_or_default();
        Ok(self.arrive(breaks) || completes)
    }
}
