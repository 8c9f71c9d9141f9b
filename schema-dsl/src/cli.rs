//! The command line, as a function from arguments to text and an exit status.

use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;

use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use clap::{Arg, ArgAction, ArgMatches, Command, ValueHint, value_parser};
use clap_complete::Shell;
use cql_suggest::did_you_mean;

use crate::breaking::{self, Category};
use crate::check::compile;
use crate::codes;
use crate::diagnostic::{Diagnostic, has_errors, render};
use crate::model::Model;
use crate::source::{FileId, Sources};
use crate::{codegen, cql, doc, fmt, git, graph, import, lsp, parse};

const PROGRAM: &str = "schema-dsl";

const EXIT_STATUS_HELP: &str = "\
Exit status:
  0  success
  1  errors, unformatted files or breaking changes were found
  2  invalid command line, or a file could not be read or written";

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// No problems were found.
    Fine,
    /// Errors in the input, unformatted files, breaking changes.
    Found,
    /// Nothing was done, because the command line or a file makes it impossible.
    Impossible,
}

impl Outcome {
    /// The exit status of the process.
    pub fn exit_status(self) -> u8 {
        match self {
            Self::Fine => 0,
            Self::Found => 1,
            Self::Impossible => 2,
        }
    }

    fn of(diagnostics: &[Diagnostic]) -> Self {
        if has_errors(diagnostics) {
            Self::Found
        } else {
            Self::Fine
        }
    }
}

/// The definition of the command line, for help texts and shell completions.
pub fn command() -> Command {
    // Not `PathBuf`, whose parser rejects an empty path: that is a diagnostic like any other missing file.
    let path = |id: &'static str| {
        Arg::new(id)
            .value_parser(value_parser!(OsString))
            .value_hint(ValueHint::AnyPath)
            .required(true)
    };
    let flag = |name: &'static str| Arg::new(name).long(name).action(ArgAction::SetTrue);
    let with_paths = |name: &'static str, about: &'static str| {
        Command::new(name).about(about).arg(
            path("PATH")
                .action(ArgAction::Append)
                .help("A `.tables` file, or a directory to search for them"),
        )
    };
    let levels = PossibleValuesParser::new(Category::ALL.map(Category::word)).try_map(|word| {
        let mut all = Category::ALL.into_iter();
        all.find(|level| level.word() == word)
            .ok_or("unknown level")
    });
    Command::new(PROGRAM)
        .about("A compiler for table descriptions")
        .after_help(EXIT_STATUS_HELP)
        .subcommand_required(true)
        .arg_required_else_help(true)
        .args_override_self(true)
        // Ours accepts any words after `help`, as released versions do.
        .disable_help_subcommand(true)
        .subcommands([
            with_paths("check", "Check files for errors")
                .arg(flag("ids").help("Also print the id of each table")),
            with_paths("fmt", "Format files in place")
                .arg(flag("check").help("List unformatted files without changing them")),
            with_paths("doc", "Print Markdown documentation of all tables"),
            with_paths("cql", "Print the CREATE statements of all tables"),
            with_paths("graph", "Print references between tables as a DOT graph"),
            with_paths("rust", "Print the generated Rust code").arg(
                Arg::new("driver")
                    .long("driver")
                    .value_name("DRIVER")
                    .value_parser(["scylla"])
                    .help("Generate code for an application that uses this driver, not for a node"),
            ),
            Command::new("import")
                .about("Convert the output of DESCRIBE to table descriptions")
                .arg(path("PATH").value_name("FILE").help("A CQL script")),
            with_paths("breaking", "Report breaking changes since an older version").args([
                path("against")
                    .long("against")
                    .value_name("OLD")
                    .allow_hyphen_values(true)
                    .help(
                        "The older version: a file, a directory, a git REVISION, or REVISION:PATH",
                    ),
                Arg::new("level")
                    .long("level")
                    .value_name("LEVEL")
                    .value_parser(levels)
                    .default_value(Category::Wire.word())
                    .help("Fail on changes of this category or a more severe one"),
            ]),
            Command::new("lsp")
                .about("Run a language server for editors")
                .arg(flag("stdio").help(
                    "Use standard input and output, which is the default; some editors pass this",
                )),
            Command::new("explain")
                .about("Explain a diagnostic code")
                .arg(Arg::new("CODE").required(true).help("A code such as S0107")),
            Command::new("completions")
                .about("Print a shell completion script")
                .arg(
                    Arg::new("SHELL")
                        .required(true)
                        .value_parser(value_parser!(Shell))
                        .help("The shell to generate the script for"),
                ),
            Command::new("help")
                .about("Print this message or the help of a command")
                .arg(Arg::new("COMMAND").action(ArgAction::Append)),
        ])
}

