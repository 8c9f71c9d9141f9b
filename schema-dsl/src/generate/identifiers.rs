//! Names of the files as identifiers of a language, and the check that they stay apart.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use unicode_normalization::UnicodeNormalization as _;
use unicode_normalization::char::is_combining_mark;

use crate::codes;
use crate::diagnostic::Diagnostic;
use crate::source::Span;

/// How the words of a name are joined.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Style {
    Snake,
    UpperSnake,
    Camel,
    Pascal,
}

impl Style {
    /// The identifier, which is empty if the text has no letter or digit.
    pub(super) fn spell(self, text: &str) -> String {
        let capitalized = |word: &String| {
            let mut letters = word.chars();
            let first = letters.next().into_iter().flat_map(char::to_uppercase);
            first.chain(letters).collect::<String>()
        };
        let words = words(text);
        let joined = match self {
            Self::Snake => words.join("_"),
            Self::UpperSnake => words.join("_").to_uppercase(),
            Self::Camel => {
                let rest = words.iter().skip(1).map(capitalized);
                words.first().cloned().into_iter().chain(rest).collect()
            }
            Self::Pascal => words.iter().map(capitalized).collect(),
        };
        // A change of case can add marks. Python compares identifiers in this normal form.
        let name: String = joined
            .nfkc()
            .filter(|c| *c == '_' || is_letter_or_digit(*c))
            .collect();
        let prefix = match (self, name.chars().next()) {
            // Go exports only names that begin with a capital, and no variable must hide a constant.
            (Self::Pascal | Self::UpperSnake, Some(first)) if !first.is_uppercase() => "X",
            (Self::Snake | Self::Camel, Some('0'..='9')) => "x",
            _ => "",
        };
        format!("{prefix}{name}")
    }
}

/// What a language allows as the name of a package.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Package {
    /// What joins its parts, if it can have several.
    separator: Option<String>,
    #[serde(default)]
    reserved: BTreeSet<String>,
}

impl Package {
    /// Why the name is invalid, and what to write. It is not respelled, because the user's other files have it too.
    pub(super) fn mistake(&self, name: &str) -> Option<String> {
        let is_identifier = |part: &str| {
            part.chars().all(|c| c == '_' || is_letter_or_digit(c))
                && part.chars().any(is_letter_or_digit)
                && !part.starts_with(|c: char| c.is_ascii_digit())
        };
        let parts = match &self.separator {
            Some(separator) => Vec::from_iter(name.split(separator.as_str())),
            None => vec![name],
        };
        let wrong = parts
            .into_iter()
            .find(|part| self.reserved.contains(*part) || !is_identifier(part))?;
        if self.reserved.contains(wrong) {
            return Some(format!("`{wrong}` is a reserved word; choose another"));
        }
        let joined =
            (self.separator.as_ref()).map(|one| format!(", and join such parts with `{one}`"));
        Some(format!(
            "write letters, digits and `_`, with no digit first{}",
            joined.unwrap_or_default()
        ))
    }
}

/// Do all five languages allow it in an identifier? Go allows no marks.
fn is_letter_or_digit(c: char) -> bool {
    let is_letter = c.is_alphabetic() && !c.is_numeric() && !is_combining_mark(c);
    c.is_ascii_digit() || (is_letter && unicode_ident::is_xid_start(c))
}

/// `http`, `server` and `id` of `HTTPServer_id`.
fn words(text: &str) -> Vec<String> {
    let letters = Vec::from_iter(text.nfkc().filter(|c| !is_combining_mark(*c)));
    let mut spaced = String::new();
    let mut previous = ' ';
    for (place, &c) in letters.iter().enumerate() {
        let ends_acronym = letters.get(place + 1).is_some_and(|c| c.is_lowercase());
        if c.is_uppercase() && (!previous.is_uppercase() || ends_acronym) {
            spaced.push(' ');
        }
        spaced.push(if is_letter_or_digit(c) { c } else { ' ' });
        previous = c;
    }
    spaced.split_whitespace().map(str::to_lowercase).collect()
}

/// Who has which name.
#[derive(Default)]
pub(super) struct Scopes {
    /// The words that no name may be, by scope or under `all`.
    reserved: BTreeMap<String, BTreeSet<String>>,
    /// Everything that has a name, with its description for messages.
    origins: Vec<(String, Span)>,
    owners: BTreeMap<(String, String), usize>,
    /// A table or column gives several names, but one complaint is enough.
    reported: Vec<(Span, Span)>,
    pub(super) diagnostics: Vec<Diagnostic>,
}

impl Scopes {
    pub(super) fn new(reserved: BTreeMap<String, BTreeSet<String>>) -> Self {
        Self {
            reserved,
            ..Self::default()
        }
    }

    /// The number under which something claims its names.
    pub(super) fn origin(&mut self, description: String, span: Span) -> usize {
        self.origins.push((description, span));
        self.origins.len() - 1
    }

    pub(super) fn is_reserved(&self, kind: &str, name: &str) -> bool {
        let mut lists = [kind, "all"]
            .into_iter()
            .filter_map(|key| self.reserved.get(key));
        lists.any(|words| words.contains(name))
    }

    /// Gives the name to the origin, or reports why it cannot have it.
    pub(super) fn claim(&mut self, scope: &str, name: &str, origin: usize) {
        let key = (scope.to_owned(), name.to_owned());
        let owner = *self.owners.entry(key).or_insert(origin);
        let (Some((what, span)), Some((other, other_span))) =
            (self.origins.get(origin), self.origins.get(owner))
        else {
            return;
        };
        let error = |message: String| Diagnostic::error(codes::S0504, *span, message);
        let diagnostic = if name.is_empty() {
            error(format!("{what} has no letter or digit to make a name of"))
        } else if self.is_reserved(scope, name) {
            error(format!(
                "{what} needs the name `{name}`, which generated code uses itself"
            ))
        } else if owner == origin {
            return;
        } else {
            let both = error(format!(
                "{other} and {what} both need the name `{name}` in generated code"
            ));
            if span == other_span {
                both
            } else {
                both.also(*other_span, "the other one")
            }
        };
        if !self.reported.contains(&(*span, *other_span)) {
            self.reported.push((*span, *other_span));
            let help =
                "choose another name; `@renamed_from` renames a table or column, and `AS` a result";
            self.diagnostics.push(diagnostic.help(help));
        }
    }
}
