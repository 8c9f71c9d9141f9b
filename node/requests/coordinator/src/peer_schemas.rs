//! The versions of the schema that other nodes have applied, as drivers poll them in `system.peers` and `system.peers_v2`.
//!
//! They come from heartbeats and from confirmations of changes. They are put into the stored rows when these are read, so
//! they cost no write.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{ReadCommand, ReadResult};
use cql_schema::Table;
use cql_types::{HostId, Uuid, WriteTime, timeuuid_micros};
use node_cluster::ClusterState;
use node_env::Published;
use parking_lot::{RwLock, RwLockReadGuard};
use system_tables::system::{peers, peers_v2};
use system_tables::{Change, Local, TableError};

use crate::schema_leases::SchemaLeases;

/// The newest version of the schema that each other member is known to have. Clones share it.
#[derive(Clone)]
pub struct PeerSchemas(Published<BTreeMap<HostId, Uuid>>, Arc<RwLock<SchemaLeases>>);

impl Default for PeerSchemas {
    fn default() -> Self {
        Self(Published::new(BTreeMap::new()), Arc::default())
    }
}

fn is_newer(version: &Uuid, than: &Uuid) -> bool {
    timeuuid_micros(version) > timeuuid_micros(than)
}

impl PeerSchemas {
    /// Notes that a member has applied a version; reports may come out of order.
    pub fn note(&self, host: HostId, version: Uuid) {
        self.note_all([(host, version)]);
    }

    /// As [`Self::note`] for many members, with one copy of all versions.
    pub fn note_all(&self, versions: impl IntoIterator<Item = (HostId, Uuid)>) {
        let is_news = |all: &BTreeMap<HostId, Uuid>, (host, version): &(HostId, Uuid)| {
            all.get(host).is_none_or(|known| is_newer(version, known))
        };
        let known = self.0.load();
        let news = Vec::from_iter(versions.into_iter().filter(|one| is_news(&known, one)));
        if news.is_empty() {
            return;
        }
        self.0.publish_with(|all| {
            let mut all = BTreeMap::clone(all);
            for one in news {
                if is_news(&all, &one) {
                    all.insert(one.0, one.1);
                }
            }
            Arc::new(all)
        });
    }

    /// Whether some node has a newer schema than that of this state.
    #[must_use]
    pub fn is_ahead_of(&self, state: &ClusterState) -> bool {
        let own = state.schema.version();
        // A recovery may have lost the last change that an excluded node had.
        self.0
            .load()
            .iter()
            .any(|(host, version)| is_newer(version, &own) && !state.topology.is_excluded(*host))
    }

    /// Whether a member has reported a version since this node started.
    pub(crate) fn knows(&self, host: HostId) -> bool {
        self.0.load().contains_key(&host)
    }

    /// Notes a heartbeat at the moment that it arrives, by the monotonic clock.
    pub fn note_heartbeat(&self, host: HostId, version: Uuid, now: Duration) {
        self.1.write().renew(host, version, now);
    }

    /// Notes that a relay, whose heartbeat was just noted, has heard half of the members since that time.
    pub fn note_majority(&self, relay: HostId, heard: Duration) {
        self.1.write().renew_majority(relay, heard);
    }

    /// What the last heartbeats vouch for.
    pub(crate) fn leases(&self) -> RwLockReadGuard<'_, SchemaLeases> {
        self.1.read()
    }

    /// Serves a read of one of the two tables; `None` for all others.
    pub(crate) fn read(
        &self,
        state: &ClusterState,
        table: &Table,
        command: &ReadCommand,
    ) -> Result<Option<ReadResult>, TableError> {
        if ![peers::TABLE.id(), peers_v2::TABLE.id()].contains(&table.id) {
            return Ok(None);
        }
        let (versions, mut rows) = (self.0.load(), Change::<Local>::new());
        // It wins over what is stored, in a copy of the cache that only this read sees.
        let at = WriteTime::MAX;
        // An excluded node never catches up, and drivers would wait for it.
        let version_of = |host| {
            if state.topology.is_excluded(host) {
                Some(state.schema.version())
            } else {
                versions.get(&host).copied()
            }
        };
        for (key, row) in peers::scan(&*state.system_cache)? {
            let Some(version) = row.host_id.map(HostId).and_then(version_of) else {
                continue;
            };
            rows.add(peers::set_schema_version(&key, version, at));
            let key = peers_v2::Key { peer: key.peer };
            for row in peers_v2::read(&*state.system_cache, &key)? {
                rows.add(peers_v2::set_schema_version(
                    &key,
                    &row.clustering(),
                    version,
                    at,
                ));
            }
        }
        let cache = state.system_cache.with(&rows.into_mutations()?);
        Ok(Some(cache.read(command, table)))
    }
}
