//! What the server's code has said against a statement, and where in the files that belongs.

use super::drafts::Draft;
use super::trial::Refused;
use crate::codes::{self, Code};
use crate::diagnostic::{Diagnostic, Severity};
use crate::lex::{Kind, Token, lex};
use crate::names::{self, printable};
use crate::options::OPTIONS;
use crate::source::{Sources, Span};

/// A statement that does not lead to the files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal {
    /// The cause.
    pub message: String,
    code: Code,
    help: Vec<String>,
    /// The name of the declaration.
    place: Span,
    /// The part of the statement that is at fault.
    fragment: Option<String>,
}

/// The refusals of these statements, without those that only follow from another or from an obstacle.
pub(super) fn of_stuck(stuck: &[(Draft, Refused)], has_obstacles: bool) -> Vec<Refusal> {
    let (mut refusals, mut lacking) = (Vec::new(), Vec::<String>::new());
    let mut stuck = Vec::from_iter(stuck);
    stuck.sort_by_key(|(draft, _)| (draft.creates.is_none(), !draft.renames()));
    for (draft, refused) in stuck {
        let statement = &draft.step.statement;
        let words = || statement.split([' ', '\n', '.', ',', '(', ')', '<', '>']);
        let follows = lacking.iter().any(|name| words().any(|word| word == name));
        lacking.extend(draft.creates.as_deref().map(names::cql));
        if follows || (has_obstacles && draft.builds()) {
            continue;
        }
        let head = statement.lines().next().unwrap_or_default();
        let more = if head.len() < statement.len() {
            " ..."
        } else {
            ""
        };
        let context = format!("the refused statement is `{head}{more}`");
        refusals.push(Refusal {
            message: refused.message.clone(),
            code: if refused.is_certain {
                codes::S0702
            } else {
                codes::S0703
            },
            help: refused.help.iter().cloned().chain([context]).collect(),
            place: draft.place,
            fragment: refused.fragment.clone(),
        });
    }
    refusals.sort_by_key(|refusal| refusal.place);
    refusals
}

impl Refusal {
    /// For a statement that the plan after this one would have.
    pub(super) fn stored_differently(draft: &Draft) -> Self {
        let mut help = vec![format!(
            "the next plan would have `{}`",
            draft.step.statement
        )];
        help.extend(
            draft
                .step
                .notes
                .iter()
                .map(|note| format!("it would say: {note}")),
        );
        Self {
            message: "the cluster would store this differently, and never match the files"
                .to_owned(),
            code: codes::S0704,
            help,
            place: draft.place,
            fragment: None,
        }
    }

    /// Would the cluster say the same? Otherwise the statement is sent all the same.
    pub fn is_certain(&self) -> bool {
        self.code != codes::S0703
    }

    pub(super) fn diagnostic(&self, sources: &Sources) -> Diagnostic {
        let (severity, label) = if self.is_certain() {
            (Severity::Error, "")
        } else {
            (
                Severity::Warning,
                "this could not be checked; the cluster decides",
            )
        };
        let place = self.narrowed(sources).unwrap_or(self.place);
        let diagnostic =
            Diagnostic::new(severity, self.code, place, printable(&self.message)).label(label);
        self.help.iter().fold(diagnostic, |diagnostic, help| {
            diagnostic.help(printable(help))
        })
    }

    /// The place of the fragment within the declaration.
    fn narrowed(&self, sources: &Sources) -> Option<Span> {
        let fragment = self.fragment.as_deref()?;
        let option = OPTIONS.iter().find(|spec| spec.cql == fragment);
        let bare = option.map_or(fragment.trim_matches(['\'', '"', '$']), |spec| spec.name);
        let text = &sources.get(self.place.file)?.text;
        let (tokens, _) = lex(self.place.file, text);
        let own = declaration(&tokens, self.place);
        let is_fragment = |token: &&Token| matches!(&token.kind, Kind::Word(word) | Kind::Number(word) | Kind::Quoted(word) if word == bare);
        if let Some(token) = own.iter().find(is_fragment) {
            return Some(token.span);
        }
        // Conditions and constraints are CQL inside a string.
        let mut strings = own
            .iter()
            .filter(|token| matches!(token.kind, Kind::Quoted(_)));
        strings.find_map(|Token { span, .. }| {
            let written = text.get(span.start as usize..span.end as usize)?;
            let start = span.start + u32::try_from(written.find(fragment)?).ok()?;
            let end = start + u32::try_from(fragment.len()).ok()?;
            Some(Span {
                start,
                end,
                ..*span
            })
        })
    }
}

/// The tokens from the name of a declaration to the end of its line, or of the block that begins there.
fn declaration(tokens: &[Token], name: Span) -> Vec<Token> {
    let mut depth = 0_usize;
    let from_name = tokens
        .iter()
        .skip_while(|token| token.span.start < name.start);
    let own = from_name.take_while(|token| {
        let is_own = depth > 0 || !token.first_on_line || token.span.start == name.start;
        if token.kind == Kind::Punct('{') {
            depth += 1;
        } else if token.kind == Kind::Punct('}') {
            depth = depth.saturating_sub(1);
        }
        is_own
    });
    own.cloned().collect()
}
