//! What reports and virtual tables say about the running program.

/// The version and the build of the program.
#[derive(Debug, Clone, Copy)]
pub struct Program {
    /// The version of the program.
    pub version: &'static str,
    /// The commit that the program was built from, or `unknown`.
    pub commit: &'static str,
    /// The version, and the commit in parentheses.
    pub long_version: &'static str,
    /// Cargo's `opt-level` for the server crate.
    pub opt_level: &'static str,
    /// The build profile: `debug` or `release`.
    pub build_mode: &'static str,
    /// The value of `build_id` in `system.versions`, where scripts expect the bare version.
    pub build_id: &'static str,
}
