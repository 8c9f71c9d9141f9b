//! Changes the target, reads its schema again, and plans anew, until nothing is left that it takes.
//!
//! A refusal counts only if the next plan still has the statement. So a request that was repeated after a timeout, or
//! that a second follower has made too, does no harm.

use std::collections::{BTreeSet, VecDeque};
use std::slice;
use std::time::Duration;

use schema_plan::plan::{Product, Server};

use super::attempts::{Attempts, Step};
use super::builds::Built;
use super::matching::{self, Alignment, Followed, Match};
use super::node::batch;
use super::round::{Planner, Round};
use super::snapshot::Snapshot;
use crate::error::{Error, say};
use crate::fault::Fault;
use crate::migrate::schema;
use crate::source::Cluster;

/// A longer schema batch may outlast its request.
const STATEMENTS_MAX: usize = 256;
/// How often a batch may find another version of the schema, or be too large.
const SETBACKS_MAX: u32 = 50;
const CONVERSION_WAIT: Duration = Duration::from_secs(60);
const CONVERSION_PAUSE: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(crate) struct Aligned {
    /// All tables of the source that are not excluded.
    pub(crate) tables: Followed,
    /// The source's IDs of the tables whose copied values are lost, or cannot be matched. Their new links forget that.
    pub(crate) damaged: BTreeSet<String>,
    /// Whether the target would get more without [`Alignment::holds_back`].
    pub(crate) has_held_back: bool,
    /// The parts that the target lacks because it has refused them. The next alignment tries most of them again.
    pub(crate) refused: u64,
}

impl Aligned {
    pub(super) fn of(matches: &[Match<'_>], has_aligned: bool) -> Result<Self, Error> {
        let mut aligned = Self::default();
        for one in matches.iter().filter(|one| !one.is_excluded) {
            let (id, their_id) = (&one.ours.stored.id, one.fitting_id()?.to_owned());
            let link = match one.theirs {
                Some(theirs) if has_aligned => one.link.renewed(one.ours, theirs),
                Some(theirs) => one.link.with_columns(one.ours, theirs),
                None => one.link.clone(),
            };
            aligned.tables.insert(id.clone(), (their_id, link));
            if one.columns.is_damaged {
                aligned.damaged.insert(id.clone());
            }
        }
        Ok(aligned)
    }

    pub(super) fn without_changes(
        source: &Snapshot,
        target: &Snapshot,
        followed: &Followed,
        excluded: &[String],
    ) -> Result<Self, Error> {
        let followed = matching::pinned(followed, source, target);
        Self::of(&matching::all(source, target, &followed, excluded)?, false)
    }
}

/// The source's IDs of the tables that the target lacks.
pub(super) fn missing(matches: &[Match<'_>]) -> impl Iterator<Item = String> {
    let missing = matches.iter().filter(|one| one.target.is_none());
    missing.map(|one| one.ours.stored.id.clone())
}

pub(super) async fn run(
    to: &Cluster,
    keyspaces: &[String],
    source: &Snapshot,
    built: Option<&Built>,
    request: Alignment<'_>,
) -> Result<Aligned, Fault> {
    let mut target = Snapshot::load(to, keyspaces).await?;
    let mut refused = 0;
    if let Some(count) = create_keyspaces(to, source, &target, request.replication).await? {
        (refused, target) = (count, Snapshot::load(to, keyspaces).await?);
    }
    let followed = &matching::pinned(request.followed, source, &target);
    let mut sender = Sender {
        to,
        server: Server {
            statements_max: STATEMENTS_MAX,
            ..target.server.clone()
        },
        attempts: Attempts::default(),
        setbacks: 0,
    };
    let (mut new, mut waited) = (BTreeSet::new(), Duration::ZERO);
    loop {
        let matches = matching::all(source, &target, followed, request.excluded);
        let matches = matches.map_err(Fault::Permanent)?;
        if is_converting(&matches, waited)? {
            tokio::time::sleep(CONVERSION_PAUSE).await;
            waited += CONVERSION_PAUSE;
        } else {
            new.extend(missing(&matches));
            let planner = Planner {
                source,
                target: &target,
                server: &sender.server,
                request: Alignment {
                    followed,
                    ..request
                },
                built,
                new: &new,
            };
            let round = planner.next_round(matches.clone());
            let round = round.map_err(Fault::Permanent)?;
            if !sender.send_next(&round, &target).await? {
                refused += sender.report(&round, &source.unread);
                return Ok(Aligned {
                    has_held_back: round.has_held_back,
                    refused,
                    ..Aligned::of(&matches, true).map_err(Fault::Permanent)?
                });
            }
        }
        target = Snapshot::load(to, keyspaces).await?;
    }
}

/// Returns how many parts the target has refused, unless it has had all keyspaces.
async fn create_keyspaces(
    to: &Cluster,
    source: &Snapshot,
    target: &Snapshot,
    replication: Option<&str>,
) -> Result<Option<u64>, Fault> {
    let mut refused = None;
    for keyspace in &source.live.schema.keyspaces {
        let (name, ours) = (&keyspace.name, &keyspace.replication);
        if let Some(statement) = source.stored.keyspaces.get(name)
            && !target.stored.keyspaces.contains_key(name)
        {
            let created = schema::create_keyspace(to, name, statement, ours, replication);
            *refused.get_or_insert(0) += created.await?.map_err(Fault::Permanent)?;
        }
    }
    Ok(refused)
}

/// Whether the target is making a conversion that the source has made. The follower must know the mode of a table.
fn is_converting(matches: &[Match<'_>], waited: Duration) -> Result<bool, Fault> {
    let is_running = |one: &&Match<'_>| {
        one.needs_conversion() && one.target.is_some_and(|theirs| theirs.is_converting)
    };
    match matches.iter().find(is_running) {
        Some(one) if waited >= CONVERSION_WAIT => Err(Fault::Transient(one.blame(
            "the target is still converting it, as the source has; see system.table_conversions there",
        ))),
        found => Ok(found.is_some()),
    }
}

struct Sender<'a> {
    to: &'a Cluster,
    server: Server,
    attempts: Attempts,
    setbacks: u32,
}

impl Sender<'_> {
    /// Sends the first schema change that is left, and returns whether there was one.
    async fn send_next(&mut self, round: &Round, target: &Snapshot) -> Result<bool, Fault> {
        for change in &round.changes {
            let essential = change.iter().filter(|step| step.is_essential);
            let mut causes =
                essential.filter_map(|step| Some((step, self.attempts.cause_to_skip(step)?)));
            if let Some((step, why)) = causes.next() {
                // It may need a type or function that was refused.
                for other in self.attempts.refined(change) {
                    if !other.is_essential {
                        self.report_step(&other);
                    }
                }
                let statement = step.summary();
                return Err(Fault::permanent(format!(
                    "the target refuses {statement}: {why}"
                )));
            }
            if self.attempts.untried(change).is_empty() {
                continue;
            }
            if self.server.product == Product::Messina {
                self.commit(change, target).await?;
            } else {
                self.send_each(change).await?;
            }
            return Ok(true);
        }
        Ok(false)
    }

