//! Pages of `docs/` that are written by hand keep to what they promise.

use std::path::Path;

/// Words of the glossary are found by looking, so they are sorted.
#[test]
fn the_glossary_is_sorted() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs/reference/glossary.md");
    let page = std::fs::read_to_string(path).unwrap();
    let tables: Vec<&str> = page.split("|---|---|\n").skip(1).collect();
    assert!(!tables.is_empty());
    for table in tables {
        let words: Vec<String> = table
            .lines()
            .take_while(|line| line.starts_with('|'))
            .map(|row| row.split('|').nth(1).unwrap().trim().to_lowercase())
            .collect();
        assert!(words.len() > 10);
        let unsorted = words.windows(2).find(|pair| pair[0] >= pair[1]);
        assert_eq!(unsorted, None);
    }
}

/// Metrics that the pages for operators mention are in the generated reference.
#[test]
fn alerts_name_metrics_that_exist() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs");
    let table = std::fs::read_to_string(docs.join("reference/metrics.md")).unwrap();
    let pages = std::fs::read_dir(docs.join("operations")).unwrap();
    let pages = pages
        .map(|page| page.unwrap().path())
        .filter(|path| path.extension().is_some_and(|end| end == "md"))
        .map(|path| std::fs::read_to_string(path).unwrap());
    let text = Vec::from_iter(pages).join("\n");
    // With the dot, so that `system.messina_hints` is not taken for a metric.
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && !"_.".contains(c));
    let names: Vec<&str> = words
        .map(|word| word.trim_end_matches('.'))
        .filter(|word| word.starts_with("messina_") && !word.contains('.'))
        .collect();
    assert!(names.len() > 5, "{names:?}");
    for name in names {
        let mut series = ["_bucket", "_sum", "_count"].into_iter();
        let row = match series.find_map(|series| name.strip_suffix(series)) {
            Some(histogram) => format!("| `{histogram}` | histogram |"),
            // A family, as in `messina_hints_*`.
            None if name.ends_with('_') => format!("| `{name}"),
            None => format!("| `{name}` |"),
        };
        assert!(table.contains(&row), "no metric {name}");
    }
}
