//! The attached indexes of a node: their definitions, and their marks as the engine has them.
//!
//! The state is an immutable value, replaced whole; merges and compactions load it once and use it to their end.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use backend::Published;
use cql_schema::{Index, Table};
use cql_types::{Space, TableId};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};

use super::built::BuiltKeys;
use super::layout::IndexId;
use super::mark::Mark;
use super::vector::cache::VectorCache;

/// How far an attached index is built on this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IndexStatus {
    /// Whether it covers all rows, so that no read scans in its place.
    pub is_built: bool,
    /// About how much of it is built.
    pub permille: u64,
}

/// The indexes at one moment.
#[derive(Clone, Debug, Default)]
pub struct Indexes {
    /// The tables that have or had an index.
    tables: BTreeMap<Space, Arc<Table>>,
    marks: BTreeMap<IndexId, Mark>,
    /// What parallel slices have built of the indexes that are being built.
    built: BTreeMap<IndexId, BuiltKeys>,
    /// Their builds are to begin again.
    rebuilds: BTreeSet<IndexId>,
    /// A read has found them damaged. Each is rebuilt once, until the engine has isolated the damage.
    damaged: BTreeSet<IndexId>,
}

/// The indexes at one moment, behind a reference count that one thread has to itself.
pub type ThreadIndexes = Arc<Arc<Indexes>>;

/// The attached indexes of a table. One that is being converted also builds those that will replace its global indexes.
pub fn attached(table: &Table) -> impl Iterator<Item = &Index> {
    let indexes = table.indexes().iter();
    indexes.filter(|index| index.is_attached() || table.is_converting())
}

impl Indexes {
    /// The table of a space, if it has or had an index.
    #[inline]
    pub fn table(&self, space: Space) -> Option<&Arc<Table>> {
        self.tables.get(&space)
    }

    /// An index and its table; `None` if it is dropped or not described yet.
    pub fn definition(&self, id: IndexId) -> Option<(&Arc<Table>, &Index)> {
        let table = self.table(id.space)?;
        Some((
            table,
            attached(table).find(|index| index.number == id.number)?,
        ))
    }

    /// Whether the index is known to have the same terms with any version of Unicode.
    pub(crate) fn ignores_unicode(&self, id: IndexId) -> bool {
        self.definition(id)
            .is_some_and(|(_, index)| !index.analysis.uses_unicode())
    }

    /// Takes definitions, which tell whose marks are current in spite of another version of Unicode.
    fn define(&mut self, tables: Vec<(Space, Arc<Table>)>) {
        for (space, table) in tables {
            for index in attached(&table).filter(|index| !index.analysis.uses_unicode()) {
                let number = index.number;
                if let Some(mark) = self.marks.get_mut(&IndexId { space, number }) {
                    mark.ignore_unicode();
                }
            }
            self.tables.insert(space, table);
        }
    }

    /// All attached indexes that have a definition.
    pub fn defined(&self) -> impl Iterator<Item = IndexId> {
        let tables = self.tables.iter();
        tables.flat_map(|(&space, table)| {
            attached(table).map(move |index| IndexId {
                space,
                number: index.number,
            })
        })
    }

    /// An index that nobody has described yet is not dropped.
    pub fn is_dropped(&self, id: IndexId) -> bool {
        let was_created = |table: &Arc<Table>| id.number < table.dependents.next_index;
        self.table(id.space).is_some_and(was_created) && self.definition(id).is_none()
    }

    /// The marks that the engine holds.
    pub const fn marks(&self) -> &BTreeMap<IndexId, Mark> {
        &self.marks
    }

    /// The keys that parallel slices have built, whether or not the mark has passed them.
    pub fn built_keys(&self, id: IndexId) -> BuiltKeys {
        self.built.get(&id).cloned().unwrap_or_default()
    }

    /// The marks of the indexes of one space.
    pub fn marks_of(&self, space: Space) -> impl Iterator<Item = (&IndexId, &Mark)> {
        self.marks.range(
            IndexId { space, number: 0 }..=IndexId {
                space,
                number: u32::MAX,
            },
        )
    }

