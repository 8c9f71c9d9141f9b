//! The storage engines that a node can choose from, each in one line.
//!
//! `cargo run --release -p messina-backend-engines --example scorecard` says what each can do, and what it costs.

use backend::Factory;
use backend_fjall::FjallFactory;
use backend_lsm::LsmFactory;
use backend_memory::MemoryFactory;
use backend_sstable::SstableFactory;

/// The engines that the option `backend` can name; the default comes first.
#[must_use]
pub fn engines() -> Vec<Box<dyn Factory>> {
    vec![
        Box::new(SstableFactory::default()),
        Box::new(LsmFactory::default()),
        Box::new(FjallFactory),
        Box::new(MemoryFactory::default()),
    ]
}
