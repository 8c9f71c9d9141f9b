//! Pages of the manual as plain text, for terminals and for cells of tables.

/// Markdown without the marks of code and emphasis, and with the texts of links in their place.
#[must_use]
pub fn plain_text(markdown: &str) -> String {
    let (mut text, mut rest, mut is_code) = (String::new(), markdown, false);
    while let Some(c) = rest.chars().next() {
        let skipped = match c {
            '`' => {
                is_code = !is_code;
                Some(1)
            }
            _ if is_code => None,
            '*' => Some(1),
            '[' => rest
                .split_once(']')
                .filter(|(_, after)| after.starts_with('('))
                .map(|_| 1),
            ']' if rest.starts_with("](") => rest.find(')').map(|at| at + 1),
            _ => None,
        };
        text.extend(skipped.is_none().then_some(c));
        rest = &rest[skipped.unwrap_or(c.len_utf8())..];
    }
    text
}
