//! A prefix of an S3 bucket as a store.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::{StreamExt as _, future, stream};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key, Checksum};
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{BackoffConfig, ObjectMeta, ObjectStore, PutMode, RetryConfig};

use crate::credentials::{self, Credentials};
use crate::error::Error;
use crate::http::Http;
use crate::library::{self, cause, failure};
use crate::location::{Location, check_endpoint};
use crate::renewal::Renewal;
use crate::s3_error::S3Error;
use crate::storage_class::ListedClasses;
use crate::store::{Conditional, Listing, Object, Store};

/// Together about a minute. With its defaults, the library gives up within seconds.
const RETRIES_MAX: usize = 20;
const BACKOFF_MIN: Duration = Duration::from_secs(1);

/// Amazon reserves these endings for the directory buckets of S3 Express and their access points.
const EXPRESS_ENDINGS: [&str; 2] = ["--x-s3", "--xa-s3"];

pub(crate) struct Bucket {
    plain: Box<dyn ObjectStore>,
    /// The same bucket, with a checksum header on each upload. Object Lock requires that, and some servers refuse it.
    with_checksums: Box<dyn ObjectStore>,
    needs_checksums: AtomicBool,
    prefix: Path,
    classes: ListedClasses,
    renewal: Arc<Renewal>,
}

/// The library's own output would show the key ID.
impl fmt::Debug for Bucket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Bucket({})", self.prefix)
    }
}

fn is_switched_on(builder: &AmazonS3Builder, key: Key) -> bool {
    let value = builder.get_config_value(&key);
    value.is_some_and(|value| {
        ["1", "true", "on", "yes", "y"].contains(&&*value.to_ascii_lowercase())
    })
}

/// Prunes decide from the order of a listing what they delete. `last` is the name before that of `object`, and moves on.
fn check_order(last: &mut String, object: &Object) -> Result<(), Error> {
    if object.name >= *last {
        last.clone_from(&object.name);
        return Ok(());
    }
    // Consoles store a folder as an empty object, from whose name the library strips the last `/`.
    let folder = format!("{}/", object.name);
    if object.bytes == 0 && folder >= *last {
        *last = folder;
        return Ok(());
    }
    Err(Error::refused(format!(
        "the server has listed {} after {last}; backups need a server that lists names in ascending order",
        object.name
    )))
}