    /// Whether the engine may have postings of a space.
    pub fn has_postings(&self, space: Space) -> bool {
        self.marks_of(space).next().is_some()
    }

    /// Whether a rebuild of the index was requested and has not begun.
    pub fn must_rebuild(&self, id: IndexId) -> bool {
        self.rebuilds.contains(&id)
    }

    /// Whether a read has found the index damaged.
    pub fn was_damaged(&self, id: IndexId) -> bool {
        self.damaged.contains(&id)
    }

    fn is_built(&self, id: IndexId) -> bool {
        self.marks.get(&id).is_some_and(Mark::is_built) && !self.must_rebuild(id)
    }

    /// How many indexes are not built, counted once for each space.
    pub fn unbuilt(&self) -> usize {
        self.defined().filter(|id| !self.is_built(*id)).count()
    }

    fn spaces_of(&self, table: TableId, number: u32) -> impl Iterator<Item = IndexId> {
        let has_it = move |found: &Table| {
            found.id == table && attached(found).any(|index| index.number == number)
        };
        let spaces = self.tables.iter().filter(move |(_, found)| has_it(found));
        spaces.map(move |(&space, _)| IndexId { space, number })
    }

    /// How far an index is built, over all spaces of its table.
    pub fn status(&self, table: TableId, number: u32) -> IndexStatus {
        let (mut spaces, mut permille, mut is_built) = (0, 0, true);
        for id in self.spaces_of(table, number) {
            let mark = self.marks.get(&id).filter(|_| !self.must_rebuild(id));
            spaces += 1;
            permille += mark.map_or(0, Mark::permille);
            is_built &= self.is_built(id);
        }
        IndexStatus {
            is_built,
            permille: permille.checked_div(spaces).unwrap_or(1_000),
        }
    }
}

/// The memory that indexes may take.
#[derive(Clone, Copy, Debug)]
pub struct IndexBudget {
    /// The bytes of postings in one memtable, or in one flush.
    pub buffer_bytes: usize,
    /// The flush workers that run side by side, and so share those bytes.
    pub flush_workers: usize,
    /// The bytes of cached vector lists.
    pub vector_cache_bytes: u64,
}

/// The indexes of a node, and their changes.
#[derive(Debug)]
pub struct IndexCatalog {
    indexes: Published<Arc<Indexes>, ThreadIndexes>,
    /// It is held from the copy of `indexes` to their replacement.
    changing: Mutex<()>,
    /// The flush worker may have something to build or to remove.
    is_changed: AtomicBool,
    /// Definitions have arrived.
    pub was_defined: Notify,
    /// The bytes that postings may take in one memtable.
    pub buffer_bytes: usize,
    /// The part of those bytes that each merge has for its postings.
    pub(crate) share_bytes: usize,
    /// The further shares that a large merge may borrow. All shares together are about twice `buffer_bytes`.
    pub(crate) spare_shares: Arc<Semaphore>,
    /// The cache of the vector indexes.
    pub vectors: VectorCache,
}

impl IndexCatalog {
    /// Starts with the marks that the engine holds, and without definitions.
    pub fn new(marks: BTreeMap<IndexId, Mark>, budget: IndexBudget) -> Self {
        let workers = budget.flush_workers.max(1);
        Self {
            is_changed: AtomicBool::new(!marks.is_empty()),
            changing: Mutex::new(()),
            indexes: Published::new(Arc::new(Indexes {
                marks,
                ..Indexes::default()
            })),
            was_defined: Notify::new(),
            buffer_bytes: budget.buffer_bytes,
            share_bytes: budget.buffer_bytes.div_ceil(workers),
            spare_shares: Arc::new(Semaphore::new(workers - 1)),
            vectors: VectorCache::new(budget.vector_cache_bytes),
        }
    }

    /// The indexes as they are now.
    pub fn load(&self) -> Arc<Indexes> {
        self.indexes.load()
    }

