//! Loss of power at every sync, on real files.

fn main() {
    backend_trials::power_loss::main(
        &backend_sstable::SstableFactory::default(),
        backend_trials::power_loss::Needed::Every,
    );
}
