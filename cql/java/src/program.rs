//! A compiled body, its calls, and the state of an aggregate.

use std::cell::Cell;
use std::mem;

use cql_types::CqlType;

use crate::check::{Signature, check};
use crate::error::{CompileError, Failure, ILLEGAL_ARGUMENT, Outcome, Position, require};
use crate::interpreter::{Op, Place, run, stack_size};
use crate::limits::{BODY_BYTES_MAX, LARGE_HEAP_BYTES, STEPS_MAX};
use crate::parser::parse;
use crate::runtime::codec;
use crate::runtime::heap::{Heap, collect_garbage};
use crate::runtime::object::Object;
use crate::value::Value;

/// A frame of up to so many values needs no allocation.
const INLINE_FRAME: usize = 10;

/// The garbage that any state may hold, so that a small one is not collected for each row.
const GARBAGE_BYTES: usize = 8 << 10;

/// A compiled body.
#[derive(Debug)]
pub struct Program {
    code: Box<[Op]>,
    variables: usize,
    frame: usize,
    parameters: Box<[CqlType]>,
    returns: CqlType,
    called_on_null_input: bool,
    is_new: bool,
}

/// Compiles the body of a function.
///
/// # Errors
/// The body is not valid Java, uses something outside the subset, or exceeds a limit.
pub fn compile(signature: &Signature<'_>, body: &str) -> Result<Program, CompileError> {
    if body.len() > BODY_BYTES_MAX {
        return Err(Position::START.error(format!(
            "the body has {} bytes, and the limit is {BODY_BYTES_MAX}",
            body.len()
        )));
    }
    let (statements, end, has_new_syntax) = parse(body)?;
    let (code, variables, has_new_members) = check(signature, &statements, end)?;
    let parameters = Box::from_iter(signature.parameters.iter().map(|(_, ty)| ty.clone()));
    Ok(Program {
        frame: variables + stack_size(&code),
        code: code.into(),
        variables,
        parameters,
        returns: signature.returns.clone(),
        called_on_null_input: signature.called_on_null_input,
        is_new: has_new_syntax || has_new_members,
    })
}

/// Counts the steps of calls, and keeps the one that has paused. By default calls cannot pause, and fail after [`STEPS_MAX`].
#[derive(Debug, Default)]
pub struct Budget {
    /// Each call adds its steps.
    pub steps: u64,
    /// A number that differs between requests. `new Random()` and `Math.random()` derive their values from it.
    pub seed: u64,
    /// The calls so far, which get different values from one seed.
    calls: u64,
    allows_pauses: bool,
    paused: Option<Box<PausedCall>>,
    /// The steps of the paused call before its last resumption.
    earlier_steps: u64,
}

#[derive(Debug)]
struct PausedCall {
    heap: Heap,
    frame: Box<Frame>,
}

#[derive(Debug)]
struct Frame {
    values: Vec<Value>,
    place: Place,
}

/// Why a body has stopped running.
enum Exit {
    Returned(Value),
    /// It is not run because of a null.
    Skipped,
    Paused(Box<Frame>),
}

impl Budget {
    /// A budget whose calls pause after some thousand steps, and have no limit on their sum.
    #[must_use]
    pub fn with_pauses() -> Self {
        Self {
            allows_pauses: true,
            ..Self::default()
        }
    }

    /// Whether the last call has paused. What it has returned then means nothing, and it must be resumed before another begins.
    #[must_use]
    #[inline]
    pub fn is_paused(&self) -> bool {
        self.paused.is_some()
    }

    /// The bytes that the paused call has allocated.
    #[must_use]
    pub fn paused_bytes(&self) -> usize {
        self.paused.as_ref().map_or(0, |call| call.heap.allocated())
    }

    /// Whether the paused call has such large values that it may take milliseconds to reach its next pause.
    #[must_use]
    pub fn is_paused_call_large(&self) -> bool {
        self.paused
            .as_ref()
            .is_some_and(|call| call.heap.held_bytes() > LARGE_HEAP_BYTES)
    }

    /// Whether the paused call has taken more than [`STEPS_MAX`].
    #[must_use]
    pub fn is_paused_call_long(&self) -> bool {
        self.paused
            .as_ref()
            .is_some_and(|call| self.earlier_steps + call.heap.steps() > STEPS_MAX)
    }

    #[inline]
    fn begin(&mut self, heap: &mut Heap, arguments: &[Option<&[u8]>], now_millis: i64) {
        heap.now_millis = now_millis;
        self.calls = self.calls.wrapping_add(1);
        heap.seed = [self.seed, self.calls << 32];
        if self.allows_pauses {
            self.earlier_steps = 0;
            heap.allow_pauses(arguments.iter().flatten().map(|bytes| bytes.len()).sum());
        }
    }

