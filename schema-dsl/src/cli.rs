//! The command line, as a function from arguments to text and an exit status.

mod generate;

use std::ffi::{OsStr, OsString};
use std::io::{self, Write};
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgGroup, ArgMatches, Command, ValueHint, value_parser};
use clap_complete::Shell;
use cql_client::Environment;
use cql_suggest::did_you_mean;

use crate::breaking::{self, Category};
use crate::cluster::{self, Action};
use crate::codes;
use crate::console::Console;
use crate::diagnostic::{Diagnostic, has_errors, render};
use crate::model::Model;
use crate::source::{FileId, Sources};
use crate::{codegen, compile, cql, doc, fmt, git, graph, import, lsp, parse, statements};

pub use crate::console::Outcome;

const PROGRAM: &str = "schema-dsl";

const VERSION: &str = env!("CARGO_PKG_VERSION");

const EXIT_STATUS_HELP: &str = "\
Exit status:
  0  success
  1  errors, unformatted files, breaking changes or differences were found, or a plan was refused
  2  invalid command line, a file could not be read or written, or a request to the cluster failed";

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
        .version(VERSION)
        .about("Check schema files, and apply them to a cluster")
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
            generate::with_options(with_paths("generate", "Write typed code for an application")),
            import_command(),
            with_paths(
                "plan",
                "Print the CQL that takes a cluster to the files (`messina schema` only)",
            )
            .arg(flag("check").help("Exit with status 1 if anything differs"))
            .arg(against_flag().help("Warn of statements that break in this older version of the files: a path, or a git REVISION[:PATH]"))
            .args(cql_client::args()),
            with_paths(
                "apply",
                "Change a cluster so that it matches the files (`messina schema` only)",
            )
            .arg(flag("allow-destructive").help("Also take steps that lose data or break queries"))
            .arg(wait_flag())
            .args(cql_client::args()),
            with_paths("breaking", "Report breaking changes since an older version").args([
                against_flag()
                    .required(true)
                    .help(
                        "The older version: a file, a directory, a git REVISION, or REVISION:PATH",
                    ),
                Arg::new("level")
                    .long("level")
                    .value_name("LEVEL")
                    .value_parser(levels)
                    .default_value(Category::Wire.word())
                    .help("Fail on changes of this category or a more severe one"),
                flag("frozen").help(
                    "Also fail on any change of the types that `rust` generates, such as a new field; raises the level `disk` or `wire` to `api`",
                ),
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

fn against_flag() -> Arg {
    Arg::new("against")
        .long("against")
        .value_name("OLD")
        .value_parser(value_parser!(OsString))
        .value_hint(ValueHint::AnyPath)
        .allow_hyphen_values(true)
}

fn wait_flag() -> Arg {
    Arg::new("wait")
                    .long("wait")
                    .value_name("SECONDS")
                    .value_parser(value_parser!(u32))
                    .help("How long to wait for conversions, moves and builds [default: 60 for builds that no step needs, and for the others until they end or stall for an hour]")
}

fn import_command() -> Command {
    Command::new("import")
        .about("Print the schema file for the output of DESCRIBE, or for a cluster (`messina schema` only)")
        .args([
            Arg::new("PATH")
                .value_name("FILE")
                .value_parser(value_parser!(OsString))
                .value_hint(ValueHint::AnyPath)
                .help("A CQL script to read instead of a cluster"),
            Arg::new("keyspace")
                .long("keyspace")
                .short('k')
                .value_name("NAME")
                .action(ArgAction::Append)
                .conflicts_with("PATH")
                .help("A keyspace of the cluster; may be repeated [default with --host: all but the system's]"),
        ])
        .args(cql_client::args())
        .group(ArgGroup::new("source").args(["PATH", "keyspace", "host"]).multiple(true).required(true))
}

/// Runs the program with the arguments and standard streams of the process.
pub fn main() -> ExitCode {
    main_as(PROGRAM, None, std::env::args_os().skip(1))
}

/// Runs the commands as part of another program, such as `messina schema`. `arguments` excludes `program`.
///
/// It starts a Tokio runtime of its own, so the caller must not be in one. Without an `environment`, no command reaches a cluster.
pub fn main_as(
    program: &str,
    environment: Option<&'static dyn Environment>,
    arguments: impl IntoIterator<Item = OsString>,
) -> ExitCode {
    main_with_version(program, VERSION, environment, arguments)
}

/// As [`main_as`], with the text that `--version` prints after the name of the program.
pub fn main_with_version(
    program: &str,
    version: &'static str,
    environment: Option<&'static dyn Environment>,
    arguments: impl IntoIterator<Item = OsString>,
) -> ExitCode {
    let mut console = Console {
        program,
        environment,
        out: &mut io::stdout(),
        problems: &mut io::stderr(),
    };
    // An error is a closed stream, as in `schema-dsl doc | head`: there is nowhere to report it.
    let outcome = dispatch(arguments.into_iter(), version, &mut console);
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
    let mut console = Console {
        program: PROGRAM,
        environment: None,
        out,
        problems,
    };
    dispatch(arguments.iter().map(OsString::from), VERSION, &mut console)
}

fn dispatch(
    arguments: impl Iterator<Item = OsString>,
    version: &'static str,
    console: &mut Console<'_>,
) -> io::Result<Outcome> {
    let matches = match command()
        .version(version)
        .bin_name(console.program)
        .try_get_matches_from(std::iter::once(PROGRAM.into()).chain(arguments))
    {
        Ok(matches) => matches,
        Err(error) if error.use_stderr() => {
            write!(console.problems, "{error}")?;
            return Ok(Outcome::Impossible);
        }
        Err(help) => {
            write!(console.out, "{help}")?;
            return Ok(Outcome::Fine);
        }
    };
    let Some((name, arguments)) = matches.subcommand() else {
        unreachable!("a subcommand is required");
    };
    match name {
        "check" => check(arguments, console),
        "fmt" => format(arguments, console),
        "doc" => print_model(arguments, console, |model| {
            (doc::markdown(model), Vec::new())
        }),
        "cql" => print_model(arguments, console, |model| {
            (cql::statements(model), Vec::new())
        }),
        "graph" => print_model(arguments, console, |model| (graph::dot(model), Vec::new())),
        "generate" => generate::run(&paths(arguments, "PATH"), arguments, console),
        "rust" if arguments.contains_id("driver") => {
            print_model(arguments, console, codegen::scylla::generate)
        }
        "rust" => print_model(arguments, console, codegen::generate),
        "import" if arguments.contains_id("PATH") => import_file(arguments, console),
        "import" => {
            let names = Vec::from_iter(
                arguments
                    .get_many::<String>("keyspace")
                    .unwrap_or_default()
                    .cloned(),
            );
            cluster::import(&names, arguments, console)
        }
        "plan" | "apply" => {
            if name == "plan" && arguments.contains_id("against") {
                let Some((sources, old, new)) = versions(arguments, console)? else {
                    return Ok(Outcome::Impossible);
                };
                let broken = statements::broken(&old, &new, crate::Severity::Warning);
                console.report(&sources, &broken)?;
            }
            let action = match name {
                "plan" => Action::Plan {
                    check: arguments.get_flag("check"),
                },
                _ => Action::Apply {
                    allow_destructive: arguments.get_flag("allow-destructive"),
                    wait: arguments
                        .get_one::<u32>("wait")
                        .map(|seconds| Duration::from_secs((*seconds).into())),
                },
            };
            cluster::synchronize(&paths(arguments, "PATH"), action, arguments, console)
        }
        "breaking" => compare(arguments, console),
        "lsp" => language_server(console),
        "explain" => explain(required::<String>(arguments, "CODE"), console),
        "completions" => completions(*required(arguments, "SHELL"), console),
        "help" => help(arguments.get_one::<String>("COMMAND"), console),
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

fn help(subcommand: Option<&String>, console: &mut Console<'_>) -> io::Result<Outcome> {
    let mut root = command().bin_name(console.program);
    root.build();
    let text = match subcommand.and_then(|name| root.find_subcommand_mut(name)) {
        Some(subcommand) => subcommand.render_help(),
        None => root.render_help(),
    };
    write!(console.out, "{text}")?;
    Ok(Outcome::Fine)
}

fn completions(shell: Shell, console: &mut Console<'_>) -> io::Result<Outcome> {
    // Buffered, because the generator panics if its writer fails.
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command(), PROGRAM, &mut script);
    console.out.write_all(&script)?;
    Ok(Outcome::Fine)
}

fn check(arguments: &ArgMatches, console: &mut Console<'_>) -> io::Result<Outcome> {
    let (sources, mut diagnostics) = Sources::load(&paths(arguments, "PATH"));
    let (model, found) = compile(&sources);
    diagnostics.extend(found);
    console.report(&sources, &diagnostics)?;
    if arguments.get_flag("ids") {
        for table in &model.tables {
            writeln!(console.out, "{} {}", table.id, table.full_name())?;
        }
    }
    if diagnostics.is_empty() {
        let counted = |count, noun| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
        let statements = match model.statements.len() {
            0 => String::new(),
            count => format!(" and {}", counted(count, "statement")),
        };
        writeln!(
            console.out,
            "{}{statements} in {}, no problems found",
            counted(model.tables.len(), "table"),
            counted(sources.len(), "file")
        )?;
    }
    Ok(Outcome::of(&diagnostics))
}

/// Reads and checks, then prints what `make` makes of the model, unless there are errors.
fn print_model(
    arguments: &ArgMatches,
    console: &mut Console<'_>,
    make: fn(&Model) -> (String, Vec<Diagnostic>),
) -> io::Result<Outcome> {
    let (sources, mut diagnostics) = Sources::load(&paths(arguments, "PATH"));
    let (model, found) = compile(&sources);
    diagnostics.extend(found);
    if !has_errors(&diagnostics) {
        let (text, found) = make(&model);
        diagnostics.extend(found);
        if !has_errors(&diagnostics) {
            console.out.write_all(text.as_bytes())?;
        }
    }
    console.report(&sources, &diagnostics)?;
    Ok(Outcome::of(&diagnostics))
}

fn format(arguments: &ArgMatches, console: &mut Console<'_>) -> io::Result<Outcome> {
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
                console.out,
                "{} is not formatted{why}; run `{} fmt {}`",
                file.name, console.program, file.name
            )?;
            outcome = Outcome::Found;
            continue;
        }
        match write_file(&file.name, &text) {
            Ok(()) => writeln!(console.out, "formatted {}", file.name)?,
            Err(error) => {
                writeln!(
                    console.problems,
                    "error: failed to write {}: {error}",
                    file.name
                )?;
                outcome = Outcome::Impossible;
            }
        }
    }
    console.report(&sources, &diagnostics)?;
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

fn import_file(arguments: &ArgMatches, console: &mut Console<'_>) -> io::Result<Outcome> {
    // Not a conflict for the parser, which would count variables of the environment too.
    let is_given = |flag: &Arg| {
        arguments.value_source(flag.get_id().as_str()) == Some(ValueSource::CommandLine)
    };
    if let Some(flag) = cql_client::args().into_iter().find(is_given) {
        console.error(&format!(
            "--{} is for a cluster; give a file, or name a keyspace with --keyspace",
            flag.get_id()
        ))?;
        return Ok(Outcome::Impossible);
    }
    let (sources, mut diagnostics) = Sources::load(&paths(arguments, "PATH"));
    for (id, file) in sources.iter() {
        let (text, found) = import::import(id, &file.text);
        diagnostics.extend(found);
        console.out.write_all(text.as_bytes())?;
    }
    console.report(&sources, &diagnostics)?;
    Ok(Outcome::of(&diagnostics))
}

/// The older and the newer model, with the sources of both; none after a report of why they cannot be compared.
fn versions(
    arguments: &ArgMatches,
    console: &mut Console<'_>,
) -> io::Result<Option<(Sources, Model, Model)>> {
    let new_paths = paths(arguments, "PATH");
    let (new_sources, new_found) = Sources::load(&new_paths);
    if !new_found.is_empty() {
        console.report(&new_sources, &new_found)?;
        return Ok(None);
    }
    let old_sources = match older_version(required::<OsString>(arguments, "against"), &new_paths) {
        Ok(sources) => sources,
        Err(report) => {
            console.problems.write_all(report.as_bytes())?;
            return Ok(None);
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
        console.report(&sources, &[new_errors, old_errors].concat())?;
        return Ok(None);
    }
    Ok(Some((sources, old, new)))
}

fn compare(arguments: &ArgMatches, console: &mut Console<'_>) -> io::Result<Outcome> {
    let Some((sources, old, new)) = versions(arguments, console)? else {
        return Ok(Outcome::Impossible);
    };
    let mut level: Category = *required(arguments, "level");
    let mut findings = if arguments.get_flag("frozen") {
        level = level.max(Category::Api);
        breaking::compare_frozen(&old, &new, level)
    } else {
        breaking::compare(&old, &new, level)
    };
    findings.extend(statements::compare(&old, &new, level));
    console.report(&sources, &findings)?;
    if findings.is_empty() {
        writeln!(console.out, "no breaking changes")?;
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

fn language_server(console: &mut Console<'_>) -> io::Result<Outcome> {
    match lsp::serve(&mut io::stdin().lock(), console.out, console.problems) {
        Ok(true) => Ok(Outcome::Fine),
        // The protocol asks for status 1 after an `exit` without `shutdown`.
        Ok(false) => Ok(Outcome::Found),
        Err(error) => {
            writeln!(console.problems, "error: {error}")?;
            Ok(Outcome::Impossible)
        }
    }
}

fn explain(id: &str, console: &mut Console<'_>) -> io::Result<Outcome> {
    match codes::find(id) {
        Some(code) => {
            writeln!(
                console.out,
                "{}: {}\n\n{}",
                code.id, code.title, code.explanation
            )?;
            Ok(Outcome::Fine)
        }
        None => {
            let suggestion = did_you_mean(id, codes::ALL.iter().map(|code| code.id));
            let help = suggestion
                .map(|known| format!("; did you mean `{known}`?"))
                .unwrap_or_default();
            writeln!(
                console.problems,
                "error: unknown diagnostic code `{id}`{help}"
            )?;
            Ok(Outcome::Impossible)
        }
    }
}
