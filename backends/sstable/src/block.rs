//! The blocks of an SSTable as bytes. Nothing here touches a file.

pub(crate) mod cipher;
pub(crate) mod copied;
pub(crate) mod data;
pub(crate) mod dictionary;
pub(crate) mod encoder;
pub(crate) mod filter;
pub(crate) mod frame;
pub(crate) mod fuzz;
pub(crate) mod index;
pub(crate) mod input;
pub(crate) mod split;
pub(crate) mod training;
