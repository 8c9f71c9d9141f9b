//! Dates, times, zones and their texts, as Java has them. Nothing here knows the heap.

pub(crate) mod calendar;
pub(crate) mod moment;
pub(crate) mod pattern;
pub(crate) mod print;
pub(crate) mod scan;
pub(crate) mod zone;
