//! Regular expressions. The parser also serves `REGEXP` constraints.

pub(crate) mod parser;
pub(crate) mod search;
