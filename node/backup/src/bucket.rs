//! Opens a prefix of an S3 bucket.

use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, Checksum};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{BackoffConfig, RetryConfig};

use crate::credentials::{self, is_url, variable};
use crate::http::Http;
use crate::repository::Repository;
use crate::storage_class::ListedClasses;

/// Together about a minute. With its defaults, the library gives up within seconds.
const RETRIES_MAX: usize = 20;
const BACKOFF_MIN: Duration = Duration::from_secs(1);

/// The flags for S3.
pub(crate) struct BucketOptions<'a> {
    pub(crate) endpoint: Option<&'a str>,
    pub(crate) uses_instance_credentials: bool,
    pub(crate) is_virtual_hosted: bool,
}

/// As the library's `from_env`, without the variables that are empty.
fn from_variables() -> AmazonS3Builder {
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    let settings = names
        .filter(|name| name.starts_with("AWS_"))
        .filter_map(|name| Some((name.to_ascii_lowercase().parse().ok()?, variable(&name)?)));
    settings.fold(AmazonS3Builder::new(), |builder, (key, value)| {
        builder.with_config(key, value)
    })
}

/// Puts the bucket into the host name, if that is asked for. The library would leave it out of an endpoint's URLs altogether.
fn with_style(
    builder: AmazonS3Builder,
    endpoint: Option<&str>,
    bucket: &str,
    has_flag: bool,
) -> Result<AmazonS3Builder, String> {
    let by_variable = builder.get_config_value(&Key::VirtualHostedStyleRequest);
    let by_variable = by_variable.is_some_and(|value| {
        ["1", "true", "on", "yes", "y"].contains(&&*value.to_ascii_lowercase())
    });
    if !has_flag && !by_variable {
        return Ok(builder);
    }
    let builder = builder.with_virtual_hosted_style_request(true);
    let Some(endpoint) = endpoint else {
        return Ok(builder);
    };
    let unfit = || {
        format!(
            "virtual-hosted requests go to {bucket}.HOST, so the endpoint needs a host name, not an IP address"
        )
    };
    let mut url = url::Url::parse(endpoint).map_err(|_| unfit())?;
    let host = url.domain().ok_or_else(unfit)?.to_owned();
    // Users of the library's variable have written the bucket into the endpoint.
    let has_bucket = format!("{host}.").starts_with(&format!("{bucket}."));
    if has_flag || !has_bucket {
        url.set_host(Some(&format!("{bucket}.{host}")))
            .map_err(|_| unfit())?;
    }
    Ok(builder.with_config(Key::S3Endpoint, url.as_str().trim_end_matches('/')))
}

/// `path` is `BUCKET/PREFIX`.
pub(crate) fn open(path: &str, options: &BucketOptions<'_>) -> Result<Repository, String> {
    let mut builder = from_variables();
    if let Some(endpoint) = options.endpoint {
        builder = builder.with_config(Key::S3Endpoint, endpoint);
    }
    let value = |key| builder.get_config_value(&key);
    let endpoint = value(Key::S3Endpoint).or_else(|| value(Key::Endpoint));
    let endpoint = endpoint.as_deref();
    // Errors quote URLs.
    if endpoint
        .into_iter()
        .chain([path])
        .any(|url| url.contains(['@', '?']))
    {
        return Err("a URL cannot have credentials or parameters; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY".to_owned());
    }
    if endpoint.is_some_and(|url| !is_url(url)) {
        return Err("the endpoint must be a URL that begins with https:// or http://".to_owned());
    }
    let (builder, container) = credentials::choose(builder, options.uses_instance_credentials)?;
    let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
    if bucket.is_empty()
        || !bucket
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
    {
        return Err("the bucket name is invalid; write s3://BUCKET/PREFIX".to_owned());
    }
    let prefix = Path::parse(prefix).map_err(|error| format!("the prefix is invalid: {error}"))?;
    let classes = ListedClasses::default();
    let builder = with_style(builder, endpoint, bucket, options.is_virtual_hosted)?
        .with_bucket_name(bucket)
        .with_allow_http(true)
        // Not every server has it, and files are deleted one by one anyway.
        .with_disable_bulk_delete(true)
        .with_retry(RetryConfig {
            max_retries: RETRIES_MAX,
            backoff: BackoffConfig {
                init_backoff: BACKOFF_MIN,
                ..BackoffConfig::default()
            },
            ..RetryConfig::default()
        })
        .with_http_connector(Http::new(classes.clone(), container));
    let plain = builder.clone().build().map_err(|error| error.to_string())?;
    let with_checksums = builder
        .with_credentials(Arc::clone(plain.credentials()))
        .with_checksum_algorithm(Checksum::SHA256)
        .build()
        .map_err(|error| error.to_string())?;
    let [plain, with_checksums] =
        [plain, with_checksums].map(|store| Box::new(PrefixStore::new(store, prefix.clone())));
    Ok(Repository::new(plain, &format!("s3://{path}")).on_s3(with_checksums, classes))
}
