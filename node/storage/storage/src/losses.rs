//! The one reader of all that writes or sends stored rows while blocks are damaged or lost.
//!
//! **Nothing that a lost block may have superseded passes for current.** The block may have deleted it, and the other replicas
//! may have purged that tombstone. So this reader shows only the versions that are newer than a loss. Only the sole replica of
//! a table keeps the older ones: nothing else is left of it, and requests fail until the operator accepts the loss.
//!
//! **What is intact stays reachable.** Range tombstones are found through their partition's header, and the parts of a large
//! row through its head. If that is lost and they are not, the reader shows an empty one in its place.
//!
//! **No write goes past damage that the engine is about to isolate.** It would hide the block from all later reads, and so
//! from the repair that restores it.

use std::ops::{Bound, ControlFlow, Range};
use std::sync::Arc;

use backend::{Bytes, Direction, Engine, Entry, Error, Scan, Snapshot, SstableVisitor, Visitor};
use cql_mutation::{PartitionHeader, RangeChunks, RowRef, head_of};
use node_env::{InjectedBugs, injected_bug};

use crate::layout::key::{Kind, STATIC_ROW, parse_front, parse_space_token};
use crate::layout::long_keys::{CUT_KEY_BYTES, Reader};
use crate::space::SpaceRange;
use crate::spaces::rules::{PurgeRules, SpaceRules, key_bounds};

/// The keys of some spaces.
pub(crate) fn keys_of(spaces: Range<u32>) -> Range<Vec<u8>> {
    spaces.start.to_be_bytes().to_vec()..spaces.end.to_be_bytes().to_vec()
}

/// The parts of losses that lie within some keys, ascending.
pub(crate) fn cut(lost: &[Range<Vec<u8>>], keys: &Range<Vec<u8>>) -> Vec<Range<Vec<u8>>> {
    let parts = lost
        .iter()
        .map(|lost| (&lost.start).max(&keys.start).clone()..(&lost.end).min(&keys.end).clone());
    let mut parts = Vec::from_iter(parts.filter(|part| !part.is_empty()));
    parts.sort_unstable_by(|a, b| (&a.start, &a.end).cmp(&(&b.start, &b.end)));
    parts
}

/// The engine at one moment, without the versions that a loss may have superseded. Cloning shares it.
#[derive(Clone)]
pub(crate) struct SinceLoss {
    engine: Arc<dyn Engine>,
    survivors: Arc<dyn Snapshot>,
    losses: Option<Arc<Losses>>,
    bugs: InjectedBugs,
}

struct Losses {
    ranges: Vec<Range<Vec<u8>>>,
    /// It fails for the keys whose newest version may be lost.
    strict: Arc<dyn Snapshot>,
    rules: Arc<SpaceRules>,
}

impl SinceLoss {
    pub(crate) fn new(engine: &Arc<dyn Engine>, spaces: &PurgeRules, bugs: InjectedBugs) -> Self {
        // It comes first, so the list has each loss that it passes over.
        let survivors = engine.survivors();
        let ranges = spaces.check_losses(&**engine);
        let losses = (!ranges.is_empty()).then(|| Losses {
            ranges,
            strict: engine.snapshot(),
            rules: spaces.rules(),
        });
        Self {
            engine: Arc::clone(engine),
            survivors,
            losses: losses.map(Arc::new),
            bugs,
        }
    }

    pub(crate) fn reader(&self) -> Reader {
        Reader::of(Arc::new(self.clone()))
    }

    /// All versions that are left, for the job that deletes the outdated ones.
    pub(crate) fn survivors(&self) -> &dyn Snapshot {
        &*self.survivors
    }

    /// Whether a lost block may have had a version of a key.
    #[inline]
    pub(crate) fn is_lost(&self, key: &[u8]) -> bool {
        self.losses.as_ref().is_some_and(|losses| {
            let contains = |range: &Range<Vec<u8>>| *range.start <= *key && *key < *range.end;
            losses.ranges.iter().any(contains) && losses.strict.may_have_lost(key) != Some(false)
        })
    }

    /// Whether a range may have stored rows that this reader leaves out.
    pub(crate) fn may_hide_rows(&self, range: SpaceRange) -> bool {
        let is_replicated = |losses: &Arc<Losses>| !losses.rules.is_sole_replica(range.space);
        self.losses.as_ref().is_some_and(is_replicated) && self.has_loss_in(range)
    }

