//! The manual's page on statements, compared with the grammar. `tests/tools/test_guide.py` also runs its examples.

use cql_syntax::parse_statements;

const PAGE: &str = include_str!("../../../../docs/reference/statements.md");

/// The variants of an enum cannot be listed, so the verbs are read from the source of `StatementKind::verb`.
const AST: &str = include_str!("../../src/ast.rs");

/// The sections of the page, each with the verbs in its heading.
fn sections() -> impl Iterator<Item = (Vec<&'static str>, &'static str)> {
    PAGE.split("\n## ").skip(1).filter_map(|section| {
        let (heading, text) = section.split_once('\n')?;
        Some((Vec::from_iter(heading.split(", ")), text))
    })
}

#[test]
fn every_kind_of_statement_has_a_section() {
    let (_, arms) = AST.split_once("fn verb(").unwrap();
    let mut verbs = Vec::from_iter(arms.split('"').skip(1).step_by(2));
    let mut described = Vec::from_iter(sections().flat_map(|(verbs, _)| verbs));
    verbs.sort_unstable();
    described.sort_unstable();
    assert_eq!(described, verbs);
}

#[test]
fn every_section_has_an_example_of_its_statement() {
    for (verbs, text) in sections() {
        let mut shown = Vec::new();
        for block in text.split("```sql\n").skip(1) {
            let (example, _) = block.split_once("```").unwrap();
            let statements =
                parse_statements(example).unwrap_or_else(|error| panic!("{example}{error}"));
            shown.extend(statements.iter().map(|statement| statement.kind.verb()));
        }
        let is_unsupported = verbs.contains(&"CREATE TRIGGER");
        assert!(
            is_unsupported || verbs.iter().any(|verb| shown.contains(verb)),
            "the section on {verbs:?} shows only {shown:?}"
        );
    }
}
