//! Where backups are, and which places a node may use.

use std::path::{Component, Path, PathBuf};

use http::Uri;
use serde::{Deserialize, Serialize};
use url::Url;

use crate::error::Error;

/// No part of a location is longer.
const TEXT_BYTES_MAX: usize = 1_024;

/// A directory, or a prefix of a bucket. It has no secrets once it has passed [`Self::check`]. Field names are wire format.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Location {
    /// A directory, or `s3://BUCKET/PREFIX`.
    pub url: String,
    /// The S3 server; by default that of the credentials, or Amazon S3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// Whether requests go to `BUCKET.HOST` instead of `HOST/BUCKET`.
    #[serde(default, rename = "virtual_hosted")]
    pub is_virtual_hosted: bool,
    /// The region of the bucket; by default that of the credentials.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
}

/// The parts of a location's URL.
pub(crate) enum Place<'l> {
    Directory(&'l str),
    Bucket { bucket: &'l str, prefix: &'l str },
}

/// The library panics on an endpoint that either parser rejects.
pub(crate) fn is_url(text: &str) -> bool {
    text.parse::<Uri>().is_ok()
        && Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"))
}

/// Errors quote URLs, and tables show them.
fn check_no_secrets(url: &str) -> Result<(), Error> {
    if url.contains(['@', '?']) {
        return Err(Error::refused(
            "a URL cannot have credentials or parameters; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
        ));
    }
    Ok(())
}

pub(crate) fn check_endpoint(endpoint: &str) -> Result<(), Error> {
    check_no_secrets(endpoint)?;
    if !is_url(endpoint) {
        return Err(Error::refused(
            "the endpoint must be a URL that begins with https:// or http://",
        ));
    }
    Ok(())
}

/// Whether `text` can be a part of a host name, and cannot end one.
fn is_word(text: &str, punctuation: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || punctuation.contains(c);
    !text.is_empty() && text.chars().all(is_allowed)
}

fn is_absolute(path: &Path) -> bool {
    path.is_absolute() && path.components().all(|part| part != Component::ParentDir)
}

impl Location {
    /// A location without settings for S3.
    pub fn new(url: impl Into<String>) -> Self {
        Self {
            url: url.into(),
            ..Self::default()
        }
    }

    /// The URL of the location, for messages.
    #[must_use]
    pub fn name(&self) -> &str {
        self.url.trim_end_matches('/')
    }

    /// Whether it is a directory.
    #[must_use]
    pub fn is_directory(&self) -> bool {
        !self.url.contains("://")
    }

    /// Checks that nodes could use it, without reaching it. Call it before a location is stored or logged.
    ///
    /// # Errors
    /// It is malformed, has credentials, or is a relative path. The message does not quote it.
    pub fn check(&self) -> Result<(), Error> {
        let texts = [
            Some(&self.url),
            self.endpoint.as_ref(),
            self.region.as_ref(),
        ];
        let is_bad = |text: &String| text.len() > TEXT_BYTES_MAX || text.contains(char::is_control);
        if texts.into_iter().flatten().any(is_bad) {
            return Err(Error::refused(format!(
                "a location has at most {TEXT_BYTES_MAX} bytes, and no control characters"
            )));
        }
        match self.place()? {
            Place::Directory(path) if !is_absolute(Path::new(path)) => Err(Error::refused(
                "a location of the nodes is s3://BUCKET/PREFIX, or an absolute path without `..`",
            )),
            Place::Directory(_) | Place::Bucket { .. } => Ok(()),
        }
    }

    pub(crate) fn place(&self) -> Result<Place<'_>, Error> {
        let path = match self.url.split_once("://") {
            Some(("s3", path)) => path,
            Some(_) => {
                return Err(Error::refused(
                    "a location is a directory or s3://BUCKET/PREFIX; name the S3 server with --endpoint",
                ));
            }
            None if self.endpoint.is_some() || self.region.is_some() || self.is_virtual_hosted => {
                return Err(Error::refused(
                    "an endpoint, a region and --virtual-hosted need a location of the form s3://BUCKET/PREFIX",
                ));
            }
            None => return Ok(Place::Directory(&self.url)),
        };
        check_no_secrets(path)?;
        if let Some(endpoint) = &self.endpoint {
            check_endpoint(endpoint)?;
        }
        // Both become parts of Amazon's host names, so they could otherwise send the credentials to any server.
        if (self.region.as_deref()).is_some_and(|region| !is_word(region, "-_")) {
            return Err(Error::refused(
                "the region is invalid; write a name such as eu-west-1",
            ));
        }
        let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
        if !is_word(bucket, "-._") {
            return Err(Error::refused(
                "the bucket name is invalid; write s3://BUCKET/PREFIX",
            ));
        }
        if let Err(error) = object_store::path::Path::parse(prefix) {
            return Err(Error::refused(format!("the prefix is invalid: {error}")));
        }
        Ok(Place::Bucket { bucket, prefix })
    }
}

/// The directories that a node may use, and the S3 servers that may get its credentials besides its own. Any superuser can name a
/// location, but only the node's operator sets this.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AllowedLocations {
    directories: Vec<PathBuf>,
    endpoints: Vec<Url>,
}

impl AllowedLocations {
    /// Parses absolute directories and URLs of S3 servers, separated by commas.
    ///
    /// # Errors
    /// An entry is neither. The message does not quote it.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let mut allowed = Self::default();
        let entries = text.split(',').map(str::trim);
        for (index, entry) in entries.filter(|entry| !entry.is_empty()).enumerate() {
            if is_absolute(Path::new(entry)) {
                allowed.directories.push(entry.into());
            } else if check_endpoint(entry).is_ok() {
                allowed.endpoints.extend(Url::parse(entry));
            } else {
                return Err(Error::refused(format!(
                    "entry {} is neither an absolute directory nor the URL of an S3 server, such as https://s3.example.com",
                    index + 1
                )));
            }
        }
        Ok(allowed)
    }

    /// `own_endpoint` is the server that the node's credentials name.
    pub(crate) fn check(
        &self,
        location: &Location,
        own_endpoint: Option<&str>,
    ) -> Result<(), Error> {
        let subject = if location.is_directory() {
            let path = Path::new(&location.url);
            if is_absolute(path) && self.directories.iter().any(|one| path.starts_with(one)) {
                return Ok(());
            }
            "this directory"
        } else {
            let Some(endpoint) = &location.endpoint else {
                return Ok(());
            };
            let own = own_endpoint.and_then(|own| Url::parse(own).ok());
            let is_allowed = Url::parse(endpoint).is_ok_and(|url| {
                let mut known = self.endpoints.iter().chain(&own);
                known.any(|one| one.origin() == url.origin())
            });
            if is_allowed {
                return Ok(());
            }
            endpoint.as_str()
        };
        Err(Error::refused(format!(
            "the node may not use {subject}; add it to the option backup_allowed_locations of every node, and restart them"
        )))
    }
}
