//! The schema as CQL, without the values in it: comments, the filters of views, the arguments of masks,
//! the constants of constraints, the bodies of functions, initial states, and free-form options.

use cql_schema::{Internals, KeyspaceKind, Schema, describe_keyspace};

use crate::redaction::REDACTED;

/// Options whose values are words of the database, and are checked when they are set.
const WORDS: [&str; 16] = [
    "USING",
    "additional_write_policy",
    "analyzer_class",
    "class",
    "compaction_window_unit",
    "consistency",
    "keys",
    "leader_data_center",
    "memtable",
    "mode",
    "read_repair",
    "rows_per_partition",
    "similarity_function",
    "speculative_retry",
    "timestamp_resolution",
    "transactional_mode",
];

/// A SASI index stores any option that it is given, and checks only these.
const SASI_WORDS: [&str; 2] = ["analyzer_class", "mode"];

/// The statements that make the user keyspaces.
pub(super) fn describe(schema: &Schema) -> String {
    let keyspaces = schema.keyspaces();
    let keyspaces = keyspaces.filter(|keyspace| keyspace.kind == KeyspaceKind::User);
    keyspaces
        .map(|keyspace| redact(&describe_keyspace(keyspace, Internals::Hide)) + "\n\n")
        .collect()
}

/// Splits what DESCRIBE prints into words, strings, quoted names and single other characters.
fn tokens(mut text: &str) -> impl Iterator<Item = &str> {
    let is_letter = |letter: char| letter.is_ascii_alphanumeric() || letter == '_';
    std::iter::from_fn(move || {
        let length = match text.chars().next()? {
            quote @ ('\'' | '"') => {
                let mut is_open = false;
                // A doubled quote closes the text and opens it again.
                text.find(|letter| {
                    is_open ^= letter == quote;
                    !is_open && letter != quote
                })
            }
            '$' => text
                .strip_prefix("$$")
                .and_then(|body| body.find("$$"))
                .map(|end| end + "$$$$".len()),
            first if is_letter(first) => text.find(|letter| !is_letter(letter)),
            other => Some(other.len_utf8()),
        };
        let token;
        (token, text) = text.split_at(length.unwrap_or(text.len()));
        Some(token)
    })
}

fn redact(cql: &str) -> String {
    let (mut shown, mut tokens) = (String::new(), tokens(cql).peekable());
    // The last word or key, which names the option that a string is the value of.
    let (mut option, mut is_in_map) = ("", false);
    let mut is_in_sasi = false;
    while let Some(token) = tokens.next() {
        if token.starts_with('\'') {
            let content = token.trim_matches('\'');
            let is_key = tokens.peek() == Some(&":");
            let is_figure =
                !is_in_sasi && content.parse::<f64>().is_ok() || content.parse::<bool>().is_ok();
            let words: &[&str] = if is_in_sasi { &SASI_WORDS } else { &WORDS };
            is_in_sasi |= option == "USING" && content.to_ascii_lowercase().contains("sasi");
            if content.is_empty() || words.contains(&option) || is_in_map && (is_key || is_figure) {
                shown.push_str(token);
            } else {
                shown.extend(["'", REDACTED, "'"]);
            }
            option = if is_key { content } else { "" };
            continue;
        }
        if token.starts_with('$') {
            shown.extend(["$$", REDACTED, "$$"]);
            continue;
        }
        shown.push_str(token);
        // A name that is spelled like these keywords is in quotes.
        match token {
            "WHERE" => {
                let filter = std::iter::from_fn(|| tokens.next_if(|token| *token != "PRIMARY"));
                shown.extend([
                    " ",
                    &cql_syntax::normalized(&String::from_iter(filter)),
                    "\n    ",
                ]);
            }
            "CHECK" => {
                let is_end = |token: &&str| matches!(*token, "," | "\n");
                let constraints = std::iter::from_fn(|| tokens.next_if(|token| !is_end(token)));
                shown.extend([
                    " ",
                    &cql_syntax::normalized(&String::from_iter(constraints)),
                ]);
            }
            "INITCOND" => {
                while tokens.next_if(|token| *token != ";").is_some() {}
                shown.extend([" ", REDACTED]);
            }
            "MASKED" => {
                shown.extend(tokens.by_ref().take_while(|token| *token != "("));
                let (mut depth, mut length) = (1, 0);
                while depth > 0
                    && let Some(token) = tokens.next()
                {
                    depth += i32::from(token == "(") - i32::from(token == ")");
                    length += 1;
                }
                shown.extend(["(", if length > 1 { REDACTED } else { "" }, ")"]);
            }
            "{" | "}" => is_in_map = token == "{",
            ";" => (option, is_in_sasi) = ("", false),
            " " | "=" | ":" => {}
            word => option = word,
        }
    }
    shown
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bodies_initial_states_constraints_and_labels_lose_their_values() {
        let shown = redact(
            "CREATE FUNCTION k.f() AS $$return '\"' + 4711;$$;\n\
             CREATE FUNCTION k.g() AS 'return 4711; // $$';\n\
             CREATE AGGREGATE k.a() INITCOND {';': 4711};\n\
             CREATE TABLE k.t (\n    mode int CHECK mode > 4711,\n    v text CHECK REGEXP() = ',4711'\n);\n\
             SECURITY LABEL ON COLUMN k.t.mode IS '4711';",
        );
        assert!(!shown.contains("4711"), "{shown}");
        for kept in ["k.g()", "k.a()", "CHECK mode > ?", "v text", "k.t.mode IS"] {
            assert!(shown.contains(kept), "{shown}");
        }
    }
}
