//! Reads and writes of the node's own tables: most are in the image, and the rows of virtual ones are made when they are
//! read.

use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{Mutation, ReadCommand, ReadStats};
use cql_schema::Table;
use cql_types::Consistency;
use node_cluster::SystemTableCache;
use node_env::Deadline;
use node_replica::{LogPosition, Origin, ShardView};
use system_tables::{Change, ShardLocal};

use crate::coordinator::Coordinator;
use crate::error::{ReadError, WriteError};
use crate::read::{PendingRead, ReadOutcome, ReadPage, read_image};
use crate::terms::Terms;
use crate::virtual_tables::Turn;

impl Coordinator {
    /// Reads one of the node's own tables; `None` if it is a user's.
    pub(crate) fn read_own(
        self: &Rc<Self>,
        state: &ShardView,
        table: &Arc<Table>,
        command: &ReadCommand,
        terms: Terms,
    ) -> Result<Option<ReadOutcome>, ReadError> {
        let peers = self.nodes.schemas.read(state, table, command);
        if let Some(result) = peers.map_err(|error| ReadError::Failed {
            why: error.to_string(),
        })? {
            self.nodes.tracer.note_read(self.shard(), &result);
            return Ok(Some(ReadOutcome::Here(result, LogPosition::NONE)));
        }
        let Some(result) = read_image(state, table, command)? else {
            return Ok(None);
        };
        Ok(Some(if self.virtual_tables.has(table.id) {
            ReadOutcome::Elsewhere(self.read_virtual(Arc::clone(table), command.clone(), terms))
        } else {
            self.nodes.tracer.note_read(self.shard(), &result);
            ReadOutcome::Here(result, LogPosition::NONE)
        }))
    }

    /// Reads a page of one of the node's tables that shards keep, for its accessors; `command` then says where to go on.
    pub(crate) async fn read_own_page(
        self: &Rc<Self>,
        table: &Arc<Table>,
        command: &mut ReadCommand,
    ) -> Result<(SystemTableCache, ReadStats), String> {
        let page = self.read_later(
            self.state(),
            Arc::clone(table),
            command.clone(),
            Consistency::One.into(),
        );
        let page = page.await.map_err(|error| error.to_string())?;
        let mut image = SystemTableCache::default();
        for part in &page.parts {
            image.load(table.id, part);
        }
        command.resume = page.more;
        Ok((image, page.stats))
    }

    /// Writes to the node's tables that shards keep. The next start goes on behind the times of these rows.
    pub(crate) async fn write_own(
        &self,
        changes: impl IntoIterator<Item = Change<ShardLocal>>,
    ) -> Result<(), WriteError> {
        let deadline = Deadline::after(self.options.get().write_timeout);
        let mut mutations = Vec::new();
        for change in changes {
            mutations.extend(change.into_mutations()?);
        }
        // Not that of the rows: the removal of a logged batch may have the time of another node.
        let assigned = Some(self.clock.write_time());
        self.write_in_frames(mutations, Origin::local(assigned), deadline)
            .await
    }

    fn read_virtual(
        self: &Rc<Self>,
        table: Arc<Table>,
        mut command: ReadCommand,
        terms: Terms,
    ) -> PendingRead {
        let coordinator = Rc::clone(self);
        Box::pin(async move {
            let wait = coordinator.page_timeout(&command, terms);
            let deadline = Deadline::after(wait);
            let late = |_| ReadError::Timeout {
                why: format!("no answer within {} ms", wait.as_millis()),
            };
            let memory = &coordinator.virtual_memory;
            let page_bytes = command.page.bytes;
            // Who waits for a turn holds no memory.
            let mut turn = deadline.run(coordinator.turn()).await.map_err(late)?;
            let mut room = memory.room(page_bytes, deadline).await?;
            loop {
                if !room.may_outgrow() {
                    command.page.bytes = page_bytes.min(room.answer_bytes());
                }
                let tables = &coordinator.virtual_tables;
                let reading = tables.read(turn, &table, command.clone());
                let result = deadline.run(reading).await.map_err(late)??;
                // Without a limit of rows nobody could go on, so the answer is whole.
                let is_cut = result.more.is_some() && command.page.bytes < page_bytes;
                if is_cut && command.page.rows == u64::MAX {
                    drop(result);
                    room = room.of_answer(0);
                    turn = deadline.run(coordinator.turn()).await.map_err(late)?;
                    memory.outgrow(&mut room, 0, deadline).await?;
                    command.page.bytes = page_bytes;
                    continue;
                }
                return Ok(ReadPage {
                    room: Some(room),
                    ..ReadPage::of(result, LogPosition::NONE)
                });
            }
        })
    }

    /// Waits for the right to make the rows of a virtual table.
    async fn turn(&self) -> Turn {
        match self.virtual_tables.turns().acquire_owned().await {
            Ok(turn) => turn,
            Err(closed) => unreachable!("nobody ends the turns of virtual tables: {closed}"),
        }
    }

    /// Writes to virtual tables; gives `false` if nothing is written to any.
    pub(crate) fn write_virtual(&self, mutations: &[Mutation]) -> Result<bool, WriteError> {
        let is_virtual = |mutation: &Mutation| self.virtual_tables.has(mutation.table);
        if !mutations.iter().any(is_virtual) {
            return Ok(false);
        }
        if !mutations.iter().all(is_virtual) {
            return Err(WriteError::Refused {
                why: "a batch cannot write to virtual tables and to others".to_owned(),
            });
        }
        self.virtual_tables.write(mutations)?;
        Ok(true)
    }
}
