//! The hooks of the caller, as fjall's compactions call them.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use backend::{Gc, GcHooks, GcRun};
use fjall::UserValue;
use fjall::compaction::filter::{
    CompactionFilter, CompactionFilterResult, Context, Factory, ItemAccessor, Verdict,
};

/// Makes the filter of each compaction.
pub(crate) struct Filters(pub(crate) AssertUnwindSafe<Arc<dyn GcHooks>>);

impl Factory for Filters {
    fn name(&self) -> &str {
        "hooks"
    }

    fn make_filter(&self, context: &Context) -> Box<dyn CompactionFilter> {
        Box::new(Filter(self.0.run(context.is_last_level)))
    }
}

struct Filter(Box<dyn GcRun>);

impl CompactionFilter for Filter {
    fn filter_item(
        &mut self,
        item: ItemAccessor<'_>,
        _context: &Context,
    ) -> CompactionFilterResult {
        Ok(match self.0.visit(item.key(), &item.value()?) {
            Gc::Keep => Verdict::Keep,
            Gc::Replace(value) => Verdict::ReplaceValue(UserValue::from(value)),
            Gc::Remove => Verdict::Remove,
        })
    }
}
