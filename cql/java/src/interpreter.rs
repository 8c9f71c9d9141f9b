//! The instructions of a stack machine, and the loop that runs them.

#![expect(
    clippy::indexing_slicing,
    reason = "the compiler sizes the frame, and keeps jumps inside the code"
)]

use cql_types::CqlType;

use crate::error::{Failure, Outcome};
use crate::operators::{Binary, Unary};
use crate::runtime::boxed::{Boxed, Throwable};
use crate::runtime::heap::{Heap, Native};
use crate::runtime::object::Object;
use crate::runtime::text::utf16;
use crate::runtime::{arrays, codec};
use crate::types::{Class, Primitive};
use crate::value::Value;

const INSTRUCTIONS_PER_STEP: usize = 4;

/// An instruction. Jumps count from the next one, so that pieces of code can be joined.
#[derive(Debug, Clone)]
#[repr(u8)]
pub(crate) enum Op {
    Push(Value),
    Text(Box<[u16]>),
    /// Pushes a tuple or UDT value whose fields are null.
    Record(Box<CqlType>),
    Load(usize),
    Store(usize),
    Duplicate,
    Pop,
    Convert(Primitive),
    Cast(Class),
    InstanceOf(Class),
    Unary(Unary),
    Binary(Binary),
    /// Replaces so many values with the result, which is null for a void method.
    Call(Native, usize),
    /// Replaces so many values with an array, which may be one of a primitive type.
    Array(Option<Primitive>, usize),
    /// Replaces a length with an array of this value.
    Fill(Value),
    Jump(isize),
    /// Pops a boolean, and jumps if it is this one.
    JumpIf(bool, isize),
    /// Jumps over the code that would push the value that is on the stack.
    Skip(isize),
    /// Skips if this boolean is on the stack, and pops it otherwise.
    SkipIf(bool, isize),
    Return,
    Throw,
    /// Sets the index of the instruction that handles exceptions from now on.
    Guard(Option<usize>),
    /// Pushes the exception. A handler begins with it.
    Caught,
}

/// The most values that the code has on the stack.
pub(crate) fn stack_size(code: &[Op]) -> usize {
    let (mut size, mut most) = (0, 0);
    for op in code {
        match op {
            Op::Push(_)
            | Op::Text(_)
            | Op::Record(_)
            | Op::Load(_)
            | Op::Duplicate
            | Op::Caught => size += 1,
            Op::Call(_, count) | Op::Array(_, count) => size = size + 1 - count,
            Op::Store(_)
            | Op::Pop
            | Op::Binary(_)
            | Op::JumpIf(..)
            | Op::Skip(_)
            | Op::SkipIf(..)
            | Op::Return
            | Op::Throw => size -= 1,
            Op::Convert(_)
            | Op::Cast(_)
            | Op::InstanceOf(_)
            | Op::Unary(_)
            | Op::Fill(_)
            | Op::Guard(_)
            | Op::Jump(_) => {}
        }
        most = most.max(size);
    }
    assert_eq!(size, 0, "statements leave nothing on the stack");
    most
}

/// Where a call goes on.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place {
    /// The index of an instruction.
    next: usize,
    /// The frame holds the variables and the stack below this index.
    top: usize,
    variables: usize,
    handler: Option<usize>,
    /// The exception that is on its way to the handler.
    thrown: Value,
}

impl Place {
    #[inline]
    pub(crate) fn start(variables: usize) -> Self {
        Self {
            next: 0,
            top: variables,
            variables,
            handler: None,
            thrown: Value::Null,
        }
    }

    /// Moves to the handler, if there is one and the failure can be caught.
    #[cold]
    fn catch(&mut self, failure: Failure, heap: &mut Heap) -> Outcome<()> {
        let exception = failure
            .catchable()
            .and_then(|it| Some((self.handler?, Class::named(it.class)?, it)));
        let Some((handler, class, exception)) = exception else {
            return Err(failure);
        };
        // This also covers the instructions since the last jump, which all come before the handler.
        heap.charge(100 + handler / INSTRUCTIONS_PER_STEP)?;
        if self.thrown.is_null() {
            self.thrown = heap.add_boxed(Boxed::Throwable(Throwable {
                class,
                message: exception.message.as_deref().map(utf16),
                is_exact: exception.is_exact,
                is_vague: class == Class::IndexOutOfBoundsException,
            }))?;
        }
        (self.next, self.top) = (handler, self.variables);
        Ok(())
    }
}

