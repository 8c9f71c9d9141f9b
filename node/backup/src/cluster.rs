//! Sends steps to a cluster, and repeats them while nodes restart or tablets move.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use bytes::Bytes;
use node_api::nodetool::remote::{ProgressBar, Remote, RemoteError};
use node_env::Deadline;
use node_snapshot::{
    Chunk, ChunkInfo, Cursor, Description, Exported, Id, Member, Message, Names, Request,
    SavedRange, Step, StepError,
};
use serde::de::DeserializeOwned;

/// Exports in flight; a node routes eight steps at a time.
pub(crate) const EXPORTS_AT_ONCE: usize = 6;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Beyond the timeout of the node that takes a step.
const ROUTING_TIMEOUT: Duration = Duration::from_secs(30);

/// A cluster, through one of its nodes.
pub(crate) struct Cluster<'c> {
    pub(crate) progress: ProgressBar,
    node: Remote<'c>,
    retry_timeout: Duration,
    /// Before that, silence more likely means a wrong address than a restart.
    has_responded: Cell<bool>,
    last_obstacle: RefCell<String>,
}

fn step_error(error: RemoteError) -> StepError {
    match error {
        RemoteError::Unavailable(why) => StepError::Transient(
            why.replace("; the operation may go on, so repeat the command", ""),
        ),
        RemoteError::Refused(why) => StepError::Permanent(why),
    }
}

impl<'c> Cluster<'c> {
    pub(crate) fn new(node: Remote<'c>, progress: ProgressBar, retry_timeout: Duration) -> Self {
        Self {
            progress,
            node,
            retry_timeout,
            has_responded: Cell::new(false),
            last_obstacle: RefCell::default(),
        }
    }

    pub(crate) fn warn(&self, text: &str) {
        self.progress.note(&format!("warning: {text}"));
    }

    pub(crate) async fn retry<T>(
        &self,
        attempt: impl AsyncFn() -> Result<T, StepError>,
    ) -> Result<T, StepError> {
        let mut deadline = None;
        loop {
            match attempt().await {
                Err(StepError::Transient(why))
                    if self.has_responded.get()
                        && !deadline
                            .get_or_insert_with(|| Deadline::after(self.retry_timeout))
                            .has_passed() =>
                {
                    if self.last_obstacle.replace(why.clone()) != why {
                        self.progress.note(&format!("retrying: {why}"));
                    }
                    tokio::time::sleep(RETRY_INTERVAL).await;
                }
                result => return result,
            }
        }
    }

    async fn post<T: DeserializeOwned>(
        &self,
        body: &Bytes,
        timeout: Duration,
    ) -> Result<(T, Vec<Chunk>), StepError> {
        let response = Deadline::after(timeout + ROUTING_TIMEOUT)
            .run(self.node.post("/messina/backup", body.clone()))
            .await;
        let response = response
            .map_err(|_| StepError::Transient("the request has timed out".to_owned()))?
            .map_err(step_error)?;
        self.has_responded.set(true);
        let response = Message::<Result<T, StepError>>::decode(response)
            .map_err(|error| StepError::from(error).context("the node's response"))?;
        Ok((response.value?, response.chunks))
    }

    pub(crate) async fn step<T: DeserializeOwned>(
        &self,
        step: Step,
        chunks: Vec<Chunk>,
    ) -> Result<(T, Vec<Chunk>), StepError> {
        let (timeout, body) = (
            step.timeout(),
            Message::encode(
                &Request {
                    hosts: Vec::new(),
                    step,
                },
                &chunks,
            ),
        );
        drop(chunks);
        self.retry(async || self.post(&body, timeout).await).await
    }

    /// The responses of these nodes, in their order.
    pub(crate) async fn on_all<T: DeserializeOwned>(
        &self,
        members: &[Member],
        step: Step,
    ) -> Result<Vec<T>, StepError> {
        if members.is_empty() {
            return Ok(Vec::new());
        }
        let hosts = members.iter().map(|member| member.host).collect();
        let (timeout, body) = (
            step.timeout(),
            Message::encode(&Request { hosts, step }, &[]),
        );
        self.retry(async || {
            self.post::<Vec<Result<T, StepError>>>(&body, timeout)
                .await?
                .0
                .into_iter()
                .collect()
        })
        .await
    }

    pub(crate) async fn describe(&self, names: &Names) -> Result<Description, StepError> {
        Ok(self
            .step(Step::Describe(names.clone()), Vec::new())
            .await?
            .0)
    }

    /// Returns the warnings.
    pub(crate) async fn execute(&self, statement: String) -> Result<Vec<String>, StepError> {
        Ok(self
            .step(
                Step::Execute {
                    statement,
                    column_order: Vec::new(),
                },
                Vec::new(),
            )
            .await?
            .0)
    }

    /// Returns the rows that still differ.
    pub(crate) async fn repair_view(&self, keyspace: &str, view: &str) -> Result<u64, StepError> {
        Ok(self
            .retry(async || {
                self.node
                    .repair_view(keyspace, view)
                    .await
                    .map_err(step_error)
            })
            .await?
            .unrepaired())
    }

    /// Reads a range of a snapshot, and returns the list of its chunks. `known` gives, by position, those that `take` need not get.
    pub(crate) async fn export(
        &self,
        (tag, table, range): (&str, Id, &SavedRange),
        known: impl Fn(usize) -> Option<Vec<Id>>,
        mut take: impl AsyncFnMut(Chunk) -> Result<(), String>,
    ) -> Result<Vec<ChunkInfo>, String> {
        let (mut all, mut cursor) = (Vec::new(), None::<Cursor>);
        loop {
            let step = Step::Export {
                host: range.host,
                tag: tag.to_owned(),
                table,
                first: range.first,
                cursor,
                known: known(all.len()),
            };
            let (Exported { chunk, next }, sent) = self.step(step, Vec::new()).await?;
            all.extend(chunk);
            self.progress
                .advance(0, chunk.map_or(0, |chunk| chunk.raw_bytes as usize));
            for chunk in sent {
                chunk
                    .verify()
                    .map_err(|error| format!("a chunk from the network: {error}"))?;
                take(chunk).await?;
            }
            cursor = next;
            if cursor.is_none() {
                return Ok(all);
            }
        }
    }
}

/// The addresses of the members that are down.
pub(crate) fn down(members: &[Member]) -> Vec<String> {
    members
        .iter()
        .filter(|member| member.is_down)
        .map(|member| member.address.clone())
        .collect()
}
