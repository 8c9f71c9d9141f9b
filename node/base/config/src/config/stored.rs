//! Options that cannot change once there is data, where a released version has stored another value for them.

use std::collections::BTreeMap;

use super::Config;
use crate::options::{RawValue, spec};
use crate::problem::Source;
use crate::snitch;

impl Config {
    /// The same, knowing what a released version may have stored under this configuration, by option.
    pub(crate) fn with_released(mut self, released: BTreeMap<&'static str, Vec<String>>) -> Self {
        self.released = released;
        self
    }

    /// Whether a released version stored this value under this configuration.
    pub(super) fn was_stored_as(&self, option: &str, stored: &str) -> bool {
        let mut values = self.released.get(option).into_iter().flatten();
        values.any(|value| value == stored)
    }

    /// Takes the value that the data directory has for an option, if it differs only because a released version read
    /// this configuration otherwise. Returns the warning for the operator if so.
    pub fn keep_stored(&mut self, option: &str, stored: &str) -> Option<String> {
        let (spec, source) = (spec(option)?, self.source(option));
        let configured = (spec.get)(&self.options);
        if configured == stored || !self.was_stored_as(option, stored) {
            return None;
        }
        (spec.set)(&mut self.options, RawValue::Text(stored)).ok()?;
        let line = match &source {
            _ if source.is_docker_variable() => {
                format!(
                    "{}{}={stored}",
                    Source::DOCKER_PREFIX,
                    option.to_ascii_uppercase()
                )
            }
            Source::Environment { variable } => format!("{variable}={stored:?}"),
            Source::File { path, .. } if path.ends_with(snitch::FILE) => {
                format!("{option}={stored}")
            }
            _ => format!("{option}: {stored:?}"),
        };
        Some(format!(
            "{option} is {configured:?} (from {source}), but the data directory has {stored:?}, as \
             earlier versions parsed this configuration; keeping {stored:?}: write {line}, also on nodes \
             that will join this cluster"
        ))
    }
}
