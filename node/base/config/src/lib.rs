//! Every option, once: its name, default, YAML, flag, environment variable and documentation.
//!
//! ```text
//!              options.rs: the table (name, type, default, range, live?, meaning)
//!      ┌────────────┬─────────────┬───────────────┬──────────────┬───────────────┐
//!   Options      cli: flags    MESSINA_*       yaml: file    system.config   docs/reference/options.md
//!   (typed)      and --help    variables       with lines    (rows)          (markdown)
//! ```
//!
//! [`load`] merges command line over environment over file over defaults, remembers where each value came from,
//! checks types, ranges and contradictions, and reports all problems together, each with its value, source and hint.
//! Names and units of newer versions of Cassandra are rewritten into ours (`aliases.rs`).
//! Options of this ecosystem that are not supported yet are known by name (`unsupported.rs`): ignored with a warning, or
//! refused where ignoring them would break a promise. Unknown names are errors with a proposal.
//!
//! With `GossipingPropertyFileSnitch` the data center and rack of the node comes from a file of its own (`snitch.rs`).
//! The variables of Cassandra's Docker image count too (`docker.rs`). Data that a release stored under another reading of
//! the same configuration is still found (`upgrade.rs`).
//!
//! Pure: arguments, variables, the file's text and the machine's size are handed in.
//! So are the addresses of hosts that options name: [`Config::host_names`], then [`Config::with_hosts`].

mod aliases;
mod checklist;
pub mod checks;
mod cli;
mod config;
mod docker;
mod encryption;
mod host;
mod injections;
mod load;
mod markdown;
mod memory;
mod merge;
mod network;
mod oidc;
mod options;
mod policy;
mod problem;
mod properties;
mod role_mapping;
mod snitch;
mod ttl;
mod unsupported;
mod upgrade;
mod value;
mod yaml;

#[cfg(test)]
mod tests;

/// The prefix of our environment variables.
pub const PREFIX: &str = "MESSINA_";

pub use checklist::failed_checks;
pub use cli::command;
pub use config::{Config, ConfigRow, OptionChange};
pub use encryption::{ClientEncryption, ServerEncryption, TlsOptions};
pub use host::{Host, HostNames, Seed, Seeds};
pub use injections::{StartupInjection, StartupInjections};
pub use load::{Loaded, Sources, load, load_with_version};
pub use markdown::options_markdown;
pub use memory::{MIN_MEMORY, Machine, MemorySplit, default_memory, resident_limit};
pub use network::CidrAuthorizer;
pub use oidc::{OidcIssuer, OidcIssuers};
pub use options::{Live, OptionSpec, Options, TABLE, spec};
pub use policy::{AuditLogging, AuditSinks, Categories, Levels, Limit, Names, Secret, Strategies};
pub use problem::{ConfigError, Problem, Source};
pub use role_mapping::RoleMapping;
pub use ttl::{Ttl, TtlPeriod};
pub use value::{
    Authenticator, Authorizer, Bytes, CidrAuthorizerClass, CidrAuthorizerMode, CommitlogSync,
    DataDirectory, DefaultIndex, Fraction, InternodeCompression, InternodeEncryption, LogFormat,
    LogLevel, NetworkAuthorizer, Partitioner, Restriction, RoleManager, Snitch,
};
pub use yaml::FILE_BYTES_MAX;
