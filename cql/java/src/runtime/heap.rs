//! The objects of a call, and its budget of steps and memory.

use std::cell::Cell;
use std::mem;
use std::sync::Arc;

use cql_types::CqlType;

use crate::error::{Failure, ILLEGAL_STATE, Outcome, require};
use crate::limits::{
    DEPTH_MAX, MEMORY_MAX, METHOD_STEPS_MAX, METHOD_STEPS_PER_BYTE, PAUSE_STEPS, STEPS_MAX,
};
use crate::regex::search::Regex;
use crate::runtime::boxed::{Boxed, Joiner, Matcher, Throwable};
use crate::runtime::object::{Buffer, Cursor, List, MapEntry, Object, Part, Record, Validity};
use crate::runtime::table::Table;
use crate::time::calendar::Calendar;
use crate::time::moment::Moment;
use crate::time::pattern::Format;
use crate::time::zone::Zone;
use crate::types::Class;
use crate::value::Value;

/// A method of the library. The receiver is the first argument.
pub(crate) type Native = fn(&mut Heap, &[Value]) -> Outcome<Value>;

/// So many characters or elements are compared or moved in a step.
const ITEMS_PER_STEP: usize = 16;

/// Nothing is freed during a call. The counters are cells, so that work can be charged while an object is borrowed.
#[derive(Debug)]
pub(crate) struct Heap {
    objects: Vec<Object>,
    steps: Cell<usize>,
    steps_max: usize,
    /// `usize::MAX` if the call cannot pause.
    pause_at: usize,
    /// The size of the aggregate's state with which the call began.
    pub(crate) state_bytes: usize,
    bytes: Cell<usize>,
    bytes_max: usize,
    depth: usize,
    /// The time of the statement.
    pub(crate) now_millis: i64,
    /// The seed of the request, and a count of the calls and of their random values.
    pub(crate) seed: [u64; 2],
}

macro_rules! accessors {
    ($($get:ident $get_mut:ident $ty:ty: $($variant:ident)|+;)*) => {$(
        #[inline]
        pub(crate) fn $get(&self, value: Value) -> Outcome<&$ty> {
            match self.get(value) {
                Some($(Object::$variant(it))|+) => Ok(it),
                _ => Err(value.mismatch()),
            }
        }

        #[inline]
        pub(crate) fn $get_mut(&mut self, value: Value) -> Outcome<&mut $ty> {
            match self.get_mut(value) {
                Some($(Object::$variant(it))|+) => Ok(it),
                _ => Err(value.mismatch()),
            }
        }
    )*};
}

macro_rules! boxed_accessors {
    ($($get:ident $(/ $get_mut:ident)? : $variant:ident $ty:ty;)*) => {$(
        pub(crate) fn $get(&self, value: Value) -> Outcome<&$ty> {
            match self.boxed(value) {
                Some(Boxed::$variant(it)) => Ok(it),
                _ => Err(value.mismatch()),
            }
        }

        $(pub(crate) fn $get_mut(&mut self, value: Value) -> Outcome<&mut $ty> {
            if let Some(Object::Boxed(boxed)) = self.get_mut(value) && let Boxed::$variant(it) = &mut **boxed {
                Ok(it)
            } else {
                Err(value.mismatch())
            }
        })?
    )*};
}

impl Heap {
    #[inline]
    pub(crate) fn new(objects: Vec<Object>) -> Self {
        Self {
            objects,
            steps: Cell::new(0),
            steps_max: STEPS_MAX as usize,
            pause_at: usize::MAX,
            state_bytes: 0,
            bytes: Cell::new(0),
            bytes_max: MEMORY_MAX,
            depth: 0,
            now_millis: 0,
            seed: [0; 2],
        }
    }

    pub(crate) fn into_objects(self) -> Vec<Object> {
        self.objects
    }

    pub(crate) fn steps(&self) -> u64 {
        self.steps.get() as u64
    }

    pub(crate) fn allocated(&self) -> usize {
        self.bytes.get()
    }

    /// Raises the limits so that a state of this size can be serialized.
    pub(crate) fn allow_state(&mut self, bytes: usize) {
        self.steps_max += bytes / 2;
        self.bytes_max += bytes * 2;
    }

    /// Lets the call pause instead of running out of steps, and copy its state.
    #[inline]
    pub(crate) fn allow_pauses(&mut self, argument_bytes: usize) {
        self.bytes_max += self.state_bytes * 2;
        self.renew_steps(argument_bytes);
    }

