//! What a node stores to protect its membership: its lineage, the generations of its peers, and why it must not start.
//!
//! These are rows of `system.scylla_local` that nothing else writes, and that only a start reads. So they are written beside
//! the frames of group 0, which takes no events while commit logs are replayed.

use std::net::SocketAddr;
use std::time::Duration;

use cql_types::{HostId, Uuid, WriteTime};
use node_cluster::SystemTableCache;
use node_env::{Deadline, Env, Rng as _};
use node_local::{LocalFrame, LocalStore};
use node_rpc::{Generation, Lineage, Membership, MisdirectedCall};
use system_tables::system::scylla_local;
use system_tables::{Change, Local};

use crate::error::StartError;
use crate::recovery::markers::{Ids, Markers};
use crate::rows::markers::{incomplete_rows, key, read, stored_clock, stored_group};

const LINEAGE_KEY: &str = "lineage";

/// Followed by a host id.
const PEER_KEY: &str = "generation_of_";

/// There while the node must not start: why, and the value of `force_start` that overrides it.
const REASON_KEY: &str = "start_refusal_reason";
const CODE_KEY: &str = "start_refusal_code";

/// Beside them, for an older copy: the count of generations that the lost directory had reached, at least.
const LOST_KEY: &str = "start_refusal_generation";

/// There once the operator has said that this node is a cluster of its own.
const STANDALONE_KEY: &str = "standalone";

/// The groups that were replaced before this node joined.
const INHERITED_KEY: &str = "group0_inherited_groups";

/// The `cluster_id` by which this node has joined. After a recovery it inherits that group only some time later.
const JOINED_KEY: &str = "joined_cluster_id";

/// A node whose disk takes longer to store a refusal ends without it.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(5);

/// Why a node must not serve from its data directory.
#[derive(Debug)]
pub enum Refusal {
    /// The directory has gone back in time.
    OlderCopy {
        /// Who says so, and why.
        evidence: String,
        /// The count of the generation that it lacks; 0 if that is not known.
        count: u64,
    },
    /// The node has created a cluster at the address of a member of another.
    SecondCluster(MisdirectedCall),
    /// The node at this address has recovered the cluster without it.
    Superseded(SocketAddr),
}

/// Reads and writes those rows.
#[derive(Clone)]
pub struct MembershipStore {
    store: LocalStore,
    env: Env,
}

/// The id of the group 0 that a node has created or joined. One that was interrupted while it joined has none yet.
///
/// # Errors
/// The local tables are damaged.
pub fn group_id(system_cache: &SystemTableCache) -> Result<Option<Uuid>, StartError> {
    Ok(stored_group(system_cache)?.map(|group| Uuid::from_u128(group.0)))
}

/// The IDs by which a node knows its cluster: those of its group and of the former ones. A new node has none.
///
/// # Errors
/// The local tables are damaged.
pub fn cluster_ids(system_cache: &SystemTableCache) -> Result<Vec<Uuid>, StartError> {
    let Some(group) = group_id(system_cache)? else {
        return Ok(Vec::new());
    };
    let regrouping = Markers::read(system_cache)?.regrouping;
    let former = regrouping.iter().flat_map(|one| &one.former).map(|id| id.0);
    let inherited: Option<Ids> = read(system_cache, INHERITED_KEY)?;
    let mut ids = vec![group];
    ids.extend(
        former
            .chain(inherited.unwrap_or_default().0)
            .map(Uuid::from_u128),
    );
    ids.extend(read::<Uuid>(system_cache, JOINED_KEY)?);
    Ok(ids)
}

/// Whether the operator has said that this node is a cluster of its own, whoever calls it.
///
/// # Errors
/// The local tables are damaged.
pub fn is_standalone(system_cache: &SystemTableCache) -> Result<bool, StartError> {
    Ok(read(system_cache, STANDALONE_KEY)? == Some(true))
}

