//! Compiles the patterns and function bodies of the schema, shares equal ones, and keeps them within a budget.
//!
//! Planning compiles nothing. A node compiles what a statement lacks once it is authorized, on another thread. The cache drops
//! what has not been used lately, so that no schema is too large for it.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError, Weak};

use arc_swap::{ArcSwap, Guard};
use cql_java::{CompileError, Program};
use cql_schema::{Compiled, Keyspace, UserFunction};
use sha2::{Digest as _, Sha256};

use crate::pattern::Pattern;

/// What an entry takes beside its code.
const ENTRY_BYTES: usize = 512;

/// The result of compiling.
#[derive(Debug)]
pub(crate) enum Code {
    /// It is yet to be compiled, or was evicted.
    Missing,
    /// `None` if this node cannot compile it.
    Pattern(Option<Box<Pattern>>),
    Body(Result<Program, CompileError>),
}

impl Code {
    fn memory_usage(&self) -> usize {
        match self {
            Self::Missing | Self::Pattern(None) => 0,
            Self::Pattern(Some(pattern)) => pattern.memory_usage(),
            Self::Body(Ok(program)) => program.memory_usage(),
            Self::Body(Err(error)) => error.message.len(),
        }
    }
}

/// The compiled patterns and function bodies of a node. Clones share them.
#[derive(Debug, Clone)]
pub struct CodeCache(Arc<Mutex<Entries>>);

#[derive(Debug, Default)]
struct Entries {
    capacity: usize,
    bytes: usize,
    by_digest: BTreeMap<Vec<u8>, Weak<Entry>>,
    /// Those that have their code, in the order of the clock algorithm.
    resident: VecDeque<Arc<Entry>>,
}

/// What the slots of equal sources point to.
#[derive(Debug)]
struct Entry {
    code: ArcSwap<Code>,
    /// What the cache has counted for it, which is zero without code. It changes under the lock of the cache.
    bytes: AtomicUsize,
    is_used: AtomicBool,
    this: Weak<Self>,
    cache: Weak<Mutex<Entries>>,
}

impl CodeCache {
    /// A cache of so many bytes. It exceeds them only for a single entry that is larger.
    #[must_use]
    pub fn new(capacity: usize) -> Self {
        Self(Arc::new(Mutex::new(Entries {
            capacity,
            ..Entries::default()
        })))
    }

    fn entry(&self, digest: Option<Vec<u8>>) -> Arc<Entry> {
        let fresh = Entry::new(Arc::downgrade(&self.0));
        let Some(digest) = digest else { return fresh };
        let mut entries = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(shared) = entries.by_digest.get(&digest).and_then(Weak::upgrade) {
            return shared;
        }
        if entries.by_digest.len().is_power_of_two() {
            entries.by_digest.retain(|_, one| one.strong_count() > 0);
        }
        entries.by_digest.insert(digest, Arc::downgrade(&fresh));
        fresh
    }
}

impl Entry {
    fn new(cache: Weak<Mutex<Entries>>) -> Arc<Self> {
        Arc::new_cyclic(|this| Self {
            code: ArcSwap::from_pointee(Code::Missing),
            bytes: AtomicUsize::new(0),
            is_used: AtomicBool::new(false),
            this: Weak::clone(this),
            cache,
        })
    }

    /// Stores the code, counts its present size, and evicts others to make room.
    #[cold]
    fn keep(&self, code: Arc<Code>) {
        // The margin lets an automaton grow for a while before it is counted again.
        let bytes = ENTRY_BYTES + code.memory_usage() / 4 * 5;
        let cache = self.cache.upgrade();
        let entries = cache
            .as_ref()
            .map(|cache| cache.lock().unwrap_or_else(PoisonError::into_inner));
        self.code.store(code);
        let before = self.bytes.swap(bytes, Ordering::Relaxed);
        let Some(mut entries) = entries else { return };
        entries.bytes = entries.bytes - before + bytes;
        if before == 0 {
            entries.resident.extend(self.this.upgrade());
        }
        let mut chances = entries.resident.len();
        while entries.bytes > entries.capacity
            && entries.resident.len() > 1
            && let Some(oldest) = entries.resident.pop_front()
        {
            if std::ptr::eq(Arc::as_ptr(&oldest), self)
                || (chances > 0 && oldest.is_used.swap(false, Ordering::Relaxed))
            {
                chances = chances.saturating_sub(1);
                entries.resident.push_back(oldest);
            } else {
                oldest.code.store(Arc::new(Code::Missing));
                entries.bytes -= oldest.bytes.swap(0, Ordering::Relaxed);
            }
        }
    }

    #[inline]
    fn mark_used(&self) {
        // Shards share the flag, so they write it only when it changes.
        if !self.is_used.load(Ordering::Relaxed) {
            self.is_used.store(true, Ordering::Relaxed);
        }
    }
}

/// Something in the schema that is compiled.
#[derive(Clone, Copy)]
pub(crate) enum Source<'a> {
    Pattern(&'a str, &'a Compiled),
    /// The body may name the types of the keyspace.
    Body(&'a UserFunction, &'a Keyspace),
}

impl<'a> Source<'a> {
    /// Whether its code is there. That counts as a use.
    #[inline]
    pub(crate) fn is_compiled(self) -> bool {
        self.slot().0.get().is_some() && {
            let entry = self.entry();
            entry.mark_used();
            entry.bytes.load(Ordering::Relaxed) > 0
        }
    }

