//! `/storage_service/init`: the explicit creation of a cluster.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, json};
use super::services::Services;
use crate::error::ApiError;

pub(super) const ENDPOINTS: &[Endpoint] = &[Endpoint::post(
    "/storage_service/init",
    "creates the cluster of nodes with `wait_for_init`, unless it exists; 503 with the reason until all seeds respond",
    Handler::Async(init),
)
.with(&[Parameter::required("nodes", "how many nodes the seeds name, this one included")])
.at_startup()];

fn init(services: &Services, arguments: &Arguments) -> BoxFuture<'static, HandlerResult> {
    let nodes = arguments.required_as::<NonZeroUsize>("nodes");
    let (startup, has_started) = (Arc::clone(&services.startup), services.admin.initialized());
    async move {
        let nodes = nodes?.get();
        let is_created = !has_started && startup.init(nodes).await.map_err(ApiError::not_yet)?;
        json(BTreeMap::from([("created", is_created)]))
    }
    .boxed()
}
