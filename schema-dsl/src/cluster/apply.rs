//! Executes a plan, without a lock and without a record of its own.
//!
//! On Messina, each part of a plan is one schema batch, which commits only on the schema that was planned against.
//! Elsewhere the statements go one by one, and the schema is read again before each destructive one. After a batch, after
//! a failure and at the end, a new plan holds the rest. So a step that another run has taken is skipped, and a run that
//! was interrupted is continued by the next.

use std::collections::BTreeMap;
use std::time::Duration;

use super::connection::{Connection, Error, Failure};
use super::progress::{self, End};
use crate::console::{Console, Outcome};
use crate::definition::Schema;
use crate::names::printable;
use crate::plan::{Part, Plan, Server, Step, Task};

/// A statement can fail for a passing cause, and another run can drop what this one has just built.
const ATTEMPTS_MAX: u32 = 3;

/// The version of the schema also changes with each statement on another keyspace.
const CONFLICTS_MAX: u32 = 50;

/// Before a failed statement is sent again.
const PAUSE: Duration = Duration::from_millis(200);

/// Why a plan is not begun.
pub(super) fn refusal(plan: &Plan, allow_destructive: bool) -> Option<&'static str> {
    if !plan.obstacles.is_empty() {
        Some("nothing was changed, because CQL cannot make the changes that are marked IMPOSSIBLE")
    } else if !plan.is_possible() {
        Some("nothing was changed, because the plan would fail as shown above")
    } else if !allow_destructive && plan.steps.iter().any(Step::is_destructive) {
        Some(
            "nothing was changed, because the plan has destructive steps; check them, and run this again with --allow-destructive",
        )
    } else {
        None
    }
}

pub(super) struct Run<'a> {
    connection: &'a Connection,
    wanted: &'a Schema,
    server: Server,
    wait: Option<Duration>,
    /// How often each statement was sent.
    attempts: BTreeMap<String, u32>,
    /// Those that succeeded.
    executed: Vec<String>,
    /// How many batches found another schema than they were planned for.
    conflicts: u32,
    /// The builds that this run has begun.
    builds: Vec<Task>,
    /// The steps and tasks of the last batch, if it got no answer.
    unanswered: Option<(Vec<Step>, Vec<Task>)>,
}

/// How an attempt at a plan has ended.
enum Attempt {
    /// A new plan says what is left.
    Made,
    /// This step has failed, or the batch that begins with it.
    Failed(Step, String),
    /// The run ends, and has said why.
    Ended(Outcome),
}

impl<'a> Run<'a> {
    pub(super) fn new(
        connection: &'a Connection,
        wanted: &'a Schema,
        server: Server,
        wait: Option<Duration>,
    ) -> Self {
        Self {
            connection,
            wanted,
            server,
            wait,
            attempts: BTreeMap::new(),
            executed: Vec::new(),
            conflicts: 0,
            builds: Vec::new(),
            unanswered: None,
        }
    }

    /// `version` is that of the schema for which `first` was made.
    pub(super) async fn apply(
        mut self,
        first: Plan,
        mut version: String,
        console: &mut Console<'_>,
    ) -> Result<Outcome, Error> {
        let (mut plan, mut has_warned) = (first.clone(), false);
        while !plan.is_empty() {
            if !self.may_follow(&plan, &first) {
                write!(console.out, "{plan}")?;
                console.error(
                    "the cluster still differs from the files, as shown above. A change of replication is still running, \
                     which a warning above says how to follow, or someone else has changed the schema, \
                     or the cluster spells a value in another way, which `import` shows",
                )?;
                return Ok(Outcome::Found);
            }
            if let Some(caveat) = plan.caveat().filter(|_| !has_warned) {
                writeln!(console.problems, "note: {}", printable(&caveat))?;
                has_warned = true;
            }
            let attempt = match plan.parts.first() {
                Some(part) => self.commit(&plan, part, &version, console).await?,
                None => self.execute(&plan, console).await?,
            };
            let failure = match attempt {
                Attempt::Made => None,
                Attempt::Failed(step, cause) => Some((step, cause)),
                Attempt::Ended(outcome) => return Ok(outcome),
            };
            if failure.is_some() {
                tokio::time::sleep(PAUSE).await;
            }
            (plan, version) = self.connection.plan(self.wanted, &self.server).await?;
            self.learn_outcome(&plan, console).await?;
            if let Some((_, cause)) =
                failure.filter(|(step, _)| plan.has(step) && self.is_exhausted(step))
            {
                return self.fail(&cause, console);
            }
        }
        let outcome = progress::follow_builds(
            self.connection,
            self.wanted,
            &self.builds,
            &self.server,
            self.wait,
            console,
        )
        .await?;
        if first.is_empty() {
            write!(console.out, "{first}")?;
        } else if outcome != Outcome::Fine {
            writeln!(console.out, "-- {} executed.", self.count())?;
        } else {
            writeln!(
                console.out,
                "-- {} executed. The cluster matches the files.",
                self.count()
            )?;
        }
        Ok(outcome)
    }

