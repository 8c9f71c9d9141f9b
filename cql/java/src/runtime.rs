//! The objects of a running body, and what all classes share: equality, order, text and serialization.

pub(crate) mod arrays;
pub(crate) mod big;
pub(crate) mod boxed;
pub(crate) mod codec;
pub(crate) mod collections;
pub(crate) mod equality;
pub(crate) mod float_text;
pub(crate) mod heap;
pub(crate) mod iteration;
pub(crate) mod object;
pub(crate) mod table;
pub(crate) mod text;