    fn succeed(&mut self, step: &Step) {
        say(&format!("On the target: {}", step.summary()));
        self.attempts.note_success(step);
    }

    /// Commits one schema batch of those steps that the target takes.
    async fn commit(&mut self, change: &[Step], target: &Snapshot) -> Result<(), Fault> {
        loop {
            let steps = self.attempts.untried(change);
            if steps.is_empty() {
                return Ok(());
            }
            let batch = batch(target.version, steps.iter().map(|step| step.text.as_str()));
            let Err(why) = schema::execute(self.to, &batch).await? else {
                steps.iter().for_each(|step| self.succeed(step));
                return Ok(());
            };
            if let Some(at) = why.find("The follower is shut out:") {
                return Err(Fault::permanent(why.split_at(at).1));
            }
            let is_too_large = why.contains("bytes in the Raft log") && steps.len() > 1;
            if is_too_large || why.contains("errors#schema-changed") {
                if is_too_large {
                    self.server.statements_max = steps.len() / 2;
                }
                self.setbacks += 1;
                if self.setbacks > SETBACKS_MAX {
                    return Err(Fault::Transient(self.to.blame(&why)));
                }
                return Ok(());
            }
            let Some((step, why)) = refused_step(&why, &steps) else {
                return Err(Fault::Permanent(self.to.blame(&why)));
            };
            self.attempts.note_refusal(step, why.to_owned());
            if step.is_essential {
                return Ok(());
            }
        }
    }

    async fn send_each(&mut self, change: &[Step]) -> Result<(), Fault> {
        let mut steps = VecDeque::from(self.attempts.untried(change));
        while let Some(step) = steps.pop_front() {
            let Err(why) = schema::execute(self.to, &step.text).await? else {
                self.succeed(&step);
                continue;
            };
            self.attempts.note_refusal(&step, why);
            if step.is_essential {
                break;
            }
            let smaller = self.attempts.untried(slice::from_ref(&step));
            for step in smaller.into_iter().rev() {
                steps.push_front(step);
            }
        }
        Ok(())
    }

    fn report_step(&self, step: &Step) {
        if let Some(why) = self.attempts.cause_to_skip(step) {
            say(&format!("REFUSED {}: {why}", step.summary()));
        }
    }

    /// Names what is left after the last round, and counts it.
    fn report(&self, round: &Round, unread: &[String]) -> u64 {
        let steps = self.attempts.refined(&round.changes.concat());
        steps.iter().for_each(|step| self.report_step(step));
        for difference in &round.obstacles {
            say(&format!(
                "REFUSED a change that no statement of the target can make: {difference}"
            ));
        }
        for statement in unread {
            say(&format!("REFUSED the source's statement {statement}"));
        }
        (steps.len() + round.obstacles.len() + unread.len()) as u64
    }
}

/// The step that the error of a batch names by its number, and the cause.
fn refused_step<'a>(error: &'a str, steps: &'a [Step]) -> Option<(&'a Step, &'a str)> {
    let numbered = error.strip_prefix("Statement ");
    match numbered.and_then(|rest| rest.split_once(" of the schema batch: ")) {
        Some((number, why)) => {
            let index = number.parse::<usize>().ok()?.checked_sub(1)?;
            Some((steps.get(index)?, why))
        }
        None => Some((steps.first().filter(|_| steps.len() == 1)?, error)),
    }
}