/// Runs the program with the arguments and standard streams of the process.
pub fn main() -> ExitCode {
    let arguments = std::env::args_os().skip(1);
    // An error is a closed stream, as in `schema-dsl doc | head`: there is nowhere to report it.
    let outcome = dispatch(arguments, &mut io::stdout(), &mut io::stderr());
    ExitCode::from(outcome.unwrap_or(Outcome::Impossible).exit_status())
}

/// Runs one command; results go to `out`, diagnostics to `problems`. `arguments` excludes the program name.
///
/// # Errors
/// Only if `out` or `problems` cannot be written.
pub fn run(
    arguments: &[String],
    out: &mut dyn Write,
    problems: &mut dyn Write,
) -> io::Result<Outcome> {
    dispatch(arguments.iter().map(OsString::from), out, problems)
}

fn dispatch(
    arguments: impl Iterator<Item = OsString>,
    out: &mut dyn Write,
    problems: &mut dyn Write,
) -> io::Result<Outcome> {
    let matches =
        match command().try_get_matches_from(std::iter::once(PROGRAM.into()).chain(arguments)) {
            Ok(matches) => matches,
            Err(error) if error.use_stderr() => {
                write!(problems, "{error}")?;
                return Ok(Outcome::Impossible);
            }
            Err(help) => {
                write!(out, "{help}")?;
                return Ok(Outcome::Fine);
            }
        };
    let Some((name, arguments)) = matches.subcommand() else {
        unreachable!("a subcommand is required");
    };
    match name {
        "check" => check(arguments, out, problems),
        "fmt" => format(arguments, out, problems),
        "doc" => print_model(arguments, out, problems, |model| {
            (doc::markdown(model), Vec::new())
        }),
        "cql" => print_model(arguments, out, problems, |model| {
            (cql::statements(model), Vec::new())
        }),
        "graph" => print_model(arguments, out, problems, |model| {
            (graph::dot(model), Vec::new())
        }),
        "rust" if arguments.contains_id("driver") => {
            print_model(arguments, out, problems, codegen::scylla::generate)
        }
        "rust" => print_model(arguments, out, problems, codegen::generate),
        "import" => import_file(arguments, out, problems),
        "breaking" => compare(arguments, out, problems),
        "lsp" => language_server(out, problems),
        "explain" => explain(required::<String>(arguments, "CODE"), out, problems),
        "completions" => completions(*required(arguments, "SHELL"), out),
        "help" => help(arguments.get_one::<String>("COMMAND"), out),
        other => unreachable!("no handler for subcommand {other}"),
    }
}

