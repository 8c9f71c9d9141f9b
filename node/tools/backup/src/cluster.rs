//! Sends steps to a cluster, and repeats them while nodes restart or tablets move.
//!
//! No wait is silent or endless: it ends after the retry timeout, with the node and the reason. The command may then go on without
//! that node, which is *absent* from there on.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use node_env::{ColdSort as _, Deadline};
use node_nodetool::remote::{
    BackupSchedule, BackupScheduleRequest, ProgressBar, Remote, RemoteError,
};
use node_snapshot::{
    BackupReport, Chunk, ChunkInfo, Cursor, Description, Exported, Id, LimitedRequest, Limits,
    LiveTables, Member, Message, Names, RESTORE_HEARTBEAT_INTERVAL, RangeProgress, SavedRange,
    Step, StepError,
};
use serde::de::DeserializeOwned;

use crate::contact::{Contact, step_error};
use crate::output::UserTexts;

/// Exports in flight; a node routes eight steps at a time.
pub(crate) const EXPORTS_AT_ONCE: usize = 6;

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Beyond the timeout of the node that takes a step.
const ROUTING_TIMEOUT: Duration = Duration::from_secs(30);

/// A healthy node may need so long for a flush, however short the retry timeout is.
const STALL_SECONDS_MIN: u32 = 10;

/// While a step is running, the node that is asked must respond to another this often.
const PROBE_INTERVAL: Duration = Duration::from_secs(10);

/// A backup goes on after waiting so long for the response to a report.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// A node that sets a schedule first checks its location, in three phases of up to 95 s.
const LOCATION_CHECK_SECONDS: u32 = 300;

/// A cluster, through one of its nodes.
pub(crate) struct Cluster<'c> {
    pub(crate) progress: ProgressBar,
    /// What the summary or the error of the command must escape.
    pub(crate) user_texts: UserTexts,
    node: &'c dyn Contact,
    /// The address of that node.
    contact: &'c str,
    retry_timeout: Duration,
    stall_seconds: u32,
    /// See [`Limits::stores_no_plaintext`].
    stores_no_plaintext: bool,
    /// Before that, silence more likely means a wrong address than a restart.
    has_responded: Cell<bool>,
    last_obstacle: RefCell<String>,
    addresses: RefCell<BTreeMap<Id, String>>,
    absent: RefCell<BTreeSet<Id>>,
    /// The nodes without the disk space for imports. They still take other steps, so their snapshots are read.
    full: RefCell<BTreeSet<Id>>,
    /// How far a restore is with each of its target tables.
    restored: RefCell<BTreeMap<Id, RangeProgress>>,
}

/// What a node has responded to a step.
pub(crate) type Response<T> = Result<T, StepError>;

/// Why a range was not read to its end.
pub(crate) enum ReadError {
    /// Another replica may do.
    Replica(StepError),
    /// The node that is asked has failed, or the receiver of the chunks.
    Other(String),
}

impl From<String> for ReadError {
    fn from(why: String) -> Self {
        Self::Other(why)
    }
}

/// Whether it may go away by itself, and has not been waited for yet.
pub(crate) fn is_passing(error: &StepError) -> bool {
    matches!(error, StepError::Transient(_)) && !error.is_stall()
}

fn encode(hosts: Vec<Id>, step: Step, limits: Limits, chunks: &[Chunk]) -> Bytes {
    LimitedRequest {
        hosts,
        step,
        limits,
    }
    .encode(chunks)
}

impl<'c> Cluster<'c> {
    pub(crate) fn new(
        node: &'c dyn Contact,
        contact: &'c str,
        progress: ProgressBar,
        retry_seconds: u32,
        stores_no_plaintext: bool,
    ) -> Self {
        Self {
            progress,
            user_texts: UserTexts::default(),
            node,
            contact,
            retry_timeout: Duration::from_secs(retry_seconds.into()),
            stall_seconds: retry_seconds.max(STALL_SECONDS_MIN),
            stores_no_plaintext,
            has_responded: Cell::new(false),
            last_obstacle: RefCell::default(),
            addresses: RefCell::default(),
            absent: RefCell::default(),
            full: RefCell::default(),
            restored: RefCell::default(),
        }
    }

    pub(crate) const fn retry_timeout(&self) -> Duration {
        self.retry_timeout
    }

    pub(crate) fn warn(&self, text: &str) {
        self.progress.note(&format!("warning: {text}"));
    }

    /// Its address, or its host ID if it is no member.
    pub(crate) fn address(&self, host: Id) -> String {
        let addresses = self.addresses.borrow();
        addresses
            .get(&host)
            .map_or_else(|| host.to_string(), Clone::clone)
    }

