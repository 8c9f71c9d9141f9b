//! SERIAL reads: they see every decided value, and no value that they have not seen is decided before their response.

use std::rc::Rc;
use std::sync::Arc;

use cql_mutation::{ConditionalUpdate, PageLimit, ReadCommand};
use cql_schema::Table;
use cql_types::{Consistency, PartitionKey};
use node_env::Deadline;
use node_paxos::Summary;
use node_replica::{
    LogPosition, Operation, ReadCause, ReadError, ReadPage, RequestContext, check_tombstones,
};

use super::attempt::{Decided, Goal};
use super::error::CasError;
use super::round::{Acceptors, Promises};
use super::service::{CasOptions, Partition, Paxos};
use super::transaction::Transaction;
use crate::options::RequestOptions;
use crate::read::{PagedRead, PendingRead};

impl Paxos {
    /// Reads a page of these partitions. With several, it has all values that were decided before it, and perhaps parts of later ones.
    pub(crate) fn read(
        self: &Rc<Self>,
        table: Arc<Table>,
        keys: Vec<PartitionKey>,
        command: ReadCommand,
        request: RequestOptions,
    ) -> PendingRead {
        let paxos = Rc::clone(self);
        let timeout = request.time_left(|| self.options.get().read_timeout);
        let deadline = Deadline::after(timeout);
        let options = CasOptions {
            serial: request.level,
            commit: Consistency::Any,
            timeout: request.timeout,
            waited: request.waited(),
            read_limit: command.page,
        };
        Box::pin(async move {
            let reading = async {
                if let [key] = &keys[..] {
                    return paxos
                        .read_partition(
                            &Partition::new(table, key.clone()),
                            &command,
                            &options,
                            deadline,
                        )
                        .await;
                }
                for key in keys {
                    Box::pin(paxos.settle_unless_quiet(
                        &Partition::new(Arc::clone(&table), key),
                        &options,
                        deadline,
                    ))
                    .await?;
                }
                paxos
                    .read_majority(table, &command, &options, deadline)
                    .await
            };
            let page = deadline
                .run(reading)
                .await
                .map_err(|_| ReadError::Timeout(ReadCause::Deadline(timeout)))??;
            check_tombstones(&page.stats, &command.page)?;
            Ok(page)
        })
    }

    async fn read_partition(
        self: &Rc<Self>,
        partition: &Partition,
        command: &ReadCommand,
        options: &CasOptions,
        deadline: Deadline,
    ) -> Result<ReadPage, ReadError> {
        let most = ConditionalUpdate::SHORT_READ_BYTES;
        let route = self.local.state().route(partition.table.id);
        let is_single = route.is_some_and(|route| route.replica_sets(partition.token).is_single);
        // Equal rows of several replicas say too little if a filter has left some out.
        let short_read = (is_single || command.digests_suffice()).then(|| {
            let page = PageLimit {
                bytes: command.page.bytes.min(most),
                row_bytes: command.page.row_bytes.min(most),
                ..command.page
            };
            Arc::new(ReadCommand {
                page,
                ..command.clone()
            })
        });
        if let Some((summary, promises)) = self
            .peek(partition, short_read.clone(), options, deadline)
            .await?
        {
            if let Some(rows) = promises.into_rows() {
                return Ok(ReadPage::of(rows, LogPosition::NONE));
            }
            let page = Box::pin(self.read_majority(
                Arc::clone(&partition.table),
                command,
                options,
                deadline,
            ))
            .await?;
            // That read took several steps; no commit must have come between them.
            if self
                .peek(partition, None, options, deadline)
                .await?
                .is_some_and(|(after, _)| after.committed == summary.committed)
            {
                return Ok(page);
            }
        }
        let transaction = Transaction::new(self, partition, options, deadline);
        match Box::pin(transaction.run(
            Goal::Read(command),
            short_read.filter(|_| command.digests_suffice()),
        ))
        .await
        .map_err(CasError::into_read_error)?
        {
            Decided::Read(page) => Ok(page),
            Decided::Applied { .. } | Decided::NotApplied(_) | Decided::Settled => {
                unreachable!("a read ended without rows")
            }
        }
    }

    async fn read_majority(
        &self,
        table: Arc<Table>,
        command: &ReadCommand,
        options: &CasOptions,
        deadline: Deadline,
    ) -> Result<ReadPage, ReadError> {
        let state = self.local.state();
        let context = RequestContext::new(&state, options.serial, deadline);
        let read = PagedRead::of_partitions(state, table, command.clone(), context.level);
        self.reader.read_within(read, context).await
    }

    async fn settle_unless_quiet(
        self: &Rc<Self>,
        partition: &Partition,
        options: &CasOptions,
        deadline: Deadline,
    ) -> Result<(), ReadError> {
        if self
            .peek(partition, None, options, deadline)
            .await?
            .is_none()
        {
            let settled = Transaction::new(self, partition, options, deadline)
                .run(Goal::Settle(None), None)
                .await;
            settled.map_err(CasError::into_read_error)?;
        }
        Ok(())
    }

    /// One round that writes nothing. `None` unless a majority responds and is settled.
    async fn peek(
        &self,
        partition: &Partition,
        read: Option<Arc<ReadCommand>>,
        options: &CasOptions,
        deadline: Deadline,
    ) -> Result<Option<(Summary, Promises)>, ReadError> {
        let acceptors = Acceptors::new(self, partition, options.serial, deadline)
            .map_err(|error| CasError::Refused(error).into_read_error())?;
        self.local
            .note(|| "Paxos: reading the state of a majority".to_owned());
        let peek = Operation::Prepare {
            ballot: None,
            proposer: self.proposer_id(),
            read,
            element_test: None,
        };
        // A transaction knows how to go on after each kind of failure, or which error to report.
        let promises = acceptors.round(self, peek).await.ok();
        Ok(promises
            .map(|promises| (promises.summary(), promises))
            .filter(|(summary, _)| summary.is_settled()))
    }
}
