//! The materialized views and global indexes, and their builds.

use std::net::IpAddr;

use node_api_types::ViewBuildStatus;

use super::error::AdminError;

/// The area that [`AdminApi::views`](crate::AdminApi::views) returns.
pub trait ViewApi {
    /// The materialized views and global indexes of a keyspace.
    ///
    /// # Errors
    /// An unknown keyspace.
    fn list(&self, keyspace: &str) -> Result<Vec<String>, AdminError>;

    /// How far each node has built a view or global index.
    ///
    /// # Errors
    /// An unknown keyspace or view.
    fn view_build_statuses(
        &self,
        keyspace: &str,
        view: &str,
    ) -> Result<Vec<(IpAddr, ViewBuildStatus)>, AdminError>;
}
