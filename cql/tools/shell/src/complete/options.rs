//! The strings in options, which the grammar knows nothing about.

use crate::scan::{Kind, Token};

/// An option, the keys of its map, and the values of `'class'`.
const MAPS: [(&str, &[&str], &[&str]); 6] = [
    (
        "replication",
        &["class", "replication_factor"],
        &["NetworkTopologyStrategy", "SimpleStrategy"],
    ),
    (
        "compaction",
        &["class"],
        &[
            "LeveledCompactionStrategy",
            "SizeTieredCompactionStrategy",
            "TimeWindowCompactionStrategy",
            "UnifiedCompactionStrategy",
        ],
    ),
    (
        "compression",
        &["class", "compression_level"],
        &["LZ4Compressor", "ZstdCompressor"],
    ),
    (
        "cdc",
        &["enabled", "preimage", "postimage", "delta", "ttl"],
        &[],
    ),
    ("caching", &["keys", "rows_per_partition"], &[]),
    (
        "options",
        &[
            "ascii",
            "case_sensitive",
            "normalize",
            "similarity_function",
        ],
        &[],
    ),
];

/// The values of other keys.
fn values(key: &str) -> &'static [&'static str] {
    match key {
        "keys" | "rows_per_partition" => &["ALL", "NONE"],
        "ascii" | "case_sensitive" | "normalize" | "enabled" | "postimage" => &["false", "true"],
        "preimage" => &["false", "full", "true"],
        "delta" => &["full", "keys"],
        "similarity_function" => &["cosine", "dot_product", "euclidean"],
        _ => &[],
    }
}

/// The literals that may follow these tokens, each with what follows it; `None` outside an option.
pub(super) fn literals(before: &[Token<'_>]) -> Option<Vec<String>> {
    let quoted = |texts: &[&str], after: &str| {
        texts
            .iter()
            .map(|text| format!("'{text}'{after}"))
            .collect()
    };
    let last = before.last().filter(|_| {
        before
            .first()
            .is_some_and(|first| first.is_any(&["CREATE", "ALTER"]))
    })?;
    if last.is("USING") && before.iter().any(|token| token.is("INDEX")) {
        return Some(quoted(&["sai"], ""));
    }
    if matches!(before, [.., option, _] if option.is("transactional_mode") && last.is("=")) {
        return Some(quoted(&["full", "off"], ""));
    }
    let open = before.iter().rposition(|token| token.is_any(&["{", "}"]))?;
    let ([.., option, _], [brace, inside @ ..]) = before.split_at(open) else {
        return None;
    };
    let (_, keys, classes) = MAPS
        .iter()
        .find(|(name, ..)| option.is(name) && brace.is("{"))?;
    Some(match inside {
        [] if !classes.is_empty() => quoted(&["class"], ": "),
        [.., key, colon] if colon.is(":") => match key.unquoted('\'')?.as_str() {
            "class" => quoted(classes, ""),
            key => quoted(values(key), ""),
        },
        _ if last.is_any(&["{", ","]) => {
            let given: Vec<_> = inside
                .iter()
                .filter(|token| token.kind == Kind::String)
                .filter_map(|token| token.unquoted('\''))
                .collect();
            let missing: Vec<_> = keys
                .iter()
                .copied()
                .filter(|key| given.iter().all(|one| one != key))
                .collect();
            quoted(&missing, ": ")
        }
        _ => Vec::new(),
    })
}