/// Runs code until it returns. `None` means that it has paused, and has moved `place`.
#[inline]
pub(crate) fn run(
    code: &[Op],
    frame: &mut [Value],
    place: &mut Place,
    heap: &mut Heap,
) -> Outcome<Option<Value>> {
    loop {
        match run_to_failure(code, frame, place, heap) {
            Ok(value) => return Ok(value),
            Err(failure) => place.catch(failure, heap)?,
        }
    }
}

fn run_to_failure(
    code: &[Op],
    frame: &mut [Value],
    place: &mut Place,
    heap: &mut Heap,
) -> Outcome<Option<Value>> {
    let (mut next, mut top) = (place.next, place.top);
    let mut unpaid = 0;
    loop {
        let op = &code[next];
        next += 1;
        unpaid += 1;
        match *op {
            Op::Push(value) => {
                frame[top] = value;
                top += 1;
            }
            Op::Text(ref text) => {
                frame[top] = heap.add(Object::String(text.to_vec()))?;
                top += 1;
            }
            Op::Record(ref ty) => {
                frame[top] = codec::decode_record(heap, ty, &[])?;
                top += 1;
            }
            Op::Load(slot) => {
                frame[top] = frame[slot];
                top += 1;
            }
            Op::Store(slot) => {
                top -= 1;
                frame[slot] = frame[top];
            }
            Op::Duplicate => {
                frame[top] = frame[top - 1];
                top += 1;
            }
            Op::Pop => top -= 1,
            Op::Convert(to) => frame[top - 1] = frame[top - 1].convert(to)?,
            Op::Cast(class) => heap.check_cast(frame[top - 1], class)?,
            Op::InstanceOf(class) => {
                frame[top - 1] = Value::Boolean(heap.is_instance(frame[top - 1], class))
            }
            Op::Unary(operator) => frame[top - 1] = operator.apply(frame[top - 1])?,
            Op::Binary(operator) => {
                top -= 1;
                frame[top - 1] = operator.apply(frame[top - 1], frame[top])?;
            }
            // A method and the conversion of the result cannot pause, so they begin with fresh steps.
            Op::Call(..) | Op::Return if heap.is_pause_due() => {
                (place.next, place.top) = (next - 1, top);
                return Ok(None);
            }
            Op::Call(native, count) => {
                let first = top - count;
                frame[first] = native(heap, &frame[first..top])?;
                top = first + 1;
                unpaid += INSTRUCTIONS_PER_STEP;
            }
            Op::Array(element, count) => {
                let first = top - count;
                frame[first] = arrays::of(heap, element, frame[first..top].to_vec())?;
                top = first + 1;
            }
            Op::Fill(value) => frame[top - 1] = arrays::filled(heap, value, frame[top - 1])?,
            // Only this instruction jumps backward, so every loop pays here.
            Op::Jump(by) => {
                heap.charge(unpaid / INSTRUCTIONS_PER_STEP)?;
                unpaid %= INSTRUCTIONS_PER_STEP;
                next = next.wrapping_add_signed(by);
                if heap.is_pause_due() {
                    (place.next, place.top) = (next, top);
                    return Ok(None);
                }
            }
            Op::JumpIf(wanted, by) => {
                top -= 1;
                if frame[top] == Value::Boolean(wanted) {
                    next = next.wrapping_add_signed(by);
                }
            }
            Op::SkipIf(wanted, _) if frame[top - 1] != Value::Boolean(wanted) => top -= 1,
            Op::Skip(by) | Op::SkipIf(_, by) => next = next.wrapping_add_signed(by),
            Op::Return => {
                heap.charge(unpaid.div_ceil(INSTRUCTIONS_PER_STEP))?;
                return Ok(Some(frame[top - 1]));
            }
            Op::Throw => return Err(throw(heap, place, frame[top - 1])),
            Op::Guard(handler) => place.handler = handler,
            Op::Caught => {
                frame[top] = std::mem::take(&mut place.thrown);
                top += 1;
            }
        }
    }
}

#[cold]
fn throw(heap: &Heap, place: &mut Place, exception: Value) -> Failure {
    place.thrown = exception;
    match heap.throwable(exception) {
        // A handler takes the object, so its message need not be converted.
        Ok(it) if place.handler.is_some() => Failure::bare(it.class.full_name()),
        Ok(it) => it.failure(),
        Err(failure) => failure,
    }
}
