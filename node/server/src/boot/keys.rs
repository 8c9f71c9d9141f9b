//! Opens the keyring, before anything reads the data directory.

use std::sync::Arc;

use backend::Factory;
use node_config::Config;
use node_env::{Env, KeySource};
use node_storage::{KeyringFile, Storage};

use super::losses::refusal;
use crate::error::{BootContext as _, BootError};
use crate::options::NodeOptions;

/// Where the master keys of the node come from, if it encrypts its data at rest.
pub(super) fn key_source(config: &Config) -> Option<KeySource> {
    let options = &config.options;
    let command = options.encryption_key_command.clone();
    KeySource::of(
        options.encryption_key_file.clone(),
        command.map(|text| text.0),
    )
}

/// Gives `env` the keyring, so it comes before any part of the node takes a clone of that.
pub(super) async fn open_keyring(
    env: &mut Env,
    options: &NodeOptions,
    factory: &dyn Factory,
) -> Result<Option<Arc<KeyringFile>>, BootError> {
    const ACTION: &str = "open the data directory";
    Storage::repair_format_files(env, &options.storage, factory)
        .map_err(|error| refusal(ACTION, &error))?;
    let Some(source) = key_source(&options.config) else {
        KeyringFile::check_absent(env, &options.storage.directory).context(ACTION)?;
        return Ok(None);
    };
    let masters = source.fetch(env).await.context("load the master keys")?;
    let file = KeyringFile::open(env, &options.storage, factory, &masters).context(ACTION)?;
    env.keyring = Some(Arc::clone(file.keyring()));
    Ok(Some(Arc::new(file)))
}