    #[cold]
    fn keep(&mut self, heap: Heap, frame: Box<Frame>) {
        self.steps += heap.steps();
        self.paused = Some(Box::new(PausedCall { heap, frame }));
    }
}

impl Program {
    /// Whether release 0.5 refuses the body.
    #[must_use]
    pub fn is_new(&self) -> bool {
        self.is_new
    }

    /// About the bytes that it takes.
    #[must_use]
    pub fn memory_usage(&self) -> usize {
        let owned = self.code.iter().map(|op| match op {
            Op::Text(text) => text.len() * size_of::<u16>(),
            Op::Record(ty) => type_bytes(ty),
            _ => 0,
        });
        let types = self.parameters.iter().chain([&self.returns]);
        self.code.len() * size_of::<Op>() + owned.chain(types.map(type_bytes)).sum::<usize>()
    }

    /// Appends the normalized result to `out`. Returns false for null.
    /// `now_millis` is the time of the statement, for `System.currentTimeMillis()`.
    ///
    /// # Errors
    /// The body throws, exceeds a limit, or returns what is no value of its type. `out` is then unchanged.
    pub fn call(
        &self,
        arguments: &[Option<&[u8]>],
        now_millis: i64,
        out: &mut Vec<u8>,
        budget: &mut Budget,
    ) -> Result<bool, Failure> {
        let mut heap = Heap::new(Vec::new());
        budget.begin(&mut heap, arguments, now_millis);
        let exit = self.invoke(&mut heap, None, arguments);
        self.write_result(heap, exit, out, budget)
    }

    /// Calls it as a state function; `arguments` are those after the state.
    /// A function that returns null on null input skips a row with a null.
    ///
    /// # Errors
    /// The body throws or exceeds a limit. The state may then be partly changed.
    pub fn accumulate(
        &self,
        state: &mut State,
        arguments: &[Option<&[u8]>],
        now_millis: i64,
        budget: &mut Budget,
    ) -> Result<(), Failure> {
        let mut heap = Heap::new(mem::take(&mut state.objects));
        heap.state_bytes = state.retained_bytes();
        budget.begin(&mut heap, arguments, now_millis);
        let exit = self.invoke(&mut heap, Some(state.value), arguments);
        state.update(heap, exit, budget)
    }

    /// Calls it as a final function, like [`Program::call`].
    ///
    /// # Errors
    /// As [`Program::call`].
    pub fn finish(
        &self,
        state: State,
        now_millis: i64,
        out: &mut Vec<u8>,
        budget: &mut Budget,
    ) -> Result<bool, Failure> {
        let bytes = state.retained_bytes();
        let mut heap = Heap::new(state.objects);
        heap.state_bytes = bytes;
        budget.begin(&mut heap, &[], now_millis);
        if budget.allows_pauses && bytes > LARGE_HEAP_BYTES {
            heap.pause_at_once();
        }
        let exit = self.invoke(&mut heap, Some(state.value), &[]);
        self.write_result(heap, exit, out, budget)
    }

    /// Goes on with a [`Program::call`] or [`Program::finish`] of this program that has paused.
    ///
    /// # Errors
    /// As [`Program::call`].
    pub fn resume(&self, out: &mut Vec<u8>, budget: &mut Budget) -> Result<bool, Failure> {
        let (heap, exit) = self.run_paused(budget);
        self.write_result(heap, exit, out, budget)
    }

    /// Goes on with a [`Program::accumulate`] of this program and state that has paused.
    ///
    /// # Errors
    /// As [`Program::accumulate`].
    pub fn resume_accumulating(
        &self,
        state: &mut State,
        budget: &mut Budget,
    ) -> Result<(), Failure> {
        let (heap, exit) = self.run_paused(budget);
        state.update(heap, exit, budget)
    }

    fn run_paused(&self, budget: &mut Budget) -> (Heap, Outcome<Exit>) {
        let Some(call) = budget.paused.take() else {
            unreachable!("only a paused call is resumed")
        };
        let PausedCall {
            mut heap,
            mut frame,
        } = *call;
        budget.earlier_steps += heap.steps();
        heap.renew_steps(0);
        let returned = run(&self.code, &mut frame.values, &mut frame.place, &mut heap);
        let exit = returned.map(|value| value.map_or(Exit::Paused(frame), Exit::Returned));
        (heap, exit)
    }

    #[inline(always)]
    fn write_result(
        &self,
        mut heap: Heap,
        exit: Outcome<Exit>,
        out: &mut Vec<u8>,
        budget: &mut Budget,
    ) -> Outcome<bool> {
        let value = match exit {
            Ok(Exit::Paused(frame)) => {
                budget.keep(heap, frame);
                return Ok(false);
            }
            Ok(Exit::Returned(value)) => Ok(value),
            Ok(Exit::Skipped) => Ok(Value::Null),
            Err(failure) => Err(failure),
        };
        heap.allow_state(heap.state_bytes);
        let result =
            value.and_then(|value| codec::encode_result(&mut heap, &self.returns, value, out));
        budget.steps += heap.steps();
        result
    }

