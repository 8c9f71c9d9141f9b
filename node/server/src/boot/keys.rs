//! Loads the master keys and opens the keyring, before anything reads the data directory.

use std::sync::Arc;

use backend::Factory;
use node_config::Config;
use node_env::{Env, KeyHolder, KeySource};
use node_storage::{KeyringFile, Storage};

use super::losses::refusal;
use crate::error::{BootContext as _, BootError};
use crate::options::NodeOptions;

/// The master keys of the node, if it encrypts its data at rest.
pub(super) async fn load(env: &Env, config: &Config) -> Result<Option<Arc<KeyHolder>>, BootError> {
    let options = &config.options;
    let command = options.encryption_key_command.clone();
    let file = options.encryption_key_file.clone();
    let Some(source) = KeySource::of(file, command.map(|text| text.0)) else {
        return Ok(None);
    };
    let loaded = KeyHolder::load(env, source).await;
    loaded.map(Some).context("load the master keys")
}

/// Gives `env` the keyring, so it comes before any part of the node takes a clone of that.
pub(super) fn open_keyring(
    env: &mut Env,
    options: &NodeOptions,
    factory: &dyn Factory,
    keys: Option<&KeyHolder>,
) -> Result<Option<Arc<KeyringFile>>, BootError> {
    const ACTION: &str = "open the data directory";
    Storage::repair_format_files(env, &options.storage, factory)
        .map_err(|error| refusal(ACTION, &error))?;
    let Some(masters) = keys.map(KeyHolder::latest) else {
        KeyringFile::check_absent(env, &options.storage.directory).context(ACTION)?;
        return Ok(None);
    };
    let file = KeyringFile::open(env, &options.storage, factory, &masters).context(ACTION)?;
    env.keyring = Some(Arc::clone(file.keyring()));
    Ok(Some(Arc::new(file)))
}