    /// The nodes that the command goes on without, be it only in its imports.
    pub(crate) fn absent(&self) -> BTreeSet<Id> {
        &*self.absent.borrow() | &self.full.borrow()
    }

    pub(crate) fn has_full_nodes(&self) -> bool {
        !self.full.borrow().is_empty()
    }

    /// Imports without a node where the other replicas suffice. `why` names it.
    pub(crate) fn give_up_full(&self, host: Id, why: &str) {
        if self.full.borrow_mut().insert(host) {
            self.warn(&format!(
                "{why}; going on without that node, on which strongly consistent tablets give up their replicas"
            ));
        }
    }

    pub(crate) fn is_absent(&self, host: Id) -> bool {
        self.absent.borrow().contains(&host)
    }

    /// Goes on without a node. `why` names it.
    pub(crate) fn give_up(&self, host: Id, why: &str) {
        if self.absent.borrow_mut().insert(host) {
            self.warn(&format!("{why}; going on without that node"));
        }
    }

    pub(crate) fn give_up_down(&self, members: &[Member]) {
        for member in members.iter().filter(|member| member.is_down) {
            self.give_up(member.host, &format!("node {} is down", member.address));
        }
    }

    /// The members that are not absent.
    pub(crate) fn present(&self, members: &[Member]) -> Vec<Member> {
        let present = members.iter().filter(|member| !self.is_absent(member.host));
        present.cloned().collect()
    }