    /// Compiles it into the cache, unless that has its equal.
    pub(crate) fn load(self, cache: &CodeCache) {
        self.slot().0.get_or_init(|| cache.entry(self.digest()));
        drop(self.code());
    }

    /// Its code, which is never missing: what was evicted since [`Self::load`] is compiled again.
    #[inline]
    pub(crate) fn code(self) -> Guard<Arc<Code>> {
        self.code_or_compile(|| ())
    }

    /// As [`Self::code`], and calls `on_miss` if it must compile.
    #[inline]
    pub(crate) fn code_or_compile(self, on_miss: impl FnOnce()) -> Guard<Arc<Code>> {
        let entry = self.entry();
        entry.mark_used();
        let code = entry.code.load();
        if !matches!(**code, Code::Missing) {
            return code;
        }
        on_miss();
        let code = self.compile();
        entry.keep(Arc::clone(&code));
        Guard::from_inner(code)
    }

    #[inline]
    fn slot(self) -> &'a Compiled {
        match self {
            Self::Pattern(_, slot) => slot,
            Self::Body(function, _) => &function.compiled,
        }
    }

    /// Outside of a node nothing is loaded, and a source gets an entry of its own.
    #[inline]
    fn entry(self) -> &'a Entry {
        let entry = self.slot().0.get_or_init(|| Entry::new(Weak::new()));
        entry
            .downcast_ref::<Entry>()
            .unwrap_or_else(|| unreachable!("only this module fills the slots"))
    }

    /// Of all that its code depends on; `None` for a body that may name types of its keyspace.
    fn digest(self) -> Option<Vec<u8>> {
        let text = match self {
            Self::Pattern(pattern, _) => format!("pattern {pattern}"),
            Self::Body(function, _) if may_name_types(function) => return None,
            Self::Body(function, _) => format!(
                "body {:?} {:?} {:?} {} {}",
                function.argument_names,
                function.argument_types,
                function.return_type,
                function.called_on_null_input,
                function.body
            ),
        };
        Some(Sha256::digest(text.as_bytes()).to_vec())
    }

    #[cold]
    fn compile(self) -> Arc<Code> {
        Arc::new(match self {
            Self::Pattern(pattern, _) => Code::Pattern(Pattern::new(pattern).ok().map(Box::new)),
            Self::Body(function, keyspace) => Code::Body(compile_body(function, keyspace)),
        })
    }
}

/// Whether the pattern of a constraint matches a text; `None` if it cannot decide.
#[inline(never)]
pub(crate) fn pattern_matches(pattern: &str, slot: &Compiled, text: &[u8]) -> Option<bool> {
    let source = Source::Pattern(pattern, slot);
    let code = source.code();
    let Code::Pattern(Some(pattern)) = &**code else {
        return None;
    };
    let found = pattern.matches(text);
    let entry = source.entry();
    if pattern.memory_usage() > entry.bytes.load(Ordering::Relaxed) {
        entry.keep(Arc::clone(&*code));
    }
    found
}

/// A Unicode escape could spell the name too.
pub(crate) fn may_name_types(function: &UserFunction) -> bool {
    function.body.contains("udfContext") || function.body.contains(r"\u")
}

/// Compiles the body of a function with the types of `keyspace`.
pub(crate) fn compile_body(
    function: &UserFunction,
    keyspace: &Keyspace,
) -> Result<Program, CompileError> {
    let names = function.argument_names.iter().map(String::as_str);
    let parameters = Vec::from_iter(names.zip(function.argument_types.iter().cloned()));
    let signature = cql_java::Signature {
        parameters: &parameters,
        returns: &function.return_type,
        called_on_null_input: function.called_on_null_input,
        user_types: &|name| keyspace.types.get(name).cloned(),
    };
    cql_java::compile(&signature, &function.body)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_patterns_share_their_code() {
        let (cache, slots) = (CodeCache::new(1 << 20), <[Compiled; 2]>::default());
        for slot in &slots {
            let source = Source::Pattern("a+", slot);
            assert!(!source.is_compiled());
            source.load(&cache);
            assert!(source.is_compiled());
        }
        assert_eq!(cache.0.lock().unwrap().resident.len(), 1);
    }

    #[test]
    fn patterns_beyond_the_budget_are_evicted_and_still_match() {
        const CAPACITY: usize = 200 << 10;
        let cache = CodeCache::new(CAPACITY);
        let patterns = Vec::from_iter(
            (300_usize..340).map(|count| (count, format!("a{{{count}}}"), Compiled::default())),
        );
        for (_, text, slot) in &patterns {
            Source::Pattern(text, slot).load(&cache);
        }
        assert!(cache.0.lock().unwrap().resident.len() < patterns.len());
        for (count, text, slot) in &patterns {
            let value = "a".repeat(*count);
            assert_eq!(pattern_matches(text, slot, value.as_bytes()), Some(true));
            assert!(cache.0.lock().unwrap().bytes <= CAPACITY);
        }
        let mut misses = 0;
        for (_, text, slot) in &patterns {
            drop(Source::Pattern(text, slot).code_or_compile(|| misses += 1));
        }
        assert!(misses > 0);
    }
}
