//! The plans of reads and writes that are not prepared. Each shard has its own.
//!
//! A statement with bound values is found by its text. Any other is found by its shape, which is
//! its text without its literals, and these become the values of a plan that has markers in their
//! place. On a miss, the text is planned as it is, so the cache changes no error.
//!
//! It also has the plans of the transactions that other nodes forward.

use std::cell::{Ref, RefCell};
use std::sync::Arc;

use cql_plan::{LiteralTypes, LiteralValues};
use cql_protocol::ErrorBody;
use cql_syntax::{LiteralToken, scan_shape};
use cql_types::Uuid;
use hashbrown::DefaultHashBuilder;
use node_cluster::ClusterState;
use node_env::FastPaths;
use quick_cache::Weighter;
use quick_cache::unsync::{Cache, DefaultLifecycle};

use crate::counters::RequestCounters;
use crate::statement::{Statement, StatementKind};

/// The size of the cache, which holds some hundreds of usual statements.
const CACHE_BYTES: u64 = 1 << 20;

/// The size of the largest entry.
const ENTRY_BYTES_MAX: u64 = CACHE_BYTES / 8;

/// The bytes that an entry takes beside its key and its plan.
const ENTRY_OVERHEAD_BYTES: usize = 128;

/// The longest text that is looked up, which bounds the buffers of a look-up.
const TEXT_BYTES_MAX: usize = 64 << 10;

/// The longest key that is stored.
const KEY_BYTES_MAX: usize = 16 << 10;

/// The first byte of a key, which tells what follows the keyspace.
#[derive(Clone, Copy)]
enum KeyKind {
    Text,
    Shape,
    Forwarded,
}

/// What the cache knows about a key.
enum Entry {
    /// The plan of a text with markers.
    Exact(Arc<Statement>),
    /// A shape that has come once. It gets a plan if it comes again, so that a stream of new shapes
    /// is not planned twice.
    Seen,
    /// A shape whose plans depend on some of its literals. They have longer keys, with those added.
    Variants(LiteralTypes),
    /// The plan of a shape, with markers in place of its literals.
    Parameterized(Arc<Statement>, LiteralTypes),
    /// A key whose plan is too large, or cannot serve other literals.
    Uncacheable,
}

/// Weighs an entry by its estimated memory.
struct EntryBytes;

impl Weighter<Box<[u8]>, Entry> for EntryBytes {
    fn weight(&self, key: &Box<[u8]>, entry: &Entry) -> u64 {
        let bytes = match entry {
            Entry::Seen | Entry::Uncacheable => 0,
            Entry::Exact(statement) => statement.bytes,
            Entry::Variants(types) => types.bytes(),
            // The constants of the key are in the plan too, and may name columns of the result.
            Entry::Parameterized(statement, types) => {
                statement.bytes + types.bytes() + 2 * key.len()
            }
        };
        (ENTRY_OVERHEAD_BYTES + key.len() + bytes) as u64
    }
}

/// What the cache does after a miss, if the text turns out to be a valid read or write.
enum Miss {
    Ignore,
    StoreExact,
    StoreSeen,
    /// The first `shape_bytes` of the key end with the shape.
    Parameterize {
        shape_bytes: usize,
    },
}

/// The plan for the text of a request.
pub(crate) struct Planned<'c> {
    pub(crate) statement: Arc<Statement>,
    /// The values of the text's literals, if the statement is parameterized.
    /// The next look-up needs their buffer, so they must be dropped before it.
    pub(crate) literals: Option<Ref<'c, LiteralValues>>,
}

impl Planned<'_> {
    /// Plans a text as it is, without the cache.
    pub(crate) fn exact(
        state: &ClusterState,
        keyspace: Option<&str>,
        text: &str,
    ) -> Result<Self, ErrorBody> {
        Ok(Self {
            statement: Arc::new(Statement::plan(state, keyspace, text)?),
            literals: None,
        })
    }

    /// Plans a text of a follower. The cache must not have that plan, because all sessions share it.
    #[cold]
    pub(crate) fn for_follower(
        state: &ClusterState,
        keyspace: Option<&str>,
        text: &str,
    ) -> Result<Self, ErrorBody> {
        Ok(Self {
            statement: Arc::new(Statement::plan_for(state, keyspace, text, true)?),
            literals: None,
        })
    }
}

