//! Compactions, the CQL ports, stream throughput, and the other maintenance of one node.

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use node_api_types::Maintenance::{
    self, ReloadConfig, SetAutoCompaction, SetNativeTransport, Verify,
};

use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter, done, json};
use super::services::Services;
use super::storage_service::finished;
use super::tasks::number_option;
use crate::status::Mode;

const STREAM_THROUGHPUT: &str = "stream_io_throughput_mb_per_sec";

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::post(
        "/storage_service/native_transport",
        "opens the CQL ports again",
        Handler::Async(|services, _| maintain(services, SetNativeTransport(true))),
    ),
    Endpoint::delete(
        "/storage_service/native_transport",
        "closes the CQL ports and connections; the node stays a replica",
        Handler::Async(|services, _| maintain(services, SetNativeTransport(false))),
    ),
    Endpoint::get(
        "/storage_service/gossiping",
        "whether its heartbeats tell the other nodes that it is up",
        Handler::Sync(|services, _| {
            json(matches!(
                services.mode(),
                Mode::Joining | Mode::Normal | Mode::Leaving
            ))
        }),
    )
    .unprotected(),
    Endpoint::post(
        "/storage_service/auto_compaction",
        "resumes automatic compactions",
        Handler::Async(|services, _| maintain(services, SetAutoCompaction(true))),
    ),
    Endpoint::delete(
        "/storage_service/auto_compaction",
        "pauses automatic compactions, except while their backlog delays writes",
        Handler::Async(|services, _| maintain(services, SetAutoCompaction(false))),
    ),
    Endpoint::get(
        "/compaction_manager/status",
        "whether automatic compactions are enabled, totals, and the running ones",
        Handler::Sync(|services, _| json(services.admin().storage().compaction_status())),
    )
    .unprotected(),
    Endpoint::get(
        "/compaction_manager/compactions",
        "the running compactions, with their progress",
        Handler::Sync(|services, _| {
            json(services.admin().storage().compaction_status().compactions)
        }),
    )
    .unprotected(),
    Endpoint::get(
        "/compaction_manager/compaction_history",
        "the last 1,000 compactions since the node started, newest first",
        Handler::Sync(|services, _| json(services.admin().storage().compaction_history())),
    )
    .unprotected(),
    Endpoint::get(
        "/storage_service/stream_throughput",
        "the option `stream_io_throughput_mb_per_sec`",
        Handler::Sync(|services, _| json(number_option(services, STREAM_THROUGHPUT)?)),
    )
    .unprotected(),
    Endpoint::post(
        "/storage_service/stream_throughput",
        "sets `stream_io_throughput_mb_per_sec` until the next reload or restart",
        Handler::Sync(|services, arguments| {
            services
                .admin()
                .config()
                .set_option(STREAM_THROUGHPUT, arguments.required("value")?)?;
            done()
        }),
    )
    .with(&[Parameter::required(
        "value",
        "MiB per second; 0 is unthrottled",
    )]),
    Endpoint::post(
        "/messina/verify",
        "reads all data files, and fails if any is damaged; ends with its request",
        Handler::Waiting(|services, _| maintain(services, Verify)),
    ),
    Endpoint::post(
        "/messina/reload_config",
        "reads the options again, as SIGHUP does; 400 if they are invalid",
        Handler::Async(|services, _| maintain(services, ReloadConfig)),
    ),
];

fn maintain(services: &Services, request: Maintenance) -> BoxFuture<'static, HandlerResult> {
    let admin = services.admin();
    let work = match request {
        SetNativeTransport(is_enabled) => admin.config().set_native_transport(is_enabled),
        ReloadConfig => admin.config().reload_config(),
        SetAutoCompaction(is_enabled) => admin.storage().set_auto_compaction(is_enabled),
        Verify => admin.storage().verify(),
    };
    work.map(finished).boxed()
}
