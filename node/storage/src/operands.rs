//! Rows as merge operands, by which a flush reads nothing. It needs an engine that [supports them](backend::Factory::supports_merge).

pub(crate) mod operator;
