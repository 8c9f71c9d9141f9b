//! The protocol's positions, which are lines and UTF-16 units, and our offsets, which are bytes.

use gen_lsp_types::{Position, Range};

use crate::source::{SourceFile, Span};

/// A buffer with the same characters at the same positions, in which the compiler finds nothing to remove or to split.
pub(super) fn aligned(buffer: &str) -> String {
    let text = buffer.replace("\r\n", "\n").replace('\r', "\n");
    text.replace(['\u{feff}', '\u{85}', '\u{2028}', '\u{2029}'], " ")
}

/// As the protocol asks, a position behind the end of a line is that end.
pub(super) fn offset(text: &str, position: Position) -> usize {
    let lines = text.split_inclusive('\n').take(position.line as usize);
    let start: usize = lines.map(str::len).sum();
    let mut units = 0;
    let before = text
        .get(start..)
        .unwrap_or_default()
        .chars()
        .take_while(|c| {
            units += c.len_utf16();
            *c != '\n' && units <= position.character as usize
        });
    start + before.map(char::len_utf8).sum::<usize>()
}

pub(super) fn position(file: &SourceFile, offset: usize) -> Position {
    let number = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    let (line, column) = file.line_column(number(file.text.floor_char_boundary(offset)));
    let before = file.line(line).chars().take(column - 1);
    Position::new(number(line - 1), number(before.map(char::len_utf16).sum()))
}

pub(super) fn range(file: &SourceFile, span: Span) -> Range {
    let [start, end] = [span.start, span.end.max(span.start)].map(|at| position(file, at as usize));
    Range::new(start, end)
}

/// All of a buffer.
pub(super) fn whole(buffer: &str) -> Range {
    let text = aligned(buffer);
    let last = text.rsplit('\n').next().unwrap_or_default();
    let [line, character] = [text.matches('\n').count(), last.encode_utf16().count()]
        .map(|count| u32::try_from(count).unwrap_or(u32::MAX));
    Range::new(Position::new(0, 0), Position::new(line, character))
}
