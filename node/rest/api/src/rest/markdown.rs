//! Generates `docs/reference/rest-api.md`.

use std::fmt::Write as _;

use node_env::injection::ALIASES;

use super::endpoint::{Anonymous, Presence};
use super::listing;

const INTRODUCTION: &str = "\
# REST API

Generated from the endpoint table in `node/rest/api/src/rest/`; do not edit.

A node serves the API at `http://127.0.0.1:10000` (options `api_address` and `api_port`), or [with TLS](../operations/security.md#tls-for-rest-the-console-and-metrics) if `api_encryption_options` is enabled.
`/` is the [web console](../operations/console.md), `/status` is a status page, `/messina/status` has the status as JSON, and `/api-doc/` lists the endpoints.
`/openapi.json` describes them for client generators. [`messina nodetool`](nodetool.md) is a client of this API, and `scylla-api-client` works with the unprotected endpoints, or with all on a node without an authenticator. JMX tools, such as Apache Cassandra's `nodetool`, do not work.

```sh
curl http://127.0.0.1:10000/storage_service/operation_mode
curl -X POST 'http://127.0.0.1:10000/storage_service/keyspace_flush/shop?cf=orders'
```

## Conventions

- Parameters go in the path and the query string. A path can end with a slash.
- Responses are JSON. An operation without a result returns 200 and an empty body.
- With an `authenticator`, *protected* endpoints require [credentials](../operations/security.md#rest): add `-u NAME` to `curl`. They must be a superuser's, except for `/messina/login` and [`/messina/query`](../operations/console.md#query).
- With `api_require_login`, all changes are protected, and all reads but [a few](#endpoints-that-never-need-a-login) need the credentials of any role.
- Until the node has loaded its data and joined its cluster, only the endpoints marked *at startup* are served. The others return 503 immediately, and the log says what the node is waiting for.
- Ordinary requests time out after 10 seconds; 64 can run concurrently.
- Long operations (such as flush, compaction and tablet moves) return when they finish and time out after one hour; 8 can run concurrently. An operation that has started continues after its request ends.
- One storage engine holds all tables, so a flush or compaction can cover more tables than requested, never fewer.
- `/messina/status`, `/health` and `/ready` list the node's problems in the field `problems`, and also under its former name, `troubles`. The last two have `restorable_age_seconds` while a restore check has found a time that all tables can be restored to. On a standby, all three have the object [`standby`](../operations/monitoring.md#standby).

An error has the body `{\"message\": \"...\", \"code\": 400}`, where `code` is the HTTP status:

| status | cause |
|---|---|
| 400 | invalid request, such as an unknown keyspace or parameter, or plain HTTP to a port that requires TLS |
| 401 | missing or wrong credentials |
| 403 | the role is not a superuser or lacks a permission, the [host name](#host-names) is unknown, or the request comes from a web page that may not send it |
| 404 | unknown path or option |
| 405 | wrong method |
| 413 | the body is larger than 64 KiB, or than 288 MiB for a step of a restore |
| 500 | the operation failed |
| 503 | the node is starting or stopping, or there are too many requests |
| 504 | the request timed out |

## Endpoints

| endpoint | description | parameters | protected | at startup |
|---|---|---|---|---|
";

const PUBLIC: &str = "
## Endpoints that never need a login

These stay open with [`api_require_login`](../operations/security.md#refuse-anonymous-rest-requests). Without a login, `/health` and `/ready` then do not say what the problems are.

";

const HOST_NAMES: &str = "
## Host names

On a loopback address, the endpoints below accept only a `Host` header with an IP address, `localhost`, the machine's name or a configured name.
Add the name of a proxy to the option [`api_host_names`](options.md#api_host_names). All other endpoints, and the metrics port, accept any name.
Without an authenticator, `/messina/login` and `/messina/query` check the name on every address.

";

const INJECTION: &str = "
## Injection points

`GET /v2/error_injection/points` lists the injection points; [troubleshooting](../operations/troubleshooting.md#error-injection) shows how to use them.
These points were renamed. Both names are accepted; an enabled point is listed under the one that enabled it.

| former name | current name |
|---|---|
";

/// The reference page for the REST API.
#[must_use]
pub fn endpoints_markdown() -> String {
    let mut page = String::from(INTRODUCTION);
    for endpoint in listing::all() {
        let parameters = endpoint
            .parameters
            .iter()
            .map(|parameter| match parameter.presence {
                Presence::Required => {
                    format!("`{}` (required): {}", parameter.name, parameter.summary)
                }
                Presence::Optional => format!("`{}`: {}", parameter.name, parameter.summary),
            });
        let [protected, at_startup] = [endpoint.is_protected, endpoint.is_served_at_startup]
            .map(|is| if is { "yes" } else { "" });
        // Writing to a string cannot fail.
        _ = writeln!(
            page,
            "| `{} {}` | {} | {} | {protected} | {at_startup} |",
            endpoint.method.as_str(),
            endpoint.path,
            endpoint.summary,
            Vec::from_iter(parameters).join("<br>"),
        );
    }
    page.push_str(PUBLIC);
    for endpoint in listing::all().filter(|endpoint| endpoint.anonymous != Anonymous::Refused) {
        _ = writeln!(page, "- `{} {}`", endpoint.method.as_str(), endpoint.path);
    }
    page.push_str(HOST_NAMES);
    for endpoint in listing::all().filter(|endpoint| endpoint.is_private) {
        _ = writeln!(page, "- `{} {}`", endpoint.method.as_str(), endpoint.path);
    }
    page.push_str(INJECTION);
    for (former, current) in ALIASES {
        _ = writeln!(page, "| `{former}` | `{current}` |");
    }
    page
}
