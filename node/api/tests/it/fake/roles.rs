//! The fake node's [`RoleApi`].

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use node_api::{AdminError, ImportedRoles, RoleApi, RoleImport};

use super::node::FakeNode;

impl RoleApi for FakeNode {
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
