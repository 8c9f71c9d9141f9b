//! Opens real directories and buckets.

use std::path::PathBuf;
use std::sync::Arc;

use async_trait::async_trait;
use encryption::{OsRandom, Random};

use crate::bucket::Bucket;
use crate::credentials::Credentials;
use crate::directory::{Directory, blocking};
use crate::error::Error;
use crate::location::{AllowedLocations, Location, Place};
use crate::store::{Store, Stores};

/// Opens a location, and sends no request yet. In a directory it first creates the folders of `create`, where an empty name
/// stands for the directory itself. It blocks.
///
/// # Errors
/// The location or the credentials are invalid, or the directory cannot be opened.
pub fn open_store(
    location: &Location,
    credentials: &Credentials,
    create: &[&str],
) -> Result<Arc<dyn Store>, Error> {
    match location.place()? {
        Place::Directory(path) => Ok(Arc::new(Directory::open(path, create)?)),
        Place::Bucket { bucket, prefix } => {
            let bucket = Bucket::open(bucket, prefix, location, credentials);
            Ok(Arc::new(bucket.map_err(Error::refused)?))
        }
    }
}

/// The stores that the options of a node let it reach.
#[derive(Clone, Debug, Default)]
pub struct RealStores {
    /// A file of AWS variables, which is read when a bucket is opened, and then each minute. Without it, those of the
    /// environment count.
    pub credentials_file: Option<PathBuf>,
    /// Whether the node may ask the cloud's instance, container or web identity service.
    pub uses_instance_credentials: bool,
    /// Where the node may go.
    pub allowed: AllowedLocations,
}

impl RealStores {
    /// Reads the credentials. It blocks.
    ///
    /// # Errors
    /// The file cannot be read, or is malformed.
    pub fn credentials(&self) -> Result<Credentials, Error> {
        let Some(path) = &self.credentials_file else {
            let credentials = Credentials::from_environment(self.uses_instance_credentials);
            return Ok(credentials.of_node());
        };
        Credentials::read(path, self.uses_instance_credentials)
    }

    fn open_blocking(&self, location: &Location, creates: bool) -> Result<Arc<dyn Store>, Error> {
        let credentials = if location.is_directory() {
            Credentials::default()
        } else {
            self.credentials()?
        };
        let allowed = self.allowed.check(location, credentials.endpoint());
        allowed.map_err(|error| error.about(location.name()))?;
        let create: &[&str] = if creates { &[""] } else { &[] };
        open_store(location, &credentials, create)
    }
}

#[async_trait]
impl Stores for RealStores {
    async fn open(&self, location: &Location, creates: bool) -> Result<Arc<dyn Store>, Error> {
        let (stores, location) = (self.clone(), location.clone());
        blocking(move || stores.open_blocking(&location, creates)).await
    }

    fn random(&self) -> Arc<dyn Random> {
        Arc::new(OsRandom)
    }
}
