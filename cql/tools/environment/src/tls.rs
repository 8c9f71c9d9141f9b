//! Reads the certificates and keys that the flags name.

use std::path::Path;

use cql_client::{Tls, Verify};
use node_tls::{CqlClientTls, SYSTEM_BUNDLES, Verification};

fn read(path: &Path) -> Result<(String, Vec<u8>), String> {
    let name = path.display().to_string();
    let bytes = std::fs::read(path).map_err(|error| format!("cannot read {name}: {error}"))?;
    Ok((name, bytes))
}

fn borrowed((name, bytes): &(String, Vec<u8>)) -> (&str, &[u8]) {
    (name, bytes)
}

/// A certificate may name `host` in place of the address that is dialled.
pub(crate) fn client_tls(tls: &Tls, host: &str) -> Result<CqlClientTls, String> {
    let system = || {
        SYSTEM_BUNDLES
            .iter()
            .map(Path::new)
            .find(|path| path.exists())
    };
    let authorities = tls.authorities.as_deref().or_else(system);
    let authorities = authorities.map(read).transpose()?;
    let identity = match &tls.identity {
        Some((certificate, key)) => Some([read(certificate)?, read(key)?]),
        None => None,
    };
    let verification = match tls.verify {
        Verify::Full => Verification::Full,
        Verify::Certificate => Verification::Chain,
        Verify::None => Verification::None,
    };
    CqlClientTls::new(
        host,
        verification,
        authorities.as_ref().map(borrowed),
        identity
            .as_ref()
            .map(|files| files.each_ref().map(borrowed)),
    )
}
