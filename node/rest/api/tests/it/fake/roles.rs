//! The fake node's [`RoleApi`].

use std::collections::BTreeMap;
use std::net::IpAddr;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use node_api::{AdminError, ImportedRoles, RoleApi, RoleImport};

use super::node::FakeNode;

impl RoleApi for FakeNode {
    fn cidr_groups(&self) -> BTreeMap<String, Vec<String>> {
        [("local".to_owned(), vec!["127.0.0.0/8".to_owned()])].into()
    }

    fn cidr_groups_of(&self, address: IpAddr) -> Vec<String> {
        Vec::from_iter(address.is_loopback().then(|| "local".to_owned()))
    }

    fn set_cidr_group(
        &self,
        name: &str,
        cidrs: Option<Vec<&str>>,
    ) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work(format!("set CIDR group {name} to {cidrs:?}"))
    }

    fn role_upgrade_state(&self) -> &'static str {
        "not_upgraded"
    }

    fn begin_role_upgrade(&self) -> BoxFuture<'static, Result<(), AdminError>> {
        self.work("upgrade roles".to_owned())
    }

    fn import_roles(
        &self,
        how: RoleImport,
    ) -> BoxFuture<'static, Result<ImportedRoles, AdminError>> {
        let imported = ImportedRoles {
            roles: 2,
            existing_roles: vec!["cassandra".to_owned()],
            ..Default::default()
        };
        self.work(format!("{how:?}"))
            .map(|done| done.map(|()| imported))
            .boxed()
    }
}
