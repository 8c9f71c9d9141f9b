//! Tests of SSTables on a file in memory.

mod caching;
mod damage;
mod format;
mod model;
mod space;
mod support;
