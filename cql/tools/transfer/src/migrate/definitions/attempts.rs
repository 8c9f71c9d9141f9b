//! What the target has said to the statements of one alignment.

use std::collections::BTreeMap;

use cql_client::described::tokens;

use crate::declaration::without_additions;
use crate::migrate::schema::{split_options, without_options};

/// A column that has lost its values is added twice. A statement that is needed more often has no lasting effect.
const SUCCESSES_MAX: u32 = 2;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Step {
    pub(super) text: String,
    /// Whether rows cannot be written without it.
    pub(super) is_essential: bool,
}

impl Step {
    /// One line, without the body of a definition.
    pub(super) fn summary(&self) -> String {
        if !self.text.starts_with("CREATE") {
            return self.text.replace("\n    ", " ");
        }
        let head = self.text.lines().next().unwrap_or_default();
        let head = head.trim_end_matches(" (").trim_end_matches(" AS");
        head.to_owned()
    }

    /// Smaller steps, so that one option or constraint does not cost the others, or the table its rows.
    fn divided(&self) -> Vec<Self> {
        let words = Vec::from_iter(tokens(&self.text).filter(|word| *word != " ").take(7));
        let mut texts = match words.as_slice() {
            // The next round has the rest.
            ["CREATE", "TABLE", ..] => {
                let bare = without_options(&self.text).map(|(bare, _)| bare);
                vec![without_additions(bare.as_deref().unwrap_or(&self.text)).0]
            }
            ["ALTER", "TABLE", _, ".", _, "WITH", ..]
            | ["ALTER", "MATERIALIZED", "VIEW", _, ".", _, "WITH"] => {
                let (head, options) = self.text.split_once(" WITH ").unwrap_or_default();
                let options = split_options(options).into_iter();
                Vec::from_iter(options.map(|option| format!("{head} WITH {option}")))
            }
            _ => Vec::new(),
        };
        texts.retain(|text| *text != self.text);
        Vec::from_iter(texts.into_iter().map(|text| Self {
            text,
            is_essential: self.is_essential,
        }))
    }
}

#[derive(Default)]
pub(super) struct Attempts {
    successes: BTreeMap<String, u32>,
    refusals: BTreeMap<String, String>,
}

impl Attempts {
    pub(super) fn note_success(&mut self, step: &Step) {
        *self.successes.entry(step.text.clone()).or_default() += 1;
    }

    pub(super) fn note_refusal(&mut self, step: &Step, why: String) {
        self.refusals.insert(step.text.clone(), why);
    }

    /// Why a step is not sent again.
    pub(super) fn cause_to_skip(&self, step: &Step) -> Option<&str> {
        if self.successes.get(&step.text) >= Some(&SUCCESSES_MAX) {
            return Some("the target takes this, but does not show its effect");
        }
        self.refusals.get(&step.text).map(String::as_str)
    }

    /// The steps, with smaller ones in place of those that were refused.
    pub(super) fn refined(&self, steps: &[Step]) -> Vec<Step> {
        let refine = |step: &Step| {
            let is_refused = self.refusals.contains_key(&step.text);
            let smaller = is_refused.then(|| step.divided());
            let smaller = smaller.filter(|smaller| !smaller.is_empty());
            smaller.unwrap_or_else(|| vec![step.clone()])
        };
        steps.iter().flat_map(refine).collect()
    }

    /// Those of the refined steps that are worth sending.
    pub(super) fn untried(&self, steps: &[Step]) -> Vec<Step> {
        let mut steps = self.refined(steps);
        steps.retain(|step| self.cause_to_skip(step).is_none());
        steps
    }
}
