//! `/messina`: the data of the console, and of the statistics commands of `nodetool`. What shows keys, statements or users is protected.

use std::fmt::Display;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::time::Duration;

use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::IntoResponse as _;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use node_api_types::reports::MonitorRequest::{self, Cluster, Local, Tablets};
use node_api_types::reports::{ROWS_MAX, Report, Selection, TableOrder, TopPartitions};

use super::arguments::Arguments;
use super::endpoint::{Endpoint, Handler, HandlerResult, Parameter};
use super::metric_list;
use super::services::Services;
use crate::error::ApiError;

/// Longer than any `keyspace.table`.
const FILTER_BYTES_MAX: usize = 512;

const KEYSPACE: Parameter = Parameter::optional("keyspace", "only this keyspace");
const TABLE: Parameter = Parameter::optional("table", "only this table of the keyspace");
const LIMIT: Parameter = Parameter::optional("limit", "at most 1000; default: 100");
const SINCE: Parameter = Parameter::optional(
    "since",
    "only later samples; in milliseconds since the epoch",
);
const NODE: Parameter = Parameter::optional("node", "only this node, by host id or address");
const TABLES: &[Parameter] = &[
    KEYSPACE,
    TABLE,
    Parameter::optional("filter", "a part of `keyspace.table`"),
    Parameter::optional("sort", "`size` (default), `requests` or `name`"),
    Parameter::optional("offset", "tables to skip"),
    LIMIT,
];

const TEXT: Parameter = Parameter::optional("filter", "a part of the text, in any case");
const SINCE_MINUTE: Parameter = Parameter::optional(
    "since",
    "only from this minute of the last hour on; in milliseconds since the epoch",
);
const SEPARATE_SYSTEM: Parameter = Parameter::optional(
    "separate_system",
    "`true` to move those on system tables to `system_statements`, and to list failed ones without a table too",
);

macro_rules! handler {
    ($request:expr) => {
        Handler::Async(|services, arguments| respond(services, arguments, Ok($request)))
    };
}

pub(super) const ENDPOINTS: &[Endpoint] = &[
    Endpoint::get(
        "/messina/cluster/overview",
        "each node's health, problems, and findings such as a hot key or a stalled move",
        handler!(Cluster(Report::Overview)),
    )
    .unprotected(),
    Endpoint::get(
        "/messina/cluster/history",
        "each node's throughput, latency and errors in the last hour; of a node that is down, its earlier samples",
        handler!(Cluster(Report::History)),
    )
    .unprotected()
    .with(&[SINCE]),
    Endpoint::get(
        "/messina/history",
        "requests, errors by kind, CPU, memory, disk, compaction and hints of the cluster in the last hour",
        handler!(Local(Report::Timeline)),
    )
    .unprotected()
    .with(&[NODE, SINCE]),
    Endpoint::get(
        "/messina/events",
        "schema changes, restarts, topology changes and other events of the cluster, newest first",
        handler!(Local(Report::Events)),
    )
    .with(&[
        NODE,
        Parameter::optional("filter", "a part of the kind or text"),
        Parameter::optional("since", "only later events; in milliseconds since the epoch"),
        LIMIT,
    ]),
    Endpoint::get(
        "/messina/keyspaces",
        "user keyspaces with their replication",
        handler!(Local(Report::Keyspaces)),
    )
    .with(&[
        Parameter::optional("filter", "a part of the name"),
        Parameter::optional("offset", "keyspaces to skip"),
        LIMIT,
    ]),
    Endpoint::get(
        "/messina/cluster/tables",
        "each node's table statistics, as in `/messina/tables`",
        handler!(Cluster(Report::Tables)),
    )
    .unprotected()
    .with(TABLES),
    Endpoint::get(
        "/messina/cluster/tasks",
        "each node's tasks, and what they wait for",
        handler!(Cluster(Report::Tasks)),
    )
    .unprotected(),
    Endpoint::get(
        "/messina/cluster/hot_keys",
        "each node's most requested partitions in the last minute",
        handler!(Cluster(Report::HotKeys)),
    )
    .with(&[KEYSPACE, TABLE]),
    Endpoint::get(
        "/messina/cluster/transactions",
        "each node's contended partitions, and the transactions that are blocked or may be applied in part",
        handler!(Cluster(Report::Transactions)),
    )
    .with(&[KEYSPACE, TABLE, LIMIT]),
    Endpoint::get(
        "/messina/cluster/large_data",
        "each node's largest partitions, rows and cells",
        handler!(Cluster(Report::LargeData)),
    )
    .with(&[KEYSPACE, TABLE]),
    Endpoint::get(
        "/messina/cluster/statements",
        "each node's costliest statements",
        handler!(Cluster(Report::Statements)),
    )
    .with(&[KEYSPACE, TABLE, TEXT, SINCE_MINUTE, LIMIT, SEPARATE_SYSTEM]),
    Endpoint::get(
        "/messina/cluster/errors",
        "each node's error responses by kind and statement, with a client and a message",
        handler!(Cluster(Report::Errors)),
    )
    .with(&[KEYSPACE, TABLE, TEXT, SINCE_MINUTE, LIMIT]),
    Endpoint::get(
        "/messina/cluster/slow_queries",
        "each node's latest slow or tombstone-heavy requests, with their traces",
        handler!(Cluster(Report::SlowQueries)),
    ),
    Endpoint::get(
        "/messina/cluster/clients",
        "each node's client connections",
        handler!(Cluster(Report::Clients)),
    ),
    Endpoint::get(
        "/messina/cluster/warnings",
        "each node's latest log warnings and errors",
        handler!(Cluster(Report::Warnings)),
    ),
    Endpoint::get(
        "/messina/cluster/checklist",
        "each node's settings that are unsafe for production, for `nodetool checklist`",
        handler!(Cluster(Report::Checklist)),
    ),
    Endpoint::get(
        "/messina/tables",
        "size, requests and latency of user tables on this node",
        handler!(Local(Report::Tables)),
    )
    .unprotected()
    .with(TABLES),
    Endpoint::get(
        "/messina/availability",
        "for each table the tablets that lack a replica, a quorum or every replica, and since when; the worst first",
        handler!(Local(Report::Availability)),
    )
    .unprotected()
    .with(&[KEYSPACE, TABLE, LIMIT]),
    Endpoint::get(
        "/messina/requests",
        "latency percentiles of this node by kind of request",
        handler!(Local(Report::Requests)),
    )
    .unprotected(),
    Endpoint::get(
        "/messina/counters",
        "the counters and gauges of this node and its shards, with their descriptions",
        Handler::Async(|services, _| metric_list::respond(services)),
    )
    .unprotected(),
    Endpoint::get(
        "/messina/tablets",
        "tablet replicas per node and shard, and the moves in progress",
        handler!(Tablets),
    )
    .unprotected()
    .with(&[KEYSPACE, TABLE]),
    Endpoint::get(
        "/messina/schema/{keyspace}/{table}",
        "the CQL that creates a table; `brief` lacks the default options, and `indexes` has the CQL of its indexes",
        handler!(Local(Report::Schema)),
    ),
    Endpoint::get(
        "/messina/diagnostics",
        "the topology and the schema without values, for `nodetool report`",
        handler!(MonitorRequest::Diagnostics),
    ),
    Endpoint::get(
        "/messina/diagnostics/{host_id}",
        "any node's version, options, health, warnings and metrics without keys, values or secrets",
        Handler::Async(|services, arguments| {
            let request = |id: &str| MonitorRequest::OfNode(id.to_owned(), Report::Diagnostics);
            respond(
                services,
                arguments,
                arguments.required("host_id").map(request),
            )
        }),
    ),
    Endpoint::get(
        "/messina/top_partitions",
        "counts this node's client requests by partition for a while",
        Handler::LongRunning(|services, arguments| {
            respond(services, arguments, top_partitions(arguments))
        }),
    )
    .with(&[
        KEYSPACE,
        TABLE,
        Parameter::optional("duration", "in milliseconds, at most 600000; default: 5000"),
        Parameter::optional(
            "capacity",
            "partitions counted per shard, at most 1024; default: 256",
        ),
        LIMIT,
    ]),
];

