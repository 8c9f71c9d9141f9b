//! Nonblocking snapshots (C33) of a tree that another engine drives, as `fjall` does.
//!
//! The tree's own reader always waits for the disk, so these use the table reader of `lsm`. Each
//! read makes a view of the tables that it touches: a lasting one would keep replaced files on disk.

use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use backend::{Bytes, Direction, Error, ReadOptions, Scan, Snapshot};
use lsm_tree::{AbstractTree as _, AnyTree, Table};

use crate::losses::{Loss, Losses};
use crate::run_scan::Bounds;
use crate::scan::ViewScan;
use crate::table::{FileCounters, LastBlocks, PinBudget, TableReader};
use crate::view::{OnLoss, Run, ThreadView, View};

/// Shows each sorted run of a version, the newest first. The type of a version is private to the tree.
type VisitRuns = dyn Fn(&mut dyn FnMut(&[Table])) + Send + Sync;

/// One version of a tree whose entries are all in tables.
pub struct NonblockingSnapshot {
    visit_runs: Box<VisitRuns>,
    tree: AnyTree,
    options: ReadOptions,
    last_blocks: LastBlocks,
    /// It is empty, since a table reader ends with its read.
    pin_budget: Arc<PinBudget>,
    lost: Arc<[Loss]>,
    damaged: Arc<AtomicBool>,
    /// It keeps the files from being reopened, and so must go after the tables.
    owner: Arc<dyn Send + Sync>,
}

impl NonblockingSnapshot {
    /// Takes the newest version, and waits for an install that is in progress. The snapshot and its
    /// scans hold `owner`.
    pub fn new(
        tree: &AnyTree,
        losses: &Losses,
        owner: Arc<impl Send + Sync + 'static>,
        bypass_cache: bool,
    ) -> Self {
        // Before the version, which may lack the values of a range that is restored meanwhile.
        let lost = losses.list();
        let version = tree.current_version();
        let visit_runs = move |visit: &mut dyn FnMut(&[Table])| {
            for run in version.iter_levels().flat_map(|level| level.iter()) {
                visit(&run[..]);
            }
        };
        Self {
            visit_runs: Box::new(visit_runs),
            tree: tree.clone(),
            options: ReadOptions {
                nonblocking: true,
                bypass_cache,
            },
            last_blocks: LastBlocks::default(),
            pin_budget: Arc::new(PinBudget::of_cache(0)),
            lost,
            damaged: Arc::clone(&losses.damaged),
            owner,
        }
    }

    /// The tables that may have keys from `first` to `last`, or to the end without a `last`.
    fn view(&self, first: &[u8], last: Option<&[u8]>) -> View {
        let reader = |table: &Table| {
            let (budget, counters) = (Arc::clone(&self.pin_budget), FileCounters::default());
            Arc::new(TableReader::new(
                &self.tree,
                table.clone(),
                budget,
                None,
                counters,
            ))
        };
        let mut runs: Vec<Run> = Vec::new();
        (self.visit_runs)(&mut |run: &[Table]| {
            let before = run.partition_point(|table| table.metadata.key_range.max()[..] < *first);
            let touched = run.iter().skip(before).take_while(|table| {
                last.is_none_or(|last| table.metadata.key_range.min()[..] <= *last)
            });
            runs.push(touched.map(&reader).collect());
        });
        let (lost, damaged) = (Arc::clone(&self.lost), Arc::clone(&self.damaged));
        View::of_runs(runs, lost, damaged, Arc::clone(&self.owner))
    }
}

fn key_of(bound: Bound<&[u8]>) -> Option<&[u8]> {
    match bound {
        Bound::Included(key) | Bound::Excluded(key) => Some(key),
        Bound::Unbounded => None,
    }
}

impl Snapshot for NonblockingSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, Error> {
        let last_blocks = self.options.bypass_cache.then_some(&self.last_blocks);
        let view = self.view(key, Some(key));
        view.get(key, OnLoss::Fails, self.options, last_blocks)
    }

    fn scan(
        &self,
        start: Bound<&[u8]>,
        end: Bound<&[u8]>,
        direction: Direction,
    ) -> Result<Box<dyn Scan>, Error> {
        let view = self.view(key_of(start).unwrap_or_default(), key_of(end));
        let view = Arc::new(ThreadView(Arc::new(view)));
        let bounds = Bounds::new(start, end, direction, self.options);
        Ok(Box::new(ViewScan::new(view, bounds, OnLoss::Fails)?))
    }
}
