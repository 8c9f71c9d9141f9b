//! Reads of tables that other nodes keep, too: which replicas are asked, and whether they agree.

use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use cql_mutation::{Partitions, ReadCommand, ReadResult};
use cql_schema::{Table, speculation_delay};
use cql_types::{Consistency, HostId};
use futures_util::FutureExt as _;
use futures_util::stream::{FuturesUnordered, StreamExt as _};
use node_cluster::ClusterState;
use node_env::Deadline;
use node_rpc::verb;
use smallvec::SmallVec;

use super::{addresses, all_know, quorum};
use crate::coordinator::Coordinator;
use crate::error::{Answers, ReadError};
use crate::quorum::{Quorum, Verdict};

/// A part of a page whose partitions have the same replicas.
pub(super) struct ReplicatedRead<'r> {
    pub(super) table: &'r Arc<Table>,
    pub(super) deadline: Deadline,
    quorum: Quorum,
    /// Those that live, nearest first.
    hosts: SmallVec<[HostId; 3]>,
    /// Only reads by key take about the same time, so only they can tell a slow replica.
    may_speculate: bool,
}

impl ReplicatedRead<'_> {
    /// Whether the level can be reached without a replica.
    pub(super) fn can_do_without(&self, left_out: HostId) -> bool {
        let is_left = |host| self.hosts.contains(&host) && host != left_out;
        self.quorum.check_alive(is_left).is_ok()
    }

    /// Goes on without the replicas whose repair has failed, as far as the level allows; `repaired` have what the client is to see.
    ///
    /// # Errors
    /// The level needs every one of them. As in Cassandra, that is a timeout.
    pub(super) fn leave_out(
        &mut self,
        failed: &[HostId],
        repaired: &[HostId],
        why: String,
    ) -> Result<(), ReadError> {
        let before = self.hosts.len();
        // One that stays may only have been slow, and has all of the time in the next round.
        for host in failed {
            if self.can_do_without(*host) {
                self.hosts.retain(|other| other != host);
            }
        }
        if self.hosts.len() < before {
            return Ok(());
        }
        let mut quorum = self.quorum.clone();
        repaired.iter().for_each(|host| quorum.count(*host, true));
        Err(ReadError::TooFew {
            answers: Answers {
                required: quorum.required(),
                received: quorum.received(),
                failed: Box::default(),
            },
            has_rows: true,
            why,
        })
    }
}

/// What a replica has to send at least.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Rows,
    Digest,
}

enum Content {
    Rows(ReadResult),
    Digest(u128),
}

impl Coordinator {
    /// Reads a part of a page whose partitions these nodes keep, from as many as the level needs.
    pub(crate) async fn read_from_nodes(
        self: &Rc<Self>,
        hosts: &[HostId],
        table: &Arc<Table>,
        command: &ReadCommand,
        level: Consistency,
        deadline: Deadline,
    ) -> Result<ReadResult, ReadError> {
        let quorum = quorum(&self.state(), table, level, hosts.iter().copied());
        let quorum = quorum.ok_or_else(|| ReadError::Refused {
            why: format!("unconfigured table {}", table.name),
        })?;
        quorum
            .check_alive(|host| self.nodes.is_up(host))
            .map_err(ReadError::Unavailable)?;
        if command.filter.is_extended() && !self.state().feature_enabled("extended_filters") {
            return Err(ReadError::Refused {
                why: "some node does not know this kind of filter; upgrade it first".to_owned(),
            });
        }
        let read = ReplicatedRead {
            table,
            deadline,
            quorum,
            hosts: self.nearest_first(hosts),
            may_speculate: matches!(command.partitions, Partitions::Keys(_)),
        };
        let can_agree = read.quorum.required() == 1
            || command.digests_suffice() && all_know(&self.state(), &verb::DIGEST);
        if can_agree && let Some(rows) = self.agreed_rows(&read, command).await? {
            return Ok(rows);
        }
        // Rare, and large: other reads need not have room for it.
        let reconciled = Box::pin(deadline.run(self.reconciled_rows(read, command))).await;
        reconciled.map_err(|_| ReadError::Timeout {
            why: "the replicas differ, and were not repaired in time".to_owned(),
        })?
    }

    /// The rows, if all replicas that answer have the same.
    async fn agreed_rows(
        self: &Rc<Self>,
        read: &ReplicatedRead<'_>,
        command: &ReadCommand,
    ) -> Result<Option<ReadResult>, ReadError> {
        let ReplicatedRead {
            table, deadline, ..
        } = *read;
        let ask = |host, form| async move {
            match form {
                Form::Digest if host != self.state().local.host_id => self
                    .digest_from(host, command, deadline)
                    .await
                    .map(Content::Digest),
                Form::Rows | Form::Digest => self
                    .read_from(host, table, command, deadline)
                    .await
                    .map(Content::Rows),
            }
        };
        let answers = self.ask_replicas(read, ask).await?;
        if answers.len() > 1 {
            let mut digests = answers.iter().map(|(_, content)| match content {
                Content::Rows(rows) => rows.digest(),
                Content::Digest(digest) => *digest,
            });
            let first = digests.next();
            if digests.any(|digest| Some(digest) != first) {
                self.counters.digest_mismatches.add(1);
                self.note(|| "Digest mismatch: the replicas are compared and repaired".to_owned());
                return Ok(None);
            }
        }
        Ok(answers.into_iter().find_map(|(_, content)| match content {
            Content::Rows(rows) => Some(rows),
            Content::Digest(_) => None,
        }))
    }

