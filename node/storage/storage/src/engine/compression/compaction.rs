//! Shows plain rows to the compaction filter, and stores what it keeps as their table wants it now.

use std::sync::Arc;

use backend::{Gc, GcRun, OtherVersions};

use super::catalog::{CompressionCatalog, Compressors, decompress};
use super::codec::{is_compressed, is_compressible};
use super::training::FLUSH_LEVEL_MAX;
use crate::layout::key::parse_space_token;
use crate::scheduling::backpressure::CompactionBacklog;

/// A compaction filter that knows only plain values.
pub(crate) trait PlainRun: GcRun {
    /// Whether it removes this key without looking at its value.
    fn is_dead(&self, key: &[u8]) -> bool;
}

pub(crate) struct Recompression<R> {
    run: R,
    backlog: Arc<CompactionBacklog>,
    compressors: Compressors,
    /// For rows that change while writes wait for this compaction.
    fast_compressors: Compressors,
    plain: Vec<u8>,
}

impl<R> Recompression<R> {
    pub(crate) fn new(
        run: R,
        catalog: &Arc<CompressionCatalog>,
        backlog: &Arc<CompactionBacklog>,
    ) -> Self {
        let spaces = catalog.load();
        Self {
            run,
            backlog: Arc::clone(backlog),
            fast_compressors: Compressors::new(Arc::clone(&spaces), FLUSH_LEVEL_MAX),
            compressors: Compressors::new(spaces, i8::MAX),
            plain: Vec::new(),
        }
    }
}

impl<R: PlainRun> GcRun for Recompression<R> {
    /// Operands could not be merged with a compressed row, so an engine that has them stores all rows plain.
    fn visit_partial(&mut self, key: &[u8], stored: &[u8], others: &mut dyn OtherVersions) -> Gc {
        if is_compressed(key, stored) && !self.run.is_dead(key) {
            return Gc::Keep;
        }
        self.run.visit_partial(key, stored, others)
    }

    fn visit(&mut self, key: &[u8], stored: &[u8]) -> Gc {
        let was_compressed = is_compressed(key, stored);
        if !was_compressed && self.compressors.spaces.is_empty() || self.run.is_dead(key) {
            return self.run.visit(key, stored);
        }
        let spaces = &self.compressors.spaces;
        // A damaged row is for those who read it, and one with a dictionary newer than this run for the next run.
        if was_compressed && decompress(spaces, (key, stored), &mut self.plain).is_err() {
            return Gc::Keep;
        }
        let plain = if was_compressed {
            &self.plain[..]
        } else {
            stored
        };
        let verdict = self.run.visit(key, plain);
        let (value, compressors) = match (&verdict, self.backlog.delays_writes()) {
            (Gc::Remove, _) | (Gc::Keep, true) => return verdict,
            (Gc::Keep, false) => (plain, &mut self.compressors),
            (Gc::Replace(value), false) => (&value[..], &mut self.compressors),
            (Gc::Replace(value), true) => (&value[..], &mut self.fast_compressors),
        };
        let space = parse_space_token(key).filter(|_| is_compressible(key, value));
        if let Some(compressor) = space.and_then(|(space, _)| compressors.of(space)) {
            if verdict == Gc::Keep && compressor.matches(stored) {
                return Gc::Keep;
            }
            if let Some(compressed) = compressor.compress(value) {
                return Gc::Replace(compressed.to_vec());
            }
        }
        match verdict {
            Gc::Keep if was_compressed => Gc::Replace(plain.to_vec()),
            verdict => verdict,
        }
    }
}
