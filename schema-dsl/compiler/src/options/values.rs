//! The values that a table gives its options.

use cql_spec::options::cdc::CdcOptions;
use cql_spec::options::{OptionSpec, defaults};

/// The value of an option.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OptionValue {
    /// A number as written, without unit.
    Number(String),
    /// A text.
    Text(String),
    /// `true` or `false`.
    Boolean(bool),
    /// Keys and values, in the order written.
    Map(Vec<(String, String)>),
}

impl OptionValue {
    /// Its meaning as the value of `cdc`.
    pub(super) fn as_cdc(&self) -> CdcOptions {
        let mut options = CdcOptions {
            enabled: *self == Self::Boolean(true),
            ..CdcOptions::default()
        };
        if let Self::Map(entries) = self {
            for (key, value) in entries {
                let _reported_by_check = options.set(key, value);
            }
        }
        options
    }
}

/// The options that a table sets.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// With their values, in the order of [`OPTIONS`](super::OPTIONS).
    pub set: Vec<(&'static OptionSpec, OptionValue)>,
}

impl Options {
    /// The value of an option by its name in the language.
    pub fn get(&self, name: &str) -> Option<&OptionValue> {
        self.set
            .iter()
            .find(|(spec, _)| spec.name == name)
            .map(|(_, value)| value)
    }

    /// The `transactional_mode` in lower case; none if it is off.
    pub fn transactional_mode(&self) -> Option<String> {
        let mode = self.text("transactional_mode")?.to_lowercase();
        (mode != defaults::TRANSACTIONAL_MODE).then_some(mode)
    }

    /// The `cdc` option; none if it is off.
    pub fn cdc(&self) -> Option<CdcOptions> {
        Some(self.get(CdcOptions::NAME)?.as_cdc()).filter(|options| options.enabled)
    }

    /// A time in its unit.
    pub fn number(&self, name: &str) -> Option<u64> {
        match self.get(name)? {
            OptionValue::Number(number) => number.parse().ok(),
            OptionValue::Text(_) | OptionValue::Boolean(_) | OptionValue::Map(_) => None,
        }
    }

    /// A text.
    pub fn text(&self, name: &str) -> Option<&str> {
        match self.get(name)? {
            OptionValue::Text(text) => Some(text),
            OptionValue::Number(_) | OptionValue::Boolean(_) | OptionValue::Map(_) => None,
        }
    }
}
