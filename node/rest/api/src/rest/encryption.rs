//! `/messina/encryption`: the status of encryption at rest, and the rotation of its master key.

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, json};
use super::services::Services;
use super::storage_service::finished;

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/messina/encryption",
        "whether this node encrypts its data at rest, the ID of its master key, and what is still in the clear",
        Handler::LongRunning(status),
    ),
    Endpoint::post(
        "/messina/encryption/rotate",
        "loads the master keys again, and rotates to the first one if it is new",
        Handler::LongRunning(rotate),
    ),
];

fn status(services: &Services, _: &Arguments) -> BoxFuture<'static, HandlerResult> {
    let status = services.admin().storage().encryption_status();
    async move { json(status.await?) }.boxed()
}

fn rotate(services: &Services, _: &Arguments) -> BoxFuture<'static, HandlerResult> {
    let done = services.admin().storage().rotate_master_key();
    done.map(finished).boxed()
}