    /// Pauses if an attempt that has failed is worth repeating. The first failure sets the deadline.
    pub(crate) async fn pause(
        &self,
        error: &StepError,
        deadline: &mut Option<Deadline>,
        timeout: Duration,
    ) -> bool {
        // The reason may change with each attempt, as for a node that is down, so a wait gets one line.
        let is_first = deadline.is_none();
        let repeats = is_passing(error)
            && self.has_responded.get()
            && !deadline
                .get_or_insert_with(|| Deadline::after(timeout))
                .has_passed();
        if repeats {
            let why = error.to_string();
            if is_first && self.last_obstacle.replace(why.clone()) != why {
                let seconds = timeout.as_secs();
                self.progress
                    .note(&format!("retrying for up to {seconds} s: {why}"));
            }
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
        repeats
    }

    pub(crate) async fn retry<T>(
        &self,
        attempt: impl AsyncFn() -> Result<T, StepError>,
    ) -> Result<T, StepError> {
        let mut deadline = None;
        loop {
            match attempt().await {
                Err(error) if self.pause(&error, &mut deadline, self.retry_timeout).await => {}
                result => return result,
            }
        }
    }

    fn limits(&self) -> Limits {
        Limits {
            stall_seconds: Some(self.stall_seconds),
            stores_no_plaintext: self.stores_no_plaintext,
            awaits_rebuilds: true,
            without: self.absent().into_iter().collect(),
            full: Some(self.full.borrow().iter().copied().collect()),
        }
    }

    /// Ends when the node that is asked hangs. A step may rightly take an hour, so its own timeout cannot tell.
    async fn until_contact_hangs(&self) -> StepError {
        let probe = encode(Vec::new(), Step::ImportLimit, Limits::default(), &[]);
        loop {
            tokio::time::sleep(PROBE_INTERVAL).await;
            let deadline = Deadline::after(Duration::from_secs(self.stall_seconds.into()));
            if deadline
                .run(self.node.send_step(probe.clone()))
                .await
                .is_err()
            {
                return StepError::stall("a response", self.stall_seconds);
            }
        }
    }

    /// Returns whether the backup's task was aborted; `None` if the node has not taken the report.
    /// That is no error: the node may run release 0.4, and the backup's steps report one that fails.
    pub(crate) async fn report_backup(&self, report: BackupReport) -> Option<bool> {
        let body = encode(Vec::new(), Step::BackingUp(report), Limits::default(), &[]);
        let sending = Deadline::after(REPORT_TIMEOUT).run(self.node.send_step(body));
        let response = sending.await.ok()?.ok()?;
        Message::<Response<bool>>::decode(response).ok()?.value.ok()
    }

    /// Records the progress of a table for [`Self::announce_restore`].
    pub(crate) fn set_restored(&self, table: Id, ranges: RangeProgress) {
        self.restored.borrow_mut().insert(table, ranges);
    }

    /// Tells the nodes every few seconds that these tables are being restored. Without that, their health check reports a restore
    /// that has stopped.
    pub(crate) async fn announce_restore(&self, members: &[Member], tables: Names) -> Infallible {
        loop {
            tokio::time::sleep(RESTORE_HEARTBEAT_INTERVAL).await;
            let hosts = members.iter().map(|member| member.host).collect();
            let progress = Vec::from_iter(self.restored.borrow().clone());
            let step = Step::Restoring(tables.clone(), progress);
            let body = encode(hosts, step, self.limits(), &[]);
            let sending = self.node.send_step(body);
            // The restore's own steps report a node that fails.
            let _response = Deadline::after(RESTORE_HEARTBEAT_INTERVAL)
                .run(sending)
                .await;
        }
    }

    /// The outer error is one of the node that is asked.
    async fn post<T: DeserializeOwned>(
        &self,
        body: &Bytes,
        timeout: Duration,
    ) -> Result<Response<(T, Vec<Chunk>)>, StepError> {
        let contact = format!("node {}", self.contact);
        let request =
            Deadline::after(timeout + ROUTING_TIMEOUT).run(self.node.send_step(body.clone()));
        let response = tokio::select! {
            biased;
            response = request => response,
            error = self.until_contact_hangs() => return Err(error.context(&contact)),
        };
        let response = response
            .map_err(|_| StepError::Transient(format!("{contact}: the request has timed out")))??;
        self.has_responded.set(true);
        let Message { value, chunks } = Message::<Response<T>>::decode(response)
            .map_err(|error| StepError::from(error).context("the node's response"))?;
        Ok(value.map(|value| (value, chunks)))
    }

    /// The outer error is one of the node that is asked, and the inner one is the step's.
    pub(crate) async fn try_step<T: DeserializeOwned>(
        &self,
        step: Step,
        chunks: &[Chunk],
    ) -> Result<Response<(T, Vec<Chunk>)>, StepError> {
        let (timeout, mut deadline) = (step.timeout(), None);
        let body = encode(Vec::new(), step, self.limits(), chunks);
        loop {
            match self.retry(async || self.post(&body, timeout).await).await? {
                Err(error) if self.pause(&error, &mut deadline, self.retry_timeout).await => {}
                response => return Ok(response),
            }
        }
    }

    pub(crate) async fn step<T: DeserializeOwned>(&self, step: Step) -> Result<T, StepError> {
        Ok(self.try_step(step, &[]).await??.0)
    }

    /// The response of each of these nodes that is not absent, after the retries that `timeout` allows.
    pub(crate) async fn on_each_within<T: DeserializeOwned>(
        &self,
        timeout: Duration,
        members: &[Member],
        step: Step,
    ) -> Result<Vec<(Member, Response<T>)>, StepError> {
        let (mut pending, mut done, mut deadline) = (self.present(members), Vec::new(), None);
        while !pending.is_empty() {
            let hosts = pending.iter().map(|member| member.host).collect();
            let body = encode(hosts, step.clone(), self.limits(), &[]);
            let post = async || self.post::<Vec<Response<T>>>(&body, step.timeout()).await?;
            let (responses, _) = self.retry(post).await?;
            let (again, ended): (Vec<_>, Vec<_>) = pending
                .drain(..)
                .zip(responses)
                .partition(|(_, response)| response.as_ref().is_err_and(is_passing));
            done.extend(ended);
            let obstacle = again.first().and_then(|(member, response)| {
                if member.is_down {
                    Some(StepError::Transient(format!(
                        "node {} is down; --skip-down-nodes goes on without it at once",
                        member.address
                    )))
                } else {
                    response.as_ref().err().cloned()
                }
            });
            match &obstacle {
                Some(error) if self.pause(error, &mut deadline, timeout).await => {
                    pending.extend(again.into_iter().map(|(member, _)| member));
                }
                Some(_) | None => done.extend(again),
            }
        }
        done.cold_sort_by_key(|(member, _)| member.host);
        Ok(done)
    }

    pub(crate) async fn on_each<T: DeserializeOwned>(
        &self,
        members: &[Member],
        step: Step,
    ) -> Result<Vec<(Member, Response<T>)>, StepError> {
        self.on_each_within(self.retry_timeout, members, step).await
    }

    /// The responses of the nodes that give one in time. The others become absent, unless that leaves none.
    pub(crate) fn responders<T>(
        &self,
        responses: Vec<(Member, Response<T>)>,
    ) -> Result<Vec<(Member, T)>, StepError> {
        let (is_any_left, mut values) = (responses.iter().any(|(_, one)| one.is_ok()), Vec::new());
        for (member, response) in responses {
            match response {
                Ok(value) => values.push((member, value)),
                Err(StepError::Transient(why)) if is_any_left => self.give_up(member.host, &why),
                Err(error) => return Err(error),
            }
        }
        Ok(values)
    }

    /// As [`Self::responders`] of [`Self::on_each`].
    pub(crate) async fn on_present<T: DeserializeOwned>(
        &self,
        members: &[Member],
        step: Step,
    ) -> Result<Vec<(Member, T)>, StepError> {
        self.responders(self.on_each(members, step).await?)
    }

    pub(crate) async fn describe(&self, names: &Names) -> Result<Description, StepError> {
        let description: Description = self.step(Step::Describe(names.clone())).await?;
        self.user_texts.add_catalog(&description.catalog);
        let members = description.members.iter();
        self.addresses
            .borrow_mut()
            .extend(members.map(|member| (member.host, member.address.clone())));
        Ok(description)
    }

    /// The tables of the keyspaces that `names` are in, under the names that they have now.
    pub(crate) async fn live_tables(&self, names: &Names) -> Result<LiveTables, StepError> {
        let keyspaces = names.0.iter().filter_map(|name| name.split('.').next());
        let keyspaces = Names(keyspaces.map(str::to_owned).collect());
        let live = self.describe(&keyspaces).await?;
        Ok(LiveTables::of_catalog(&live.catalog))
    }

    /// Lets the node that is asked catch up with group 0, and returns the members.
    pub(crate) async fn catch_up(&self) -> Result<Vec<Member>, String> {
        // No keyspace has this name, so the description stays small.
        let nothing = Names(vec!["-".to_owned()]);
        Ok(self.describe(&nothing).await?.members)
    }

    /// When a wait that begins now has lasted for too long.
    pub(crate) fn retry_deadline(&self) -> Deadline {
        Deadline::after(Duration::from_secs(self.stall_seconds.into()))
    }

    fn remote(&self) -> &Remote<'_> {
        let Some(remote) = self.node.rest_api() else {
            unreachable!("only a restore runs without the REST API")
        };
        remote
    }