    /// Grants the steps up to the next pause, and those of one library method.
    #[inline]
    pub(crate) fn renew_steps(&mut self, argument_bytes: usize) {
        let by_size = (self.held_bytes() + argument_bytes) * METHOD_STEPS_PER_BYTE;
        self.steps.set(0);
        self.pause_at = PAUSE_STEPS;
        self.steps_max = PAUSE_STEPS + STEPS_MAX as usize + by_size.min(METHOD_STEPS_MAX);
    }

    /// Makes the call pause before its first library method.
    pub(crate) fn pause_at_once(&mut self) {
        self.pause_at = 0;
    }

    #[inline]
    pub(crate) fn is_pause_due(&self) -> bool {
        self.steps.get() >= self.pause_at
    }

    #[inline]
    pub(crate) fn held_bytes(&self) -> usize {
        self.state_bytes + self.bytes.get()
    }

    #[cold]
    fn out_of_steps(&self) -> Failure {
        if self.pause_at == usize::MAX {
            Failure::steps()
        } else {
            Failure::method_steps()
        }
    }

    #[inline]
    pub(crate) fn charge(&self, steps: usize) -> Outcome<()> {
        let used = self.steps.get().saturating_add(steps);
        self.steps.set(used.min(self.steps_max));
        if used > self.steps_max {
            Err(self.out_of_steps())
        } else {
            Ok(())
        }
    }

    /// Charges for comparing or moving so many characters or elements.
    pub(crate) fn scan(&self, items: usize) -> Outcome<()> {
        self.charge(items / ITEMS_PER_STEP)
    }

    /// Checks that an object of this size could be added, before it is built.
    pub(crate) fn check_room(&self, bytes: usize) -> Outcome<()> {
        if bytes > self.bytes_max - self.bytes.get() {
            Err(Failure::memory())
        } else {
            Ok(())
        }
    }

    /// Charges for allocating and filling memory.
    pub(crate) fn allocate(&self, bytes: usize) -> Outcome<()> {
        self.check_room(bytes)?;
        self.bytes.set(self.bytes.get() + bytes);
        self.charge(bytes / 32)
    }

    /// Descends into a collection, which may contain itself.
    pub(crate) fn nested<T>(&mut self, work: impl FnOnce(&mut Self) -> Outcome<T>) -> Outcome<T> {
        require(
            self.depth < DEPTH_MAX,
            "java.lang.StackOverflowError",
            "a collection contains itself, or is nested too deeply",
        )
        .map_err(Failure::uncatchable)?;
        self.charge(4)?;
        self.depth += 1;
        let result = work(self);
        self.depth -= 1;
        result
    }

    pub(crate) fn add(&mut self, object: Object) -> Outcome<Value> {
        self.allocate(object.bytes())?;
        self.objects.push(object);
        Ok(Value::Object(self.objects.len() as u32 - 1))
    }

    #[inline]
    pub(crate) fn get(&self, value: Value) -> Option<&Object> {
        let Value::Object(index) = value else {
            return None;
        };
        self.objects.get(index as usize)
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, value: Value) -> Option<&mut Object> {
        let Value::Object(index) = value else {
            return None;
        };
        self.objects.get_mut(index as usize)
    }

    accessors! {
        text text_mut Vec<u16>: String | Builder;
        bytes bytes_mut Vec<u8>: Bytes;
        buffer buffer_mut Buffer: Buffer;
        date date_mut i64: Date;
        array array_mut List: List;
        table table_mut Table: Table;
        any_entry entry_mut MapEntry: Entry;
        cursor cursor_mut Cursor: Cursor;
        record record_mut Record: Record;
    }

    pub(crate) fn add_boxed(&mut self, boxed: Boxed) -> Outcome<Value> {
        self.add(Object::Boxed(Box::new(boxed)))
    }

    pub(crate) fn boxed(&self, value: Value) -> Option<&Boxed> {
        if let Object::Boxed(boxed) = self.get(value)? {
            Some(boxed)
        } else {
            None
        }
    }

