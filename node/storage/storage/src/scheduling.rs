//! How writes, flushes and compactions share memory and CPU: who waits, who gives way, and who is woken.

pub(crate) mod backpressure;
pub(crate) mod compaction_threads;
pub(crate) mod cpu_priority;
