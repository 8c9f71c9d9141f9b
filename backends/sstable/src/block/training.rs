//! Trains Zstandard dictionaries.
//!
//! A trained dictionary has entropy tables, so a block needs none of its own and decodes in less
//! than half the time. Training takes as long as compressing 3 MB, so flushes share its result.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use quick_cache::sync::{Cache, DefaultLifecycle};
use quick_cache::{OptionsBuilder, UnitWeighter};

use crate::number_hasher::FixedState;

/// A dictionary is trained on this many bytes of blocks. More gain under a hundredth.
pub(super) const TRAINING_BYTES: usize = 64 << 10;

/// The trainer gets the bytes in samples as long as the blocks that will use the dictionary.
const SAMPLE_BYTES: usize = 2 << 10;

/// A shorter result comes from blocks that repeat one value, and would not fit the later ones.
const BYTES_MIN: usize = 1 << 10;

/// The number of spaces whose dictionaries are kept for later flushes.
const SHARED_MAX: usize = 1024;

/// A shared dictionary is trained again after this many SSTables, so that it follows the data.
const USES_MAX: u32 = 32;

/// Returns a dictionary of at most `bytes_max`, or an empty one if there is too little to learn from.
pub(super) fn train(blocks: &[u8], bytes_max: usize) -> Vec<u8> {
    let lengths = Vec::from_iter(blocks.chunks(SAMPLE_BYTES).map(<[u8]>::len));
    let mut dictionary = Vec::with_capacity(bytes_max);
    match zstd_safe::train_from_buffer(&mut dictionary, blocks, &lengths) {
        Ok(length) if length >= BYTES_MIN => dictionary,
        Ok(_) | Err(_) => Vec::new(),
    }
}

struct Shared {
    dictionary: Vec<u8>,
    uses: AtomicU32,
}

/// The dictionaries that flushes have trained, by the first four bytes of their keys.
///
/// Compactions write larger SSTables, which repay a training of their own.
pub(crate) struct SharedDictionaries(Cache<u32, Arc<Shared>, UnitWeighter, FixedState>);

impl Default for SharedDictionaries {
    fn default() -> Self {
        let options = OptionsBuilder::new()
            .shards(1)
            .estimated_items_capacity(SHARED_MAX)
            .weight_capacity(SHARED_MAX as u64)
            .build()
            .expect("both capacities are set");
        let (hasher, lifecycle) = (FixedState::default(), DefaultLifecycle::default());
        Self(Cache::with_options(
            options,
            UnitWeighter,
            hasher,
            lifecycle,
        ))
    }
}

impl SharedDictionaries {
    /// Returns the dictionary of a space for one more SSTable, and trains it if that is due.
    pub(super) fn get_or_train(&self, space: u32, train: impl FnOnce() -> Vec<u8>) -> Vec<u8> {
        let is_fresh = |it: &Arc<Shared>| it.uses.fetch_add(1, Ordering::Relaxed) < USES_MAX;
        if let Some(shared) = self.0.get(&space).filter(is_fresh) {
            return shared.dictionary.clone();
        }
        let dictionary = train();
        let shared = Shared {
            dictionary: dictionary.clone(),
            uses: AtomicU32::new(1),
        };
        self.0.insert(space, Arc::new(shared));
        dictionary
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_space_has_its_own_dictionary_until_it_was_used_often_enough() {
        let shared = SharedDictionaries::default();
        assert_eq!(shared.get_or_train(1, || vec![1]), [1]);
        assert_eq!(shared.get_or_train(2, || vec![2]), [2]);
        for _ in 1..USES_MAX {
            assert_eq!(shared.get_or_train(1, || vec![3]), [1]);
        }
        assert_eq!(shared.get_or_train(1, || vec![4]), [4]);
        assert_eq!(shared.get_or_train(1, || vec![5]), [4]);
    }
}
