//! Scans: the runs of a view, merged lazily in one direction.
//!
//! Only one run keeps a long block. The others read theirs again when their turn comes.

use std::cmp::Ordering;
use std::ops::ControlFlow;
use std::sync::Arc;

use backend::suggestions::DeleteCounter;
use backend::{Direction, Entry, Error, Scan, Visitor};

use crate::losses::Loss;
use crate::run_scan::{Bounds, RunScan};
use crate::view::{OnLoss, ThreadView};

/// A merge of all runs of a view; a few runs at most, so the nearest head is found by looking at each.
pub(crate) struct ViewScan {
    view: Arc<ThreadView>,
    bounds: Bounds,
    /// The runs that have entries left, the newest first; emptied by an error.
    runs: Vec<RunScan>,
    /// The run whose entry was returned last. It advances at the next call, since a visitor borrows that entry.
    taken: Option<usize>,
    /// The first place of the range where something is lost.
    loss: Option<Loss>,
    deletes: DeleteCounter,
}

impl ViewScan {
    pub(crate) fn new(view: Arc<ThreadView>, bounds: Bounds, lost: OnLoss) -> Result<Self, Error> {
        let runs = open_runs(&view, &bounds).map_err(|error| view.failed("read a range", error))?;
        let loss = match lost {
            OnLoss::Fails => bounds.first_loss(view.losses()),
            OnLoss::IsAbsent => None,
        };
        Ok(Self {
            view,
            bounds,
            runs,
            taken: None,
            loss,
            deletes: DeleteCounter::default(),
        })
    }

    /// Fails once the scan has come to keys of which some are lost, or beyond them.
    fn check_loss(&mut self) -> Result<(), Error> {
        let key = self
            .taken
            .and_then(|taken| self.runs.get(taken))
            .map(RunScan::key);
        self.loss
            .take_if(|loss| loss.is_reached(key, self.bounds.direction))
            .map_or(Ok(()), |loss| Err(loss.error()))
    }

    /// Removes the run at its end.
    #[inline]
    fn advance(&mut self, at: usize) -> lsm_tree::Result<()> {
        let Some(run) = self.runs.get_mut(at) else {
            return Ok(());
        };
        if !run.advance(self.view.runs(), &self.bounds)? {
            self.runs.remove(at);
        } else if run.has_long_block() {
            release_others(&mut self.runs, at);
        }
        Ok(())
    }

    /// Seeks past the deletes that are known to follow the taken one.
    #[cold]
    fn skip_deletes(&mut self) -> lsm_tree::Result<()> {
        // A scan that has failed stays at its end.
        if !self.runs.is_empty()
            && let Some(last) = self.deletes.skip(&self.view.deleted, self.bounds.direction)
        {
            self.bounds.skip_through(last);
            self.runs.clear();
            self.taken = None;
            self.runs = open_runs(&self.view, &self.bounds)?;
        }
        Ok(())
    }

    /// Takes the newest version of the nearest key, and passes by the older ones.
    #[inline]
    fn take_nearest(&mut self) -> lsm_tree::Result<()> {
        if self.deletes.may_skip() {
            self.skip_deletes()?;
        }
        if let Some(taken) = self.taken.take() {
            self.advance(taken)?;
        }
        let (mut nearest, mut has_older) = (0, false);
        for (at, run) in self.runs.iter().enumerate().skip(1) {
            match (
                self.key_of(nearest).map(|best| run.key().cmp(best)),
                self.bounds.direction,
            ) {
                (Some(Ordering::Equal), _) => has_older = true,
                (Some(Ordering::Less), Direction::Forward)
                | (Some(Ordering::Greater), Direction::Reverse) => {
                    (nearest, has_older) = (at, false)
                }
                _ => {}
            }
        }
        for at in (nearest + 1..self.runs.len()).rev().filter(|_| has_older) {
            if self.key_of(at) == self.key_of(nearest) {
                self.advance(at)?;
            }
        }
        if self.runs.get(nearest).is_some_and(RunScan::is_released) {
            release_others(&mut self.runs, nearest);
            if let Some(run) = self.runs.get_mut(nearest) {
                run.load(self.view.runs(), &self.bounds)?;
            }
        }
        self.taken = Some(nearest);
        Ok(())
    }

    fn key_of(&self, run: usize) -> Option<&[u8]> {
        self.runs.get(run).map(RunScan::key)
    }

    /// Counts the taken entry. A shard cannot serve others while its scan passes deletes.
    #[inline]
    fn count_taken(&mut self) -> Result<(), Error> {
        let Some(run) = self.taken.and_then(|taken| self.runs.get(taken)) else {
            return Ok(());
        };
        if run.value().is_none() {
            if self.deletes.count_delete(run.key()) && self.bounds.options.nonblocking {
                return Err(Error::would_block());
            }
        } else if self.deletes.is_in_stretch() {
            self.deletes.count_live(&self.view.suggestions);
        }
        Ok(())
    }

    /// The run that has the next key, with a value or a tombstone.
    #[inline]
    fn step(&mut self) -> Result<Option<&RunScan>, Error> {
        let stepped = match self.take_nearest() {
            Ok(()) if self.loss.is_none() => Ok(()),
            Ok(()) => self.check_loss(),
            Err(error) => Err(self.view.failed("read a range", error)),
        };
        let stepped = stepped.and_then(|()| self.count_taken());
        if stepped.is_err() {
            (self.runs, self.loss) = (Vec::new(), None);
        }
        stepped.map(|()| self.runs.get(self.taken?))
    }
}

/// The runs that have entries within the bounds, the newest first.
fn open_runs(view: &ThreadView, bounds: &Bounds) -> lsm_tree::Result<Vec<RunScan>> {
    let mut runs = Vec::new();
    if bounds.is_empty() {
        return Ok(runs);
    }
    for run in 0..view.runs().len() {
        if let Some(run) = RunScan::open(view.runs(), run, bounds)? {
            if run.has_long_block() {
                release_others(&mut runs, usize::MAX);
            }
            runs.push(run);
        }
    }
    Ok(runs)
}

/// Frees the long blocks of all runs but one.
#[cold]
fn release_others(runs: &mut [RunScan], kept: usize) {
    for (at, run) in runs.iter_mut().enumerate() {
        if at != kept {
            run.release_long_block();
        }
    }
}

impl Drop for ViewScan {
    fn drop(&mut self) {
        if self.deletes.is_in_stretch() {
            self.deletes.end_stretch(&self.view.suggestions);
        }
    }
}

impl Scan for ViewScan {
    fn next(&mut self) -> Result<Option<Entry>, Error> {
        while let Some(run) = self.step()? {
            if let Some(entry) = run.entry() {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    fn visit(&mut self, visitor: &mut Visitor<'_>) -> Result<(), Error> {
        while let Some(run) = self.step()? {
            if run.value().map(|value| visitor(run.key(), value)) == Some(ControlFlow::Break(())) {
                break;
            }
            // Most ranges lie in one table, and need no merging.
            if let ([only], None) = (&mut self.runs[..], &self.loss)
                && !self.deletes.is_in_stretch()
                && let Some(has_more) = only.visit_table(self.view.runs(), &self.bounds, visitor)
            {
                if !matches!(has_more, Ok(true)) {
                    self.runs.clear();
                } else if only.value().is_none() {
                    self.deletes.count_delete(only.key());
                    continue;
                }
                return has_more
                    .map(drop)
                    .map_err(|error| self.view.failed("read a range", error));
            }
        }
        Ok(())
    }
}