/// The plan cache of one shard.
pub(crate) struct PlanCache {
    plans: RefCell<Plans>,
    values: RefCell<LiteralValues>,
    counters: Arc<RequestCounters>,
    fast_paths: FastPaths,
}

impl PlanCache {
    pub(crate) fn new(counters: Arc<RequestCounters>, fast_paths: FastPaths) -> Self {
        let entries = Cache::with(
            CACHE_BYTES,
            EntryBytes,
            DefaultHashBuilder::default(),
            DefaultLifecycle::default(),
        );
        Self {
            plans: RefCell::new(Plans {
                schema: Uuid::nil(),
                entries,
                key: Vec::new(),
                literals: Vec::new(),
            }),
            values: RefCell::default(),
            counters,
            fast_paths,
        }
    }

    /// Finds or makes the plan of a text. `has_values` says whether the client has bound any.
    /// `note` gets the event for a trace, before a text is parsed.
    ///
    /// # Errors
    /// As [`Statement::plan`].
    pub(crate) fn plan(
        &self,
        state: &ClusterState,
        keyspace: Option<&str>,
        text: &str,
        has_values: bool,
        note: impl FnOnce(&'static str),
    ) -> Result<Planned<'_>, ErrorBody> {
        let mut plans = self.plans.borrow_mut();
        plans.follow_schema(state);
        let found = if !self.fast_paths.is_enabled() || text.len() > TEXT_BYTES_MAX {
            Err(Miss::Ignore)
        } else if has_values {
            plans.find_text(KeyKind::Text, keyspace, text)
        } else {
            plans.find_shape(keyspace, text, &mut self.values.borrow_mut())
        };
        match found {
            Ok(statement) => {
                self.counters.plan_cache_hits.add(1);
                note("Found the plan in the plan cache");
                Ok(Planned {
                    statement,
                    literals: (!has_values).then(|| self.values.borrow()),
                })
            }
            Err(miss) => {
                self.counters.plan_cache_misses.add(1);
                note("Parsing and planning the statement");
                let planned = Planned::exact(state, keyspace, text)?;
                plans.store(miss, &planned.statement, state, keyspace);
                Ok(planned)
            }
        }
    }

    /// Finds or makes the plan of a transaction that another node has forwarded. A text without values has its data in
    /// literals, and is not kept.
    ///
    /// # Errors
    /// As [`Statement::plan`].
    pub(crate) fn plan_forwarded(
        &self,
        state: &ClusterState,
        keyspace: Option<&str>,
        text: &str,
        has_values: bool,
    ) -> Result<Arc<Statement>, ErrorBody> {
        let mut plans = self.plans.borrow_mut();
        plans.follow_schema(state);
        let found = if has_values && self.fast_paths.is_enabled() && text.len() <= KEY_BYTES_MAX {
            plans.find_text(KeyKind::Forwarded, keyspace, text)
        } else {
            Err(Miss::Ignore)
        };
        found.or_else(|miss| {
            let statement = Arc::new(Statement::plan(state, keyspace, text)?);
            if matches!(miss, Miss::StoreExact) {
                plans.insert(Entry::Exact(Arc::clone(&statement)));
            }
            Ok(statement)
        })
    }
}

/// The entries, and the buffers of the look-up at hand.
struct Plans {
    /// The version that all were planned against.
    schema: Uuid,
    /// The hasher has a random key. A simulation is deterministic all the same, because nothing
    /// iterates over the table, and eviction goes by the order of use.
    entries: Cache<Box<[u8]>, Entry, EntryBytes, DefaultHashBuilder>,
    key: Vec<u8>,
    literals: Vec<LiteralToken>,
}

impl Plans {
    #[inline]
    fn follow_schema(&mut self, state: &ClusterState) {
        if self.schema != state.schema.version() {
            self.schema = state.schema.version();
            self.entries.clear();
        }
    }