    fn count(&self) -> String {
        match self.executed.len() {
            1 => "1 statement".to_owned(),
            many => format!("{many} statements"),
        }
    }

    fn fail(&self, cause: &str, console: &mut Console<'_>) -> Result<Outcome, Error> {
        let count = self.count();
        console.error(&format!(
            "{cause}\n{count} executed before; correct the cause and run this again to continue"
        ))?;
        Ok(Outcome::Impossible)
    }

    fn is_exhausted(&self, step: &Step) -> bool {
        self.attempts.get(&step.statement) >= Some(&ATTEMPTS_MAX)
    }

    /// The flag covers what was destructive when the run began, once. What someone has created since is kept.
    fn may_follow(&self, plan: &Plan, first: &Plan) -> bool {
        let is_covered = |step: &Step| {
            first
                .steps
                .iter()
                .any(|own| own.statement == step.statement && own.is_destructive())
        };
        // A unique index becomes a risk once its table exists, even if this run has created that.
        let is_planned_create =
            |step: &Step| step.statement.starts_with("CREATE ") && first.has(step);
        let is_allowed = |step: &Step| {
            !step.is_destructive()
                || is_planned_create(step)
                || (is_covered(step) && !self.executed.contains(&step.statement))
        };
        plan.is_possible()
            && plan
                .steps
                .iter()
                .all(|step| is_allowed(step) && !self.is_exhausted(step))
    }

    fn count_attempt(&mut self, steps: &[Step]) {
        for step in steps {
            *self.attempts.entry(step.statement.clone()).or_default() += 1;
        }
    }

    async fn succeed(
        &mut self,
        steps: &[Step],
        warnings: &[String],
        console: &mut Console<'_>,
    ) -> Result<(), Error> {
        self.count_attempt(steps);
        for step in steps {
            self.executed.push(step.statement.clone());
            writeln!(console.out, "{step}")?;
        }
        for warning in warnings {
            writeln!(console.problems, "warning: {}", printable(warning))?;
        }
        self.connection.await_agreement().await
    }

    /// A batch takes effect whole, so one that got no answer has committed if the next plan lacks any of its steps.
    async fn learn_outcome(&mut self, plan: &Plan, console: &mut Console<'_>) -> Result<(), Error> {
        let Some((mut steps, tasks)) = self.unanswered.take() else {
            return Ok(());
        };
        // Conversions and moves stay in the plan until they end.
        steps.retain(|step| !plan.has(step));
        if steps.is_empty() {
            return Ok(());
        }
        self.builds.extend(tasks.into_iter().filter(Task::is_build));
        let warning = "a schema change got no answer, but has taken effect".to_owned();
        self.succeed(&steps, &[warning], console).await
    }

    /// Takes the steps until one fails, or is no longer needed.
    async fn execute(&mut self, plan: &Plan, console: &mut Console<'_>) -> Result<Attempt, Error> {
        for step in &plan.steps {
            let steps = std::slice::from_ref(step);
            if let Some(outcome) = self.await_builds(steps, console).await? {
                return Ok(Attempt::Ended(outcome));
            }
            if step.is_destructive()
                && !self
                    .connection
                    .plan(self.wanted, &self.server)
                    .await?
                    .0
                    .has(step)
            {
                break;
            }
            match self.connection.execute(&step.statement).await {
                Ok(warnings) => self.succeed(steps, &warnings, console).await?,
                Err(Failure { cause, .. }) => {
                    self.count_attempt(steps);
                    return Ok(Attempt::Failed(
                        step.clone(),
                        format!("{cause}\nin: {};", step.statement),
                    ));
                }
            }
        }
        Ok(Attempt::Made)
    }