/// Puts the bucket into the host name, if that is asked for. The library would leave it out of an endpoint's URLs altogether.
fn with_style(
    builder: AmazonS3Builder,
    endpoint: Option<&str>,
    bucket: &str,
    has_flag: bool,
) -> Result<AmazonS3Builder, String> {
    if !has_flag && !is_switched_on(&builder, Key::VirtualHostedStyleRequest) {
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

impl Bucket {
    /// `bucket` and `prefix` are the checked parts of `location`.
    pub(crate) fn open(
        bucket: &str,
        prefix: &str,
        location: &Location,
        credentials: &Credentials,
    ) -> Result<Self, String> {
        let mut builder = credentials.builder();
        if EXPRESS_ENDINGS.into_iter().any(|end| bucket.ends_with(end))
            || is_switched_on(&builder, Key::S3Express)
        {
            return Err("the directory buckets of S3 Express do not list names in order; use a general purpose bucket, and do not set AWS_S3_EXPRESS".to_owned());
        }
        if let Some(endpoint) = &location.endpoint {
            builder = builder.with_config(Key::S3Endpoint, endpoint.as_str());
        }
        if let Some(region) = &location.region {
            builder = builder.with_config(Key::Region, region.as_str());
        }
        let value = |key| builder.get_config_value(&key);
        let endpoint = value(Key::S3Endpoint).or_else(|| value(Key::Endpoint));
        let endpoint = endpoint.as_deref();
        if let Some(endpoint) = endpoint {
            check_endpoint(endpoint)?;
        }
        let (mut builder, container) = credentials::choose(builder, credentials)?;
        let renewal = Arc::new(Renewal::new(credentials));
        if credentials.file_of_keys().is_some() {
            builder = builder.with_credentials(Arc::<Renewal>::clone(&renewal));
        }
        let (prefix, classes) = (library::path(prefix)?, ListedClasses::default());
        let builder = with_style(builder, endpoint, bucket, location.is_virtual_hosted)?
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
            .with_http_connector(Http::new(classes.clone(), container, credentials));
        let failed = |error: object_store::Error| credentials.redact(error.to_string());
        let plain = builder.clone().build().map_err(failed)?;
        let with_checksums = builder
            .with_credentials(Arc::clone(plain.credentials()))
            .with_checksum_algorithm(Checksum::SHA256)
            .build()
            .map_err(failed)?;
        Ok(Self {
            plain: Box::new(PrefixStore::new(plain, prefix.clone())),
            with_checksums: Box::new(PrefixStore::new(with_checksums, prefix.clone())),
            needs_checksums: AtomicBool::new(false),
            prefix,
            classes,
            renewal,
        })
    }

    async fn upload(&self, path: &Path, bytes: Bytes, mode: PutMode) -> object_store::Result<()> {
        let mut first_error = None;
        if !self.needs_checksums.load(Ordering::Relaxed) {
            let (payload, options) = (bytes.clone().into(), mode.clone().into());
            match self.plain.put_opts(path, payload, options).await {
                Err(error) if cause(&error).is_some_and(S3Error::may_want_checksum) => {
                    first_error = Some(error);
                }
                written => return written.map(drop),
            }
        }
        let (payload, options) = (bytes.into(), mode.into());
        match self.with_checksums.put_opts(path, payload, options).await {
            Ok(_) => {
                self.needs_checksums.store(true, Ordering::Relaxed);
                Ok(())
            }
            Err(error) if finds_object(&error) => Err(error),
            // If a checksum does not help, the first error has the cause.
            Err(error) => Err(first_error.unwrap_or(error)),
        }
    }
}

fn finds_object(error: &object_store::Error) -> bool {
    matches!(error, object_store::Error::AlreadyExists { .. })
        || cause(error).is_some_and(S3Error::is_failed_condition)
}

#[async_trait]
impl Store for Bucket {
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), Error> {
        let path = library::path(name)?;
        let written = self.upload(&path, bytes, PutMode::Overwrite).await;
        written.map_err(|error| self.renewal.note_failure(failure(&error)))
    }

    async fn put_if_absent(&self, name: &str, bytes: Bytes) -> Result<Conditional, Error> {
        let path = library::path(name)?;
        match self.upload(&path, bytes, PutMode::Create).await {
            Ok(()) => Ok(Conditional::Written),
            Err(error) if finds_object(&error) => Ok(Conditional::Exists),
            Err(object_store::Error::NotImplemented { .. }) => Ok(Conditional::Unsupported),
            Err(error) if cause(&error).is_some_and(S3Error::may_be_unsupported) => {
                Ok(Conditional::Unsupported)
            }
            Err(error) => Err(self.renewal.note_failure(failure(&error))),
        }
    }

    async fn get(&self, name: &str, bytes_max: usize) -> Result<Option<Bytes>, Error> {
        let read = library::get(&*self.plain, name, bytes_max).await;
        read.map_err(|error| self.renewal.note_failure(error))
    }

    async fn head(&self, name: &str) -> Result<Option<Object>, Error> {
        let found = library::head(&*self.plain, name).await;
        found.map_err(|error| self.renewal.note_failure(error))
    }

    async fn delete(&self, name: &str) -> Result<(), Error> {
        let deleted = library::delete(&*self.plain, name).await;
        deleted.map_err(|error| self.renewal.note_failure(error))
    }

    fn list(&self, folder: &str, after: Option<&str>) -> Listing {
        let files = match (library::path(folder), after.map(library::path).transpose()) {
            (Ok(folder), Ok(None)) => self.plain.list(Some(&folder)),
            (Ok(folder), Ok(Some(after))) => self.plain.list_with_offset(Some(&folder), &after),
            (Err(error), _) | (_, Err(error)) => return stream::iter([Err(error)]).boxed(),
        };
        let (classes, renewal) = (self.classes.clone(), Arc::clone(&self.renewal));
        let (prefix, after) = (
            self.prefix.to_string(),
            after.unwrap_or_default().to_owned(),
        );
        let mut last = String::new();
        let convert = move |file: object_store::Result<ObjectMeta>| {
            future::ready(match file {
                Ok(file) => {
                    let mut object = library::object(&file);
                    let key = format!("{prefix}/{}", object.name);
                    object.class = classes.get(key.trim_start_matches('/'));
                    match check_order(&mut last, &object) {
                        // Not every server knows the offset.
                        Ok(()) => (object.name > after).then_some(Ok(object)),
                        Err(error) => Some(Err(error)),
                    }
                }
                Err(error) => Some(Err(renewal.note_failure(failure(&error)))),
            })
        };
        files.filter_map(convert).boxed()
    }
}
