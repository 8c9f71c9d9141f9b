//! The certificate authorities of a provider.

use std::path::Path;

use node_tls::{HttpsTls, SYSTEM_BUNDLES};

use crate::small_file;

/// Reads a truststore, or the system's if there is none.
pub(crate) fn load(truststore: Option<&Path>) -> Result<HttpsTls, String> {
    let mut bundles = SYSTEM_BUNDLES.into_iter().map(Path::new);
    let path = truststore
        .or_else(|| bundles.find(|path| path.exists()))
        .ok_or("the system has no CA bundle; set a truststore")?;
    HttpsTls::new(&small_file::read(path)?)
        .map_err(|error| format!("cannot use {}: {error}", path.display()))
}