    /// Repeats a request of the REST API as a step is repeated. It waits so many seconds for a response.
    async fn request<T>(
        &self,
        seconds: u32,
        send: impl AsyncFn() -> Result<T, RemoteError>,
    ) -> Result<T, String> {
        let timeout = Duration::from_secs(seconds.into());
        let attempt = async || match Deadline::after(timeout).run(send()).await {
            Ok(response) => response.map_err(step_error),
            Err(_) => Err(StepError::stall("a response", seconds)),
        };
        let value = self.retry(attempt).await?;
        self.has_responded.set(true);
        Ok(value)
    }

    pub(crate) async fn schedule(&self) -> Result<Option<BackupSchedule>, String> {
        let node = self.remote();
        self.request(self.stall_seconds, async || node.backup_schedule().await)
            .await
    }

    pub(crate) async fn change_schedule(
        &self,
        change: &BackupScheduleRequest,
    ) -> Result<(), String> {
        let node = self.remote();
        let seconds = if matches!(change, BackupScheduleRequest::Set(_)) {
            self.stall_seconds.saturating_add(LOCATION_CHECK_SECONDS)
        } else {
            self.stall_seconds
        };
        self.request(seconds, async || node.change_backup_schedule(change).await)
            .await
    }

    /// Returns the warnings.
    pub(crate) async fn execute(&self, statement: String) -> Result<Vec<String>, StepError> {
        self.step(Step::Execute {
            statement,
            column_order: Vec::new(),
            unique_indexes: Vec::new(),
            awaits_rebuilds: true,
        })
        .await
    }

    /// Returns the rows that still differ.
    pub(crate) async fn repair_view(&self, keyspace: &str, view: &str) -> Result<u64, StepError> {
        let repair = async || self.node.check_view(keyspace, view).await;
        self.retry(repair).await
    }

    /// Reads a range of a snapshot, and returns the list of its chunks. `known` gives, by position, those that `take` need not get.
    pub(crate) async fn export(
        &self,
        (tag, table, range): (&str, Id, &SavedRange),
        known: impl Fn(usize) -> Option<Vec<Id>>,
        mut take: impl AsyncFnMut(Chunk) -> Result<(), String>,
    ) -> Result<Vec<ChunkInfo>, ReadError> {
        let (mut all, mut cursor) = (Vec::new(), None::<Cursor>);
        loop {
            if self.is_absent(range.host) {
                let why = format!("node {} is left out", self.address(range.host));
                return Err(ReadError::Replica(StepError::Permanent(why)));
            }
            let step = Step::Export {
                host: range.host,
                tag: tag.to_owned(),
                table,
                first: range.first,
                cursor,
                known: known(all.len()),
            };
            let response = self.try_step(step, &[]).await.map_err(String::from)?;
            let (Exported { chunk, next }, sent) = response.map_err(ReadError::Replica)?;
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