/// Whether `force_start` lifts the refusal of a directory that has gone back in time.
///
/// # Errors
/// The local tables are damaged.
pub fn forces_older_copy(
    system_cache: &SystemTableCache,
    force_start: Option<&str>,
) -> Result<bool, StartError> {
    Ok(read::<u64>(system_cache, LOST_KEY)?.is_some()
        && read::<String>(system_cache, CODE_KEY)?.as_deref() == force_start)
}

fn row(name: &str, value: &impl ToString, at: WriteTime) -> Change<Local> {
    scylla_local::set_value(&key(name), &value.to_string(), at)
}

impl MembershipStore {
    /// For the node with this local store.
    #[must_use]
    pub fn new(store: &LocalStore, env: &Env) -> Self {
        Self {
            store: store.clone(),
            env: env.clone(),
        }
    }

    /// Loads what is stored into `membership`. With the right `force_start` a refusal is lifted, in `system_cache` too.
    ///
    /// # Errors
    /// The node must not start, or its local tables are damaged or cannot be written.
    ///
    /// # Cancel safety
    /// Not safe: start the node again.
    pub async fn load(
        &mut self,
        system_cache: &mut SystemTableCache,
        force_start: Option<&str>,
        membership: &Membership,
    ) -> Result<(), StartError> {
        if let Some(reason) = read::<String>(system_cache, REASON_KEY)? {
            if read::<String>(system_cache, CODE_KEY)?.as_deref() != force_start {
                return Err(StartError::Refused(reason));
            }
            self.lift_refusal(system_cache).await?;
            tracing::warn!(reason, "force_start overrides a refused start");
        } else if force_start.is_some() {
            tracing::warn!("force_start is set, but no start was refused; remove the option");
        }
        Markers::read(system_cache)?.announce(group_id(system_cache)?, membership);
        let inherited: Option<Ids> = read(system_cache, INHERITED_KEY)?;
        membership.set_inherited_groups(inherited.unwrap_or_default().0);
        membership.set_lineage(read(system_cache, LINEAGE_KEY)?.unwrap_or_default());
        for (name, _) in scylla_local::scan(&*system_cache)? {
            let host = name.key.strip_prefix(PEER_KEY).map(Uuid::parse_str);
            if let Some(Ok(host)) = host
                && let Some(generation) = read(system_cache, &name.key)?
            {
                membership.set_peer_generation(HostId(host), generation);
            }
        }
        Ok(())
    }

    async fn lift_refusal(
        &mut self,
        system_cache: &mut SystemTableCache,
    ) -> Result<(), StartError> {
        let at = self.env.clock.write_time();
        let mut frame = LocalFrame::on(system_cache);
        if let Some(count) = read(system_cache, LOST_KEY)? {
            let mut lineage: Lineage = read(system_cache, LINEAGE_KEY)?.unwrap_or_default();
            lineage.supersede(count);
            frame.write(row(LINEAGE_KEY, &lineage, at))?;
            // Its Raft log may lack entries that a leader has counted, so it begins again from a snapshot. The last such mark
            // was deleted by the clock of group 0, which may be ahead.
            let ahead = stored_clock(system_cache)?.map_or(at, |last| at.max(WriteTime(last + 1)));
            frame.write(incomplete_rows(0, ahead))?;
            frame.assigned = Some(at);
        } else {
            frame.write(row(STANDALONE_KEY, &true, at))?;
        }
        for name in [REASON_KEY, CODE_KEY, LOST_KEY] {
            frame.write(scylla_local::delete_partition(&key(name), at))?;
        }
        self.write(&frame).await?;
        *system_cache = frame.system_cache().clone();
        Ok(())
    }

    /// Makes this node's lineage and generations of peers durable.
    ///
    /// # Errors
    /// They may not be.
    ///
    /// # Cancel safety
    /// As after an error.
    pub async fn save(
        &mut self,
        lineage: Option<&Lineage>,
        peers: impl IntoIterator<Item = (HostId, Generation)>,
    ) -> Result<(), StartError> {
        let at = self.env.clock.write_time();
        let own = lineage.map(|lineage| row(LINEAGE_KEY, lineage, at));
        let peers = peers.into_iter();
        let peers = peers.map(|(host, last)| row(&format!("{PEER_KEY}{}", host.0), &last, at));
        self.write_rows(own.into_iter().chain(peers)).await
    }

