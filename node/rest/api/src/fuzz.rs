//! The parsers of HTTP headers and of requests for reports, for `tests/fuzz`.

use node_api_types::Credentials;
use node_api_types::reports::{Report, Selection};

use crate::metrics::MetricsFormat;
use crate::rest::cross_site::foreign_name;

/// Reads any bytes as `Authorization`, as `Accept`, as `Host`, and as a peer's request for a report.
///
/// # Panics
/// A parser has a fault.
pub fn headers(bytes: &[u8]) {
    if let Some(credentials) = Credentials::parse(bytes) {
        let again = Credentials::parse(credentials.header().as_bytes());
        assert_eq!(again, Some(credentials));
    }
    if let Ok(request) = serde_json::from_slice::<(Report, Selection)>(bytes) {
        assert_eq!(
            serde_json::from_value(serde_json::json!(request)).ok(),
            Some(request)
        );
    }
    let accept = String::from_utf8_lossy(bytes);
    assert!(foreign_name(&format!("{accept}.example:80"), &[]).is_some());
    assert!(foreign_name(&accept, &[]).is_none_or(|name| accept.starts_with(name)));
    if MetricsFormat::negotiate([&*accept]) == MetricsFormat::OpenMetrics {
        assert!(accept.to_ascii_lowercase().contains("openmetrics-text"));
    }
}
