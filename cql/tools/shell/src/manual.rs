//! The page of the manual that explains error codes.

/// A symbolic link to the page, which `cargo package` replaces with the file.
const ERRORS: &str = include_str!("../errors.md");

/// The codes that end error messages, each with its explanation in Markdown.
pub(crate) fn errors() -> impl Iterator<Item = (&'static str, &'static str)> {
    ERRORS
        .split("\n## ")
        .skip(1)
        .filter_map(|section| section.split_once('\n'))
}

#[cfg(test)]
mod tests {
    #[test]
    fn marks_go_and_code_stays() {
        let markdown = "**See** [`COPY`](a.md#b), `SELECT * m['k'](x)` and [1].";
        assert_eq!(
            cql_text::plain_text(markdown),
            "See COPY, SELECT * m['k'](x) and [1]."
        );
    }
}
