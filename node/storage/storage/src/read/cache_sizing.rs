//! The `cache sizes` thread, which divides the memory of memtables and caches.
//!
//! ```text
//!  pool = the shares of memtables and block cache, less what the resident size and reservations take back
//!  │ memtables │ vector index cache │ block cache ◄──► row cache, which gets the rest │
//! ```
//!
//! Each block that the block cache inserts moves the boundary its way, and each miss of a full row
//! cache moves it back. A large scan inserts no data block, and so hardly moves it.

mod resident_limit;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use backend::Engine;
use node_env::{Env, Loop, LoopHandle, LoopPoll, Phase, Priority};

use self::resident_limit::ResidentLimit;
use super::row_cache::RowCache;
use crate::index::catalog::IndexCatalog;
use crate::options::StorageOptions;

const TICK: Duration = Duration::from_millis(100);

/// Near the limit of the resident size, it looks this often.
const SHORT_TICK: Duration = Duration::from_millis(25);

/// A miss of the full row cache takes this much from the block cache. A missed block costs more, so
/// the boundary rests where eight rows are missed for each block of 4 KiB that is inserted.
const BYTES_PER_ROW_MISS: u64 = 512;

/// The block cache always keeps this part of its share.
const BLOCK_FLOOR_DIVISOR: u64 = 8;

/// The block cache loses at most this part of its share in a tick. One that cannot be limited gets
/// as much to grow into until the next tick.
const BLOCK_STEP_DIVISOR: u64 = 16;

/// Owns the thread.
pub(crate) struct CacheSizing {
    caches: Arc<Caches>,
    thread: OnceLock<LoopHandle>,
}

struct Caches {
    env: Env,
    options: StorageOptions,
    engine: Arc<dyn Engine>,
    rows: Arc<RowCache>,
    indexes: Arc<IndexCatalog>,
    reclaimed_bytes: AtomicU64,
}

struct Sizer {
    caches: Arc<Caches>,
    resident_limit: ResidentLimit,
    /// The bytes that are set aside for the block cache.
    block_bytes: u64,
    /// [`Engine::cache_inserted_bytes`] at the last tick.
    inserted_bytes: u64,
}

fn pool_bytes_max(options: &StorageOptions) -> u64 {
    options.memtable_bytes.saturating_add(options.cache_bytes)
}

impl CacheSizing {
    /// Starts the thread if there is a resident size to watch. Otherwise it has no work before the
    /// row cache has filled what the memtables leave.
    pub(crate) fn new(
        env: &Env,
        options: &StorageOptions,
        engine: &Arc<dyn Engine>,
        rows: &Arc<RowCache>,
        indexes: &Arc<IndexCatalog>,
    ) -> Self {
        let sizing = Self {
            caches: Arc::new(Caches {
                env: env.clone(),
                options: options.clone(),
                engine: Arc::clone(engine),
                rows: Arc::clone(rows),
                indexes: Arc::clone(indexes),
                reclaimed_bytes: AtomicU64::new(0),
            }),
            thread: OnceLock::new(),
        };
        if env.process_memory.is_some() {
            sizing.start();
        }
        sizing
    }

    /// Starts the thread, unless it runs already.
    pub(crate) fn start(&self) {
        self.thread.get_or_init(|| {
            let Caches {
                env,
                options,
                engine,
                ..
            } = &*self.caches;
            let sizer = Sizer {
                caches: Arc::clone(&self.caches),
                resident_limit: ResidentLimit::new(
                    options.resident_bytes_max,
                    pool_bytes_max(options),
                ),
                block_bytes: options.cache_bytes / BLOCK_FLOOR_DIVISOR,
                inserted_bytes: engine.cache_inserted_bytes().unwrap_or(0),
            };
            env.spawn
                .dedicated("cache sizes", Priority::Foreground, Box::new(sizer))
        });
    }

    pub(crate) fn thread(&self) -> Option<&LoopHandle> {
        self.thread.get()
    }

    /// The bytes by which the pool is smaller than its shares.
    pub(crate) fn reclaimed_bytes(&self) -> u64 {
        self.caches.reclaimed_bytes.load(Ordering::Relaxed)
    }
}

impl Sizer {
    /// The caches should not shrink for pages that are free already, so those go first.
    fn measure_resident_bytes(&self, reserved: u64) -> Option<u64> {
        let memory = self.caches.env.process_memory.as_ref()?;
        let resident = memory.resident_bytes()?;
        if !self.resident_limit.is_exceeded_by(resident + reserved) {
            return Some(resident);
        }
        memory.release_free_pages();
        memory.resident_bytes()
    }

    /// Sets `block_bytes`, to at most `available` if the engine can shrink its cache that far.
    fn size_block_cache(&mut self, available: u64) {
        let Caches {
            options,
            engine,
            rows,
            ..
        } = &*self.caches;
        let share = options.cache_bytes;
        let (floor, step) = (share / BLOCK_FLOOR_DIVISOR, share / BLOCK_STEP_DIVISOR);
        let used = || engine.cache_bytes().unwrap_or(share);
        let row_misses = rows.take_capacity_misses();
        let Some(inserted) = engine.cache_inserted_bytes() else {
            self.block_bytes = used().saturating_add(step).clamp(floor, share);
            rows.set_block_cache_full(self.block_bytes == share);
            return;
        };
        let growth = inserted.saturating_sub(self.inserted_bytes);
        self.inserted_bytes = inserted;
        let before = self.block_bytes.max(used());
        let wanted = before
            .saturating_add(growth)
            .saturating_sub(row_misses.saturating_mul(BYTES_PER_ROW_MISS))
            .max(before.saturating_sub(step));
        let limit = wanted.min(available).clamp(floor, share);
        engine.limit_cache(limit);
        // Pinned filters and indexes may exceed the limit.
        self.block_bytes = limit.max(used());
    }
}

impl Loop for Sizer {
    fn poll(&mut self, phase: Phase) -> LoopPoll {
        if phase == Phase::Stopping {
            return LoopPoll::Done;
        }
        let caches = Arc::clone(&self.caches);
        let budget = &caches.env.memory;
        let reserved = self.resident_limit.beyond_headroom(budget.demand_bytes());
        let resident = self
            .measure_resident_bytes(reserved)
            .inspect(|bytes| budget.note_resident(*bytes))
            .map(|bytes| bytes + reserved);
        let vector_bytes = caches.indexes.vectors.bytes();
        let fixed_bytes = caches.rows.memtable_bytes() + vector_bytes;
        if let Some(resident) = resident {
            let held = fixed_bytes + self.block_bytes + caches.rows.usage().0;
            self.resident_limit.follow(resident, held);
        }
        let pool_bytes = self.resident_limit.pool_bytes();
        let reclaimed = pool_bytes_max(&caches.options) - pool_bytes;
        caches.reclaimed_bytes.store(reclaimed, Ordering::Relaxed);
        self.size_block_cache(pool_bytes.saturating_sub(fixed_bytes + caches.rows.bytes_min()));
        caches
            .rows
            .set_shared_bytes(pool_bytes.saturating_sub(self.block_bytes + vector_bytes));
        let is_near = resident.is_some_and(|bytes| self.resident_limit.is_approached_by(bytes));
        LoopPoll::IdleFor(if is_near { SHORT_TICK } else { TICK })
    }
}
