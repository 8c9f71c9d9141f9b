//! Compaction filtering: discarded keys, and what the caller's hooks say.

use std::panic::{AssertUnwindSafe, RefUnwindSafe};
use std::sync::Arc;

use backend::{Gc, GcHooks, GcRun};
use lsm_tree::UserValue;
use lsm_tree::compaction::filter::Context;
use lsm_tree::compaction::{CompactionFilter, Factory, ItemAccessor, Verdict};

use crate::discards::{Discards, Sweep};
use crate::fault::FaultSwitch;

/// Makes the filter of each compaction.
pub(crate) struct Filters {
    hooks: AssertUnwindSafe<Arc<dyn GcHooks>>,
    discards: AssertUnwindSafe<Discards>,
    faults: Arc<FaultSwitch>,
}

impl Filters {
    pub(crate) fn new(
        hooks: Arc<dyn GcHooks>,
        discards: Discards,
        faults: Arc<FaultSwitch>,
    ) -> Self {
        Self {
            hooks: AssertUnwindSafe(hooks),
            discards: AssertUnwindSafe(discards),
            faults,
        }
    }
}

const fn _filters_are_unwind_safe<T: RefUnwindSafe>() {}
const _: () = _filters_are_unwind_safe::<Filters>();

impl Factory for Filters {
    fn name(&self) -> &str {
        "discards and hooks"
    }

    fn make_filter(&self, context: &Context) -> Box<dyn CompactionFilter> {
        Box::new(Filter {
            run: self.hooks.run(context.is_last_level),
            sweep: Sweep::new(&self.discards),
            faults: self.faults.clone(),
            visited: 0,
        })
    }
}

/// Removes discarded keys and asks the hooks about the others.
struct Filter {
    run: Box<dyn GcRun>,
    sweep: Sweep,
    faults: Arc<FaultSwitch>,
    visited: u64,
}

impl CompactionFilter for Filter {
    fn filter_item(
        &mut self,
        item: ItemAccessor<'_>,
        _context: &Context,
    ) -> lsm_tree::Result<Verdict> {
        self.visited += 1;
        if self.visited > 100 {
            self.faults.check()?;
        }
        if self.sweep.is_dead(item.key()) {
            return Ok(Verdict::Remove);
        }
        Ok(match self.run.visit(item.key(), &item.value()?) {
            Gc::Keep => Verdict::Keep,
            Gc::Replace(value) => Verdict::ReplaceValue(UserValue::from(value)),
            Gc::Remove => Verdict::Remove,
        })
    }
}
