//! Hooks by which the owner of the data drops garbage while a compaction rewrites it.

use std::sync::Arc;

use crate::merge::{MergeOperator, OtherVersions};
use crate::properties::PropertyHooks;
use crate::range_options::{PrefixExtractor, RangeHooks};

/// Makes a [`GcRun`] for each compaction, and hands out the other hooks. An engine asks for those once, when it opens.
pub trait GcHooks: Send + Sync {
    /// A compaction begins; `last_level` says that nothing older than what it writes can lie below (C20).
    fn run(&self, last_level: bool) -> Box<dyn GcRun>;

    /// What merges operands. Without it, an ingest takes none, and a read that would merge stored ones fails.
    fn merge_operator(&self) -> Option<Arc<dyn MergeOperator>> {
        None
    }

    /// What summarizes SSTables. Without it, their properties are empty.
    fn property_hooks(&self) -> Option<Arc<dyn PropertyHooks>> {
        None
    }

    /// What describes key ranges. Without it, all have the default options and may be split anywhere.
    fn range_hooks(&self) -> Option<Arc<dyn RangeHooks>> {
        None
    }

    /// What finds the partition of a key. Without it, filters hold whole keys only.
    fn prefix_extractor(&self) -> Option<PrefixExtractor> {
        None
    }
}

/// The decisions of one compaction, asked in key order.
///
/// Must not panic, must not call the engine, and decides from the entry and its own state alone.
pub trait GcRun: Send {
    /// Decides whether to keep, replace or remove this entry.
    ///
    /// Not every entry is ever shown, and one that a newer version hides may be (C20), so `Keep` is always right and
    /// the others must be right for this entry wherever it lies.
    fn visit(&mut self, key: &[u8], value: &[u8]) -> Gc;

    /// Takes the place of [`visit`](Self::visit) for all entries if the engine uses the hooks' merge operator (C38).
    ///
    /// `value` is the merge of the compaction's inputs, and may be only a part of what a read returns.
    fn visit_partial(&mut self, _key: &[u8], _value: &[u8], _others: &mut dyn OtherVersions) -> Gc {
        Gc::Keep
    }
}

/// The decision to keep, replace or remove an entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Gc {
    /// It stays.
    Keep,
    /// It gets another value.
    Replace(Vec<u8>),
    /// It goes, and no older version of the key comes back (C21). Older versions that it did not hide stay (C38).
    Remove,
}

/// Hooks that keep everything.
#[derive(Clone, Copy, Debug, Default)]
pub struct KeepAll;

impl GcHooks for KeepAll {
    fn run(&self, _last_level: bool) -> Box<dyn GcRun> {
        Box::new(Self)
    }
}

impl GcRun for KeepAll {
    fn visit(&mut self, _key: &[u8], _value: &[u8]) -> Gc {
        Gc::Keep
    }
}