    boxed_accessors! {
        moment: Moment Moment;
        duration: Duration i128;
        period: Period [i32; 3];
        zone_id: ZoneId Zone;
        time_zone: TimeZone Zone;
        format / format_mut: Format Format;
        calendar / calendar_mut: Calendar Calendar;
        joiner / joiner_mut: Joiner Joiner;
        random / random_mut: Random i64;
        pattern: Pattern Arc<Regex>;
        matcher / matcher_mut: Matcher Matcher;
        throwable: Throwable Throwable;
        record_type: RecordType CqlType;
    }

    /// An entry whose key and value are defined.
    pub(crate) fn entry(&self, value: Value) -> Outcome<&MapEntry> {
        let entry = self.any_entry(value)?;
        check_entry(entry.validity != Validity::Undefined).map(|()| entry)
    }

    /// Marks the buffers and records that `decode` creates as parts of a field.
    pub(crate) fn within_field(
        &mut self,
        decode: impl FnOnce(&mut Self) -> Outcome<Value>,
    ) -> Outcome<Value> {
        let first = self.objects.len();
        let value = decode(self)?;
        for object in self.objects.iter_mut().skip(first) {
            match object {
                Object::Buffer(buffer) => buffer.is_nested = true,
                Object::Record(record) => record.is_nested = true,
                _ => {}
            }
        }
        Ok(value)
    }

    /// The list, array or table that holds the elements of a collection, and which part of it they are.
    pub(crate) fn backing(&self, collection: Value) -> (Value, Part) {
        match self.get(collection) {
            Some(Object::View(source, part)) => (*source, *part),
            Some(Object::Table(_)) => (collection, Part::Keys),
            _ => (collection, Part::Elements),
        }
    }

    pub(crate) fn list(&self, list: Value) -> Outcome<&List> {
        self.array(self.backing(list).0)
    }

    /// The bytes of a buffer between its position and its limit.
    pub(crate) fn remaining(&self, buffer: Value) -> Outcome<&[u8]> {
        let buffer = self.buffer(buffer)?;
        Ok(self
            .bytes(buffer.array)?
            .get(buffer.position..buffer.limit)
            .unwrap_or_default())
    }

    /// Null has none.
    pub(crate) fn class(&self, value: Value) -> Option<Class> {
        Some(match value {
            Value::Object(_) => match self.get(value)? {
                Object::View(map, Part::Keys) if self.table(*map).is_ok_and(Table::is_sorted) => {
                    Class::SortedSet
                }
                object => object.class(),
            },
            Value::Class(_) => Class::Class,
            Value::Rounding(_) => Class::RoundingMode,
            Value::Context(..) => Class::MathContext,
            Value::Day(_) => Class::LocalDate,
            Value::Constant(class, _) => class,
            _ => value.primitive()?.wrapper(),
        })
    }

    pub(crate) fn is_instance(&self, value: Value, class: Class) -> bool {
        self.class(value).is_some_and(|it| it.extends(class))
    }

    pub(crate) fn check_cast(&self, value: Value, class: Class) -> Outcome<()> {
        match self.class(value) {
            Some(actual) if !actual.extends(class) => Err(Failure::new(
                "java.lang.ClassCastException",
                format!("{} cannot be cast to {}", actual.name(), class.name()),
            )),
            _ => Ok(()),
        }
    }
}

pub(crate) fn check_entry(is_defined: bool) -> Outcome<()> {
    require(
        is_defined,
        ILLEGAL_STATE,
        "Java leaves this entry undefined after a removal from its TreeMap; use it before the removal",
    ).map_err(Failure::uncatchable)
}

/// Keeps what `root` reaches, by Cheney's algorithm, and returns its bytes.
#[expect(
    clippy::indexing_slicing,
    reason = "objects refer only to objects of their heap"
)]
pub(crate) fn collect_garbage(objects: &mut Vec<Object>, root: &mut Value) -> usize {
    let mut old = mem::take(objects);
    let Value::Object(root) = root else { return 0 };
    let mut moved_to = vec![None; old.len()];
    moved_to[*root as usize] = Some(0);
    let (mut queue, mut bytes) = (vec![mem::take(root)], 0);
    while let Some(&next) = queue.get(objects.len()) {
        let mut object = mem::replace(&mut old[next as usize], Object::Date(0));
        object.trace(&mut |index| {
            *index = *moved_to[*index as usize].get_or_insert_with(|| {
                queue.push(*index);
                queue.len() as u32 - 1
            });
        });
        bytes += object.bytes();
        objects.push(object);
    }
    bytes
}
