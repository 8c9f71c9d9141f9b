//! The fake node's [`ViewApi`].

use std::net::{IpAddr, Ipv4Addr};

use node_api::{AdminError, ViewApi, ViewBuildStatus};

use super::node::FakeNode;

impl ViewApi for FakeNode {
    fn list(&self, keyspace: &str) -> Result<Vec<String>, AdminError> {
        match keyspace {
            "shop" => Ok(vec!["by_customer".to_owned(), "by_state".to_owned()]),
            "system" => Ok(Vec::new()),
            _ => Err(AdminError::UnknownKeyspace(keyspace.to_owned())),
        }
    }

    fn view_build_statuses(
        &self,
        keyspace: &str,
        view: &str,
    ) -> Result<Vec<(IpAddr, ViewBuildStatus)>, AdminError> {
        self.list(keyspace)?;
        let second = match view {
            "by_state" => ViewBuildStatus::Started,
            _ => ViewBuildStatus::Success,
        };
        let node = |number| Ipv4Addr::new(127, 0, 0, number).into();
        Ok(vec![(node(1), ViewBuildStatus::Success), (node(2), second)])
    }
}
