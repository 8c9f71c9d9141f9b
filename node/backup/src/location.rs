//! Opens a directory or a bucket.

use std::fs::{DirBuilder, File};
use std::os::unix::fs::DirBuilderExt as _;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{BackoffConfig, ObjectStore, RetryConfig};

use crate::http::Http;
use crate::repository::FOLDERS;

/// Together about a minute. With its defaults, the library gives up within seconds.
const RETRIES_MAX: usize = 20;
const BACKOFF_MIN: Duration = Duration::from_secs(1);

/// The library's files are readable by all, and have all data and password hashes. It syncs only the directories that it creates.
fn create_private(directory: &std::path::Path) -> std::io::Result<()> {
    let Some(parent) = directory.parent().filter(|_| !directory.exists()) else {
        return Ok(());
    };
    create_private(parent)?;
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(directory)?;
    File::open(parent)?.sync_all()
}

/// Where backups are, as the command line says.
pub(crate) struct Location<'a> {
    pub(crate) name: &'a str,
    pub(crate) endpoint: Option<&'a str>,
    pub(crate) uses_instance_credentials: bool,
}

impl Location<'_> {
    pub(crate) fn open(&self, creates: bool) -> Result<Box<dyn ObjectStore>, String> {
        match self.name.split_once("://") {
            Some(("s3", path)) => self.open_bucket(path),
            Some(_) => Err("a location is a directory or s3://BUCKET/PREFIX; name the S3 server with --endpoint".to_owned()),
            None if self.endpoint.is_some() || self.uses_instance_credentials => Err("--endpoint and --instance-credentials need a location of the form s3://BUCKET/PREFIX".to_owned()),
            None => {
                let failed = |error: &dyn std::error::Error| format!("cannot open the directory {}: {error}", self.name);
                if creates {
                    let root = std::path::absolute(self.name).map_err(|error| failed(&error))?;
                    for folder in FOLDERS {
                        create_private(&root.join(folder)).map_err(|error| failed(&error))?;
                    }
                }
                std::fs::read_dir(self.name).map_err(|error| failed(&error))?;
                let store = LocalFileSystem::new_with_prefix(self.name).map_err(|error| failed(&error))?;
                Ok(Box::new(store.with_fsync(true)))
            }
        }
    }

    fn open_bucket(&self, path: &str) -> Result<Box<dyn ObjectStore>, String> {
        let mut builder = AmazonS3Builder::from_env();
        if let Some(endpoint) = self.endpoint {
            builder = builder.with_config(AmazonS3ConfigKey::S3Endpoint, endpoint);
        }
        let value = |key| builder.get_config_value(&key);
        let endpoint =
            value(AmazonS3ConfigKey::S3Endpoint).or_else(|| value(AmazonS3ConfigKey::Endpoint));
        // Errors quote URLs.
        if endpoint
            .as_deref()
            .into_iter()
            .chain([path])
            .any(|url| url.contains(['@', '?']))
        {
            return Err("a URL cannot have credentials or parameters; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY".to_owned());
        }
        let is_url = |url: &str| {
            url.parse::<http::Uri>().is_ok()
                && url::Url::parse(url).is_ok_and(|url| matches!(url.scheme(), "http" | "https"))
        };
        if endpoint.is_some_and(|url| !is_url(&url)) {
            return Err(
                "the endpoint must be a URL that begins with https:// or http://".to_owned(),
            );
        }
        // Without keys, the library would ask the metadata service of whatever network this is.
        let has_keys = [
            AmazonS3ConfigKey::AccessKeyId,
            AmazonS3ConfigKey::SecretAccessKey,
        ]
        .map(value)
        .iter()
        .all(|key| key.as_ref().is_some_and(|key| !key.is_empty()));
        if has_keys == self.uses_instance_credentials {
            return Err("S3 needs either AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or --instance-credentials".to_owned());
        }
        let in_headers = [
            AmazonS3ConfigKey::AccessKeyId,
            AmazonS3ConfigKey::Token,
            AmazonS3ConfigKey::Region,
        ]
        .map(value);
        if in_headers
            .iter()
            .flatten()
            .any(|text| !text.bytes().all(|byte| byte.is_ascii_graphic()))
        {
            return Err("AWS_ACCESS_KEY_ID, AWS_SESSION_TOKEN or AWS_REGION has a space, a line break or a character outside of ASCII".to_owned());
        }
        let (bucket, prefix) = path.split_once('/').unwrap_or((path, ""));
        if bucket.is_empty()
            || !bucket
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
        {
            return Err("the bucket name is invalid; write s3://BUCKET/PREFIX".to_owned());
        }
        let prefix =
            Path::parse(prefix).map_err(|error| format!("the prefix is invalid: {error}"))?;
        let store = builder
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
            .with_http_connector(Http::default())
            .build();
        Ok(Box::new(PrefixStore::new(
            store.map_err(|error| error.to_string())?,
            prefix,
        )))
    }
}