    /// Stores the groups that were replaced before this node joined.
    ///
    /// # Errors
    /// The local tables cannot be written.
    ///
    /// # Cancel safety
    /// As after an error.
    pub async fn save_inherited_groups(&mut self, groups: Vec<u128>) -> Result<(), StartError> {
        let at = self.env.clock.write_time();
        self.write_rows(std::iter::once(row(INHERITED_KEY, &Ids(groups), at)))
            .await
    }

    /// Stores the ID of the cluster that this node is about to join.
    ///
    /// # Errors
    /// The local tables cannot be written.
    ///
    /// # Cancel safety
    /// As after an error.
    pub async fn save_cluster_id(&mut self, id: Uuid) -> Result<(), StartError> {
        let at = self.env.clock.write_time();
        self.write_rows(std::iter::once(row(JOINED_KEY, &id, at)))
            .await
    }

    /// Ends the node, and keeps it from starting again until the operator has decided.
    ///
    /// # Cancel safety
    /// The node may go on until it is refused again.
    pub async fn refuse(&mut self, refusal: Refusal) {
        let at = self.env.clock.write_time();
        // Of this refusal only, so that an option that was left in a file overrides no later one.
        let number = self.env.rng("start refusal").next_u64() >> 32;
        let (code, reason, lost) = match refusal {
            Refusal::OlderCopy { evidence, count } => {
                let code = format!("copy-{number:08x}");
                let reason = format!(
                    "this node runs on an older copy of its data directory and may be missing acknowledged writes: \
                     {evidence}. Damage at the end of its commit log has the same effect. Restore the current directory, \
                     replace this node, or restore all nodes from one set of copies. If none of that is possible, start once \
                     with --force-start {code} while all other nodes are up, and then run `messina nodetool repair` on it"
                );
                (code, reason, Some(row(LOST_KEY, &count, at)))
            }
            Refusal::Superseded(witness) => {
                let code = format!("former-{number:08x}");
                let reason = format!(
                    "the cluster was recovered without this node, as the node at {witness} reports. Writes that this node has \
                     acknowledged since are not in that cluster. Add it again with an empty workdir. To export its data first, \
                     cut it off from the cluster and its clients, and start once with --force-start {code}"
                );
                (code, reason, None)
            }
            Refusal::SecondCluster(MisdirectedCall {
                caller, expected, ..
            }) => {
                let code = format!("alone-{number:08x}");
                let reason = format!(
                    "this node has created a second cluster at the address of node {expected}, whose data directory seems to \
                     be lost: the node at {caller} expects that member of a cluster with the same name here. Writes that this \
                     node has acknowledged are not in that cluster. Restore the member's directory, or join at another address \
                     with an empty workdir and the other nodes as seeds. If this node is meant to be a separate cluster, \
                     start once with --force-start {code}"
                );
                (code, reason, None)
            }
        };
        let rows = [row(REASON_KEY, &reason, at), row(CODE_KEY, &code, at)];
        let written = self.write_rows(rows.into_iter().chain(lost));
        if !matches!(
            Deadline::after(REFUSAL_TIMEOUT).run(written).await,
            Ok(Ok(()))
        ) {
            tracing::warn!(
                "failed to store the start refusal; force_start will not recognize its code"
            );
        }
        self.env.fail_stop.refuse(reason);
    }

    async fn write_rows(
        &mut self,
        rows: impl Iterator<Item = Change<Local>>,
    ) -> Result<(), StartError> {
        let mut frame = LocalFrame::on(&SystemTableCache::default());
        for change in rows {
            frame.write(change)?;
        }
        self.write(&frame).await
    }

    async fn write(&mut self, frame: &LocalFrame) -> Result<(), StartError> {
        self.store.wait_for_capacity(frame.bytes()).await?;
        Ok(self.store.write(frame).await?)
    }
}