fn respond(
    services: &Services,
    arguments: &Arguments,
    request: Result<MonitorRequest, ApiError>,
) -> BoxFuture<'static, HandlerResult> {
    let json = request.and_then(|request| {
        Ok(services
            .admin()
            .monitoring()
            .monitor(request, selection(arguments)?))
    });
    let headers = [
        (CONTENT_TYPE, "application/json"),
        (CACHE_CONTROL, "no-store"),
    ];
    async move { Ok((headers, json?.await?).into_response()) }.boxed()
}

fn bounded<T>(
    arguments: &Arguments,
    name: &str,
    default: T,
    range: RangeInclusive<T>,
) -> Result<T, ApiError>
where
    T: FromStr<Err: Display> + PartialOrd + Display,
{
    let value = Some(arguments.parsed(name, default)?).filter(|value| range.contains(value));
    value.ok_or_else(|| {
        ApiError::bad(format!(
            "`{name}` must be between {} and {}",
            range.start(),
            range.end()
        ))
    })
}

fn selection(arguments: &Arguments) -> Result<Selection, ApiError> {
    let [keyspace, table, filter] =
        ["keyspace", "table", "filter"].map(|name| arguments.optional(name).map(str::to_owned));
    if keyspace.is_none() && table.is_some() {
        return Err(ApiError::bad("`table` needs `keyspace` too"));
    }
    let filter = filter.unwrap_or_default();
    if filter.len() > FILTER_BYTES_MAX {
        return Err(ApiError::bad(format!(
            "`filter` must not exceed {FILTER_BYTES_MAX} bytes"
        )));
    }
    let sort = match arguments.optional("sort") {
        None | Some("size") => TableOrder::Size,
        Some("requests") => TableOrder::Requests,
        Some("name") => TableOrder::Name,
        Some(_) => return Err(ApiError::bad("`sort` must be `size`, `requests` or `name`")),
    };
    Ok(Selection {
        keyspace,
        table,
        node: arguments.optional("node").map(str::to_owned),
        filter,
        sort,
        offset: arguments.parsed("offset", 0)?,
        limit: bounded(arguments, "limit", 100, 1..=ROWS_MAX)?,
        since: arguments.parsed("since", 0)?,
        separates_system: arguments.parsed("separate_system", false)?,
    })
}

fn top_partitions(arguments: &Arguments) -> Result<MonitorRequest, ApiError> {
    Ok(MonitorRequest::TopPartitions(TopPartitions {
        duration: Duration::from_millis(bounded(arguments, "duration", 5_000, 1..=600_000)?),
        capacity: bounded(arguments, "capacity", 256, 1..=1_024)?,
    }))
}