    /// Commits the first part of a plan, and waits for the conversions and moves that it begins.
    async fn commit(
        &mut self,
        plan: &Plan,
        part: &Part,
        version: &str,
        console: &mut Console<'_>,
    ) -> Result<Attempt, Error> {
        let Some(steps @ [first, ..]) = plan.steps.get(..part.length) else {
            unreachable!("a part has some of the steps of its plan")
        };
        if let Some(outcome) = self.await_builds(steps, console).await? {
            return Ok(Attempt::Ended(outcome));
        }
        let statements =
            String::from_iter(steps.iter().map(|step| format!("{};\n", step.statement)));
        let batch = format!("BEGIN SCHEMA BATCH IF VERSION = {version}\n{statements}APPLY BATCH");
        let Failure { cause, is_refusal } = match self.connection.execute(&batch).await {
            Ok(warnings) => {
                self.succeed(steps, &warnings, console).await?;
                return self.follow(part, console).await;
            }
            Err(failure) => failure,
        };
        if !is_refusal {
            self.count_attempt(steps);
            self.unanswered = Some((steps.to_vec(), part.tasks.clone()));
            let cause =
                format!("{cause}\n`plan` shows whether this schema change has taken effect");
            return Ok(Attempt::Failed(first.clone(), cause));
        }
        if cause.contains("errors#schema-changed") && self.conflicts < CONFLICTS_MAX {
            self.conflicts += 1;
            return Ok(Attempt::Failed(first.clone(), cause));
        }
        // The size depends on the tablets that new tables get, which only the cluster knows.
        if cause.contains("bytes in the Raft log") && steps.len() > 1 {
            self.server.statements_max = steps.len() / 2;
            return Ok(Attempt::Made);
        }
        let refused = refused_step(&cause, steps).map(|step| format!("\nin: {};", step.statement));
        let cause = format!(
            "{cause}{}\nno statement of this schema change has taken effect",
            refused.unwrap_or_default()
        );
        self.fail(&cause, console).map(Attempt::Ended)
    }

    async fn follow(&mut self, part: &Part, console: &mut Console<'_>) -> Result<Attempt, Error> {
        let (builds, others): (Vec<Task>, Vec<Task>) =
            part.tasks.iter().cloned().partition(Task::is_build);
        self.builds.extend(builds);
        let outcome = self.await_tasks(&others, console).await?;
        Ok(outcome.map_or(Attempt::Made, Attempt::Ended))
    }

    /// As [`Self::await_tasks`], for the builds that these steps need.
    async fn await_builds(
        &mut self,
        steps: &[Step],
        console: &mut Console<'_>,
    ) -> Result<Option<Outcome>, Error> {
        let builds = Vec::from_iter(steps.iter().flat_map(|step| step.awaits.clone()));
        self.builds.retain(|task| !builds.contains(task));
        match self.await_tasks(&builds, console).await {
            Err(Error::Unauthorized { cause, .. }) => {
                let cause = format!(
                    "a unique index is dropped only once its successor is built, which this role cannot see: {cause}; \
                     grant it SELECT on the keyspace system, or check the build and drop the index yourself"
                );
                self.fail(&cause, console).map(Some)
            }
            outcome => outcome,
        }
    }

    /// Returns how the run ends, unless all tasks have succeeded.
    async fn await_tasks(
        &self,
        tasks: &[Task],
        console: &mut Console<'_>,
    ) -> Result<Option<Outcome>, Error> {
        match progress::follow(self.connection, tasks, self.wait, console).await? {
            End::Done => Ok(None),
            End::Failed(cause) => self.fail(&cause, console).map(Some),
            End::Running(tasks) => {
                console.error(&format!("the cluster does not match the files yet, and goes on with {tasks}; run this again to continue"))?;
                Ok(Some(Outcome::Found))
            }
        }
    }
}

/// The statement that the error of a batch names by its number.
fn refused_step<'s>(cause: &str, steps: &'s [Step]) -> Option<&'s Step> {
    let (number, _) = cause.strip_prefix("Statement ")?.split_once(' ')?;
    steps.get(number.parse::<usize>().ok()?.checked_sub(1)?)
}
