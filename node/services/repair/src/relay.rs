//! Passes a step on to the other replicas of this node's data center, so that its bytes cross from the
//! coordinator's only once. A row that one of these replicas has does not cross at all.

use std::collections::BTreeMap;

use cql_types::{HostId, Uuid};
use futures_util::future::join_all;
use node_rpc::body;
use serde::de::DeserializeOwned;
use serde_bytes::ByteBuf;

use crate::error::NodeError;
use crate::local_session::LocalSession;
use crate::message::{
    Fragments, Read, RelayedWrite, Request, Source, Step, Summary, encode_hashes,
};
use crate::remote::call_remote;

/// The replicas that a step names.
pub(crate) struct Relay<'s> {
    session: &'s LocalSession,
    /// This node is `None`.
    replicas: Vec<Option<HostId>>,
}

fn invalid(what: &str) -> NodeError {
    NodeError::Failed(format!("a relayed step {what}"))
}

impl<'s> Relay<'s> {
    pub(crate) fn new(session: &'s LocalSession, replicas: &[u128]) -> Result<Self, NodeError> {
        let all = &session.open.replicas;
        if replicas.len() > all.len() || replicas.iter().any(|one| !all.contains(one)) {
            return Err(invalid("names a node that is no replica"));
        }
        let own = session.node.states.load().local.host_id;
        let hosts = replicas.iter().map(|one| HostId(Uuid::from_u128(*one)));
        Ok(Self {
            session,
            replicas: hosts.map(|host| (host != own).then_some(host)).collect(),
        })
    }

    async fn call<T: DeserializeOwned>(&self, host: HostId, step: Step) -> Result<T, NodeError> {
        let request = body::to_bytes(&Request {
            session: self.session.id,
            table: self.session.table.0.as_u128(),
            step,
        });
        let response = call_remote(&self.session.node, host, &request).await?;
        body::from_bytes::<Result<T, NodeError>>(&response)?
    }

    pub(crate) async fn read(&self, read: &Read) -> Vec<Result<Summary, NodeError>> {
        let reads = self.replicas.iter().map(async |replica| match *replica {
            None => self.session.read(read.clone()).await,
            Some(host) => self.call(host, Step::Read(read.clone())).await,
        });
        join_all(reads).await
    }

    /// Each replica gets its mutations in their order. It waits for all, also if one fails.
    pub(crate) async fn write(
        &self,
        writes: &[RelayedWrite],
    ) -> Result<Vec<Result<(), NodeError>>, NodeError> {
        let held = self.fetch(writes).await?;
        let batches = batches(self.replicas.len(), writes, &held)?;
        let applying = self.replicas.iter().zip(batches);
        let applying = applying.map(async |(replica, batch)| match *replica {
            _ if batch.is_empty() => Ok(()),
            None => self.session.apply(&batch).await,
            Some(host) => self.call(host, Step::Apply(batch)).await,
        });
        Ok(join_all(applying).await)
    }

    /// The mutations that the replicas hold, by their hashes.
    async fn fetch(&self, writes: &[RelayedWrite]) -> Result<BTreeMap<u64, ByteBuf>, NodeError> {
        let mut held = BTreeMap::new();
        for (position, replica) in self.replicas.iter().enumerate() {
            let hashes = writes.iter().filter_map(|write| match write.0 {
                Source::Held(holder, hash) if holder == position => Some(hash),
                Source::Held(..) | Source::Bytes(_) => None,
            });
            let hashes = encode_hashes(hashes);
            let found: Fragments = match *replica {
                _ if hashes.is_empty() => continue,
                None => self.session.fetch(hashes).await?,
                Some(host) => self.call(host, Step::Fetch(hashes)).await?,
            };
            held.extend(found);
        }
        Ok(held)
    }
}

/// The mutations for each of so many replicas.
pub(crate) fn batches(
    replicas: usize,
    writes: &[RelayedWrite],
    held: &BTreeMap<u64, ByteBuf>,
) -> Result<Vec<Vec<ByteBuf>>, NodeError> {
    let mut batches = vec![Vec::new(); replicas];
    for RelayedWrite(source, targets) in writes {
        let mutation = match source {
            Source::Bytes(bytes) => Some(bytes),
            Source::Held(_, hash) => held.get(hash),
        };
        // Going on without it would record a repair after which the replicas still differ.
        let mutation = mutation.ok_or_else(|| invalid("names a row that its holder lacks"))?;
        if !targets.is_sorted_by(|a, b| a < b) {
            return Err(invalid("names its replicas out of order"));
        }
        for target in targets {
            let batch = batches.get_mut(*target);
            let batch =
                batch.ok_or_else(|| invalid("writes to a replica that it does not name"))?;
            batch.push(mutation.clone());
        }
    }
    Ok(batches)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_replica_gets_its_mutations_in_order_or_none_gets_any() {
        let bytes = |byte: u8| ByteBuf::from(vec![byte]);
        let held = BTreeMap::from([(7, bytes(2))]);
        let writes = [
            RelayedWrite(Source::Bytes(bytes(1)), vec![0, 1]),
            RelayedWrite(Source::Held(0, 7), vec![1]),
        ];
        let expected = vec![vec![bytes(1)], vec![bytes(1), bytes(2)]];
        assert_eq!(batches(2, &writes, &held), Ok(expected));
        for bad in [
            RelayedWrite(Source::Held(0, 8), vec![1]),
            RelayedWrite(Source::Bytes(bytes(1)), vec![2]),
            RelayedWrite(Source::Bytes(bytes(1)), vec![1, 1]),
        ] {
            assert!(batches(2, &[bad], &held).is_err());
        }
    }
}
