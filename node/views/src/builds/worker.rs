//! One shard's work in the builds of views.

use std::rc::Rc;

use node_coordinator::Coordinator;
use node_env::Stopwatch;

use super::ViewBuildContext;

/// Builds one page at a time, of whichever part is next. It runs on every shard, and never ends.
pub async fn run(node: ViewBuildContext, coordinator: Rc<Coordinator>) {
    let (queue, builder) = (&node.view_builds.queue, coordinator.view_builder());
    loop {
        let mut next = Some(queue.await_claim().await);
        // All views and shards are one job, which has a part of the budget only while it has work.
        let throttle = node.background.parallel_throttle("view builds");
        while let Some((view, mut claim)) = next {
            let watch = Stopwatch::start();
            let outcome = builder.build_page(view, &mut claim.cursor).await;
            let is_built = outcome.is_ok();
            queue.release(view, claim, outcome.map_err(|error| error.to_string()));
            if is_built {
                builder.pause(&throttle, watch.elapsed()).await;
            }
            next = queue.try_claim();
        }
    }
}
