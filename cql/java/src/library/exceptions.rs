//! The exceptions that a body creates or catches.

use crate::error::Outcome;
use crate::library::row::sections;
use crate::runtime::boxed::{Boxed, Throwable};
use crate::runtime::heap::Heap;
use crate::types::Class;
use crate::value::Value;

/// The argument is null, a message, or a cause that gives its text.
fn create(heap: &Heap, class: Class, argument: Value) -> Outcome<Boxed> {
    let (message, is_exact) = match heap.throwable(argument) {
        _ if argument.is_null() => (None, true),
        Ok(cause) => (Some(cause.text()), cause.is_exact),
        Err(_) => (Some(heap.text(argument)?.to_vec()), true),
    };
    Ok(Boxed::Throwable(Throwable {
        class,
        message,
        is_exact,
        is_vague: false,
    }))
}

sections! {
    SECTIONS_OF_0_5:
    RuntimeException, ArithmeticException, IllegalArgumentException, IllegalStateException, NoSuchElementException,
    NullPointerException, NumberFormatException, IndexOutOfBoundsException, UnsupportedOperationException {
        "new This()" | "new This(String)" => |h, class: Class, message: Value| create(h, class, message);
    }
}

sections! {
    Exception {
        "new This()" | "new This(String)" => |h, class: Class, message: Value| create(h, class, message);
    }
    Exception, RuntimeException, IllegalArgumentException, IllegalStateException, UnsupportedOperationException {
        "new This(Throwable)" | "new This(String, Throwable)" => |h, class: Class, first: Value| create(h, class, first);
    }
    Throwable {
        "String getMessage()" => |h, it: Value| {
            let it = h.throwable(it)?;
            it.check_message()?;
            it.message.clone()
        };
        "void printStackTrace()" => |h, it: Value| h.throwable(it).map(drop);
    }
}