    /// The answers of as many replicas as the level needs; the nearest are asked first.
    pub(super) async fn ask_replicas<T, F: Future<Output = Result<T, ReadError>>>(
        &self,
        read: &ReplicatedRead<'_>,
        ask: impl Fn(HostId, Form) -> F,
    ) -> Result<Vec<(HostId, T)>, ReadError> {
        let ask = |host, form| ask(host, form).map(move |answer| (host, form, answer));
        let (mut quorum, began) = (read.quorum.clone(), self.clock.monotonic());
        let mut asked = SmallVec::<[HostId; 3]>::new();
        let mut pending = FuturesUnordered::new();
        let (mut answers, mut errors, mut has_rows) = (Vec::new(), Vec::new(), false);
        let mut delay = self.speculation_delay(read);
        // One timer: first for a slow replica, then for the end. That comes before the page gives up, which
        // knows nothing of who has answered.
        let first = delay.map_or(read.deadline, |delay| {
            Deadline::after(delay).or_earlier(read.deadline)
        });
        let mut timer = pin!(tokio::time::sleep_until(first.instant()));
        while quorum.verdict() != Verdict::Reached {
            for host in &read.hosts {
                if !asked.contains(host) && quorum.needs(*host, &asked) {
                    // A substitute sends rows: it may stand in for the one replica that should have.
                    let form = if asked.is_empty() || !errors.is_empty() {
                        Form::Rows
                    } else {
                        Form::Digest
                    };
                    pending.push(ask(*host, form));
                    asked.push(*host);
                }
            }
            let next = tokio::select! {
                biased;
                next = pending.next() => next,
                () = &mut timer => {
                    if read.deadline.has_passed() {
                        return Err(too_few(&self.state(), &quorum, &errors, has_rows));
                    }
                    timer.as_mut().reset(read.deadline.instant());
                    let is_always = delay.take() == Some(Duration::ZERO);
                    let is_spare = |host: &&HostId| !asked.contains(host) && quorum.can_use(**host);
                    if let Some(host) = read.hosts.iter().find(is_spare)
                        && (is_always || self.nodes.speculation.borrow_mut().take_extra())
                    {
                        self.counters.speculative_reads.add(1);
                        self.note(|| "A replica is slow: speculating with one more".to_owned());
                        pending.push(ask(*host, Form::Rows));
                        asked.push(*host);
                    }
                    continue;
                }
            };
            let Some((host, form, answer)) = next else {
                return Err(too_few(&self.state(), &quorum, &errors, has_rows));
            };
            quorum.count(host, answer.is_ok());
            match answer {
                Ok(answer) => {
                    has_rows |= form == Form::Rows;
                    answers.push((host, answer));
                }
                // Another replica would say the same.
                Err(error @ (ReadError::Refused { .. } | ReadError::RowOutgrowsPage)) => {
                    return Err(error);
                }
                Err(error) => errors.push((host, error)),
            }
        }
        if read.may_speculate {
            self.nodes
                .speculation
                .borrow_mut()
                .record(self.clock.monotonic() - began);
        }
        Ok(answers)
    }

    fn speculation_delay(&self, read: &ReplicatedRead<'_>) -> Option<Duration> {
        if !read.may_speculate {
            return None;
        }
        let speculation = self.nodes.speculation.borrow();
        speculation_delay(&read.table.options.speculative_retry, |percent| {
            speculation.percentile(percent)
        })
    }

    /// The nodes that live: this one first, and those of this data center and rack before others. Last come those that
    /// have not taken a repair lately.
    fn nearest_first(&self, hosts: &[HostId]) -> SmallVec<[HostId; 3]> {
        let state = self.state();
        let local = &state.local;
        let mut hosts: SmallVec<[HostId; 3]> = hosts
            .iter()
            .copied()
            .filter(|host| self.nodes.is_up(*host))
            .collect();
        hosts.sort_by_key(|host| {
            let node = state.topology.nodes.get(host);
            let is_near = node.is_some_and(|node| node.data_center == local.data_center);
            let is_next = is_near && node.is_some_and(|node| node.rack == local.rack);
            (
                self.nodes.is_unrepaired(*host),
                *host != local.host_id,
                !is_near,
                !is_next,
            )
        });
        hosts
    }
}

fn too_few(
    state: &ClusterState,
    quorum: &Quorum,
    errors: &[(HostId, ReadError)],
    has_rows: bool,
) -> ReadError {
    let failed = errors
        .iter()
        .filter(|(_, error)| !matches!(error, ReadError::Timeout { .. }));
    ReadError::TooFew {
        answers: Answers {
            required: quorum.required(),
            received: quorum.received(),
            failed: addresses(state, failed.map(|(host, _)| *host)),
        },
        has_rows,
        why: errors.last().map_or_else(
            || "the others did not answer in time".to_owned(),
            |(_, error)| error.to_string(),
        ),
    }
}
