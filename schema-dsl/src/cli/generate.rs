//! The command `generate`.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use clap::builder::PossibleValuesParser;
use clap::{Arg, ArgAction, ArgGroup, ArgMatches, Command, ValueHint, value_parser};

use crate::compile;
use crate::console::{Console, Outcome};
use crate::diagnostic::has_errors;
use crate::generate::{HEADER, Language, Target, generate};
use crate::source::Sources;

/// The header may follow a line that must be the first, such as `<?php`.
const HEADER_LINES: usize = 2;

/// The command with its options.
pub(super) fn with_options(command: Command) -> Command {
    let option =
        |name: &'static str, value: &'static str| Arg::new(name).long(name).value_name(value);
    command
        .args([
            option("language", "LANGUAGE")
                .short('l')
                .value_parser(PossibleValuesParser::new(Language::names()))
                .help("The language of the application"),
            option("templates", "DIR")
                .value_parser(value_parser!(PathBuf))
                .value_hint(ValueHint::DirPath)
                .help("A folder with the templates of another language"),
            option("output", "FILE")
                .short('o')
                .value_parser(value_parser!(PathBuf))
                .value_hint(ValueHint::FilePath)
                .help("The file to write [default: standard output]"),
            option("package", "NAME").help("The package of the code, for Go and Java"),
            Arg::new("check")
                .long("check")
                .action(ArgAction::SetTrue)
                .requires("output")
                .help("Write nothing, and exit with status 1 if the file is stale or missing"),
        ])
        .group(
            ArgGroup::new("target")
                .args(["language", "templates"])
                .required(true),
        )
}

pub(super) fn run(
    paths: &[PathBuf],
    arguments: &ArgMatches,
    console: &mut Console<'_>,
) -> io::Result<Outcome> {
    let (sources, mut diagnostics) = Sources::load(paths);
    let (model, found) = compile(&sources);
    diagnostics.extend(found);
    console.report(&sources, &diagnostics)?;
    if has_errors(&diagnostics) {
        return Ok(Outcome::Found);
    }
    let text = |id| arguments.get_one::<String>(id).map(String::as_str);
    let language = match arguments.get_one::<PathBuf>("templates") {
        Some(folder) => Language::load(folder),
        None => Language::built_in(text("language").unwrap_or_default()),
    };
    let output = arguments.get_one::<PathBuf>("output");
    let stem = output
        .and_then(|path| path.file_stem())
        .and_then(OsStr::to_str);
    let target = Target {
        name: stem.unwrap_or("queries"),
        package: text("package"),
    };
    let (code, found) = match language.and_then(|language| generate(&model, &language, target)) {
        Ok(result) => result,
        Err(error) => {
            console.error(&error.to_string())?;
            return Ok(Outcome::Impossible);
        }
    };
    console.report(&sources, &found)?;
    if has_errors(&found) {
        return Ok(Outcome::Found);
    }
    let Some(path) = output else {
        console.out.write_all(code.as_bytes())?;
        return Ok(Outcome::Fine);
    };
    let name = path.display();
    match update(path, &code, arguments.get_flag("check")) {
        Ok(State::Current) => writeln!(console.out, "{name} is up to date")?,
        Ok(State::Written) => writeln!(console.out, "wrote {name}")?,
        Ok(State::Stale) => {
            writeln!(
                console.out,
                "{name} is stale; run the command without --check"
            )?;
            return Ok(Outcome::Found);
        }
        Ok(State::Missing) => {
            writeln!(
                console.out,
                "{name} does not exist; correct --output, or create the file by running the command without --check"
            )?;
            return Ok(Outcome::Found);
        }
        Err(error) => {
            console.error(&format!("cannot update {name}: {error}"))?;
            return Ok(Outcome::Impossible);
        }
    }
    Ok(Outcome::Fine)
}

enum State {
    Current,
    Stale,
    Missing,
    Written,
}

/// A current file is not touched, so that no build begins again.
#[expect(
    clippy::disallowed_methods,
    reason = "the file can be generated again at any time"
)]
fn update(path: &Path, code: &str, only_check: bool) -> io::Result<State> {
    let present = match fs::read(path) {
        // Git may have changed the line ends.
        Ok(bytes) => String::from_utf8_lossy(&bytes).replace("\r\n", "\n"),
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        Err(_) if only_check => return Ok(State::Missing),
        Err(_) => String::new(),
    };
    if present == code {
        return Ok(State::Current);
    }
    if only_check {
        return Ok(State::Stale);
    }
    // A handwritten file may quote the header further down.
    let mut beginning = present.lines().take(HEADER_LINES);
    if !present.is_empty() && !beginning.any(|line| line.contains(HEADER)) {
        return Err(io::Error::other(
            "it is not generated code, which begins with a header; choose another --output, or delete the file",
        ));
    }
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder)?;
    }
    fs::write(path, code)?;
    Ok(State::Written)
}
