//! The limits of a body and of a call.

/// The steps of a call that cannot pause. A step takes roughly 10 nanoseconds.
pub const STEPS_MAX: u64 = 200_000;

/// A call that can pause does so after this many steps. They allocate at most [`LARGE_HEAP_BYTES`].
pub(crate) const PAUSE_STEPS: usize = 4_000;

/// A library method cannot pause. It may take [`STEPS_MAX`] and so many more for each byte of the heap, which is enough to sort it.
pub(crate) const METHOD_STEPS_PER_BYTE: usize = 2;

/// The most steps that the size of a heap adds, which bounds how long a call holds a thread.
pub(crate) const METHOD_STEPS_MAX: usize = 64_000_000;

/// On a larger heap, one library method can take several milliseconds.
pub(crate) const LARGE_HEAP_BYTES: usize = 128 << 10;

/// The bytes that one call may allocate, including its arguments and its result. One that can pause gets twice its state more.
pub const MEMORY_MAX: usize = 4 << 20;

/// The length of a body.
pub const BODY_BYTES_MAX: usize = 64 << 10;

/// How deep statements, expressions, types and collections may nest.
pub(crate) const DEPTH_MAX: usize = 40;

/// The instructions of a body. A method of the JVM holds about as many.
pub(crate) const INSTRUCTIONS_MAX: usize = 16_000;

/// The names in one type. Inference could otherwise double a type with each statement.
pub(crate) const TYPE_PARTS_MAX: usize = 80;

/// The names in the types of all expressions of a body, and in those of all variables.
pub(crate) const BODY_TYPE_PARTS_MAX: usize = 100_000;

/// The length of a parameter's name, which that of the body does not bound.
pub(crate) const PARAMETER_BYTES_MAX: usize = 1_000;