    fn begin_key(&mut self, kind: KeyKind, keyspace: Option<&str>) {
        self.key.clear();
        self.key.push(kind as u8);
        self.key
            .extend_from_slice(keyspace.unwrap_or_default().as_bytes());
        // No name has this byte, since it is not UTF-8.
        self.key.push(0xff);
    }

    fn find_text(
        &mut self,
        kind: KeyKind,
        keyspace: Option<&str>,
        text: &str,
    ) -> Result<Arc<Statement>, Miss> {
        self.begin_key(kind, keyspace);
        self.key.extend_from_slice(text.as_bytes());
        match self.entries.get(self.key.as_slice()) {
            None => Err(Miss::StoreExact),
            Some(Entry::Exact(statement)) => Ok(Arc::clone(statement)),
            Some(Entry::Uncacheable) => Err(Miss::Ignore),
            Some(Entry::Seen | Entry::Variants(_) | Entry::Parameterized(..)) => {
                unreachable!("the key of a text has the entry of a shape")
            }
        }
    }

    /// On a hit, `values` are those of the text's literals.
    fn find_shape(
        &mut self,
        keyspace: Option<&str>,
        text: &str,
        values: &mut LiteralValues,
    ) -> Result<Arc<Statement>, Miss> {
        self.begin_key(KeyKind::Shape, keyspace);
        if !scan_shape(text, &mut self.key, &mut self.literals) {
            return Err(Miss::Ignore);
        }
        let shape_bytes = self.key.len();
        let mut entry = self.entries.get(self.key.as_slice());
        if let Some(Entry::Variants(types)) = entry {
            types.push_constants(text, &self.literals, &mut self.key);
            entry = self.entries.get(self.key.as_slice());
        }
        match entry {
            None => Err(Miss::StoreSeen),
            Some(Entry::Seen) => Err(Miss::Parameterize { shape_bytes }),
            Some(Entry::Parameterized(statement, types))
                if types.convert(text, &self.literals, values) =>
            {
                Ok(Arc::clone(statement))
            }
            Some(Entry::Parameterized(..) | Entry::Uncacheable) => Err(Miss::Ignore),
            Some(Entry::Exact(_) | Entry::Variants(_)) => {
                unreachable!("the whole key of a shape has the entry of another key")
            }
        }
    }

    /// Learns from the last look-up, which has missed. `statement` is the plan of its text.
    #[inline(never)]
    fn store(
        &mut self,
        miss: Miss,
        statement: &Arc<Statement>,
        state: &ClusterState,
        keyspace: Option<&str>,
    ) {
        // Other kinds can hold passwords.
        if !matches!(
            statement.kind,
            StatementKind::Read(_) | StatementKind::Write(_)
        ) {
            return;
        }
        match miss {
            Miss::Ignore => {}
            Miss::StoreExact => self.insert(Entry::Exact(Arc::clone(statement))),
            Miss::StoreSeen => self.insert(Entry::Seen),
            Miss::Parameterize { shape_bytes } => {
                let text = &*statement.text;
                let planned = Statement::parameterized(state, keyspace, text, &self.literals);
                let Some((parameterized, types)) = planned else {
                    return self.insert(Entry::Uncacheable);
                };
                self.key.truncate(shape_bytes);
                if types.has_constants() {
                    self.insert(Entry::Variants(types.clone()));
                    types.push_constants(text, &self.literals, &mut self.key);
                }
                self.insert(Entry::Parameterized(Arc::new(parameterized), types));
            }
        }
    }

    /// Stores an entry under the key at hand.
    fn insert(&mut self, entry: Entry) {
        if self.key.len() > KEY_BYTES_MAX {
            return;
        }
        let key: Box<[u8]> = Box::from(self.key.as_slice());
        let fits = EntryBytes.weight(&key, &entry) <= ENTRY_BYTES_MAX;
        self.entries
            .insert(key, if fits { entry } else { Entry::Uncacheable });
    }
}

#[cfg(test)]
mod tests;
