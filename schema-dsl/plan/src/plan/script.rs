//! A whole plan, and its text, which is a CQL script.

use std::fmt;

use schema_compiler::diff::{Obstacle, Risk};

use super::refusal::Refusal;
use super::steps::{Step, Task, comment, wait};
use crate::diagnostic::Diagnostic;
use crate::source::Sources;

/// The steps that commit as one schema change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Part {
    /// How many of the plan's steps it has.
    pub length: usize,
    /// What it begins. All but builds must end before the next part.
    pub tasks: Vec<Task>,
    /// Why the next step is not in it.
    pub cause: Option<String>,
}

/// Steps in the order of their execution, and what keeps them from reaching the files.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The statements.
    pub steps: Vec<Step>,
    /// The steps as schema changes; none if the cluster takes one statement at a time.
    pub parts: Vec<Part>,
    /// What no statement can do.
    pub obstacles: Vec<Obstacle>,
    /// What the server's code has said against statements.
    pub refusals: Vec<Refusal>,
}

impl Plan {
    /// Does the cluster match the files?
    pub fn is_empty(&self) -> bool {
        self.steps.is_empty() && self.is_possible()
    }

    /// Do the steps lead to the files?
    pub fn is_possible(&self) -> bool {
        self.obstacles.is_empty() && !self.refusals.iter().any(Refusal::is_certain)
    }

    /// Is this statement among its steps?
    pub fn has(&self, step: &Step) -> bool {
        self.steps.iter().any(|own| own.statement == step.statement)
    }

    /// The refusals, at their places in the files.
    pub fn diagnostics(&self, sources: &Sources) -> Vec<Diagnostic> {
        let all = self.refusals.iter();
        all.map(|refusal| refusal.diagnostic(sources)).collect()
    }

    /// The sentence that says why it is not one schema change, unless it is.
    pub fn caveat(&self) -> Option<String> {
        if self.steps.len() < 2 || !self.is_possible() {
            return None;
        }
        let mut causes = Vec::from_iter(self.parts.iter().filter_map(|part| part.cause.as_deref()));
        causes.dedup();
        match self.parts.len() {
            0 => Some("This cluster takes one statement at a time, so a failure leaves the earlier ones applied.".to_owned()),
            1 => None,
            many => Some(format!(
                "This plan cannot be one schema change, because {}. It takes {many} changes, and a failure leaves the earlier ones applied.",
                causes.join(", and ")
            )),
        }
    }

    fn summary(&self) -> String {
        let count = |is: fn(&Step) -> bool| self.steps.iter().filter(|step| is(step)).count();
        let mut summary = vec![match self.steps.len() {
            1 => "1 statement".to_owned(),
            many => format!("{many} statements"),
        }];
        let refused = self.refusals.iter().filter(|one| one.is_certain());
        let counts = [
            (count(Step::is_destructive), "destructive"),
            (
                count(|step| matches!(step.risk, Risk::LosesData(_))),
                "losing data",
            ),
            (self.obstacles.len(), "impossible in place"),
            (refused.count(), "refused"),
        ];
        summary.extend(
            counts
                .iter()
                .filter(|(count, _)| *count > 0)
                .map(|(count, what)| format!("{count} {what}")),
        );
        format!("{}.", summary.join(", "))
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_empty() {
            return comment(f, "No changes: the cluster matches the files.");
        }
        let mut steps = self.steps.iter();
        for part in self.parts.iter().filter(|part| part.cause.is_some()) {
            for step in steps.by_ref().take(part.length) {
                writeln!(f, "{step}")?;
            }
            for task in part.tasks.iter().filter(|task| !task.is_build()) {
                wait(f, task)?;
            }
            comment(f, "The next schema change begins here.")?;
            writeln!(f)?;
        }
        for step in steps {
            writeln!(f, "{step}")?;
        }
        for obstacle in &self.obstacles {
            comment(f, &format!("IMPOSSIBLE: {}", obstacle.difference))?;
            comment(f, obstacle.remedy)?;
            writeln!(f)?;
        }
        if let Some(caveat) = self.caveat() {
            comment(f, &caveat)?;
        }
        comment(f, &self.summary())
    }
}
