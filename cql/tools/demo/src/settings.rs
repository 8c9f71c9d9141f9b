//! What the user asks for.

use std::path::PathBuf;

pub(crate) const NODES_DEFAULT: u8 = 3;
pub(crate) const NODES_MAX: u8 = 9;

pub(crate) struct Settings {
    /// `None` for the default, or for as many as a kept directory has.
    pub(crate) nodes: Option<u8>,
    pub(crate) is_empty: bool,
    /// `None` for a temporary one.
    pub(crate) directory: Option<PathBuf>,
    pub(crate) has_shell: bool,
}