/// The value of an argument that is required or has a default.
fn required<'a, T: Clone + Send + Sync + 'static>(arguments: &'a ArgMatches, id: &str) -> &'a T {
    arguments
        .get_one(id)
        .unwrap_or_else(|| unreachable!("argument {id} is required"))
}

fn paths(arguments: &ArgMatches, id: &str) -> Vec<PathBuf> {
    let values = arguments.get_many::<OsString>(id).unwrap_or_default();
    values.map(PathBuf::from).collect()
}

fn help(subcommand: Option<&String>, out: &mut dyn Write) -> io::Result<Outcome> {
    let mut root = command();
    root.build();
    let text = match subcommand.and_then(|name| root.find_subcommand_mut(name)) {
        Some(subcommand) => subcommand.render_help(),
        None => root.render_help(),
    };
    write!(out, "{text}")?;
    Ok(Outcome::Fine)
}

fn completions(shell: Shell, out: &mut dyn Write) -> io::Result<Outcome> {
    // Buffered, because the generator panics if its writer fails.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command(), PROGRAM, &mut script);
    out.write_all(&script)?;
    Ok(Outcome::Fine)
}

fn check(
    arguments: &ArgMatches,
    out: &mut dyn Write,
    problems: &mut dyn Write,
) -> io::Result<Outcome> {
    let (sources, mut diagnostics) = Sources::load(&paths(arguments, "PATH"));
    let (model, found) = compile(&sources);
    diagnostics.extend(found);
    problems.write_all(render(&sources, &diagnostics).as_bytes())?;
    if arguments.get_flag("ids") {
        for table in &model.tables {
            writeln!(out, "{} {}", table.id, table.full_name())?;
        }
    }
    if diagnostics.is_empty() {
        writeln!(
            out,
            "{} tables in {} files, no problems found",
            model.tables.len(),
            sources.len()
        )?;
    }
    Ok(Outcome::of(&diagnostics))
}

/// Reads and checks, then prints what `make` makes of the model, unless there are errors.
fn print_model(
    arguments: &ArgMatches,
    out: &mut dyn Write,
    problems: &mut dyn Write,
    make: fn(&Model) -> (String, Vec<Diagnostic>),
) -> io::Result<Outcome> {
    let (sources, mut diagnostics) = Sources::load(&paths(arguments, "PATH"));
    let (model, found) = compile(&sources);
    diagnostics.extend(found);
    if !has_errors(&diagnostics) {
        let (text, found) = make(&model);
        diagnostics.extend(found);
        if !has_errors(&diagnostics) {
            out.write_all(text.as_bytes())?;
        }
    }
    problems.write_all(render(&sources, &diagnostics).as_bytes())?;
    Ok(Outcome::of(&diagnostics))
}

fn format(
    arguments: &ArgMatches,
    out: &mut dyn Write,
    problems: &mut dyn Write,
) -> io::Result<Outcome> {
    let (sources, mut diagnostics) = Sources::load(&paths(arguments, "PATH"));
    let mut outcome = Outcome::Fine;
    for (id, file) in sources.iter() {
        let (tree, found) = parse::parse(id, &file.text);
        let broken = has_errors(&found)
            || diagnostics
                .iter()
                .any(|known| known.primary.span.file == id);
        diagnostics.extend(found);
        if broken {
            continue;
        }
        let text = fmt::format(&tree);
        if text == file.text && file.is_verbatim {
            continue;
        }
        if arguments.get_flag("check") {
            let why = if file.is_verbatim {
                ""
            } else {
                ": it is not plain UTF-8 with LF line ends"
            };
            writeln!(
                out,
                "{} is not formatted{why}; run `schema-dsl fmt {}`",
                file.name, file.name
            )?;
            outcome = Outcome::Found;
            continue;
        }
        match write_file(&file.name, &text) {
            Ok(()) => writeln!(out, "formatted {}", file.name)?,
            Err(error) => {
                writeln!(problems, "error: failed to write {}: {error}", file.name)?;
                outcome = Outcome::Impossible;
            }
        }
    }
    problems.write_all(render(&sources, &diagnostics).as_bytes())?;
    Ok(if has_errors(&diagnostics) {
        Outcome::Found
    } else {
        outcome
    })
}

#[expect(
    clippy::disallowed_methods,
    reason = "the formatter rewrites the sources of its user, who keeps versions"
)]
fn write_file(path: &str, text: &str) -> io::Result<()> {
    std::fs::write(path, text)
}

fn import_file(
    arguments: &ArgMatches,
    out: &mut dyn Write,
    problems: &mut dyn Write,
) -> io::Result<Outcome> {
    let (sources, mut diagnostics) = Sources::load(&paths(arguments, "PATH"));
    for (id, file) in sources.iter() {
        let (text, found) = import::import(id, &file.text);
        diagnostics.extend(found);
        out.write_all(text.as_bytes())?;
    }
    problems.write_all(render(&sources, &diagnostics).as_bytes())?;
    Ok(Outcome::of(&diagnostics))
}

