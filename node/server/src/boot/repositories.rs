//! Builds the handle with which the node opens backup locations.

use std::sync::Arc;

use node_config::Config;
use node_env::{Env, KeyHolder, KeySource};
use node_repository::{AllowedLocations, RealStores, Repositories, Resources, Stores};

use crate::error::{BootContext as _, BootError};
use crate::options::NodeOptions;

const SHARDS_PER_THREAD: usize = 4;
const THREADS_MAX: usize = 8;

/// The requests to a location may hold this part of `memory`, within these bounds.
const MEMORY_DIVISOR: u64 = 32;
const BYTES_MIN: usize = 8 << 20;
const BYTES_MAX: usize = 256 << 20;

fn real_stores(config: &Config) -> Result<Arc<dyn Stores>, BootError> {
    let options = &config.options;
    let allowed = options.backup_allowed_locations.as_deref();
    let stores = RealStores {
        credentials_file: options.backup_credentials_file.clone(),
        uses_instance_credentials: options.backup_instance_credentials,
        allowed: AllowedLocations::parse(allowed.unwrap_or_default())
            .context("use backup_allowed_locations")?,
    };
    if stores.credentials_file.is_some() {
        stores
            .credentials()
            .context("use backup_credentials_file")?;
    }
    Ok(Arc::new(stores))
}

/// Checks the options and loads the keys, so that a mistake stops the start and not a later backup. It reaches no location.
pub(super) async fn prepare(
    env: &Env,
    options: &NodeOptions,
    node_keys: Option<&Arc<KeyHolder>>,
) -> Result<Repositories, BootError> {
    let config = &options.config;
    let stores = match &options.backup_stores {
        Some(stores) => Arc::clone(stores),
        None => real_stores(config)?,
    };
    let command = config.options.backup_encryption_key_command.clone();
    let own = KeySource::of(
        config.options.backup_encryption_key_file.clone(),
        command.map(|text| text.0),
    );
    // The backups of a node that is encrypted at rest must not be in the clear by accident.
    let keys = match own {
        Some(source) => {
            let loaded = KeyHolder::load(env, source).await;
            Some(loaded.context("load the master keys of backups")?)
        }
        None => node_keys.cloned(),
    };
    let bytes = usize::try_from(config.memory().0 / MEMORY_DIVISOR).unwrap_or(BYTES_MAX);
    let resources = Resources {
        threads: (options.storage.shards as usize / SHARDS_PER_THREAD).clamp(1, THREADS_MAX),
        bytes_in_flight: bytes.clamp(BYTES_MIN, BYTES_MAX),
    };
    Ok(Repositories::new(env, stores, keys, resources))
}
