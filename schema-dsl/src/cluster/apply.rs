//! Executes a plan, without a lock and without a record of its own.
//!
//! The schema is read again before each destructive step, after each failure, and at the end. So a step that another
//! run has taken is skipped, and a run that was interrupted is continued by the next.

use std::collections::BTreeMap;
use std::time::Duration;

use super::connection::{Connection, Error};
use crate::console::{Console, Outcome};
use crate::definition::Schema;
use crate::names::printable;
use crate::plan::{Plan, Step};

/// A statement can fail for a passing cause, and another run can drop what this one has just built.
const ATTEMPTS_MAX: u32 = 3;

/// Before a failed statement is sent again.
const PAUSE: Duration = Duration::from_millis(200);

pub(super) async fn apply(
    connection: &Connection,
    wanted: &Schema,
    allow_destructive: bool,
    console: &mut Console<'_>,
) -> Result<Outcome, Error> {
    let first = connection.plan(wanted).await?;
    let refusal = if !first.obstacles.is_empty() {
        Some("nothing was changed, because CQL cannot make the changes that are marked IMPOSSIBLE")
    } else if !allow_destructive && first.steps.iter().any(Step::is_destructive) {
        Some(
            "nothing was changed, because the plan has destructive steps; check them, and run this again with --allow-destructive",
        )
    } else {
        None
    };
    if let Some(refusal) = refusal {
        write!(console.out, "{first}")?;
        console.error(refusal)?;
        return Ok(Outcome::Found);
    }
    let mut run = Run {
        connection,
        wanted,
        attempts: BTreeMap::new(),
        executed: Vec::new(),
    };
    let mut plan = first.clone();
    while !plan.is_empty() {
        if !run.may_follow(&plan, &first) {
            write!(console.out, "{plan}")?;
            console.error(
                "the cluster still differs from the files, as shown above. A change of replication is still running, \
                 which a warning above says how to follow, or someone else has changed the schema, \
                 or the cluster spells a value in another way, which `import` shows",
            )?;
            return Ok(Outcome::Found);
        }
        let failure = run.execute(&plan, console).await?;
        plan = connection.plan(wanted).await?;
        if let Some((step, cause)) = failure.filter(|(step, _)| plan.has(step)) {
            if run.is_exhausted(&step) {
                console.error(&format!(
                    "{cause}\nin: {};\n{} executed before; correct the cause and run this again to continue",
                    step.statement,
                    run.count()
                ))?;
                return Ok(Outcome::Impossible);
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
    if first.is_empty() {
        write!(console.out, "{first}")?;
    } else {
        writeln!(
            console.out,
            "-- {} executed. The cluster matches the files.",
            run.count()
        )?;
    }
    Ok(Outcome::Fine)
}

struct Run<'a> {
    connection: &'a Connection,
    wanted: &'a Schema,
    /// How often each statement was sent.
    attempts: BTreeMap<String, u32>,
    /// Those that succeeded.
    executed: Vec<String>,
}

impl Run<'_> {
    fn count(&self) -> String {
        match self.executed.len() {
            1 => "1 statement".to_owned(),
            many => format!("{many} statements"),
        }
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
        let is_allowed = |step: &Step| {
            !step.is_destructive() || (is_covered(step) && !self.executed.contains(&step.statement))
        };
        plan.obstacles.is_empty()
            && plan
                .steps
                .iter()
                .all(|step| is_allowed(step) && !self.is_exhausted(step))
    }

    /// Takes the steps until one fails, which is returned with the cause, or is no longer needed.
    async fn execute(
        &mut self,
        plan: &Plan,
        console: &mut Console<'_>,
    ) -> Result<Option<(Step, String)>, Error> {
        for step in &plan.steps {
            if step.is_destructive() && !self.connection.plan(self.wanted).await?.has(step) {
                return Ok(None);
            }
            *self.attempts.entry(step.statement.clone()).or_default() += 1;
            let warnings = match self.connection.execute(&step.statement).await {
                Ok(warnings) => warnings,
                Err(cause) => return Ok(Some((step.clone(), cause))),
            };
            self.executed.push(step.statement.clone());
            writeln!(console.out, "{step}")?;
            for warning in warnings {
                writeln!(console.problems, "warning: {}", printable(&warning))?;
            }
            self.connection.await_agreement().await?;
        }
        Ok(None)
    }
}
