//! Holds the master keys of one source while a node runs.
//!
//! A key that vanishes from the source may be the last that opens a backup location. So it is kept as a *former* key, until
//! the caller has seen that the source's keys are enough.

use std::sync::Arc;
use std::time::Duration;

use encryption::MasterKeys;
use parking_lot::Mutex;

use crate::env::Env;
use crate::key_source::{KeySource, KeySourceError};
use crate::spawn::{OffloadError, offload};

/// This bounds the memory of a command that prints another key each time. The oldest keys stay, because they were in use.
const FORMER_KEYS_MAX: usize = 64;

/// What a start would load, or why it would fail.
pub type GivenKeys = Result<Arc<MasterKeys>, String>;

/// The master keys of a source.
#[derive(Debug)]
pub struct KeyHolder {
    /// The environment interfaces.
    pub env: Env,
    /// Where the keys come from.
    pub source: KeySource,
    held: Mutex<Held>,
    /// The job that reads holds it, so a command that hangs takes one thread, however many callers give up.
    turn: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug)]
struct Held {
    latest: Arc<MasterKeys>,
    former: Option<Arc<MasterKeys>>,
    /// Why the last read has failed.
    failure: Option<String>,
    /// When it has ended, on the monotonic clock.
    read_at: Option<Duration>,
}

impl Held {
    fn given(&self) -> GivenKeys {
        match &self.failure {
            Some(failure) => Err(failure.clone()),
            None => Ok(Arc::clone(&self.latest)),
        }
    }

    fn replace(&mut self, keys: MasterKeys) {
        let ids = keys.ids();
        let old = std::mem::replace(&mut self.latest, Arc::new(keys));
        if old.ids().iter().any(|id| !ids.contains(id)) {
            self.former = Some(match self.former.take() {
                Some(former) if former.ids().len() >= FORMER_KEYS_MAX => former,
                Some(former) => Arc::new(former.followed_by(&old)),
                None => old,
            });
        }
        let is_back = |former: &mut Arc<MasterKeys>| former.ids().iter().all(|id| ids.contains(id));
        self.former.take_if(is_back);
    }
}

impl KeyHolder {
    /// Reads the source for the first time.
    ///
    /// # Errors
    /// [`KeySourceError`].
    pub async fn load(env: &Env, source: KeySource) -> Result<Arc<Self>, KeySourceError> {
        let held = Held {
            latest: Arc::new(source.fetch(env).await?),
            former: None,
            failure: None,
            read_at: None,
        };
        Ok(Arc::new(Self {
            env: env.clone(),
            source,
            held: Mutex::new(held),
            turn: Arc::default(),
        }))
    }

    /// The keys of the last read that has succeeded.
    #[must_use]
    pub fn latest(&self) -> Arc<MasterKeys> {
        Arc::clone(&self.held.lock().latest)
    }

    /// The keys from before the source lost one, if it has.
    #[must_use]
    pub fn former(&self) -> Option<Arc<MasterKeys>> {
        self.held.lock().former.clone()
    }

    /// Drops the former keys, because `enough` opens all that is in use. It does nothing if the source has changed since.
    pub fn forget_former(&self, enough: &MasterKeys) {
        let mut held = self.held.lock();
        if held.latest.ids() == enough.ids() {
            held.former = None;
        }
    }

    /// Reads the source on the offload pool. The result of a command is reused for `pause`, and a file is always read.
    ///
    /// # Errors
    /// The pool is full, which says nothing about the source.
    ///
    /// # Cancel safety
    /// Safe; a read that has begun still takes effect.
    pub async fn read(self: &Arc<Self>, pause: Duration) -> Result<GivenKeys, OffloadError> {
        let turn = Arc::clone(&self.turn).lock_owned().await;
        if let Some(given) = self.recent(pause) {
            return Ok(given);
        }
        let holder = Arc::clone(self);
        let job = move || {
            let _turn = turn;
            holder.read_now()
        };
        offload(&self.env.spawn, "load the master keys", job).await
    }

    fn recent(&self, pause: Duration) -> Option<GivenKeys> {
        let held = self.held.lock();
        let age = self.env.clock.monotonic().saturating_sub(held.read_at?);
        (matches!(self.source, KeySource::Command(_)) && age < pause).then(|| held.given())
    }

    /// Blocks.
    fn read_now(&self) -> GivenKeys {
        let read = self.source.read_keys(&*self.env.files);
        let mut held = self.held.lock();
        held.read_at = Some(self.env.clock.monotonic());
        match read {
            Ok(keys) => {
                held.failure = None;
                held.replace(keys);
            }
            Err(error) => {
                if held.failure.replace(error.to_string()).is_none() {
                    tracing::warn!(%error, "failed to reload the master keys; the node goes on with those that it has, but would not start again");
                }
            }
        }
        held.given()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(numbers: &[u8]) -> MasterKeys {
        let text = String::from_iter(numbers.iter().map(|number| format!("{number:064x}\n")));
        MasterKeys::parse(text.as_bytes()).unwrap()
    }

    #[test]
    fn a_key_that_the_source_loses_is_kept_until_it_is_back() {
        let mut held = Held {
            latest: Arc::new(keys(&[1])),
            former: None,
            failure: None,
            read_at: None,
        };
        let mut former_after = |numbers: &[u8]| {
            held.replace(keys(numbers));
            held.former.as_ref().map(|former| former.ids())
        };
        assert_eq!(former_after(&[2, 1]), None);
        assert_eq!(former_after(&[3]), Some(keys(&[2, 1]).ids()));
        assert_eq!(former_after(&[4]), Some(keys(&[2, 1, 3]).ids()));
        assert_eq!(former_after(&[4, 3, 2, 1]), None);
        for number in 5..200 {
            let former = former_after(&[number]).unwrap();
            assert!(former.starts_with(&keys(&[4, 3, 2, 1]).ids()));
            assert!(former.len() <= FORMER_KEYS_MAX);
        }
    }
}
