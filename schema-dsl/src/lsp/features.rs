//! The answers, in the protocol's types.

use std::collections::BTreeMap;

use gen_lsp_types::{
    CompletionItem, Diagnostic, DiagnosticRelatedInformation, DiagnosticSeverity, Hover, Location,
    MarkupContent, MarkupKind, Position, Range, TextEdit,
};

use super::context::Context;
use super::positions;
use super::symbols::{self, Symbol};
use super::workspace::Analysis;
use crate::diagnostic::{Severity, has_errors};
use crate::source::{SourceFile, Sources};
use crate::{fmt, parse};

/// The most diagnostics of one file. A file that is no schema has one for nearly each character.
const DIAGNOSTICS_MAX: usize = 500;

/// By URI, with an entry for each file.
pub(super) fn diagnostics(analysis: &Analysis) -> BTreeMap<String, Vec<Diagnostic>> {
    let files = analysis.sources.iter().map(|(id, file)| {
        let own = analysis
            .diagnostics
            .iter()
            .filter(|found| found.primary.span.file == id);
        let own = own
            .take(DIAGNOSTICS_MAX)
            .map(|found| diagnostic(analysis, file, found));
        (file.name.clone(), own.collect())
    });
    files.collect()
}

fn diagnostic(analysis: &Analysis, file: &SourceFile, found: &crate::Diagnostic) -> Diagnostic {
    let help = found.help.iter().map(|help| format!("\nhelp: {help}"));
    let related = found.secondary.iter().filter_map(|label| {
        Some(DiagnosticRelatedInformation::new(
            analysis.location(label.span)?,
            label.text.clone(),
        ))
    });
    Diagnostic {
        range: positions::range(file, found.primary.span),
        severity: Some(match found.severity {
            Severity::Error => DiagnosticSeverity::Error,
            Severity::Warning => DiagnosticSeverity::Warning,
            Severity::Note => DiagnosticSeverity::Information,
        }),
        code: Some(found.code.id.to_owned().into()),
        code_description: None,
        source: Some("schema-dsl".to_owned()),
        message: (found.message.clone() + &help.collect::<String>()).into(),
        tags: None,
        related_information: Some(related.collect()),
        data: None,
    }
}

/// None for a text with syntax errors, of which the formatter would lose parts. The buffer keeps its line ends.
pub(super) fn format(buffer: &str) -> Option<Vec<TextEdit>> {
    let mut sources = Sources::new();
    let id = sources.add("", buffer);
    let (tree, found) = parse::parse(id, &sources.get(id)?.text);
    if has_errors(&found) {
        return None;
    }
    let mut text = fmt::format(&tree);
    if buffer.contains("\r\n") {
        text = text.replace('\n', "\r\n");
    }
    let edit = (text != buffer).then(|| TextEdit::new(positions::whole(buffer), text));
    Some(edit.into_iter().collect())
}

/// A place in a file.
pub(super) struct Cursor<'a> {
    analysis: &'a Analysis,
    file: &'a SourceFile,
    context: Context,
}

impl<'a> Cursor<'a> {
    /// None in a comment, and in a file that is neither open nor on disk.
    pub(super) fn new(analysis: &'a Analysis, uri: &str, position: Position) -> Option<Self> {
        let (id, file) = analysis.file(uri)?;
        let context = Context::at(id, &file.text, positions::offset(&file.text, position))?;
        Some(Self {
            analysis,
            file,
            context,
        })
    }

    fn range(&self) -> Range {
        positions::range(self.file, self.context.span)
    }

    /// All that fits here; the editor filters it by what is typed.
    pub(super) fn completion(&self) -> Vec<CompletionItem> {
        let expected = symbols::expected(&self.analysis.model, &self.context);
        let items = expected
            .into_iter()
            .enumerate()
            .map(|(rank, symbol)| CompletionItem {
                kind: Some(symbol.kind),
                detail: Some(symbol.signature).filter(|text| !text.is_empty()),
                documentation: (!symbol.doc.is_empty()).then(|| markdown(symbol.doc).into()),
                sort_text: Some(format!("{rank:05}")),
                filter_text: (self.context.is_quoted).then(|| symbol.spelling.clone()),
                text_edit: Some(TextEdit::new(self.range(), symbol.spelling).into()),
                label: symbol.name,
                ..CompletionItem::default()
            });
        items.collect()
    }

    /// What the word at the cursor refers to, or else declares.
    fn symbol(&self) -> Option<Symbol> {
        let (model, span) = (&self.analysis.model, self.context.span);
        let word = self.context.word.as_deref()?;
        let mut expected = symbols::expected(model, &self.context).into_iter();
        expected.find(|symbol| symbol.name == word).or_else(|| {
            symbols::declared(model).into_iter().find(|symbol| {
                symbol
                    .span
                    .is_some_and(|name| name.file == span.file && name.end == span.end)
            })
        })
    }

    pub(super) fn hover(&self) -> Option<Hover> {
        let Symbol { signature, doc, .. } = self.symbol()?;
        // Indented, since a quoted name may hold the backticks that would end a fence.
        let code: String = signature
            .lines()
            .map(|line| format!("    {line}\n"))
            .collect();
        let text = format!("{code}\n{doc}").trim_matches('\n').to_owned();
        (!text.is_empty()).then(|| Hover {
            contents: markdown(text).into(),
            range: Some(self.range()),
        })
    }

    pub(super) fn definition(&self) -> Option<Location> {
        self.analysis.location(self.symbol()?.span?)
    }
}

fn markdown(value: String) -> MarkupContent {
    MarkupContent {
        kind: MarkupKind::Markdown,
        value,
    }
}
