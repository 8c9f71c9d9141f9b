//! Divides a sequence of statements into as few schema changes as the server allows.

use cql_schema::{Delta, Schema, check_batch_step};

use super::drafts::Draft;
use super::order::Sequence;
use super::script::{Part, Plan};
use super::server::{Product, Server};
use super::steps::Step;
use super::trial::Trial;

/// The plan, and the copy as it is after all of it.
pub(super) fn assemble(start: Trial, sequence: &Sequence, server: &Server) -> (Plan, Trial) {
    let mut assembly = Assembly {
        initial: start.schema().clone(),
        trial: start,
        plan: Plan::default(),
        part: Part::default(),
        statements_max: server.statements_max,
    };
    sequence
        .before_wait
        .iter()
        .for_each(|draft| assembly.add(draft));
    if !sequence.before_wait.is_empty() {
        assembly.end_part(Some(
            "some statements must wait for what others begin".to_owned(),
        ));
    }
    // A cluster of another product may take what the copy has refused.
    let stuck = sequence.stuck.iter().map(|(draft, _)| draft);
    sequence
        .rest
        .iter()
        .chain(stuck)
        .for_each(|draft| assembly.add(draft));
    assembly.end_part(None);
    if server.product != Product::Messina {
        assembly.plan.parts.clear();
    }
    (assembly.plan, assembly.trial)
}

struct Assembly {
    trial: Trial,
    plan: Plan,
    /// The part that takes the next step, and the schema before it.
    part: Part,
    initial: Schema,
    statements_max: usize,
}

impl Assembly {
    fn add(&mut self, draft: &Draft) {
        let mut next = self.trial.clone();
        let mut step = draft.step.clone();
        if let Ok(taken) = next.run(draft) {
            // The files spell in another way what the cluster has. A conversion that has begun must still be waited for.
            if next.is_exact()
                && !draft.takes_time()
                && taken.delta.as_ref().is_some_and(Delta::is_empty)
            {
                return;
            }
            if let Some(cause) = self.cause_to_end(taken.delta.as_ref()) {
                self.end_part(Some(cause));
                return self.add(draft);
            }
            step = Step {
                statement: taken.statement.to_owned(),
                ..step
            };
        }
        self.trial = next;
        self.plan.steps.push(step);
        self.part.length += 1;
        self.part
            .tasks
            .extend(draft.task.clone().filter(|_| draft.builds()));
    }

    fn cause_to_end(&self, delta: Option<&Delta>) -> Option<String> {
        match self.part.length {
            0 => None,
            length if length >= self.statements_max => {
                Some("it is too large for the Raft log".to_owned())
            }
            length => {
                let error = check_batch_step(&self.initial, length + 1, delta?).err()?;
                let (first, rest) = error.message.split_at_checked(1)?;
                Some(first.to_lowercase() + rest)
            }
        }
    }

    fn end_part(&mut self, cause: Option<String>) {
        let mut part = std::mem::take(&mut self.part);
        part.tasks.extend(self.trial.settle());
        self.initial = self.trial.schema().clone();
        if part.length > 0 {
            self.plan.parts.push(Part { cause, ..part });
        }
    }
}
