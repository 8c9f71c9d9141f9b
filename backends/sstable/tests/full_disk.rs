//! A disk that is really full, and is emptied again.

fn main() {
    backend_trials::full_disk::main(&backend_sstable::SstableFactory::default());
}
