//! The error responses of S3 servers, of which the library keeps only the status and a text.

use bytes::Bytes;
use http::header::LOCATION;
use http::{Response, StatusCode};
use serde::Deserialize;

/// No error document is longer.
const BODY_BYTES_MAX: usize = 64 << 10;

/// Of what a message quotes.
const CHARS_MAX: usize = 500;

/// These pass, although their status blames the request.
const TRANSIENT: [&str; 9] = [
    "RequestTimeout",
    "RequestTimeoutException",
    "OperationAborted",
    "ConditionalRequestConflict",
    "PriorRequestNotComplete",
    "IncompleteBody",
    "SlowDown",
    "Throttling",
    "ThrottlingException",
];

/// Its other fields may quote the key ID and the session token.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Document {
    code: String,
    message: String,
    region: Option<String>,
    endpoint: Option<String>,
}

#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(crate) struct S3Error {
    status: StatusCode,
    code: String,
    text: String,
}

/// A server's text, without what could steer a terminal.
fn printable(text: &str) -> String {
    let chars = text.trim().trim_end_matches('.').chars().take(CHARS_MAX);
    chars
        .map(|c| if c.is_control() { ' ' } else { c })
        .collect()
}

impl S3Error {
    /// `None` for a success, a missing file, and a failure of which the library can tell as much.
    pub(crate) fn of(response: &Response<Bytes>) -> Option<Self> {
        let (status, body) = (response.status(), response.body());
        if status.is_success() {
            return None;
        }
        let document: Document = Some(body)
            .filter(|body| body.len() <= BODY_BYTES_MAX)
            .and_then(|body| quick_xml::de::from_reader(&**body).ok())
            .unwrap_or_default();
        let code = printable(&document.code);
        // Servers have several codes for a missing file, but these say nothing about the file.
        let lacks_other = ["NoSuchBucket", "NoSuchAccessPoint", "KMS."]
            .iter()
            .any(|start| code.starts_with(start));
        if code.is_empty() && !status.is_redirection()
            || status == StatusCode::NOT_FOUND && !lacks_other
        {
            return None;
        }
        let mut text = format!("the server answered {status}");
        for part in [&code, &printable(&document.message)] {
            if !part.is_empty() {
                text.extend([": ", part]);
            }
        }
        let mut error = Self { status, code, text };
        if let Some(remedy) = error.remedy(response, &document) {
            error.text.extend(["; ", &remedy]);
        }
        Some(error)
    }

    fn remedy(&self, response: &Response<Bytes>, document: &Document) -> Option<String> {
        let header = |name| response.headers().get(name)?.to_str().ok();
        let region = header("x-amz-bucket-region").or(document.region.as_deref());
        let region = region.map(printable).map(|region| {
            format!("the bucket is in the region {region}, so set AWS_REGION={region}")
        });
        if self.status.is_redirection() {
            // Its parameters may have a signature.
            let target = header(LOCATION.as_str()).and_then(|url| url.split('?').next());
            let target = target.or(document.endpoint.as_deref()).map(printable);
            let target = target.map(|target| format!("it points to {target}"));
            let parts = region.into_iter().chain(target);
            let last = "redirects are not followed, so check AWS_REGION and --endpoint".to_owned();
            return Some(Vec::from_iter(parts.chain([last])).join("; "));
        }
        let remedy = match &*self.code {
            "AuthorizationHeaderMalformed"
            | "IllegalLocationConstraintException"
            | "InvalidRegion" => {
                return region.or_else(|| Some("check AWS_REGION".to_owned()));
            }
            "AccessDenied" => "check the permissions of these credentials",
            "ExpiredToken" | "InvalidToken" | "TokenRefreshRequired" => {
                "renew the credentials and AWS_SESSION_TOKEN"
            }
            "InvalidAccessKeyId" | "SignatureDoesNotMatch" => {
                "check AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
            }
            "InvalidObjectState" => "the file is in an archive storage class",
            "RequestTimeTooSkewed" => "set the clock of this machine",
            "PathStyleDomainForbidden" | "SecondLevelDomainForbidden" => "add --virtual-hosted",
            _ if self.is_transient() => "the retries failed too, so try again later",
            _ => return None,
        };
        Some(remedy.to_owned())
    }

    pub(crate) fn is_transient(&self) -> bool {
        self.status.is_server_error() && self.status != StatusCode::NOT_IMPLEMENTED
            || [StatusCode::REQUEST_TIMEOUT, StatusCode::TOO_MANY_REQUESTS].contains(&self.status)
            || TRANSIENT.contains(&&*self.code)
    }

    /// Whether a new request may succeed with renewed credentials. The library's retries would repeat the old signature.
    pub(crate) fn has_expired(&self) -> bool {
        ["ExpiredToken", "TokenRefreshRequired"].contains(&&*self.code)
    }

    pub(crate) fn is_archived(&self) -> bool {
        self.code == "InvalidObjectState"
    }

    pub(crate) fn is_missing_bucket(&self) -> bool {
        self.code == "NoSuchBucket"
    }

    /// Whether a conditional write has found an object.
    pub(crate) fn is_failed_condition(&self) -> bool {
        self.status == StatusCode::PRECONDITION_FAILED
    }

    /// Whether the server may not know a header of the request.
    pub(crate) fn may_be_unsupported(&self) -> bool {
        self.status == StatusCode::NOT_IMPLEMENTED || self.may_want_checksum()
    }

    /// Whether an upload may have been refused for want of a checksum, as with Object Lock. Servers have no common code for that.
    pub(crate) fn may_want_checksum(&self) -> bool {
        self.status == StatusCode::BAD_REQUEST && !self.is_transient() && !self.has_expired()
    }
}
