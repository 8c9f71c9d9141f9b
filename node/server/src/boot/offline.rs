//! The system tables of a stopped node, under the lock of its directory.

use std::sync::Arc;

use backend::Factory;
use node_cluster::{LocalNode, SystemTableCache, load};
use node_env::{Env, TaskGroup};
use node_group0::recovery::OfflineEdit;

use super::open::{Opened, open};
use super::{identity, keys, stored_names};
use crate::error::{BootContext as _, BootError};
use crate::options::NodeOptions;

/// Opened as by a start, which ends before the commit logs of user data are read.
pub(crate) struct OfflineTables {
    opened: Opened,
    local: Arc<LocalNode>,
    _tasks: TaskGroup,
}

impl OfflineTables {
    pub(crate) async fn open(
        env: &Env,
        options: NodeOptions,
        factory: &dyn Factory,
    ) -> Result<Self, BootError> {
        let tasks = TaskGroup::vital("control", &env.fail_stop);
        let env = &mut env.clone();
        let keys = keys::load(env, &options.config).await?;
        keys::open_keyring(env, &options, factory, keys.as_deref())?;
        // No snapshot is taken or opened, so no other engine is needed.
        let opened = open(env, &options.storage, factory, Arc::default(), &tasks).await?;
        let options = stored_names::keep(options, &opened.system_cache)?;
        let local = identity::identify(env, &options, &opened.system_cache)?;
        Ok(Self {
            opened,
            local,
            _tasks: tasks,
        })
    }

    pub(crate) fn tables(&self) -> &SystemTableCache {
        &self.opened.system_cache
    }

    /// Makes an edit durable. Returns what still keeps the node from starting, if anything: a repair may take several edits.
    pub(crate) async fn edit(
        mut self,
        edit: &OfflineEdit,
        env: &Env,
    ) -> Result<Option<String>, BootError> {
        const ACTION: &str = "edit the system tables";
        let frame = edit
            .frame(self.tables(), env.clock.write_time())
            .context(ACTION)?;
        self.opened
            .store
            .wait_for_capacity(frame.bytes())
            .await
            .context(ACTION)?;
        self.opened.store.write(&frame).await.context(ACTION)?;
        Ok(load(Arc::new(frame.system_cache().clone()), self.local)
            .err()
            .map(|error| error.to_string()))
    }
}
