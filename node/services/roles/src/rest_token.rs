//! The token that opens protected REST endpoints to whoever can read the node's files.
//!
//! It lasts over restarts. A file that anybody else could have read or written is replaced.

use std::fs::{File, OpenOptions};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use node_api::TOKEN_DIGITS;
use node_env::{Files as _, RealFiles};
use subtle::ConstantTimeEq as _;

use crate::LOGGER;

/// The name of the token's file in the data directory, and its name while it is written.
pub(crate) const TOKEN_FILE: &str = "rest.token";
const NEW_TOKEN_FILE: &str = "rest.token.new";

/// The most that is read of a file with credentials.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The token of a data directory.
pub(crate) struct RestToken {
    path: PathBuf,
    secret: OnceLock<String>,
}

impl RestToken {
    /// Takes the token of an earlier run, if there is one that can be trusted. Writes nothing.
    pub(crate) fn load(directory: &Path) -> Self {
        let path = directory.join(TOKEN_FILE);
        let secret = read_private(&path).map_or_else(OnceLock::new, OnceLock::from);
        Self { path, secret }
    }

    /// Takes the token of `api_token_file`. The operator decides who may read that: a mounted secret belongs to another user.
    pub(crate) fn configured(path: &Path) -> Result<Self, String> {
        let file = path.display();
        let text =
            read_credentials(path).map_err(|error| format!("cannot read {file}: {error}"))?;
        let secret = parse(&text).ok_or_else(|| format!("{file} must hold {TOKEN_DIGITS} hexadecimal digits; make a token with `openssl rand -hex 32`"))?;
        Ok(Self {
            path: path.to_owned(),
            secret: secret.into(),
        })
    }

    /// Makes one unless there is one. The directory must be locked. A node can serve without it, so a failure is only logged.
    pub(crate) fn ensure(&self) {
        if self.secret.get().is_some() {
            return;
        }
        let file = self.path.display();
        if self.path.symlink_metadata().is_ok() {
            tracing::warn!(target: LOGGER, %file, "replacing the REST token: its file is corrupt or not private to the node's user");
        }
        match self.create() {
            Ok(()) => {
                tracing::info!(target: LOGGER, %file, "created a token for protected REST endpoints")
            }
            Err(error) => {
                tracing::warn!(target: LOGGER, %file, %error, "failed to write the REST token; until the next restart, protected endpoints accept only passwords");
            }
        }
    }

    /// Compares in constant time.
    pub(crate) fn matches(&self, given: &str) -> bool {
        let secret = self.secret.get();
        secret.is_some_and(|secret| secret.as_bytes().ct_eq(given.as_bytes()).into())
    }

    /// Without a sync: the next start replaces what a loss of power has left.
    fn create(&self) -> Result<(), Box<dyn std::error::Error>> {
        let mut random = [0; TOKEN_DIGITS / 2];
        getrandom::fill(&mut random).map_err(|error| error.to_string())?;
        let secret = random.map(|byte| format!("{byte:02x}")).concat();
        let new = self.path.with_file_name(NEW_TOKEN_FILE);
        // If one was left and cannot be removed, the next step says so.
        drop(RealFiles.remove(&new));
        let mut file = OpenOptions::new()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(&new)?;
        if !is_private(&file.metadata()?) {
            return Err("the file system does not enforce private file permissions".into());
        }
        writeln!(file, "{secret}")?;
        // Whoever sees the file can use it.
        self.secret.get_or_init(|| secret);
        Ok(RealFiles.rename(&new, &self.path)?)
    }
}

fn is_private(file: &std::fs::Metadata) -> bool {
    file.is_file() && file.mode() & 0o077 == 0 && file.uid() == rustix::process::geteuid().as_raw()
}

fn read_private(path: &Path) -> Option<String> {
    path.symlink_metadata().ok().filter(is_private)?;
    parse(&read_credentials(path).ok()?)
}

fn parse(text: &str) -> Option<String> {
    let token = text.trim().to_owned();
    let is_token =
        token.len() == TOKEN_DIGITS && token.bytes().all(|byte| byte.is_ascii_hexdigit());
    is_token.then_some(token)
}

/// Reads a file with a token or passwords.
pub fn read_credentials(path: &Path) -> io::Result<String> {
    io::read_to_string(File::open(path)?.take(FILE_BYTES_MAX))
}

#[cfg(test)]
mod tests {
    use std::fs::{Permissions, set_permissions};
    use std::os::unix::fs::{PermissionsExt as _, symlink};

    use super::*;

    #[test]
    fn a_token_lasts_as_long_as_its_file_is_whole_and_private() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(TOKEN_FILE);
        let start = || {
            let token = RestToken::load(folder.path());
            token.ensure();
            let secret = read_credentials(&path).unwrap().trim().to_owned();
            assert_eq!(path.symlink_metadata().unwrap().mode() & 0o777, 0o600);
            assert!(token.matches(&secret));
            assert!(!token.matches("") && !token.matches(secret.split_at(1).1));
            secret
        };
        assert!(!RestToken::load(folder.path()).matches(""));
        assert!(!path.exists());
        let mut secret = start();
        assert_eq!(start(), secret);
        let elsewhere = folder.path().join("elsewhere");
        let faults: [&dyn Fn(); 3] = [
            &|| set_permissions(&path, Permissions::from_mode(0o640)).unwrap(),
            &|| drop(File::create(&path).unwrap()),
            &|| {
                RealFiles.rename(&path, &elsewhere).unwrap();
                symlink(&elsewhere, &path).unwrap();
            },
        ];
        for fault in faults {
            fault();
            assert!(!RestToken::load(folder.path()).matches(&secret));
            let old = std::mem::replace(&mut secret, start());
            assert_ne!(secret, old);
        }
    }
}
