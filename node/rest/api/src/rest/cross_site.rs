//! Keeps the page of another site from reading a node through its reader's browser.
//!
//! A site can point its own name at 127.0.0.1 (DNS rebinding). The browser then takes the node for a part of that site, and only
//! the `Host` header tells.

use axum::http::header::HOST;
use axum::http::request::Parts;
use axum::http::{HeaderMap, Uri};

use super::endpoint::{Anonymous, Endpoint};
use super::services::Services;
use crate::error::ApiError;

pub(super) fn check(
    endpoint: &Endpoint,
    request: &Parts,
    services: &Services,
) -> Result<(), ApiError> {
    let is_closed = services.requires_login && endpoint.anonymous == Anonymous::Refused;
    // Such a page cannot read the response, but it could start a long scan.
    let site = request.headers.get("sec-fetch-site");
    if (endpoint.is_private || endpoint.is_protected || is_closed)
        && site.is_some_and(|site| site == "cross-site")
    {
        return Err(ApiError::forbidden(
            "the page of another site cannot use this endpoint; enter its address in the browser, or use the console",
        ));
    }
    let known = services
        .host_names
        .as_deref()
        .filter(|_| endpoint.is_private);
    match foreign_host(&request.uri, &request.headers, known) {
        Some(name) => Err(unknown_host(&name)),
        None => Ok(()),
    }
}

/// Lets in the node's own pages, and programs, which send neither header. Another port of the same host is another origin.
pub(super) fn check_same_origin(request: &Parts, known: Option<&[String]>) -> Result<(), ApiError> {
    let header = |name: &str| {
        let value = request.headers.get(name);
        value.map(|value| value.to_str().unwrap_or_default())
    };
    // An opaque origin, such as that of a sandboxed frame, is `null`.
    let origin = header("origin").map(|origin| Some(origin.split_once("://")?.1));
    let is_same = match (header("sec-fetch-site"), origin) {
        (_, Some(None)) => false,
        // Browsers send it only over TLS or to a loopback address. It also holds behind a proxy that replaces `Host`.
        (Some(site), _) => matches!(site, "same-origin" | "none"),
        (None, Some(Some(origin))) => {
            header("host").is_some_and(|host| host.eq_ignore_ascii_case(origin))
        }
        (None, None) => true,
    };
    if !is_same {
        return Err(ApiError::forbidden(
            "use this node's own console, or send the request from a program; the page of another site cannot use this endpoint",
        ));
    }
    let foreign_origin = || foreign_name(origin??, known?).map(str::to_owned);
    let foreign = foreign_host(&request.uri, &request.headers, known).or_else(foreign_origin);
    foreign.map_or(Ok(()), |name| Err(unknown_host(&name)))
}

fn unknown_host(name: &str) -> ApiError {
    ApiError::forbidden(format!(
        "this endpoint is not served under the host name `{name:.253}`; use an IP address or localhost, or add the name to the option api_host_names"
    ))
}

/// The name that a request is addressed to, unless the node knows it or accepts any. A request that names none is no browser's.
pub(super) fn foreign_host(
    uri: &Uri,
    headers: &HeaderMap,
    known: Option<&[String]>,
) -> Option<String> {
    let known = known?;
    let foreign = |host: &str| foreign_name(host, known).map(str::to_owned);
    // A target in absolute form overrides the header (RFC 9112, section 3.2.2).
    if let Some(host) = uri.host() {
        return foreign(host);
    }
    let mut hosts = headers.get_all(HOST).iter();
    hosts.find_map(|host| foreign(&String::from_utf8_lossy(host.as_bytes())))
}

/// The name in a `Host` header, unless it is an address, `localhost` or a known one.
pub(crate) fn foreign_name<'h>(header: &'h str, known: &[String]) -> Option<&'h str> {
    let host = match header.rsplit_once(':') {
        Some((host, port)) if port.bytes().all(|byte| byte.is_ascii_digit()) => host,
        Some(_) | None => header,
    };
    let is_ipv6 = |text: &str| {
        text.trim_matches(['[', ']'])
            .parse::<std::net::Ipv6Addr>()
            .is_ok()
    };
    // Browsers read every name of digits as an address, and never look it up.
    let is_address = host
        .bytes()
        .all(|byte| byte.is_ascii_digit() || byte == b'.')
        || is_ipv6(host)
        || is_ipv6(header);
    let name = host.trim_end_matches('.');
    let mut known = known.iter().map(String::as_str).chain(["localhost"]);
    let is_known = known.any(|known| known.trim_end_matches('.').eq_ignore_ascii_case(name));
    (!is_address && !is_known).then_some(name)
}
