//! An operator gives tablets to other shards while clients write and read.

use std::time::Duration;

use cql_protocol::ErrorCode;
use cql_types::{PartitionKey, ShardId};
use node_api::{AdminError, TabletMove};
use node_env::Rng;

use crate::actor::{Actor, Result};
use crate::world::{KEYSPACE, PARTITIONS, TABLES};

impl Actor {
    /// Moves the tablet of some partition, if its table is there; nobody else need know.
    pub(crate) async fn move_tablet(&mut self, table: usize) -> Result<()> {
        let Some(wanted) = self.wanted_move(TABLES[table]) else {
            return Ok(());
        };
        let text = wanted.to_string();
        let moving = messina::move_tablet(&self.node, &wanted);
        let moved = tokio::time::timeout(Duration::from_secs(60), moving).await;
        self.note(&text, &format!("{moved:?}"));
        match moved {
            Ok(Ok(())) => self.world.borrow_mut().told.moves += 1,
            // Another client was quicker.
            Ok(Err(AdminError::Rejected { .. } | AdminError::UnknownTable { .. })) => {}
            Ok(Err(error)) => {
                let code = Some(ErrorCode::ServerError);
                return Err(self.unanswered(&text, &error.to_string(), code));
            }
            Err(_) => return Err(self.unanswered(&text, "no answer within a minute", None)),
        }
        Ok(())
    }

    fn wanted_move(&mut self, table: &str) -> Option<TabletMove> {
        let state = self.node.published.load();
        let local = &state.local;
        let pk = i32::try_from(self.rng.below(PARTITIONS as u64)).unwrap();
        let to = u32::try_from(self.rng.below(u64::from(local.shards))).unwrap();
        let key = PartitionKey::from_components(&[&pk.to_be_bytes()]).unwrap();
        let definition = state.schema.table(KEYSPACE, table)?;
        let token = definition.token(&key);
        let from = state.owner(definition.id, token)?;
        (from != ShardId(to)).then(|| TabletMove {
            keyspace: KEYSPACE.to_owned(),
            table: table.to_owned(),
            token,
            from: (local.host_id, from),
            to: (local.host_id, ShardId(to)),
        })
    }
}
