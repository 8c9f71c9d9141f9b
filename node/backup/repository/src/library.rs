//! The requests and errors of `object_store` that directories and buckets have in common.

use std::io;

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use object_store::path::Path;
use object_store::{GetOptions, ObjectMeta, ObjectStore};

use crate::error::{Error, Fault};
use crate::http::{BytesMax, TooLong};
use crate::s3_error::S3Error;
use crate::storage_class::StorageClass;
use crate::store::Object;

/// `EBADMSG` and `EUCLEAN`, with which file systems report a bad block.
const BAD_BLOCK: [i32; 2] = [74, 117];

/// A disk reports a bad block with it, and a soft NFS mount an outage.
const EIO: i32 = 5;

const REFUSALS: [io::ErrorKind; 4] = [
    io::ErrorKind::PermissionDenied,
    io::ErrorKind::QuotaExceeded,
    io::ErrorKind::ReadOnlyFilesystem,
    io::ErrorKind::StorageFull,
];

/// The cause of that type, among those that the library has wrapped.
pub(crate) fn cause<T: std::error::Error + 'static>(error: &object_store::Error) -> Option<&T> {
    std::iter::successors(std::error::Error::source(error), |&error| error.source())
        .find_map(|error| error.downcast_ref())
}

pub(crate) fn fault_of(error: &io::Error) -> Fault {
    if (error.raw_os_error()).is_some_and(|code| BAD_BLOCK.contains(&code)) {
        Fault::Unusable
    } else if REFUSALS.contains(&error.kind()) {
        Fault::Refused
    } else {
        Fault::Unreachable
    }
}

pub(crate) fn failure(error: &object_store::Error) -> Error {
    if cause::<TooLong>(error).is_some() {
        return Error::too_long();
    }
    if let Some(why) = cause::<S3Error>(error) {
        return if why.is_missing_bucket() {
            Error::refused(
                "the bucket does not exist; check its name, or create it if it is for new backups",
            )
        } else if why.is_archived() {
            Error::new(Fault::Archived, why.to_string())
        } else if why.is_transient() || why.has_expired() {
            Error::new(Fault::Unreachable, why.to_string())
        } else {
            Error::refused(why.to_string())
        };
    }
    let fault = if matches!(
        error,
        object_store::Error::PermissionDenied { .. } | object_store::Error::Unauthenticated { .. }
    ) {
        Fault::Refused
    } else {
        cause::<io::Error>(error).map_or(Fault::Unreachable, fault_of)
    };
    // After its message, even a malformed error of an S3 server may quote the key ID and the session token.
    let why = error.to_string();
    Error::new(fault, why.split("</Message>").next().unwrap_or_default())
}

/// Only the read of an object takes `EIO` for a fault of that object, so that a restore turns to another replica.
pub(crate) fn read_failure(error: &object_store::Error) -> Error {
    let mut failed = failure(error);
    if cause::<io::Error>(error).and_then(io::Error::raw_os_error) == Some(EIO) {
        failed.fault = Fault::Unusable;
    }
    failed
}

pub(crate) fn path(name: &str) -> Result<Path, Error> {
    Path::parse(name).map_err(|error| Error::refused(format!("the name is invalid: {error}")))
}

pub(crate) fn object(meta: &ObjectMeta) -> Object {
    Object {
        name: meta.location.to_string(),
        bytes: meta.size,
        modified: meta.last_modified.timestamp(),
        class: StorageClass::Standard,
    }
}

pub(crate) async fn get(
    store: &dyn ObjectStore,
    name: &str,
    bytes_max: usize,
) -> Result<Option<Bytes>, Error> {
    let (path, mut options) = (path(name)?, GetOptions::default());
    options.extensions.insert(BytesMax(bytes_max));
    let file = match store.get_opts(&path, options).await {
        Ok(file) => file,
        Err(object_store::Error::NotFound { .. }) => return Ok(None),
        Err(error) => return Err(read_failure(&error)),
    };
    if file.meta.size > bytes_max as u64 {
        return Err(Error::too_long());
    }
    let bytes = file.bytes().await;
    bytes.map(Some).map_err(|error| read_failure(&error))
}

pub(crate) async fn head(store: &dyn ObjectStore, name: &str) -> Result<Option<Object>, Error> {
    let path = path(name)?;
    match store
        .get_opts(&path, GetOptions::new().with_head(true))
        .await
    {
        Ok(file) => Ok(Some(object(&file.meta))),
        Err(object_store::Error::NotFound { .. }) => Ok(None),
        Err(error) => Err(failure(&error)),
    }
}

pub(crate) async fn delete(store: &dyn ObjectStore, name: &str) -> Result<(), Error> {
    let paths = stream::iter([Ok(path(name)?)]).boxed();
    let mut deleted = store.delete_stream(paths);
    match deleted.next().await {
        None | Some(Ok(_) | Err(object_store::Error::NotFound { .. })) => Ok(()),
        Some(Err(error)) => Err(failure(&error)),
    }
}
