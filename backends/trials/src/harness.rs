//! What a test runner expects of a test program, and the record of tests that could not run.

use std::env;
use std::fs::File;
use std::io::Write;

/// The variable that names a file to which each skipped test adds a line.
const SKIPPED_VARIABLE: &str = "SKIPPED_TESTS_FILE";

/// Says that this machine cannot run a test. The test then passes, but CI lists it.
///
/// # Panics
/// The file in `SKIPPED_TESTS_FILE` cannot be written.
pub fn skip(test: &str, reason: &str) {
    let line = format!("{test}: skipped, {}\n", reason.trim().replace('\n', " "));
    print!("{line}");
    if let Some(path) = env::var_os(SKIPPED_VARIABLE) {
        File::options()
            .create(true)
            .append(true)
            .open(&path)
            .and_then(|mut file| file.write_all(line.as_bytes()))
            .unwrap_or_else(|error| panic!("{SKIPPED_VARIABLE}={path:?}: {error}"));
    }
}

/// Returns whether to run the program's one test. With `--list` it prints the test's name instead,
/// since `cargo nextest` runs only what is listed.
pub(crate) fn should_run(name: &str) -> bool {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let is_selected = is_selected(name, &arguments);
    let is_listing = arguments.iter().any(|argument| argument == "--list");
    if is_listing && is_selected {
        println!("{name}: test");
    }
    is_selected && !is_listing
}

/// Applies the filters of the standard test harness.
fn is_selected(name: &str, arguments: &[String]) -> bool {
    let exact = arguments.iter().any(|argument| argument == "--exact");
    let matches = |filter: &str| name == filter || (!exact && name.contains(filter));
    let mut filters = Vec::new();
    let mut arguments = arguments.iter().map(String::as_str);
    while let Some(argument) = arguments.next() {
        match argument {
            "--ignored" => return false,
            "--skip" if arguments.next().is_some_and(matches) => return false,
            "--color" | "--format" | "--logfile" | "--test-threads" | "-Z" => {
                arguments.next();
            }
            _ if argument.strip_prefix("--skip=").is_some_and(matches) => return false,
            _ if argument.starts_with('-') => {}
            _ => filters.push(argument),
        }
    }
    filters.is_empty() || filters.into_iter().any(matches)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn filters_select_as_in_the_standard_harness() {
        for (arguments, expected) in [
            ("", true),
            ("--list --format terse", true),
            ("--list --format terse --ignored", false),
            ("--exact power_loss --nocapture", true),
            ("--exact power", false),
            ("--test-threads 2 golden power", true),
            ("golden", false),
            ("--skip loss", false),
            ("--skip=loss", false),
            ("--skip golden", true),
        ] {
            let words = Vec::from_iter(arguments.split_whitespace().map(str::to_owned));
            assert_eq!(is_selected("power_loss", &words), expected, "{arguments}");
        }
    }
}