    #[inline(always)]
    fn invoke(
        &self,
        heap: &mut Heap,
        state: Option<Value>,
        arguments: &[Option<&[u8]>],
    ) -> Outcome<Exit> {
        let skipped = usize::from(state.is_some());
        require(
            skipped + arguments.len() == self.parameters.len(),
            ILLEGAL_ARGUMENT,
            "wrong number of arguments",
        )?;
        let (mut inline, mut allocated);
        let frame: &mut [Value] = if self.frame <= INLINE_FRAME {
            inline = [Value::Null; INLINE_FRAME];
            &mut inline
        } else {
            heap.scan(self.frame)?;
            allocated = vec![Value::Null; self.frame];
            &mut allocated
        };
        let mut slots = frame.iter_mut().zip(&self.parameters);
        if let Some(state) = state
            && let Some((slot, _)) = slots.next()
        {
            if state.is_null() && !self.called_on_null_input {
                return Ok(Exit::Skipped);
            }
            *slot = state;
        }
        for ((slot, ty), argument) in slots.zip(arguments) {
            *slot = codec::decode_argument(heap, ty, *argument)?;
            if slot.is_null() && !self.called_on_null_input {
                return Ok(Exit::Skipped);
            }
        }
        let mut place = Place::start(self.variables);
        Ok(match run(&self.code, frame, &mut place, heap)? {
            Some(value) => Exit::Returned(value),
            None => Exit::Paused(Box::new(Frame {
                values: frame.to_vec(),
                place,
            })),
        })
    }
}

fn type_bytes(ty: &CqlType) -> usize {
    let parts = Cell::new(0_usize);
    let is_found = ty.any(&|_| {
        parts.set(parts.get() + 1);
        false
    });
    debug_assert!(!is_found, "all parts are visited");
    parts.get() * size_of::<CqlType>()
}

/// The state of an aggregate, which stays decoded between rows.
#[derive(Debug, Clone)]
pub struct State {
    ty: CqlType,
    value: Value,
    objects: Vec<Object>,
    /// What the last garbage collection kept, and what was allocated since.
    live_bytes: usize,
    new_bytes: usize,
}

impl State {
    /// The state of a new group.
    ///
    /// # Errors
    /// `initcond` is no value of the type, or exceeds the limits of a call.
    pub fn new(ty: &CqlType, initcond: Option<&[u8]>) -> Result<Self, Failure> {
        let mut heap = Heap::new(Vec::new());
        let value = codec::decode_argument(&mut heap, ty, initcond)?;
        Ok(Self {
            ty: ty.clone(),
            value,
            live_bytes: heap.allocated(),
            new_bytes: 0,
            objects: heap.into_objects(),
        })
    }

    /// The bytes that it holds, of which up to a third can be garbage.
    #[must_use]
    pub fn retained_bytes(&self) -> usize {
        self.live_bytes + self.new_bytes
    }

    /// Takes back its objects from a call of the state function, unless that has paused.
    #[inline(always)]
    fn update(&mut self, heap: Heap, exit: Outcome<Exit>, budget: &mut Budget) -> Outcome<()> {
        let value = match exit {
            Ok(Exit::Paused(frame)) => {
                budget.keep(heap, frame);
                return Ok(());
            }
            Ok(Exit::Returned(value)) => Ok(value),
            Ok(Exit::Skipped) => Ok(self.value),
            Err(failure) => Err(failure),
        };
        budget.steps += heap.steps();
        self.new_bytes += heap.allocated();
        self.objects = heap.into_objects();
        self.value = value?;
        // A collection takes time in proportion to what was allocated since the last one.
        if self.new_bytes > self.live_bytes / 2 + GARBAGE_BYTES {
            self.live_bytes = collect_garbage(&mut self.objects, &mut self.value);
            self.new_bytes = 0;
            budget.steps += (self.live_bytes / size_of::<Object>()) as u64;
        }
        Ok(())
    }

    /// Appends it as the result of an aggregate without a final function, like [`Program::call`].
    ///
    /// # Errors
    /// It is no value of its type, or repeats its parts so often that it exceeds the limits.
    pub fn serialize(self, out: &mut Vec<u8>, steps: &mut u64) -> Result<bool, Failure> {
        let bytes = self.retained_bytes();
        let mut heap = Heap::new(self.objects);
        heap.allow_state(bytes);
        let result = codec::encode_result(&mut heap, &self.ty, self.value, out);
        *steps += heap.steps();
        result
    }
}
