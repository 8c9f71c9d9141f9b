//! Names: what CQL accepts, how CQL quotes them, and what they are called in Rust.

use cql_spec::reserved::{RESERVED_BY_CASSANDRA, RESERVED_WORDS};

/// The longest name of a keyspace or table.
pub const NAME_BYTES_MAX: usize = 48;

/// The longest name of a table, view, index or type in an application's keyspace.
pub const APPLICATION_NAME_BYTES_MAX: usize = 222;

/// Words that Rust takes for its own and that may be written `r#word`, sorted.
const RUST_KEYWORDS: [&str; 47] = [
    "abstract", "as", "async", "await", "become", "box", "break", "const", "continue", "do", "dyn",
    "else", "enum", "extern", "false", "final", "fn", "for", "gen", "if", "impl", "in", "let",
    "loop", "macro", "match", "mod", "move", "mut", "override", "priv", "pub", "ref", "return",
    "static", "struct", "trait", "true", "try", "type", "typeof", "unsafe", "unsized", "use",
    "virtual", "where", "yield",
];

/// Is this a name that CQL reads as itself without quotes, as `table_id`?
pub fn is_plain(name: &str) -> bool {
    let mut chars = name.chars();
    chars.next().is_some_and(|c| c.is_ascii_lowercase())
        && chars.all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
}

/// The name as CQL text: quoted if it must be.
pub fn cql(name: &str) -> String {
    // Quoting ScyllaDB's words too would change the statements in generated code.
    let is_reserved = RESERVED_WORDS.contains(&name) || RESERVED_BY_CASSANDRA.contains(&name);
    if is_plain(name) && !is_reserved {
        name.to_owned()
    } else {
        format!("\"{}\"", name.replace('"', "\"\""))
    }
}

/// `keyspace.name` as CQL writes it.
pub fn qualified(keyspace: &str, name: &str) -> String {
    format!("{}.{}", cql(keyspace), cql(name))
}

/// The name as the language writes it: quoted only where it is not plain.
pub fn dsl(name: &str) -> String {
    if is_plain(name) {
        name.to_owned()
    } else {
        dsl_text(name)
    }
}

/// A text as a string of the language; as `e"..."` if it has line breaks or other control characters.
pub fn dsl_text(text: &str) -> String {
    let text = text.replace('"', "\"\"");
    if text.contains(is_unprintable) {
        let text = text.replace('\\', "\\\\").replace('\n', "\\n");
        format!("e\"{}\"", printable(&text))
    } else {
        format!("\"{text}\"")
    }
}

/// Would the character act on a terminal or an editor instead of being shown?
pub fn is_unprintable(c: char) -> bool {
    (c.is_control() && c != '\t') || matches!(c, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// The text with control characters other than tabs and line feeds as `\u{1b}`.
pub fn printable(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.chars() {
        if is_unprintable(c) && c != '\n' {
            out.extend(c.escape_unicode());
        } else {
            out.push(c);
        }
    }
    out
}

/// A class of Cassandra without its package; any other class as it is.
pub fn short_class(class: &str) -> &str {
    match class.rsplit_once('.') {
        Some((package, name)) if package.starts_with("org.apache.cassandra.") => name,
        Some(_) | None => class,
    }
}

/// A text as a CQL literal.
pub fn cql_text(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// The body of a function between `$$`, as CQL and the language write it, unless that would change or hide any of it.
pub fn dollar_text(text: &str) -> Option<String> {
    let fits = !text.contains("$$") && !text.ends_with('$') && printable(text) == text;
    fits.then(|| format!("$${text}$$"))
}

/// The name of a field, function or module in Rust: `last_token`, `r#type`, `index_info` of `IndexInfo`.
pub fn snake(name: &str) -> String {
    let mut out = bare_snake(name);
    if RUST_KEYWORDS.binary_search(&out.as_str()).is_ok() {
        out.insert_str(0, "r#");
    } else if matches!(out.as_str(), "self" | "super" | "crate" | "_" | "")
        || out.starts_with(|c: char| c.is_numeric())
    {
        out.push('_');
    }
    out
}

/// As [`snake`], but without the `r#` of keywords, for use inside a longer name.
pub fn bare_snake(name: &str) -> String {
    let mut out = String::with_capacity(name.len() + 4);
    let mut previous = '_';
    for c in name.chars() {
        if c.is_uppercase() && previous != '_' && !previous.is_uppercase() {
            out.push('_');
        }
        if c.is_alphanumeric() {
            out.extend(c.to_lowercase());
        } else if !out.ends_with('_') {
            out.push('_');
        }
        previous = c;
    }
    out
}

/// The name of a type or variant in Rust: `TabletTaskInfo` of `tablet_task_info`.
pub fn camel(name: &str) -> String {
    let mut out = String::with_capacity(name.len());
    let mut upper = true;
    for c in name.chars() {
        if !c.is_alphanumeric() {
            upper = true;
        } else if upper {
            out.extend(c.to_uppercase());
            upper = false;
        } else {
            out.push(c);
        }
    }
    if out == "Self" || out.is_empty() {
        out.push('_');
    }
    if out.starts_with(|c: char| c.is_numeric()) {
        out.insert(0, '_');
    }
    out
}

/// Is this the name of a tuple or an enum, as `TabletStage`?
pub fn is_camel(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_uppercase())
        && name.chars().all(|c| c.is_ascii_alphanumeric())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lists_are_sorted() {
        assert!(RUST_KEYWORDS.is_sorted());
    }

    #[test]
    fn names_in_three_languages() {
        assert_eq!(cql("index"), "\"index\"");
        assert_eq!(cql("IndexInfo"), "\"IndexInfo\"");
        assert_eq!(cql("last_token"), "last_token");
        assert_eq!(snake("type"), "r#type");
        assert_eq!(snake("IndexInfo"), "index_info");
        assert_eq!(snake("system$dummy"), "system_dummy");
        assert_eq!(snake("2nd"), "2nd_");
        assert_eq!(camel("allow_write_both"), "AllowWriteBoth");
        assert_eq!(camel("NORMAL"), "NORMAL");
        assert_eq!(camel("self"), "Self_");
    }
}