    /// Whether the engine has lost keys of a range.
    pub(crate) fn has_loss_in(&self, range: SpaceRange) -> bool {
        self.losses.as_ref().is_some_and(|losses| {
            let (start, end) = key_bounds(range);
            let overlaps = |lost: &Range<Vec<u8>>| lost.start < end && start < lost.end;
            losses.ranges.iter().any(overlaps)
        })
    }

    /// Whether the engine has lost any keys.
    pub(crate) fn has_losses(&self) -> bool {
        self.losses.is_some()
    }

    /// The first of some keys of the engine that is stored, and that this reader leaves out.
    pub(crate) fn first_hidden(&self, keys: &Range<Vec<u8>>) -> Result<Option<Bytes>, Error> {
        let Some(losses) = &self.losses else {
            return Ok(None);
        };
        for lost in cut(&losses.ranges, keys) {
            let (start, end) = (Bound::Included(&*lost.start), Bound::Excluded(&*lost.end));
            let mut all = ScanSinceLoss {
                scan: self.survivors.scan(start, end, Direction::Forward)?,
                snapshot: self.clone(),
                bounds: (
                    start.map(Bytes::copy_from_slice),
                    end.map(Bytes::copy_from_slice),
                ),
                direction: Direction::Forward,
            };
            let found = all
                .next_hidden()
                .map_err(|error| all.unless_isolated(error))?;
            if found.is_some() {
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// What is left of a key if its newest version may be lost, and `None` if not.
    pub(crate) fn remains(&self, key: &[u8]) -> Result<Option<Remains>, Error> {
        let Some(losses) = self.losses.as_ref().filter(|_| self.is_lost(key)) else {
            return Ok(None);
        };
        match losses.strict.get(key) {
            Err(Error::Lost { .. }) => {
                Ok(Some(Remains(match losses.strict.get_since_loss(key)? {
                    None => self.empty_owner(key)?,
                    operands => operands,
                })))
            }
            read => read.map(|_| None),
        }
    }

    /// As [`Self::remains`], but `None` for a sole replica that has an older version.
    #[inline]
    fn instead_of(&self, key: &[u8], is_stored: bool) -> Result<Option<Remains>, Error> {
        let Some(losses) = &self.losses else {
            return Ok(None);
        };
        let is_hidden = parse_space_token(key)
            .is_some_and(|(space, _)| space.is_for_data() && !losses.rules.is_sole_replica(space));
        if is_stored && !is_hidden {
            return Ok(None);
        }
        self.remains(key)
    }

    /// The header or head that the intact entries of its partition or row need, if there are any.
    fn empty_owner(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let is_entry = |space: cql_types::Space| space.is_for_data() && key.len() < CUT_KEY_BYTES;
        let Some((.., prefix)) = parse_front(key).filter(|(space, ..)| is_entry(*space)) else {
            return Ok(None);
        };
        let exist = |(start, end): (Vec<u8>, Vec<u8>)| -> Result<bool, Error> {
            let (start, end) = (Bound::Included(&*start), Bound::Excluded(&*end));
            Ok(self.scan(start, end, Direction::Forward)?.next()?.is_some())
        };
        let head = head_of(RowRef::trusted(&[]));
        Ok(match prefix.split(key) {
            Some((Kind::Row, clustering)) => {
                exist(prefix.parts_of(clustering))?.then(|| Bytes::copy_from_slice(head.as_bytes()))
            }
            Some((Kind::Header, _)) => {
                let header = PartitionHeader {
                    deletion: None,
                    static_row: exist(prefix.parts_of(STATIC_ROW))?.then(|| head.as_ref()),
                    ranges: if exist(prefix.chunks())? {
                        RangeChunks::Present
                    } else {
                        RangeChunks::Absent
                    },
                };
                let mut bytes = Vec::new();
                header.encode(&mut bytes);
                (!header.is_empty()).then(|| bytes.into())
            }
            Some((Kind::Chunk | Kind::Part, _)) | None => None,
        })
    }

    /// Callers go on without a damaged value, so that error is left to the damage that the engine cannot isolate.
    #[cold]
    fn unless_isolated(&self, error: Error, read_again: impl FnOnce() -> Option<Error>) -> Error {
        let Error::Corrupt { what } = &error else {
            return error;
        };
        // The engine may have isolated it since this snapshot was taken.
        if !self.engine.damage().awaits_compaction
            && matches!(read_again(), Some(Error::Corrupt { .. }))
        {
            return error;
        }
        let cause = format!("{what}; this is tried again once the block is isolated");
        Error::io("merge with stored data", std::io::Error::other(cause))
    }

    fn read(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let stored = self.survivors.get(key)?;
        let remains = self.instead_of(key, stored.is_some())?;
        Ok(remains.map_or(stored, |Remains(value)| value))
    }
}

/// The value that stands for a lost one, if there is any.
pub(crate) struct Remains(pub(crate) Option<Bytes>);

impl Snapshot for SinceLoss {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let read_again = || self.engine.survivors().get(key).err();
        self.read(key)
            .map_err(|error| self.unless_isolated(error, read_again))
    }

    fn scan(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Result<Box<dyn Scan>, Error> {
        Ok(Box::new(ScanSinceLoss {
            scan: self.survivors.scan(start, end, direction)?,
            snapshot: self.clone(),
            bounds: (
                start.map(Bytes::copy_from_slice),
                end.map(Bytes::copy_from_slice),
            ),
            direction,
        }))
    }

    fn get_since_loss(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        self.survivors.get_since_loss(key)
    }

    fn visit_sstables(&self, start: &[u8], end: &[u8], visitor: &mut SstableVisitor<'_>) -> bool {
        self.survivors.visit_sstables(start, end, visitor)
    }

    fn restricted_to(&self, ranges: &[Range<Vec<u8>>]) -> Option<Arc<dyn Snapshot>> {
        let mut restricted = self.clone();
        restricted.survivors = self.survivors.restricted_to(ranges)?;
        if let Some(losses) = &self.losses {
            restricted.losses = Some(Arc::new(Losses {
                ranges: losses.ranges.clone(),
                strict: losses.strict.restricted_to(ranges)?,
                rules: Arc::clone(&losses.rules),
            }));
        }
        Some(Arc::new(restricted))
    }
}

struct ScanSinceLoss {
    scan: Box<dyn Scan>,
    snapshot: SinceLoss,
    bounds: (Bound<Bytes>, Bound<Bytes>),
    direction: Direction,
}

impl ScanSinceLoss {
    fn read(&mut self) -> Result<Option<Entry>, Error> {
        while let Some((key, stored)) = self.scan.next()? {
            if injected_bug!(self.snapshot.bugs, FlushReadsSupersededVersions) {
                return Ok(Some((key, stored)));
            }
            match self.snapshot.instead_of(&key, true)? {
                None => return Ok(Some((key, stored))),
                Some(Remains(Some(value))) => return Ok(Some((key, value))),
                Some(Remains(None)) => {}
            }
        }
        Ok(None)
    }

    fn next_hidden(&mut self) -> Result<Option<Bytes>, Error> {
        while let Some((key, _)) = self.scan.next()? {
            if matches!(self.snapshot.instead_of(&key, true)?, Some(Remains(None))) {
                return Ok(Some(key));
            }
        }
        Ok(None)
    }

    #[cold]
    fn unless_isolated(&self, error: Error) -> Error {
        let [start, end] =
            [&self.bounds.0, &self.bounds.1].map(|bound| bound.as_ref().map(|key| &key[..]));
        self.snapshot.unless_isolated(error, || {
            let scan = (self.snapshot.engine.survivors()).scan(start, end, self.direction);
            scan.and_then(|mut scan| scan.visit(&mut |_, _| ControlFlow::Continue(())))
                .err()
        })
    }
}

impl Scan for ScanSinceLoss {
    fn next(&mut self) -> Result<Option<Entry>, Error> {
        self.read().map_err(|error| self.unless_isolated(error))
    }

    fn visit(&mut self, visitor: &mut Visitor<'_>) -> Result<(), Error> {
        if self.snapshot.losses.is_none() {
            let visited = self.scan.visit(visitor);
            return visited.map_err(|error| self.unless_isolated(error));
        }
        while let Some((key, value)) = self.next()? {
            if visitor(&key, &value).is_break() {
                break;
            }
        }
        Ok(())
    }
}
