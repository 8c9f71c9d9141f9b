//! The coordinators of a simulated node.

mod batches;
mod large_batches;
mod large_rows;
mod scripts;
mod virtual_tables;
