//! The settings of this node that change while it runs.

use futures_util::future::BoxFuture;
use node_env::{Published, Sampling};

use super::error::AdminError;

/// The area that [`AdminApi::config`](crate::AdminApi::config) returns.
pub trait ConfigApi {
    /// The options that the node runs with, by name.
    fn options(&self) -> Vec<OptionRow>;

    /// Changes an option until the options are read again.
    ///
    /// # Errors
    /// [`AdminError::Rejected`]: there is no such option, it counts only at a start, or it cannot have that value.
    fn set_option(&self, name: &str, value: &str) -> Result<(), AdminError>;

    /// Which requests the node traces by itself; what is published there counts at once.
    fn sampling(&self) -> &Published<Sampling>;

    /// Reads the options again, as SIGHUP does.
    ///
    /// # Errors
    /// [`AdminError::Rejected`]: they are invalid, and nothing has changed.
    fn reload_config(&self) -> BoxFuture<'static, Result<(), AdminError>>;

    /// Opens the CQL ports, or closes them and their connections.
    ///
    /// # Errors
    /// A port cannot be opened, or the node no longer serves clients.
    fn set_native_transport(&self, is_enabled: bool) -> BoxFuture<'static, Result<(), AdminError>>;
}

/// An option as the node runs with it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OptionRow {
    /// The name of the option, as in the options file.
    pub name: String,
    /// The value, as it would be written; empty if it follows from other options.
    pub value: String,
    /// Number, text, or true and false.
    pub kind: OptionKind,
    /// Where it came from: `default`, `config` for the options file, `env`, `cli`, `api` or `cql`.
    pub source: String,
    /// The documentation of the option, one or more sentences.
    pub doc: String,
}

/// The type of an option's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OptionKind {
    /// A whole number.
    Number,
    /// `true` or `false`.
    Flag,
    /// Anything else.
    Text,
}
