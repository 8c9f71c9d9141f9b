//! Hooks for the checks of operands. A value is a list of one-byte tokens, and a merge appends.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::gc::{Gc, GcHooks, GcRun};
use crate::merge::{MergeOperator, Merged, OtherVersions};
use crate::properties::{PropertyCollector, PropertyHooks};

/// An operand that begins with this token replaces the older ones.
pub(super) const REPLACING: u8 = 0xff;

/// The token by which properties record a delete.
pub(super) const DELETED: u8 = 0xfe;

type Visit = dyn Fn(&[u8], &[u8], &mut dyn OtherVersions) -> Gc + Send + Sync;

/// The properties of an SSTable are the tokens in it.
#[derive(Clone)]
pub(super) struct TokenHooks(Arc<Visit>);

impl TokenHooks {
    /// Hooks whose compactions ask `visit`.
    pub(super) fn visiting(
        visit: impl Fn(&[u8], &[u8], &mut dyn OtherVersions) -> Gc + Send + Sync + 'static,
    ) -> Arc<Self> {
        Arc::new(Self(Arc::new(visit)))
    }

    /// Hooks that keep everything.
    pub(super) fn keeping() -> Arc<Self> {
        Self::visiting(|_, _, _| Gc::Keep)
    }
}

impl GcHooks for TokenHooks {
    fn run(&self, _last_level: bool) -> Box<dyn GcRun> {
        Box::new(TokenRun {
            hooks: self.clone(),
            last_key: Vec::new(),
        })
    }

    fn merge_operator(&self) -> Option<Arc<dyn MergeOperator>> {
        Some(Arc::new(self.clone()))
    }

    fn property_hooks(&self) -> Option<Arc<dyn PropertyHooks>> {
        Some(Arc::new(self.clone()))
    }
}

struct TokenRun {
    hooks: TokenHooks,
    last_key: Vec<u8>,
}

impl GcRun for TokenRun {
    fn visit(&mut self, _key: &[u8], _value: &[u8]) -> Gc {
        panic!("a compaction with a merge operator called visit, not visit_partial");
    }

    fn visit_partial(&mut self, key: &[u8], value: &[u8], others: &mut dyn OtherVersions) -> Gc {
        assert!(
            *self.last_key < *key,
            "a compaction showed a key twice, or out of order"
        );
        key.clone_into(&mut self.last_key);
        (self.hooks.0)(key, value, others)
    }
}

impl MergeOperator for TokenHooks {
    fn merge(&self, _key: &[u8], older: &[u8], newer: &[u8], out: &mut Vec<u8>) -> Merged {
        if newer.first() == Some(&REPLACING) {
            return Merged::Newer;
        }
        out.extend_from_slice(older);
        out.extend_from_slice(newer);
        Merged::Written
    }

    fn supersedes(&self, _: &[u8], value: &[u8], _: &mut dyn Iterator<Item = &[u8]>) -> bool {
        value.first() == Some(&REPLACING)
    }
}

impl PropertyHooks for TokenHooks {
    fn collector(&self) -> Box<dyn PropertyCollector> {
        Box::new(Tokens(BTreeSet::new()))
    }
}

struct Tokens(BTreeSet<u8>);

impl PropertyCollector for Tokens {
    fn add(&mut self, _key: &[u8], value: Option<&[u8]>) {
        self.0.extend(value.unwrap_or(&[DELETED]));
    }

    fn finish(self: Box<Self>) -> Vec<u8> {
        self.0.into_iter().collect()
    }
}
