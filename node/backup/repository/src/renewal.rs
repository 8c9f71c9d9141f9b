//! Keeps the keys of an open bucket up with the node's file of credentials, because a job can outlast temporary ones.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use node_env::Deadline;
use object_store::CredentialProvider;
use object_store::aws::{AmazonS3ConfigKey as Key, AwsCredential};
use parking_lot::Mutex;

use crate::credentials::{Credentials, choose};
use crate::directory::blocking;
use crate::error::{Error, Fault};

const READ_PERIOD: Duration = Duration::from_secs(60);

#[derive(Debug)]
struct State {
    latest: Credentials,
    /// A request that is still running may have been signed with these.
    previous: Credentials,
    next_read: Deadline,
}

/// The credentials of an open bucket. Only those that come from a file ever change.
#[derive(Debug)]
pub(crate) struct Renewal {
    state: Mutex<State>,
}

impl Renewal {
    pub(crate) fn new(credentials: &Credentials) -> Self {
        let state = Mutex::new(State {
            latest: credentials.clone(),
            previous: Credentials::default(),
            next_read: Deadline::after(READ_PERIOD),
        });
        Self { state }
    }

    /// Returns an error without the credentials. If it may mean that they have expired, the next request reads the file.
    pub(crate) fn note_failure(&self, error: Error) -> Error {
        let mut state = self.state.lock();
        if error.fault == Fault::Unreachable {
            state.next_read = Deadline::after(Duration::ZERO);
        }
        let message = state.previous.redact(state.latest.redact(error.message));
        Error::new(error.fault, message)
    }

    /// The credentials, if this caller is the one to renew them.
    fn take_due(&self) -> Option<Credentials> {
        let mut state = self.state.lock();
        if !state.next_read.has_passed() {
            return None;
        }
        state.next_read = Deadline::after(READ_PERIOD);
        Some(state.latest.clone())
    }

    fn replace(&self, new: Credentials) {
        let mut state = self.state.lock();
        if state.latest != new {
            let old = std::mem::replace(&mut state.latest, new);
            state.previous = old;
        }
    }
}

/// It blocks.
fn read_again(old: &Credentials) -> Result<Credentials, Error> {
    let Some(path) = old.file_of_keys() else {
        return Ok(old.clone());
    };
    let new = Credentials::read(path, false)?;
    drop(choose(new.builder(), &new).map_err(Error::refused)?);
    // The bucket keeps its server, which must not get the credentials of another.
    if new.endpoint() != old.endpoint() {
        return Err(Error::refused("the file now names another S3 server"));
    }
    Ok(new)
}

#[async_trait]
impl CredentialProvider for Renewal {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        if let Some(old) = self.take_due() {
            match blocking(move || read_again(&old)).await {
                Ok(new) => self.replace(new),
                Err(error) => {
                    tracing::warn!(%error, "failed to read the S3 credentials again, will use the earlier ones");
                }
            }
        }
        let builder = self.state.lock().latest.builder();
        let value = |key: Key| builder.get_config_value(&key);
        Ok(Arc::new(AwsCredential {
            key_id: value(Key::AccessKeyId).unwrap_or_default(),
            secret_key: value(Key::SecretAccessKey).unwrap_or_default(),
            token: value(Key::Token),
        }))
    }
}
