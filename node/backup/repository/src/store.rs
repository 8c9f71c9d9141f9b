//! The interface of directories, buckets and the simulator's memory. A store keeps bytes as they are given.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use encryption::Random;
use futures_util::stream::BoxStream;

use crate::error::Error;
use crate::location::Location;
use crate::storage_class::StorageClass;

/// The longest object. It is written and read as a whole, so data belongs in much smaller ones.
pub const OBJECT_BYTES_MAX: usize = 1 << 30;

/// What a listing says of an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Object {
    /// The whole name of the object within the location, such as `chunks/3f/3f01`.
    pub name: String,
    /// The length of the object.
    pub bytes: u64,
    /// When it was written, in seconds since the epoch on the clock of the store.
    pub modified: i64,
    /// Only a listing of S3 shows another class than the standard one.
    pub class: StorageClass,
}

/// Objects in the order of their names. It holds one page at a time, and is of no use after an error.
pub type Listing = BoxStream<'static, Result<Object, Error>>;

/// The result of a write that must not replace an object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conditional {
    /// The object is written. Some S3 servers ignore the condition, and say this although they have replaced one.
    Written,
    /// An object has that name. It may be that of this very call, if a request was repeated.
    Exists,
    /// The store has no conditional writes, and nothing is written.
    Unsupported,
}

/// The objects of one location. Names have parts that are separated by `/`, and errors do not repeat them.
#[async_trait]
pub trait Store: Debug + Send + Sync {
    /// Writes or replaces an object, atomically and durably.
    async fn put(&self, name: &str, bytes: Bytes) -> Result<(), Error>;

    /// Writes an object unless one has that name.
    async fn put_if_absent(&self, name: &str, bytes: Bytes) -> Result<Conditional, Error>;

    /// Reads an object. One that is longer than `bytes_max` counts as damaged.
    async fn get(&self, name: &str, bytes_max: usize) -> Result<Option<Bytes>, Error>;

    /// Describes an object without reading it.
    async fn head(&self, name: &str) -> Result<Option<Object>, Error>;

    /// Deletes an object, which need not exist.
    async fn delete(&self, name: &str) -> Result<(), Error>;

    /// The objects at any depth below `folder` whose names are greater than `after`. Nothing happens before the first poll.
    fn list(&self, folder: &str, after: Option<&str>) -> Listing;

    /// As [`Self::list`], and also removes what deletions and interrupted writes have left on its way long ago.
    fn list_and_clean(&self, folder: &str, after: Option<&str>) -> Listing {
        self.list(folder, after)
    }
}

/// The stores that one node can reach.
#[async_trait]
pub trait Stores: Debug + Send + Sync {
    /// Opens a location. If it `creates`, a directory need not exist.
    async fn open(&self, location: &Location, creates: bool) -> Result<Arc<dyn Store>, Error>;

    /// The source of data keys and salts.
    fn random(&self) -> Arc<dyn Random>;
}