    /// As [`load`](Self::load), for the path of a row or a request: it writes nothing that other threads share.
    pub fn load_for_thread(&self) -> ThreadIndexes {
        self.indexes
            .with(|all| Arc::new(Arc::clone(all)), Arc::clone)
    }

    fn change(&self, change: impl FnOnce(&mut Indexes)) {
        let _alone = self.changing.lock();
        let mut indexes = Indexes::clone(&self.load());
        change(&mut indexes);
        self.indexes.replace(Arc::new(indexes));
        self.is_changed.store(true, Ordering::Release);
    }

    /// Whether anything has changed since [`take_change`](Self::take_change).
    #[inline]
    pub fn is_changed(&self) -> bool {
        self.is_changed.load(Ordering::Acquire)
    }

    /// The flush worker is about to look at it.
    pub fn take_change(&self) {
        self.is_changed.swap(false, Ordering::AcqRel);
    }

    /// Takes the current definitions of tables.
    pub fn define(&self, tables: impl IntoIterator<Item = (Space, Arc<Table>)>) {
        let indexed = tables
            .into_iter()
            .filter(|(_, table)| table.dependents.next_index > 0);
        let tables = Vec::from_iter(indexed);
        if !tables.is_empty() {
            self.change(|indexes| indexes.define(tables));
            self.was_defined.notify_waiters();
        }
    }

    /// Forgets the definitions of a space that is dead as a whole.
    pub fn drop_space(&self, space: Space) {
        let indexes = self.load();
        if indexes.table(space).is_some() || indexes.has_postings(space) {
            drop(indexes);
            self.change(|indexes| {
                indexes.tables.remove(&space);
                indexes.rebuilds.retain(|id| id.space != space);
            });
        }
    }

    /// Requests a rebuild of an index in all spaces of its table.
    pub fn rebuild(&self, table: TableId, number: u32) {
        self.change(|indexes| {
            let spaces = Vec::from_iter(indexes.spaces_of(table, number));
            indexes.rebuilds.extend(spaces);
        });
    }

    /// Has a damaged index rebuilt; `false` if that was done before.
    pub fn report_damage(&self, id: IndexId) -> bool {
        let is_new = !self.load().damaged.contains(&id);
        if is_new {
            self.change(|indexes| {
                indexes.damaged.insert(id);
                indexes.rebuilds.insert(id);
            });
        }
        is_new
    }

    /// Their entries can be read again.
    pub fn forget_damage(&self, ids: &[IndexId]) {
        self.change(|indexes| indexes.damaged.retain(|id| !ids.contains(id)));
    }

    /// An ingest has the postings of these keys.
    pub(crate) fn add_built(&self, id: IndexId, keys: Range<Vec<u8>>) {
        self.change(|indexes| {
            if indexes.marks.get(&id).is_some_and(|mark| !mark.is_built()) {
                indexes.built.entry(id).or_default().add(keys);
            }
        });
    }

    /// An ingest has changed entries from this key on, but not their postings.
    pub(crate) fn forget_built(&self, id: IndexId, from: &[u8]) {
        self.change(|indexes| {
            if let Some(built) = indexes.built.get_mut(&id) {
                built.forget_from(from);
            }
        });
    }

    /// An ingest has replaced or removed marks, and begun some rebuilds.
    pub fn installed(&self, marks: BTreeMap<IndexId, Option<Mark>>, restarted: &[IndexId]) {
        if marks.is_empty() && restarted.is_empty() {
            return;
        }
        self.change(|indexes| {
            indexes.rebuilds.retain(|id| !restarted.contains(id));
            indexes.built.retain(|id, _| !restarted.contains(id));
            for (id, mark) in marks {
                if mark.as_ref().is_none_or(Mark::is_built) {
                    indexes.built.remove(&id);
                }
                if let Some(mark) = mark {
                    indexes.marks.insert(id, mark);
                } else {
                    indexes.marks.remove(&id);
                    indexes.rebuilds.remove(&id);
                    indexes.damaged.remove(&id);
                }
            }
        });
    }
}