fn compare(
    arguments: &ArgMatches,
    out: &mut dyn Write,
    problems: &mut dyn Write,
) -> io::Result<Outcome> {
    let new_paths = paths(arguments, "PATH");
    let (new_sources, new_found) = Sources::load(&new_paths);
    if !new_found.is_empty() {
        problems.write_all(render(&new_sources, &new_found).as_bytes())?;
        return Ok(Outcome::Impossible);
    }
    let old_sources = match older_version(required::<OsString>(arguments, "against"), &new_paths) {
        Ok(sources) => sources,
        Err(report) => {
            problems.write_all(report.as_bytes())?;
            return Ok(Outcome::Impossible);
        }
    };
    // One set of sources, so that a finding can point into both versions.
    let mut sources = Sources::new();
    let mut side = |loaded: &Sources| {
        let mut ids: Vec<FileId> = Vec::new();
        for (_, file) in loaded.iter() {
            ids.push(sources.add(file.name.clone(), file.text.clone()));
        }
        ids
    };
    let (new_ids, old_ids) = (side(&new_sources), side(&old_sources));
    let model = |ids: &[FileId]| {
        let mut diagnostics = Vec::new();
        let mut files = Vec::new();
        for id in ids {
            let text = sources.get(*id).map_or("", |file| file.text.as_str());
            let (tree, found) = parse::parse(*id, text);
            diagnostics.extend(found);
            files.push(tree);
        }
        let (model, found) = crate::check::check(&files);
        diagnostics.extend(
            found
                .into_iter()
                .filter(|found| found.severity == crate::Severity::Error),
        );
        crate::diagnostic::sort(&mut diagnostics);
        (model, diagnostics)
    };
    let ((old, old_errors), (new, new_errors)) = (model(&old_ids), model(&new_ids));
    if has_errors(&old_errors) || has_errors(&new_errors) {
        problems.write_all(render(&sources, &[new_errors, old_errors].concat()).as_bytes())?;
        return Ok(Outcome::Impossible);
    }
    let findings = breaking::compare(&old, &new, *required(arguments, "level"));
    problems.write_all(render(&sources, &findings).as_bytes())?;
    if findings.is_empty() {
        writeln!(out, "no breaking changes")?;
    }
    Ok(Outcome::of(&findings))
}

/// The files that `--against` names, or the report of why they cannot be read. A path wins over a revision.
fn older_version(against: &OsStr, new_paths: &[PathBuf]) -> Result<Sources, String> {
    let path = PathBuf::from(against);
    let is_path = path.is_absolute() || path.symlink_metadata().is_ok();
    if let Some(revision) = against.to_str().filter(|text| !is_path && !text.is_empty()) {
        return git::load(revision, new_paths).map_err(|error| format!("error: {error}\n"));
    }
    let (sources, found) = Sources::load(&[path]);
    if found.is_empty() {
        Ok(sources)
    } else {
        Err(render(&sources, &found))
    }
}

fn language_server(out: &mut dyn Write, problems: &mut dyn Write) -> io::Result<Outcome> {
    match lsp::serve(&mut io::stdin().lock(), out, problems) {
        Ok(true) => Ok(Outcome::Fine),
        // The protocol asks for status 1 after an `exit` without `shutdown`.
        Ok(false) => Ok(Outcome::Found),
        Err(error) => {
            writeln!(problems, "error: {error}")?;
            Ok(Outcome::Impossible)
        }
    }
}

fn explain(id: &str, out: &mut dyn Write, problems: &mut dyn Write) -> io::Result<Outcome> {
    match codes::find(id) {
        Some(code) => {
            writeln!(out, "{}: {}\n\n{}", code.id, code.title, code.explanation)?;
            Ok(Outcome::Fine)
        }
        None => {
            let suggestion = did_you_mean(id, codes::ALL.iter().map(|code| code.id));
            let help = suggestion
                .map(|known| format!("; did you mean `{known}`?"))
                .unwrap_or_default();
            writeln!(problems, "error: unknown diagnostic code `{id}`{help}")?;
            Ok(Outcome::Impossible)
        }
    }
}
