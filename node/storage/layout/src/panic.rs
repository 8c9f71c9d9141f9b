//! Turns a panic of the engine into an error of the call that ran into it.

use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};

use backend::Error;
use node_env::spawn::panic_text;

/// Makes a call of the engine. Costs nothing unless it panics.
#[inline]
pub fn catch_panic<T>(call: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    catch_unwind(AssertUnwindSafe(call)).unwrap_or_else(|panic| Err(panicked(&panic_text(&*panic))))
}

/// The error that stands for a panic with this message.
#[cold]
pub fn panicked(text: &str) -> Error {
    Error::io(
        "use the storage engine",
        io::Error::other(format!("the engine panicked: {text}")),
    )
}
